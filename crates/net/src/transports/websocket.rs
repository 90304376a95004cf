//! The WebSocket transport (RFC 6455), for networks that allow only web traffic.
//!
//! One peer listens, optionally behind a reverse proxy that terminates TLS. The others dial it,
//! through an HTTP proxy if one is configured, and both sides can then send. Peers that can only
//! dial communicate through a listening *friend* (a contact that acts as a store-and-forward
//! relay), which passes their messages on immediately.
//!
//! ```text
//!   alice ──wss://carol.example──▶ carol ◀──CONNECT──── proxy ◀──── bob
//! ```
//!
//! Frames are already end-to-end encrypted, so `ws://` reveals no more than `wss://` does, except
//! which peers communicate.
//!
//! The listener cannot dial its clients. A client therefore reconnects when a connection fails or
//! breaks, even if it has nothing to send.
//!
//! A [`covert`] listener hides behind a web site, and admits only the holders of its tickets.

mod addresses;
pub mod covert;
mod dial;
mod keys;
mod link;
mod slots;

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::SocketAddr;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};
use std::time::Duration;

use peerglass_mail::{Tier, TransportInfo};
use thiserror::Error;
use tokio::net::TcpListener;
use tokio::sync::mpsc;

use self::addresses::Addresses;
use self::covert::client::Client;
use self::covert::line::ADDRESS_PREFIX;
use self::covert::listener::Listener;
use self::covert::{Covert, CovertError};
pub use self::dial::ProxyError;
use self::dial::{DialError, Dialler};
pub(crate) use self::keys::Keys;
use self::link::{LinkEvent, MAX_FRAME, SHORT_FRAME, Shared};
use self::slots::Slots;
use super::backpressure::Backpressure;
use super::{overflows, queue};
use crate::failure::DialFailure;
use crate::transport::{Address, Signal, Transport};

/// Maximum number of frames and other link events queued for the driver.
const QUEUE: usize = 1_024;
/// Maximum number of accepted links. Dials are refused at twice as many links in total.
const MAX_LINKS: usize = 512;

/// The reason why the transport cannot listen at an address.
#[derive(Debug, Error)]
#[error("cannot listen on {address}: {source}")]
pub struct ListenError {
    /// The requested address.
    address: SocketAddr,
    /// The operating system's error.
    source: io::Error,
}

#[derive(Debug)]
struct Link {
    frames: queue::Sender,
    is_open: bool,
}

/// The WebSocket transport, which dials listeners and can also accept connections.
///
/// ```no_run
/// # async fn start() -> Result<(), Box<dyn std::error::Error>> {
/// use peerglass_net::Settings;
/// use peerglass_net::transports::WebSocket;
///
/// let web = WebSocket::new().listen("0.0.0.0:8008".parse()?).await?;
/// let net = Settings::new("carol.db").carrier(web.announce("wss://carol.example")).start().await?;
/// # Ok(()) }
/// ```
#[derive(Debug)]
pub struct WebSocket {
    links: BTreeMap<Address, Link>,
    shared: Shared,
    events: mpsc::Receiver<LinkEvent>,
    dialler: Dialler,
    covert: Option<Covert>,
    /// Whether it has a covert listener, and so reports no address.
    is_hidden: bool,
    /// Whether it dials only covert listeners.
    is_covert_only: bool,
    listens: Option<SocketAddr>,
    /// Wrapped, so that this released type keeps its auto traits.
    listeners: AssertUnwindSafe<Vec<Arc<TcpListener>>>,
    /// The addresses at which this peer is reachable, until they are signalled.
    hints: Option<Vec<String>>,
    /// `None`: the addresses on the card do not change.
    addresses: AssertUnwindSafe<Option<Addresses>>,
    signals: VecDeque<Signal>,
    /// The reasons for failed dials that the driver has not taken yet.
    failures: BTreeMap<Address, DialFailure>,
    /// Whether the transport was reported as down, and no link has opened since.
    is_down: bool,
}

impl Default for WebSocket {
    fn default() -> Self {
        Self::new()
    }
}

impl WebSocket {
    /// Creates a transport that only dials.
    #[must_use]
    pub fn new() -> Self {
        let (event_sender, events) = mpsc::channel(QUEUE);
        Self {
            links: BTreeMap::new(),
            shared: Shared {
                event_sender,
                backpressure: Backpressure::new(),
                slots: Slots::new(),
            },
            events,
            dialler: Dialler::default(),
            covert: None,
            is_hidden: false,
            is_covert_only: false,
            listens: None,
            listeners: AssertUnwindSafe(Vec::new()),
            hints: None,
            addresses: AssertUnwindSafe(None),
            signals: VecDeque::new(),
            failures: BTreeMap::new(),
            is_down: false,
        }
    }

