//! CheckQuorum and PreVote (Ongaro: *Consensus: Bridging Theory and Practice*, 2014, sections 6.2
//! and 9.6). Neither affects safety: they only decide when a server leads or campaigns.

use core::hash::{Hash, Hasher};
use std::collections::BTreeSet;

use peerglass_core::{Cx, Peer, Saved, Time};

use super::{Body, Message, Position, Raft, Role, of_term};

/// The term of a request from a server without [`Raft::with_pre_vote_terms`], and of its answer.
const UNKNOWN_TERM: u64 = 0;
const NAME: &str = "options";

/// A server's options. They are persisted, because a restart otherwise provides only
/// [`Config`](super::Config).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Options {
    pub(super) has_pre_vote: bool,
    pub(super) has_check_quorum: bool,
    /// Whether pre-vote requests name the next term instead of `UNKNOWN_TERM`.
    has_pre_vote_terms: bool,
}

/// `has_pre_vote_terms` is hashed only if set, for the reason given at the hash of [`Lease`].
impl Hash for Options {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        (self.has_pre_vote, self.has_check_quorum).hash(hasher);
        if self.has_pre_vote_terms {
            true.hash(hasher);
        }
    }
}

impl Options {
    pub(super) fn save(self, cx: &mut Cx<'_, Raft>) {
        if self != Self::default() {
            let flags = [
                self.has_pre_vote,
                self.has_check_quorum,
                self.has_pre_vote_terms,
            ];
            cx.save(NAME, flags.map(u8::from));
        }
    }

    pub(super) fn restore(saved: &Saved) -> Self {
        let is_set = |index| saved.get(NAME).and_then(|flags| flags.get(index)) == Some(&1);
        Self {
            has_pre_vote: is_set(0),
            has_check_quorum: is_set(1),
            has_pre_vote_terms: is_set(2),
        }
    }
}

/// The end of the minimum election timeout after the leader's last message. It is `None` on a
/// server without options, so that the model checker has fewer states to visit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Lease(Option<Time>);

/// The model checker seeds handlers with the hash of their state. An absent lease adds nothing to
/// it, so that without options, a search with a given seed finds what it found in earlier versions.
impl Hash for Lease {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.0.iter().for_each(|end| end.hash(hasher));
    }
}

impl Raft {
    /// Turns CheckQuorum on or off, before the server starts: a leader steps down if no majority
    /// has responded within the minimum election timeout, and a server whose leader is alive
    /// ignores candidates, as in etcd. The server keeps the option across restarts.
    #[must_use]
    pub fn with_check_quorum(mut self, is_on: bool) -> Self {
        self.options.has_check_quorum = is_on;
        self
    }

    /// Turns PreVote on or off, before the server starts: the server begins a new term only if a
    /// majority of servers also have no live leader, and would vote for this server. The server
    /// keeps the option across restarts.
    ///
    /// Use it with [CheckQuorum](Self::with_check_quorum), or the last follower of a leader without
    /// a majority can refuse every pre-vote.
    #[must_use]
    pub fn with_pre_vote(mut self, is_on: bool) -> Self {
        self.options.has_pre_vote = is_on;
        self
    }

    /// Makes the requests of [PreVote](Self::with_pre_vote) name the next term, as in etcd, instead
    /// of 0. A refusal then carries the current term, and a delayed grant is not counted towards a
    /// request for a later term. Read the terms with [`Message::pre_vote_term`]. The server keeps
    /// the option across restarts.
    #[must_use]
    pub fn with_pre_vote_terms(mut self, is_on: bool) -> Self {
        self.options.has_pre_vote_terms = is_on;
        self
    }

