//! [`World`]: what all peers share and no event changes. Shards on several threads read it at the
//! same time; it changes only between windows.

use core::time::Duration;
use std::sync::Arc;

use peerglass_core::codec::{Codec, PacketView};
use peerglass_core::{Acquaintances, Key, KeySeed, Known, Peer, Protocol, Time};

use crate::coalition::Coalition;
use crate::link_rules::{LinkFaults, LinkRules};
use crate::network::{Curve, Packet};
use crate::{Access, Detailed, Detection, LinkFault, Network, Sieve, Transport};

/// Looks at every packet that a peer sends, and meddles with it: not at all, in one way, or in
/// several.
///
/// It must be a pure function of what it is shown, or the run is no longer one of its seed: it is
/// called on several threads.
pub type Tap<P> = Arc<
    dyn Fn(&PacketView<'_, <P as Protocol>::Message>) -> Vec<Meddling<<P as Protocol>::Message>>
        + Send
        + Sync,
>;

/// The action that a [`Tap`] takes on an intercepted packet.
#[derive(Clone, Debug, PartialEq)]
#[doc(alias = "interception")]
pub enum Meddling<M> {
    /// What may befall a packet on any link: it is dropped, held, doubled, damaged.
    Fault(LinkFault),
    /// It is dropped, and this is sent in its place.
    Replace(M),
    /// This is sent too, in the sender's name, to whom one likes.
    Inject {
        /// For whom.
        to: Peer,
        /// What.
        message: M,
    },
}

impl<M> From<LinkFault> for Meddling<M> {
    fn from(fault: LinkFault) -> Self {
        Meddling::Fault(fault)
    }
}

/// How messages become frames: what links and totals are charged for them, and what there is to be
/// recorded or damaged.
pub enum Frames<M> {
    /// Messages have a size and no bytes. A damaged one is always noticed, and lost.
    Sizes(fn(&M) -> u64),
    /// They are what a codec makes of them.
    Codec(Arc<dyn Codec<Message = M>>),
}

impl<M> Frames<M> {
    /// The frames of `codec`.
    #[must_use]
    pub fn of(codec: impl Codec<Message = M> + 'static) -> Self {
        Frames::Codec(Arc::new(codec))
    }

    /// How many bytes a message takes on the wire.
    #[must_use]
    #[inline]
    pub fn wire_len(&self, message: &M) -> u64 {
        match self {
            Frames::Sizes(wire_len) => wire_len(message),
            Frames::Codec(codec) => codec.wire_len(message),
        }
    }

    /// The codec, if there are bytes.
    #[must_use]
    #[inline]
    pub fn codec(&self) -> Option<&dyn Codec<Message = M>> {
        match self {
            Frames::Sizes(_) => None,
            Frames::Codec(codec) => Some(&**codec),
        }
    }
}

impl<M> Clone for Frames<M> {
    fn clone(&self) -> Self {
        match self {
            Frames::Sizes(wire_len) => Frames::Sizes(*wire_len),
            Frames::Codec(codec) => Frames::Codec(Arc::clone(codec)),
        }
    }
}

pub(crate) struct World<P: Protocol> {
    pub(crate) seed: u64,
    /// How many peers there are.
    pub(crate) peers: u32,
    pub(crate) config: Arc<P::Config>,
    pub(crate) network: Network,
    /// Of its latency.
    pub(crate) curve: Option<Arc<Curve>>,
    pub(crate) frames: Frames<P::Message>,
    /// The kinds of access links that peers have; the first is the network's.
    pub(crate) accesses: Vec<Access>,
    pub(crate) link_rules: LinkRules,
    pub(crate) taps: Vec<Tap<P>>,
    /// Whether the link faults that taps cause get records of their own.
    pub(crate) records_taps: bool,
    /// Whether links are FIFO ([`crate::fifo`]).
    pub(crate) fifo: bool,
    pub(crate) transport: Transport,
    /// The planned end of the run, at which [meters](crate::meter) are read once more.
    pub(crate) last_reading: Time,
    pub(crate) placed: Arc<Placed>,
    pub(crate) coalition: Arc<Coalition>,
    /// The peers whose steps are recorded, unless all are ([`crate::window`]).
    pub(crate) detailed: Option<Detailed>,
    /// The records that threads collect, if any.
    pub(crate) sieve: Option<Sieve>,
}

/// The network from one peer to another, as a connection sees it.
#[derive(Clone, Copy, PartialEq)]
pub(crate) struct Route {
    /// The typical round-trip time, with the delays of link rules.
    pub(crate) round_trip: Duration,
    /// The delay that link rules add in this direction.
    pub(crate) delay: Duration,
    /// The fraction of packets that are lost in this direction.
    pub(crate) loss: f64,
    /// Whether link rules let nothing pass in one direction: no data, or no acknowledgement.
    pub(crate) is_cut: bool,
    /// Whether a partition cuts this direction.
    is_partitioned: bool,
}

impl Route {
    /// Returns the fault that drops every packet in this direction, if there is one.
    pub(crate) fn blocking_fault(&self) -> Option<&'static str> {
        let partition = self.is_partitioned.then_some("a partition");
        partition.or((self.loss >= 1.0).then_some("loss"))
    }
}

