//! The members of each group, in memory and on disk. [`crate::groups`] decides on changes.

use std::collections::{BTreeMap, BTreeSet};

use peerglass_core::{Cx, Key, Saved};

use super::Roster;
use crate::Chat;
use crate::lines::{Lines, Style};
use crate::message::{Kind, Message};
use crate::people::Who;

/// A group, as one of its members knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Group {
    /// The peer that created the group.
    pub(crate) creator: Who,
    /// The logical timestamp of its creation, which tells it from a later group of the same creator
    /// and name. Zero if the creator has stated none.
    pub(crate) founded: u64,
    /// All members except this peer.
    pub(crate) members: BTreeSet<Who>,
    /// At the creator: the members who have missed a change of the list.
    pub(crate) outdated: BTreeSet<Who>,
    /// The logical timestamp at which the creator last added members, if that is another peer.
    pub(crate) added_at: u64,
    /// The [digests](digest) of what former members wrote as members, by the creator's account.
    wrote: Vec<String>,
}

/// All groups this peer is in, by id.
pub(crate) type Groups = BTreeMap<String, Group>;

/// The name under which groups are saved.
const ROW: &str = "group";
/// The line in which a creator lists the recent messages of a member who leaves or is removed.
pub(crate) const WROTE: &str = "WROTE";
/// The line with [`Group::founded`], on the wire and on disk.
pub(crate) const FOUNDED: &str = "FOUNDED";
/// The maximum number of digests that a group keeps.
const MAX_DIGESTS: usize = 512;
/// The length of a digest, in hexadecimal digits.
const DIGEST_LEN: usize = 16;

/// Identifies a message together with its text, so that a former member cannot reuse its id.
pub(crate) fn digest(author: &Who, id: &str, text: &str) -> String {
    let hash = Key::of(format!("{author}\n{id}\n{text}").as_bytes()).high();
    format!("{hash:0DIGEST_LEN$x}")
}

/// Returns the creator that a message names. Two creators may have chosen the same group id.
pub(crate) fn creator_in(message: &Message) -> Option<Who> {
    message.get("CREATOR").and_then(Who::parse)
}

/// Returns the [`Group::founded`] that a message states.
pub(crate) fn founded_in(message: &Message) -> u64 {
    message.lines.number(FOUNDED).unwrap_or_default()
}

/// Returns the storage key of a group.
fn storage_key(id: &str) -> u64 {
    Key::of(id.as_bytes()).high()
}

/// Formats the members as a space-separated list.
pub(crate) fn join(members: &BTreeSet<Who>) -> String {
    let members: Vec<String> = members.iter().map(Who::to_string).collect();
    members.join(" ")
}

impl Group {
    pub(crate) fn new(creator: Who, founded: u64, members: BTreeSet<Who>) -> Self {
        Self {
            creator,
            founded,
            members,
            outdated: BTreeSet::new(),
            added_at: 0,
            wrote: Vec::new(),
        }
    }

    /// Returns whether `message` is for another group of this name.
    pub(crate) fn is_namesake_in(&self, message: &Message) -> bool {
        creator_in(message).is_some_and(|it| it != self.creator)
            || match (self.founded, founded_in(message)) {
                (_, 0) => false,
                // Either the creator or this peer ran 0.1.4 when the invitation came.
                (0, _) => message.kind == Kind::GroupCreate && !self.has(&self.creator),
                (own, other) => own != other,
            }
    }

    /// Returns whether `message` is for a group that the same creator has made after this one.
    pub(crate) fn is_successor_in(&self, message: &Message) -> bool {
        creator_in(message).as_ref() == Some(&self.creator) && founded_in(message) > self.founded
    }

    /// Returns whether an `invitation` may replace this group: it is to the same group, or to a
    /// later one in which none of the members is missing.
    pub(crate) fn yields_to(
        &self,
        from: &Who,
        invitation: &Message,
        members: &BTreeSet<Who>,
    ) -> bool {
        let is_kept = |who: &Who| who == from || members.contains(who);
        *from == self.creator
            && (!self.is_namesake_in(invitation) || self.members.iter().all(is_kept))
    }

    /// Returns whether `author` is a member, or wrote `message` as a member.
    pub(crate) fn admits(&self, author: &Who, message: &Message) -> bool {
        let line = |key| message.get(key).unwrap_or_default();
        self.has(author)
            || self
                .wrote
                .contains(&digest(author, line("MESSAGE_ID"), line("CONTENT")))
    }

    /// Keeps the digests in the [`WROTE`] line, if there is one.
    pub(crate) fn add_digests(&mut self, lines: &Lines) {
        let digests = lines.get(WROTE).unwrap_or_default().split(' ');
        self.wrote.extend(
            digests
                .filter(|it| it.len() == DIGEST_LEN)
                .map(str::to_owned),
        );
        self.wrote
            .drain(..self.wrote.len().saturating_sub(MAX_DIGESTS));
    }

    pub(crate) fn has(&self, who: &Who) -> bool {
        self.members.contains(who)
    }

    fn save(&self, id: &str) -> Vec<u8> {
        let lines = Lines::new()
            .with("ID", id)
            .with("CREATOR", &self.creator)
            .with(FOUNDED, self.founded)
            .with("MEMBERS", join(&self.members))
            .with("OUTDATED", join(&self.outdated))
            .with("ADDED_AT", self.added_at)
            .with(WROTE, self.wrote.join(" "));
        lines.encode(Style::Spaced)
    }

    fn restore(value: &[u8]) -> Option<(String, Self)> {
        let (lines, ..) = Lines::parse(value).ok()?;
        let members = lines.get("MEMBERS")?.split(' ').filter_map(Who::parse);
        let founded = lines.number(FOUNDED).unwrap_or_default();
        let creator = Who::parse(lines.get("CREATOR")?)?;
        let mut group = Self::new(creator, founded, members.collect());
        let outdated = lines.get("OUTDATED").unwrap_or_default().split(' ');
        group.outdated = outdated.filter_map(Who::parse).collect();
        group.added_at = lines.number("ADDED_AT").unwrap_or_default();
        group.add_digests(&lines);
        Some((lines.get("ID")?.to_owned(), group))
    }
}

pub(super) fn restore(saved: &Saved) -> Groups {
    let rows = saved.row(ROW);
    rows.filter_map(|(_, value)| Group::restore(value))
        .collect()
}

impl Roster {
    pub(crate) fn groups(&self) -> &Groups {
        &self.groups
    }

    pub(crate) fn set_group(&mut self, id: &str, mut group: Group, cx: &mut Cx<'_, Chat>) {
        group.outdated.retain(|who| group.members.contains(who));
        // Save the members, so that another peer of the same name is not mistaken for one.
        for member in &group.members {
            self.save_person(member, true, cx);
        }
        cx.save((ROW, storage_key(id)), group.save(id));
        self.groups.insert(id.to_owned(), group);
    }

    pub(crate) fn remove_group(&mut self, id: &str, cx: &mut Cx<'_, Chat>) {
        cx.unsave((ROW, storage_key(id)));
        self.groups.remove(id);
    }
}
