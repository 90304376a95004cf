//! [`Mesh`]: the state of one peer, and the dispatch of its inputs.

use core::time::Duration;

use peerglass_core::{Cx, Describe, Peer, Protocol, Saved, Show};
use sha2::{Digest, Sha256};

use crate::clock::Clock;
use crate::couriers::Envelopes;
use crate::inbox::Inbox;
use crate::links::Links;
use crate::outbox::Outbox;
use crate::peers::Peers;
use crate::presence::Announcer;
use crate::public::History;
use crate::relay::Relays;
use crate::seen::Seen;
use crate::sessions::Sessions;
use crate::wire::{Entropy, Identity, MAX_TTL, Packet, Reassembler};
use crate::{Command, Config, Event, Message, PeerId, Profile, stored};

const TICK: Duration = Duration::from_secs(1);

/// The number of ticks between two passes over the large collections.
const SWEEP_TICKS: u64 = 5;

/// One peer of a BitChat mesh. See the [crate documentation](crate).
pub struct Mesh {
    secret: [u8; 32],
    pub(crate) identity: Identity,
    pub(crate) nickname: String,
    pub(crate) entropy: Entropy,
    pub(crate) clock: Clock,
    pub(crate) links: Links,
    pub(crate) reassembler: Option<Reassembler>,
    pub(crate) seen: Seen,
    /// The keys of unsupported content that is reported only once, such as a voice burst.
    pub(crate) reported_series: Seen,
    pub(crate) relays: Relays,
    pub(crate) announcer: Announcer,
    pub(crate) peers: Peers,
    pub(crate) history: History,
    pub(crate) sessions: Sessions,
    pub(crate) outbox: Outbox,
    pub(crate) inbox: Inbox,
    pub(crate) envelopes: Envelopes,
    ticks: u64,
}

/// A timer of a [`Mesh`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Describe)]
#[message(protocol = "mesh")]
#[non_exhaustive]
pub enum Timer {
    /// Fires every second, for announces, sync, retransmissions and expiry.
    Tick,
    /// Fires when the delay of the broadcast with this key has passed.
    Relay(u64),
    /// Fires when this link may be written to again.
    Pace(Peer),
}

impl Mesh {
    /// Creates a peer whose keys derive from `secret`. Starting it saves the secret.
    #[must_use]
    pub fn new(secret: &[u8; 32], nickname: &str) -> Self {
        Self {
            secret: *secret,
            identity: Identity::new(secret),
            nickname: nickname.to_owned(),
            // Replaced in `begin`, before its first use.
            entropy: Entropy::new([0; 32]),
            clock: Clock::default(),
            links: Links::default(),
            reassembler: None,
            seen: Seen::default(),
            reported_series: Seen::default(),
            relays: Relays::default(),
            announcer: Announcer::default(),
            peers: Peers::default(),
            history: History::default(),
            sessions: Sessions::default(),
            outbox: Outbox::default(),
            inbox: Inbox::default(),
            envelopes: Envelopes::default(),
            ticks: 0,
        }
    }

    /// Returns the id of the peer that has `secret`.
    #[must_use]
    pub fn id_of(secret: &[u8; 32]) -> PeerId {
        Identity::new(secret).id()
    }

    /// Returns this peer's id.
    #[must_use]
    pub fn id(&self) -> PeerId {
        self.identity.id()
    }

    /// Returns this peer's nickname.
    #[must_use]
    pub fn nickname(&self) -> &str {
        &self.nickname
    }

    /// Returns the SHA-256 of this peer's Noise key, as 64 hex digits.
    #[must_use]
    pub fn fingerprint(&self) -> String {
        Profile::of(self.identity.noise_key()).fingerprint
    }

    /// Returns the peers that are present, in the order of their ids.
    pub fn present(&self) -> impl Iterator<Item = Profile> {
        let present = self.peers.iter().filter(|known| known.is_present());
        present.map(|known| known.profile())
    }

    /// Returns the profile of a known peer, present or not.
    #[must_use]
    pub fn profile(&self, id: PeerId) -> Option<Profile> {
        self.peers.get(id).map(|known| known.profile())
    }

    /// Returns the number of writes that wait in the queues of all links.
    #[must_use]
    pub fn backlog(&self) -> usize {
        self.links.backlog()
    }

    /// Returns the number of private messages that await a receipt.
    #[must_use]
    pub fn pending(&self) -> usize {
        self.outbox.len()
    }

