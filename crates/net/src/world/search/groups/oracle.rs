//! [`Oracle`]: what was published, to whom it is owed, and what the applications have read.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::rc::Rc;
use std::time::Duration;

use super::plan::Topic;
use super::presence::Presence;
use super::{Invariant, LIFE, SETTLE_TIME, Verdict};

/// By publication and reader: how often it came without being marked as redelivered.
pub(super) type Readings = Rc<RefCell<BTreeMap<(usize, usize), usize>>>;

#[derive(Default)]
pub(super) struct Oracle {
    pub(super) verdict: Verdict,
    pub(super) readings: Readings,
    published: Vec<Published>,
}

/// A call of `publish`.
pub(super) struct Published {
    pub(super) number: usize,
    from: usize,
    topic: Topic,
    at: Duration,
    copies: usize,
    /// The subscribers to which it is owed, until they are checked or may have expired.
    owed: BTreeSet<usize>,
    /// The publisher's friends that have not had the time to take a copy.
    friends: BTreeSet<usize>,
    /// The others, each with the time by which it had its copy.
    holders: BTreeMap<usize, Duration>,
}

impl Oracle {
    /// Describes a call that is about to be made.
    pub(super) fn prepare(&self, from: usize, topic: Topic, presence: &Presence) -> Published {
        let is_owed = |to: &usize| topic != Topic::Turns && presence.knows(from, *to, topic);
        Published {
            number: self.published.len(),
            from,
            topic,
            at: presence.now,
            copies: 0,
            owed: presence.all().filter(is_owed).collect(),
            friends: presence.members[from].friends.clone(),
            holders: BTreeMap::new(),
        }
    }

    /// `is_told`: the publisher has counted that it may have left out a subscriber.
    pub(super) fn succeeded(
        &mut self,
        mut call: Published,
        copies: usize,
        is_told: bool,
        presence: &Presence,
    ) {
        if is_told {
            call.owed.clear();
        }
        if !call.owed.is_empty() {
            let least = if call.topic == Topic::Jobs {
                1
            } else {
                call.owed.len()
            };
            let why = || format!("{call} has {copies} copies, but is owed to {:?}", call.owed);
            self.verdict
                .require(Invariant::Copied, copies >= least, why);
            // One fault should violate one invariant.
            call.owed.retain(|_| copies >= least);
        }
        if presence
            .subscribers(call.topic)
            .any(|it| presence.must_have_expired(call.from, it))
        {
            self.verdict
                .require(Invariant::ExpiredBlocksNothing, true, String::new);
        }
        self.published.push(Published { copies, ..call });
    }

    /// `full` is the member for which the error says that there is no room.
    pub(super) fn failed(&mut self, call: &Published, full: Option<usize>, presence: &Presence) {
        let may_block = |member| !presence.must_have_expired(call.from, member);
        let is_justified = full.is_some_and(|member| match call.topic {
            Topic::News => may_block(member),
            // The error names any one member of a queue group.
            topic => presence.subscribers(topic).any(may_block),
        });
        let why = || format!("{call} failed because of member {full:?}");
        self.verdict
            .require(Invariant::ExpiredBlocksNothing, is_justified, why);
    }

    /// Checks the publications and jobs that have had the opportunity to arrive.
    pub(super) fn check_due(&mut self, presence: &Presence) {
        let live = self.published.iter_mut().filter(|it| it.is_live(presence));
        for call in live.filter(|it| it.copies > 0) {
            let readers = readers(&self.readings, call.number);
            match call.topic {
                Topic::News => call.check_copies(&readers, presence, &mut self.verdict),
                Topic::Jobs if call.has_met_worker(presence) => {
                    let why = || format!("{call} is not done at {:.1?}", presence.now);
                    self.verdict
                        .require(Invariant::JobDone, !readers.is_empty(), why);
                }
                _ => {}
            }
        }
    }

    pub(super) fn check_turn(&mut self, number: usize) {
        let readers = readers(&self.readings, number);
        let why = || format!("{} was read by {readers:?}", self.published[number]);
        self.verdict
            .require(Invariant::OnlyPresentGetTurns, readers.len() == 1, why);
    }