    /// Dials through an HTTP proxy, such as `http://proxy.example:3128`, using `CONNECT`
    /// (RFC 9110, section 9.3.6). The host may be preceded by `name:password@`, in which percent
    /// escapes are decoded.
    ///
    /// # Errors
    ///
    /// Fails if `proxy` is not a valid proxy address.
    pub fn through(mut self, proxy: &str) -> Result<Self, ProxyError> {
        self.dialler.set_proxy(proxy)?;
        Ok(self)
    }

    /// Also listens at `address`. The card then lists this machine's current addresses, unless
    /// another address is [announced](Self::announce).
    ///
    /// # Errors
    ///
    /// Fails if the address cannot be bound, or the network interfaces cannot be listed.
    pub async fn listen(mut self, address: SocketAddr) -> Result<Self, ListenError> {
        let (listener, bound) = self.bind(address).await?;
        tokio::spawn(link::accept(listener, self.shared.clone()));
        if self.hints.is_none() {
            let hints = addresses::of(bound).map_err(|source| ListenError { address, source })?;
            *self.addresses = Addresses::follow(bound, &hints);
            self.hints = Some(hints);
        }
        Ok(self)
    }

    /// Listens at `address` for the holders of the access lines that `covert` issues. A web server
    /// forwards `url`, whose path is a secret, to that address. The transport then puts no address
    /// on the card, not even an [announced](Self::announce) one, and dials only other covert
    /// listeners.
    ///
    /// # Errors
    ///
    /// Fails if the URL would not hide the listener, or the address or the directory cannot be
    /// used.
    pub async fn listen_covertly(
        mut self,
        address: SocketAddr,
        url: &str,
        covert: &Covert,
    ) -> Result<Self, CovertError> {
        let (socket, _) = self.bind(address).await?;
        let url = url.to_owned();
        let state = covert.clone();
        let shared = self.shared.clone();
        let listener = peerglass_node::blocking(move || Listener::new(&url, state, shared));
        tokio::spawn(listener.await?.run(socket));
        // The empty list replaces the addresses of an earlier, plain run on the card.
        (self.is_hidden, self.hints) = (true, Some(Vec::new()));
        self.is_covert_only = true;
        Ok(self.covert(covert))
    }

    /// Lets the transport dial the covert listeners that a peer has [joined](Covert::join). Pass
    /// the state of the peer that uses it. A transport that is selected by name has that already.
    #[must_use]
    pub fn covert(mut self, covert: &Covert) -> Self {
        self.covert = Some(covert.clone());
        self
    }

    /// Returns the address at which the transport listens, if any.
    #[must_use]
    pub fn listens(&self) -> Option<SocketAddr> {
        self.listens
    }

    /// Puts an address on the card under which others reach this peer, as `wss://alice.example`.
    #[must_use]
    pub fn announce(mut self, address: impl Into<String>) -> Self {
        self.hints = Some(vec![address.into()]);
        *self.addresses = None;
        self
    }

    /// Returns a new socket and its address. The transport owns the socket, so that dropping it
    /// frees the port at once.
    async fn bind(
        &mut self,
        address: SocketAddr,
    ) -> Result<(Weak<TcpListener>, SocketAddr), ListenError> {
        let failed = |source| ListenError { address, source };
        let listener = Arc::new(TcpListener::bind(address).await.map_err(failed)?);
        let bound = listener.local_addr().map_err(failed)?;
        let socket = Arc::downgrade(&listener);
        self.listeners.push(listener);
        self.listens = Some(bound);
        Ok((socket, bound))
    }

    /// Starts a link to `to`. The address of an inbound connection cannot be dialled.
    fn dial(&mut self, to: &Address) -> Result<(), String> {
        let prefixes = ["ws://", "wss://", ADDRESS_PREFIX];
        if !prefixes.iter().any(|prefix| to.starts_with(prefix)) {
            return Err(format!("the connection to {to} is closed"));
        }
        // Dialling a plain address from a contact's card would bypass the tickets, and expose this
        // machine.
        if self.is_covert_only && !to.starts_with(ADDRESS_PREFIX) {
            if !self.failures.contains_key(to) {
                self.fail(Arc::clone(to), &DialError::Hidden);
                self.signals.push_back(Signal::Lost(Arc::clone(to)));
            }
            return Err(DialError::Hidden.to_string());
        }
        if self.links.len() >= 2 * MAX_LINKS {
            self.shared.slots.refused().increment();
            return Err(format!(
                "the limit of {} connections is reached",
                self.links.len()
            ));
        }
        self.start_link(to, false);
        Ok(())
    }

