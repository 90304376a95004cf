//! [`Show`]: the named fields of a peer's state that the replay viewer displays.
//!
//! A protocol lists its fields in [`Protocol::show`](crate::Protocol::show). If the trace includes
//! the contents of messages and states, the driver calls it after every handler and records the
//! fields that changed; otherwise it is never called.
//!
//! A field may have several *parts*, such as the rows of a table or the nodes of a tree. An *entry*
//! is one part, or a whole field without parts. Changes are recorded entry by entry.
//!
//! | kind | drawn as | examples |
//! |---|---|---|
//! | [`role`](Show::role) | the peer's colour and caption | leader, suspect |
//! | [`value`](Show::value) | text | term, vector clock |
//! | [`cells`](Show::cells) | a row of boxes, solid or dashed | a log, the blocks of a file |
//! | [`bucket`](Show::bucket) | rows of peers | k-buckets, fingers, views |
//! | [`tree_node`](Show::tree_node) | nodes linked to their parents | forks of a chain |
//! | [`countdown`](Show::countdown) | an arc around the peer | election timeout, lease |
//!
//! Further methods, such as [`label`](Show::label), [`edges`](Show::edges) and
//! [`plot`](Show::plot), draw the textbook diagram of an algorithm.
//!
//! ```
//! use peerglass_core::{PeerKeys, Peer, Show, Shown, Time};
//!
//! let mut shown = Shown::default();
//! let mut changes = |term: u64| {
//!     let mut count = 0;
//!     let fields = |show: &mut Show<'_>| {
//!         show.role("role", "follower");
//!         show.value("term", term);
//!     };
//!     shown.update(Time::ZERO, Peer(0), PeerKeys::derived(1), fields, |_| count += 1);
//!     count
//! };
//! assert_eq!([changes(1), changes(1), changes(2)], [2, 0, 1]);
//! ```

mod drawings;
mod entries;
mod fingerprint;

use core::hash::Hash;
use core::time::Duration;

use crate::describe::Step;
use crate::value::ValueRef;
use crate::{Fields, Key, Operation, Peer, PeerKeys, Time, ToValue, Told, Value, prefetch};
use entries::Entries;

/// The reserved operation of the steps that record state.
pub const STATE: Operation = Operation {
    protocol: "state",
    number: 0,
};

/// The name of the state records that hold drawings.
#[doc(hidden)]
pub const DRAWING: &str = "drawing";

/// The fields of a state record that identify its entry. An empty part is left out.
const KEY: [&str; 2] = ["field", "part"];

/// Collects the fields of one peer. Each name, or name and part, is given once.
pub struct Show<'a> {
    now: Time,
    me: Peer,
    peer_keys: PeerKeys<'a>,
    entries: &'a mut Entries,
    groups: &'a mut Vec<Group>,
    listing: Listing,
    scratch: Fields,
    checks: drawings::Checks,
}

impl Show<'_> {
    /// Returns the peer's own handle.
    #[must_use]
    pub fn me(&self) -> Peer {
        self.me
    }

    /// Returns the position of `peer` in the key space.
    #[must_use]
    pub fn key(&self, peer: Peer) -> Key {
        self.peer_keys.key(peer)
    }

    /// Shows a word from a small set, which gives the peer its colour.
    pub fn role(&mut self, name: &str, role: &str) {
        self.put(name, "", "role", |fields| fields.add("value", role));
    }

    /// Shows the result of [`Protocol::shown_role`](crate::Protocol::shown_role).
    pub(crate) fn optional_role(&mut self, name: &str, role: Option<&str>) {
        if let Some(role) = role {
            self.role(name, role);
        }
    }

    /// Shows a value as text.
    pub fn value(&mut self, name: &str, value: impl ToValue) {
        self.put(name, "", "value", |fields| fields.add("value", value));
    }

    /// Shows a row of cells, numbered from `first`: each has a label and is solid or dashed. An
    /// empty label leaves a gap. The whole row is recorded when it changes, so show only the end of
    /// a long log.
    pub fn cells(
        &mut self,
        name: &str,
        first: u64,
        cells: impl IntoIterator<Item = (String, bool)>,
    ) {
        let cells = cells.into_iter();
        let (labels, solid): (Vec<_>, Vec<_>) = cells
            .map(|(label, solid)| (Value::Text(label), Value::Bool(solid)))
            .unzip();
        self.put(name, "", "cells", |fields| {
            fields.add("first", first);
            fields.add("labels", labels);
            fields.add("solid", solid);
        });
    }

    /// Shows the row `part` of a table of peers, which holds at most `capacity` if that is given.
    pub fn bucket(&mut self, name: &str, part: &str, peers: &[Peer], capacity: Option<usize>) {
        self.put(name, part, "buckets", |fields| {
            fields.add("peers", peers);
            if let Some(capacity) = capacity {
                fields.add("capacity", capacity);
            }
        });
    }

    /// Shows the node `id` of a tree. A root has no parent.
    pub fn tree_node(&mut self, name: &str, id: &str, parent: Option<&str>, label: &str) {
        self.put(name, id, "tree", |fields| {
            fields.add("label", label);
            if let Some(parent) = parent {
                fields.add("parent", parent);
            }
        });
    }

    /// Shows a timer that is due at `due` on the peer's clock.
    pub fn countdown(&mut self, name: &str, due: Time) {
        let left: Duration = due.since(self.now);
        if let Some(change) = self.put(name, "", "countdown", |fields| fields.add("due", due)) {
            change.add("left", left);
        }
    }

    /// Calls `fields` only if `source`, the state that they are computed from, differs from the
    /// last call's; otherwise they stay as they were. This keeps a large table that rarely changes
    /// from being listed after every handler. `name` is unique among the calls of this method.
    pub fn when_changed(
        &mut self,
        name: &'static str,
        source: impl Hash,
        fields: impl FnOnce(&mut Show<'_>),
    ) {
        let source = Some(fingerprint::fingerprint(source));
        let group = Group::named(self.groups, name);
        if group.source != source {
            group.shown.entries.prefetch();
            let mut show = group.shown.begin(self.now, self.me, self.peer_keys);
            show.checks = core::mem::take(&mut self.checks);
            fields(&mut show);
            self.checks = show.checks;
            group.listed = Some(show.listing);
            group.source = source;
        }
        group.is_visited = true;
    }

    /// Stores one entry, and returns the fields of its record if it changed. Fields that the caller
    /// adds afterwards are not compared. That suits a time relative to now, which differs in every
    /// call.
    fn put(
        &mut self,
        name: &str,
        part: &str,
        kind: &'static str,
        fill: impl FnOnce(&mut Fields),
    ) -> Option<&mut Fields> {
        let fields = &mut self.scratch;
        let Listing {
            listed_end,
            changes,
        } = &mut self.listing;
        fields.clear();
        fields.add(KEY[0], name);
        if !part.is_empty() {
            fields.add(KEY[1], part);
        }
        let key_len = fields.values().len();
        fill(fields);
        if !self.entries.put(listed_end, key_len, fields.values(), kind) {
            return None;
        }
        let fields = core::mem::take(fields);
        changes.push(Step { name: kind, fields });
        changes.last_mut().map(|step| &mut step.fields)
    }
}

