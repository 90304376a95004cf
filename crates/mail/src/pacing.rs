//! Pacing: diverts the frames for slow carriers into the queues of `mail::pacer`, and releases them
//! at the rate that the driver reports.

use peerglass_core::{Cx, Describe, Effect, Fields, Peer};

use crate::endpoint::{self, Endpoint, collect};
use crate::frame::Message;
use crate::mail::Mail;
use crate::mail::pacer::Scope;
pub use crate::mail::pacer::Timer;

/// What a driver reports about a carrier.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Report {
    /// The carrier's rate has changed.
    Rate {
        /// The number of the carrier.
        carrier: u8,
        /// Bytes of frames a second, for all peers together. `None`: not limited.
        rate: Option<u64>,
    },
    /// The carrier applies back-pressure. From the first such report on, it gets one frame for each
    /// report that it has room.
    Room {
        /// The number of the carrier.
        carrier: u8,
        /// Whether it takes another frame.
        has_room: bool,
    },
}

impl Describe for Report {
    fn name(&self) -> &'static str {
        match self {
            Self::Rate { .. } => "rate",
            Self::Room { .. } => "room",
        }
    }

    fn fields(&self, fields: &mut Fields) {
        match *self {
            Self::Rate { carrier, rate } => {
                fields.add("carrier", carrier);
                if let Some(rate) = rate {
                    fields.add("rate", rate);
                }
            }
            Self::Room { carrier, has_room } => {
                fields.add("carrier", carrier);
                fields.add("has_room", has_room);
            }
        }
    }
}

impl Endpoint {
    pub(crate) fn on_link(&mut self, report: Report, cx: &mut Cx<'_, Self>) {
        self.with_mail(cx, |mail, _| match report {
            Report::Rate { carrier, rate } => mail.pacer.set_rate(Scope::Carrier(carrier), rate),
            Report::Room { carrier, has_room } => mail.pacer.set_room(carrier, has_room),
        });
    }

    /// Cuts the next frames for one address to `size` bytes, until it is reported as unreachable.
    pub fn set_frame_size(&mut self, to: Peer, size: usize) {
        self.mail.pacer.set_frame_size(to, Some(size));
    }

    /// Counts and logs the items for which a carrier had no room.
    pub fn note_overflows(&mut self, item: &'static str, count: u64, cx: &mut Cx<'_, Self>) {
        self.mail.note_overflows(item, count, cx);
    }

    /// Takes back a frame for which its carrier had no room, as if that had been reported before.
    pub fn requeue(&mut self, to: Peer, message: Message, cx: &mut Cx<'_, Self>) {
        self.with_mail(cx, |mail, cx| mail.requeue(to, message, cx));
    }

    /// Moves the frames for slow carriers from `effects` into their queues, and adds the frames
    /// whose turn has come.
    pub(crate) fn pace(
        &mut self,
        effects: Vec<Effect<Mail>>,
        cx: &mut Cx<'_, Self>,
    ) -> Vec<Effect<Mail>> {
        if self.mail.pacer.is_idle() {
            return effects;
        }
        let mut kept = Vec::new();
        let (timers, released) = collect(cx, cx.config(), |cx| {
            for effect in effects {
                match effect {
                    Effect::Send { to, message } => {
                        let message = self.mail.enqueue(to, message, cx);
                        kept.extend(message.map(|message| Effect::Send { to, message }));
                    }
                    other => kept.push(other),
                }
            }
            self.mail.release(cx)
        });
        for (delay, timer) in timers {
            cx.wake_in(delay, endpoint::Timer::Pacing(timer));
        }
        kept.extend(released);
        kept
    }
}

#[cfg(test)]
mod tests {
    use peerglass_core::Protocol;

    use super::*;
    use crate::credits::tests::machine::Machine;
    use crate::paths::Path;

    #[test]
    fn a_frame_size_holds_for_one_connection_until_it_closes() {
        let units = |host: &Machine| {
            let paths = [1, 2].map(Peer).map(|peer| Path { carrier: 0, peer });
            paths.map(|path| host.endpoint.mail.pacer.limits(path, &host.config).frame)
        };
        let mut host = Machine::new(0);
        host.endpoint.set_frame_size(Peer(1), 64 << 10);
        assert_eq!(units(&host), [63, 1]);
        host.call(|it, cx| it.on_unreachable(Peer(1), cx));
        assert_eq!(units(&host), [1, 1]);
    }
}
