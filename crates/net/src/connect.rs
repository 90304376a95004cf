//! Connecting to a peer by its address, and the status of the transports.
//!
//! ```no_run
//! # async fn app() -> Result<(), Box<dyn std::error::Error>> {
//! use peerglass_net::Settings;
//! use peerglass_net::connect::Mode;
//!
//! let net = Settings::new("a.db").mode(Mode::Hybrid).max_peers(100).start().await?;
//! let peer = net.dial("ws://127.0.0.1:8008").await?;
//! net.send(peer, "hello").await?;
//! # Ok(()) }
//! ```
//!
//! An address says nothing about who is behind it, so it is trusted on first use, as in SSH: the
//! key that is proved there is pinned, and any other key at that address is an error from then on.

mod target;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::Duration;

use peerglass_core::internal::redact;
use peerglass_core::plain::one_line;
use peerglass_mail::internal::dialling::{Failure, Reply, Request};
use peerglass_mail::{Card, Hint, PublicKey, TransportInfo, endpoint};
use thiserror::Error;

use self::target::Kind;
pub use self::target::Target;
use crate::dispatcher::Call;
pub use crate::mode::Mode;
use crate::net::{Net, Stopped};
use crate::transports::covert::Covert;
use crate::transports::covert::line::is_line;

/// The default timeout of a dial.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The transports that may need longer to find a peer.
const SLOW_TRANSPORTS: [&str; 3] = ["ble", "mix", "tor"];
/// The default timeout of a dial on those transports.
const SLOW_TIMEOUT: Duration = Duration::from_secs(120);

/// The reason why a peer could not be connected to.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{message}")]
pub struct ConnectError {
    kind: ErrorKind,
    message: String,
}

/// The category of a [`ConnectError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The text is not an address, card or key, or the address is this peer's own.
    InvalidAddress,
    /// No transport that is enabled here can be used.
    NoTransport,
    /// No peer answered in time.
    Unreachable,
    /// A peer showed its card but did not prove its key, usually because it accepts no unknown
    /// peers.
    NotAccepted,
    /// The address is pinned to another key. See [`Net::forget`].
    KeyChanged,
    /// This peer has stopped.
    Stopped,
}

impl ConnectError {
    pub(crate) fn new(kind: ErrorKind, message: impl Display) -> Self {
        let message = redact::text(message);
        Self { kind, message }
    }

    /// Returns the category of this error.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }
}

impl From<Stopped> for ConnectError {
    fn from(stopped: Stopped) -> Self {
        Self::new(ErrorKind::Stopped, stopped)
    }
}

/// The [problem](TransportStatus::problem) of each transport, by name. `None`: it is up.
pub type Problems = BTreeMap<String, Option<String>>;

/// The status of one transport.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct TransportStatus {
    /// The transport's name.
    pub name: String,
    /// Its capabilities. `None`: it could not be started, and [`Mode::Hybrid`] went on without it.
    pub about: Option<TransportInfo>,
    /// The reason why it cannot be used now. `None`: it is up.
    pub problem: Option<String>,
    /// The size of this peer's anonymity set, if the transport knows it.
    pub anonymity_set: Option<usize>,
}

impl Net {
    /// Connects to a peer, adds it as a contact, and returns its key. The timeout is ten seconds,
    /// or two minutes for an address of `ble`, `mix` or `tor`.
    ///
    /// `to` is an address, a card or a contact's key: see [`Target`]. The first key that is proved
    /// at an address is pinned on disk.
    ///
    /// # Errors
    ///
    /// See [`ErrorKind`].
    pub async fn dial(&self, to: &str) -> Result<PublicKey, ConnectError> {
        let hints = to.parse::<Target>().map(|target| target.hints());
        let is_slow = |hint: &Hint| SLOW_TRANSPORTS.contains(&&*hint.carrier);
        let is_slow = hints.is_ok_and(|hints| hints.iter().any(is_slow));
        let timeout = if is_slow { SLOW_TIMEOUT } else { TIMEOUT };
        self.dial_within(to, timeout).await
    }

