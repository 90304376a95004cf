"""A search finds a bug just within its limits, and reports the runs that it has cut."""

from __future__ import annotations

import itertools
import re
from typing import Any

import peerglass as pg
import pytest
from sizes import long_unless

pytestmark = pytest.mark.filterwarnings("ignore:.*incomplete")


class Detour(pg.Protocol):
    """Pays twice for a copied message, but only after a detour of this `kind` and `size`."""

    kind, size, ticks = "none", 0, False

    def start(self, cx: pg.Context) -> None:
        self.got = self.paid = 0
        if self.ticks:
            cx.wake_in(10)

    def on_command(self, command: None, cx: pg.Context) -> None:
        cx.send(1, ("pay", 0))

    def on_message(self, sender: pg.Peer, message: tuple[str, int], cx: pg.Context) -> None:
        if message[1]:
            return self.on_timer(message, cx)
        self.got += 1
        if self.got == 1:
            self.paid = 1
        elif self.got == 2:
            self._begin(cx)

    def _begin(self, cx: pg.Context) -> None:
        for _ in range(self.size):
            if self.kind == "equal":
                cx.send(cx.me, ("pay", self.size))
            elif self.kind == "timers":
                cx.wake_in(1, ("pay", self.size))
            elif self.kind == "events":
                cx.emit("step")
        if self.kind in ("messages", "rounds"):
            self.on_timer(("pay", 1), cx)
        elif self.kind == "events":
            cx.send(cx.me, ("pay", self.size))
        elif self.kind == "none":
            self.paid = 2

    def on_timer(self, step: tuple[str, int] | None, cx: pg.Context) -> None:
        if step and step[1] >= self.size:
            self.paid = 2
        elif step and self.kind == "rounds":
            cx.wake_in(0.001, ("pay", step[1] + 1))
        elif step:
            cx.send(cx.me, ("pay", step[1] + 1))


def detour(copies: int = 1, **parameters: Any) -> pg.Scenario:
    invariants = [lambda world: world.peers[1].state.paid < 2]
    asks = [pg.ask(0, None)] * copies
    lab = pg.Scenario(Detour, peers=2, duration=30, asks=asks, invariants=invariants)
    return lab.but(parameters=parameters)


LIMITS = [
    pytest.param("messages", 1990, 2010, marks=pytest.mark.long),
    ("equal", 31, 33),
    ("timers", 31, 33),
    ("events", 1000, 1001),
]


@pytest.mark.parametrize("ticks", [False, True])
@pytest.mark.parametrize(("kind", "within", "beyond"), LIMITS)
def test_a_bug_behind_a_limit_is_found_or_a_gap(
    kind: str, within: int, beyond: int, ticks: bool
) -> None:
    saved = detour(ticks=ticks).hunt(runs=100, kinds=["copied"], max_faults=1)
    for size in (within, beyond):
        keys = {"kind": kind, "size": size, "ticks": ticks}
        founds = [detour(2, **keys).hunt(runs=1, kinds=[]), detour(**keys).recheck(saved)]
        for found in founds:
            assert found.broken if size == within else found.gaps and not found.broken, found
        checked = detour(2, **keys).check(0)
        assert checked.broken if size == within or kind == "messages" else checked.gaps


@pytest.mark.parametrize("kind", ["equal", "timers", "events"])
def test_a_limit_that_few_runs_reach_is_stated(kind: str) -> None:
    class Rare(Detour):
        def _begin(self, cx: pg.Context) -> None:
            if cx.choose(range(50)) == 0:
                super()._begin(cx)

    keys = {"asks": [pg.ask(0, None)] * 2, "parameters": {"kind": kind, "size": 1001}}
    found = pg.Scenario(Rare, peers=2, **keys).hunt(runs=1000, kinds=[])
    assert not found and "under a tenth of the runs: runs were cut at more than" in str(found)


