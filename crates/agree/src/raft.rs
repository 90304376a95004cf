//! Raft: a replicated log that loses nothing as long as a majority of servers is up.
//!
//! An application on one machine fails with that machine. If five machines apply the same commands
//! in the same order (state machine replication), any two may fail. They only have to agree on the
//! order: a *log*. Raft (Ongaro, Ousterhout: *In Search of an Understandable Consensus Algorithm*,
//! USENIX ATC 2014) elects a leader, which orders all commands:
//!
//! ```text
//!   client ──PROPOSE──▶ leader ──APPEND──▶ followers      the entry is in the leader's log
//!                         ◀────APPENDED───                 a majority has it: it is *committed*
//!                         ──APPEND──▶                      followers learn that, and apply it
//! ```
//!
//! # Leader election (section 5.2, [`election`])
//!
//! Time is divided into numbered *terms*, each with at most one leader. A follower that receives
//! nothing from a leader within its election timeout starts a new term and requests votes:
//!
//! ```text
//!              election timeout                     has a majority of the votes
//!   Follower ─────────────────────────▶ Candidate ──────────────────────────────▶ Leader
//!      ▲                                  │   └─ timeout: start a new term           │
//!      └────── another server leads, or the term of any message is greater ──────────┘
//! ```
//!
//! A server has one vote per term. Any two majorities intersect, so a term cannot have two leaders.
//! This depends on persistent state: a server [saves](Cx::save) its vote before sending it, or it
//! could crash, forget the vote and vote again.
//!
//! # Log replication (sections 5.3 and 5.4, [`replication`])
//!
//! Each entry carries the term in which it was created. A leader sends entries with the term of the
//! preceding entry; a follower with a different term there rejects them, and the leader backs up
//! until both agree. Logs that match at one index therefore match at all earlier ones. No server
//! votes for a candidate whose log is behind its own, so every leader has every committed entry: a
//! majority holds them, and a majority voted.
//!
//! # Partial partitions ([`Raft::with_check_quorum`], [`Raft::with_pre_vote`])
//!
//! A leader that can send but not receive commits nothing, and its heartbeats keep the others from
//! replacing it. Two options from Ongaro's thesis (sections 6.2 and 9.6) restore progress: with
//! CheckQuorum that leader steps down, and with PreVote it cannot depose its successors.
//!
//! # Invariants (figure 3, [`invariants`])
//!
//! Five safety properties hold in every run, under any crashes and message loss. The tests search
//! for a violation, and find one as soon as a server forgets its vote (`tests/raft.rs` of this
//! crate).
//!
//! # The application
//!
//! The application receives committed commands in order ([`Event::Committed`]) and applies them to
//! its own state. Occasionally it submits that state as a snapshot ([`Command::Snapshot`]), which
//! replaces all entries up to that point; a server that has fallen far behind receives the snapshot
//! instead of them (section 7). After a restart, the application starts from the last snapshot
//! ([`Event::Restored`]) and receives the remaining entries again.
//!
//! A proposal can be lost with its leader, and a message can be duplicated. For exactly-once
//! semantics, a client includes a unique number in its command and proposes it until it is
//! committed, and the application skips numbers that it has already seen (section 8).

pub mod election;
pub mod invariants;
pub mod log;
mod message;
mod options;
pub mod replication;
mod show;
mod wire;

use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;

use peerglass_core::{Cx, Operation, Peer, Protocol, Saved, Show, Time};

pub use election::Role;
pub use log::{Entry, Log, Position};
pub use message::{Body, Command, Event, Message, Timer};
use options::{Lease, Options};
pub use wire::Wire;

// A released name.
pub use invariants as laws;

