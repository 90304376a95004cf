//! A checker for Raft's five safety properties (figure 3 of the paper).
//!
//! [`Safety`] inspects all servers repeatedly, ideally after every event, and reports a violated
//! property. A caller that checks less often should also pass it the events that the servers emit.
//! The checker remembers the run's history, so it detects a second leader of a past term, and a
//! committed entry that changes after its server has crashed.

use core::fmt;
use std::collections::BTreeMap;
use std::sync::Arc;

use peerglass_core::{Peer, ValueRef};

use super::{Entry, Event, Position, Raft};

/// One of Raft's five safety properties.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Property {
    /// At most one leader is elected in a term.
    ElectionSafety,
    /// A leader never overwrites or deletes entries in its log; it only appends.
    LeaderAppendOnly,
    /// Two logs that contain an entry with the same index and term are identical up to that index.
    LogMatching,
    /// The leaders of later terms have every committed entry.
    LeaderCompleteness,
    /// No two servers apply different commands at the same index.
    StateMachineSafety,
}

impl Property {
    /// All five properties, in the paper's order.
    pub const ALL: [Property; 5] = [
        Property::ElectionSafety,
        Property::LeaderAppendOnly,
        Property::LogMatching,
        Property::LeaderCompleteness,
        Property::StateMachineSafety,
    ];

    /// Returns the paper's name for the property, such as `election-safety`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Property::ElectionSafety => "election-safety",
            Property::LeaderAppendOnly => "leader-append-only",
            Property::LogMatching => "log-matching",
            Property::LeaderCompleteness => "leader-completeness",
            Property::StateMachineSafety => "state-machine-safety",
        }
    }
}

impl Property {
    /// Returns a one-sentence statement of the property.
    #[must_use]
    pub const fn says(self) -> &'static str {
        match self {
            Property::ElectionSafety => "a term has one leader at most",
            Property::LeaderAppendOnly => "a leader only adds to its log",
            Property::LogMatching => "logs that agree in one entry agree in all before it",
            Property::LeaderCompleteness => "every leader has all that was committed before",
            Property::StateMachineSafety => "all servers apply the same commands in the same order",
        }
    }
}

/// A violation of a safety property.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broken {
    /// The violated property.
    pub property: Property,
    /// The server at which the violation was found.
    pub peer: Peer,
    /// A description of the state that the property requires.
    pub expected: String,
    /// A description of the actual state.
    pub found: String,
}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.property.name();
        let peer = self.peer;
        write!(
            f,
            "{name} is broken at {peer}: expected {}, found {}",
            self.expected, self.found
        )
    }
}

/// A checker of one run against the safety properties. By default it checks all five.
#[derive(Clone, Debug, Default)]
pub struct Safety {
    /// The only property to check, or `None` for all.
    only: Option<Property>,
    /// The leader of each term.
    leaders: BTreeMap<u64, Peer>,
    /// The last position of each term's leader's log, at the previous check.
    ends: BTreeMap<(u64, Peer), Position>,
    /// Every entry seen committed, by index, with the term of the first server seen to commit it.
    committed: BTreeMap<u64, (Entry, u64)>,
    /// Every command delivered to an application, by index.
    applied: BTreeMap<u64, Arc<[u8]>>,
    /// The commit index up to which each server's entries have been compared.
    compared: BTreeMap<Peer, u64>,
}

impl Safety {
    /// Creates a checker for `property` only, which ignores violations of the others.
    #[must_use]
    pub fn of(property: Property) -> Self {
        Self {
            only: Some(property),
            ..Self::default()
        }
    }

    /// Checks the state of all servers, and returns the first violation. Include the servers that
    /// are down, because their logs persist.
    pub fn look<'a>(
        &mut self,
        servers: impl Iterator<Item = (Peer, &'a Raft)>,
    ) -> Result<(), Broken> {
        let servers: Vec<(Peer, &Raft)> = servers.collect();
        for (peer, raft) in &servers {
            self.check_leader(*peer, raft)?;
            // This also records the committed entries, which `LeaderCompleteness` needs.
            if self.is_enabled(Property::StateMachineSafety)
                || self.is_enabled(Property::LeaderCompleteness)
            {
                self.check_state_machine_safety(*peer, raft)?;
            }
        }
        for (at, (peer, raft)) in servers.iter().enumerate() {
            if self.is_enabled(Property::LeaderCompleteness) {
                self.check_leader_completeness(*peer, raft)?;
            }
            if self.is_enabled(Property::LogMatching) {
                for (_, other) in &servers[..at] {
                    match_logs(*peer, raft, other)?;
                }
            }
        }
        Ok(())
    }

