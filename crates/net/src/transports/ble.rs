//! The transport `ble`: frames over the BitChat mesh, on Bluetooth LE or any other [`Radio`].
//!
//! A frame travels in a Noise session between two mesh peers, so the peers in between relay it
//! unread, whether or not they run Peerglass. An address is a mesh peer id.
//!
//! One lost fragment loses a frame, so on a narrow, lossy link most exchanges fail, and the backoff
//! of the layer above would grow to minutes although the peer is present. A frame that is
//! retransmitted without an answer in between therefore goes out in several copies.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::path::Path;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use bytes::Bytes;
use peerglass_core::plain::one_line;
use peerglass_mail::{Tier, TransportInfo};
use peerglass_mesh::radio::{MAX_LIMIT, MIN_LIMIT, Radio};
use peerglass_mesh::{Command, Event, PeerId};
use peerglass_store::SavedError;
use serde::Deserialize;

use super::overflows;
use crate::mesh::{self, Driver, MeshError, Report};
use crate::transport::{Address, Signal, Transport};

/// The name that BitChat users see. Announcements are public, so this is not the peer's name.
const NICKNAME: &str = "peerglass";
/// The assumed number of writes per second: about one in each connection interval of a phone.
const WRITES_PER_SECOND: usize = 40;
/// The size of a fragment's headers in each write, in bytes.
const HEADERS: usize = 43;
/// Maximum number of peers that this one announces itself to. Each costs a session and airtime.
const MAX_PLACES: usize = 32;
/// Maximum number of copies of a retransmitted frame.
const MAX_COPIES: usize = 4;

/// The transport to peers within seven hops on a BitChat mesh.
///
/// ```no_run
/// # async fn start() -> Result<(), Box<dyn std::error::Error>> {
/// use peerglass_net::Settings;
/// use peerglass_net::transports::Ble;
///
/// let ble = Ble::open(Some("hci1"), "alice.db").await?;
/// let net = Settings::new("alice.db").carrier(ble).start().await?;
/// # Ok(()) }
/// ```
pub struct Ble {
    address: Address,
    /// `Err`: the state could not be saved, and why.
    driver: Result<Driver, String>,
    /// The Peerglass peers of the mesh, as last reported in `Signal::Places`.
    places: Vec<Address>,
    /// For each peer that has not answered: the last frame, and how many copies of it were sent.
    unanswered: BTreeMap<Address, (Bytes, usize)>,
    signals: VecDeque<Signal>,
    /// Wakes the task that waits in `poll_ready` for send capacity.
    send_waker: Option<Waker>,
}

impl Ble {
    /// Starts the transport on a Bluetooth adapter of this machine, such as `hci1`, or on the
    /// default one. See [`Ble::on`] for `file`.
    ///
    /// # Errors
    ///
    /// Fails if Bluetooth or the file of the mesh keys cannot be used.
    pub async fn open(adapter: Option<&str>, file: impl AsRef<Path>) -> Result<Self, MeshError> {
        Self::start(mesh::bluetooth(adapter).await?, file.as_ref()).await
    }

    /// Starts the transport on any radio. `file` is the peer's database; the mesh keys are kept
    /// beside it, for `alice.db` in `alice.db.mesh`.
    ///
    /// # Errors
    ///
    /// Fails if the file of the mesh keys cannot be used.
    pub async fn on(
        radio: impl Radio + 'static,
        file: impl AsRef<Path>,
    ) -> Result<Self, MeshError> {
        Self::start(Box::new(radio), file.as_ref()).await
    }

    /// Returns this peer's address: its mesh peer id, as 16 hexadecimal digits.
    #[must_use]
    pub fn address(&self) -> Address {
        self.address.clone()
    }

    async fn start(radio: Box<dyn Radio>, file: &Path) -> Result<Self, MeshError> {
        let file = file.with_added_extension("mesh");
        let (driver, _) = Driver::start(radio, Some(&file), NICKNAME).await?;
        let address = address_of(driver.mesh().id());
        Ok(Self {
            signals: [Signal::Hints(vec![address.to_string()])].into(),
            address,
            driver: Ok(driver),
            places: Vec::new(),
            unanswered: BTreeMap::new(),
            send_waker: None,
        })
    }

    fn poll_signal(&mut self, cx: &mut Context<'_>) -> Poll<Result<Signal, SavedError>> {
        loop {
            while let Some(report) = self.driver.as_mut().ok().and_then(Driver::next_report) {
                self.on_report(report);
            }
            let Ok(driver) = &mut self.driver else {
                return Poll::Pending;
            };
            let committed = driver.poll_commit(cx)?;
            if let Some(send_waker) = self.send_waker.take_if(|_| driver.has_room()) {
                send_waker.wake();
            }
            ready!(committed);
            if let Some(signal) = self.signals.pop_front() {
                return Poll::Ready(Ok(signal));
            }
            ready!(driver.poll_input(cx));
        }
    }

