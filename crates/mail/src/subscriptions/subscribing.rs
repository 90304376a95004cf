//! Opening and closing this peer's subscriptions, and the copies that arrive for them.
//!
//! Copies stay in the inbox until they are accepted, so a closed durable subscription needs no
//! queue of its own.

use peerglass_core::Cx;

use super::drops::DropReason;
use super::{Host, Layer, Reply, Subscribe, TopicError, pattern, reply};
use crate::headers::Headers;
use crate::interface::{Command, Letter, Tag};

impl<P: Host> Layer<'_, P> {
    pub(super) fn subscribe(
        &mut self,
        tag: Tag,
        options: Subscribe,
        cx: &mut Cx<'_, P>,
    ) -> Result<(), TopicError> {
        self.state.own.open(tag, options, cx)?;
        self.list_changed(cx);
        Ok(())
    }

    /// Confirms a subscription to its reader, and passes on the copies that are in the inbox.
    pub(super) fn start_reading(&mut self, tag: Tag, cx: &mut Cx<'_, P>) {
        let Some(interest) = self.state.own.confirm(tag) else {
            let why = "the subscription was ended while it was being opened: subscribe again";
            let why = TopicError::invalid(why.to_owned());
            return reply(tag, Reply::Subscribed(Err(why)), cx);
        };
        let is_durable = interest.is_durable;
        let accepts = !is_durable || cx.config().accepts_at_once;
        reply(tag, Reply::Subscribed(Ok(accepts)), cx);
        for (letter, headers) in self.mail.received_copies(interest.id, is_durable) {
            self.pass_on(tag, letter, headers, cx);
        }
    }

    pub(super) fn on_copy(&mut self, letter: Letter, headers: Headers, cx: &mut Cx<'_, P>) {
        let own = &self.state.own;
        let entry = headers.subscription.and_then(|id| own.get(id));
        if entry.is_none() && headers.is_job() {
            // The job is not lost, because its publisher gives it to another worker.
            return self.remove_received(letter.number, cx);
        }
        let entry = entry.filter(|it| pattern::matches(&it.interest.pattern, &letter.topic));
        let Some((id, reader)) = entry.map(|it| (it.interest.id, it.reader)) else {
            return self.discard_copy(&letter, cx);
        };
        if headers.is_job() && !self.hold_job(id, &letter, &headers, cx) {
            return;
        }
        self.state.received += u64::from(!letter.is_again);
        if let Some((tag, true)) = reader {
            self.pass_on(tag, letter, headers, cx);
        }
    }

    /// Closes the subscriptions of some readers, which ends those that are not durable.
    pub(crate) fn close_subscriptions(
        &mut self,
        is_closing: impl Fn(Tag) -> bool,
        cx: &mut Cx<'_, P>,
    ) {
        // Unread jobs return to their publishers, so stop the closing workers from reading them
        // later.
        for tag in self.state.own.workers().filter(|it| is_closing(*it)) {
            reply(tag, Reply::Ended, cx);
        }
        let Some(ended) = self.state.own.close(is_closing) else {
            return;
        };
        for id in ended {
            self.end_subscription(id, cx);
        }
        self.list_changed(cx);
    }

    pub(super) fn unsubscribe(&mut self, name: &str, cx: &mut Cx<'_, P>) -> bool {
        let Some(entry) = self.state.own.named(name) else {
            return false;
        };
        if let Some((tag, true)) = entry.reader {
            reply(tag, Reply::Ended, cx);
        }
        let id = entry.interest.id;
        entry.unsave(cx);
        self.end_subscription(id, cx);
        self.list_changed(cx);
        true
    }

    fn end_subscription(&mut self, id: u64, cx: &mut Cx<'_, P>) {
        self.state.own.remove(id);
        // The subscription's jobs are not lost, because their publishers give them to another
        // member.
        self.release_jobs(cx);
        for (letter, _) in self.mail.received_copies(id, false) {
            self.discard_copy(&letter, cx);
        }
    }

    fn discard_copy(&mut self, letter: &Letter, cx: &mut Cx<'_, P>) {
        self.state
            .note_dropped(DropReason::Unsubscribed, &letter.topic, 1, cx);
        self.remove_received(letter.number, cx);
    }

    /// Removes a message from the inbox, without counting or reporting it.
    pub(super) fn remove_received(&mut self, number: u64, cx: &mut Cx<'_, P>) {
        self.with_mail(cx, |mail, cx| {
            mail.execute(Command::Accept(number), Headers::default(), cx);
        });
    }

    fn list_changed(&mut self, cx: &mut Cx<'_, P>) {
        self.state.own.changes += 1;
        self.release_jobs(cx);
        self.close_streams(cx);
        self.maintain_exchanges(cx);
        self.poll_workers(cx);
    }

    fn pass_on(&self, tag: Tag, mut letter: Letter, mut headers: Headers, cx: &mut Cx<'_, P>) {
        if let Some(deliveries) = headers.deliveries {
            letter.is_again = deliveries > 0 || headers.rejections > 0;
            headers.id = headers.job.or(headers.id);
        }
        headers.body = self.mail.received_body(letter.number);
        reply(tag, Reply::Message(letter, headers), cx);
    }
}
