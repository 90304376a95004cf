//! `History`: the persistent log of all messages and actions, with their delivery states.
//!
//! An incoming message is stored before it is acknowledged, so "delivered" at the sender means that
//! it is on this disk. An outgoing message is stored before it is sent.

mod order;

use std::collections::BTreeMap;

use peerglass_core::Saved;

use crate::lines::{Lines, Style};
use crate::people::{People, Who};

pub(crate) use order::CLOCK;

/// The kind of a history entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum What {
    /// A direct message.
    Dm,
    /// A post to all present peers, or to all followers.
    Post,
    /// A group message.
    Group,
    /// An action, such as a follow, a like, a game or a file transfer.
    Deed,
}

impl What {
    const ALL: [Self; 4] = [What::Dm, What::Post, What::Group, What::Deed];

    /// Returns the lowercase name of the variant.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            What::Dm => "dm",
            What::Post => "post",
            What::Group => "group",
            What::Deed => "deed",
        }
    }
}

/// The delivery state of a message for one recipient.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Delivery {
    /// The message is queued until the recipient is reachable.
    Waiting,
    /// The message was sent and is not yet acknowledged.
    Sent,
    /// The message was sent, but the recipient's program did not acknowledge it.
    Unconfirmed,
    /// The message timed out, expired or was refused. It is not retransmitted.
    Failed,
    /// The recipient's program has the message, but may not have stored it.
    Received,
    /// The message is on the recipient's disk.
    Delivered,
}

impl Delivery {
    const ALL: [Self; 6] = [
        Delivery::Waiting,
        Delivery::Sent,
        Delivery::Unconfirmed,
        Delivery::Failed,
        Delivery::Received,
        Delivery::Delivered,
    ];

    /// Returns the lowercase name of the variant.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Delivery::Waiting => "waiting",
            Delivery::Sent => "sent",
            Delivery::Unconfirmed => "unconfirmed",
            Delivery::Failed => "failed",
            Delivery::Received => "received",
            Delivery::Delivered => "delivered",
        }
    }
}

/// A message or action in the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The sequence number. Numbers start at 1 and are never reused.
    pub number: u64,
    /// The creation time, in Unix seconds by this peer's clock. A message that was queued for this
    /// peer can be older than the entries before it.
    pub at: u64,
    /// The kind of entry.
    pub what: What,
    /// The author, or `None` for this peer.
    pub from: Option<Who>,
    /// The author's label at the time. In this peer's own entries, the labels of the recipients.
    pub name: String,
    /// The id of the group, if any.
    pub group: Option<String>,
    /// The message text, or a description of the action.
    pub text: String,
    /// The message id on the wire.
    pub id: String,
    /// The author's timestamp, verbatim. Likes identify a post by it.
    pub stamp: String,
    /// `true` if the message was encrypted (*sealed*).
    pub is_sealed: bool,
    /// The delivery state for each recipient.
    pub to: BTreeMap<Who, Delivery>,
}

impl Entry {
    fn save(&self, clock: Option<&u64>) -> Vec<u8> {
        let from = self.from.as_ref().map(Who::to_string).unwrap_or_default();
        let mut lines = Lines::new()
            .with("WHAT", self.what.word())
            .with("AT", self.at)
            .with("FROM", from)
            .with("NAME", &self.name)
            .with("TEXT", &self.text)
            .with("ID", &self.id)
            .with("STAMP", &self.stamp)
            .with("SEALED", u8::from(self.is_sealed));
        if let Some(group) = &self.group {
            lines.set("GROUP", group);
        }
        if let Some(clock) = clock {
            lines.set(CLOCK, clock);
        }
        if !self.to.is_empty() {
            let to: Vec<String> = self
                .to
                .iter()
                .map(|(who, delivery)| format!("{} {who}", delivery.word()))
                .collect();
            lines.set("TO", to.join(" "));
        }
        lines.encode(Style::Spaced)
    }

    fn restore(number: u64, lines: &Lines) -> Option<Self> {
        let text = |key| lines.get(key).unwrap_or_default().to_owned();
        let words: Vec<&str> = lines.get("TO").unwrap_or_default().split(' ').collect();
        let to = words.as_chunks().0.iter().filter_map(|&[word, who]| {
            let delivery = Delivery::ALL.into_iter().find(|one| one.word() == word);
            Some((Who::parse(who)?, delivery?))
        });
        Some(Self {
            number,
            at: lines.number("AT")?,
            what: What::ALL
                .into_iter()
                .find(|what| Some(what.word()) == lines.get("WHAT"))?,
            from: match lines.get("FROM")? {
                "" => None,
                who => Some(Who::parse(who)?),
            },
            name: text("NAME"),
            group: lines.get("GROUP").map(str::to_owned),
            text: text("TEXT"),
            id: text("ID"),
            stamp: text("STAMP"),
            is_sealed: lines.number("SEALED") == Some(1),
            to: to.collect(),
        })
    }
}