/// The result of listing fields.
#[derive(Clone, Debug, Default)]
struct Listing {
    /// The end offset of the entries listed so far. They are at the front, in listing order.
    listed_end: usize,
    changes: Vec<Step>,
}

/// The fields that a peer showed last. A driver keeps one for each peer, to record only changes.
#[derive(Clone, Debug, Default)]
pub struct Shown {
    entries: Entries,
    groups: Vec<Group>,
}

impl Shown {
    /// Calls `show` to list the peer's fields, then calls `record` with a step of the operation
    /// [`STATE`] for each new, changed or removed field. `now` is the time on the peer's clock.
    pub fn update(
        &mut self,
        now: Time,
        me: Peer,
        peer_keys: PeerKeys<'_>,
        show: impl FnOnce(&mut Show<'_>),
        mut record: impl FnMut(Told),
    ) {
        let mut fields = self.begin(now, me, peer_keys);
        show(&mut fields);
        let listing = fields.listing;
        let operation = STATE;
        self.record_changes(listing, &mut |step| record(Told { operation, step }));
    }

    /// Prefetches what every update reads.
    pub(crate) fn prefetch(&self) {
        prefetch(&self.groups[..]);
    }

    #[inline]
    fn begin<'a>(&'a mut self, now: Time, me: Peer, peer_keys: PeerKeys<'a>) -> Show<'a> {
        Show {
            now,
            me,
            peer_keys,
            entries: &mut self.entries,
            groups: &mut self.groups,
            listing: Listing::default(),
            scratch: Fields::new(),
            checks: drawings::Checks::default(),
        }
    }

    /// Records the removal of the entries that `listing` left out, and then the entries that it
    /// changed.
    fn record_changes(&mut self, listing: Listing, record: &mut dyn FnMut(Step)) {
        self.entries
            .truncate(listing.listed_end, |key| record(removal(key)));
        listing.changes.into_iter().for_each(&mut *record);
        self.groups.retain_mut(|group| {
            let is_visited = core::mem::take(&mut group.is_visited);
            match group.listed.take() {
                Some(listing) => group.shown.record_changes(listing, record),
                None if is_visited => {}
                None => group.shown.record_changes(Listing::default(), record),
            }
            is_visited
        });
    }
}

/// The fields of one [`Show::when_changed`].
#[derive(Clone, Debug, Default)]
struct Group {
    name: &'static str,
    /// The fingerprint of the state that `shown` was computed from.
    source: Option<u64>,
    shown: Shown,
    /// `true` if the current update has called `when_changed` with this group's name.
    is_visited: bool,
    /// The current update's listing, if it listed the fields again.
    listed: Option<Listing>,
}

impl Group {
    /// Finds or adds a group.
    #[inline]
    fn named<'a>(groups: &'a mut Vec<Self>, name: &'static str) -> &'a mut Self {
        let known = groups.iter().position(|group| group.name == name);
        let at = known.unwrap_or_else(|| {
            groups.reserve_exact(1);
            groups.push(Self {
                name,
                ..Self::default()
            });
            groups.len() - 1
        });
        &mut groups[at]
    }
}

/// Returns the record of the removal of the entry with this encoded key.
fn removal(mut key: &[u8]) -> Step {
    let mut step = Step::new("gone");
    for name in KEY {
        if let Some(ValueRef::Text(text)) = ValueRef::take(&mut key) {
            step.fields.add(name, text);
        }
    }
    step
}

#[cfg(test)]
mod tests {
    use super::*;

