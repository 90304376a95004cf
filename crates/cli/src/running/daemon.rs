//! Finds and starts the daemon. All functions block.

use std::ffi::OsString;
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use peerglass_files::Files;
use peerglass_files::internal::{Daemon, ErrorExt, FilesExt};
use peerglass_store::{DiskStore, OpenError, make_directory, private};

use super::Nodes;
use crate::failure::{Code, Failure, While};
use crate::flags;
use crate::output::name;

/// The timeout for a new daemon's first response.
const START_TIMEOUT: Duration = Duration::from_secs(20);
/// The file with the daemon's output.
const LOG: &str = "node.log";

impl Nodes {
    /// Returns the daemon to hand a share or download to. With `keep` (`--keep`), starts one if
    /// none is running. Returns `None` if this command must serve the share itself.
    pub(crate) fn find_daemon(&self, files: &Files, keep: bool) -> Result<Option<Daemon>, Failure> {
        let refuse = |why: &str| Err(Failure::new(Code::Usage, "hand it to the daemon", why));
        if !keep && !self.args.can_reuse_node() {
            return Ok(None);
        }
        if let Some(flag) = self.setting_that_daemon_lacks(files) {
            let why = format!("the daemon was started without {flag}, which the settings select");
            if keep {
                let why = format!("{why}: end it with `peerglass stop` first, or add --no-config");
                return refuse(&why);
            }
            self.output
                .say(format_args!("{why}, so this command serves the share"));
            return Ok(None);
        }
        let flags = flags::of_this_command();
        let status = match files.status_if_served() {
            Ok(Some(status)) => status,
            Ok(None) if keep => {
                spawn(files, &[flags, vec!["--new-only".into()]].concat())?;
                return Ok(Some(Daemon::Started));
            }
            Ok(None) => return Ok(None),
            Err(error) if keep => return Err(error),
            // A process that does not answer must not keep this one from sharing.
            Err(error) => {
                self.output.warn(error);
                return Ok(None);
            }
        };
        let conflict = match status.background {
            true => files.mismatch(&status)?,
            false => Some(
                "the data directory is in use by a command in another terminal, which ends with \
                 that: end it with Ctrl-C, and share all of it with --keep",
            ),
        };
        // Ignore the path of `--invited`: `mismatch` has compared the file's content.
        let mut node = self.args.clone();
        node.routers.invited = None;
        let has_flag = |flag: &OsString| status.flags.contains(&flag.to_string_lossy().into());
        match conflict {
            Some(_) if !keep => Ok(None),
            Some(why) => refuse(why),
            None if node.can_reuse_node() || flags.iter().all(has_flag) => {
                Ok(Some(Daemon::Existing))
            }
            None => refuse(
                "a node runs already, and keeps its original options: omit the address, relay and \
                 recording options, or end that node with `peerglass stop` first",
            ),
        }
    }

    /// Returns, as a flag, a relay, bootstrap peer, port or UPnP from the settings file that a
    /// running daemon does not use. The receiver would look for the code there and not find it.
    fn setting_that_daemon_lacks(&self, files: &Files) -> Option<String> {
        if self.settings_flags.is_empty() {
            return None;
        }
        let (status, ..) = files.status_of_all().ok()?;
        let flags = status["flags"].as_array()?;
        let mut lacking = self.settings_flags.iter();
        let lacking = lacking.find(|flag| flags.iter().all(|other| other != *flag));
        lacking.filter(|_| status["background"] == true).cloned()
    }
}

/// Starts a daemon with `flags`, unless a suitable one is running.
pub(crate) fn ensure(files: &Files, flags: &[OsString]) -> Result<(), Failure> {
    let Some(status) = files.status_if_served()? else {
        return spawn(files, flags);
    };
    let why = match status.background {
        true if flags.is_empty() => return Ok(()),
        true => {
            "one runs already, and keeps its original options: end it with `peerglass stop`, then \
             run this command again"
        }
        false => {
            "a command that shares uses the data directory: end that one first, or name another \
             directory with --data-dir"
        }
    };
    let doing = "start a node in the background";
    Err(Failure::new(Code::Usage, doing, why))
}

/// Runs this program as `peerglass node` with `flags`, detached from the terminal, and waits until
/// it answers.
fn spawn(files: &Files, flags: &[OsString]) -> Result<(), Failure> {
    let doing = || "start a node in the background".to_owned();
    let home = &std::path::absolute(files.dir()).while_doing(doing)?;
    make_directory(home).while_doing(doing)?;
    let log = home.join(LOG);
    let mut options = std::fs::File::options();
    let out = private::open(&log, options.write(true).create(true).truncate(true));
    let out = out.while_doing(doing)?;
    let mut command = crate::invocation::command().while_doing(doing)?;
    command.args(["node", "--detached", "--data-dir"]).arg(home);
    command.args(flags);
    // An inherited working directory could keep a removable disk busy, so use the root of the data
    // directory's path. On Windows, `/` would resolve to the current drive.
    command
        .current_dir(home.ancestors().last().unwrap_or(home))
        .stdin(Stdio::null())
        .stdout(out.try_clone().while_doing(doing)?)
        .stderr(out);
    let mut node = crate::platform::spawn_detached(&mut command).while_doing(doing)?;
    let began = Instant::now();
    while !files.is_served() {
        let ended = node.try_wait().while_doing(doing)?;
        // If the child exited because another command has just started a daemon, wait for that
        // daemon instead.
        let is_store_in_use = || matches!(DiskStore::open(home), Err(OpenError::InUse(_)));
        if ended.is_some() && !is_store_in_use() || began.elapsed() > START_TIMEOUT {
            return Err(Failure::new(Code::Failed, doing(), exit_reason(&log)));
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    Ok(())
}

/// Returns the reason for a daemon's exit, from its log.
fn exit_reason(log: &Path) -> String {
    let logged = std::fs::read_to_string(log).unwrap_or_default();
    let at = name(log);
    if !logged.trim().is_empty() {
        return format!("{} ({at})", logged.trim());
    }
    let write = || std::fs::write(log, "nothing was said\n");
    match write() {
        Err(error) => format!("it could not even write to {at}: {error}. Free some space there"),
        Ok(()) => {
            format!("it exited without logging an error in {at}: `peerglass node` shows more")
        }
    }
}