impl<P: Protocol> World<P> {
    pub(crate) fn route(&self, from: Peer, to: Peer) -> Route {
        let (network, curve) = (&self.network, self.curve.as_deref());
        let one_way = |from, to| {
            let faults = self.link_rules.faults_for(from, to, LinkFaults::default());
            let latency = network.distance(curve, self.seed, from, to) + network.jitter.typical();
            (faults, latency.saturating_add(faults.delay))
        };
        let ((forth, there), (back, home)) = (one_way(from, to), one_way(to, from));
        let is_cut = [forth, back].iter().any(|it| it.cut || it.loss >= 1.0);
        Route {
            round_trip: there.saturating_add(home),
            delay: forth.delay,
            loss: self.loss(from, to),
            is_cut,
            is_partitioned: forth.cut,
        }
    }

    /// Returns [`Route::is_cut`], at no cost in a run without link rules.
    pub(crate) fn is_cut(&self, from: Peer, to: Peer) -> bool {
        !self.link_rules.is_empty() && self.route(from, to).is_cut
    }

    /// Returns how long after a packet has arrived in vain its sender hears of it, if at all. A
    /// refusal takes the way back, and a timeout needs none.
    pub(crate) fn refusal(&self, packet: &Packet) -> Option<Duration> {
        let delay = (self.network).refuse(self.curve.as_deref(), self.seed, packet)?;
        let timeout = self.transport.detection(false);
        if !timeout.is_zero() || self.network.detection != Detection::RoundTrip {
            return Some(delay.max(timeout));
        }
        let back = (self.link_rules).faults_for(packet.to, packet.from, LinkFaults::default());
        (!back.cut && back.loss < 1.0).then(|| delay.saturating_add(back.delay))
    }

    /// Returns the fraction of packets that are lost from one peer to another.
    pub(crate) fn loss(&self, from: Peer, to: Peer) -> f64 {
        let mut faults = self.link_rules.faults_for(from, to, LinkFaults::default());
        faults.add(LinkFault::Loss(self.network.loss.rate()));
        faults.loss
    }

