//! [`Tor`]: onion services, through the tor daemon of this machine.
//!
//! ```text
//!            control port: ADD_ONION ──▶ ┌─────┐
//!   Tor      SOCKS5: CONNECT NAME.onion ▶ │ tor │ ══ circuits ══ other peers' onion services
//!            loopback listener ◀───────── └─────┘
//! ```
//!
//! These three are the transport's only sockets. It dials nothing but onion addresses, so no frame
//! leaves through an exit relay, and no name is resolved. The service lasts as long as the control
//! connection; when that closes, the transport is down until tor is back.
//!
//! | module | contents |
//! |---|---|
//! | `options`, `key` | [`TorOptions`]; the file with the onion key |
//! | `control`, `reply` | the control protocol (control-spec), and its parser |
//! | `socks`, `socket` | SOCKS5 (RFC 1928 and 1929); tor's local sockets |
//! | `link` | connections to peers, and their framing |

mod control;
mod key;
mod link;
mod options;
mod reply;
mod socket;
mod socks;

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::FutureExt;
use peerglass_mail::{Tier, TransportInfo};
use thiserror::Error;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};

use self::control::{Service, Status};
use self::link::{Event, LinkTask, MAX_FRAME, Queue};
pub use self::options::TorOptions;
use self::socket::Socket;
use super::backpressure::Backpressure;
use super::overflows::{self, Overflows};
use super::queue;
use crate::failure::DialFailure;
use crate::transport::{Address, Signal, Transport};

/// The table `[tor]` of a settings file.
pub(crate) type Keys = TorOptions;

/// The number of frames that may wait for one link, and of events for the driver.
const QUEUE: usize = 256;
/// The maximum number of links, unless `max_peers` is lower.
const MAX_LINKS: usize = 256;
/// The prefix of an inbound link's address. Tor does not reveal the remote peer's address.
const INBOUND: &str = "inbound/";

/// The reason why the transport `tor` cannot start, with the remedy.
#[derive(Clone, Debug, Error)]
#[error("{0}")]
pub struct TorError(String);

/// A report from one of the transport's tasks.
enum Report {
    Status(Status),
    Accepted(TcpStream),
    /// An event of the link with this number.
    Link(Address, u64, Event),
}

struct Link {
    /// Distinguishes this link from earlier ones with the same address, whose events are ignored.
    number: u64,
    frames: queue::Sender,
    task: AbortHandle,
    /// Whether tor has established the connection. An inbound link is open from its first frame.
    is_open: bool,
    /// The value of [`Tor::clock`] when its last frame arrived.
    last_active: u64,
}

/// The transport `tor`: an onion service, and connections to those of other peers.
///
/// [`Settings`](crate::Settings) opens it by name, and keeps its key beside the peer's file.
///
/// ```no_run
/// # async fn start() -> Result<(), Box<dyn std::error::Error>> {
/// use peerglass_net::Settings;
/// use peerglass_net::transports::TorOptions;
/// use peerglass_net::connect::Mode;
///
/// let tor = TorOptions::new().control("127.0.0.1:9051");
/// let net = Settings::new("alice.db").mode(Mode::Anonymous).tor(tor).start().await?;
/// println!("{}", net.card().hints[0].address);
/// # Ok(()) }
/// ```
pub struct Tor {
    address: String,
    /// Tor's SOCKS port. `None`: tor is gone.
    socks: Option<Socket>,
    /// Whether a problem is signalled. Places and frames are then withheld, because the driver
    /// takes them as a sign that the transport is up.
    is_down: bool,
    /// The SOCKS user name, which keeps this peer's circuits apart from all others.
    isolation: Arc<str>,
    links: BTreeMap<Address, Link>,
    max_links: usize,
    /// The links that were refused or replaced at that limit.
    overflows: Overflows,
    /// A counter of links and frames, used to number links and to order them by activity.
    clock: u64,
    signals: VecDeque<Signal>,
    /// The reasons for lost addresses, until the driver takes them.
    failures: BTreeMap<Address, DialFailure>,
    reports: mpsc::Receiver<Report>,
    /// The sending end of `reports`, cloned for each link task.
    report: mpsc::Sender<Report>,
    /// Wakes the driver when a full queue has room again.
    backpressure: Backpressure,
    /// The listener and the control connection, which end with the transport.
    _tasks: JoinSet<()>,
}

