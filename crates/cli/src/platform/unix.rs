//! The process and the terminal on Unix.

use std::fs::File;
use std::io;
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command};

use nix::libc;

/// Runs the program with the stack and the number of open files that it needs.
pub(crate) fn with_resources<T: Send>(program: impl FnOnce() -> T + Send) -> T {
    if cfg!(target_os = "macos") {
        raise_open_file_limit();
    }
    program()
}

/// macOS allows 256 open files by default, and a node may need that many for its connections alone.
fn raise_open_file_limit() {
    /// The highest limit that every version of macOS accepts (setrlimit(2)).
    const OPEN_MAX: libc::rlim_t = 10_240;
    let mut limit = libc::rlimit {
        rlim_cur: 0,
        rlim_max: 0,
    };
    // SAFETY: both calls get a valid `rlimit`. A refusal leaves the limit as it is.
    unsafe {
        if libc::getrlimit(libc::RLIMIT_NOFILE, &mut limit) == 0 && limit.rlim_cur < OPEN_MAX {
            limit.rlim_cur = limit.rlim_max.min(OPEN_MAX);
            libc::setrlimit(libc::RLIMIT_NOFILE, &limit);
        }
    }
}

/// Starts a process that Ctrl-C in this terminal does not reach.
pub(crate) fn spawn_detached(command: &mut Command) -> io::Result<Child> {
    command.process_group(0).spawn()
}

/// Returns whether the program was started to outlive its terminal, as by `nohup`.
pub(crate) fn ignores_hangup() -> bool {
    // SAFETY: zeros are a valid `sigaction`, and without a new action the call changes nothing.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        libc::sigaction(libc::SIGHUP, std::ptr::null(), &mut action);
        action.sa_sigaction == libc::SIG_IGN
    }
}

/// Returns whether the terminal on standard error interprets escape sequences from now on.
pub(crate) fn enable_escape_sequences() -> bool {
    true
}

/// Takes the terminal out of the line editor's raw mode.
pub(crate) fn restore_terminal() {
    // If this fails, the terminal stays in raw mode until the user runs `reset`.
    let _ = Command::new("stty").arg("sane").status();
}

/// Returns standard output if it is a file on a disk.
pub(crate) fn output_file() -> io::Result<Option<File>> {
    let out = File::from(io::stdout().as_fd().try_clone_to_owned()?);
    Ok(out.metadata()?.is_file().then_some(out))
}
