"""The model checker finds what a simulation finds, or says that its search is incomplete."""

from __future__ import annotations

import datetime
import functools
import io
import logging
import os
import queue
import random
import time
import uuid
from collections import defaultdict
from dataclasses import dataclass, field
from types import SimpleNamespace
from typing import Any

import numpy as np
import peerglass as pg
import pytest
from peerglass.found import in_lines
from pingpong import PingPong

GO = pg.ask(0, "go")


def silent(world: pg.World) -> None:
    assert not any(peer.events for peer in world.peers)


def answered(world: pg.World) -> None:
    assert world.peers[0].events


def gaps(lab: pg.Scenario, **limits: Any) -> str:
    """Returns the gaps of a search, after asserting that it neither passes nor claims a proof."""
    with pytest.warns(pg.IncompleteSearchWarning):
        found = lab.check(0, **limits)
    assert found and found.broken is None and not found.complete
    assert not found.covered.startswith(("all", "every"))
    assert all(gap in str(found) for gap in found.gaps)
    return " ".join(found.gaps)


def both_find(lab: pg.Scenario, *faults: dict[str, Any]) -> pg.Found:
    """Asserts that a simulation and the checker both break `silent`, with as many faults."""
    assert lab.simulate(faults=faults).count("kind == event")
    found = lab.but(laws=[silent]).check(len(faults))
    assert found.broken, found
    assert found.run.count("kind == event")
    return found


class Burst(pg.Protocol):
    """Sends itself equal messages, and tells when all have arrived."""

    def on_command(self, count: int, cx: pg.Context) -> None:
        self.missing = count
        for _ in range(count):
            cx.send(cx.me, "coin")

    def on_message(self, sender: pg.Peer, message: str, cx: pg.Context) -> None:
        self.missing -= 1
        if not self.missing:
            cx.emit("paid")


def test_equal_messages_all_arrive_or_the_cut_is_reported() -> None:
    lab = pg.Scenario(Burst, peers=1, asks=pg.ask(0, 5))
    both_find(lab)
    assert not lab.but(at_rest=answered).check(0)
    assert "32 equal messages" in gaps(lab.but(asks=pg.ask(0, 33), at_rest=answered))


def test_a_search_that_reaches_its_state_limit_does_not_pass() -> None:
    lab = pg.Scenario(Burst, peers=1, asks=pg.ask(0, 30), laws=silent)
    assert "raise `states`" in gaps(lab, states=20)


class Ticks(pg.Protocol):
    def start(self, cx: pg.Context) -> None:
        cx.wake_in("1 s")

    def on_timer(self, timer: None, cx: pg.Context) -> None:
        cx.emit("tick")
        cx.wake_in("1 s")


class Snowball(Ticks):
    def on_timer(self, timer: None, cx: pg.Context) -> None:
        for _ in range(40):
            cx.wake_in("1 s")


def test_unbounded_growth_ends_the_search_before_memory_does() -> None:
    assert "events emitted" in gaps(pg.Scenario(Ticks, peers=1))
    assert "pending timers" in gaps(pg.Scenario(Snowball, peers=1))


class Overtakes(pg.Protocol):
    """Asked at 4 s, `long` is due at 10 s. `tick` at 5 s sets `short`, which is due at 7 s."""

    def start(self, cx: pg.Context) -> None:
        self.log: tuple[str, ...] = ()
        cx.wake_in("5 s", "tick")

    def on_command(self, command: str, cx: pg.Context) -> None:
        self.log += (command,)
        cx.wake_in("6 s", "long")

    def on_timer(self, timer: str, cx: pg.Context) -> None:
        self.log += (timer,)
        if timer == "tick":
            cx.wake_in("2 s", "short")
        if self.log == ("go", "tick", "short"):
            cx.emit("overtaken")


def test_a_timer_overtakes_a_longer_one_that_was_set_at_an_unknown_time() -> None:
    both_find(pg.Scenario(Overtakes, peers=1, asks=pg.ask(0, "go", at="4 s")))


class Expires(pg.Protocol):
    def on_command(self, command: str, cx: pg.Context) -> None:
        if cx.now > 0.5:
            cx.emit("expired")


def test_reading_the_clock_is_a_gap() -> None:
    lab = pg.Scenario(Expires, peers=1, asks=GO)
    assert lab.simulate().count("type == expired")
    assert "clock" in gaps(lab.but(laws=silent))


