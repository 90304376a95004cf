//! Helpers that report neighbour sets and links to the replay viewer.

use peerglass_core::internal::ShowExt;
use peerglass_core::{Peer, Show};

/// Shows a set of peers as the row labelled `part` in the table `name`. It is sorted, so that only
/// a change of its members is recorded.
pub(crate) fn show_set(
    show: &mut Show<'_>,
    (name, part): (&str, &str),
    peers: impl Iterator<Item = Peer>,
    capacity: Option<u32>,
) {
    let mut peers: Vec<Peer> = peers.collect();
    peers.sort_unstable();
    show.bucket(name, part, &peers, capacity.map(|limit| limit as usize));
}

/// Draws links to a set of peers, in a simulation.
pub(crate) fn draw_links(
    show: &mut Show<'_>,
    name: &str,
    peers: impl Iterator<Item = Peer>,
    is_dashed: bool,
) {
    if show.is_simulated() {
        let mut peers: Vec<Peer> = peers.collect();
        peers.sort_unstable();
        show.edges(name, &peers, is_dashed);
    }
}
