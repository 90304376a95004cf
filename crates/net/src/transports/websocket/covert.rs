//! Covert HTTPS: a WebSocket listener behind a secret path of a real web site.
//!
//! The operator issues an *access line* to each user. It holds the URL, the listener's key and a
//! ticket. The first peer to present the ticket *spends* it, which binds the ticket to that peer's
//! key. The listener keeps a *grant* for each line until it is revoked. Every other HTTP client
//! gets the site's own answer. `docs/covert.md` has the web server's configuration, and links to
//! the threat model.
//!
//! ```no_run
//! # async fn app() -> Result<(), Box<dyn std::error::Error>> {
//! use std::time::Duration;
//! use peerglass_net::transports::{WebSocket, covert::Covert};
//! use peerglass_net::{Settings, Strangers};
//!
//! let url = "wss://example.org/4f9c1d7e0b6a48239e5d7c3b1a0f8e62";
//! let covert = Covert::of("carol.db");
//! let web = WebSocket::new().listen_covertly("127.0.0.1:8008".parse()?, url, &covert).await?;
//! let carol = Settings::new("carol.db").carrier(web).strangers(Strangers::Welcome).start().await?;
//! let line = covert.issue("bob", Duration::from_secs(24 * 3600))?;
//!
//! let bob = Settings::new("bob.db").carriers(["websocket"])?.start().await?;
//! let peer = bob.dial(&line).await?;
//! # Ok(()) }
//! ```
//!
//! ```text
//!   client ══ TLS ══▶ web server ──▶ listener
//!      │ ── GET /secret, cookie ───────▶ │   `upgrade`, `cookie`: 101, or else 404
//!      │ ◀──────── Noise XK ───────────▶ │   `noise`: TLS may end at a third party
//!      │ ◀───── padded records ────────▶ │   `record`, `session`: resumed on the next connection
//! ```
//!
//! Those modules and `line` are sans-IO. `client`, `listener` and `connection` have the sockets,
//! and `store` has the files. The hidden path follows Tor's WebTunnel, and the session follows
//! Snowflake's turbo tunnel.

pub(super) mod client;
mod connection;
mod cookie;
#[doc(hidden)]
pub mod fuzzing;
pub(crate) mod line;
pub(super) mod listener;
mod noise;
pub(super) mod record;
mod session;
mod store;
mod upgrade;

use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use thiserror::Error;

use self::line::{AccessLine, Ticket};
use self::store::Store;
use super::ListenError;
use crate::transport::Address;

/// Maximum length of a grant's name, in bytes.
const LONGEST_NAME: usize = 64;

/// The covert state of one peer: the access that it grants as a listener, and the access that it
/// has as a user.
///
/// The state is a directory beside the peer's file, so this handle works in any process, whether or
/// not the peer runs. Its methods block while they read and write small files.
#[derive(Clone, Debug)]
pub struct Covert {
    store: Store,
}

/// An access line that was issued and not revoked.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Grant {
    /// The name under which it was issued.
    pub name: String,
    /// The time until which an unused line is accepted.
    pub expires: SystemTime,
    /// Whether a peer has spent its ticket. That peer has access until it is revoked.
    pub is_used: bool,
}

/// An error in setting up, issuing or revoking covert access. No message quotes a path or a ticket.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum CovertError {
    /// The text is not a whole access line.
    #[error("the access line is damaged or cut short: copy it again, from `pgw1` to its end")]
    Line,
    /// The listener's URL has this problem.
    #[error(
        "invalid covert URL: {0}. Use `wss://HOST/SECRET`, with a secret from \
         `openssl rand -hex 16`"
    )]
    Url(&'static str),
    /// The name of a grant is invalid.
    #[error("invalid name for an access line: use 1 to 64 bytes without control characters")]
    Name,
    /// There is no grant of this name.
    #[error("no access line was issued to {0:?}, or it is revoked already: check the name")]
    UnknownName(String),
    /// No covert listener has run with this directory.
    #[error(
        "{} has no covert listener: check the peer's file name, and start the peer once with \
         `websocket.covert`",
        .0.display()
    )]
    NoListener(PathBuf),
    /// This file cannot be read or written.
    #[error("cannot use {}: {}", .0.display(), .1)]
    File(PathBuf, io::Error),
    /// This file has an unknown format.
    #[error("{} is damaged or from a newer version: restore it, or upgrade", .0.display())]
    Damaged(PathBuf),
    /// The system's random number generator failed, so no key can be generated.
    #[error("the system's random number generator failed: {0}")]
    Random(String),
    /// The listener's address cannot be bound.
    #[error(transparent)]
    Listen(#[from] ListenError),
}

