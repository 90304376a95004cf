//! [`Presence`]: who was connected to whom, and what each member can therefore know.
//!
//! It follows from the plan alone, and never reads a peer's state. Knowledge of a subscription
//! starts at its owner, and passes only between members that are online together. A member may
//! adopt another's view of how long a third has been absent, so absence has two bounds.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::plan::Topic;
use super::{LIFE, SETTLE_TIME};

/// Members are indices, in the order of their creation.
#[derive(Default)]
pub(super) struct Presence {
    pub(super) now: Duration,
    hubs: usize,
    pub(super) members: Vec<Member>,
    /// By observer and subject.
    views: BTreeMap<(usize, usize), View>,
}

#[derive(Default)]
pub(super) struct Member {
    pub(super) is_up: bool,
    pub(super) stalled_until: Duration,
    /// The hubs that it has dialled since its start.
    pub(super) dialled: BTreeSet<usize>,
    /// Its subscriptions, each with the time at which it was made.
    pub(super) topics: BTreeMap<Topic, Duration>,
    pub(super) friends: BTreeSet<usize>,
}

/// What an observer can know about a subject.
#[derive(Clone, Default)]
struct View {
    /// The time for which they have been connected without a break.
    together: Duration,
    topics: BTreeSet<Topic>,
    /// Bounds of the subject's absence. The observer's downtime does not count.
    least_absence: Duration,
    most_absence: Duration,
    /// Whether the subject is down, and the running observer was in a position to notice.
    saw_leave: bool,
}

impl Presence {
    pub(super) fn new(hubs: usize) -> Self {
        Self {
            hubs,
            ..Self::default()
        }
    }

    pub(super) fn add_member(&mut self) -> usize {
        let new = self.members.len();
        self.members.push(Member::default());
        for pair in self.all().flat_map(|old| [(old, new), (new, old)]) {
            self.views.insert(pair, View::default());
        }
        new
    }

    pub(super) fn all(&self) -> std::ops::Range<usize> {
        0..self.members.len()
    }

    pub(super) fn subscribers(&self, topic: Topic) -> impl Iterator<Item = usize> {
        self.all()
            .filter(move |it| self.members[*it].topics.contains_key(&topic))
    }

    pub(super) fn is_online(&self, member: usize) -> bool {
        self.members[member].is_up && self.members[member].stalled_until <= self.now
    }

    /// Returns whether two members have been connected for long enough, counting from `since`.
    pub(super) fn have_met(&self, one: usize, other: usize, since: Duration) -> bool {
        self.is_settled(one, other) && since + SETTLE_TIME <= self.now
    }

    pub(super) fn is_settled(&self, one: usize, other: usize) -> bool {
        self.views[&(one, other)].together >= SETTLE_TIME
    }

    /// Returns whether the observer must know of a subscription, and cannot regard it as expired.
    pub(super) fn knows(&self, observer: usize, subject: usize, topic: Topic) -> bool {
        self.views[&(observer, subject)].topics.contains(&topic)
    }

    pub(super) fn must_have_expired(&self, observer: usize, subject: usize) -> bool {
        self.views[&(observer, subject)].least_absence > LIFE + SETTLE_TIME * 2
    }

    pub(super) fn saw_leave(&self, observer: usize, subject: usize) -> bool {
        self.views[&(observer, subject)].saw_leave
    }

    pub(super) fn subscribe(&mut self, member: usize, topic: Topic) {
        self.members[member].topics.insert(topic, self.now);
        self.view(member, member).topics.insert(topic);
    }

    pub(super) fn start(&mut self, member: usize) {
        self.members[member].is_up = true;
        for other in self.all() {
            self.view(other, member).saw_leave = false;
            self.view(member, other).saw_leave = false;
        }
    }

    /// A member that has joined knows what its LAN or the hubs that it has dialled know.
    pub(super) fn join(&mut self, member: usize, began: Duration) {
        for other in self.all() {
            let is_asked = self.hubs == 0 || self.members[member].dialled.contains(&other);
            let was_stalled = [member, other]
                .iter()
                .any(|it| self.members[*it].stalled_until > began);
            if is_asked && self.is_online(other) && !was_stalled {
                self.learn(member, other, self.now);
            }
        }
    }

    pub(super) fn stop(&mut self, member: usize, says_goodbye: bool) {
        // A LAN has no connections that a crash would close.
        let is_noticeable = says_goodbye || self.hubs > 0;
        for other in self.all() {
            self.view(other, member).saw_leave = is_noticeable && self.is_settled(other, member);
        }
        self.members[member].is_up = false;
        self.members[member].dialled.clear();
        self.interrupt(member);
    }

    pub(super) fn stall(&mut self, member: usize, duration: Duration) {
        let until = &mut self.members[member].stalled_until;
        *until = (self.now + duration).max(*until);
        self.interrupt(member);
    }

    /// Ends a member's connections, and the routes that may lead through it.
    fn interrupt(&mut self, member: usize) {
        for (&(one, other), view) in &mut self.views {
            if member < self.hubs || member == one || member == other {
                view.together = Duration::ZERO;
            }
        }
    }

    /// Accounts for the time until `now`, in which no member has started or stopped.
    pub(super) fn advance(&mut self, now: Duration) {
        let elapsed = now - self.now;
        let up = Vec::from_iter(self.all().filter(|it| self.members[*it].is_up));
        for subject in self.all() {
            let views = up.iter().map(|it| &self.views[&(*it, subject)]);
            let least = views.clone().map(|it| it.least_absence + elapsed).min();
            let least = least.filter(|_| !up.contains(&subject)).unwrap_or_default();
            let most = views
                .map(|it| it.most_absence + elapsed)
                .max()
                .unwrap_or_default();
            for &observer in &up {
                let is_connected = self.is_connected(observer, subject);
                let view = self.view(observer, subject);
                view.together = if is_connected {
                    view.together + elapsed
                } else {
                    Duration::ZERO
                };
                let is_seen = observer == subject || view.together >= SETTLE_TIME;
                view.least_absence = least;
                view.most_absence = if is_seen { Duration::ZERO } else { most };
            }
        }
        self.now = now;
        for &one in &up {
            for &other in &up {
                if self.is_settled(one, other) {
                    self.learn(one, other, now - SETTLE_TIME);
                }
            }
        }
        for view in self.views.values_mut().filter(|it| it.may_have_expired()) {
            view.topics.clear();
        }
    }

    /// Passes on the subscriptions that `source` knows and that were made by the time `latest`.
    fn learn(&mut self, learner: usize, source: usize, latest: Duration) {
        for subject in self.all() {
            let mut topics = self.views[&(source, subject)].topics.clone();
            topics.retain(|topic| self.members[subject].topics[topic] <= latest);
            let view = self.view(learner, subject);
            if !view.may_have_expired() {
                view.topics.extend(topics);
            }
        }
    }

    fn is_connected(&self, one: usize, other: usize) -> bool {
        let reaches =
            |member: usize, hub| member == hub || self.members[member].dialled.contains(&hub);
        let links = |hub| self.is_online(hub) && reaches(one, hub) && reaches(other, hub);
        self.is_online(one)
            && self.is_online(other)
            && (self.hubs == 0 || (0..self.hubs).any(links))
    }

    fn view(&mut self, observer: usize, subject: usize) -> &mut View {
        self.views.get_mut(&(observer, subject)).unwrap()
    }
}

impl View {
    /// The last sighting of an idle member precedes its departure by up to an announcement.
    fn may_have_expired(&self) -> bool {
        self.most_absence + SETTLE_TIME >= LIFE
    }
}