    /// Checks an event that `peer` emitted to its application.
    pub fn hear(&mut self, peer: Peer, event: &Event) -> Result<(), Broken> {
        match event {
            Event::Leader { peer: leader, term } if *leader == peer => {
                self.check_election_safety(peer, *term)?;
            }
            Event::Committed { index, command }
                if self.is_enabled(Property::StateMachineSafety) =>
            {
                let known = self
                    .applied
                    .entry(*index)
                    .or_insert_with(|| command.clone());
                if known != command {
                    return Err(Broken {
                        property: Property::StateMachineSafety,
                        peer,
                        expected: format!(
                            "{} at index {index}, as elsewhere",
                            format_command(known)
                        ),
                        found: format_command(command),
                    });
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn is_enabled(&self, property: Property) -> bool {
        self.only.is_none_or(|only| only == property)
    }

    fn check_election_safety(&mut self, peer: Peer, term: u64) -> Result<(), Broken> {
        if !self.is_enabled(Property::ElectionSafety) {
            return Ok(());
        }
        let leader = *self.leaders.entry(term).or_insert(peer);
        if leader == peer {
            return Ok(());
        }
        Err(Broken {
            property: Property::ElectionSafety,
            peer,
            expected: format!("{leader} alone to lead term {term}"),
            found: "this server leads it too".to_owned(),
        })
    }

    fn check_leader(&mut self, peer: Peer, raft: &Raft) -> Result<(), Broken> {
        if !raft.is_leader() {
            return Ok(());
        }
        let term = raft.term();
        let last = raft.log().last();
        self.check_election_safety(peer, term)?;
        if !self.is_enabled(Property::LeaderAppendOnly) {
            return Ok(());
        }
        let before = self.ends.insert((term, peer), last).unwrap_or(last);
        let is_in_log = before.index <= raft.log().snapshot_at().index
            || raft.log().term(before.index) == Some(before.term);
        if !is_in_log {
            return Err(Broken {
                property: Property::LeaderAppendOnly,
                peer,
                expected: format!("its log to have {before}, as before"),
                found: format!("a log that ends with {last}"),
            });
        }
        Ok(())
    }

    fn check_state_machine_safety(&mut self, peer: Peer, raft: &Raft) -> Result<(), Broken> {
        let must_agree = self.is_enabled(Property::StateMachineSafety);
        let compared = self.compared.insert(peer, raft.commit()).unwrap_or(0);
        // A restarted server applies its entries again.
        let from = if compared > raft.commit() {
            0
        } else {
            compared
        };
        for index in from + 1..=raft.commit() {
            let Some(entry) = raft.log().get(index) else {
                continue;
            };
            let (known, _) = self
                .committed
                .entry(index)
                .or_insert_with(|| (entry.clone(), raft.term()));
            if must_agree && known != entry {
                return Err(Broken {
                    property: Property::StateMachineSafety,
                    peer,
                    expected: format!(
                        "{} at index {index}, as elsewhere",
                        format_entry(Some(known))
                    ),
                    found: format_entry(Some(entry)),
                });
            }
        }
        Ok(())
    }

    fn check_leader_completeness(&self, peer: Peer, raft: &Raft) -> Result<(), Broken> {
        if !raft.is_leader() {
            return Ok(());
        }
        let rest = self.committed.range(raft.log().snapshot_at().index + 1..);
        for (index, (entry, term)) in rest {
            if *term < raft.term() && raft.log().get(*index) != Some(entry) {
                return Err(Broken {
                    property: Property::LeaderCompleteness,
                    peer,
                    expected: format!("the leader of term {} to have entry {index}", raft.term()),
                    found: format_entry(raft.log().get(*index)),
                });
            }
        }
        Ok(())
    }
}

/// Checks the Log Matching property for the logs of two servers.
fn match_logs(peer: Peer, raft: &Raft, other: &Raft) -> Result<(), Broken> {
    let own = raft.log();
    let others = other.log();
    let from = own.snapshot_at().index.max(others.snapshot_at().index) + 1;
    let to = own.last().index.min(others.last().index);
    let mut agreed = false;
    for index in (from..=to).rev() {
        let entry = own.get(index);
        let expected = others.get(index);
        agreed |= own.term(index) == others.term(index);
        if agreed && entry != expected {
            return Err(Broken {
                property: Property::LogMatching,
                peer,
                expected: format!(
                    "{} at index {index}, as in a log that agrees later",
                    format_entry(expected)
                ),
                found: format_entry(entry),
            });
        }
    }
    Ok(())
}

/// Formats an entry for a violation report.
fn format_entry(entry: Option<&Entry>) -> String {
    let Some(Entry { term, command }) = entry else {
        return "no entry".to_owned();
    };
    let what = command
        .as_deref()
        .map_or_else(|| "a no-op".to_owned(), format_command);
    format!("{what} of term {term}")
}

/// Formats a command, with its bytes in hexadecimal as in records.
fn format_command(command: &[u8]) -> String {
    format!("the command {}", ValueRef::Bytes(command))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn violations_name_entries_in_words() {
        let entry = |command| format_entry(Some(&Entry { term: 3, command }));
        assert_eq!(entry(Some([0, 171].into())), "the command 00ab of term 3");
        assert_eq!(entry(None), "a no-op of term 3");
        assert_eq!(format_entry(None), "no entry");
    }
}
