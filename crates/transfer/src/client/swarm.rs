//! Peers that fetch the same DAG at the same time.
//!
//! Such a peer has little at first and more every second, so its DONT_HAVEs are no reason to drop
//! it. It reveals itself by wanting what we want. Our want-haves stay on its list, and it answers
//! each as soon as it has the block.

use core::time::Duration;

use peerglass_core::{Peer, Time};
use peerglass_store::Cid;

use super::Client;
use crate::Want;
use crate::session::Session;

/// The time after which peers that began together can find each other's announcements.
const FIRST_SEARCH: Duration = Duration::from_secs(2);
/// The interval between later searches for new members.
const SEARCH_INTERVAL: Duration = Duration::from_secs(10);

impl Client {
    pub(crate) fn join_swarm(&mut self, root: &Cid, now: Time) {
        for session in self.sessions.values_mut().filter(|it| it.root == *root) {
            session.next_search.get_or_insert(now + FIRST_SEARCH);
        }
    }

    /// Notes for which of our fetches `from` is a source that still fetches too.
    pub(crate) fn on_wants(&mut self, from: Peer, wants: &[Want]) {
        let mut revived = Vec::new();
        for session in self.sessions.values_mut() {
            let (number, root) = (session.number, session.root);
            let Some(source) = session.source(from).filter(|it| !it.is_fetching) else {
                continue;
            };
            let is_ours = |cid: &Cid| {
                *cid == root || (self.wants.get(cid)).is_some_and(|it| it.fetches.contains(&number))
            };
            if wants.iter().any(|want| !want.cancel && is_ours(&want.cid)) && source.fetches_too() {
                revived.push(number);
            }
        }
        revived.into_iter().for_each(|number| self.unstick(number));
    }
}

/// Returns whether a fetch should search for new members now, and schedules the next search if so.
pub(super) fn is_search_due(session: &mut Session, now: Time) -> bool {
    let due = session.next_search.as_mut().filter(|at| **at <= now);
    due.map(|at| *at = now + SEARCH_INTERVAL).is_some()
}