impl Tor {
    /// Connects to tor, and publishes the onion service whose key is in `key_file`. If there is no
    /// such file, it is created with a new key.
    ///
    /// # Errors
    ///
    /// Fails if tor does not run or refuses, or the file cannot be used.
    pub async fn open(options: &TorOptions, key_file: &Path) -> Result<Self, TorError> {
        let key = key::load(key_file).await.map_err(TorError)?;
        Self::publish(options, key, key_file)
            .await
            .map_err(TorError)
    }

    /// Returns this peer's onion address.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Feeds the decoders of this transport, for the fuzzer.
    #[doc(hidden)]
    pub fn decode(bytes: &[u8]) {
        reply::check_round_trip(bytes);
        let _ = socks::read_reply(&mut &*bytes).now_or_never();
        if let Some(Ok(frame)) = link::read_frame(&mut &*bytes).now_or_never() {
            assert!(bytes.starts_with(&link::encode(&frame)));
        }
    }

    async fn publish(
        options: &TorOptions,
        key: Option<String>,
        key_file: &Path,
    ) -> Result<Self, String> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await;
        let bound = listener.and_then(|listener| Ok((listener.local_addr()?, listener)));
        let (target, listener) =
            bound.map_err(|why| format!("cannot listen on 127.0.0.1: {why}"))?;
        let is_new = key.is_none();
        let (service, session) = Service::publish(options, key, target).await?;
        if is_new {
            key::save(key_file, service.key()).await?;
        }
        let mut token = [0; 16];
        getrandom::fill(&mut token).map_err(|why| why.to_string())?;
        let (report, reports) = mpsc::channel(QUEUE);
        let address = session.address.clone();
        let status = session.status();
        let mut tasks = JoinSet::new();
        tasks.spawn(link::accept(listener, report.clone()));
        tasks.spawn(service.keep_published(session, report.clone()));
        let mut tor = Self {
            signals: VecDeque::from([Signal::Hints(vec![address.clone()])]),
            address,
            socks: None,
            is_down: false,
            isolation: data_encoding::HEXLOWER.encode(&token).into(),
            links: BTreeMap::new(),
            max_links: MAX_LINKS,
            overflows: Overflows::default(),
            clock: 0,
            failures: BTreeMap::new(),
            reports,
            report,
            backpressure: Backpressure::new(),
            _tasks: tasks,
        };
        tor.set_status(status);
        Ok(tor)
    }

    fn set_status(&mut self, Status { socks, problem }: Status) {
        self.socks = socks;
        if self.socks.is_none() {
            while let Some(address) = self.links.keys().next().cloned() {
                self.close(address);
            }
        }
        self.is_down = problem.is_some();
        self.signals.extend(problem.map(Signal::Down));
        self.signal_places();
    }

    fn signal_places(&mut self) {
        if !self.is_down {
            let open = self.links.iter().filter(|(_, link)| link.is_open);
            let places = open.map(|(address, _)| Arc::clone(address)).collect();
            self.signals.push_back(Signal::Places(places));
        }
    }

    fn on_link(&mut self, address: Address, number: u64, event: Event) {
        let link = self.links.get_mut(&address);
        let Some(link) = link.filter(|link| link.number == number) else {
            return;
        };
        if let Event::Closed(failure) = event {
            if let Some(failure) = failure {
                self.note_failure(failure);
            }
            return self.close(address);
        }
        self.clock += 1;
        link.last_active = self.clock;
        if !std::mem::replace(&mut link.is_open, true) {
            self.signal_places();
        }
        if let Event::Frame(frame) = event
            && !self.is_down
        {
            let from = address;
            self.signals.push_back(Signal::Frame { from, frame });
        }
    }

    fn close(&mut self, address: Address) {
        let Some(link) = self.links.remove(&address) else {
            return;
        };
        link.task.abort();
        if link.is_open {
            self.signal_places();
        }
        if link.is_open || is_onion(&address) {
            self.signals.push_back(Signal::Lost(address));
        }
    }

    /// Returns whether another link fits. Anyone can connect to an onion service, so at the limit
    /// the inbound link that has been silent longest is evicted.
    fn make_room(&mut self) -> bool {
        if self.links.len() < self.max_links {
            return true;
        }
        self.overflows.increment();
        let inbound = self.links.iter().filter(|(address, _)| !is_onion(address));
        if let Some((address, _)) = inbound.min_by_key(|(_, link)| link.last_active) {
            self.close(Arc::clone(address));
        }
        self.links.len() < self.max_links
    }

    fn add_link<F>(&mut self, address: Address, run: impl FnOnce(LinkTask, Queue) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.clock += 1;
        let (frames, queue) = queue::channel(QUEUE, MAX_FRAME, &self.backpressure);
        let task = LinkTask {
            address: Arc::clone(&address),
            number: self.clock,
            reports: self.report.clone(),
        };
        let link = Link {
            number: self.clock,
            frames,
            task: tokio::spawn(run(task, queue)).abort_handle(),
            is_open: false,
            last_active: self.clock,
        };
        self.links.insert(address, link);
    }

    fn dial(&mut self, to: &Address) -> Result<(), String> {
        let (cause, why) = match self.socks.clone() {
            _ if to.starts_with(INBOUND) => return Err("the link is closed".to_owned()),
            _ if !is_onion(to) => ("address", "it is no onion address: copy it again"),
            None => ("proxy", "tor has stopped: start it again"),
            Some(_) if !self.make_room() => ("limit", "too many links are open: see `max_peers`"),
            Some(socks) => {
                let user = Arc::clone(&self.isolation);
                self.add_link(Arc::clone(to), |task, queue| task.dial(socks, user, queue));
                return Ok(());
            }
        };
        if self.note_failure(DialFailure::new(Arc::clone(to), cause, why)) {
            self.signals.push_back(Signal::Lost(Arc::clone(to)));
        }
        Err(why.to_owned())
    }

    /// Stores the reason for a lost address, and returns whether none was stored for it before.
    fn note_failure(&mut self, failure: DialFailure) -> bool {
        if self.failures.len() >= MAX_LINKS {
            self.failures.pop_first();
        }
        let address = failure.address().into();
        self.failures.insert(address, failure).is_none()
    }
}

