"""The `show` methods of the protocols whose algorithms alone fill their files."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

import peerglass as pg

if TYPE_CHECKING:
    from peerglass.course.chain import Client, Server
    from peerglass.course.pbft import Replica
    from peerglass.course.raft import Raft


def chain_server(self: Server, show: pg.Show) -> None:
    show.role("role", self.role)
    show.cells("hist", [update.value for update in self.hist], solid=self.stable, first=1)
    show.place(int(self._me), 1)
    show.edges("updates", [] if self.successor is None else [self.successor])
    show.message_label("Update", "{value}")
    show.message_label("Query", "query")
    show.message_label("Reply", "reply")
    show.message_label("Ack", "ack {stable}")
    show.message_label("NewChain", "new chain")


def chain_client(self: Client, show: pg.Show) -> None:
    show.value("chain", self.chain)
    show.value("pending", self.pending)
    if self.chain:
        show.place((int(self.chain[0]) + int(self.chain[-1])) / 2)
        show.edges("updates", [self.chain[0]])
        show.edges("queries", self.chain[self.reads_at :][:1], dashed=True)


def raft(self: Raft, show: pg.Show) -> None:
    show.role("role", self.role)
    show.value("term", self.term)
    show.value("voted for", self.voted_for)
    entries = [f"t{term}: {command}" for term, command in self.log[1:]]
    show.cells("log", entries, solid=self.commit_index, first=1)
    if self.role == "leader":
        # A student's class may track its followers in another form.
        with suppress(AttributeError):
            show.cells("nextIndex", _by_server(self.next_index))
        with suppress(AttributeError):
            show.cells("matchIndex", _by_server(self.match_index))
    show.countdown("election", None if self.role == "leader" else self.due)
    show.message_label("RequestVote", "vote in {term}?")
    show.message_label("Vote", "{granted}")
    show.message_label("AppendEntries", "")
    show.message_label("Appended", "")


def _by_server(followers: dict[pg.Peer, int]) -> list[int | None]:
    indices = {int(peer): index for peer, index in followers.items()}
    return [indices.get(server) for server in range(len(indices) + 1)]


def pbft(self: Replica, show: pg.Show) -> None:
    show.role("role", self.role)
    show.value("view", self.v)
    order = self.accepted | self.committed
    last = max(order, default=0)
    row = [order.get(n) for n in range(1, last + 1)]
    show.cells("order", row, solid=len(self.executed), first=1)
    if last in self.committed:
        show.label("phase", "committed")
    elif last:
        is_prepared = (self.v, last, order[last]) in self.prepared
        show.label("phase", "prepared" if is_prepared else f"{last} = {order[last]!s:.20}")
    show.message_label("Request", "request {m}")
    show.message_label("PrePrepare", "pre-prepare {m}")
    show.message_label("Prepare", "prepare {m}")
    show.message_label("Commit", "commit {m}")
    show.message_label("Reply", "reply {m}")
    show.message_label("ViewChange", "view-change {v}, {P}")
    show.message_label("NewView", "new-view {v}")
