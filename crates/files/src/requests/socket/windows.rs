//! A named pipe that only its owner can open.
//!
//! All users of a machine share one namespace of pipes, which the directory does not protect:
//!
//! | another user could | but |
//! |---|---|
//! | send requests | the pipe admits only its owner, and no other machine |
//! | take the name first | the name depends on random bytes in a private file |
//! | take the name of a killed process | a client checks the owner before it writes |

use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use ring::digest::{SHA256, digest};
use ring::rand::{SecureRandom, SystemRandom};
use tokio::net::windows::named_pipe::{
    ClientOptions, NamedPipeClient, NamedPipeServer, ServerOptions,
};
use windows_sys::Win32::Foundation::ERROR_PIPE_BUSY;

use super::owner::User;
use super::{not_accepting, path};

/// The hint in error messages on how to resume a suspended listener process. A console blocks its
/// program's output while text is selected in it.
pub(crate) const HOW_TO_RESUME: &str = "Esc in its window";

/// The retry interval for a busy pipe. A pipe has no backlog: it is busy from a client's connect
/// until the listener accepts it.
const BUSY_INTERVAL: Duration = Duration::from_millis(20);
const BUSY_ATTEMPTS: u32 = 500;

pub(crate) type Client = NamedPipeClient;

pub(crate) struct Listener {
    name: String,
    /// The instance that the next client gets.
    waiting: NamedPipeServer,
}

impl Listener {
    /// Listens for `dir`, which this process has locked.
    pub(crate) fn bind(dir: &Path) -> io::Result<Self> {
        let mut salt = [0; 16];
        let filled = SystemRandom::new().fill(&mut salt);
        filled.map_err(|_| io::Error::other("the system gives no random numbers"))?;
        let name = pipe_name(dir, &salt)?;
        let waiting =
            User::current()?.create_pipe(ServerOptions::new().first_pipe_instance(true), &name)?;
        peerglass_store::private::replace(&path(dir), &salt)?;
        Ok(Self { name, waiting })
    }

    pub(crate) async fn accept(&mut self) -> io::Result<NamedPipeServer> {
        // The caller's first read reports a client that has left already.
        let _ = self.waiting.connect().await;
        let next = User::current()?.create_pipe(&ServerOptions::new(), &self.name)?;
        Ok(std::mem::replace(&mut self.waiting, next))
    }
}

/// Connects to this user's process that listens for `dir`, or returns `None` if there is none.
pub(crate) async fn connect(dir: &Path) -> io::Result<Option<Client>> {
    let Ok(name) = fs::read(path(dir)).and_then(|salt| pipe_name(dir, &salt)) else {
        return Ok(None);
    };
    for _ in 0..BUSY_ATTEMPTS {
        match ClientOptions::new().open(&name) {
            Ok(pipe) => return Ok(User::current()?.owns(&pipe)?.then_some(pipe)),
            Err(error) if error.raw_os_error() == Some(ERROR_PIPE_BUSY.cast_signed()) => {
                tokio::time::sleep(BUSY_INTERVAL).await;
            }
            // A killed process left the file.
            Err(_) => return Ok(None),
        }
    }
    Err(not_accepting())
}

/// Returns `None`: Windows has no signal that resumes a process.
pub(crate) fn process_to_signal(_: &Client) -> Option<i32> {
    None
}

/// Derives the pipe name from `salt` and the path, so that a copy of the directory does not lead to
/// this pipe.
fn pipe_name(dir: &Path, salt: &[u8]) -> io::Result<String> {
    // Some virtual drives cannot resolve paths.
    let dir = dir.canonicalize().or_else(|_| std::path::absolute(dir))?;
    let dir = dir.to_string_lossy().to_lowercase();
    let hash = digest(&SHA256, &[salt, dir.as_bytes()].concat());
    let hash = data_encoding::HEXLOWER.encode(hash.as_ref());
    Ok(format!(r"\\.\pipe\peerglass-{hash}"))
}
