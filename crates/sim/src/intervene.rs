//! [`Intervention`]: a change to what is already pending, made between two events.
//!
//! The queue cannot remove an event, which would slow down every run. An intervention rebuilds it
//! instead, in time proportional to all pending events.

use core::time::Duration;

use peerglass_core::{Describe, Peer, Protocol, Time};
use peerglass_record::{Cause, DropCause, Recorder, What};

use crate::clock::Clock;
use crate::deliver::intercepted;
use crate::link_rules::LinkFaults;
use crate::queue::Stamp;
use crate::shard::{Input, Mail, Parcel, Pending, Stage};
use crate::{Host, LinkFault, Simulation};

/// A change to a pending message or timer, which its stamp names, or to the link rules.
#[doc(hidden)]
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Intervention {
    /// Loses a message.
    Drop(Stamp),
    /// Postpones a message, and on a FIFO link those behind it.
    Delay(Stamp, Duration),
    /// Delivers a copy of a message directly after it.
    Duplicate(Stamp),
    /// Fires a timer now.
    Fire(Stamp),
    /// Lifts every rule that cuts links.
    Heal,
    /// Delivers a message now, unless it would overtake another on a FIFO link.
    Deliver(Stamp),
}

impl<P: Protocol, H: Host<P>, R: Recorder> Simulation<P, H, R> {
    /// Visits the timers of the peers that are up, each with the input that set it.
    #[doc(hidden)]
    pub fn timers(&self, visit: &mut dyn FnMut(Stamp, Cause, &P::Timer)) {
        for shard in &self.shards {
            shard.queue.visit(&mut |stamp, pending| {
                if let Input::Timer { timer, life } = &pending.input
                    && shard
                        .slot(Peer(stamp.dest))
                        .is_some_and(|slot| slot.life == *life)
                {
                    visit(*stamp, pending.cause, timer);
                }
            });
        }
    }

    /// Returns whether a rule cuts links at the moment.
    #[doc(hidden)]
    #[must_use]
    pub fn is_partitioned(&self) -> bool {
        !self.world.link_rules.cuts().is_empty()
    }

    /// Returns false, and changes nothing, if the object of the intervention does not exist.
    pub(crate) fn intervene(&mut self, intervention: Intervention) -> bool {
        match intervention {
            Intervention::Drop(stamp) => self.impair(stamp, LinkFault::Cut),
            Intervention::Delay(stamp, extra) => self.impair(stamp, LinkFault::Delay(extra)),
            Intervention::Duplicate(stamp) => self.impair(stamp, LinkFault::Duplicate(1.0)),
            Intervention::Fire(stamp) => self.expire(stamp),
            Intervention::Deliver(stamp) => self.deliver_now(stamp),
            Intervention::Heal => {
                let cuts = self.world.link_rules.cuts();
                cuts.iter().for_each(|id| self.lift_rule(*id));
                !cuts.is_empty()
            }
        }
    }

    fn deliver_now(&mut self, stamp: Stamp) -> bool {
        let mut overtakes = false;
        self.shard_of(Peer(stamp.dest))
            .queue
            .visit(&mut |it, pending| {
                overtakes |= matches!(pending.input, Input::Packet(_))
                    && (it.source, it.dest) == (stamp.source, stamp.dest)
                    && it.order < stamp.order;
            });
        let may_arrive = !(self.world.fifo && overtakes);
        let Some(pending) = may_arrive.then(|| self.take_packet(stamp)).flatten() else {
            return false;
        };
        let time = self.now;
        self.stage_of(Peer(stamp.dest))
            .play(Stamp { time, ..stamp }, pending);
        self.exchange();
        true
    }

    /// Takes one message off the queue. Its duplicate has the same stamp.
    fn take_packet(&mut self, stamp: Stamp) -> Option<Pending<P, H>> {
        let mut is_first = true;
        let mut taken = self.take_packets(&mut |it| *it == stamp && core::mem::take(&mut is_first));
        taken.pop().map(|(_, pending)| pending)
    }