    /// With CheckQuorum, steps down unless a majority has responded since the last check.
    pub(super) fn check_quorum(&mut self, cx: &mut Cx<'_, Self>) {
        if !self.options.has_check_quorum {
            return;
        }
        let support = core::mem::replace(&mut self.support, BTreeSet::from([cx.me()]));
        if support.len() < cx.config().majority() {
            cx.step(of_term(self.term), |step| {
                step.named("lose_quorum").with(
                    "why",
                    "no majority has responded within an election timeout",
                )
            });
            (self.role, self.leader) = (Role::Follower, None);
            self.support.clear();
        }
    }

    /// Counts the leader as alive for another minimum election timeout, if any option is set.
    pub(super) fn renew_lease(&mut self, cx: &Cx<'_, Self>) {
        if self.options != Options::default() {
            self.lease = Lease(Some(cx.now() + cx.config().election));
        }
    }

    /// Returns whether this server leads, or has received a message from its leader within the
    /// minimum election timeout. Waiting for its own random timeout instead would delay every
    /// election.
    fn has_live_leader(&self, cx: &Cx<'_, Self>) -> bool {
        let is_recent = self.lease.0.is_none_or(|end| cx.now() < end);
        self.is_leader() || (self.leader.is_some() && is_recent)
    }

    /// Returns whether a request for votes in `term` must not depose the leader (section 4.2.3).
    /// This requires CheckQuorum: without it, a leader that still sends heartbeats may have lost
    /// its majority.
    pub(super) fn protects_leader(&self, term: u64, cx: &Cx<'_, Self>) -> bool {
        self.options.has_check_quorum && term > self.term && self.has_live_leader(cx)
    }

    /// Records the refusal as a step. The candidate gets no response.
    pub(super) fn ignore_candidate(&self, from: Peer, term: u64, cx: &mut Cx<'_, Self>) {
        cx.step(of_term(term), |step| {
            step.named("refuse_vote_to")
                .with("peer", from)
                .with("why", "its leader is alive")
        });
    }

    /// Requests pre-votes for the next term.
    pub(super) fn request_pre_votes(&mut self, cx: &mut Cx<'_, Self>) {
        let me = cx.me();
        let last = self.log.last();
        let next = match self.options.has_pre_vote_terms {
            true => self.term.saturating_add(1),
            false => UNKNOWN_TERM,
        };
        (self.role, self.leader) = (Role::Follower, None);
        self.support = BTreeSet::from([me]);
        for server in cx.config().servers.iter().filter(|server| **server != me) {
            cx.send(*server, Message::pre_vote(next, Body::RequestVote { last }));
        }
        self.campaign_if_supported(cx);
    }

    /// Handles a pre-vote request. A pre-vote promises nothing, so no state changes. A grant
    /// repeats the requested term. A refusal carries this server's term, so that a stale requester
    /// catches up.
    pub(super) fn on_pre_vote_request(
        &self,
        from: Peer,
        term: u64,
        last: Position,
        cx: &mut Cx<'_, Self>,
    ) {
        let is_ahead = term > self.term || term == UNKNOWN_TERM;
        let granted = is_ahead && !self.has_live_leader(cx) && last >= self.log.last();
        let term = if granted || term == UNKNOWN_TERM {
            term
        } else {
            self.term
        };
        cx.send(from, Message::pre_vote(term, Body::Vote { granted }));
    }

    /// Handles the response to a pre-vote request.
    pub(super) fn on_pre_vote(
        &mut self,
        from: Peer,
        term: u64,
        granted: bool,
        cx: &mut Cx<'_, Self>,
    ) {
        let awaits_pre_votes = !self.is_leader() && !self.support.is_empty();
        let is_current = term == self.term.saturating_add(1) || term == UNKNOWN_TERM;
        if granted && awaits_pre_votes && is_current {
            self.support.insert(from);
            self.campaign_if_supported(cx);
        } else if !granted && term > self.term {
            self.enter_term(term, cx);
        }
    }

    fn campaign_if_supported(&mut self, cx: &mut Cx<'_, Self>) {
        if self.support.len() >= cx.config().majority() {
            self.campaign(cx);
        }
    }
}
