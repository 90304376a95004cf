//! Work queues, at a member: it holds at most `prefetch` jobs, from all publishers together.
//!
//! A publisher knows only its own leases, so a job may arrive when all slots are taken. It is then
//! given back, and its publisher queues for a slot. Publishers get slots in turn.
//!
//! Nothing is saved. A job belongs to its publisher until that hears that it is done, so a member
//! that closes or restarts discards those that it holds.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use peerglass_core::Cx;
use peerglass_core::wire::{FieldReader, WireError, put_bytes_field, put_varint_field};

use super::{Host, Layer};
use crate::headers::Headers;
use crate::keys::Public;
use crate::mail::control::Control;
use crate::parcel::{Channel, Id};
use crate::talk::Letter;

/// The largest `prefetch`. A poll names every job of its member.
pub(super) const MAX_PREFETCH: u32 = 256;
/// How many outcomes are kept for publishers that have missed their report.
const OUTCOMES: usize = 4_096;

/// What has become of a job at a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Held,
    /// The application has accepted it, or made it a dead letter.
    Done,
    /// The application has not seen it.
    Refused,
    /// The application may have seen it.
    Lost,
}

impl Outcome {
    const ALL: [Self; 4] = [Self::Held, Self::Done, Self::Refused, Self::Lost];
}

/// The control item of work queues: a member's report, or a publisher's poll for one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Report {
    pub(super) subscription: u64,
    pub(super) is_poll: bool,
    /// Whether the publisher may send a job. In a poll: whether it has none to send.
    pub(super) is_free: bool,
    pub(super) jobs: Vec<(Id, Outcome)>,
}

/// A publisher, and whether it is told only by private paths.
type Source = (Public, bool);

#[derive(Clone, Debug, Default)]
pub(super) struct Slots {
    /// The subscription, source and id of each job, by its number in the inbox.
    held: BTreeMap<u64, (u64, Source, Id)>,
    /// The numbers of those that the application has read.
    begun: BTreeSet<u64>,
    /// The publishers that wait for a slot, by subscription.
    queues: BTreeMap<u64, VecDeque<Source>>,
    outcomes: VecDeque<(Public, Id, Outcome)>,
}

impl Slots {
    pub(super) fn begin(&mut self, number: u64) {
        self.begun
            .extend(self.held.contains_key(&number).then_some(number));
    }

    /// Returns what has become of a job that has left the inbox.
    fn outcome(&self, from: Public, id: Id) -> Outcome {
        let known = (self.outcomes.iter().rev()).find(|it| (it.0, it.1) == (from, id));
        known.map_or(Outcome::Lost, |it| it.2)
    }

    fn enqueue(&mut self, subscription: u64, source: Source) {
        let queue = self.queues.entry(subscription).or_default();
        if queue.iter().all(|it| it.0 != source.0) {
            queue.push_back(source);
        }
    }
}