/// Parameters of all servers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The servers of the cluster. Any other peer may propose commands, but does not vote.
    pub servers: Vec<Peer>,
    /// The minimum election timeout, which should be much longer than a message's latency. Each
    /// timeout is drawn between this value and twice it, so that split votes are rare.
    pub election: Duration,
    /// The interval between a leader's heartbeats.
    pub heartbeat: Duration,
    /// The maximum number of entries in one message.
    pub batch: usize,
    /// A leader refuses proposals while its log has this many entries since its last snapshot.
    /// Followers accept every entry that the leader sends, so every server's application must take
    /// snapshots.
    pub log: usize,
    /// The maximum size in bytes of a command, a snapshot, or the entries of one message.
    pub bytes: usize,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            servers: Vec::new(),
            election: Duration::from_millis(500),
            heartbeat: Duration::from_millis(100),
            batch: 64,
            log: 10_000,
            bytes: 1 << 20,
        }
    }
}

impl Config {
    /// Returns the size of a quorum: more than half of the servers.
    #[must_use]
    pub fn majority(&self) -> usize {
        self.servers.len() / 2 + 1
    }
}

/// The state of one Raft server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Raft {
    /// The latest term seen (`currentTerm`). Persistent.
    term: u64,
    /// The candidate voted for in this term (`votedFor`). Persistent.
    vote: Option<Peer>,
    /// The log and its snapshot. Persistent.
    log: Log,
    /// The commit index. Commands up to it have been delivered to the application.
    commit: u64,
    role: Role,
    /// The leader of this term, if known.
    leader: Option<Peer>,
    /// The election deadline.
    election_deadline: Time,
    /// The time until which the leader is considered alive.
    lease: Lease,
    /// The CheckQuorum and PreVote settings. Persistent.
    options: Options,
    /// The servers that have supported this one since its last election timeout, including itself.
    /// A leader counts responses (CheckQuorum), and a follower counts pre-votes (PreVote). Empty
    /// without these options.
    support: BTreeSet<Peer>,
}

impl Protocol for Raft {
    type Config = Config;
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    fn start(&mut self, cx: &mut Cx<'_, Self>) {
        self.options.save(cx);
        self.reset_election_deadline(cx);
        self.arm_election_timer(cx);
    }

    fn restore(saved: &Saved, cx: &mut Cx<'_, Self>) -> Option<Self> {
        let (term, vote) = log::read_vote(saved, cx).unwrap_or_default();
        let log = Log::restore(saved);
        let Position { index, .. } = log.snapshot_at();
        let state = Arc::clone(log.snapshot());
        cx.emit(Event::Restored { index, state });
        let mut raft = Self {
            term,
            vote,
            log,
            commit: index,
            options: Options::restore(saved),
            ..Self::default()
        };
        raft.start(cx);
        Some(raft)
    }

    fn on_message(&mut self, from: Peer, message: Message, cx: &mut Cx<'_, Self>) {
        // Pre-votes reuse `RequestVote` and `Vote`; this is `Some` only for a pre-vote.
        let pre_vote_term = message.pre_vote_term();
        let Message { term, body } = message;
        if let Body::Propose { command } = body {
            // Any peer may propose. There is no response: the proposer sees the commit or retries.
            if let Err(why) = self.append_command(command, cx) {
                cx.step(of_term(self.term), |step| {
                    step.named("refuse_command")
                        .with("peer", from)
                        .with("why", why)
                });
            }
            return;
        }
        if !cx.config().servers.contains(&from) {
            return;
        }
        match (pre_vote_term, &body) {
            (Some(term), Body::RequestVote { last }) => {
                return self.on_pre_vote_request(from, term, *last, cx);
            }
            (Some(term), Body::Vote { granted }) => {
                return self.on_pre_vote(from, term, *granted, cx);
            }
            (_, Body::RequestVote { .. }) if self.protects_leader(term, cx) => {
                return self.ignore_candidate(from, term, cx);
            }
            _ if term > self.term => self.enter_term(term, cx),
            _ => {}
        }
        match body {
            Body::RequestVote { last } => self.on_vote_request(from, term, last, cx),
            Body::Vote { granted } => self.on_vote(from, term, granted, cx),
            Body::Append {
                before,
                entries,
                commit,
            } => {
                if self.accept_leader(from, term, cx) {
                    self.on_append(from, before, entries, commit, cx);
                }
            }
            Body::Snapshot { last, state } => {
                if self.accept_leader(from, term, cx) {
                    self.on_snapshot(from, last, state, cx);
                }
            }
            Body::Appended { agreed, index } => self.on_appended(from, term, agreed, index, cx),
            Body::Propose { .. } => {}
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_, Self>) {
        match timer {
            Timer::Election => {
                if self.is_leader() {
                    self.reset_election_deadline(cx);
                    self.check_quorum(cx);
                } else if cx.now() >= self.election_deadline {
                    self.reset_election_deadline(cx);
                    self.start_election(cx);
                }
                self.arm_election_timer(cx);
            }
            Timer::Heartbeat { term } => {
                if self.is_leader() && term == self.term {
                    self.replicate_to_all(cx);
                    cx.wake_in(cx.config().heartbeat, Timer::Heartbeat { term });
                }
            }
        }
    }

    fn on_command(&mut self, command: Command, cx: &mut Cx<'_, Self>) {
        match command {
            Command::Propose { command } => self.propose(command, cx),
            Command::Snapshot { index, state } => self.on_own_snapshot(index, state, cx),
        }
    }

    /// Does nothing: heartbeats continue, so a server that returns catches up.
    fn on_unreachable(&mut self, _: Peer, _: &mut Cx<'_, Self>) {}

    fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.vote.into_iter().for_each(&mut *visit);
        self.leader.into_iter().for_each(&mut *visit);
        self.support.iter().copied().for_each(&mut *visit);
        self.role.peers(visit);
    }

    fn shown_role(&self, me: Peer, config: &Config) -> Option<&'static str> {
        Some(self.role_name(me, config))
    }

