//! This peer's subscriptions, and the copies that arrive for them.
//!
//! Copies stay in the inbox until they are accepted, so a closed durable subscription needs no
//! queue of its own.

use std::collections::BTreeMap;

use peerglass_core::wire::{FieldReader, WireError, put_bytes_field};
use peerglass_core::{Cx, Saved};

use super::wire::{self, Interest, MAX_LIST, OVERHEAD};
use super::{Reply, Subscribe, TopicError, pattern, reply};
use crate::endpoint::{Endpoint, Headers, Tag};
use crate::sample::Sample;
use crate::talk::{Command, Letter};

/// The durable subscriptions, by id.
const ROW: &str = "subscription";
/// Marks a peer that has ever subscribed, whose contacts may therefore hold an outdated list.
const HAS_SUBSCRIBED: &str = "has-subscribed";

/// The subscriptions of this peer.
#[derive(Clone, Debug, Default)]
pub(super) struct Own {
    entries: BTreeMap<u64, Entry>,
    pub(super) changes: u64,
    pub(super) has_subscribed: bool,
}

#[derive(Clone, Debug, Default)]
struct Entry {
    interest: Interest,
    name: Option<String>,
    /// The request that has opened it, and whether that has had its first reply.
    reader: Option<(Tag, bool)>,
}

impl Own {
    pub(super) fn restore(saved: &Saved) -> Self {
        let entry = |(id, row)| Some((id, Entry::restore(row).ok()?));
        Self {
            entries: saved.row(ROW).filter_map(entry).collect(),
            changes: 0,
            has_subscribed: saved.get(HAS_SUBSCRIBED).is_some(),
        }
    }

    pub(super) fn interests(&self) -> impl Iterator<Item = &Interest> {
        self.entries.values().map(|it| &it.interest)
    }

    pub(super) fn sample(&self, samples: &mut Vec<Sample>) {
        let help = "Whether a durable subscription is open";
        for entry in self.entries.values() {
            let sample = Sample::gauge("subscription_open", help, entry.interest.is_open.into());
            samples.extend(entry.name.as_ref().map(|it| sample.with("durable", it)));
        }
    }

    fn named(&self, name: &str) -> Option<&Entry> {
        let mut entries = self.entries.values();
        entries.find(|it| it.name.as_deref() == Some(name))
    }

    /// Returns the durable subscription that `options` resume, or a new one with `id`.
    fn entry_for(&self, options: Subscribe, id: u64) -> Result<Entry, TopicError> {
        pattern::check_pattern(&options.pattern)?;
        if let Some(queue) = &options.queue {
            pattern::check_length("name of the queue group", queue)?;
        }
        if let Some(name) = &options.durable {
            pattern::check_length("name of the durable subscription", name)?;
            if let Some(entry) = self.named(name) {
                return entry.check_resume(name, &options).map(|()| entry.clone());
            }
        }
        let interest = Interest {
            id,
            pattern: options.pattern,
            queue: options.queue,
            is_durable: options.durable.is_some(),
            is_open: false,
        };
        if wire::size(self.interests().chain([&interest])) > MAX_LIST {
            let why = format!(
                "this peer's subscriptions would exceed {MAX_LIST} bytes, counting the pattern, \
                 the group and {OVERHEAD} for each: end some, or combine them with wildcards"
            );
            return Err(TopicError::full(why, None));
        }
        Ok(Entry {
            interest,
            name: options.durable,
            reader: None,
        })
    }
}

impl Endpoint {
    pub(super) fn subscribe(
        &mut self,
        tag: Tag,
        options: Subscribe,
        cx: &mut Cx<'_, Self>,
    ) -> Result<(), TopicError> {
        let own = &mut self.subscriptions.own;
        let mut entry = own.entry_for(options, cx.rng().bits())?;
        entry.save(cx);
        (entry.reader, entry.interest.is_open) = (Some((tag, false)), true);
        own.entries.insert(entry.interest.id, entry);
        if !core::mem::replace(&mut own.has_subscribed, true) {
            cx.save(HAS_SUBSCRIBED, [1]);
        }
        self.list_changed(cx);
        Ok(())
    }