class FirstOffer(pg.Protocol):
    """Tells if the first of two offers came from the peer that it was told to watch."""

    def start(self, cx: pg.Context) -> None:
        self.offers: Any = {}

    def on_command(self, watched: int, cx: pg.Context) -> None:
        cx.send(pg.Peer(0), watched)

    def on_message(self, sender: pg.Peer, watched: int, cx: pg.Context) -> None:
        self.offers[sender] = watched
        if len(self.offers) == 2:
            cx.wake_in("1 s", pg.Peer(watched))

    def on_timer(self, watched: pg.Peer, cx: pg.Context) -> None:
        if next(iter(self.offers)) == watched:
            cx.emit("first")


@pytest.mark.parametrize("watched", [1, 2])
def test_each_order_of_a_dict_is_a_state(watched: int) -> None:
    asks = [pg.ask(watched, watched, at="1 s"), pg.ask(3 - watched, watched, at="2 s")]
    both_find(pg.Scenario(FirstOffer, peers=3, asks=asks))


class Members(pg.Protocol):
    def start(self, cx: pg.Context) -> None:
        self.groups = {"all": [{pg.Peer(0), pg.Peer(1)}]}

    def on_command(self, command: str, cx: pg.Context) -> None:
        members = self.groups["all"][0]
        for peer in members:
            cx.send(peer, members)
        cx.emit("leader", peer=members.pop() if command == "any" else min(members))


def test_the_order_of_a_set_is_a_gap_only_where_it_matters() -> None:
    assert "order of a set" in gaps(pg.Scenario(Members, peers=2, asks=pg.ask(0, "any")))
    assert not pg.Scenario(Members, peers=2, asks=pg.ask(0, "least")).check(0)


class FailsOver(pg.Protocol):
    def on_command(self, command: str, cx: pg.Context) -> None:
        cx.send(pg.Peer(1), command)

    def on_unreachable(self, peer: pg.Peer, cx: pg.Context) -> None:
        cx.emit("failover")


def test_a_sender_learns_that_a_crashed_peer_is_unreachable() -> None:
    found = both_find(pg.Scenario(FailsOver, peers=2, asks=GO), pg.crash(1, at="0.5 s"))
    assert "p0 learns that p1 is unreachable" in str(found)
    assert found.run.count("kind == unreachable") == 1


class Steps(pg.Protocol):
    survives = ("is_ready",)

    def __init__(self) -> None:
        self.is_ready, self.step = False, "use"

    def on_command(self, command: str, cx: pg.Context) -> None:
        if command == self.step and not self.is_ready:
            cx.emit("unprepared")
        self.is_ready = True


def test_a_peer_misses_asks_while_it_is_down_and_restarts_as_a_new_object() -> None:
    lab = pg.Scenario(Steps, peers=1, asks=[pg.ask(0, "prepare"), pg.ask(0, "use", at="5 s")])
    found = both_find(lab, pg.crash(0, at="0.5 s", back="2 s"))
    assert "p0 misses the request 'prepare'" in str(found)


class AnswersOnce(PingPong):
    """Answers a question only the first time, so a lost answer is requested for ever."""

    has_answered = False

    def on_message(self, sender: pg.Peer, message: Any, cx: pg.Context) -> None:
        if not self.has_answered:
            self.has_answered = True
            super().on_message(sender, message, cx)


def test_retransmitting_for_ever_violates_an_at_rest_invariant() -> None:
    lab = pg.Scenario(AnswersOnce, peers=2, asks=pg.ask(0, pg.Peer(1)), at_rest=answered)
    assert not lab.check(0)
    found = lab.check(1, kinds=["lost"])
    assert found.broken and found.cycle is not None
    assert [event["what"] for event in found.path[found.cycle :]] == ["timer", "message"]
    assert "repeat for ever" in str(found)


class Guesses(pg.Protocol):
    """Asks a random peer until p1 answers."""

    def on_command(self, command: str, cx: pg.Context) -> None:
        cx.send(cx.choose([pg.Peer(1), pg.Peer(2)]), "question")

    def on_message(self, sender: pg.Peer, message: str, cx: pg.Context) -> None:
        if message == "question":
            cx.send(sender, "answer")
        elif sender == pg.Peer(1):
            cx.emit("answered")
        else:
            self.on_command("again", cx)


class Durable(PingPong):
    """Saves its questions, and asks them again after a crash."""

    survives = ("waiting",)

    def restart(self, cx: pg.Context) -> None:
        for number in self.waiting:
            self.on_timer(number, cx)


def test_cycles_that_a_fair_run_leaves_are_no_livelock() -> None:
    assert not pg.Scenario(Guesses, peers=3, asks=GO, at_rest=answered).check(0)
    lab = pg.Scenario(Durable, peers=2, asks=pg.ask(0, pg.Peer(1)), at_rest=answered)
    assert not lab.check(2, kinds=["crash", "lost"])