    fn impair(&mut self, stamp: Stamp, fault: LinkFault) -> bool {
        let Some(Pending {
            cause,
            input: Input::Packet(parcel),
        }) = self.take_packet(stamp)
        else {
            return false;
        };
        let (from, to) = (Peer(stamp.source.wrapping_sub(1)), Peer(stamp.dest));
        let mut faults = LinkFaults::default();
        faults.add(fault);
        let what = |_: &mut _| intercepted(parcel.message.name(), to, &faults);
        self.log.note(self.now, from, cause, what);
        let mut stage = self.stage_of(to);
        if faults.cut {
            let bytes = u64::from(parcel.bytes);
            stage.lose(from, to, &parcel.message, bytes, DropCause::Fault, cause);
            return true;
        }
        if faults.duplicate > 0.0 {
            stage.shard.counts.duplicated += 1;
            stage.shard.counts.in_flight += 1;
            // Equal events may share a stamp, and no other message can then come between them.
            let message = parcel.message.clone();
            let input = Input::Packet(Parcel { message, ..parcel });
            stage.shard.push(stamp, Pending { cause, input });
        }
        let (time, input) = (stamp.time + faults.delay, Input::Packet(parcel));
        stage
            .shard
            .push(Stamp { time, ..stamp }, Pending { cause, input });
        if self.world.fifo {
            self.shard_of(from).fifo.block(from, to, time);
            self.postpone_behind(stamp, time);
        }
        true
    }

    /// Lets no later message on the link of `first` arrive before `time`.
    fn postpone_behind(&mut self, first: Stamp, time: Time) {
        let behind = self.take_packets(&mut |it| {
            (it.source, it.dest) == (first.source, first.dest)
                && it.order > first.order
                && it.time < time
        });
        for (stamp, pending) in behind {
            self.shard_of(Peer(stamp.dest))
                .push(Stamp { time, ..stamp }, pending);
        }
    }

    fn take_packets(&mut self, is_wanted: &mut dyn FnMut(&Stamp) -> bool) -> Mail<P, H> {
        self.take_pending(&mut |stamp, pending| {
            matches!(pending.input, Input::Packet(_)) && is_wanted(stamp)
        })
    }

    /// Timers cannot be cancelled, so protocols move a deadline and set the timer again for the
    /// rest. If a handler does nothing else, the timeout expires only with that second timer.
    fn expire(&mut self, stamp: Stamp) -> bool {
        let mut name = None;
        self.timers(&mut |it, _, timer| name = name.or((it == stamp).then(|| timer.name())));
        if name.is_none() {
            return false;
        }
        let early = stamp.time.since(self.now);
        self.log
            .note(self.now, Peer(stamp.dest), Cause::NONE, |_| What::Fault {
                name: "early",
                detail: format!("a timer fires {early:.0?} early").into(),
            });
        let (record, mut again) = (self.log.records(), Vec::new());
        self.fire_now(stamp);
        self.timers(&mut |it, cause, timer| {
            again.extend(
                (cause.record() == Some(record) && Some(timer.name()) == name).then_some(it),
            );
        });
        if let ([again], true) = (&again[..], self.log.records() == record + 1) {
            self.fire_now(*again);
        }
        true
    }

    /// The peer's clock jumps to the timer, because a handler may rely on the delay having passed.
    fn fire_now(&mut self, stamp: Stamp) {
        let (peer, time) = (Peer(stamp.dest), self.now);
        for (_, pending) in self.take_pending(&mut |it, _| *it == stamp) {
            let mut stage = self.stage_of(peer);
            let clock = stage
                .condition(peer)
                .clock
                .get_or_insert(Clock::right(time));
            clock.skip(time, stamp.time);
            stage.play(Stamp { time, ..stamp }, pending);
        }
        self.exchange();
    }

    fn stage_of(&mut self, peer: Peer) -> Stage<'_, P, H> {
        self.set_now(self.now);
        let at = peer.index() & (self.shards.len() - 1);
        Stage::new(&self.world, &mut self.shards[at], &mut self.log)
    }
}
