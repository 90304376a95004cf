//! [`Reaper`]: ends the descendants of nodes that have left their process group.

/// Ends the descendants of nodes that have left their process group, as daemons do. Linux only;
/// elsewhere it does nothing.
///
/// While it exists, this process adopts its orphaned descendants. Dropping it kills **every** child
/// that was started or adopted meanwhile, so it suits a program that starts nothing but tests.
#[derive(Debug)]
#[must_use = "the processes are ended when it is dropped"]
pub struct Reaper {
    /// The children from before, such as those inherited from a shell.
    #[cfg(target_os = "linux")]
    spared: Vec<rustix::process::Pid>,
}

impl Reaper {
    /// Starts adopting orphans.
    pub fn install() -> Self {
        #[cfg(target_os = "linux")]
        let _ = rustix::process::set_child_subreaper(Some(rustix::process::getpid()));
        Self {
            #[cfg(target_os = "linux")]
            spared: children(),
        }
    }
}

#[cfg(target_os = "linux")]
impl Drop for Reaper {
    fn drop(&mut self) {
        use rustix::process::{Signal, WaitOptions, kill_process, set_child_subreaper, waitpid};
        // The children of a killed child are adopted in turn.
        loop {
            let mut killed = children();
            killed.retain(|child| {
                !self.spared.contains(child) && kill_process(*child, Signal::KILL).is_ok()
            });
            if killed.is_empty() {
                break;
            }
            for child in killed {
                let _ = waitpid(Some(child), WaitOptions::empty());
            }
        }
        let _ = set_child_subreaper(None);
    }
}

#[cfg(target_os = "linux")]
fn children() -> Vec<rustix::process::Pid> {
    let threads = std::fs::read_dir("/proc/self/task").into_iter().flatten();
    let mut children = Vec::new();
    for thread in threads.flatten() {
        let list = std::fs::read_to_string(thread.path().join("children")).unwrap_or_default();
        let ids = list.split_whitespace().filter_map(|id| id.parse().ok());
        children.extend(ids.filter_map(rustix::process::Pid::from_raw));
    }
    children
}