class Blinks(Ticks):
    is_on = False

    def on_timer(self, timer: None, cx: pg.Context) -> None:
        self.is_on = not self.is_on
        cx.wake_in("1 s")


def test_an_invariant_that_holds_only_intermittently_is_undecided() -> None:
    lab = pg.Scenario(Blinks, peers=1, at_rest=lambda world: world.peers[0].state.is_on)
    assert "never comes to rest" in gaps(lab)


CALLS = [0]


class Global(pg.Protocol):
    def on_command(self, command: str, cx: pg.Context) -> None:
        CALLS[0] += 1
        self.is_overused = CALLS[0] > 10**9


class Shared(pg.Protocol):
    calls = 0

    def on_command(self, command: str, cx: pg.Context) -> None:
        Shared.calls += 1


class Rare(pg.Protocol):
    def on_command(self, command: str, cx: pg.Context) -> None:
        self.is_hit = random.random() < 1e-12


class RareInNumPy(pg.Protocol):
    def on_command(self, command: str, cx: pg.Context) -> None:
        self.is_hit = np.random.random() < 1e-12


GENERATOR = np.random.default_rng(1)


class RareInGenerator(pg.Protocol):
    def on_command(self, command: str, cx: pg.Context) -> None:
        self.is_hit = GENERATOR.random() < 1e-12


class Alternates(pg.Protocol):
    def on_command(self, command: str, cx: pg.Context) -> None:
        CALLS[0] += 1
        self.is_odd = CALLS[0] % 2


class Unique(pg.Protocol):
    def on_command(self, command: str, cx: pg.Context) -> None:
        self.name = uuid.uuid4().hex


class Aliased(pg.Protocol):
    def on_command(self, command: str, cx: pg.Context) -> None:
        self.acks: list[int] = []
        cx.wake_in("1 s", self.acks)


@pytest.mark.parametrize(
    ("protocol", "reason"),
    [
        (Global, "`CALLS` changed"),
        (Shared, "`Shared.calls` changed"),
        (Rare, "`random.getstate()` changed"),
        (RareInNumPy, "`numpy.random.get_state()` changed"),
        (RareInGenerator, "`GENERATOR` changed"),
        (Alternates, "called again"),
        (Unique, "called again"),
        (Aliased, "a timer holds"),
    ],
)
def test_state_outside_self_is_a_gap(protocol: type[pg.Protocol], reason: str) -> None:
    assert reason in gaps(pg.Scenario(protocol, peers=1, asks=GO))


def seconds() -> int:
    return int(time.time())


@dataclass
class Stamped:
    at: float = field(default_factory=time.time)


@pytest.mark.parametrize(
    ("body", "used"),
    [
        ("int(time.time()) // 3600", "time.time"),
        ("monotonic() < 0", "time.monotonic"),
        ("seconds() < 0", "time.time"),
        ("Stamped().at < 0", "time.time"),
        ("self.hour", "time.time"),
        ("[datetime.datetime.now().year for _ in 'a']", "datetime.now"),
        ("0; import time as clock; clock.time_ns()", "time.time_ns"),
        ("0; from datetime import date; date.today()", "date.today"),
        ("command != 'never' and time.perf_counter() < 0", "time.perf_counter"),
        ("command == 'never' and time.perf_counter()", None),
        ("os.urandom(8) == b''", "os.urandom"),
        ("random.SystemRandom().random() < 1e-12", "random.SystemRandom"),
        ("random.Random().random() < 1e-12", "random.Random()"),
        ("0; import secrets; secrets.token_hex()", "secrets.token_hex"),
        ("self.time + 1", None),
        ("(lambda time: time.real)(1)", None),
        ("datetime.timedelta(seconds=3).seconds", None),
        ("random.Random(7).random()", None),
        ("0; rng = random.Random(); rng.seed(7)", None),
    ],
)
def test_the_system_s_clock_and_rng_are_gaps(body: str, used: str | None) -> None:
    hour = "hour = property(lambda self: time.time() // 3600)" if "hour" in body else "time = 0"
    source = f"class Lease(pg.Protocol):\n {hour}\n def on_command(self, command, cx):\n  self.x = "
    scope = globals() | {"monotonic": time.monotonic, "datetime": datetime, "os": os}
    exec(source + body, scope)
    lab = pg.Scenario(scope["Lease"], peers=1, asks=GO)
    assert f"uses `{used}`" in gaps(lab) if used else not lab.check(0)


