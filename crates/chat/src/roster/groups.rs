//! The members of each group, in memory and on disk. [`crate::groups`] decides on changes.

use std::collections::{BTreeMap, BTreeSet};

use peerglass_core::{Cx, Key, Saved};

use super::Roster;
use crate::Chat;
use crate::lines::{Lines, Style};
use crate::people::Who;

/// A group, as one of its members knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Group {
    /// The peer that created the group.
    pub(crate) creator: Who,
    /// All members except this peer.
    pub(crate) members: BTreeSet<Who>,
}

/// All groups this peer is in, by id.
pub(crate) type Groups = BTreeMap<String, Group>;

/// The name under which groups are saved.
const ROW: &str = "group";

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
    pub(crate) fn has(&self, who: &Who) -> bool {
        self.members.contains(who)
    }

    fn save(&self, id: &str) -> Vec<u8> {
        let lines = Lines::new()
            .with("ID", id)
            .with("CREATOR", &self.creator)
            .with("MEMBERS", join(&self.members));
        lines.encode(Style::Spaced)
    }

    fn restore(value: &[u8]) -> Option<(String, Self)> {
        let (lines, ..) = Lines::parse(value).ok()?;
        let members = lines.get("MEMBERS")?.split(' ').filter_map(Who::parse);
        let group = Self {
            creator: Who::parse(lines.get("CREATOR")?)?,
            members: members.collect(),
        };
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

    pub(crate) fn set_group(&mut self, id: &str, group: Group, cx: &mut Cx<'_, Chat>) {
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
