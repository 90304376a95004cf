//! [`Saved`]: persistent state, a small key-value map of bytes that the driver keeps on disk.
//!
//! A crash loses memory but not the disk. A protocol that makes a promise (a vote, a log entry)
//! must remember it after a crash, so it saves it first:
//!
//! ```text
//!   handler ──save("vote", …)──▶ disk ──done──▶ messages, timers, events of the same handler
//!                                 │
//!   crash, restart                └──▶ Protocol::restore(saved): a new peer that knows only this
//! ```
//!
//! The saves of one handler call are written atomically, before the call's other effects are
//! applied. No peer therefore learns of a promise that a crash can undo, and no restart finds a
//! partial update.
//!
//! Values are bytes so that both drivers treat them alike: state that cannot be restored on a real
//! node cannot be restored in the simulator either.

use std::borrow::Cow;
use std::collections::BTreeMap;

/// Under what something is saved: words, and a number for things that come in rows.
///
/// ```
/// use peerglass_core::Name;
///
/// let (vote, entry): (Name, Name) = ("vote".into(), ("log", 7).into());
/// assert_eq!(entry.to_string(), "log 7");
/// assert_eq!(vote.under("raft").to_string(), "raft/vote 0");
/// ```
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Name {
    /// In words.
    pub words: Cow<'static, str>,
    /// Which of a row: 0 where there is only one.
    pub number: u64,
}

impl Name {
    /// The same name within a part of its own, for protocols made of several.
    #[must_use]
    pub fn under(self, part: &str) -> Self {
        Self {
            words: format!("{part}/{}", self.words).into(),
            number: self.number,
        }
    }
}

impl From<&'static str> for Name {
    fn from(words: &'static str) -> Self {
        (words, 0).into()
    }
}

impl From<(&'static str, u64)> for Name {
    fn from((words, number): (&'static str, u64)) -> Self {
        Self {
            words: words.into(),
            number,
        }
    }
}

impl core::fmt::Display for Name {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "{} {}", self.words, self.number)
    }
}

/// One change of what is saved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Save {
    /// Under what.
    pub name: Name,
    /// What stands there from now on. `None`: nothing.
    pub value: Option<Vec<u8>>,
}

impl Save {
    /// The same change within a part of its own ([`Name::under`]).
    #[must_use]
    pub fn under(self, part: &str) -> Self {
        Self {
            name: self.name.under(part),
            ..self
        }
    }
}

/// All that a peer has saved, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Saved {
    entries: BTreeMap<Name, Vec<u8>>,
}

impl Saved {
    /// Nothing yet.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            entries: BTreeMap::new(),
        }
    }

    /// What stands under `name`.
    #[must_use]
    pub fn get(&self, name: impl Into<Name>) -> Option<&[u8]> {
        self.entries.get(&name.into()).map(Vec::as_slice)
    }

    /// All numbers of one name, in order.
    pub fn row(&self, words: &'static str) -> impl Iterator<Item = (u64, &[u8])> {
        self.entries
            .range(Name::from((words, 0))..=Name::from((words, u64::MAX)))
            .map(|(name, value)| (name.number, value.as_slice()))
    }

    /// What was saved [under](Name::under) `part`, with the names it had before.
    #[must_use]
    pub fn part(&self, part: &str) -> Self {
        let own = |name: &Name| {
            let words = name.words.strip_prefix(part)?.strip_prefix('/')?;
            Some(Name {
                words: words.to_owned().into(),
                number: name.number,
            })
        };
        let entries = self
            .entries
            .iter()
            .filter_map(|(name, value)| Some((own(name)?, value.clone())))
            .collect();
        Self { entries }
    }

    /// Makes one change, and gives the one that would undo it.
    pub fn change(&mut self, Save { name, value }: Save) -> Save {
        let before = match value {
            Some(value) => self.entries.insert(name.clone(), value),
            None => self.entries.remove(&name),
        };
        Save {
            name,
            value: before,
        }
    }

    /// Every name with what stands there, in order.
    pub fn iter(&self) -> impl Iterator<Item = (&Name, &[u8])> {
        self.entries
            .iter()
            .map(|(name, value)| (name, value.as_slice()))
    }

    /// Whether nothing is saved.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn save(name: impl Into<Name>, value: &[u8]) -> Save {
        Save {
            name: name.into(),
            value: Some(value.to_vec()),
        }
    }

    #[test]
    fn a_row_is_read_in_the_order_of_its_numbers_and_without_its_neighbours() {
        let mut saved = Saved::new();
        for number in [300, 2, 10] {
            saved.change(save(("log", number), &[1]));
        }
        saved.change(save("lo", b"before"));
        saved.change(save("log-end", b"after"));
        let numbers: Vec<u64> = saved.row("log").map(|(number, _)| number).collect();
        assert_eq!(numbers, [2, 10, 300]);
    }

    #[test]
    fn parts_of_a_composed_protocol_do_not_see_each_other() {
        let mut saved = Saved::new();
        saved.change(save("term", b"own"));
        saved.change(save("term", b"left").under("left"));
        saved.change(save("term", b"deep").under("inner").under("left"));
        let left = saved.part("left");
        assert_eq!(left.get("term"), Some(&b"left"[..]));
        assert_eq!(left.part("inner").get("term"), Some(&b"deep"[..]));
        assert!(saved.part("right").is_empty() && saved.part("lef").is_empty());
    }

    #[test]
    fn every_change_gives_the_one_that_undoes_it() {
        let mut saved = Saved::new();
        saved.change(save("term", b"1"));
        let before = saved.clone();
        let changes = [
            save("term", b"2"),
            save("vote", b"p3"),
            Save {
                name: "term".into(),
                value: None,
            },
        ];
        let undo = changes.map(|change| saved.change(change));
        assert!(saved.get("term").is_none());
        for change in undo.into_iter().rev() {
            saved.change(change);
        }
        assert_eq!(saved, before);
    }
}