/// A bounded log of entries. The oldest are evicted first.
#[derive(Clone, Debug)]
pub(crate) struct History {
    entries: BTreeMap<u64, Entry>,
    /// The logical timestamps of the entries of groups, by entry number.
    clocks: BTreeMap<u64, u64>,
    /// The highest entry number that has been used.
    last: u64,
    /// The number of the last entry that was shown to the user.
    shown: u64,
}

/// A storage update: an entry number and its new value, or `None` to delete it.
pub(crate) type Change = (u64, Option<Vec<u8>>);

impl History {
    /// The name under which entries are saved.
    pub(crate) const ROW: &'static str = "entry";
    /// The name under which the number of the last shown entry is saved.
    pub(crate) const SHOWN: &'static str = "shown";

    pub(crate) fn restore(saved: &Saved) -> Self {
        let mut entries = BTreeMap::new();
        let mut clocks = BTreeMap::new();
        for (number, value) in saved.row(Self::ROW) {
            if let Ok((lines, ..)) = Lines::parse(value)
                && let Some(entry) = Entry::restore(number, &lines)
            {
                entries.insert(number, entry);
                clocks.extend(lines.number(CLOCK).map(|clock| (number, clock)));
            }
        }
        // Unreadable entries count too, so that their numbers are not reused.
        let last = saved.row(Self::ROW).map(|(number, _)| number).max();
        let shown = saved.get(Self::SHOWN).and_then(|it| it.try_into().ok());
        Self {
            entries,
            clocks,
            last: last.unwrap_or_default(),
            shown: shown.map_or(0, u64::from_be_bytes),
        }
    }

    /// Numbers and appends an entry. Returns it with the storage updates to apply.
    /// `clock` is the logical timestamp that the author of a group's entry gave it.
    pub(crate) fn add(
        &mut self,
        mut entry: Entry,
        clock: Option<u64>,
        limit: usize,
    ) -> (Entry, Vec<Change>) {
        self.last += 1;
        entry.number = self.last;
        if let Some(group) = &entry.group {
            let clock = clock.unwrap_or_else(|| self.estimate_clock(group, &entry));
            self.clocks.insert(self.last, clock);
        }
        let mut changes = vec![(self.last, Some(entry.save(self.clocks.get(&self.last))))];
        self.entries.insert(self.last, entry.clone());
        while self.entries.len() > limit.max(1) {
            if let Some((number, _)) = self.entries.pop_first() {
                self.clocks.remove(&number);
                changes.push((number, None));
            }
        }
        (entry, changes)
    }

    pub(crate) fn get(&self, number: u64) -> Option<&Entry> {
        self.entries.get(&number)
    }

    /// Sets an entry's delivery state for `who`. Returns `None` if nothing changed.
    pub(crate) fn mark(&mut self, number: u64, who: &Who, to: Delivery) -> Option<Change> {
        let entry = self.entries.get_mut(&number)?;
        let before = entry.to.get_mut(who)?;
        if *before == to {
            return None;
        }
        *before = to;
        Some((number, Some(entry.save(self.clocks.get(&number)))))
    }

    /// Replaces the recipient `old` of an entry with `new`, in the waiting state.
    pub(crate) fn readdress(&mut self, number: u64, old: &Who, new: &Who) -> Option<Change> {
        let entry = self.entries.get_mut(&number)?;
        entry.to.remove(old)?;
        entry.to.insert(new.clone(), Delivery::Waiting);
        Some((number, Some(entry.save(self.clocks.get(&number)))))
    }

    /// Returns all entries, newest first.
    pub(crate) fn latest(&self) -> impl Iterator<Item = &Entry> {
        self.entries.values().rev()
    }

    /// Returns the latest `limit` entries that match the peer or group and the word, oldest first.
    pub(crate) fn search(
        &self,
        people: &People,
        with: Option<&str>,
        word: Option<&str>,
        limit: usize,
    ) -> Vec<Entry> {
        let users = with.map(|with| people.matching(with));
        let is_with = |entry: &&Entry| {
            let Some(users) = &users else { return true };
            let in_group = entry.group.as_deref() == with;
            let is_theirs = users.iter().any(|&who| {
                entry.from.as_ref() == Some(who)
                    || entry.what == What::Dm && entry.to.contains_key(who)
            });
            in_group || is_theirs
        };
        let word = word.map(str::to_lowercase);
        let has_word = |entry: &&Entry| {
            let has = |word: &String| entry.text.to_lowercase().contains(word);
            word.as_ref().is_none_or(has)
        };
        let found = self
            .latest_in_causal_order()
            .filter(is_with)
            .filter(has_word);
        let mut found: Vec<Entry> = found.take(limit).cloned().collect();
        found.reverse();
        found
    }

    /// Marks the entries up to `number` as shown. Returns whether that is a change.
    pub(crate) fn mark_shown(&mut self, number: u64) -> bool {
        let is_later = number > self.shown;
        self.shown = self.shown.max(number);
        is_later
    }

    /// Returns the entries of other peers that were not shown, in order.
    pub(crate) fn unshown(&self) -> impl Iterator<Item = &Entry> {
        let later = self.entries.range(self.shown.saturating_add(1)..);
        later.map(|(_, entry)| entry).filter(|it| it.from.is_some())
    }
}