    fn show(&self, config: &Config, show: &mut Show<'_>) {
        self.show_fields(config, show);
    }
}

impl Raft {
    /// Appends a local command if this server is the leader, and otherwise forwards it there.
    fn propose(&mut self, command: Arc<[u8]>, cx: &mut Cx<'_, Self>) {
        match self.leader {
            _ if self.is_leader() => {
                if let Err(why) = self.append_command(Arc::clone(&command), cx) {
                    cx.emit(Event::Refused { command, why });
                }
            }
            Some(leader) => self.send(leader, Body::Propose { command }, cx),
            None => {
                let why = "no leader is known: try again after an election";
                cx.emit(Event::Refused { command, why });
            }
        }
    }

    fn arm_election_timer(&self, cx: &mut Cx<'_, Self>) {
        let mut delay = self.election_deadline.since(cx.now());
        if self.options.has_check_quorum {
            // The same timer checks a leader's quorum, and this server may lead before it fires.
            delay = delay.min(cx.config().election);
        }
        cx.wake_in(delay, Timer::Election);
    }

    fn send(&self, to: Peer, body: Body, cx: &mut Cx<'_, Self>) {
        let term = self.term;
        cx.send(to, Message { term, body });
    }

    /// Returns the latest term that this server has seen (`currentTerm` in figure 2).
    #[must_use]
    pub fn term(&self) -> u64 {
        self.term
    }

    /// Returns the candidate that this server voted for in the current term (`votedFor`).
    #[must_use]
    pub fn vote(&self) -> Option<Peer> {
        self.vote
    }

    /// Returns the leader of the current term, if this server knows it.
    #[must_use]
    pub fn leader(&self) -> Option<Peer> {
        self.leader
    }

    /// Returns whether this server is the leader of its current term.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        matches!(self.role, Role::Leader { .. })
    }

    /// Returns this server's role in the current term.
    #[must_use]
    pub fn role(&self) -> &Role {
        &self.role
    }

    /// Returns this server's log.
    #[must_use]
    pub fn log(&self) -> &Log {
        &self.log
    }

    /// Returns the index of the highest entry known to be committed (`commitIndex`).
    #[must_use]
    pub fn commit(&self) -> u64 {
        self.commit
    }
}

/// Returns the operation under which a term is traced: `raft#3` for term 3.
fn of_term(term: u64) -> Operation {
    Operation {
        protocol: "raft",
        number: u32::try_from(term).unwrap_or(u32::MAX),
    }
}