    /// Starts the task that dials `to`. A persistent link to a covert listener never gives up.
    fn start_link(&mut self, to: &Address, is_persistent: bool) {
        let is_covert = to.starts_with(ADDRESS_PREFIX);
        let (frames, out) = self.shared.queue(is_covert);
        let address = Arc::clone(to);
        let dialler = self.dialler.clone();
        let shared = self.shared.clone();
        if is_covert {
            let client = Client {
                dialler,
                covert: self.covert.clone(),
                is_persistent,
            };
            tokio::spawn(client.run(address, out, shared));
        } else {
            tokio::spawn(link::keep_connected(dialler, address, out, shared));
        }
        let is_open = false;
        self.links.insert(Arc::clone(to), Link { frames, is_open });
    }

    /// Turns a link's event into signals, including the list of open links if that has changed.
    fn on_event(&mut self, event: LinkEvent) {
        let is_open = |link: &&mut Link| link.is_open;
        let changes = match event {
            LinkEvent::Frame(from, frame) => {
                return self.signals.push_back(Signal::Frame { from, frame });
            }
            LinkEvent::Accepted(address, frames) => {
                let is_open = true;
                self.links.insert(address, Link { frames, is_open });
                true
            }
            LinkEvent::Failed(address, why) => return self.fail(address, &why),
            LinkEvent::Open(address) => {
                self.is_down = false;
                let link = self.links.get_mut(&address);
                link.map(|link| link.is_open = true).is_some()
            }
            LinkEvent::Lost(address) => {
                let link = self.links.get_mut(&address).filter(is_open);
                let was_open = link.map(|link| link.is_open = false).is_some();
                self.signals.push_back(Signal::Lost(address));
                was_open
            }
            LinkEvent::Ended(address) => {
                let was_open = self.links.remove(&address).is_some_and(|link| link.is_open);
                self.signals.push_back(Signal::Lost(address));
                was_open
            }
        };
        if changes {
            let open = self.links.iter().filter(|(_, link)| link.is_open);
            let places = open.map(|(address, _)| Arc::clone(address)).collect();
            self.signals.push_back(Signal::Places(places));
        }
    }

    /// Stores why a dial failed, and reports the transport as down if it can reach no peer.
    fn fail(&mut self, address: Address, why: &DialError) {
        let is_usable = self.listens.is_some() || self.links.values().any(|link| link.is_open);
        let is_only_path = self.is_covert_only && address.starts_with(ADDRESS_PREFIX);
        if (why.affects_all() || is_only_path) && !is_usable && !self.is_down {
            self.is_down = true;
            self.signals.push_back(Signal::Down(why.to_string()));
        }
        if self.failures.len() >= 2 * MAX_LINKS {
            self.failures.pop_first();
        }
        let failure = why.at(&address);
        self.failures.insert(address, failure);
    }
}

impl Transport for WebSocket {
    fn about(&self) -> TransportInfo {
        TransportInfo {
            frame: MAX_FRAME,
            typical: Duration::from_millis(60),
            patience: Duration::from_secs(5),
            ..TransportInfo::new("websocket", Tier::Direct)
        }
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Signal> {
        let hints = self.hints.take();
        if let Some(mut hints) = hints.or_else(|| self.addresses.as_mut()?.poll_change(cx)) {
            hints.retain(|_| !self.is_hidden);
            return Poll::Ready(Signal::Hints(hints));
        }
        loop {
            if let Some(signal) = self.signals.pop_front() {
                return Poll::Ready(signal);
            }
            match self.events.poll_recv(cx) {
                Poll::Ready(Some(event)) => self.on_event(event),
                // The transport holds a sender itself, so the channel never closes.
                Poll::Ready(None) | Poll::Pending => return Poll::Pending,
            }
        }
    }

    fn take_overflows(&mut self) -> Option<(&'static str, u64)> {
        Some((overflows::CONNECTION, self.shared.slots.refused().take()?))
    }

    fn send(&mut self, to: &Address, frame: Vec<u8>) -> Result<(), String> {
        if !self.links.contains_key(to) {
            self.dial(to)?;
        }
        let link = self.links.get(to).ok_or("not connected")?;
        let sent = link.frames.try_send(frame);
        sent.map_err(|error| format!("cannot queue the frame for {to}: {error}"))
    }

    /// Adapts the size to the link's rate. Long frames take less CPU time, and short ones let an
    /// urgent message pass sooner.
    fn frame_size(&self, to: Option<&Address>) -> Option<usize> {
        let link = to.and_then(|to| self.links.get(to));
        let budget = link.map_or(0, |link| link.frames.budget());
        Some(budget.clamp(SHORT_FRAME, MAX_FRAME))
    }

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let open = self.links.values().filter(|link| link.is_open);
        self.shared
            .backpressure
            .poll(open, |link| link.frames.has_room(), cx)
    }

    fn limit_connections(&mut self, max: usize) {
        self.shared.slots.set_limit(max);
    }

    fn take_failure(&mut self, address: &Address) -> Option<DialFailure> {
        self.failures.remove(address)
    }
}
