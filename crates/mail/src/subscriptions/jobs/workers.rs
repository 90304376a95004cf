//! [`Workers`]: a publisher's state for its workers, indexed so that no job scans all of them.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use peerglass_core::Time;

use crate::envelope::Id;
use crate::keys::Public;
use crate::subscriptions::wire::{Member, of_peer};

/// The number of jobs that a free worker holds, and its last turn. The lowest gets the next job.
pub(super) type Rank = (usize, Option<u64>, Member);

#[derive(Clone, Debug, Default)]
pub(super) struct Workers {
    /// The workers that hold a job, have had no slot for one, or owe an answer.
    active: BTreeMap<Member, Worker>,
    /// The same, by the times of their next polls.
    polls: BTreeSet<(Time, Member)>,
    /// Those with a free slot, by group and pattern, and where each of them is.
    free: BTreeMap<String, BTreeMap<String, BTreeSet<Rank>>>,
    free_keys: BTreeMap<Member, (String, String, Rank)>,
    /// Those that have a free slot, and could not be reached when there was a job for them.
    pub(super) absent: BTreeSet<Member>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Worker {
    /// The oldest first.
    pub(super) leases: Vec<Held>,
    /// The leases that its silence has ended, of which it may yet report an outcome.
    pub(super) revoked: Vec<Revoked>,
    /// Whether it has reported that it has no free slot. Other publishers may have taken them.
    pub(super) is_busy: bool,
    /// Whether its last job was private, or the one for which it was last polled as a witness.
    pub(super) was_private: bool,
    /// `None`: it has answered the last poll.
    pub(super) silence: Option<Silence>,
    next_poll: Option<Time>,
}

/// A job at a worker.
#[derive(Clone, Copy, Debug)]
pub(super) struct Held {
    /// The id of its copy, and its own number.
    pub(super) id: Id,
    pub(super) number: u64,
    /// Whether the worker has reported that its application has read it.
    pub(super) is_begun: bool,
    pub(super) is_private: bool,
    /// The time from which the private polls for it count as unanswered. Answers to plain ones end
    /// the worker's [`Silence`], but say nothing about it.
    pub(super) silent_at: Option<Time>,
}

/// A job that was taken from a worker.
#[derive(Clone, Copy, Debug)]
pub(super) struct Revoked {
    pub(super) id: Id,
    pub(super) number: u64,
    /// Whether that has counted as a failed attempt.
    pub(super) is_blamed: bool,
    pub(super) is_private: bool,
}

/// A run of unanswered polls.
#[derive(Clone, Copy, Debug)]
pub(super) struct Silence {
    /// The first poll and the last.
    pub(super) since: Time,
    pub(super) polled: Time,
    /// The time from which the worker gets no new jobs.
    pub(super) silent_at: Time,
    /// The part of the silence during which other workers have answered.
    pub(super) witnessed: Duration,
}

impl Worker {
    /// Returns whether it is polled on any path, and whether on private ones. Each poll asks only
    /// about the jobs of its kind, so that a private job causes no frame on a plain transport.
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
        self.silence.is_some_and(|it| it.silent_at <= now)
    }
}

impl Workers {
    pub(super) fn get(&self, member: Member) -> Option<&Worker> {
        self.active.get(&member)
    }

    pub(super) fn get_mut(&mut self, member: Member) -> Option<&mut Worker> {
        self.active.get_mut(&member)
    }

    /// Returns a worker. The caller schedules the poll of a new one.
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

    pub(super) fn active_of(&self, peer: Public) -> impl Iterator<Item = (Member, &Worker)> {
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

    /// Makes a worker neither free nor absent.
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
