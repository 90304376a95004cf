//! Pacing: diverts the frames for slow transports into the queues of `mail::pacer`, and releases
//! them at the rate that the driver reports.

use peerglass_core::{Cx, Describe, Effect, Fields, Protocol};

use crate::config::Config;
use crate::layer::collect;
use crate::mail::Mail;
use crate::mail::pacer::Scope;
pub use crate::mail::pacer::Timer;

/// A driver's report about a transport.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Report {
    /// The transport's rate has changed.
    Rate {
        /// The number of the transport.
        carrier: u8,
        /// Bytes of frames a second, for all peers together. `None`: not limited.
        rate: Option<u64>,
    },
    /// The transport applies back-pressure. From the first such report on, it gets one frame for
    /// each report that it has room.
    Room {
        /// The number of the transport.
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
            Self::Rate {
                carrier: transport,
                rate,
            } => {
                fields.add("carrier", transport);
                if let Some(rate) = rate {
                    fields.add("rate", rate);
                }
            }
            Self::Room {
                carrier: transport,
                has_room,
            } => {
                fields.add("carrier", transport);
                fields.add("has_room", has_room);
            }
        }
    }
}

impl Report {
    pub(crate) fn apply(self, mail: &mut Mail) {
        match self {
            Self::Rate {
                carrier: transport,
                rate,
            } => mail.pacer.set_rate(Scope::Transport(transport), rate),
            Self::Room {
                carrier: transport,
                has_room,
            } => mail.pacer.set_room(transport, has_room),
        }
    }
}

/// Moves the frames for slow transports from `effects` into their queues, and adds the frames that
/// the pacer releases now.
pub(crate) fn pace<P: Protocol<Config = Config>>(
    mail: &mut Mail,
    effects: Vec<Effect<Mail>>,
    wrap: fn(Timer) -> P::Timer,
    cx: &mut Cx<'_, P>,
) -> Vec<Effect<Mail>> {
    if mail.pacer.is_idle() {
        return effects;
    }
    let mut kept = Vec::new();
    let (timers, released) = collect(cx, cx.config(), |cx| {
        for effect in effects {
            match effect {
                Effect::Send { to, message } => {
                    let message = mail.enqueue(to, message, cx);
                    kept.extend(message.map(|message| Effect::Send { to, message }));
                }
                other => kept.push(other),
            }
        }
        mail.release(cx)
    });
    for (delay, timer) in timers {
        cx.wake_in(delay, wrap(timer));
    }
    kept.extend(released);
    kept
}

#[cfg(test)]
mod tests {
    use peerglass_core::Peer;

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