    pub(super) fn check_close(&mut self, member: usize, has_warned: bool, presence: &Presence) {
        let mut jobs = self
            .published
            .iter()
            .filter(|it| (it.from, it.topic) == (member, Topic::Jobs));
        if let Some(job) = jobs.find(|it| it.is_live(presence) && self.missing(it) > 0) {
            let why = || format!("{job} is left behind without a warning");
            self.verdict.require(Invariant::CloseWarns, has_warned, why);
        }
    }

    /// Compares what the test misses with what the publisher reports.
    pub(super) fn check_account(&mut self, member: usize, waiting: usize, dropped: usize) {
        // A plain subscription's copy may be counted by its subscriber instead.
        let own = self
            .published
            .iter()
            .filter(|it| it.from == member && it.topic != Topic::Turns);
        let missing: usize = own.map(|it| self.missing(it)).sum();
        if missing > 0 {
            let why = || {
                format!(
                    "of member {member}, {missing} are missing, {waiting} wait, {dropped} count"
                )
            };
            self.verdict
                .require(Invariant::Accounted, missing <= waiting + dropped, why);
        }
    }

    pub(super) fn finish(mut self) -> Verdict {
        for (&(number, reader), &count) in self.readings.borrow().iter() {
            let call = &self.published[number];
            // Jobs are delivered at least once.
            if call.topic != Topic::Jobs {
                let why = || format!("member {reader} read {call} {count} times");
                self.verdict.require(Invariant::Once, count <= 1, why);
            }
        }
        self.verdict
    }

    fn missing(&self, call: &Published) -> usize {
        call.copies
            .saturating_sub(readers(&self.readings, call.number).len())
    }
}

fn readers(readings: &Readings, number: usize) -> Vec<usize> {
    let readings = readings.borrow();
    readings
        .range((number, 0)..(number + 1, 0))
        .map(|((_, reader), _)| *reader)
        .collect()
}

impl Published {
    /// Some publications are brief, and must not hold up the later ones once they have expired.
    pub(super) fn life(&self) -> Duration {
        match (self.topic, self.number % 4) {
            (Topic::News, 1) => SETTLE_TIME / 4,
            _ => LIFE,
        }
    }

    fn is_live(&self, presence: &Presence) -> bool {
        presence.now + SETTLE_TIME < self.at + self.life()
    }

    fn check_copies(&mut self, readers: &[usize], presence: &Presence, verdict: &mut Verdict) {
        let Self {
            from, topic, at, ..
        } = *self;
        let met = self
            .friends
            .extract_if(.., |it| presence.have_met(from, *it, at));
        self.holders
            .extend(met.map(|friend| (friend, presence.now)));
        self.owed.retain(|to| presence.knows(from, *to, topic));
        // A friend may give up a member that has expired in its own view.
        let has_lapsed = |to: usize| {
            self.holders
                .keys()
                .any(|it| !presence.knows(*it, to, topic))
        };
        self.owed.retain(|to| !has_lapsed(*to));
        for to in self.owed.clone() {
            let invariant = if presence.have_met(from, to, at) {
                Invariant::Delivered
            } else if self
                .holders
                .iter()
                .any(|(friend, since)| presence.have_met(*friend, to, *since))
            {
                Invariant::DeliveredByFriend
            } else {
                continue;
            };
            self.owed.remove(&to);
            let why = || format!("member {to} lacks {self} at {:.1?}", presence.now);
            verdict.require(invariant, readers.contains(&to), why);
        }
    }

    /// The publisher's own worker does not count: it takes over from a silent one only after minutes.
    fn has_met_worker(&self, presence: &Presence) -> bool {
        presence.subscribers(Topic::Jobs).any(|worker| {
            let since = presence.members[worker].topics[&Topic::Jobs].max(self.at);
            worker != self.from && presence.have_met(self.from, worker, since)
        })
    }
}

impl fmt::Display for Published {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            number,
            from,
            topic,
            at,
            ..
        } = self;
        write!(f, "{topic:?} {number} (from member {from} at {at:.1?})")
    }
}
