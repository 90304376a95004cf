//! Selects the saves of the messaging protocol that wait to share a write with later ones.
//!
//! A delivery needs two flushed writes: the sender's outbox and the receiver's inbox. Two more
//! follow, for the acknowledgement and for `accept`, and the next message would wait behind them.
//! Losing either only repeats something: a retransmission that the receiver recognises, or a
//! redelivery that is marked as one. So they are deferred, which cuts the latency by a quarter
//! (`examples/pace.rs`).
//!
//! With a flush interval, no output waits for the saves of messages.

use std::time::Duration;

use peerglass_mail::endpoint::{self, Endpoint};
use peerglass_mail::internal::MailExt;
use peerglass_mail::{Event, Mail, State};
use peerglass_wired::internal::Output;

use crate::host::Policy;

/// The maximum delay of a save that nothing depends on.
const MAX_DELAY: Duration = Duration::from_millis(2);

/// Returns the write policy. The saves of messages may lag behind their outputs by `interval`, or
/// not at all if it is zero.
pub(crate) fn policy(interval: Duration) -> Policy<Endpoint> {
    let strict = Policy {
        may_lag: Mail::is_cleanup,
        lag: MAX_DELAY,
        depends_on_saves,
        delay: MAX_DELAY,
        erases: Mail::deletes_key,
    };
    match interval {
        Duration::ZERO => strict,
        lag => Policy {
            may_lag: Mail::concerns_only_messages,
            lag,
            ..strict
        },
    }
}

/// Returns whether all earlier saves must be on disk before `output` takes effect. A `Delivered`
/// event need not wait: it reports that the receiver has stored the message, which stays true even
/// if this peer crashes.
fn depends_on_saves(output: &Output<Endpoint>) -> bool {
    match output {
        Output::Send(..) => true,
        Output::Event(_, event) => !matches!(
            **event,
            endpoint::Event::Mail(
                Event::Progress {
                    state: State::Delivered,
                    ..
                },
                _
            )
        ),
        Output::Step(..) => false,
    }
}