impl<P: Host> Layer<'_, P> {
    /// Gives a job that has arrived a slot, and returns whether it has one. Otherwise it is gone.
    pub(super) fn hold_job(
        &mut self,
        subscription: u64,
        letter: &Letter,
        headers: &Headers,
        cx: &mut Cx<'_, P>,
    ) -> bool {
        let (source, has_slot) = (
            (letter.from, headers.is_private),
            self.has_slot(subscription),
        );
        let slots = &mut self.state.slots;
        if has_slot || slots.held.contains_key(&letter.number) {
            slots
                .held
                .insert(letter.number, (subscription, source, letter.id));
            return true;
        }
        self.remove_received(letter.number, cx);
        // One from before a restart is reported as lost when its publisher asks.
        if !letter.is_again {
            self.report(
                subscription,
                source,
                (letter.id, Outcome::Refused),
                false,
                cx,
            );
        }
        false
    }

    /// Reports the message with this number as done, if it is a job.
    pub(crate) fn finish_job(&mut self, number: u64, cx: &mut Cx<'_, P>) {
        let Some((subscription, source, id)) = self.state.slots.held.remove(&number) else {
            return;
        };
        self.state.slots.begun.remove(&number);
        let is_taken = self.offer_slot(subscription, source.0, cx);
        self.report(subscription, source, (id, Outcome::Done), !is_taken, cx);
    }

    /// Gives back the jobs of subscriptions that are closed, the youngest first.
    pub(super) fn release_jobs(&mut self, cx: &mut Cx<'_, P>) {
        let (own, slots) = (&self.state.own, &mut self.state.slots);
        slots
            .queues
            .retain(|subscription, _| own.is_open(*subscription));
        let released = slots.held.extract_if(.., |_, it| !own.is_open(it.0));
        for (number, (subscription, source, id)) in Vec::from_iter(released).into_iter().rev() {
            let is_begun = self.state.slots.begun.remove(&number);
            let outcome = if is_begun {
                Outcome::Lost
            } else {
                Outcome::Refused
            };
            self.remove_received(number, cx);
            self.report(subscription, source, (id, outcome), false, cx);
        }
    }

    pub(crate) fn on_jobs_control(&mut self, control: &Control, cx: &mut Cx<'_, P>) {
        if let Ok(report) = Report::decode(&control.body) {
            let is_private = control.path.is_some_and(|it| cx.config().is_private(it));
            self.on_report((control.from, is_private), &report, cx);
        }
    }

    pub(super) fn send_report(
        &mut self,
        to: Public,
        report: &Report,
        is_private: bool,
        cx: &mut Cx<'_, P>,
    ) {
        if to == self.mail.identity.key() {
            return self.on_report((to, false), report, cx);
        }
        let body = report.encode().into();
        self.with_mail(cx, |mail, cx| {
            mail.send_control(to, Channel::Jobs, body, is_private, cx);
            mail.search_if_silent(to, is_private, cx);
        });
    }

    fn on_report(&mut self, source: Source, report: &Report, cx: &mut Cx<'_, P>) {
        match report.is_poll {
            true => self.answer_poll(source, report, cx),
            false => self.on_job_report(source.0, report, cx),
        }
    }

    fn answer_poll(&mut self, source @ (from, _): Source, poll: &Report, cx: &mut Cx<'_, P>) {
        let (subscription, is_free) = (poll.subscription, self.has_slot(poll.subscription));
        let slots = &mut self.state.slots;
        if !is_free && !poll.is_free && self.state.own.is_open(subscription) {
            slots.enqueue(subscription, source);
        } else if let Some(queue) = slots.queues.get_mut(&subscription) {
            queue.retain(|it| it.0 != from);
        }
        // One that waits for an earlier message is in the inbox, and has no slot yet.
        let outcome = |id| match self.mail.is_unaccepted(from, id) {
            true => Outcome::Held,
            false => slots.outcome(from, id),
        };
        let jobs = poll.jobs.iter().rev();
        let answer = Report {
            subscription,
            is_poll: false,
            is_free,
            // The youngest first, so that only the oldest of those that are lost counts as failed.
            jobs: jobs.map(|(id, _)| (*id, outcome(*id))).collect(),
        };
        if is_free && poll.is_free {
            self.offer_slot(subscription, from, cx);
        }
        self.send_report(from, &answer, source.1, cx);
    }

    /// Offers a free slot to the next publisher. Returns whether that is another than `last`.
    fn offer_slot(&mut self, subscription: u64, last: Public, cx: &mut Cx<'_, P>) -> bool {
        let queue = self.state.slots.queues.get_mut(&subscription);
        let next = queue.and_then(VecDeque::pop_front);
        let Some((to, is_private)) = next.filter(|it| it.0 != last) else {
            return false;
        };
        let offer = Report {
            subscription,
            is_free: true,
            ..Report::default()
        };
        self.send_report(to, &offer, is_private, cx);
        true
    }

    fn report(
        &mut self,
        subscription: u64,
        source: Source,
        job: (Id, Outcome),
        is_free: bool,
        cx: &mut Cx<'_, P>,
    ) {
        let slots = &mut self.state.slots;
        if !is_free && self.state.own.is_open(subscription) {
            slots.enqueue(subscription, source);
        }
        if slots.outcomes.len() >= OUTCOMES {
            slots.outcomes.pop_front();
        }
        slots.outcomes.push_back((source.0, job.0, job.1));
        let report = Report {
            subscription,
            is_poll: false,
            is_free,
            jobs: vec![job],
        };
        self.send_report(source.0, &report, source.1, cx);
    }

    fn has_slot(&self, subscription: u64) -> bool {
        let (own, slots) = (&self.state.own, &self.state.slots);
        let held = slots
            .held
            .values()
            .filter(|it| it.0 == subscription)
            .count();
        let interest = own.get(subscription).map(|it| &it.interest);
        interest.is_some_and(|it| it.is_open && held < it.prefetch as usize)
    }
}

impl Report {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        put_varint_field(&mut out, 1, self.subscription);
        put_varint_field(&mut out, 2, self.is_poll.into());
        put_varint_field(&mut out, 3, self.is_free.into());
        for (id, outcome) in &self.jobs {
            put_bytes_field(&mut out, 4 + *outcome as u32, &id.0);
        }
        out
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        let (mut report, mut fields) = (Self::default(), FieldReader::new(bytes));
        while let Some((field, value)) = fields.next()? {
            match field {
                1 => report.subscription = value.varint()?,
                2 => report.is_poll = value.varint()? != 0,
                3 => report.is_free = value.varint()? != 0,
                4..8 if report.jobs.len() < MAX_PREFETCH as usize => {
                    let outcome = Outcome::ALL[field as usize - 4];
                    report.jobs.push((Id::read(value.bytes()?)?, outcome));
                }
                _ => {}
            }
        }
        Ok(report)
    }
}