    /// Confirms a subscription to its reader, and passes on the copies that are in the inbox.
    pub(super) fn start_reading(&mut self, tag: Tag, cx: &mut Cx<'_, Self>) {
        let mut entries = self.subscriptions.own.entries.values_mut();
        let Some(entry) = entries.find(|it| it.reader == Some((tag, false))) else {
            let why = "the subscription was ended while it was being opened: subscribe again";
            let why = TopicError::invalid(why.to_owned());
            return reply(tag, Reply::Subscribed(Err(why)), cx);
        };
        entry.reader = Some((tag, true));
        let is_durable = entry.interest.is_durable;
        let accepts = !is_durable || cx.config().accepts_at_once;
        reply(tag, Reply::Subscribed(Ok(accepts)), cx);
        for (letter, headers) in self.mail.received_copies(entry.interest.id, is_durable) {
            reply(tag, Reply::Message(letter, headers), cx);
        }
    }

    pub(super) fn take_copy(&mut self, letter: Letter, headers: Headers, cx: &mut Cx<'_, Self>) {
        let entries = &self.subscriptions.own.entries;
        let entry = headers.subscription.and_then(|id| entries.get(&id));
        let entry = entry.filter(|it| pattern::matches(&it.interest.pattern, &letter.topic));
        match entry.map(|it| it.reader) {
            Some(Some((tag, true))) => reply(tag, Reply::Message(letter, headers), cx),
            Some(_) => {}
            None => self.discard_copy(letter.number, cx),
        }
    }

    /// Closes the subscriptions of some readers, which ends those that are not durable.
    pub(crate) fn close_subscriptions(
        &mut self,
        is_closing: impl Fn(Tag) -> bool,
        cx: &mut Cx<'_, Self>,
    ) {
        let (mut ended, mut has_changed) = (Vec::new(), false);
        for (id, entry) in &mut self.subscriptions.own.entries {
            if entry.reader.take_if(|it| is_closing(it.0)).is_some() {
                (entry.interest.is_open, has_changed) = (false, true);
                ended.extend(entry.name.is_none().then_some(*id));
            }
        }
        for id in ended {
            self.end_subscription(id, cx);
        }
        if has_changed {
            self.list_changed(cx);
        }
    }

    pub(super) fn unsubscribe(&mut self, name: &str, cx: &mut Cx<'_, Self>) -> bool {
        let Some(entry) = self.subscriptions.own.named(name) else {
            return false;
        };
        if let Some((tag, true)) = entry.reader {
            reply(tag, Reply::Ended, cx);
        }
        let id = entry.interest.id;
        cx.unsave((ROW, id));
        self.end_subscription(id, cx);
        self.list_changed(cx);
        true
    }

    fn end_subscription(&mut self, id: u64, cx: &mut Cx<'_, Self>) {
        self.subscriptions.own.entries.remove(&id);
        for (letter, _) in self.mail.received_copies(id, false) {
            self.discard_copy(letter.number, cx);
        }
    }

    fn discard_copy(&mut self, number: u64, cx: &mut Cx<'_, Self>) {
        self.subscriptions.note_missed("unsubscribed", cx);
        self.with_mail(cx, |mail, cx| {
            mail.execute(Command::Accept(number), Headers::default(), cx);
        });
    }

    fn list_changed(&mut self, cx: &mut Cx<'_, Self>) {
        self.subscriptions.own.changes += 1;
        self.review_links(cx);
    }
}

impl Entry {
    fn check_resume(&self, name: &str, options: &Subscribe) -> Result<(), TopicError> {
        let Interest { pattern, queue, .. } = &self.interest;
        let why = if self.reader.is_some() {
            "is already open: close it first, or choose another name".to_owned()
        } else if (pattern, queue) != (&options.pattern, &options.queue) {
            let group = queue.as_ref().map(|it| format!("the queue group {it:?}"));
            let group = group.as_deref().unwrap_or("no queue group");
            format!("has the pattern {pattern:?} and {group}: use these, or `unsubscribe` first")
        } else {
            return Ok(());
        };
        let why = format!("the durable subscription {name:?} {why}");
        Err(TopicError::invalid(why))
    }

    fn save(&self, cx: &mut Cx<'_, Endpoint>) {
        if let Some(name) = &self.name {
            let mut out = Vec::new();
            put_bytes_field(&mut out, 1, &self.interest.encode());
            put_bytes_field(&mut out, 2, name.as_bytes());
            cx.save((ROW, self.interest.id), out);
        }
    }

    fn restore(row: &[u8]) -> Result<Self, WireError> {
        let (mut entry, mut fields) = (Self::default(), FieldReader::new(row));
        while let Some((field, value)) = fields.next()? {
            match field {
                1 => entry.interest = Interest::decode(value.bytes()?)?,
                2 => entry.name = Some(wire::text(value.bytes()?)?),
                _ => {}
            }
        }
        Ok(entry)
    }
}