/// Returns whether `address` has the form of a version 3 onion address. Tor verifies its checksum.
pub(crate) fn is_onion(address: &str) -> bool {
    let is_base32 = |byte: u8| matches!(byte, b'a'..=b'z' | b'2'..=b'7');
    let name = address.strip_suffix(".onion");
    name.is_some_and(|name| name.len() == 56 && name.bytes().all(is_base32))
}

impl Transport for Tor {
    fn about(&self) -> TransportInfo {
        TransportInfo {
            is_private: true,
            frame: MAX_FRAME,
            typical: Duration::from_millis(800),
            patience: Duration::from_secs(20),
            ..TransportInfo::new("tor", Tier::Relayed)
        }
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Signal> {
        loop {
            if let Some(signal) = self.signals.pop_front() {
                return Poll::Ready(signal);
            }
            match self.reports.poll_recv(cx) {
                Poll::Ready(Some(Report::Status(status))) => self.set_status(status),
                Poll::Ready(Some(Report::Link(address, number, event))) => {
                    self.on_link(address, number, event);
                }
                Poll::Ready(Some(Report::Accepted(stream))) => {
                    if self.socks.is_some() && self.make_room() {
                        let address = format!("{INBOUND}{}", self.clock).into();
                        self.add_link(address, |task, queue| task.serve(stream, queue));
                    }
                }
                Poll::Ready(None) | Poll::Pending => return Poll::Pending,
            }
        }
    }

    fn take_overflows(&mut self) -> Option<(&'static str, u64)> {
        Some((overflows::CONNECTION, self.overflows.take()?))
    }

    fn send(&mut self, to: &Address, frame: Vec<u8>) -> Result<(), String> {
        if frame.len() > MAX_FRAME {
            return Err(format!("a frame may have at most {MAX_FRAME} bytes"));
        }
        if !self.links.contains_key(to) {
            self.dial(to)?;
        }
        let link = self.links.get(to).ok_or("not connected")?;
        let sent = link.frames.try_send(frame);
        sent.map_err(|why| format!("cannot queue the frame: {why}"))
    }

    fn take_failure(&mut self, address: &Address) -> Option<DialFailure> {
        self.failures.remove(address)
    }

    fn limit_connections(&mut self, max: usize) {
        self.max_links = max.min(MAX_LINKS);
    }

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let open = self.links.values().filter(|link| link.is_open);
        self.backpressure
            .poll(open, |link| link.frames.has_room(), cx)
    }
}

impl fmt::Debug for Tor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Tor({})", self.address)
    }
}
