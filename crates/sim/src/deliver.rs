//! Messages: from a protocol's send to the other protocol's handler, or to the reason why not.
//!
//! ```text
//!   send ──▶  rules  ──▶ uplink ──▶ network ──▶ (queue) ──▶ arrive ──▶ downlink ──▶ (queue) ──▶ arrive again ──▶ handler
//!             │cut,loss    │full       │lost,corrupt           │down, no such peer      │full
//!             ▼            ▼           ▼                       ▼                        ▼
//!           dropped      dropped     dropped                 dropped ──▶ (queue) ──▶ unreachable, at the sender
//! ```
//!
//! A packet keeps its sender's counter all the way, so every event made of it has a place of its
//! own in the order. A message that has left its sender arrives even if the sender crashes
//! meanwhile. Bulk data takes another way as far as the receiver ([`crate::bulk`]).

use core::time::Duration;

use peerglass_core::codec::PacketView;
use peerglass_core::{Describe, Peer, Protocol, Rng, Time};
use peerglass_record::{Cause, Described, DropCause, What};

use crate::Host;
use crate::fault::LinkFault;
use crate::link_rules::LinkFaults;
use crate::network::flow::Direction;
use crate::network::{Packet, Source, Transport, Verdict};
use crate::queue::Stamp;
use crate::shard::{Input, Parcel, Pending, Stage, source};
use crate::slot::State;
use crate::world::Meddling;

/// Sets the dice of link rules apart from those of the network.
const LINK_RULES: u64 = 0x7765_6174_6865_7221;

/// What befalls a packet on its way.
pub(crate) struct Passage {
    pub(crate) arrives: Time,
    /// When a second copy arrives, if it was duplicated.
    pub(crate) copy: Option<Time>,
    pub(crate) corrupt: bool,
}

/// Returns the record of what taps did to the message `name`.
pub(crate) fn intercepted(name: &str, to: Peer, faults: &LinkFaults) -> What {
    let done = match faults {
        LinkFaults { cut: true, .. } => "dropped".to_owned(),
        LinkFaults { delay, .. } if !delay.is_zero() => format!("delayed by {delay:?}"),
        LinkFaults { duplicate, .. } if *duplicate > 0.0 => "duplicated".to_owned(),
        _ => "impaired".to_owned(),
    };
    What::Fault {
        name: "intercepted",
        detail: format!("{name} to {to} is {done}").into(),
    }
}

