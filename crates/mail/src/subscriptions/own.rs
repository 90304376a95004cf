//! [`OwnSubscriptions`]: this peer's subscriptions. Durable ones are stored, to survive a restart.

use std::collections::BTreeMap;

use peerglass_core::wire::{FieldReader, WireError, put_bytes_field};
use peerglass_core::{Cx, Protocol, Saved, Time};

use super::report::MAX_PREFETCH;
use super::wire::{self, Interest, MAX_LIST, OVERHEAD};
use super::{Subscribe, TopicError, pattern};
use crate::interface::Tag;
use crate::sample::Sample;

/// The durable subscriptions, by id.
const ROW: &str = "subscription";
/// Marks a peer that has ever subscribed, whose contacts may therefore hold an outdated list.
const HAS_SUBSCRIBED: &str = "has-subscribed";

/// The subscriptions of this peer.
#[derive(Clone, Debug, Default)]
pub(super) struct OwnSubscriptions {
    entries: BTreeMap<u64, Entry>,
    /// The counter in the version of this peer's list. A restart sets it to the time in
    /// milliseconds, because a restored backup can repeat the edition of a run that it has lost.
    pub(super) changes: u64,
    /// Whether this peer has ever subscribed, in this run or an earlier one.
    pub(super) has_subscribed: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Entry {
    pub(super) interest: Interest,
    /// The name of a durable subscription. `None`: it is not durable.
    name: Option<String>,
    /// The tag of the request that opened the subscription, and whether `Reply::Subscribed` has
    /// been sent for it.
    pub(super) reader: Option<(Tag, bool)>,
    /// See [`Subscribe::keep_rejected`]. Each reader chooses anew, so it is not saved.
    pub(super) keeps_rejected: bool,
}

impl OwnSubscriptions {
    pub(super) fn restore(saved: &Saved, now: Time) -> Self {
        let entry = |(id, row)| Some((id, Entry::restore(row).ok()?));
        Self {
            entries: saved.row(ROW).filter_map(entry).collect(),
            changes: now.since(Time::ZERO).as_millis() as u64,
            has_subscribed: saved.get(HAS_SUBSCRIBED).is_some(),
        }
    }

    pub(super) fn interests(&self) -> impl Iterator<Item = &Interest> {
        self.entries.values().map(|it| &it.interest)
    }

    /// `backlog` returns the number of a subscription's messages that are not accepted.
    pub(super) fn sample(&self, backlog: impl Fn(u64) -> usize, samples: &mut Vec<Sample>) {
        let help = "Whether a durable subscription is open";
        let mut backlogs = BTreeMap::new();
        for (id, entry) in &self.entries {
            let sample = Sample::gauge("subscription_open", help, entry.interest.is_open.into());
            samples.extend(entry.name.as_ref().map(|it| sample.with("durable", it)));
            let labels = (
                &entry.interest.pattern,
                entry.name.as_deref().unwrap_or_default(),
            );
            *backlogs.entry(labels).or_insert(0) += backlog(*id);
        }
        let help = "Publications that a subscription has not accepted";
        for ((pattern, name), count) in backlogs {
            let sample = Sample::gauge("subscription_backlog", help, count as f64);
            samples.push(sample.with("pattern", pattern).with("durable", name));
        }
    }

    pub(super) fn is_open(&self, id: u64) -> bool {
        self.get(id).is_some_and(|it| it.interest.is_open)
    }

    /// Returns the readers that take jobs.
    pub(super) fn workers(&self) -> impl Iterator<Item = Tag> {
        let workers = self.entries.values().filter(|it| it.interest.prefetch > 0);
        workers.filter_map(|it| Some(it.reader?.0))
    }

    /// Returns the subscriptions that the application is reading, except those of workers.
    pub(super) fn being_read(&self) -> impl Iterator<Item = &Interest> {
        let read = (self.entries.values()).filter(|it| matches!(it.reader, Some((_, true))));
        read.map(|it| &it.interest).filter(|it| it.prefetch == 0)
    }

