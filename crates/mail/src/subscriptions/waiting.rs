//! [`Waiting`]: the publications that wait for room.
//!
//! Each is queued at an audience that has no room for it, and no later publication gets room there
//! first. Other audiences are not held up. Only the head of each queue is retried, so the cost of
//! an event does not grow with the number of callers.
//!
//! Nothing is saved, and the queues need no bound: each entry has a caller that waits for it.

use std::collections::{BTreeMap, BTreeSet};

use peerglass_core::{Cx, Time};

use super::{Host, Layer, Member, Publish, Timer};
use crate::interface::Tag;

/// The subscriptions of an audience, each with its peer.
pub(super) type Members = BTreeSet<Member>;

/// A publication, and when it stops waiting.
#[derive(Clone, Debug)]
pub(super) struct Call {
    pub(super) publish: Publish,
    pub(super) deadline: Option<Time>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Waiting {
    /// The queue of each audience. Tags grow with each call.
    queues: BTreeMap<Members, BTreeMap<Tag, Call>>,
    deadlines: BTreeSet<(Time, Tag)>,
    /// The deadlines of the pending timers. Timers cannot be cancelled, so calls share them.
    timers: BTreeSet<Time>,
}

impl Waiting {
    pub(super) fn len(&self) -> usize {
        self.queues.values().map(BTreeMap::len).sum()
    }

    pub(super) fn insert(&mut self, members: Members, tag: Tag, call: Call) {
        self.deadlines.extend(call.deadline.map(|at| (at, tag)));
        self.queues.entry(members).or_default().insert(tag, call);
    }

    pub(super) fn remove(&mut self, tag: Tag) -> Option<Call> {
        let call = self
            .queues
            .values_mut()
            .find_map(|queue| queue.remove(&tag))?;
        self.queues.retain(|_, queue| !queue.is_empty());
        if let Some(at) = call.deadline {
            self.deadlines.remove(&(at, tag));
        }
        Some(call)
    }

    /// Sets a timer for the first deadline, unless one fires by then.
    pub(super) fn set_timer<P: Host>(&mut self, cx: &mut Cx<'_, P>) {
        if let Some(&(at, _)) = self.deadlines.first()
            && self.timers.first().is_none_or(|set| at < *set)
        {
            self.timers.insert(at);
            cx.wake_in(at.since(cx.now()), P::timer(Timer::Publication(at)));
        }
    }

    /// Returns whether a call before `tag` waits for an audience.
    pub(super) fn has_earlier(&self, members: &Members, tag: Tag) -> bool {
        let queue = self.queues.get(members);
        queue.is_some_and(|it| it.range(..tag).next().is_some())
    }

    fn head_after(&self, tag: Option<Tag>) -> Option<Tag> {
        let heads = self
            .queues
            .values()
            .filter_map(|queue| queue.keys().next().copied());
        heads.filter(|head| Some(*head) > tag).min()
    }
}

impl<P: Host> Layer<'_, P> {
    /// Retries the waiting publications in the order of their calls.
    ///
    /// Unlike waiting sends, they are not retried after each call into the delivery layer: that
    /// could happen in the middle of another publication's fan-out.
    pub(super) fn admit_publications(&mut self, cx: &mut Cx<'_, P>) {
        let mut last = None;
        while let Some(tag) = self.state.waiting.head_after(last)
            && let Some(call) = self.state.waiting.remove(tag)
        {
            self.try_publish(tag, call, cx);
            last = Some(tag);
        }
    }

    /// Handles the timer that was set for `at`.
    pub(super) fn time_out_publications(&mut self, at: Time, cx: &mut Cx<'_, P>) {
        self.state.waiting.timers.remove(&at);
        while let Some(&(deadline, tag)) = self.state.waiting.deadlines.first()
            && deadline <= at.max(cx.now())
            && let Some(mut call) = self.state.waiting.remove(tag)
        {
            call.publish.waits = false;
            self.try_publish(tag, call, cx);
        }
        self.state.waiting.set_timer(cx);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::credits::tests::machine::{DAY, Machine};
    use crate::endpoint::Command;
    use crate::subscriptions::{Request, Subscribe};

    #[test]
    fn waits_share_a_timer_and_end_at_their_own_deadlines() {
        let mut host = Machine::new(0);
        host.config.room = 2;
        host.request(Request::Subscribe(Subscribe::new("t")).into());
        // The first fills the inbox.
        for days in 1..=4 {
            let mut publish = Publish::default();
            (publish.draft.topic, publish.draft.body) = ("t".to_owned(), "a".into());
            (publish.waits, publish.timeout) = (true, Some(DAY * days));
            let request = Request::Publish(publish).into();
            host.command(Command::Request(Tag::from(days), request));
        }
        host.command(Command::Abandon(2));
        let start = host.now;
        for (days, head) in [(2, Some(3)), (3, Some(4)), (4, None)] {
            let at = start + DAY * days;
            assert_eq!(host.endpoint.subscriptions.waiting.timers, [at].into());
            host.now = at;
            host.call(|it, cx| it.stack().subscriptions().time_out_publications(at, cx));
            assert_eq!(host.endpoint.subscriptions.waiting.head_after(None), head);
        }
        let left = &host.endpoint.subscriptions.waiting;
        assert!(left.deadlines.is_empty() && left.timers.is_empty());
    }
}
