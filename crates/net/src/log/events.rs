//! `tracing` events for messages, requests and broadcasts.
//!
//! Each event has the `id` of its item, which is the same at sender and receiver. Bodies are never
//! logged, and neither are the reasons that applications give for refusals, which may quote them.
//! Text from peers is logged with `Debug`, which escapes it.

use peerglass_mail::endpoint::Headers;
use peerglass_mail::{Event, PublicKey, State, Unanswered};
use tracing::field::display;
use tracing::{debug, info};

/// The target of all events.
pub(crate) const TARGET: &str = "peerglass::net";

/// Logs an event of the peer `me`. Without a subscriber, no field is evaluated.
pub(crate) fn trace(me: PublicKey, event: &Event, headers: &Headers) {
    let id = headers.id.map(display);
    let content_type = headers.content_type.as_ref();
    let content_type = content_type.map(tracing::field::debug);
    let received = |what: &str, from: &PublicKey, topic: &str, bytes: usize| {
        debug!(
            target: TARGET,
            peer = %me.short(), id, from = %from.short(), ?topic, bytes, content_type,
            "{what} received"
        );
    };
    match event {
        Event::Letter(letter) => {
            received("message", &letter.from, &letter.topic, letter.body.len())
        }
        Event::Asked {
            from, topic, body, ..
        } => received("request", from, topic, body.len()),
        Event::Heard { from, topic, body } => received("broadcast", from, topic, body.len()),
        Event::Queued { to, state, .. } | Event::Progress { to, state, .. } => {
            let name = state.name();
            if state.is_final() && *state != State::Delivered {
                info!(target: TARGET, peer = %me.short(), id, to = %to.short(), "message {name}");
            } else {
                debug!(target: TARGET, peer = %me.short(), id, to = %to.short(), "message {name}");
            }
        }
        Event::Answered { answer, .. } => match answer {
            Ok(body) => {
                let bytes = body.len();
                debug!(
                    target: TARGET,
                    peer = %me.short(), id, bytes, content_type,
                    "answer received"
                );
            }
            Err(why) => {
                let outcome = match why {
                    Unanswered::NotSent => "not sent",
                    Unanswered::MayHaveRun => "may have run",
                    Unanswered::Refused(_) => "refused",
                };
                info!(target: TARGET, peer = %me.short(), id, outcome, "request failed");
            }
        },
        Event::Told { reached, .. } => {
            debug!(target: TARGET, peer = %me.short(), id, reached, "broadcast sent");
        }
        _ => {}
    }
}
