"""Three classic assignments, as a student would hand them in."""

from __future__ import annotations

from collections import Counter
from typing import Any

import peerglass as pg


@pg.message
class Request:
    stamp: int


@pg.message
class Reply:
    pass


class Mutex(pg.Protocol):
    """Ricart and Agrawala 1981: a peer enters once all others have replied to its request."""

    hold = 0.001

    def start(self, cx: pg.Context) -> None:
        self.role, self.clock, self.stamp, self.ask = "idle", 0, 0, 0
        self.missing: set[pg.Peer] = set()
        self.deferred: set[pg.Peer] = set()

    def on_command(self, command: Any, cx: pg.Context) -> None:
        self.clock += 1
        self.role, self.stamp, self.ask = "waiting", self.clock, cx.ask
        self.missing = set(cx.peers) - {cx.me}
        for peer in sorted(self.missing):
            cx.send(peer, Request(self.stamp))

    def on_message(self, sender: pg.Peer, message: Request | Reply, cx: pg.Context) -> None:
        match message:
            case Request(stamp):
                self.clock = max(self.clock, stamp)
                is_ahead = self.role == "waiting" and self.goes_first(cx.me, stamp, sender)
                if self.role == "inside" or is_ahead:
                    cx.step("defer", why=f"its request is older than that of {sender}", to=sender)
                    self.deferred.add(sender)
                else:
                    cx.send(sender, Reply())
            case Reply():
                self.missing.discard(sender)
                if not self.missing:
                    self.role = "inside"
                    cx.emit("enter")
                    cx.wake_in(self.hold)

    def goes_first(self, me: pg.Peer, stamp: int, other: pg.Peer) -> bool:
        return (self.stamp, me) < (stamp, other)

    def on_timer(self, timer: None, cx: pg.Context) -> None:
        self.role = "idle"
        cx.done(self.ask, (self.stamp, cx.me))
        for peer in sorted(self.deferred):
            cx.send(peer, Reply())
        self.deferred = set()


class TiedMutex(Mutex):
    """The planted bug: equal stamps are not ordered by peer, so both sides yield."""

    def goes_first(self, me: pg.Peer, stamp: int, other: pg.Peer) -> bool:
        return self.stamp < stamp


class DeadlockedMutex(Mutex):
    """The opposite bug: neither side yields."""

    def goes_first(self, me: pg.Peer, stamp: int, other: pg.Peer) -> bool:
        return self.stamp <= stamp


def at_most_one_inside(world: pg.World) -> None:
    inside = [peer for peer in world.peers if peer.up and peer.state.role == "inside"]
    assert len(inside) <= 1, f"{inside} are inside"


def all_served(world: pg.World) -> None:
    for peer in world.peers:
        assert not peer.up or peer.state.role == "idle", f"{peer} still waits"


class Lamport(pg.Protocol):
    """Lamport 1978. A command starts a token, which makes a given number of random hops."""

    takes_maximum = True

    def start(self, cx: pg.Context) -> None:
        self.clock = 0

    def on_command(self, hops: int, cx: pg.Context) -> None:
        self.forward((cx.ask, hops), cx)

    def on_message(self, sender: pg.Peer, message: Any, cx: pg.Context) -> None:
        (token, hops), stamp = message
        self.clock = (max(self.clock, stamp) if self.takes_maximum else self.clock) + 1
        cx.emit("receive", hop=(token, hops), time=self.clock)
        if hops > 1:
            self.forward((token, hops - 1), cx)
        else:
            cx.done(token, self.clock)

    def forward(self, hop: tuple[int, int], cx: pg.Context) -> None:
        self.clock += 1
        cx.emit("send", hop=hop, time=self.clock)
        cx.send(cx.choose(set(cx.peers) - {cx.me}), (hop, self.clock))


def clock_condition(world: pg.World) -> None:
    """If a happened before b, its logical time is lower. The two kinds of edges imply the rest."""
    latest: dict[pg.Peer, int] = {}
    sent: dict[tuple[int, int], int] = {}
    for _, peer, event in world.timeline:
        if event.name == "send":
            sent[event.hop] = event.time
        elif event.name == "receive":
            assert sent[event.hop] < event.time, f"{peer} received {event.hop} before it was sent"
        else:
            continue
        assert latest.get(peer, 0) < event.time
        latest[peer] = event.time


class General(pg.Protocol):
    """OM(m) of Lamport, Shostak and Pease 1982. The peer that gets the ask is the commander."""

    m = 1

    def start(self, cx: pg.Context) -> None:
        self.heard: dict[tuple[pg.Peer, ...], str] = {}
        self.decision: str | None = None

    def on_command(self, order: str, cx: pg.Context) -> None:
        self.decision = order
        self.relay((), order, cx)

    def on_message(self, sender: pg.Peer, message: Any, cx: pg.Context) -> None:
        path, order = message
        if not self.heard:
            cx.wake_in("5 s", path[:1])
        self.heard = dict(sorted({**self.heard, path: order}.items()))
        if len(path) <= self.m:
            self.relay(path, order, cx)

    def relay(self, path: tuple[pg.Peer, ...], order: str, cx: pg.Context) -> None:
        path = (*path, cx.me)
        for peer in cx.peers:
            if peer not in path:
                cx.send(peer, (path, self.says(order, peer, cx)))

    def says(self, order: str, to: pg.Peer, cx: pg.Context) -> str:
        return order

    def on_timer(self, path: tuple[pg.Peer, ...], cx: pg.Context) -> None:
        self.decision = self.majority(path, cx)

    def majority(self, path: tuple[pg.Peer, ...], cx: pg.Context) -> str:
        others = [peer for peer in cx.peers if peer not in (*path, cx.me) and len(path) <= self.m]
        votes = [self.heard.get(path), *(self.majority((*path, peer), cx) for peer in others)]
        return "attack" if 2 * Counter(votes)["attack"] > len(votes) else "retreat"


class Traitor(General):
    """Tells each peer whatever it likes."""

    def says(self, order: str, to: pg.Peer, cx: pg.Context) -> str:
        return cx.choose(["attack", "retreat"])


def loyal_generals_agree(world: pg.World) -> None:
    loyal = [peer.state for peer in world.peers if not isinstance(peer.state, Traitor)]
    decisions = {state.decision for state in loyal}
    assert len(decisions) == 1 and None not in decisions, "the loyal generals disagree"