    /// Returns a new broadcast packet from this peer.
    pub(crate) fn packet(&mut self, kind: u8, payload: Vec<u8>, cx: &Cx<'_, Self>) -> Packet {
        let mut packet = Packet::new(
            kind,
            self.id(),
            self.clock.next_timestamp(cx.now()),
            payload,
        );
        packet.ttl = cx.config().ttl.clamp(1, MAX_TTL);
        packet
    }

    fn begin(&mut self, cx: &mut Cx<'_, Self>) {
        // The time and the RNG separate the restarts of a simulated peer, whose entropy is fixed.
        let seed = Sha256::new()
            .chain_update(cx.config().entropy)
            .chain_update(self.secret)
            .chain_update(cx.now().as_nanos().to_be_bytes())
            .chain_update(cx.rng().bits().to_be_bytes());
        self.entropy = Entropy::new(seed.finalize().into());
        let phase = cx.rng().duration(Duration::ZERO, TICK);
        cx.wake_in(phase, Timer::Tick);
    }

    fn save_identity(&self, cx: &mut Cx<'_, Self>) {
        let fields = [&self.secret, self.nickname.as_bytes()];
        stored::save(stored::IDENTITY, 0, &fields, cx);
    }

    fn tick(&mut self, cx: &mut Cx<'_, Self>) {
        cx.wake_in(TICK, Timer::Tick);
        self.ticks += 1;
        self.tick_announces(cx);
        self.tick_sync(cx);
        self.tick_sessions(cx);
        self.tick_outbox(cx);
        if self.ticks.is_multiple_of(SWEEP_TICKS) {
            self.expire_presence(cx);
            self.history.expire(self.clock.read(cx.now()), cx);
            self.exchange_envelopes(cx);
        }
    }
}

impl Protocol for Mesh {
    type Config = Config;
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    fn start(&mut self, cx: &mut Cx<'_, Self>) {
        self.save_identity(cx);
        self.begin(cx);
    }

    fn restore(saved: &Saved, cx: &mut Cx<'_, Self>) -> Option<Self> {
        let (_, mut record) = stored::load(stored::IDENTITY, saved).next()?;
        let secret = stored::take(&mut record)?;
        let mut mesh = Self {
            peers: Peers::load(saved),
            history: History::load(saved),
            outbox: Outbox::load(saved, cx.now()),
            inbox: Inbox::load(saved, cx),
            envelopes: Envelopes::load(saved),
            ..Self::new(&secret, &String::from_utf8_lossy(record))
        };
        mesh.begin(cx);
        Some(mesh)
    }

    fn on_message(&mut self, from: Peer, message: Message, cx: &mut Cx<'_, Self>) {
        let Some(link) = self.links.get(from) else {
            return;
        };
        for packet in link.stream.push(cx.now(), message.into_bytes()) {
            self.receive(from, packet, cx);
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_, Self>) {
        match timer {
            Timer::Tick => self.tick(cx),
            Timer::Relay(key) => self.on_relay_timer(key, cx),
            Timer::Pace(link) => self.links.on_pace(link, cx),
        }
    }

    fn on_command(&mut self, command: Command, cx: &mut Cx<'_, Self>) {
        match command {
            Command::LinkUp { link, role, limit } => self.link_up(link, role, limit, cx),
            Command::LinkDown(link) => self.link_down(link, cx),
            Command::Busy(link) => self.links.set_busy(link, true, cx),
            Command::Room(link) => self.links.set_busy(link, false, cx),
            Command::Public { text } => self.send_public(text, cx),
            Command::Private { id, to, text } => self.send_private(id, to, text, cx),
            Command::MarkRead { to, id } => self.mark_read(to, id, cx),
            Command::Frame { to, frame } => self.send_frame(to, frame, cx),
            Command::Rename(nickname) => {
                self.nickname = nickname;
                self.save_identity(cx);
                self.announce(cx);
            }
            Command::SetClock(unix) => self.clock.set(cx.now(), unix),
            Command::Leave => self.leave(cx),
        }
    }

    fn on_unreachable(&mut self, link: Peer, cx: &mut Cx<'_, Self>) {
        self.link_down(link, cx);
    }

    fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.links.iter().for_each(|link| visit(link.handle));
    }

    fn show(&self, _: &Config, show: &mut Show<'_>) {
        show.value("neighbours", self.links.neighbours().count());
        show.value("outbox", self.outbox.len());
    }
}
