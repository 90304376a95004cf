//! The peerglass that uses a data directory, as other commands talk to it.
//!
//! A data directory has one user at a time, and that is often a node that runs for days. So whoever
//! serves what is shared there also listens on a socket in it, which only its owner can open:
//!
//! ```text
//!   peerglass list ──▶ the directory is in use? ──no──▶ looks itself
//!                              │ yes
//!                              └──▶ DIR/peerglass.sock ──request──▶ the one that uses it
//!                                                      ◀──replies──
//! ```
//!
//! A `share` with a store of its own below the data directory has a socket there.
//!
//! One request a connection, one JSON value a line.

mod client;
#[cfg(unix)]
mod connection;
pub(crate) mod flags;
#[cfg(unix)]
mod server;

#[cfg(unix)]
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::args::LimitArgs;
use crate::codes::Thing;
use crate::codes::giving::Terms;
use crate::limits::Quota;

pub(crate) use client::{ask, is_there, start_node};
#[cfg(unix)]
pub(crate) use server::Listening;

/// What a command asks of the peerglass that uses the directory.
#[derive(Debug, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Request {
    /// How it stands.
    Status,
    /// What is shared.
    List,
    /// Share something no longer: a path or a CID.
    Unshare(Name),
    /// Let a copy go: a name or a CID.
    Discard(Name),
    /// Share this too.
    Share(Wish),
    /// Make a code.
    Code(Terms),
    /// This is what a code is for.
    Fill(String, Vec<Thing>),
    /// Show it to everybody around who asks.
    Offer(Vec<Thing>),
    /// Stop showing the share with this CID to those who ask around.
    Unlist(String),
    /// Show these shares to all who follow, and perhaps to whoever looks for their names: names, CIDs and
    /// bytes.
    Publish(Vec<(String, String, u64)>, bool),
    /// Make parity for what has this CID: as many blocks for as many as said.
    Protect(String, String),
    /// Read what has these names, or all, and tell what is damaged.
    Verify(Vec<Name>),
    /// Mend that; also with what peers have, if they are waited for.
    Repair(Vec<Name>, Option<std::time::Duration>),
    /// Keep a copy of what is there, perhaps with parity.
    Store(Name, Option<String>),
    /// Give back what has this name, to this place, and whether it may replace what is there.
    Retrieve(Name, Name, bool),
    /// Remove what nothing keeps any more.
    Clean,
    /// Keep at most so many bytes, if something is said of that, and tell how many there are.
    Quota(Option<Quota>),
    /// Keep to these limits, and tell those that hold.
    Limit(LimitArgs),
    /// End.
    Stop,
}

/// Something to be shared.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Wish {
    pub(crate) path: Name,
    pub(crate) hash: Option<crate::args::Hash>,
    pub(crate) hidden: bool,
    pub(crate) permissions: bool,
    pub(crate) times: bool,
}

/// A path, whatever bytes it is made of.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct Name(Vec<u8>);

impl Name {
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
fn socket(home: &Path) -> PathBuf {
    home.join(SOCKET)
}

#[cfg(unix)]
const SOCKET: &str = "peerglass.sock";

/// The same as the system takes it, as long as the file is kept: the path of a socket has room for
/// some hundred bytes, and a data directory may lie deeper.
#[cfg(unix)]
fn short(home: &Path) -> std::io::Result<(PathBuf, Option<std::fs::File>)> {
    const ROOM: usize = 100;
    let path = socket(home);
    if path.as_os_str().len() < ROOM || !cfg!(target_os = "linux") {
        return Ok((path, None));
    }
    let directory = std::fs::File::open(home)?;
    let number = std::os::fd::AsRawFd::as_raw_fd(&directory);
    let path = format!("/proc/self/fd/{number}/{SOCKET}");
    Ok((path.into(), Some(directory)))
}