    fn update(shown: &mut Shown, second: u64, show: impl FnOnce(&mut Show<'_>)) -> Vec<String> {
        let now = Time::ZERO + Duration::from_secs(second);
        let mut steps = Vec::new();
        shown.update(now, Peer(0), PeerKeys::derived(1), show, |recorded| {
            let values = recorded.step.fields.iter();
            let values = values.map(|field| format!(" {}", field.value.to_value()));
            steps.push(format!(
                "{}{}",
                recorded.step.name,
                values.collect::<String>()
            ));
        });
        steps
    }

    #[test]
    fn only_new_changed_and_removed_parts_are_recorded_in_any_order() {
        let mut shown = Shown::default();
        let mut buckets = |rows: &[(&str, u32)]| {
            update(&mut shown, 0, |show| {
                for (part, peer) in rows {
                    show.bucket("table", part, &[Peer(*peer)], None);
                }
            })
        };
        assert_eq!(buckets(&[("a", 1), ("b", 2), ("c", 3)]).len(), 3);
        assert_eq!(buckets(&[("c", 3), ("a", 1), ("b", 2)]), [""; 0]);
        assert_eq!(
            buckets(&[("d", 4), ("b", 5), ("c", 3)]),
            [
                "gone table a",
                "buckets table d [p4]",
                "buckets table b [p5]"
            ]
        );
    }

    proptest::proptest! {
        #[test]
        fn the_records_are_the_difference_of_two_listings(calls: [[(u8, u8); 6]; 6]) {
            let mut shown = Shown::default();
            let mut old = Vec::<(String, String)>::new();
            for call in calls {
                let mut new: Vec<(String, String)> = Vec::new();
                for (name, text) in call {
                    let name = "n".repeat(usize::from(name % 6));
                    if new.iter().all(|it| it.0 != name) {
                        new.push((name, "n".repeat(usize::from(text % 3))));
                    }
                }
                let removal = old.iter().filter(|old| new.iter().all(|it| it.0 != old.0));
                let mut expected: Vec<_> = removal.map(|it| format!("gone {}", it.0)).collect();
                let changed = new.iter().filter(|it| !old.contains(it));
                expected.extend(changed.map(|(name, text)| format!("role {name} {text}")));
                let steps = update(&mut shown, 0, |show| {
                    new.iter().for_each(|(name, text)| show.role(name, text));
                });
                assert_eq!(steps, expected);
                old = new;
            }
        }
    }

    #[test]
    fn a_group_is_listed_only_when_its_source_changes_and_is_gone_when_left_out() {
        let mut shown = Shown::default();
        let mut listings = 0;
        let mut table = |rows: Option<&[u32]>| {
            update(&mut shown, 0, |show| {
                let Some(rows) = rows else { return };
                show.when_changed("table", rows, |show| {
                    listings += 1;
                    for (part, peer) in rows.iter().enumerate() {
                        show.bucket("table", &part.to_string(), &[Peer(*peer)], None);
                    }
                });
            })
        };
        assert_eq!(table(Some(&[1, 2, 3])).len(), 3);
        assert_eq!(table(Some(&[1, 2, 3])), [""; 0]);
        assert_eq!(
            table(Some(&[1, 4])),
            ["gone table 2", "buckets table 1 [p4]"]
        );
        assert_eq!(table(None), ["gone table 0", "gone table 1"]);
        assert_eq!(table(Some(&[1, 4])).len(), 2);
        assert_eq!(listings, 3);
    }

    #[test]
    fn a_drawing_with_an_unknown_peer_is_replaced_by_its_line() {
        let line = line!() + 5;
        let steps = update(&mut Shown::default(), 0, |show| {
            show.set_peers(2);
            show.group("quorum", &[Peer(1)]);
            show.when_changed("table", 0, |show| {
                show.edges("next", &[Peer(2)], false);
            });
        });
        let why = "`show.edges` names the unknown peer p2: the run has p0 to p1";
        let refused = format!("drawing refused:show.rs, line {line} {why}");
        assert_eq!(steps, ["drawing group:quorum [p1]", &refused]);
    }

    #[test]
    fn a_running_countdown_is_no_change() {
        let mut shown = Shown::default();
        let mut at = |second, due| {
            let due = Time::ZERO + Duration::from_secs(due);
            update(&mut shown, second, |show| show.countdown("timeout", due)).len()
        };
        assert_eq!([at(0, 5), at(1, 5), at(2, 7)], [1, 0, 1]);
    }
}
