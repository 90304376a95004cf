"""Correct solutions of the course's assignments, each designed differently from its reference."""

from __future__ import annotations

from collections import Counter, defaultdict
from typing import Any

import peerglass as pg


def send_to_others(message: Any, cx: pg.Context) -> None:
    for peer in cx.peers:
        if peer != cx.me:
            cx.send(peer, message)


class Process(pg.Protocol):
    """Keeps the set of past events, and counts them for each clock."""

    survives = ("past",)

    def start(self, cx: pg.Context) -> None:
        self.past: set[tuple[pg.Peer, str]] = set()

    def on_command(self, command: Any, cx: pg.Context) -> None:
        self.report("sent" if command[2:] else "local", command[1], cx)
        for peer in command[2:]:
            cx.send(peer, (command[1], sorted(self.past)))

    def on_message(self, sender: pg.Peer, message: Any, cx: pg.Context) -> None:
        self.past.update(message[1])
        self.report("received", message[0], cx)

    def report(self, kind: str, label: str, cx: pg.Context) -> None:
        self.past.add((cx.me, label))
        counts = Counter(peer for peer, _ in self.past)
        cx.emit(kind, clock=[counts[peer] for peer in cx.peers], label=label)


def compare(a: tuple[int, ...], b: tuple[int, ...]) -> str:
    signs = {(x > y) - (x < y) for x, y in zip(a, b, strict=True)} - {0}
    return "concurrent" if len(signs) == 2 else ["equal", "after", "before"][sum(signs)]


class CausalBroadcast(pg.Protocol):
    """Sends all that it has delivered along, so nothing ever waits."""

    def start(self, cx: pg.Context) -> None:
        self.log: list[tuple[pg.Peer, int, str]] = []

    def on_command(self, command: str, cx: pg.Context) -> None:
        self.on_message(cx.me, [(cx.me, cx.ask, command)], cx)
        send_to_others(self.log, cx)

    def on_message(self, sender: pg.Peer, message: Any, cx: pg.Context) -> None:
        for entry in message:
            if entry not in self.log:
                self.log.append(entry)
                cx.emit("delivered", by=entry[0], text=entry[2])


class Mutex(pg.Protocol):
    """Ticks its clock at every message, and asks itself for permission too."""

    def start(self, cx: pg.Context) -> None:
        self.clock, self.replies, self.own, self.queue, self.deferred = 0, 0, None, [], []

    def on_command(self, command: float, cx: pg.Context) -> None:
        self.queue.append(command)
        self.request(cx)

    def request(self, cx: pg.Context) -> None:
        if self.queue and not self.own:
            self.clock += 1
            self.own, self.replies = (self.clock, cx.me), 0
            for peer in cx.peers:
                cx.send(peer, ("request", self.clock))

    def on_message(self, sender: pg.Peer, message: Any, cx: pg.Context) -> None:
        kind, stamp = message
        self.clock = max(self.clock, stamp) + 1
        if kind == "reply":
            self.replies += 1
            if self.replies == len(cx.peers):
                cx.emit("enter")
                cx.wake_in(self.queue.pop(0), "leave")
        elif self.own and self.own < (stamp, sender):
            self.deferred.append(sender)
        else:
            cx.send(sender, ("reply", self.clock))

    def on_timer(self, timer: str, cx: pg.Context) -> None:
        cx.emit("exit")
        while self.deferred:
            cx.send(self.deferred.pop(), ("reply", self.clock))
        self.own = None
        self.request(cx)


class Detector(pg.Protocol):
    """Pings, counts unanswered rounds, and adds to a timeout."""

    def start(self, cx: pg.Context) -> None:
        self.missed = {peer: 0 for peer in cx.peers if peer != cx.me}
        self.limit = dict.fromkeys(self.missed, 3)
        self.on_timer(None, cx)

    def on_timer(self, timer: None, cx: pg.Context) -> None:
        for peer in self.missed:
            self.missed[peer] += 1
            if self.missed[peer] == self.limit[peer]:
                cx.emit("suspect", peer=peer)
        send_to_others("ping", cx)
        cx.wake_in(0.7)

    def on_message(self, sender: pg.Peer, message: str, cx: pg.Context) -> None:
        if message == "ping":
            cx.send(sender, "pong")
            return
        if self.missed[sender] >= self.limit[sender]:
            self.limit[sender] = min(self.limit[sender] + 3, 50)
            cx.emit("restore", peer=sender)
        self.missed[sender] = 0


class Register(pg.Protocol):
    """Uses one kind of exchange for both phases, and sends nothing to itself."""

    def start(self, cx: pg.Context) -> None:
        self.pair, self.commands, self.heard = ((0, 0), None), {}, defaultdict(set)

    def on_command(self, command: Any, cx: pg.Context) -> None:
        self.commands[cx.ask] = command
        send_to_others(("request", cx.ask, 1, self.pair), cx)

    def on_message(self, sender: pg.Peer, message: Any, cx: pg.Context) -> None:
        kind, ask, phase, pair = message
        self.pair = max(self.pair, pair)
        if kind == "request":
            cx.send(sender, ("reply", ask, phase, self.pair))
        elif sender not in self.heard[ask, phase]:
            self.heard[ask, phase].add(sender)
            if len(self.heard[ask, phase]) == len(cx.peers) // 2:
                self.advance(ask, phase, cx)

    def advance(self, ask: int, phase: int, cx: pg.Context) -> None:
        if phase == 2:
            cx.done(ask, self.commands[ask])
            return
        if self.commands[ask][0] == "write":
            self.pair = (self.pair[0][0] + 1, -ask), self.commands[ask][1]
        self.commands[ask] = self.pair[1]
        send_to_others(("request", ask, 2, self.pair), cx)


