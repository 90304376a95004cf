//! Asking the peerglass that uses a data directory, or starting one.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use peerglass_store::{DiskStore, OpenError, make_directory, private};
use serde_json::Value;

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
    let Some(lines) = connect(home, request).while_doing(doing)? else {
        return Ok(None);
    };
    let mut items = Vec::new();
    for line in lines {
        let line = line.while_doing(doing)?;
        match serde_json::from_str(&line).while_doing(doing)? {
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

/// Whether somebody in `home` can be asked.
pub(crate) fn is_there(home: &Path) -> bool {
    matches!(ask(home, &Request::Status), Ok(Some(_)))
}

#[cfg(unix)]
fn connect(
    home: &Path,
    request: &Request,
) -> std::io::Result<Option<std::io::Lines<impl std::io::BufRead>>> {
    use std::io::{BufRead, BufReader, Write};
    use std::os::unix::net::UnixStream;
    // Nobody listens there, or somebody did who was killed.
    let connected = super::short(home).and_then(|(path, _directory)| UnixStream::connect(path));
    let Ok(mut stream) = connected else {
        return Ok(None);
    };
    let mut line = serde_json::to_vec(request)?;
    line.push(b'\n');
    stream.write_all(&line)?;
    Ok(Some(BufReader::new(stream).lines()))
}

#[cfg(not(unix))]
fn connect(_: &Path, _: &Request) -> std::io::Result<Option<std::io::Lines<std::io::Empty>>> {
    Ok(None)
}

/// Starts a node in the background, as this command line says and `more`, and waits until it can be
/// asked. It goes on when the terminal is closed.
pub(crate) fn start_node(home: &Path, more: &[&str]) -> Result<(), Failure> {
    let doing = || "start a node in the background".to_owned();
    make_directory(home).while_doing(doing)?;
    let log = home.join(LOG);
    let mut options = std::fs::File::options();
    let out = private::open(&log, options.write(true).create(true).truncate(true));
    let out = out.while_doing(doing)?;
    let program = std::env::current_exe().while_doing(doing)?;
    let mut command = Command::new(program);
    command.args(["node", "--detached", "--data-dir"]).arg(home);
    command.args(flags::of_this_command()).args(more);
    command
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
