//! Asking the peerglass that uses a data directory, or starting one.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use peerglass_store::{DiskStore, OpenError, make_directory, private};
use serde_json::Value;

#[cfg(unix)]
use super::connection::exchange;
#[cfg(unix)]
pub(crate) use super::connection::is_there;
use super::{Reply, Request, flags};
use crate::failure::{Code, Failure, While};
use crate::output::name;

/// How long a node that is started may take until it can be asked.
const STARTING: Duration = Duration::from_secs(20);
/// What it has to say meanwhile.
const LOG: &str = "node.log";

/// The parts of the answer. `None` if nobody in `home` can be asked.
pub(crate) fn ask(home: &Path, request: &Request) -> Result<Option<Vec<Value>>, Failure> {
    let doing = || format!("ask the peerglass that uses {}", name(home));
    let request = serde_json::to_vec(request).while_doing(doing)?;
    let Some(answer) = exchange(home, &request).while_doing(doing)? else {
        return Ok(None);
    };
    let mut items = Vec::new();
    for line in answer.lines() {
        match serde_json::from_str(line).while_doing(doing)? {
            Reply::Item(item) => items.push(item),
            Reply::Failed(code, doing, why) => {
                return Err(Failure::of_parts(code, doing, why));
            }
            Reply::Done => return Ok(Some(items)),
        }
    }
    let why = "it ended before it had answered: try again";
    Err(Failure::new(Code::Failed, doing(), why))
}

#[cfg(not(unix))]
fn exchange(_: &Path, _: &[u8]) -> std::io::Result<Option<String>> {
    Ok(None)
}

#[cfg(not(unix))]
pub(crate) fn is_there(_: &Path) -> bool {
    false
}

/// Starts a node in the background, as this command line says and `more`, and waits until it can be
/// asked. It goes on when the terminal is closed.
pub(crate) fn start_node(home: &Path, more: &[&str]) -> Result<(), Failure> {
    let doing = || "start a node in the background".to_owned();
    if !cfg!(unix) {
        let why = "other commands could not reach or stop it on this system: leave out --keep and \
                   --background, and keep the terminal open";
        return Err(Failure::new(Code::Usage, doing(), why));
    }
    let home = &std::path::absolute(home).while_doing(doing)?;
    make_directory(home).while_doing(doing)?;
    let log = home.join(LOG);
    let mut options = std::fs::File::options();
    let out = private::open(&log, options.write(true).create(true).truncate(true));
    let out = out.while_doing(doing)?;
    let program = std::env::current_exe().while_doing(doing)?;
    let mut command = Command::new(program);
    command.args(["node", "--detached", "--data-dir"]).arg(home);
    command.args(flags::of_this_command()).args(more);
    // Its working directory would keep a removable disk busy.
    command
        .current_dir("/")
        .stdin(Stdio::null())
        .stdout(out.try_clone().while_doing(doing)?)
        .stderr(out);
    // Ctrl-C in this terminal is not meant for it.
    #[cfg(unix)]
    std::os::unix::process::CommandExt::process_group(&mut command, 0);
    let mut node = command.spawn().while_doing(doing)?;
    let began = Instant::now();
    while !is_there(home) {
        let ended = node.try_wait().while_doing(doing)?;
        // Another command may have started one in the same moment: that one will do.
        let others = || matches!(DiskStore::open(home), Err(OpenError::InUse(_)));
        if ended.is_some() && !others() || began.elapsed() > STARTING {
            return Err(Failure::new(Code::Failed, doing(), last_words(&log)));
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    Ok(())
}

/// Why a node in the background ended, as far as it could write that down.
fn last_words(log: &Path) -> String {
    let said = std::fs::read_to_string(log).unwrap_or_default();
    let at = name(log);
    if !said.trim().is_empty() {
        return format!("{} ({at})", said.trim());
    }
    let write = || std::fs::write(log, "nothing was said\n");
    match write() {
        Err(error) => format!("it could not even write to {at}: {error}. Free some space there"),
        Ok(()) => format!("it ended without a word in {at}: `peerglass node` shows more"),
    }
}