    /// Connects like [`Net::dial`], and keeps trying until `timeout` has passed, also after a
    /// refused connection: the listener may still be starting. In a
    /// [group](crate::Settings::group), it then waits up to 16 s until the other members are known.
    ///
    /// # Errors
    ///
    /// See [`ErrorKind`].
    pub async fn dial_within(
        &self,
        to: &str,
        timeout: Duration,
    ) -> Result<PublicKey, ConnectError> {
        self.joining(self.dial_target(to, timeout)).await
    }

    async fn dial_target(&self, to: &str, timeout: Duration) -> Result<PublicKey, ConnectError> {
        match to.parse::<Target>()?.0 {
            Kind::Key(key) => self.dial_contact(key, timeout).await,
            Kind::Card(card) => {
                let key = card.key;
                self.notify_dialling(Request::Add(card));
                self.dial_contact(key, timeout).await
            }
            Kind::Address { text, pin, hints } => {
                if let Some(covert) = self.covert.as_ref().filter(|_| is_line(to)) {
                    let unsaved = |why| ConnectError::new(ErrorKind::NoTransport, why);
                    covert.join(to).map_err(unsaved)?;
                }
                let is_covert = self.covert.as_ref().is_some_and(Covert::was_used);
                let request = Request::Dial {
                    name: pin,
                    hints: hints.clone(),
                    timeout,
                };
                match self.request_dialling(request).await? {
                    Reply::Dialled(Err(Failure::NoTransport)) if self.is_private_only().await? => {
                        let why = format!(
                            "cannot connect to {}: this peer has only private transports, and none \
                             for this address: use the peer's private address, such as \
                             `tor://NAME.onion`",
                            one_line(&text)
                        );
                        Err(ConnectError::new(ErrorKind::NoTransport, why))
                    }
                    Reply::Dialled(Err(Failure::NoTransport)) if is_covert && !is_line(to) => {
                        let why = format!(
                            "cannot connect to {}: this peer uses covert HTTPS, and has no \
                             transport for this address: ask its operator for an access line",
                            one_line(&text)
                        );
                        Err(ConnectError::new(ErrorKind::NoTransport, why))
                    }
                    Reply::Dialled(result) => result.map_err(|why| explain(why, &text, &hints)),
                    _ => Err(self.stopped().into()),
                }
            }
        }
    }

    /// Deletes the pin of an address, so that the next key there is trusted, and returns whether
    /// there was one. The contact with the old key stays. An access line is deleted too, which ends
    /// the link to its listener.
    ///
    /// # Errors
    ///
    /// Fails if `address` is no address, or the peer has stopped.
    pub async fn forget(&self, address: &str) -> Result<bool, ConnectError> {
        let Kind::Address { pin, hints, .. } = address.parse::<Target>()?.0 else {
            let why = "a key or card has no pin: pass the address, or `remove` the contact";
            return Err(ConnectError::new(ErrorKind::InvalidAddress, why));
        };
        if let Some((covert, hint)) = self.covert.as_ref().zip(hints.first()) {
            let unsaved = |why| ConnectError::new(ErrorKind::NoTransport, why);
            covert.leave(&hint.address).map_err(unsaved)?;
        }
        let reply = self.request_dialling(Request::Forget(pin)).await?;
        Ok(matches!(reply, Reply::Forgotten(true)))
    }

    /// Returns the status of each transport, including those that could not be started.
    ///
    /// # Errors
    ///
    /// Fails if the peer has stopped.
    pub async fn transports(&self) -> Result<Vec<TransportStatus>, Stopped> {
        let Reply::Transports {
            started,
            unavailable,
        } = self.request_dialling(Request::Transports).await?
        else {
            return Err(self.stopped());
        };
        let sets = self.dispatch(|reply| Call::AnonymitySets { reply });
        let mut sets = sets.await?.into_iter();
        let started = started.into_iter().map(|(about, problem)| TransportStatus {
            name: about.name.clone(),
            about: Some(about),
            problem,
            anonymity_set: sets.next().flatten(),
        });
        let unavailable = unavailable.into_iter().map(|(name, why)| TransportStatus {
            name,
            about: None,
            problem: Some(why),
            anonymity_set: None,
        });
        Ok(started.chain(unavailable).collect())
    }

