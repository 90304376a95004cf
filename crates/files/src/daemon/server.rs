//! The server side of the socket.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use crate::data_dir::DataDir;
use crate::error::{Code, Error};
use crate::requests::{Reply, Request, short_socket, socket};
use crate::service::Service;
use crate::text::name;

/// The maximum size of a request in bytes.
const MAX_REQUEST: u64 = 1 << 20;

/// How long a request may take to arrive.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// The interval between checks that the data directory still exists. Without its socket a daemon
/// could not be stopped.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The socket on which a service answers other processes. Dropping it closes the socket.
pub(super) struct Listener {
    path: PathBuf,
    task: JoinHandle<()>,
}

impl Listener {
    /// Listens in `dir`, which the node of `service` has locked.
    pub(super) fn start(service: &Service, dir: &DataDir) -> io::Result<Self> {
        let path = socket(dir.path());
        let listener = bind(dir.path())?;
        let task = tokio::spawn(accept(listener, path.clone(), service.clone()));
        Ok(Self { path, task })
    }
}
impl Drop for Listener {
    fn drop(&mut self) {
        self.task.abort();
        // The next listener removes a leftover.
        let _ = std::fs::remove_file(&self.path);
    }
}

fn bind(dir: &Path) -> io::Result<UnixListener> {
    // An existing socket is that of a killed process.
    match std::fs::remove_file(socket(dir)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let (path, _directory) = short_socket(dir)?;
    UnixListener::bind(path)
}

async fn accept(listener: UnixListener, path: PathBuf, service: Service) {
    loop {
        tokio::select! {
            Ok((stream, _)) = listener.accept() => {
                tokio::spawn(answer(stream, service.clone()));
            }
            () = sleep(CHECK_INTERVAL) => {
                if service.is_daemon && !path.exists() {
                    let dir = name(path.parent().unwrap_or(&path));
                    service.reporter.warn(format!("{dir} is gone, and with it what is shared"));
                    service.request_stop();
                }
            }
        }
    }
}

/// Answers one request. The client may have disconnected.
async fn answer(stream: UnixStream, service: Service) {
    let (read, mut write) = stream.into_split();
    let mut line = String::new();
    let mut reader = BufReader::new(read.take(MAX_REQUEST));
    if !matches!(
        timeout(READ_TIMEOUT, reader.read_line(&mut line)).await,
        Ok(Ok(_))
    ) {
        return;
    }
    let replies = match serde_json::from_str(&line) {
        Ok(Request::Share(_)) if !service.is_daemon => {
            let why = "the peerglass that uses the data directory ends with what it shares";
            Err(Error::new(Code::Failed, "hand the share over", why))
        }
        Ok(request) => service.execute(request, &service.reporter).await,
        Err(error) => Err(Error::new(Code::Usage, "read the request", error)),
    };
    let replies: Vec<Reply> = match replies {
        Ok(items) => items
            .into_iter()
            .map(Reply::Item)
            .chain([Reply::Done])
            .collect(),
        Err(failure) => {
            let (code, doing, why) = failure.parts();
            vec![Reply::Failed(code, doing, why)]
        }
    };
    for reply in replies {
        let mut line = serde_json::to_vec(&reply).unwrap_or_default();
        line.push(b'\n');
        if write.write_all(&line).await.is_err() {
            return;
        }
    }
}