impl Covert {
    /// Returns the state of the peer in `file`: the directory `carol.db.covert` for `carol.db`.
    #[must_use]
    pub fn of(file: impl AsRef<Path>) -> Self {
        let store = Store::new(&file.as_ref().with_added_extension("covert"));
        Self { store }
    }

    /// Returns a new access line, which admits the first peer that uses it within `life`. Pass it
    /// on like a password. Several lines may have the same name, such as one for each device.
    ///
    /// # Errors
    ///
    /// Fails if the listener has never run, the name is invalid, or the grant cannot be saved.
    pub fn issue(&self, name: &str, life: Duration) -> Result<String, CovertError> {
        check_name(name)?;
        let (secret, url) = self.store.listener()?;
        let key = secret.public();
        let ticket = Ticket(random_bytes()?);
        self.store.add_grant(ticket.id(), name, life)?;
        Ok(AccessLine { key, ticket, url }.encode())
    }

    /// Revokes all lines of this name, used or not. The listener accepts no more frames under them,
    /// also on open connections.
    ///
    /// # Errors
    ///
    /// Fails if there is no line of this name, or its grant cannot be deleted.
    pub fn revoke(&self, name: &str) -> Result<(), CovertError> {
        check_name(name)?;
        let mut grants = self.store.grants()?;
        grants.retain(|(_, grant)| grant.name == name);
        if grants.is_empty() {
            return Err(CovertError::UnknownName(name.to_owned()));
        }
        let mut ids = grants.iter().map(|(id, _)| *id);
        ids.try_for_each(|id| self.store.remove_grant(id))
    }

    /// Returns the lines that are not revoked, sorted by name.
    ///
    /// # Errors
    ///
    /// Fails if the listener has never run, or a grant cannot be read.
    pub fn grants(&self) -> Result<Vec<Grant>, CovertError> {
        let mut grants = Vec::from_iter(self.store.grants()?.into_iter().map(|(_, grant)| grant));
        grants.sort_by(|a, b| (&a.name, a.expires).cmp(&(&b.name, b.expires)));
        Ok(grants)
    }

    /// Saves another peer's access line, and returns the address under which the transport dials
    /// that peer. The address holds no secret. [`Net::dial`](crate::Net::dial) does this itself.
    ///
    /// # Errors
    ///
    /// Fails if the line is damaged, or cannot be saved.
    pub fn join(&self, line: &str) -> Result<Address, CovertError> {
        let line = AccessLine::parse(line)?;
        self.store.add_site(&line)?;
        Ok(line.address().into())
    }

    /// Returns whether this peer has ever been a covert listener, or the user of one.
    pub(crate) fn was_used(&self) -> bool {
        self.store.exists()
    }

    /// Deletes the line of `address`, if there is one, which ends the link to that listener.
    pub(crate) fn leave(&self, address: &str) -> Result<(), CovertError> {
        self.store.remove_site(address)
    }
}

fn check_name(name: &str) -> Result<(), CovertError> {
    let is_valid = (1..=LONGEST_NAME).contains(&name.len()) && !name.contains(char::is_control);
    is_valid.then_some(()).ok_or(CovertError::Name)
}

fn random_bytes<const N: usize>() -> Result<[u8; N], CovertError> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).map_err(|why| CovertError::Random(why.to_string()))?;
    Ok(bytes)
}