def test_a_recheck_follows_the_timers_after_its_last_event() -> None:
    saved = detour().hunt(runs=100, kinds=["copied"], max_faults=1)
    assert detour(kind="rounds", size=500).recheck(saved).broken


@pytest.mark.long
def test_a_missed_ask_does_not_end_a_long_run() -> None:
    class Misses(pg.Protocol):
        """Counts after a restart, until it gets its ask."""

        survives = ("is_asked",)

        def start(self, cx: pg.Context) -> None:
            self.is_asked, self.ticks = False, 0

        def on_command(self, command: None, cx: pg.Context) -> None:
            self.is_asked = True

        def restart(self, cx: pg.Context) -> None:
            cx.wake_in(0.01)

        def on_timer(self, timer: None, cx: pg.Context) -> None:
            if not self.is_asked:
                self.ticks += 1
                cx.send(cx.me, "tick")
                cx.wake_in(0.01)

    invariants = [lambda world: not world.peers[0].up or world.peers[0].state.ticks < 400]
    lab = pg.Scenario(Misses, peers=1, asks=[pg.ask(0, None)], invariants=invariants)
    found = lab.but(duration=6).hunt(runs=5000, kinds=["crash"], max_faults=1)
    assert found.broken


class Token(pg.Protocol):
    """Passes a token on for ever, and adds `step` to it."""

    step, is_asked = 0, False

    def start(self, cx: pg.Context) -> None:
        if cx.me == 0:
            cx.send(1, 0)

    def on_command(self, command: None, cx: pg.Context) -> None:
        self.is_asked = True

    def on_message(self, sender: pg.Peer, token: int, cx: pg.Context) -> None:
        cx.send(cx.choose(cx.peers), token + self.step)


def test_a_token_that_circulates_is_a_gap_only_if_its_states_never_repeat() -> None:
    lab = pg.Scenario(Token, peers=3, duration=50, asks=[pg.ask(0, None, at=20)])
    found = lab.hunt(runs=20, kinds=[])
    assert not found and "have lasted for the scenario's 50 s" in str(found)
    assert "2,000 in a row" in lab.but(parameters={"step": 1}).hunt(runs=1, kinds=[]).gaps[0]
    unasked = lab.but(invariants=[lambda world: not world.peers[0].state.is_asked])
    assert not lab.but(invariants=[lambda world: True]).recheck(unasked.hunt(runs=20, kinds=[]))


def test_a_timer_for_each_heartbeat_does_not_reach_the_limit_by_chance() -> None:
    class Watches(pg.Protocol):
        def start(self, cx: pg.Context) -> None:
            if cx.me == 0:
                cx.wake_in(1)

        def on_timer(self, timer: None, cx: pg.Context) -> None:
            if cx.me == 0:
                cx.send(1, "beat")
                cx.wake_in(1)

        def on_message(self, sender: pg.Peer, message: str, cx: pg.Context) -> None:
            cx.wake_in(3)

    assert not pg.Scenario(Watches, peers=2).hunt(runs=1000, kinds=[])


def test_a_tick_that_emits_an_event_does_not_reach_the_limit_by_chance() -> None:
    class Ticks(pg.Protocol):
        def start(self, cx: pg.Context) -> None:
            cx.wake_in(1)

        def on_timer(self, timer: None, cx: pg.Context) -> None:
            cx.emit("tick")
            cx.wake_in(1)

    found = pg.Scenario(Ticks, peers=2).hunt(runs=300)
    assert not found and "were cut" not in str(found)