@pytest.mark.parametrize("make", [io.StringIO, lambda: [ValueError("kept")], lambda: Holder()])
def test_a_state_without_sets_has_no_gap_about_them(make: Any) -> None:
    class Keeps(pg.Protocol):
        def start(self, cx: pg.Context) -> None:
            self.kept = make()

        def on_command(self, command: str, cx: pg.Context) -> None:
            self.asked = True

    assert not pg.Scenario(Keeps, peers=1, asks=GO).check(0)


class Holder:
    def __init__(self) -> None:
        self.scale = functools.partial(pow, 2)


def test_an_invariant_uses_a_seen_peer_as_a_peer() -> None:
    def numbered(world: pg.World) -> None:
        first, second = world.peers
        assert (int(first), "ab"[second], second.number) == (0, "b", 1)
        assert first < second <= pg.Peer(1) and pg.Peer(0) < second > 0

    lab = pg.Scenario(Logs, peers=2, laws=[numbered], duration="1 s")
    assert not lab.check(0)
    lab.simulate()


LOG = logging.getLogger(__name__)


class Logs(pg.Protocol):
    def on_command(self, command: str, cx: pg.Context) -> None:
        self.log = LOG.getChild(str(cx.me))
        LOG.debug("asked")
        cx.send(cx.me, command)


def test_logging_is_no_gap() -> None:
    assert not pg.Scenario(Logs, peers=1, asks=GO).check(0)


class Defaults(pg.Protocol):
    def on_command(self, command: str, cx: pg.Context) -> None:
        default = cx.choose([0, 1])
        self.table: defaultdict[str, int] = defaultdict(lambda: default)
        cx.wake_in("1 s")

    def on_timer(self, timer: None, cx: pg.Context) -> None:
        if self.table["key"]:
            cx.emit("one")


class Phases(pg.Protocol):
    def start(self, cx: pg.Context) -> None:
        self.phase = self.start


def test_functions_in_a_state_are_told_apart_or_refused() -> None:
    assert pg.Scenario(Defaults, peers=1, asks=GO, laws=silent).check(0).broken
    with pytest.raises(
        pg.PeerglassError, match=r"`phase` of p0 holds <bound method.*store its name"
    ):
        pg.Scenario(Phases, peers=1).check()


@pytest.mark.parametrize(
    ("make", "remedy"),
    [
        (lambda peer, cx: cx, "pass `cx` to methods"),
        (lambda peer, cx: [queue.PriorityQueue()], "use a list with `heapq`"),
        (lambda peer, cx: SimpleNamespace(node=peer), "pass the peer to the helper's methods"),
    ],
)
def test_a_state_that_cannot_be_copied_gets_its_remedy(make: Any, remedy: str) -> None:
    class Keeps(pg.Protocol):
        def start(self, cx: pg.Context) -> None:
            self.kept = make(self, cx)

    with pytest.raises(pg.PeerglassError, match=f"`kept` of p0 holds .*{remedy}") as raised:
        pg.Scenario(Keeps, peers=1).check()
    assert "after" not in getattr(raised.value, "__notes__", [])


class Announces(pg.Protocol):
    def on_command(self, command: str, cx: pg.Context) -> None:
        cx.emit("asked")
        cx.send(pg.Peer(1), command)

    def on_message(self, sender: pg.Peer, message: str, cx: pg.Context) -> None:
        cx.emit("heard")


def test_an_invariant_that_changes_its_argument_does_not_hide_a_violation() -> None:
    def drains(world: pg.World) -> None:
        first, second = (peer.events for peer in world.peers)
        assert not (first and second)
        del first[:]

    assert pg.Scenario(Announces, peers=2, asks=GO, laws=drains).check(0).broken


def test_a_counterexample_prints_a_cyclic_value() -> None:
    value: dict[int, object] = {}
    value |= {key: {"parent": value} for key in range(20)}
    event = {"what": "ask", "peer": 0, "value": value, "surprise": None}
    assert repr(value) in in_lines([event | {"sent": [], "told": [], "changed": []}])[0]


def test_a_story_reads_each_global_event_once() -> None:
    class Counted(list[tuple[int, dict[str, str]]]):
        scans = 0

        def __iter__(self) -> Any:
            self.scans += 1
            return super().__iter__()

    start = {"what": "start", "peer": 0, "value": None, "surprise": None}
    path = [start | {"sent": [], "told": [], "changed": []}] * 3
    heals = Counted((at, {"what": "heal"}) for at in range(4))
    assert ["heals" in it for it in in_lines(path, heals)] == [True, False] * 3 + [True]
    assert heals.scans == 1
