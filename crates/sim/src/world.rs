//! [`World`]: the state that all peers share and no peer's event changes. Shards read it
//! concurrently; it changes only between windows.

use core::time::Duration;
use std::sync::Arc;

use peerglass_core::codec::{Codec, PacketView};
use peerglass_core::{Key, KeySeed, Known, Peer, PeerKeys, Protocol, Time};

use crate::coalition::Coalition;
use crate::link_rules::{LinkFaults, LinkRules};
use crate::network::{Packet, QuantileTable};
use crate::queue::Queue;
use crate::queue::ties::Ties;
use crate::window::{Detailed, Sieve};
use crate::{Access, Detection, LinkFault, Network, Transport};

/// A packet interceptor. It sees every packet that a peer sends, and returns zero or more actions.
///
/// It is called on several threads and must be a pure function of its argument. Otherwise the seed
/// no longer determines the run.
pub type Tap<P> = Arc<
    dyn Fn(&PacketView<'_, <P as Protocol>::Message>) -> Vec<Interception<<P as Protocol>::Message>>
        + Send
        + Sync,
>;

/// The action that a [`Tap`] takes on an intercepted packet.
#[derive(Clone, Debug, PartialEq)]
pub enum Interception<M> {
    /// Applies a link fault: the packet is dropped, delayed, duplicated or corrupted.
    Fault(LinkFault),
    /// Drops the packet and sends this message instead.
    Replace(M),
    /// Sends an additional message on the sender's behalf, to any peer.
    Inject {
        /// The receiver.
        to: Peer,
        /// The message to send.
        message: M,
    },
}

impl<M> From<LinkFault> for Interception<M> {
    fn from(fault: LinkFault) -> Self {
        Interception::Fault(fault)
    }
}

/// The wire format of messages. It determines the size that links and totals count, and the bytes
/// that can be recorded or corrupted.
pub enum Frames<M> {
    /// Messages have a size but no bytes. Corruption is always detected, and the message is
    /// dropped.
    Sizes(fn(&M) -> u64),
    /// Messages are encoded by a codec.
    Codec(Arc<dyn Codec<Message = M>>),
}

impl<M> Frames<M> {
    /// Returns the wire format of `codec`.
    #[must_use]
    pub fn of(codec: impl Codec<Message = M> + 'static) -> Self {
        Frames::Codec(Arc::new(codec))
    }

    /// Returns the size of a message on the wire, in bytes.
    #[must_use]
    #[inline]
    pub fn wire_len(&self, message: &M) -> u64 {
        match self {
            Frames::Sizes(wire_len) => wire_len(message),
            Frames::Codec(codec) => codec.wire_len(message),
        }
    }

    /// Returns the codec, if there is one.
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
    pub(crate) ties: Ties,
    /// The number of peers.
    pub(crate) peers: u32,
    pub(crate) config: Arc<P::Config>,
    pub(crate) network: Network,
    /// The precomputed quantiles of the network's latency model, if it has one.
    pub(crate) quantiles: Option<Arc<QuantileTable>>,
    pub(crate) frames: Frames<P::Message>,
    /// The kinds of access links that peers have; the first is the network's.
    pub(crate) access_classes: Vec<Access>,
    pub(crate) link_rules: LinkRules,
    pub(crate) taps: Vec<Tap<P>>,
    /// Whether the link faults that taps cause get records of their own.
    pub(crate) records_taps: bool,
    /// Whether links are FIFO ([`crate::fifo`]).
    pub(crate) fifo: bool,
    pub(crate) transport: Transport,
    /// The planned end of the run, at which [meters](crate::meter) are read once more.
    pub(crate) final_meter_reading: Time,
    pub(crate) chosen_keys: Arc<ChosenKeys>,
    pub(crate) coalition: Arc<Coalition>,
    /// The peers whose steps are recorded, unless all are ([`crate::window`]).
    pub(crate) traced_peers: Option<Detailed>,
    /// The filter for the records of worker threads. Without one, they record nothing.
    pub(crate) record_filter: Option<Sieve>,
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
    /// Whether link rules block either direction, and so the data or its acknowledgements.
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
    /// Returns an empty event queue.
    pub(crate) fn queue<T>(&self) -> Queue<T> {
        Queue::with_ties(self.network.window(), self.ties)
    }

    pub(crate) fn route(&self, from: Peer, to: Peer) -> Route {
        let network = &self.network;
        let quantiles = self.quantiles.as_deref();
        let one_way = |from, to| {
            let faults = self.link_rules.faults_for(from, to, LinkFaults::default());
            let latency =
                network.distance(quantiles, self.seed, from, to) + network.jitter.typical();
            (faults, latency.saturating_add(faults.delay))
        };
        let (forward, forward_delay) = one_way(from, to);
        let (back, return_delay) = one_way(to, from);
        let is_cut = [forward, back].iter().any(|it| it.cut || it.loss >= 1.0);
        Route {
            round_trip: forward_delay.saturating_add(return_delay),
            delay: forward.delay,
            loss: self.loss(from, to),
            is_cut,
            is_partitioned: forward.cut,
        }
    }

    /// Returns [`Route::is_cut`], at no cost in a run without link rules.
    pub(crate) fn is_cut(&self, from: Peer, to: Peer) -> bool {
        !self.link_rules.is_empty() && self.route(from, to).is_cut
    }

    /// Returns the delay between a packet's failed arrival and the notification of its sender, or
    /// `None` if there is none. A refusal needs the return path, and a timeout does not.
    pub(crate) fn refusal(&self, packet: &Packet) -> Option<Duration> {
        let delay = (self.network).refuse(self.quantiles.as_deref(), self.seed, packet)?;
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
        let loss = self.loss(from, to);
        let impairment = &self.network.impairment;
        // QUIC retransmits packets too. A stream survives total loss only if the loss ends before
        // the connection times out.
        if self.transport == Transport::Ideal && loss > 0.0 && loss < 1.0 {
            Some("loss")
        } else if rules.duplicate > 0.0 || impairment.duplicate > 0.0 {
            Some("duplication")
        } else {
            (impairment.reorder > 0.0 && !self.fifo).then_some("reordering")
        }
    }

    /// Returns whether the fast path is possible: no taps, FIFO links, rate limits, streams,
    /// handshakes or impairment. Only loss and latency then apply to a message, unless a link rule
    /// matches it or its sender or receiver has a fault or a NAT.
    pub(crate) fn allows_fast_path(&self) -> bool {
        let is_unlimited = |access: &Access| access.up.rate.is_none() && access.down.rate.is_none();
        let Network {
            bulk, impairment, ..
        } = &self.network;
        self.taps.is_empty()
            && !self.fifo
            && bulk.is_none()
            && self.transport == Transport::Ideal
            && impairment.is_none()
            && matches!(&self.access_classes[..], [all] if is_unlimited(all))
    }

    /// Returns the mapping from peers to keys.
    #[inline]
    pub(crate) fn peer_keys(&self) -> PeerKeys<'_> {
        if self.chosen_keys.keys.is_empty() {
            PeerKeys::Derived(self.chosen_keys.seed)
        } else {
            PeerKeys::Known(&*self.chosen_keys)
        }
    }
}