impl<P: Protocol, H: Host<P>> Stage<'_, P, H> {
    /// Sends a message, and returns its `sent` record.
    #[inline]
    pub(crate) fn send(
        &mut self,
        from: Peer,
        to: Peer,
        message: P::Message,
        cause: Cause,
    ) -> Cause {
        if self.is_plain(from, to) {
            self.dispatch::<true>(from, to, message, cause, None)
        } else if self.world.taps.is_empty() {
            self.dispatch::<false>(from, to, message, cause, None)
        } else {
            self.send_tapped(from, to, message, cause)
        }
    }

    /// Sends what taps let pass, late, doubled or damaged as they want it, and then what they send
    /// themselves.
    #[cold]
    fn send_tapped(&mut self, from: Peer, to: Peer, message: P::Message, cause: Cause) -> Cause {
        let view = PacketView {
            time: self.shard.now,
            from,
            to,
            message: &message,
            bytes: self.world.frames.wire_len(&message),
        };
        let (mut faults, mut others) = (LinkFaults::default(), Vec::new());
        for meddling in self.world.taps.iter().flat_map(|tap| tap(&view)) {
            match meddling {
                Meddling::Fault(fault) => faults.add(fault),
                Meddling::Replace(message) => {
                    faults.add(LinkFault::Cut);
                    others.push(("replaced", to, message));
                }
                Meddling::Inject { to, message } => others.push(("injected", to, message)),
            }
        }
        let name = message.name();
        let cause = self.dispatch::<false>(from, to, message, cause, Some(&faults));
        if self.world.records_taps && others.is_empty() && faults != LinkFaults::default() {
            let what = |_: &mut _| intercepted(name, to, &faults);
            self.log.note(self.shard.now, from, cause, what);
        }
        for (name, to, message) in others {
            self.send_other(name, from, to, message, cause);
        }
        cause
    }

    /// Sends what no protocol has sent.
    fn send_other(
        &mut self,
        name: &'static str,
        from: Peer,
        to: Peer,
        message: P::Message,
        cause: Cause,
    ) {
        let cause = self.log.note(self.shard.now, from, cause, |words| {
            let detail = format!("{} to {to}", words.in_words(&message)).into();
            What::Fault { name, detail }
        });
        self.dispatch::<false>(from, to, message, cause, None);
    }

    /// Code sends a message in the name of `from`.
    pub(crate) fn injected(&mut self, from: Peer, (to, message): (Peer, P::Message)) {
        if self.is_up(from) {
            self.send_other("injected", from, to, message, Cause::NONE);
        } else {
            self.shard.counts.ignored += 1;
        }
    }

    /// A message sets out. Gives the record of that.
    ///
    /// `PLAIN` is a promise ([`Stage::is_plain`]) that makes the way of most messages short: this
    /// is compiled twice, and once without what cannot befall them.
    #[inline]
    fn dispatch<const PLAIN: bool>(
        &mut self,
        from: Peer,
        to: Peer,
        message: P::Message,
        cause: Cause,
        tapped: Option<&LinkFaults>,
    ) -> Cause {
        let bytes = self.world.frames.wire_len(&message);
        let kind = self.shard.totals.kind(message.name());
        self.shard.totals.sent(kind, bytes);
        self.shard.counts.in_flight += 1;
        let view = PacketView {
            time: self.shard.now,
            from,
            to,
            message: &message,
            bytes,
        };
        let cause = self.log.note_sent(&view, self.world.frames.codec(), cause);
        let order = self.shard.own(from).tick();
        let packet = Packet { from, to, order };
        // A message of 4 GiB or more has no arrival: see `depart`.
        let mut parcel: Parcel<P> = Parcel {
            message,
            bytes: bytes as u32,
            source: Source::PUBLIC,
            queued: false,
        };
        if !PLAIN && self.is_streamed(from, to, &parcel.message, bytes) {
            self.stream(packet, (parcel, bytes), cause, tapped);
            return cause;
        }
        let passage = match self.depart::<PLAIN>(packet, bytes, tapped) {
            Ok(passage) => passage,
            Err(why) => {
                self.lose(from, to, &parcel.message, bytes, why, cause);
                return cause;
            }
        };
        if PLAIN {
            let stamp = Stamp {
                time: passage.arrives,
                dest: to.0,
                source: source(from),
                order,
            };
            self.shard.push(
                stamp,
                Pending {
                    cause,
                    input: Input::Packet(parcel),
                },
            );
            return cause;
        }
        parcel.source = self.map_outbound(from, to);
        self.take_place(from, to, order);
        if let Some(time) = passage.copy {
            // What happens to the one does not happen to the other.
            let order = self.shard.own(from).tick();
            self.shard.counts.duplicated += 1;
            self.shard.counts.in_flight += 1;
            let copy = Parcel {
                message: parcel.message.clone(),
                ..parcel
            };
            let stamp = Stamp {
                time,
                dest: to.0,
                source: source(from),
                order,
            };
            self.launch(stamp, copy, cause);
        }
        if passage.corrupt {
            match self.garble(&packet, &parcel.message, bytes, cause) {
                Some(message) => parcel.message = message,
                None => {
                    self.lose(from, to, &parcel.message, bytes, DropCause::Corrupt, cause);
                    self.vacate(from, to, order);
                    return cause;
                }
            }
        }
        let stamp = Stamp {
            time: passage.arrives,
            dest: to.0,
            source: source(from),
            order,
        };
        self.launch(stamp, parcel, cause);
        cause
    }

    /// What befalls a packet that leaves now.
    #[inline]
    fn depart<const PLAIN: bool>(
        &mut self,
        packet: Packet,
        bytes: u64,
        tapped: Option<&LinkFaults>,
    ) -> Result<Passage, DropCause> {
        if u32::try_from(bytes).is_err() {
            return Err(DropCause::TooLong);
        }
        if packet.from == packet.to {
            return Ok(Passage {
                arrives: self.shard.now + self.world.network.loopback,
                copy: None,
                corrupt: false,
            });
        }
        let (now, seed, curve) = (self.shard.now, self.world.seed, self.world.curve.as_deref());
        if PLAIN {
            let after = self
                .world
                .network
                .travel(curve, seed, &packet, &mut self.shard.own(packet.from).bad)
                .ok_or(DropCause::Loss)?;
            return Ok(Passage {
                arrives: now + after,
                copy: None,
                corrupt: false,
            });
        }
        let mut faults = self.faults_for(&packet, tapped)?;
        let up = self.access_of(packet.from).up;
        let left = up.admit(&mut self.shard.own(packet.from).up_busy, now, bytes);
        let mut left = left.ok_or(DropCause::UplinkFull)?;
        self.overtake_streams((packet.from, Direction::Up), bytes);
        let is_reliable = self.world.transport != Transport::Ideal;
        if is_reliable {
            left += self
                .connection_delay(&packet, bytes)
                .ok_or(DropCause::Loss)?;
            // That delay has the loss of link rules in it.
            if let Some(faults) = &mut faults {
                faults.loss = tapped.map_or(0.0, |tapped| tapped.loss);
            }
        }
        let bad = (!is_reliable).then_some(&mut self.shard.own(packet.from).bad);
        let Verdict::Arrives {
            after,
            copy,
            corrupt,
        } = self.world.network.judge(curve, seed, &packet, bad)
        else {
            return Err(DropCause::Loss);
        };
        let mut passage = Passage {
            arrives: left + after,
            copy: copy.map(|after| left + after),
            corrupt,
        };
        if let Some(faults) = faults {
            self.befall(&packet, faults, &mut passage)?;
        }
        Ok(passage)
    }

    /// What is understood of a packet whose bits flip on the way; `None` if the codec notices. What
    /// it was turned into, or why not, is recorded.
    #[cold]
    pub(crate) fn garble(
        &mut self,
        packet: &Packet,
        message: &P::Message,
        bytes: u64,
        cause: Cause,
    ) -> Option<P::Message> {
        let codec = self.world.frames.codec()?;
        let (now, Packet { from, to, order }) = (self.shard.now, *packet);
        let mut dice = Rng::for_step(self.world.seed ^ LINK_RULES, from, !order);
        let view = PacketView {
            time: now,
            from,
            to,
            message,
            bytes,
        };
        let understood = codec.damage(&view, &mut dice);
        self.log.note(now, from, cause, |words| match &understood {
            Ok(message) => What::Fault {
                name: "garbled",
                detail: words.in_words(message).into(),
            },
            Err(why) => What::Fault {
                name: "garbled",
                detail: format!("rejected: {why}").into(),
            },
        });
        understood.ok()
    }

    /// What the receiver's NAT will see of a packet that passes the sender's.
    #[inline]
    pub(crate) fn map_outbound(&mut self, from: Peer, to: Peer) -> Source {
        let now = self.shard.now;
        let nat = self
            .shard
            .own(from)
            .condition
            .as_deref_mut()
            .and_then(|condition| condition.nat.as_mut());
        nat.map_or(Source::PUBLIC, |nat| nat.outbound(to, now))
    }

    /// Returns whether the NAT of `to`, if it has one, admits a packet.
    #[inline]
    pub(crate) fn passes_nat(&mut self, from: Peer, to: Peer, source: Source) -> bool {
        let now = self.shard.now;
        let condition = (self.shard.slot_mut(to)).and_then(|slot| slot.condition.as_deref_mut());
        let nat = condition.and_then(|condition| condition.nat.as_mut());
        nat.is_none_or(|nat| nat.inbound(from, source, now))
    }

    /// What rules and taps have in store for a packet; `None` for nothing.
    #[inline]
    fn faults_for(
        &self,
        packet: &Packet,
        tapped: Option<&LinkFaults>,
    ) -> Result<Option<LinkFaults>, DropCause> {
        if self.world.link_rules.is_empty() && tapped.is_none() {
            return Ok(None);
        }
        let faults = self.world.link_rules.faults_for(
            packet.from,
            packet.to,
            tapped.copied().unwrap_or_default(),
        );
        if faults.cut {
            Err(DropCause::Fault)
        } else {
            Ok(Some(faults).filter(|faults| *faults != LinkFaults::default()))
        }
    }

    pub(crate) fn befall(
        &self,
        packet: &Packet,
        faults: LinkFaults,
        passage: &mut Passage,
    ) -> Result<(), DropCause> {
        let mut dice = Rng::for_step(self.world.seed ^ LINK_RULES, packet.from, packet.order);
        if dice.chance(faults.loss) {
            return Err(DropCause::Fault);
        }
        passage.arrives += faults.delay;
        passage.copy = passage.copy.map(|copy| copy + faults.delay);
        passage.corrupt |= dice.chance(faults.corrupt);
        if dice.chance(faults.duplicate) {
            passage.copy = passage
                .copy
                .or(Some(passage.arrives + Duration::from_nanos(1)));
        }
        Ok(())
    }

    /// A message that was in flight is lost. Gives the record of it.
    pub(crate) fn lose(
        &mut self,
        from: Peer,
        to: Peer,
        message: &P::Message,
        bytes: u64,
        why: DropCause,
        cause: Cause,
    ) -> Cause {
        self.shard.counts.in_flight -= 1;
        let kind = self.shard.totals.kind(message.name());
        self.shard.totals.dropped(kind, why);
        self.log
            .note_traffic(self.shard.now, from, cause, |_| What::Dropped {
                to,
                message: Described::name_of(message),
                bytes,
                why,
            })
    }

    /// A packet reaches its receiver's downlink or, once it has passed that, the receiver itself.
    #[inline]
    pub(crate) fn arrive(&mut self, stamp: Stamp, parcel: Parcel<P>, cause: Cause) {
        let (from, to, now) = (
            Peer(stamp.source.wrapping_sub(1)),
            Peer(stamp.dest),
            self.shard.now,
        );
        let Some(slot) = self.shard.slot_mut(to) else {
            return self.refuse(from, to, stamp, &parcel, DropCause::NoSuchPeer, cause);
        };
        if slot.state != State::Up {
            return self.refuse(from, to, stamp, &parcel, DropCause::PeerDown, cause);
        }
        let down = slot.access(&self.world.accesses).down;
        let is_new = !parcel.queued && from != to;
        if is_new && slot.condition.is_some() && !self.passes_nat(from, to, parcel.source) {
            // Silently: the sender learns nothing, as on the Internet.
            self.lose(
                from,
                to,
                &parcel.message,
                u64::from(parcel.bytes),
                DropCause::Filtered,
                cause,
            );
            return;
        }
        let mut waits = None;
        if down.rate.is_some() && is_new {
            let bytes = u64::from(parcel.bytes);
            waits = down.admit(&mut self.shard.own(to).down_busy, now, bytes);
            if waits.is_none() {
                self.lose(
                    from,
                    to,
                    &parcel.message,
                    bytes,
                    DropCause::DownlinkFull,
                    cause,
                );
                return;
            }
            self.overtake_streams((to, Direction::Down), bytes);
        }
        if self.world.fifo {
            waits = self.turn_of(stamp, waits);
        }
        let Some(time) = waits else {
            return self.deliver(from, to, parcel, cause);
        };
        let input = Input::Packet(Parcel {
            queued: true,
            ..parcel
        });
        self.shard
            .push(Stamp { time, ..stamp }, Pending { cause, input });
    }

    #[inline]
    fn deliver(&mut self, from: Peer, to: Peer, parcel: Parcel<P>, cause: Cause) {
        let Parcel { message, bytes, .. } = parcel;
        let bytes = u64::from(bytes);
        self.shard.counts.in_flight -= 1;
        let kind = self.shard.totals.kind(message.name());
        self.shard.totals.delivered(kind, bytes);
        let slot = self.shard.own(to);
        slot.received = slot.received.saturating_add(1);
        let view = PacketView {
            time: self.shard.now,
            from,
            to,
            message: &message,
            bytes,
        };
        let cause = self.log.note_received(&view, cause);
        if self.world.transport != Transport::Ideal {
            self.accept(from, to, &message, bytes);
        }
        self.show_adversary(from, to, &message);
        self.handle(to, cause, |protocol, cx| {
            protocol.on_message(from, message, cx)
        });
    }

    /// The receiver is not there: the message is lost, and its sender hears of it after a while.
    pub(crate) fn refuse(
        &mut self,
        from: Peer,
        to: Peer,
        stamp: Stamp,
        parcel: &Parcel<P>,
        why: DropCause,
        cause: Cause,
    ) {
        let cause = self.lose(
            from,
            to,
            &parcel.message,
            u64::from(parcel.bytes),
            why,
            cause,
        );
        if from == to {
            return;
        }
        if let Some(delay) = self.world.network.refuse(
            self.world.curve.as_deref(),
            self.world.seed,
            &Packet {
                from,
                to,
                order: stamp.order,
            },
        ) {
            // The packet's own place in the order is free again, and now at its sender.
            let stamp = Stamp {
                time: self.shard.now + delay.max(self.world.transport.detection(false)),
                dest: from.0,
                source: stamp.source,
                order: stamp.order,
            };
            self.shard.push(
                stamp,
                Pending {
                    cause,
                    input: Input::Unreachable {
                        peer: to,
                        is_dial: true,
                    },
                },
            );
        }
    }

    /// The sender hears that `other` could not be reached.
    pub(crate) fn unreachable(&mut self, peer: Peer, other: Peer, is_dial: bool, cause: Cause) {
        if !self.is_up(peer) || is_dial && self.has_reconnected(peer, other) {
            self.shard.counts.ignored += 1;
            return;
        }
        self.disconnect(peer, other);
        let cause = self
            .log
            .note(self.shard.now, peer, cause, |_| What::Unreachable {
                peer: other,
            });
        self.handle(peer, cause, |protocol, cx| {
            protocol.on_unreachable(other, cx)
        });
    }
}
