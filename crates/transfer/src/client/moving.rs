//! Moves outstanding wants to faster sources, as the [scheduler](crate::schedule) decides.

use core::cmp::Reverse;
use core::time::Duration;

use peerglass_core::Peer;
use peerglass_store::Cid;

use super::{Client, Env};
use crate::link::{Link, LinkStats};
use crate::schedule::{Outstanding, Review, review};

/// While more than this many wants are unassigned, only this many of each source's oldest requests
/// are reviewed. The source's other blocks arrive later anyway.
const MAX_REVIEWED: usize = 8;

impl Client {
    /// Reviews the outstanding wants, beginning with the one that would arrive last.
    pub(super) fn review_wants(&mut self, stats: &LinkStats<'_>, env: &mut Env<'_, '_>) {
        if self.links.len() < 2 {
            return;
        }
        let is_endgame = self.wants.waiting().nth(MAX_REVIEWED).is_none()
            && self.sessions.values().all(|it| it.pending_lookups == 0);
        let mut requests = Vec::new();
        for (from, link) in &self.links {
            let indices =
                (0..link.requests().len()).take_while(|it| is_endgame || *it < MAX_REVIEWED);
            requests.extend(indices.filter_map(|it| self.outstanding(*from, link, it, stats)));
        }
        // Keys are random, whereas the order of `links` would favour the same peers in every run.
        let known = env.cx.acquaintances();
        requests.sort_by_key(|(_, it)| (Reverse(it.left), known.key_high(it.source)));
        for (cid, outstanding) in requests {
            let Some(want) = self.wants.get(&cid) else {
                continue;
            };
            let mut others = self.candidates(want, None, stats);
            others.retain(|it| {
                let link = &self.links[&it.peer];
                let is_alive = link.has_answered() && !self.is_speculative(want, it.peer);
                link.is_available(stats) && (is_alive || want.haves.contains(&it.peer))
            });
            match review(&outstanding, &others, self.next_offer(want, stats)) {
                Review::Keep => self.cancel_at_members(cid, env),
                Review::Move(to) => self.move_want(cid, &outstanding, to, stats, env),
                Review::SeekOffers => self.send_to_members(cid, stats, env),
            }
        }
    }

    /// Describes the `index`-th want at a source to the scheduler, unless it was assigned just now
    /// or the scheduler would certainly leave it at that source.
    fn outstanding(
        &self,
        source: Peer,
        link: &Link,
        index: usize,
        stats: &LinkStats<'_>,
    ) -> Option<(Cid, Outstanding)> {
        let request = link.requests().nth(index).filter(|it| it.at < stats.now)?;
        let want = self.wants.get(&request.cid)?;
        let session = self.sessions.get(&want.fetches[0])?;
        let size = link.expected_size(stats);
        let is_overdue = link.is_overdue(index, stats);
        let is_speculative = self.is_speculative(want, source) && !link.is_delivering(stats);
        let left = if is_speculative {
            Duration::MAX
        } else if is_overdue {
            stats.now.since(request.at)
        } else if link.has_steady_rate() {
            link.arrival(index, stats).since(stats.now)
        } else {
            // Only a measurement can show that a source is slow.
            Duration::ZERO
        };
        let cost = |blocks: usize| session.duplicate_cost(blocks as u64 * size, stats.now);
        let duplicate_cost = if is_overdue {
            Some(Duration::ZERO)
        } else if stats.config.has_streams() {
            // A committed block is one that the source may write before a cancel reaches it.
            link.is_committed(index, stats).then(|| cost(1))
        } else {
            // Without streams, a source has sent all its blocks before a cancel arrives.
            Some(cost(link.requests().len()))
        };
        // A speculative want's block may be in transit until its first progress report is overdue.
        let may_move = want.moves < stats.config.moves && (is_overdue || !is_speculative);
        let outstanding = Outstanding {
            source,
            left,
            is_overdue,
            duplicate_cost,
            gain: match may_move {
                true => stats.config.move_gain,
                false => Duration::MAX,
            },
        };
        (left > outstanding.gain || want.sent_to.len() > 1).then_some((request.cid, outstanding))
    }

    fn move_want(
        &mut self,
        cid: Cid,
        outstanding: &Outstanding,
        to: Peer,
        stats: &LinkStats<'_>,
        env: &mut Env<'_, '_>,
    ) {
        let from = outstanding.source;
        self.withdraw(&cid, &[from], env);
        if let Some(link) = self.links.get_mut(&from) {
            link.overdue_moves += u32::from(outstanding.is_overdue);
        }
        if let Some(want) = self.wants.get_mut(&cid) {
            want.moves += 1;
            want.sent_to.retain(|peer| *peer != from);
            if want.is_swarm_leaf {
                want.haves.retain(|peer| *peer != from);
            }
        }
        // The previous source has timed out, or the new one should be faster.
        let why = match outstanding.is_overdue {
            true => "overdue from the one asked before",
            false => "sooner than from the one asked before",
        };
        self.request(cid, to, why, stats, env);
    }
}
