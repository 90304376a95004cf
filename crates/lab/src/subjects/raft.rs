//! The scenario adapter for Raft (`protocol = "raft"`), with its five safety properties as
//! invariants.

mod lies;
mod server;

use std::collections::{BTreeMap, BTreeSet};

use peerglass_agree::Raft;
use peerglass_agree::raft::invariants::{Broken, Property, Safety};
use peerglass_agree::raft::{Command, Config, Event, Message, Wire};
use peerglass_core::{Peer, Time};
use peerglass_sim::Frames;
use peerglass_sim::invariants::{Breach, Invariant, Shown, Verdict};
use serde::Deserialize;

use crate::scenario::{Behaviour, Lie, Scenario};
use crate::search::{self, Searcher};
use crate::subject::{Ask, Checkpoints, Ended, Forgery, Heard, Operation, Seen, Subject};
use crate::summary::{Amount, Measure, Quantiles};
use crate::units::Span;
use server::Server;

/// The adapter, with the keys of `[raft]`: see [`Config`].
#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Servers {
    election: Span,
    heartbeat: Span,
    /// The number of committed entries between snapshots. Zero disables snapshots.
    snapshot: u64,
    pre_vote: bool,
    check_quorum: bool,
}

impl Default for Servers {
    fn default() -> Self {
        let config = Config::default();
        Self {
            election: Span(config.election),
            heartbeat: Span(config.heartbeat),
            snapshot: 1_000,
            pre_vote: false,
            check_quorum: false,
        }
    }
}

impl Subject for Servers {
    type Protocol = Server;

    const NAME: &'static str = "raft";
    const SEARCH: Option<Searcher> = Some(search::of::<Self>);

    /// The command is the operation's number, so any server that applies it can report its end.
    const OPERATIONS: &'static [Operation<Command>] = &[Operation {
        kind: "propose",
        ask: |ask: Ask<'_>| Command::Propose {
            command: ask.number.to_be_bytes().into(),
        },
    }];

    const LAWS: &'static [&'static str] = &[
        Property::ElectionSafety.name(),
        Property::LeaderAppendOnly.name(),
        Property::LogMatching.name(),
        Property::LeaderCompleteness.name(),
        Property::StateMachineSafety.name(),
    ];

    fn mistake(&self, _: &Scenario) -> Option<(&'static str, String)> {
        let full = Config::default().log as u64;
        if self.snapshot > full {
            let why = format!("snapshot must be 0 (never) to {full}, at which the log is full");
            return Some(("snapshot", why));
        }
        let fits = !self.heartbeat.0.is_zero() && self.heartbeat.0 < self.election.0;
        let why = "heartbeat must be above zero and less than election";
        (!fits).then(|| ("heartbeat", why.to_owned()))
    }

    fn config(&self, scenario: &Scenario) -> server::Config {
        let raft = Config {
            servers: (0..scenario.peers).map(Peer).collect(),
            election: self.election.0,
            heartbeat: self.heartbeat.0,
            ..Config::default()
        };
        let snapshot = self.snapshot;
        server::Config { raft, snapshot }
    }

    fn broadcast_order(config: &mut server::Config) -> &mut [Peer] {
        &mut config.raft.servers
    }

    fn checkpoints() -> Option<Checkpoints<Server>> {
        Some(Checkpoints::by_cloning())
    }

    fn frames(&self) -> Frames<Message> {
        Frames::of(Wire)
    }

    fn peer(&self, _: &server::Config, _: Peer) -> Server {
        let raft = Raft::default().with_pre_vote(self.pre_vote);
        // As in etcd, pre-vote requests name the next term.
        let raft = raft.with_pre_vote_terms(self.pre_vote);
        Server {
            raft: raft.with_check_quorum(self.check_quorum),
            ..Server::default()
        }
    }

    fn forgery(&self, behaviour: Behaviour) -> Option<Forgery<Message>> {
        match behaviour {
            Behaviour::Equivocate => Some(lies::equivocate),
            Behaviour::Lie(Lie::Values) => Some(lies::lie),
            _ => None,
        }
    }

    fn ended(event: &Event) -> Option<Ended> {
        let (command, well) = match event {
            Event::Committed { command, .. } => (command, true),
            Event::Refused { command, .. } => (command, false),
            Event::Restored { .. } | Event::Leader { .. } => return None,
        };
        let number = u64::from_be_bytes(command[..].try_into().ok()?);
        Some(Ended { number, well })
    }

    fn measure(&self, seen: &Seen<'_, Self>) -> Vec<Measure> {
        let mut elected: BTreeMap<u64, Time> = BTreeMap::new();
        for (at, peer, event) in seen.events() {
            if let Event::Leader { peer: leader, term } = event
                && *leader == peer
            {
                elected.insert(*term, at);
            }
        }
        // Measure the time from a leader's crash to the next election. Count one gap per election:
        // a former leader that restarts and crashes again has not led in between.
        let mut leaderless: BTreeMap<Time, f64> = BTreeMap::new();
        for absence in seen.absences() {
            let led = leader_at(seen, absence.from);
            let next = elected.values().find(|at| **at > absence.from);
            if let Some(next) = next.filter(|_| led == Some(absence.peer)) {
                let gap = leaderless.entry(*next).or_default();
                *gap = gap.max(next.since(absence.from).as_secs_f64());
            }
        }
        let commit_indices: BTreeSet<u64> = seen
            .peers
            .iter()
            .map(|peer| peer.state.raft.commit())
            .collect();
        vec![
            Measure {
                name: "elections",
                amount: Amount::Count(elected.len() as u64),
                says: "leaders elected",
            },
            Measure {
                name: "without_leader",
                amount: Amount::Seconds(Quantiles::of(
                    leaderless.into_values().collect::<Vec<_>>(),
                )),
                says: "time from a leader's crash to the next election",
            },
            Measure {
                name: "committed",
                amount: Amount::Count(commit_indices.last().copied().unwrap_or_default()),
                says: "log entries committed by the end",
            },
            Measure {
                name: "conflicts",
                amount: Amount::Count(conflicts(seen)),
                says: "log indices at which servers committed different commands",
            },
        ]
    }

    fn law(&self, name: &str) -> Option<Box<dyn Invariant<Server, Heard<Server>>>> {
        let property = Property::ALL
            .into_iter()
            .find(|known| known.name() == name)?;
        Some(Box::new(SafetyInvariant {
            property,
            safety: Safety::of(property),
            checked: Vec::new(),
            digests: BTreeMap::new(),
        }))
    }
}