/// Keys that peers have chosen, such as Sybils around a target. All other keys are derived from the
/// seed.
#[derive(Clone, Debug)]
pub(crate) struct ChosenKeys {
    seed: KeySeed,
    /// The lowest handle with a chosen key. Attackers are usually added last, so honest peers take
    /// no space.
    first: u32,
    /// Indexed by handle minus `first`. `None` for a peer that has not chosen a key.
    keys: Vec<Option<Key>>,
}

impl ChosenKeys {
    /// Creates a table with no chosen keys.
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

impl Known for ChosenKeys {
    fn key(&self, peer: Peer) -> Key {
        self.chosen(peer).unwrap_or_else(|| self.seed.key(peer))
    }

    fn is_simulated(&self) -> bool {
        true
    }
}

impl<P: Protocol> Clone for World<P> {
    fn clone(&self) -> Self {
        Self {
            seed: self.seed,
            ties: self.ties,
            peers: self.peers,
            config: Arc::clone(&self.config),
            network: self.network.clone(),
            frames: self.frames.clone(),
            quantiles: self.quantiles.clone(),
            access_classes: self.access_classes.clone(),
            link_rules: self.link_rules.clone(),
            taps: self.taps.clone(),
            records_taps: self.records_taps,
            fifo: self.fifo,
            transport: self.transport,
            final_meter_reading: self.final_meter_reading,
            traced_peers: self.traced_peers.clone(),
            record_filter: self.record_filter,
            chosen_keys: Arc::clone(&self.chosen_keys),
            coalition: Arc::clone(&self.coalition),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chosen_key_overrides_only_that_peers_key() {
        let mut chosen_keys = ChosenKeys::new(7);
        let key = |i| Key::of(&[i]);
        for (peer, at) in [(5, 1), (9, 2), (3, 3), (5, 4)] {
            chosen_keys.place(Peer(peer), key(at));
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
                .map(|peer| Known::key(&chosen_keys, Peer(peer)))
                .collect::<Vec<_>>(),
            expected
        );
    }
}