    /// Opens a subscription for the reader `tag`.
    pub(super) fn open<P: Protocol>(
        &mut self,
        tag: Tag,
        options: Subscribe,
        cx: &mut Cx<'_, P>,
    ) -> Result<(), TopicError> {
        let prefetch = check_prefetch(&options)?;
        let keeps_rejected = options.keeps_rejected;
        let mut entry = self.entry_for(options, cx.rng().bits())?;
        entry.keeps_rejected = keeps_rejected;
        (entry.interest.prefetch, entry.interest.takes_transient) = (prefetch, true);
        entry.interest.reports_begun = prefetch > 0;
        entry.interest.reports_backlog = true;
        entry.save(cx);
        (entry.reader, entry.interest.is_open) = (Some((tag, false)), true);
        self.entries.insert(entry.interest.id, entry);
        if !core::mem::replace(&mut self.has_subscribed, true) {
            cx.save(HAS_SUBSCRIBED, [1]);
        }
        Ok(())
    }

    /// Records that `Reply::Subscribed` is being sent to a reader, and returns the reader's
    /// interest. `None`: its subscription has ended.
    pub(super) fn confirm(&mut self, tag: Tag) -> Option<&Interest> {
        let mut entries = self.entries.values_mut();
        let entry = entries.find(|it| it.reader == Some((tag, false)))?;
        entry.reader = Some((tag, true));
        Some(&entry.interest)
    }

    /// Closes the subscriptions of some readers, and returns the ids of those that are not durable.
    /// `None`: nothing was closed.
    pub(super) fn close(&mut self, is_closing: impl Fn(Tag) -> bool) -> Option<Vec<u64>> {
        let mut ended = Vec::new();
        let mut has_changed = false;
        for (id, entry) in &mut self.entries {
            if entry.reader.take_if(|it| is_closing(it.0)).is_some() {
                (entry.interest.is_open, has_changed) = (false, true);
                ended.extend(entry.name.is_none().then_some(*id));
            }
        }
        has_changed.then_some(ended)
    }

    pub(super) fn remove(&mut self, id: u64) {
        self.entries.remove(&id);
    }

    pub(super) fn get(&self, id: u64) -> Option<&Entry> {
        self.entries.get(&id)
    }

    pub(super) fn named(&self, name: &str) -> Option<&Entry> {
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
            ..Interest::default()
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
            ..Entry::default()
        })
    }
}

fn check_prefetch(options: &Subscribe) -> Result<u32, TopicError> {
    let why = match options.prefetch {
        Some(_) if options.queue.is_none() || options.durable.is_none() => {
            "`prefetch` is for the workers of a queue: pass `queue` and `durable` too".to_owned()
        }
        Some(jobs) if !(1..=MAX_PREFETCH).contains(&jobs) => {
            format!("`prefetch` is {jobs}: pass 1 to {MAX_PREFETCH}")
        }
        None if options.keeps_rejected => {
            "`keep_rejected` is for the workers of a queue: pass `prefetch` too".to_owned()
        }
        prefetch => return Ok(prefetch.unwrap_or_default()),
    };
    Err(TopicError::invalid(why))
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
        } else if self.interest.prefetch > 0 && options.prefetch.is_none() {
            "takes jobs from a work queue: pass `prefetch`, or `unsubscribe` first".to_owned()
        } else {
            return Ok(());
        };
        let why = format!("the durable subscription {name:?} {why}");
        Err(TopicError::invalid(why))
    }

    fn save<P: Protocol>(&self, cx: &mut Cx<'_, P>) {
        if let Some(name) = &self.name {
            let mut out = Vec::new();
            put_bytes_field(&mut out, 1, &self.interest.encode());
            put_bytes_field(&mut out, 2, name.as_bytes());
            cx.save((ROW, self.interest.id), out);
        }
    }

    pub(super) fn unsave<P: Protocol>(&self, cx: &mut Cx<'_, P>) {
        cx.unsave((ROW, self.interest.id));
    }

    fn restore(row: &[u8]) -> Result<Self, WireError> {
        let mut entry = Self::default();
        let mut fields = FieldReader::new(row);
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
