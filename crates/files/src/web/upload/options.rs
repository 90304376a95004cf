//! The options and results of [`Files::collect`](crate::Files::collect).

use std::net::IpAddr;

use serde::Serialize;

/// The limits and the address of a link that takes uploads.
#[derive(Clone, Debug)]
#[must_use]
pub struct CollectOptions {
    /// The maximum size in bytes of the files that are sent together.
    pub(super) max_size: u64,
    pub(super) max_files: u64,
    /// The bytes that uploads must leave free on the disk.
    pub(super) min_free: u64,
    pub(super) address: Option<IpAddr>,
    pub(crate) port: u16,
}

impl Default for CollectOptions {
    fn default() -> Self {
        Self {
            max_size: 4 << 30,
            max_files: 10_000,
            min_free: 256 << 20,
            address: None,
            port: 0,
        }
    }
}

impl CollectOptions {
    /// Returns the defaults.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the maximum size in bytes of the files that are sent together. Default: 4 GiB.
    pub fn max_size(self, max_size: u64) -> Self {
        Self { max_size, ..self }
    }

    /// Sets the maximum number of files that the link takes in all. Default: 10,000.
    pub fn max_files(self, max_files: u64) -> Self {
        Self { max_files, ..self }
    }

    /// Sets the bytes that uploads must leave free on the disk. Default: 256 MiB.
    pub fn min_free(self, min_free: u64) -> Self {
        Self { min_free, ..self }
    }

    /// Sets the address of the link. Default: of those that the handle
    /// [listens](crate::Options::listen) on, the one that a device on the LAN most likely reaches.
    pub fn address(self, address: IpAddr) -> Self {
        let address = Some(address);
        Self { address, ..self }
    }

    /// Sets the TCP port of the link. Default: 0, for a free port in the range that
    /// [`Options::port`](crate::Options::port) sets, or any port if no range is set.
    pub fn port(self, port: u16) -> Self {
        Self { port, ..self }
    }
}

/// A folder that takes uploads from browsers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Inbox {
    /// The URL of the page, for browsers on the LAN. It is not encrypted.
    pub link: String,
    /// The absolute path of the folder.
    pub path: String,
    /// The maximum size in bytes of the files that are sent together.
    pub max_size: u64,
    /// The maximum number of files in all.
    pub max_files: u64,
    /// The bytes that stay free on the disk.
    pub min_free: u64,
}

/// A file from a browser, whole and durably written. Its name and content are untrusted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Upload {
    /// The name under which it was saved in the folder.
    pub name: String,
    /// Its absolute path.
    pub path: String,
    /// Its size in bytes.
    pub bytes: u64,
    /// The IP address of the browser.
    pub address: String,
}
