//! Log replication (section 5.3), the commit rule (section 5.4.2) and log compaction (section 7).

use std::sync::Arc;

use peerglass_core::{Cx, Peer};

use super::{Body, Entry, Event, Position, Raft, Role, of_term};

/// The maximum index of a received snapshot. A greater one is invalid, and could overflow sums.
const MAX_INDEX: u64 = 1 << 60;

/// The leader's view of one follower's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Progress {
    /// The index of the next entry to send (`nextIndex`): a guess that the responses correct.
    pub next: u64,
    /// The index of the highest entry known to be replicated on the follower (`matchIndex`).
    pub has: u64,
}

impl Progress {
    pub(super) const fn new(next: u64) -> Self {
        Self { next, has: 0 }
    }
}

/// The leader's side.
impl Raft {
    /// Appends and replicates a client's command. Fails if this server is not the leader, the
    /// command is too long, or the log is full.
    pub(super) fn append_command(
        &mut self,
        command: Arc<[u8]>,
        cx: &mut Cx<'_, Self>,
    ) -> Result<(), &'static str> {
        if !self.is_leader() {
            return Err("this server does not lead");
        }
        if command.len() > cx.config().bytes {
            return Err("the command is too long");
        }
        if self.log.entries().len() >= cx.config().log {
            return Err("the log is full: it needs a snapshot, or a majority that is up");
        }
        let term = self.term;
        let command = Some(command);
        self.push(Entry { term, command }, cx);
        cx.step(of_term(term), |step| {
            step.named("append").with("index", self.log.last().index)
        });
        self.replicate_to_all(cx);
        self.advance_commit_index(cx);
        Ok(())
    }

    pub(super) fn replicate_to_all(&mut self, cx: &mut Cx<'_, Self>) {
        for server in &cx.config().servers {
            self.replicate(*server, cx);
        }
    }

    /// Sends a follower its next entries, or the snapshot if they were compacted. A message without
    /// entries is a heartbeat.
    fn replicate(&mut self, to: Peer, cx: &mut Cx<'_, Self>) {
        let Role::Leader { followers } = &mut self.role else {
            return;
        };
        let Some(progress) = followers.get_mut(&to) else {
            return;
        };
        let index = progress.next - 1;
        let body = if let Some(term) = self.log.term(index) {
            let config = cx.config();
            let entries = self
                .log
                .batch_from(progress.next, config.batch, config.bytes);
            progress.next += entries.len() as u64;
            Body::Append {
                before: Position { term, index },
                entries,
                commit: self.commit,
            }
        } else {
            let last = self.log.snapshot_at();
            progress.next = last.index + 1;
            Body::Snapshot {
                last,
                state: Arc::clone(self.log.snapshot()),
            }
        };
        self.send(to, body, cx);
    }

    /// Handles a follower's response. Its log matches up to `index`, or the leader must retry after
    /// `index`.
    pub(super) fn on_appended(
        &mut self,
        from: Peer,
        term: u64,
        agreed: bool,
        index: u64,
        cx: &mut Cx<'_, Self>,
    ) {
        let last = self.log.last().index;
        let Role::Leader { followers } = &mut self.role else {
            return;
        };
        let Some(progress) = followers.get_mut(&from).filter(|_| term == self.term) else {
            return;
        };
        if self.options.has_check_quorum {
            self.support.insert(from);
        }
        let index = index.min(last);
        let before = *progress;
        if agreed {
            progress.has = progress.has.max(index);
            progress.next = progress.next.max(index + 1);
        } else {
            progress.has = progress.has.min(index);
            progress.next = index + 1;
        }
        // A duplicate acknowledgement must not start a second stream of entries.
        let should_continue = !agreed || progress.has > before.has;
        if should_continue && progress.next <= last {
            self.replicate(from, cx);
        }
        if agreed {
            self.advance_commit_index(cx);
        }
    }

    /// Commits up to the highest entry that a majority has, if that entry is from this term.
    ///
    /// An entry of an earlier term is never committed by counting replicas, because a server that
    /// lacks it could still be elected (figure 8).
    pub(super) fn advance_commit_index(&mut self, cx: &mut Cx<'_, Self>) {
        let Role::Leader { followers } = &self.role else {
            return;
        };
        let mut match_indices: Vec<u64> = followers.values().map(|progress| progress.has).collect();
        match_indices.push(self.log.last().index);
        match_indices.sort_unstable_by(|a, b| b.cmp(a));
        let Some(index) = match_indices.get(cx.config().majority() - 1).copied() else {
            return;
        };
        if index > self.commit && self.log.term(index) == Some(self.term) {
            cx.step(of_term(self.term), |step| {
                let others = followers
                    .iter()
                    .filter(|(_, progress)| progress.has >= index);
                let others: Vec<Peer> = others.map(|(peer, _)| *peer).collect();
                step.named("commit")
                    .with("index", index)
                    .with("also_had_by", &others[..])
            });
            self.commit_up_to(index, cx);
        }
    }

    /// Advances the commit index, and delivers the newly committed commands to the application.
    fn commit_up_to(&mut self, index: u64, cx: &mut Cx<'_, Self>) {
        for index in self.commit + 1..=index {
            let Some(entry) = self.log.get(index) else {
                return;
            };
            self.commit = index;
            if let Some(command) = &entry.command {
                let command = Arc::clone(command);
                cx.emit(Event::Committed { index, command });
            }
        }
    }
}