    /// Returns a fault that packets from one peer to another are subject to, and streams are not.
    pub(crate) fn fault_of_packets_only(&self, from: Peer, to: Peer) -> Option<&'static str> {
        let rules = self.link_rules.faults_for(from, to, LinkFaults::default());
        let (loss, impairment) = (self.loss(from, to), &self.network.impairment);
        // QUIC retransmits packets too. Total loss spares a stream only if it ends in time.
        if self.transport == Transport::Ideal && loss > 0.0 && loss < 1.0 {
            Some("loss")
        } else if rules.duplicate > 0.0 || impairment.duplicate > 0.0 {
            Some("duplication")
        } else {
            (impairment.reorder > 0.0 && !self.fifo).then_some("reordering")
        }
    }

    /// Whether nothing but loss and latency befalls a message, unless a rule is about it or
    /// something is the matter with its sender or its receiver: no taps, no narrow links, no
    /// streams, no handshakes.
    pub(crate) fn is_plain(&self) -> bool {
        let is_wide = |access: &Access| access.up.rate.is_none() && access.down.rate.is_none();
        let Network {
            bulk, impairment, ..
        } = &self.network;
        self.taps.is_empty()
            && !self.fifo
            && bulk.is_none()
            && self.transport == Transport::Ideal
            && impairment.is_none()
            && matches!(&self.accesses[..], [all] if is_wide(all))
    }

    /// Where everybody sits in the key space.
    #[inline]
    pub(crate) fn acquaintances(&self) -> Acquaintances<'_> {
        if self.placed.keys.is_empty() {
            Acquaintances::Derived(self.placed.seed)
        } else {
            Acquaintances::Known(&*self.placed)
        }
    }
}

/// Keys of peers that have chosen theirs: Sybils around a target. All others have keys that derive
/// from the seed.
#[derive(Clone, Debug)]
pub(crate) struct Placed {
    seed: KeySeed,
    /// The first peer that has chosen. Attackers are mostly added last, so the honest cost nothing.
    first: u32,
    keys: Vec<Option<Key>>,
}

impl Placed {
    /// Nobody has chosen.
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            seed: KeySeed::new(seed),
            first: 0,
            keys: Vec::new(),
        }
    }

    pub(crate) fn place(&mut self, peer: Peer, key: Key) {
        if self.keys.is_empty() {
            self.first = peer.0;
        }
        if peer.0 < self.first {
            let before = (self.first - peer.0) as usize;
            self.keys.splice(0..0, core::iter::repeat_n(None, before));
            self.first = peer.0;
        }
        let at = (peer.0 - self.first) as usize;
        if at >= self.keys.len() {
            self.keys.resize(at + 1, None);
        }
        self.keys[at] = Some(key);
    }

    /// Returns the key of `peer` if it has chosen one.
    #[inline]
    pub(crate) fn chosen(&self, peer: Peer) -> Option<Key> {
        *self.keys.get(peer.0.checked_sub(self.first)? as usize)?
    }
}

impl Known for Placed {
    fn key(&self, peer: Peer) -> Key {
        self.chosen(peer).unwrap_or_else(|| self.seed.key(peer))
    }
}

impl<P: Protocol> Clone for World<P> {
    fn clone(&self) -> Self {
        Self {
            seed: self.seed,
            peers: self.peers,
            config: Arc::clone(&self.config),
            network: self.network.clone(),
            frames: self.frames.clone(),
            curve: self.curve.clone(),
            accesses: self.accesses.clone(),
            link_rules: self.link_rules.clone(),
            taps: self.taps.clone(),
            records_taps: self.records_taps,
            fifo: self.fifo,
            transport: self.transport,
            last_reading: self.last_reading,
            detailed: self.detailed.clone(),
            sieve: self.sieve,
            placed: Arc::clone(&self.placed),
            coalition: Arc::clone(&self.coalition),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_has_chosen_a_key_has_it_and_nobody_else() {
        let mut placed = Placed::new(7);
        let key = |i| Key::of(&[i]);
        for (peer, at) in [(5, 1), (9, 2), (3, 3), (5, 4)] {
            placed.place(Peer(peer), key(at));
        }
        let honest = |peer| Key::derived(7, Peer(peer));
        let expected = [
            honest(2),
            key(3),
            honest(4),
            key(4),
            honest(6),
            honest(7),
            honest(8),
            key(2),
            honest(10),
        ];
        assert_eq!(
            (2..=10)
                .map(|peer| Known::key(&placed, Peer(peer)))
                .collect::<Vec<_>>(),
            expected
        );
    }
}
