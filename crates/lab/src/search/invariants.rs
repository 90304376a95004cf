//! [`Selected`]: the invariants that a model check evaluates in every state.

use peerglass_core::{Peer, Time};
use peerglass_sim::invariants::{Breach, Shown};

use super::external::{self, ExternalInvariants};
use crate::subject::{Config, Event, Heard, Subject};

/// The name of a violated invariant, and a description of the violation.
pub(super) type Violated = (&'static str, String);

/// A peer's state, whether it is up, and the events that it has emitted.
type PeerView<'a, S> = (&'a <S as Subject>::Protocol, bool, Vec<Event<S>>);

/// The selected invariants of a protocol, and those that are not written in Rust.
pub(super) struct Selected<'a> {
    /// The names of the protocol's selected invariants.
    pub(super) own: Vec<&'static str>,
    pub(super) external: Option<&'a dyn ExternalInvariants>,
}

impl Selected<'_> {
    pub(super) fn is_empty(&self) -> bool {
        self.own.is_empty() && self.external.is_none()
    }

    /// Returns the first invariant that `peers` violate.
    pub(super) fn violated<S: Subject>(
        &self,
        subject: &S,
        config: &Config<S>,
        peers: &mut dyn Iterator<Item = PeerView<'_, S>>,
    ) -> Option<Violated> {
        let peers = Vec::from_iter(peers.map(|(protocol, is_up, events)| {
            let events = events.into_iter().map(|event| (Time::ZERO, event));
            (protocol, is_up, Heard::of(events))
        }));
        let shown = peers.iter().zip(0..);
        let shown = Vec::from_iter(shown.map(|((protocol, is_up, host), peer)| Shown {
            peer: Peer(peer),
            protocol: *protocol,
            host,
            is_up: *is_up,
        }));
        let own = self.own.iter().find_map(|name| {
            let breach = subject.law(name)?.on_peers(&shown).err()?;
            Some((*name, describe(name, breach)))
        });
        own.or_else(|| {
            let invariants = self.external?;
            let says = invariants.judge(&external::describe(config, &shown, Heard::events))?;
            Some((external::NAME, says))
        })
    }
}

fn describe(name: &str, breach: Breach) -> String {
    let Breach {
        peer,
        expected,
        found,
    } = breach;
    let place = peer.map_or_else(String::new, |peer| format!(" at {peer}"));
    format!("the invariant `{name}` is violated{place}: expected {expected}, found {found}")
}