    /// Returns the card with the addresses of the private transports, or `None` if there are no
    /// such transports. No card has both plain and private addresses, and [`Net::card`] prefers the
    /// plain ones.
    ///
    /// # Errors
    ///
    /// Fails if the peer has stopped.
    pub async fn private_card(&self) -> Result<Option<Card>, Stopped> {
        self.card_of_kind(true).await
    }

    pub(crate) async fn card_of_kind(&self, is_private: bool) -> Result<Option<Card>, Stopped> {
        match self.request_dialling(Request::Card { is_private }).await? {
            Reply::Card(card) => Ok(card),
            _ => Err(self.stopped()),
        }
    }

    /// Returns whether all transports are private.
    pub(crate) async fn is_private_only(&self) -> Result<bool, Stopped> {
        let transports = self.transports().await?;
        Ok(transports
            .iter()
            .flat_map(|transport| &transport.about)
            .all(|about| about.is_private))
    }

    /// Adds unknown peers automatically only while there are fewer than `max` contacts.
    /// [`Settings::max_peers`](crate::Settings::max_peers) does this, and also limits connections.
    pub fn limit_contacts(&self, max: usize) {
        self.notify_dialling(Request::MaxPeers(max));
    }

    async fn dial_contact(
        &self,
        key: PublicKey,
        timeout: Duration,
    ) -> Result<PublicKey, ConnectError> {
        let Err(error) = self.reach(key, timeout).await else {
            return Ok(key);
        };
        let contacts = self.people().await?;
        let why = if contacts.iter().any(|contact| contact.card.key == key) {
            let failures = error.failures().iter().map(|why| format!("; {why}"));
            let failures: String = failures.collect();
            format!(
                "it did not answer: check that it runs, accepts this peer, and has the same \
                 `group` or none{failures}"
            )
        } else {
            "it is not a contact: pass the card or address of another peer".to_owned()
        };
        let message = format!("cannot connect to {}: {why}", key.short());
        Err(ConnectError::new(ErrorKind::Unreachable, message))
    }

    pub(crate) fn notify_dialling(&self, request: Request) {
        self.notify(endpoint::Request::Dialling(request));
    }

    async fn request_dialling(&self, request: Request) -> Result<Reply, Stopped> {
        let mut replies = self.submit(endpoint::Request::Dialling(request));
        match replies.next().await? {
            endpoint::Reply::Dialling(reply) => Ok(reply),
            _ => Err(self.stopped()),
        }
    }
}

fn explain(failure: Failure, address: &str, hints: &[Hint]) -> ConnectError {
    let address = one_line(address);
    let (kind, why) = match failure {
        Failure::NoTransport => {
            let mut names: Vec<&str> = hints.iter().map(|hint| &*hint.carrier).collect();
            names.dedup();
            let names = names.join("` or `");
            let why = match &*names {
                "http" | "https" => "a peer's URL starts with `ws://` or `wss://`".to_owned(),
                _ => format!("it needs the transport `{names}`: add that to `transports`"),
            };
            (ErrorKind::NoTransport, why)
        }
        Failure::Silent(reasons) if reasons.is_empty() => {
            let why = "no peer answered: check that one listens there and accepts strangers, \
                       and that both have the same `group` or none";
            (ErrorKind::Unreachable, why.to_owned())
        }
        Failure::Silent(reasons) => (ErrorKind::Unreachable, reasons.join("; ")),
        Failure::Unproved(key) => {
            let why = format!(
                "the peer there showed the card of {} but did not accept this peer. It must add \
                 this peer's card, or set `strangers` to `welcome` and be below its `max_peers`",
                key.short()
            );
            (ErrorKind::NotAccepted, why)
        }
        Failure::KeyChanged { pinned, shown } => {
            let why = format!(
                "its key has changed from {} to {}, so it may be an impostor. If the change is \
                 expected, call `forget(\"{address}\")` and connect again",
                pinned.short(),
                shown.short()
            );
            (ErrorKind::KeyChanged, why)
        }
        _ => {
            let why = "it is this peer's own address: pass that of another peer";
            (ErrorKind::InvalidAddress, why.to_owned())
        }
    };
    ConnectError::new(kind, format!("cannot connect to {address}: {why}"))
}
