//! [`Held`]: the stored group messages that wait for an invitation. `groups/holding.rs` decides
//! which messages wait.

use std::collections::BTreeMap;

use peerglass_core::{Cx, Protocol, Saved, Time};

use crate::history::CLOCK;
use crate::message::Message;
use crate::people::Who;

/// The name under which held messages are saved.
const ROW: &str = "held";

/// The held messages, by their key for duplicate detection.
#[derive(Clone, Debug)]
pub(crate) struct Held(BTreeMap<u64, Early>);

#[derive(Clone, Debug)]
struct Early {
    author: Who,
    /// The expiry time, in Unix seconds.
    until: u64,
    /// Orders the held messages by their arrival.
    place: u64,
    message: Message,
}

impl Early {
    fn save(&self) -> Vec<u8> {
        let header = format!("{} {} {}\n", self.until, self.place, self.author);
        [header.into_bytes(), self.message.encode()].concat()
    }

    fn restore(value: &[u8]) -> Option<Self> {
        let (header, message) = str::from_utf8(value).ok()?.split_once('\n')?;
        let mut fields = header.splitn(3, ' ');
        Some(Self {
            until: fields.next()?.parse().ok()?,
            place: fields.next()?.parse().ok()?,
            author: Who::parse(fields.next()?)?,
            message: Message::parse(message.as_bytes()).ok()?.0,
        })
    }
}

impl Held {
    pub(crate) fn restore(saved: &Saved) -> Self {
        let rows = saved.row(ROW);
        Self(
            rows.filter_map(|(key, value)| Some((key, Early::restore(value)?)))
                .collect(),
        )
    }

    /// Discards the messages that their authors have given up.
    pub(crate) fn expire(&mut self, cx: &mut Cx<'_, impl Protocol>) {
        let now = cx.now().as_secs();
        for (key, _) in self.0.extract_if(.., |_, early| early.until < now) {
            cx.unsave((ROW, key));
        }
    }

    /// Stores a message, unless `limit` messages are stored. Returns whether it is stored now.
    pub(crate) fn insert(
        &mut self,
        key: u64,
        (author, message): (&Who, &Message),
        until: Time,
        limit: usize,
        cx: &mut Cx<'_, impl Protocol>,
    ) -> bool {
        if !self.0.contains_key(&key) && self.0.len() < limit {
            let early = Early {
                author: author.clone(),
                until: until.as_secs(),
                place: self.0.values().map(|it| it.place + 1).max().unwrap_or(0),
                message: message.clone(),
            };
            cx.save((ROW, key), early.save());
            self.0.insert(key, early);
        }
        self.0.contains_key(&key)
    }

    /// Removes the admitted messages, and returns them in causal order, each with its author.
    pub(crate) fn take(
        &mut self,
        is_admitted: impl Fn(&Who, &Message) -> bool,
        cx: &mut Cx<'_, impl Protocol>,
    ) -> Vec<(Who, Message)> {
        self.expire(cx);
        let mut taken = Vec::new();
        for (key, early) in self
            .0
            .extract_if(.., |_, it| is_admitted(&it.author, &it.message))
        {
            cx.unsave((ROW, key));
            taken.push(early);
        }
        taken.sort_by_key(|early| (early.message.lines.number(CLOCK), early.place));
        taken
            .into_iter()
            .map(|it| (it.author, it.message))
            .collect()
    }
}
