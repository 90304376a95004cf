//! The protocols that are compiled into this crate: the default of [`Scenario::parse`].
//!
//! This list is closed. New protocols go into `peerglass-catalog`, and functions whose names end in
//! `_about` take any list.
//!
//! [`Scenario::parse`]: crate::Scenario::parse

use std::marker::PhantomData;

use peerglass_core::layout::Format;
use peerglass_overlay::{Chord, Cyclon, Flood, Lan, Plumtree, Recursive, Ring, Tracker, Walk};

use crate::files::Files;
use crate::runner::{AnyProtocol, RegistryEntry};
use crate::subject::row;
use crate::subjects::discovery::DiscoverySubject;
use crate::subjects::kademlia::Kademlia;
use crate::subjects::{mail, raft, swim};

/// This crate's protocols: `lab::protocols()` has more. The first is a scenario's default.
///
/// Each protocol instantiates its own simulation engine, which is slow to compile. This crate's
/// unit tests therefore get only the first three.
pub static PROTOCOLS: &[&dyn AnyProtocol] = if cfg!(test) { FIRST } else { ALL };

const FIRST: &[&dyn AnyProtocol] = &[
    &RegistryEntry::<Files>(PhantomData),
    row::<swim::Group>(),
    row::<raft::Servers>(),
];

const ALL: &[&dyn AnyProtocol] = &[
    &RegistryEntry::<Files>(PhantomData),
    row::<swim::Group>(),
    row::<raft::Servers>(),
    row::<mail::People>(),
    row::<DiscoverySubject<Tracker>>(),
    row::<DiscoverySubject<Flood>>(),
    row::<DiscoverySubject<Ring>>(),
    row::<DiscoverySubject<Walk>>(),
    row::<DiscoverySubject<Lan>>(),
    row::<DiscoverySubject<Chord>>(),
    row::<DiscoverySubject<Kademlia>>(),
    row::<DiscoverySubject<Recursive>>(),
    row::<DiscoverySubject<Cyclon>>(),
    row::<DiscoverySubject<Plumtree>>(),
];

/// Returns the wire formats of all these protocols, by protocol name. The inspection tools and
/// Wireshark use them to dissect messages. A protocol that is part of several others appears once.
#[must_use]
pub fn formats() -> Vec<(&'static str, &'static Format)> {
    formats_of(PROTOCOLS)
}

/// Returns the wire formats of `protocols`, each once, as [`formats`] does for [`PROTOCOLS`].
#[must_use]
pub fn formats_of(protocols: &[&dyn AnyProtocol]) -> Vec<(&'static str, &'static Format)> {
    let mut formats: Vec<(&'static str, &'static Format)> = Vec::new();
    for format in protocols.iter().flat_map(|protocol| protocol.formats()) {
        if formats.iter().all(|(known, _)| *known != format.0) {
            formats.push(*format);
        }
    }
    formats
}