class Busy(pg.Protocol):
    """Is correct, but reaches the limit of this `kind` within 30 s."""

    kind, is_asked = "none", False

    def start(self, cx: pg.Context) -> None:
        self.ticks = 0
        cx.wake_in(0.01, "tick")

    def on_command(self, command: None, cx: pg.Context) -> None:
        self.is_asked = True

    def on_timer(self, timer: str, cx: pg.Context) -> None:
        if timer != "tick":
            return
        self.ticks += 1
        cx.wake_in(0.01, "tick")
        if self.kind == "events":
            cx.emit("beat")
        elif self.kind == "timers" and self.ticks > 500:
            cx.wake_in(1, "expiry")
        elif self.kind == "messages" and self.ticks == 500:
            cx.send(0, 0)

    def on_message(self, sender: pg.Peer, count: int, cx: pg.Context) -> None:
        if count < 3000:
            cx.send(0, count + 1)


LATE_CUTS = {
    ("timers", True, False),
    ("timers", False, True),
    ("messages", False, True),
    ("messages", False, False),
}
"""The default tier's cases: each kind of cut with and without a gap."""


@pytest.mark.parametrize(
    ("kind", "keys", "at_rest"),
    long_unless(
        lambda kind, keys, at_rest: (kind, bool(keys), bool(at_rest)) in LATE_CUTS,
        itertools.product(
            ["events", "timers", "messages"], [{}, {"duration": 30}], [[], [lambda world: True]]
        ),
    ),
)
def test_a_late_cut_fails_only_a_test_that_needs_the_run(
    kind: str, keys: dict[str, Any], at_rest: list[Any]
) -> None:
    lab = pg.Scenario(Busy, peers=1, asks=[pg.ask(0, None)], at_rest=at_rest, **keys)
    saved = lab.but(invariants=[lambda world: not world.peers[0].state.is_asked]).check(0)
    fixed = lab.but(invariants=[lambda world: True], parameters={"kind": kind})
    is_gap = bool(keys or (at_rest and kind == "messages"))
    for found in (fixed.hunt(runs=1, kinds=[]), fixed.recheck(saved)):
        assert found.broken is None and bool(found) == bool(found.gaps) == is_gap, found
        assert re.search("were cut|never stop|never comes to rest", str(found))


def test_the_speed_of_the_machine_fails_no_test_without_a_duration() -> None:
    found = pg.Scenario(Busy, peers=1).hunt(seconds=1e-6, kinds=[])
    assert not found and "raise `seconds`" in str(found)


def test_a_numbered_token_fails_no_test_without_a_duration() -> None:
    lab = pg.Scenario(Token, peers=3, asks=[pg.ask(0, None)], parameters={"step": 1})
    saved = lab.but(invariants=[lambda world: not world.peers[0].state.is_asked]).check(0)
    fixed = lab.but(invariants=[lambda world: True])
    assert not fixed.hunt(runs=1, kinds=[]) and not fixed.recheck(saved)


class Slotted:
    __slots__ = ("voters",)

    def __init__(self) -> None:
        self.voters = {1, 2}


@pytest.mark.filterwarnings("ignore:.*incomplete")
@pytest.mark.parametrize("handler", ["start", "on_command"])
@pytest.mark.parametrize(
    ("make", "read"),
    [
        (lambda: [[[[[{"voters": {1, 2}}]]]]], lambda it: it[0][0][0][0][0]["voters"]),
        (lambda: {8, 0}, lambda it: it),
        (Slotted, lambda it: it.voters),
    ],
)
def test_the_order_of_a_set_is_a_gap_wherever_the_state_holds_it(
    make: Any, read: Any, handler: str
) -> None:
    def gaps(choose: Any) -> tuple[str, ...]:
        def asks_one(self: Any, *arguments: Any) -> None:
            arguments[-1].send(choose(read(self.held)) % 3, read(self.held))

        def init(self: Any) -> None:
            self.held = make()

        members = {"__init__": init, handler: asks_one, "on_message": lambda *_: None}
        lab = pg.Scenario(type("Asks", (pg.Protocol,), members), peers=3)
        return lab.but(asks=[pg.ask(0, None)] * (handler != "start")).check(0).gaps

    assert "order of a set" in str(gaps(lambda voters: next(iter(voters))))
    assert not gaps(min)
