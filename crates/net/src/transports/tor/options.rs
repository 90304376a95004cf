//! [`TorOptions`]: where tor listens, and how to authenticate to it.

use std::fmt;
use std::path::{Path, PathBuf};

use serde::Deserialize;

use super::socket::Socket;
use super::{Tor, key};
use crate::transport::Transport;

/// The control ports of Debian's package, of tor's documentation, and of Tor Browser.
const CONTROL_PORTS: [&str; 3] = ["unix:/run/tor/control", "127.0.0.1:9051", "127.0.0.1:9151"];

/// Options for reaching the tor daemon of this machine: the table `[tor]` of a settings file.
///
/// An address is `127.0.0.1:PORT`, `[::1]:PORT` or `unix:PATH`.
#[derive(Clone, Default, Deserialize, PartialEq, Eq)]
#[serde(default, deny_unknown_fields, expecting = "a table")]
#[must_use]
pub struct TorOptions {
    control: Option<String>,
    socks: Option<String>,
    pub(super) cookie: Option<PathBuf>,
    #[serde(deserialize_with = "password")]
    pub(super) password: Option<String>,
}

/// Deserializes the password. The default error would quote one that is written as a number.
fn password<'de, D: serde::Deserializer<'de>>(value: D) -> Result<Option<String>, D::Error> {
    let error = |_| serde::de::Error::custom("the password is not text: put it in quotes");
    Option::deserialize(value).map_err(error)
}

impl TorOptions {
    /// Returns options that find tor at its usual control ports, and use its cookie.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the address of the control port. By default, `unix:/run/tor/control`,
    /// `127.0.0.1:9051` and `127.0.0.1:9151` are tried in turn.
    pub fn control(mut self, address: impl Into<String>) -> Self {
        self.control = Some(address.into());
        self
    }

    /// Sets the address of the SOCKS port. By default, tor is asked for it.
    pub fn socks(mut self, address: impl Into<String>) -> Self {
        self.socks = Some(address.into());
        self
    }

    /// Sets the file with the authentication cookie. By default, tor is asked for it.
    pub fn cookie(mut self, file: impl Into<PathBuf>) -> Self {
        self.cookie = Some(file.into());
        self
    }

    /// Sets the password, for a tor with `HashedControlPassword`.
    pub fn password(mut self, password: impl Into<String>) -> Self {
        self.password = Some(password.into());
        self
    }

    /// Reads the variables `TOR_CONTROL`, `TOR_SOCKS`, `TOR_COOKIE` and `TOR_PASSWORD`.
    pub(crate) fn from_variables(variable: impl Fn(&str) -> Option<String>) -> Self {
        Self {
            control: variable("TOR_CONTROL"),
            socks: variable("TOR_SOCKS"),
            cookie: variable("TOR_COOKIE").map(PathBuf::from),
            password: variable("TOR_PASSWORD"),
        }
    }

    /// Returns these options, with those of `other` where they are not set.
    pub(crate) fn or(self, other: Self) -> Self {
        Self {
            control: self.control.or(other.control),
            socks: self.socks.or(other.socks),
            cookie: self.cookie.or(other.cookie),
            password: self.password.or(other.password),
        }
    }

    /// Resolves relative paths against the folder of the settings file.
    pub(crate) fn relative_to(&mut self, folder: &Path) {
        self.cookie = self.cookie.take().map(|file| folder.join(file));
        for address in self.control.iter_mut().chain(&mut self.socks) {
            if let Some(path) = address.strip_prefix("unix:") {
                *address = format!("unix:{}", folder.join(path).display());
            }
        }
    }

    /// Starts the transport of the peer in `file`.
    pub(crate) async fn open(&self, file: &Path) -> Result<Box<dyn Transport>, String> {
        let key_file = file.with_added_extension("tor");
        // A new database gets a new onion key. Reusing the onion address of a deleted identity
        // would link that identity to the new one.
        let key = match file.exists() {
            true => key::load(&key_file).await?,
            false => None,
        };
        Ok(Box::new(Tor::publish(self, key, &key_file).await?))
    }

    /// Returns the control ports to try.
    pub(super) fn control_ports(&self) -> Result<Vec<Socket>, String> {
        match &self.control {
            Some(address) => Ok(vec![parse("control", address)?]),
            None => Ok(CONTROL_PORTS
                .into_iter()
                .filter_map(Socket::parse)
                .collect()),
        }
    }

    pub(super) fn socks_port(&self) -> Result<Option<Socket>, String> {
        let address = self.socks.as_deref();
        address.map(|address| parse("socks", address)).transpose()
    }
}

fn parse(key: &str, address: &str) -> Result<Socket, String> {
    Socket::parse(address).ok_or_else(|| {
        format!(
            "invalid `tor.{key}` {:?}: use `127.0.0.1:PORT` or `unix:PATH`. Tor must run on this \
             machine, because the connection to it is not encrypted",
            peerglass_core::internal::redact::address(address)
        )
    })
}

impl fmt::Debug for TorOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TorOptions")
            .field("control", &self.control)
            .field("socks", &self.socks)
            .field("cookie", &self.cookie)
            .finish_non_exhaustive()
    }
}