    fn on_report(&mut self, report: Report) {
        match report {
            Report::Event(Event::Frame { from, frame, .. }) => {
                let from = address_of(from);
                self.unanswered.remove(&from);
                self.signals.push_back(Signal::Frame { from, frame });
            }
            Report::Event(Event::PeerUp(_)) => self.update_places(false),
            Report::Event(Event::PeerDown(id)) => {
                self.signals.push_back(Signal::Lost(address_of(id)));
                self.update_places(false);
            }
            Report::Event(_) => {}
            Report::Unavailable(why) => {
                self.signals.extend(self.places.drain(..).map(Signal::Lost));
                self.signals.push_back(Signal::Down(why));
            }
            Report::Available => self.update_places(true),
            Report::Warning(why) => tracing::warn!(transport = "ble", "{}", one_line(why)),
        }
    }

    /// Returns how many copies of `frame` to send: one more each time that it was not answered.
    fn copies(&mut self, to: &Address, frame: &Bytes) -> usize {
        self.unanswered.retain(|to, _| self.places.contains(to));
        let repeated = self.unanswered.get(to).filter(|(last, _)| last == frame);
        let copies = repeated.map_or(1, |(_, copies)| MAX_COPIES.min(copies + 1));
        self.unanswered.insert(to.clone(), (frame.clone(), copies));
        copies
    }

    /// Reports the Peerglass peers of the mesh, neighbours first, if they have changed or
    /// `is_forced`. Reports nothing during an outage, because that would mark the transport as up.
    fn update_places(&mut self, is_forced: bool) {
        let Some(driver) = self.driver.as_ref().ok().filter(|it| it.outage().is_none()) else {
            return;
        };
        let peers = driver.mesh().present().filter(|peer| peer.is_peerglass);
        let (neighbours, multi_hop): (Vec<_>, Vec<_>) = peers.partition(|peer| peer.is_neighbour);
        let places = neighbours.iter().chain(&multi_hop).take(MAX_PLACES);
        let places: Vec<Address> = places.map(|peer| address_of(peer.id)).collect();
        let is_same = places.len() == self.places.len()
            && places.iter().all(|place| self.places.contains(place));
        if is_forced || !is_same {
            self.places.clone_from(&places);
            self.signals.push_back(Signal::Places(places));
        }
    }
}

impl Transport for Ble {
    fn about(&self) -> TransportInfo {
        TransportInfo {
            typical: Duration::from_millis(300),
            patience: Duration::from_secs(4),
            ..TransportInfo::new("ble", Tier::Slow)
        }
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Signal> {
        self.poll_signal(cx).map(|signal| {
            signal.unwrap_or_else(|why| {
                self.driver = Err(why.to_string());
                Signal::Down(why.to_string())
            })
        })
    }

    fn take_overflows(&mut self) -> Option<(&'static str, u64)> {
        Some((
            overflows::FRAME,
            self.driver.as_ref().ok()?.overflows().take()?,
        ))
    }

    fn send(&mut self, to: &Address, frame: Vec<u8>) -> Result<(), String> {
        let invalid = |_| format!("{} is not a mesh peer id of 16 hex digits", one_line(to));
        let frame = frame.into();
        let copies = self.copies(to, &frame);
        let to = to.parse().map_err(invalid)?;
        let driver = self.driver.as_mut().map_err(|why| why.clone())?;
        if driver.smallest_limit().is_none() {
            let why = driver.outage().unwrap_or("no mesh peer is in range");
            return Err(why.to_owned());
        }
        for frame in std::iter::repeat_n(frame, copies) {
            driver.command(Command::Frame { to, frame });
        }
        Ok(())
    }

    fn is_mesh(&self) -> bool {
        true
    }

    fn rate(&self) -> Option<u64> {
        let limit = self.driver.as_ref().ok().and_then(Driver::smallest_limit);
        let limit = limit.unwrap_or(MAX_LIMIT).clamp(MIN_LIMIT, MAX_LIMIT);
        Some((WRITES_PER_SECOND * (limit - HEADERS)) as u64)
    }

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if self.driver.as_ref().ok().is_none_or(Driver::has_room) {
            return Poll::Ready(());
        }
        self.send_waker = Some(cx.waker().clone());
        Poll::Pending
    }
}

impl Drop for Ble {
    fn drop(&mut self) {
        if let Ok(driver) = &mut self.driver {
            driver.leave_at_once();
        }
    }
}

impl fmt::Debug for Ble {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut out = f.debug_struct("Ble");
        out.field("address", &self.address).finish_non_exhaustive()
    }
}

fn address_of(id: PeerId) -> Address {
    id.to_string().into()
}

/// The table `[ble]` of a settings file.
#[derive(Clone, Debug, Default, Deserialize, PartialEq)]
#[serde(default, deny_unknown_fields, expecting = "a table")]
pub(crate) struct Keys {
    adapter: Option<String>,
}

impl Keys {
    /// Resolves relative paths against the folder of the settings file. This table has none.
    pub(crate) fn relative_to(&mut self, _folder: &Path) {}

    /// Starts the transport of the peer in `file`.
    pub(crate) async fn open(&self, file: &Path) -> Result<Box<dyn Transport>, String> {
        match Ble::open(self.adapter.as_deref(), file).await {
            Ok(ble) => Ok(Box::new(ble)),
            Err(why) => Err(why.to_string()),
        }
    }
}
