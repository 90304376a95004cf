//! The protocol between a command and the process that uses a data directory.
//!
//! One process at a time can open a store, and that is often a daemon that runs for days. So every
//! process that serves shares also listens on a socket in its directory, which only the owner can
//! open:
//!
//! ```text
//!   list ──▶ is the store in use? ──no──▶ open it
//!                     │ yes
//!                     └──▶ DIR/peerglass.sock ──request──▶ the process that uses it
//!                                             ◀──replies──
//! ```
//!
//! A `share` with a store of its own below the data directory has a socket there.
//!
//! Each connection carries one request. Each line is one JSON value.

pub(crate) mod client;
#[cfg(unix)]
mod connection;
pub(crate) mod control;
#[cfg(unix)]
pub(crate) mod server;
pub(crate) mod service;

#[cfg(unix)]
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::codes::Offer;
use crate::codes::issue::Terms;
use crate::daemon::service::Service;
use crate::data_dir::DataDir;
use crate::limits::{Quota, RateLimits};
use crate::share::ShareRequest;

/// Answers other processes in `dir` until the result is dropped. If there is no socket, it warns.
pub fn listen(service: &Service, dir: &DataDir) -> Box<dyn Send> {
    #[cfg(unix)]
    match server::Listener::start(service, dir) {
        Ok(listener) => return Box::new(listener),
        Err(why) => dir.reporter.warn(format_args!(
            "other commands cannot ask about what is shared here: {why}"
        )),
    }
    #[cfg(not(unix))]
    let _ = (service, dir);
    Box::new(())
}

/// What a command asks of the peerglass that uses the directory.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Request {
    /// How it stands.
    Status,
    /// What is shared.
    List,
    /// Share something no longer: a path or a CID.
    Unshare(RawPath),
    /// Let a copy go: a name or a CID.
    Discard(RawPath),
    /// Share this too.
    Share(ShareRequest),
    /// Make a code.
    Code(Terms),
    /// This is what a code is for.
    Fill(String, Vec<Offer>),
    /// Show it to everybody around who asks.
    Offer(Vec<Offer>),
    /// Stop showing the share with this CID to those who ask around.
    Unlist(String),
    /// Show these shares to all who follow, and perhaps to whoever looks for their names: names, CIDs and
    /// bytes.
    Publish(Vec<(String, String, u64)>, bool),
    /// Make parity for what has this CID: as many blocks for as many as said.
    Protect(String, String),
    /// Read what has these names, or all, and tell what is damaged.
    Verify(Vec<RawPath>),
    /// Mend that; also with what peers have, if they are waited for.
    Repair(Vec<RawPath>, Option<std::time::Duration>),
    /// Keep a copy of what is there, perhaps with parity.
    Store(RawPath, Option<String>),
    /// Give back what has this name, to this place, and whether it may replace what is there.
    Retrieve(RawPath, RawPath, bool),
    /// Remove what nothing keeps any more.
    Clean,
    /// Keep at most so many bytes, if something is said of that, and tell how many there are.
    Quota(Option<Quota>),
    /// Keep to these limits, and tell those that hold.
    Limit(RateLimits),
    /// End.
    Stop,
}

/// A path, whatever bytes it is made of.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct RawPath(Vec<u8>);

impl RawPath {
    /// A path as seen from here: whoever answers may be in another directory.
    pub(crate) fn here(path: &Path) -> Self {
        let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
        Self::of(&path)
    }

    /// As it is written: it may be no path.
    pub(crate) fn of(path: &Path) -> Self {
        Self(path.as_os_str().as_encoded_bytes().to_vec())
    }

    /// The path.
    pub(crate) fn path(&self) -> PathBuf {
        #[cfg(unix)]
        return <OsString as std::os::unix::ffi::OsStringExt>::from_vec(self.0.clone()).into();
        #[cfg(not(unix))]
        String::from_utf8_lossy(&self.0).into_owned().into()
    }
}

/// What comes back, a line each.
#[derive(Debug, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Reply {
    /// A part of the answer.
    Item(Value),
    /// It failed: the code that scripts see, what was being done, and why.
    Failed(u8, String, String),
    /// That was all.
    Done,
}

/// Where it listens.
#[cfg(unix)]
fn socket(dir: &Path) -> PathBuf {
    dir.join(SOCKET)
}

#[cfg(unix)]
const SOCKET: &str = "peerglass.sock";

/// The same as the system takes it, as long as the file is kept: the path of a socket has room for
/// some hundred bytes, and a data directory may lie deeper.
#[cfg(unix)]
fn short(dir: &Path) -> std::io::Result<(PathBuf, Option<std::fs::File>)> {
    const ROOM: usize = 100;
    let path = socket(dir);
    if path.as_os_str().len() < ROOM || !cfg!(target_os = "linux") {
        return Ok((path, None));
    }
    let directory = std::fs::File::open(dir)?;
    let number = std::os::fd::AsRawFd::as_raw_fd(&directory);
    let path = format!("/proc/self/fd/{number}/{SOCKET}");
    Ok((path.into(), Some(directory)))
}
