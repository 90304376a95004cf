//! [`ExternalInvariants`]: invariants that are not written in Rust, in a model check and its replay.
//!
//! They cannot read a protocol's own types, so they get what a simulation records: the fields that
//! each peer shows, and its events.

use peerglass_core::describe::Step;
use peerglass_core::{Describe, PeerKeys, Protocol, Show, Time};
use peerglass_sim::invariants::Shown;

pub use crate::interface::{DescribedPeer, ExternalInvariants};

/// The name under which violations of external invariants are reported.
pub(super) const NAME: &str = "external";

type Events<P> = [(Time, <P as Protocol>::Event)];

/// Describes `peers`. `events_of` returns the events that a peer's host has kept.
pub(super) fn describe<P: Protocol, H>(
    config: &P::Config,
    peers: &[Shown<'_, P, H>],
    events_of: fn(&H) -> &Events<P>,
) -> Vec<DescribedPeer> {
    let described = peers.iter().map(|peer| {
        let mut fields = Vec::new();
        peerglass_core::Shown::default().update(
            Time::ZERO,
            peer.peer,
            // The keys that the model checker gives to handlers.
            PeerKeys::derived(0),
            |show: &mut Show<'_>| {
                show.set_peers(peers.len());
                peer.protocol.show(config, show);
            },
            |told| fields.push(told.step),
        );
        let events = events_of(peer.host).iter().map(|(_, event)| {
            let mut step = Step::new(event.name());
            event.fields(&mut step.fields);
            step
        });
        DescribedPeer {
            is_up: peer.is_up,
            fields,
            events: events.collect(),
        }
    });
    described.collect()
}