/// Counts the log indices at which servers committed different commands.
fn conflicts(seen: &Seen<'_, Servers>) -> u64 {
    let mut first = BTreeMap::new();
    let mut conflicts = BTreeSet::new();
    for (_, event) in seen.peers.iter().flat_map(|peer| peer.events) {
        if let Event::Committed { index, command } = event
            && *first.entry(index).or_insert(command) != command
        {
            conflicts.insert(index);
        }
    }
    conflicts.len() as u64
}

/// Returns the leader of the highest term elected by the time `at`.
fn leader_at(seen: &Seen<'_, Servers>, at: Time) -> Option<Peer> {
    let all = seen.peers.iter().flat_map(|peer| {
        let own = peer.events.iter().filter(move |(time, _)| *time <= at);
        own.filter_map(|(_, event)| match event {
            Event::Leader { peer: leader, term } if *leader == peer.peer => Some((*term, *leader)),
            _ => None,
        })
    });
    all.max().map(|(_, leader)| leader)
}

/// One of the five safety properties. It sees every event that servers emit, however rarely the
/// state is checked.
struct SafetyInvariant {
    property: Property,
    /// The checker: `hear` checks one event, and `look` the state of all servers.
    safety: Safety,
    /// The number of events already checked, by server index.
    checked: Vec<usize>,
    /// The application's state at each commit index at which one was seen.
    digests: BTreeMap<u64, [u8; 32]>,
}

impl SafetyInvariant {
    /// Compares application states, which also covers the commands that a snapshot replaced.
    fn compare_state(&mut self, peer: Peer, server: &Server) -> Verdict {
        let index = server.raft.commit();
        if *self.digests.entry(index).or_insert(server.digest) == server.digest {
            return Ok(());
        }
        let expected = format!("the same state after entry {index} as on other servers");
        Err(Breach::new(expected, "a different state".to_owned()).of(peer))
    }
}

impl Invariant<Server, Heard<Server>> for SafetyInvariant {
    fn name(&self) -> &'static str {
        self.property.name()
    }

    fn says(&self) -> &'static str {
        self.property.says()
    }

    fn on_peers(&mut self, peers: &[Shown<'_, Server, Heard<Server>>]) -> Verdict {
        let lengths = peers.iter().map(|shown| shown.peer.index() + 1);
        self.checked
            .resize(lengths.fold(self.checked.len(), usize::max), 0);
        for shown in peers {
            let checked = &mut self.checked[shown.peer.index()];
            for (_, event) in shown.host.events().iter().skip(*checked) {
                *checked += 1;
                self.safety.hear(shown.peer, event).map_err(breach)?;
            }
        }
        let servers = peers.iter().map(|shown| (shown.peer, &shown.protocol.raft));
        self.safety.look(servers).map_err(breach)?;
        if self.property == Property::StateMachineSafety {
            for shown in peers {
                self.compare_state(shown.peer, shown.protocol)?;
            }
        }
        Ok(())
    }
}

fn breach(broken: Broken) -> Breach {
    Breach::new(broken.expected, broken.found).of(broken.peer)
}
