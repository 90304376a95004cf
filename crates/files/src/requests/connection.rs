//! The client's side of the socket, which never waits silently for a suspended process.
//!
//! The OS accepts connections for a process that Ctrl-Z has suspended, and a request may
//! legitimately take an hour. So the client sends probes: empty requests, which every version
//! rejects at once. The first probe precedes the request, so that a command that has failed is not
//! carried out later.

use std::future::Future;
use std::io;
use std::path::Path;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{sleep, timeout};

use super::socket::{Client, HOW_TO_RESUME, connect, process_to_signal};
use crate::report::Reporter;

/// The interval between probes, and between checks of a process that has not answered one.
const TICK: Duration = Duration::from_secs(1);
/// The number of unanswered ticks after which the user is warned, and after which the command
/// fails.
const WARN_AFTER: u32 = 3;
const FAIL_AFTER: u32 = 30;

/// Sends `request` and returns the whole answer, or `None` if no process listens in `dir`.
pub(crate) fn exchange(
    dir: &Path,
    request: &[u8],
    reporter: &Reporter,
) -> io::Result<Option<String>> {
    let exchange = async {
        probe(dir, reporter).await?;
        let Some(stream) = connect(dir).await? else {
            return Ok(None);
        };
        tokio::select! {
            biased;
            answer = round_trip(stream, request) => answer.map(Some),
            error = keep_probing(dir, reporter) => Err(io::Error::other(format!(
                "{error}. It has the request, and may still carry it out"
            ))),
        }
    };
    run(async {
        reporter
            .unless_cancelled(exchange)
            .await
            .map_err(io::Error::other)?
    })
}

/// Returns whether a process listens in `dir`, even a suspended one.
pub(crate) fn is_listening(dir: &Path) -> bool {
    !matches!(run(connect(dir)), Ok(None))
}

/// Runs `work` on its own thread: some callers are inside a runtime, and others have none.
fn run<T: Send>(work: impl Future<Output = io::Result<T>> + Send) -> io::Result<T> {
    let run = || {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        runtime.enable_all().build()?.block_on(work)
    };
    let joined = std::thread::scope(|scope| scope.spawn(run).join());
    joined.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

async fn round_trip(mut stream: Client, request: &[u8]) -> io::Result<String> {
    stream.write_all(&[request, b"\n"].concat()).await?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await?;
    Ok(answer)
}

/// Returns when the process stops answering.
async fn keep_probing(dir: &Path, reporter: &Reporter) -> io::Error {
    loop {
        sleep(TICK).await;
        if let Err(error) = probe(dir, reporter).await {
            return error;
        }
    }
}

/// Waits until the process has answered an empty request, or has ended.
async fn probe(dir: &Path, reporter: &Reporter) -> io::Result<()> {
    let Some(stream) = connect(dir).await? else {
        return Ok(());
    };
    let process = process_to_signal(&stream);
    let (subject, remedy) = match process {
        Some(id) => (format!("process {id}"), format!("`kill -CONT {id}`")),
        None => ("it".to_owned(), HOW_TO_RESUME.to_owned()),
    };
    let unresponsive =
        format!("{subject} does not answer: if it is suspended, resume it with {remedy}");
    let mut answer = std::pin::pin!(round_trip(stream, b""));
    for tick in 1..=FAIL_AFTER {
        if timeout(TICK, &mut answer).await.is_ok() {
            return Ok(());
        }
        if process.is_some_and(is_suspended) {
            let why = format!("{subject} is suspended: resume it with {remedy}");
            return Err(io::Error::other(why));
        }
        if tick == WARN_AFTER {
            reporter.warn(format_args!(
                "waiting for another peerglass; {unresponsive}"
            ));
        }
    }
    Err(io::Error::other(unresponsive))
}

/// Returns whether `process` is suspended. This works only on Linux (proc_pid_status(5)).
fn is_suspended(process: i32) -> bool {
    let status = std::fs::read_to_string(format!("/proc/{process}/status"));
    status.is_ok_and(|status| status.lines().any(|line| line.starts_with("State:\tT")))
}
