//! [`Workers`]: a publisher's state for its workers, indexed so that no job scans all of them.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use peerglass_core::Time;

use crate::envelope::Id;
use crate::keys::PublicKey;
use crate::subscriptions::wire::{Member, of_peer};

/// The sort key of a free worker: its number of leases, then when round robin last chose it. The
/// worker with the lowest key gets the next job.
pub(super) type Rank = (usize, Option<u64>, Member);

#[derive(Clone, Debug, Default)]
pub(super) struct Workers {
    /// The workers that hold a job, have reported no free slot, or have an unanswered poll.
    active: BTreeMap<Member, Worker>,
    /// The active workers, ordered by the times of their next polls.
    polls: BTreeSet<(Time, Member)>,
    /// The workers with a free slot, by queue group and topic pattern.
    free: BTreeMap<String, BTreeMap<String, BTreeSet<Rank>>>,
    /// The reverse index of `free`.
    free_keys: BTreeMap<Member, (String, String, Rank)>,
    /// The workers that have a free slot, but were unreachable when there was a job for them.
    pub(super) absent: BTreeSet<Member>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Worker {
    /// The worker's current leases, oldest first.
    pub(super) leases: Vec<ActiveLease>,
    /// The revoked leases, for which the worker may still report an outcome.
    pub(super) revoked: Vec<Revoked>,
    /// Whether it has reported that it has no free slot. Other publishers may have taken them.
    pub(super) is_busy: bool,
    /// Whether polls use private transports while the worker has no leases. This follows its last
    /// job, or the job for which it was last polled as a witness.
    pub(super) was_private: bool,
    /// `None`: it has answered the last poll.
    pub(super) silence: Option<Silence>,
    next_poll: Option<Time>,
}

/// A lease that a worker holds.
#[derive(Clone, Copy, Debug)]
pub(super) struct ActiveLease {
    /// The id of the message that carries the job to the worker.
    pub(super) id: Id,
    /// The job's key in the publisher's job table.
    pub(super) number: u64,
    /// Whether the worker has reported that its application has read the job.
    pub(super) is_begun: bool,
    pub(super) is_private: bool,
    /// The poll deadline of a private job. It is separate from the worker's [`Silence`], which is
    /// also reset by answers on plain transports. Those answers do not cover private jobs.
    pub(super) unresponsive_at: Option<Time>,
}

/// A lease that the publisher has revoked. Its `id` and `number` are as in `ActiveLease`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Revoked {
    pub(super) id: Id,
    pub(super) number: u64,
    /// Whether the revocation was counted as a failed attempt of the job.
    pub(super) counts_as_failure: bool,
    pub(super) is_private: bool,
}

/// A period in which a worker has answered no poll.
#[derive(Clone, Copy, Debug)]
pub(super) struct Silence {
    /// The time of the first unanswered poll.
    pub(super) since: Time,
    /// The time of the latest poll.
    pub(super) last_poll: Time,
    /// The deadline at which the worker counts as unresponsive, and gets no new jobs.
    pub(super) unresponsive_at: Time,
    /// The part of this period during which other workers have answered.
    pub(super) witnessed: Duration,
}

impl Worker {
    /// Returns which polls the worker needs: `[on any transport, on private transports only]`. Each
    /// poll asks only about the jobs of its kind, so that a private job causes no frame on a plain
    /// transport.
    pub(super) fn polls(&self) -> [bool; 2] {
        let leased = self.leases.iter().map(|it| it.is_private);
        let mut polls = [false; 2];
        for is_private in leased.chain(self.revoked.iter().map(|it| it.is_private)) {
            polls[usize::from(is_private)] = true;
        }
        match polls {
            [false, false] => [!self.was_private, self.was_private],
            polls => polls,
        }
    }

    /// Returns whether all its polls take private paths.
    pub(super) fn is_private(&self) -> bool {
        !self.polls()[0]
    }

    pub(super) fn is_silent(&self, now: Time) -> bool {
        self.silence.is_some_and(|it| it.unresponsive_at <= now)
    }
}

impl Workers {
    pub(super) fn get(&self, member: Member) -> Option<&Worker> {
        self.active.get(&member)
    }

    pub(super) fn get_mut(&mut self, member: Member) -> Option<&mut Worker> {
        self.active.get_mut(&member)
    }

    /// Returns a worker, which is added to `active` if necessary. The caller schedules the poll of
    /// a new one.
    pub(super) fn activate(&mut self, member: Member) -> &mut Worker {
        self.active.entry(member).or_default()
    }

    pub(super) fn deactivate(&mut self, member: Member) {
        if let Some(at) = self.active.remove(&member).and_then(|it| it.next_poll) {
            self.polls.remove(&(at, member));
        }
    }

    pub(super) fn active(&self) -> Vec<Member> {
        self.active.keys().copied().collect()
    }

    pub(super) fn active_of(&self, peer: PublicKey) -> impl Iterator<Item = (Member, &Worker)> {
        (self.active.range(of_peer(peer))).map(|(member, worker)| (*member, worker))
    }

    pub(super) fn schedule(&mut self, member: Member, at: Time) {
        if let Some(worker) = self.active.get_mut(&member) {
            if let Some(before) = worker.next_poll.replace(at) {
                self.polls.remove(&(before, member));
            }
            self.polls.insert((at, member));
        }
    }

    pub(super) fn next_poll(&self) -> Option<Time> {
        self.polls.first().map(|(at, _)| *at)
    }

    pub(super) fn due(&self, now: Time) -> Vec<Member> {
        let due = self.polls.iter().take_while(|(at, _)| *at <= now);
        due.map(|(_, member)| *member).collect()
    }

    pub(super) fn is_due(&self, member: Member, now: Time) -> bool {
        self.get(member).is_some_and(|it| it.next_poll <= Some(now))
    }

    /// Returns the free workers of a group that have this pattern, the best first.
    pub(super) fn free(&self, group: &str, pattern: &str) -> impl Iterator<Item = Rank> {
        let ranks = self.free.get(group).and_then(|it| it.get(pattern));
        ranks.into_iter().flatten().copied()
    }

    pub(super) fn set_free(&mut self, group: String, pattern: String, rank: Rank) {
        let patterns = self.free.entry(group.clone()).or_default();
        patterns.entry(pattern.clone()).or_default().insert(rank);
        self.free_keys.insert(rank.2, (group, pattern, rank));
    }

    /// Removes a worker from `free` and `absent`.
    pub(super) fn unlist(&mut self, member: Member) {
        self.absent.remove(&member);
        if let Some((group, pattern, rank)) = self.free_keys.remove(&member)
            && let Some(ranks) = self
                .free
                .get_mut(&group)
                .and_then(|pools| pools.get_mut(&pattern))
        {
            ranks.remove(&rank);
        }
    }

    pub(super) fn unlist_all(&mut self) {
        self.free.clear();
        self.free_keys.clear();
        self.absent.clear();
    }
}
