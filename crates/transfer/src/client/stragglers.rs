//! Keeps the end of a download in a [swarm](super::swarm) from waiting for the slowest member.
//!
//! A leaf that would be the last to arrive, because its uploader is slow or stalls, goes back on the
//! members' lists, and moves to the next that offers it. An offer from a member that is known to be
//! that slow is not taken up at once.

use core::time::Duration;

use peerglass_core::Peer;
use peerglass_store::Cid;

use super::{Client, Env};
use crate::link::{Link, Usual};
use crate::pace::span;
use crate::session::Session;
use crate::want::Want;

/// The number of a source's outstanding blocks that are checked for delay. The others follow them.
const WATCHED: usize = 8;

impl Client {
    /// Looks for other uploaders of the leaves that hold up a fetch, and declines offers of the
    /// leaves that arrive in time.
    pub(super) fn hurry(&mut self, usual: &Usual<'_>, env: &mut Env<'_, '_>) {
        if !self.sessions.values().any(Session::is_swarming) {
            return;
        }
        let mut acts = Vec::new();
        for (from, link) in &self.links {
            let earlier = link.asks().take_while(|it| it.at < usual.now);
            for (index, ask) in earlier.take(WATCHED).enumerate() {
                let Some(want) = self.wants.get(&ask.cid).filter(|it| it.is_offered) else {
                    continue;
                };
                let left = match !link.is_delivering(usual) && self.is_guess(want, *from) {
                    true => Some(Duration::MAX),
                    false => self.delay(want, (link, index), usual, env),
                };
                if left.is_some() || want.told.len() > 1 {
                    acts.push((ask.cid, *from, left, link.is_overdue(index, usual)));
                }
            }
        }
        for (cid, from, left, is_overdue) in acts {
            let Some(left) = left else {
                self.unpost(cid, env);
                continue;
            };
            // A block that does not move may never come.
            let left = if is_overdue { Duration::MAX } else { left };
            match self.faster_source(&cid, left, usual) {
                Some(to) => {
                    let fetch = self.wants.get(&cid).map(|want| want.fetches[0]);
                    if let Some(session) = fetch.and_then(|it| self.sessions.get_mut(&it)) {
                        session.moved += 1;
                    }
                    if is_overdue {
                        self.links.entry(from).and_modify(Link::punish);
                    }
                    self.move_want(cid, (from, to), is_overdue, usual, env);
                }
                None => self.post(cid, env),
            }
        }
    }

    /// Returns how long the `index`-th block of `link` will take, if that is worth a second copy.
    fn delay(
        &self,
        want: &Want,
        (link, index): (&Link, usize),
        usual: &Usual<'_>,
        env: &Env<'_, '_>,
    ) -> Option<Duration> {
        let left = link.left(index, usual);
        let session = self.sessions.get(&want.fetches[0])?;
        let size = link.expected_size(usual);
        let is_cheap = !link.is_committed(index, usual) || session.can_afford_duplicate();
        let is_late = link.is_overdue(index, usual)
            || session.would_wait(left, size, usual.now)
                && (is_cheap || left > session.duplicate_cost(size, usual.now));
        (is_late && want.moves < env.config().moves).then_some(left)
    }

    /// Returns a source that has offered a block, and should need much less than `left` for it.
    fn faster_source(&self, cid: &Cid, left: Duration, usual: &Usual<'_>) -> Option<Peer> {
        let want = self.wants.get(cid)?;
        let is_faster = |peer: &&Peer| {
            let link = self.links.get(peer).filter(|link| link.is_available(usual));
            link.is_some_and(|link| 2 * self.time_of(link, usual) < left)
        };
        let mut others = want.haves.iter().filter(|it| want.asked != Some(**it));
        others.find(is_faster).copied()
    }

    /// Whether a leaf from `link` would come after all others. It then waits for a better offer, as
    /// long as blocks keep arriving.
    pub(super) fn is_too_slow(&self, want: &Want, link: &Link, usual: &Usual<'_>) -> bool {
        let session = self.sessions.get(&want.fetches[0]);
        let session = session.filter(|it| want.is_offered && it.is_swarming());
        let (size, now) = (link.expected_size(usual), usual.now);
        session.filter(|it| it.is_moving(now)).is_some_and(|it| {
            // In a large swarm, most members have never sent us a block.
            link.rate().is_some() && it.would_wait(self.time_of(link, usual), size, now)
                || (link.upload_time).is_some_and(|time| it.outruns(time, size, now))
        })
    }

    /// Returns how long one more block from `link` takes. An unmeasured source counts as a median one.
    fn time_of(&self, link: &Link, usual: &Usual<'_>) -> Duration {
        let median = || {
            let mut rates: Vec<u64> = self.links.values().filter_map(Link::rate).collect();
            rates.sort_unstable();
            rates.get(rates.len() / 2).copied()
        };
        let bytes = (link.asks().len() as u64 + 1) * link.expected_size(usual);
        (link.rate().or_else(median)).map_or(Duration::ZERO, |rate| span(bytes, rate))
    }
}