/// The follower's side.
impl Raft {
    /// Handles `Append`: stores `entries`, which follow the entry at `before`.
    ///
    /// A follower accepts them even if its log is full. A new leader commits earlier entries only
    /// through one of its own term. Rejecting that entry would permanently block commits, and thus
    /// the snapshot that frees space.
    pub(super) fn on_append(
        &mut self,
        leader: Peer,
        before: Position,
        entries: Vec<Entry>,
        commit: u64,
        cx: &mut Cx<'_, Self>,
    ) {
        let is_known = before.index <= self.commit;
        if !is_known && self.log.term(before.index) != Some(before.term) {
            // Committed entries match in both logs, so a retry from there always succeeds.
            let last = self.log.last().index;
            let index = if before.index > last {
                last
            } else {
                self.commit
            };
            cx.step(of_term(self.term), |step| {
                step.named("disagree")
                    .with("peer", leader)
                    .with("at", before.to_string())
                    .with("go_on_after", index)
            });
            let agreed = false;
            return self.send(leader, Body::Appended { agreed, index }, cx);
        }
        let mut index = before.index;
        for entry in entries {
            let is_in_log = index < self.commit || self.log.term(index + 1) == Some(entry.term);
            if !is_in_log {
                if self.log.last().index > index {
                    cx.step(of_term(self.term), |step| {
                        step.named("truncate")
                            .with("peer", leader)
                            .with("index", index + 1)
                    });
                    self.truncate_log(index + 1, cx);
                }
                self.push(entry, cx);
            }
            index += 1;
        }
        self.commit_up_to(commit.min(index), cx);
        let agreed = true;
        self.send(leader, Body::Appended { agreed, index }, cx);
    }

    /// Installs the leader's snapshot, which replaces entries that the leader has compacted.
    pub(super) fn on_snapshot(
        &mut self,
        leader: Peer,
        last: Position,
        state: Arc<[u8]>,
        cx: &mut Cx<'_, Self>,
    ) {
        let index = last.index;
        if index > MAX_INDEX {
            return;
        }
        if index > self.commit {
            cx.step(of_term(self.term), |step| {
                step.named("take_snapshot")
                    .with("peer", leader)
                    .with("index", index)
            });
            self.compact(last, Arc::clone(&state), cx);
            self.commit = index;
            cx.emit(Event::Restored { index, state });
        }
        let agreed = true;
        self.send(leader, Body::Appended { agreed, index }, cx);
    }

    /// Compacts the log with the application's snapshot of its state after entry `index`.
    pub(super) fn on_own_snapshot(&mut self, index: u64, state: Arc<[u8]>, cx: &mut Cx<'_, Self>) {
        let is_new = index > self.log.snapshot_at().index && index <= self.commit;
        if let Some(term) = self.log.term(index).filter(|_| is_new)
            && state.len() <= cx.config().bytes
        {
            cx.step(of_term(self.term), |step| {
                step.named("compact").with("index", index)
            });
            self.compact(Position { term, index }, state, cx);
        }
    }
}