class Replica(pg.Protocol):
    """Has a version vector in place of tombstones."""

    survives = ("dots", "version")

    def start(self, cx: pg.Context) -> None:
        self.dots, self.version = set(), Counter()

    def on_command(self, command: Any, cx: pg.Context) -> None:
        if command[0] == "read":
            cx.done(cx.ask, frozenset(item for item, _, _ in self.dots))
        elif command[0] == "sync":
            cx.send(command[1], (self.dots, self.version))
        else:
            self.dots = {dot for dot in self.dots if dot[0] != command[1]}
        if command[0] == "add":
            self.version[cx.me] += 1
            self.dots.add((command[1], cx.me, self.version[cx.me]))

    def on_message(self, sender: pg.Peer, message: Any, cx: pg.Context) -> None:
        dots, version = message
        new = {dot for dot in dots if dot[2] > self.version[dot[1]]}
        self.dots = new | {dot for dot in self.dots if dot in dots or dot[2] > version[dot[1]]}
        self.version |= version


class Paxos(pg.Protocol):
    """Has integer ballots, and acceptors that tell every learner."""

    survives = ("highest", "promised", "vote", "decision")

    def start(self, cx: pg.Context) -> None:
        self.highest, self.promised, self.vote, self.decision = 0, 0, (0, None), None
        self.proposal, self.promises, self.votes = None, {}, set()

    def on_command(self, command: str, cx: pg.Context) -> None:
        self.highest = (self.highest // 10 + 1) * 10 + 9 - int(cx.me)
        self.proposal, self.promises = (self.highest, command), {}
        self.broadcast(("prepare", self.highest, None), cx)

    def on_message(self, sender: pg.Peer, message: Any, cx: pg.Context) -> None:
        kind, ballot, content = message
        self.highest, quorum = max(self.highest, ballot), len(cx.peers) // 2 + 1
        if kind in ("prepare", "accept") and ballot < self.promised:
            cx.send(sender, ("refused", self.promised, None))
        elif kind == "prepare":
            self.promised = ballot
            cx.send(sender, ("promise", ballot, self.vote))
        elif kind == "accept":
            self.promised, self.vote = ballot, (ballot, content)
            self.broadcast(("accepted", ballot, content), cx)
        elif kind == "promise" and self.proposal and ballot == self.proposal[0]:
            self.promises[sender] = content
            if len(self.promises) == quorum:
                value = max(self.promises.values())[1] or self.proposal[1]
                self.proposal = None
                self.broadcast(("accept", ballot, value), cx)
        elif kind == "accepted" and self.decision is None:
            self.votes.add((ballot, sender))
            if sum(voted == ballot for voted, _ in self.votes) == quorum:
                self.decision = content
                cx.emit("decided", value=content)

    def broadcast(self, message: Any, cx: pg.Context) -> None:
        for peer in cx.peers:
            cx.send(peer, message)


class Raft(pg.Protocol):
    """Polls with one timer, appends an empty entry, and sends its whole log only in heartbeats."""

    survives = ("term", "vote", "log", "applied")

    def start(self, cx: pg.Context) -> None:
        self.term, self.vote, self.log, self.applied = 0, None, [], 0
        self.voters, self.lengths, self.due = set(), None, cx.now + 1 + cx.random()
        cx.wake_in(0.25 * cx.random())

    def on_timer(self, timer: None, cx: pg.Context) -> None:
        if self.lengths is not None:
            send_to_others(("log", self.term, (self.log, self.applied)), cx)
        elif cx.now >= self.due:
            self.term, self.vote, self.voters = self.term + 1, cx.me, {cx.me}
            self.due = cx.now + 1 + cx.random()
            send_to_others(("candidate", self.term, self.rank(self.log)), cx)
        cx.wake_in(0.25)

    def on_command(self, command: str, cx: pg.Context) -> None:
        if self.lengths is not None:
            self.log.append((self.term, command))

    def on_message(self, sender: pg.Peer, message: Any, cx: pg.Context) -> None:
        kind, term, content = message
        if term > self.term:
            self.term, self.vote, self.voters, self.lengths = term, None, set(), None
        if term < self.term:
            cx.send(sender, ("stale", self.term, None))
        elif kind == "candidate" and self.vote in (None, sender) and content >= self.rank(self.log):
            self.vote, self.due = sender, cx.now + 1 + cx.random()
            cx.send(sender, ("vote", term, None))
        elif kind == "vote" and self.voters:
            self.voters.add(sender)
            if 2 * len(self.voters) > len(cx.peers):
                self.voters, self.lengths = set(), {}
                self.log.append((term, None))
                cx.emit("leader", term=term)
        elif kind == "log":
            self.voters, self.due = set(), cx.now + 1 + cx.random()
            self.log = max(self.log, content[0], key=self.rank)
            self.apply(content[1], cx)
            cx.send(sender, ("stored", term, len(self.log)))
        elif kind == "stored" and self.lengths is not None:
            self.lengths[sender] = content
            if len(self.lengths) >= (needed := len(cx.peers) // 2):
                self.apply(sorted(self.lengths.values())[-needed], cx)

    def rank(self, log: list[tuple[int, str | None]]) -> tuple[int, int]:
        return log[-1][0] if log else 0, len(log)

    def apply(self, commit: int, cx: pg.Context) -> None:
        while self.applied < commit:
            self.applied += 1
            cx.emit("applied", command=self.log[self.applied - 1][1], index=self.applied)
