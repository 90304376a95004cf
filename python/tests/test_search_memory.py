"""Searches with an invariant that remembers earlier states."""

from __future__ import annotations

import abc
import functools
import threading
from collections import defaultdict
from dataclasses import dataclass
from types import SimpleNamespace
from typing import Any

import numpy as np
import peerglass as pg
import pytest
from peerglass._search.invariants import resetting
from sizes import sized

pytestmark = pytest.mark.filterwarnings("ignore:.*incomplete")


class Terms(pg.Protocol):
    falls = False

    def start(self, cx: pg.Context) -> None:
        self.term = 0

    def on_command(self, command: None, cx: pg.Context) -> None:
        self.term += 1
        cx.send(1 - int(cx.me), self.term)

    def on_message(self, sender: pg.Peer, term: int, cx: pg.Context) -> None:
        self.term = term if self.falls else max(self.term, term)


LAST: dict[int, int] = {}


def remember(last: Any, world: pg.World) -> None:
    term = world.peers[0].state.term
    assert term >= last.get(0, 0), "the term fell"
    last[0] = term


def in_global(world: pg.World) -> None:
    remember(LAST, world)


def in_default(world: pg.World, box: Any = SimpleNamespace(last={})) -> None:  # noqa: B008
    remember(box.last, world)


def in_closure() -> Any:
    last = 0

    def never_falls(world: pg.World) -> None:
        nonlocal last
        assert world.peers[0].state.term >= last
        last = world.peers[0].state.term

    return never_falls


class Monitor:
    highest = 0

    def in_object(self, world: pg.World) -> None:
        assert world.peers[0].state.term >= self.highest
        self.highest = world.peers[0].state.term


class Updated(Monitor):
    update = Monitor.in_object


def in_method(world: pg.World, monitor: Updated = Updated()) -> None:  # noqa: B008
    monitor.update(world)


class Abstract(Updated, abc.ABC):
    pass


@dataclass(slots=True)
class Slotted:
    highest: int = 0
    in_slot = Monitor.in_object


def in_array(last: Any) -> Any:
    def never_falls(world: pg.World) -> None:
        assert world.peers[0].state.term >= last[0]
        last[0] = world.peers[0].state.term

    return never_falls


def in_class(world: pg.World) -> None:
    assert world.peers[0].state.term >= Monitor.highest
    Monitor.highest = world.peers[0].state.term


SIMULATIONS: dict[str, Any] = {
    "none": lambda lab: None,
    "whole": lambda lab: lab.simulate(capture="off"),
    "unfinished": lambda lab: (sim := lab.start(), sim.run_for(0.5), sim.run_for(5)),
}


@pytest.mark.parametrize(
    "simulation",
    [pytest.param(it, marks=() if it == "unfinished" else pytest.mark.long) for it in SIMULATIONS],
)
@pytest.mark.parametrize(
    "law",
    [
        in_global,
        in_default,
        in_closure(),
        Monitor().in_object,
        in_method,
        Abstract().in_object,
        Slotted().in_slot,
        in_array(np.zeros(2)),
        in_array(bytearray(2)),
        in_class,
        functools.update_wrapper(functools.partial(remember, {}), remember),
        functools.partial(remember, {}),
    ],
)
def test_an_invariant_with_a_memory_sees_one_run_at_a_time(law: Any, simulation: str) -> None:
    right, wrong = terms(Terms, law)
    # The cases share their invariants.
    with resetting([law]):
        SIMULATIONS[simulation](terms(Terms, law)[0])
        assert not right.hunt(runs=sized(20, 100), max_faults=0)
        found = wrong.hunt(runs=100, max_faults=0)
        assert "term 2 -> 1" in str(found)
        assert wrong.recheck(found).broken and not right.recheck(found)
        checked = right.check(0)
        assert checked.broken is None and "remembers" in checked.gaps[0]


class Locked(Terms):
    def start(self, cx: pg.Context) -> None:
        self.term, self.lock = 0, threading.Lock()


def terms(protocol: type[Terms], invariant: Any) -> tuple[pg.Scenario, pg.Scenario]:
    """Returns a correct scenario and a faulty one."""
    asks = [pg.ask(peer, None) for peer in (0, 0, 1)]
    right = pg.Scenario(protocol, peers=2, asks=asks, invariants=[invariant])
    return right, right.but(parameters={"falls": True})


@pytest.mark.parametrize("protocol", [Terms, Locked])
def test_a_real_violation_leaves_no_memory_for_the_next_search(protocol: type[Terms]) -> None:
    right, wrong = terms(protocol, in_closure())
    found = wrong.hunt(runs=100, max_faults=0)
    assert wrong.recheck(found).broken and not right.recheck(found)


@pytest.mark.parametrize("simulation", SIMULATIONS)
@pytest.mark.parametrize("protocol", [Terms, Locked])
def test_a_memory_of_another_run_excuses_no_state(protocol: type[Terms], simulation: str) -> None:
    has_led = set[bool]()

    def first_to_lead(world: pg.World) -> None:
        own, other = (peer.state.term if peer.up else 0 for peer in world.peers)
        has_led.update([True] * (own > other))
        assert has_led or not other

    asks = [pg.ask(0, None, at=1), pg.ask(1, None, at=2)]
    lab = pg.Scenario(protocol, peers=2, asks=asks, invariants=[first_to_lead], every_event=True)
    SIMULATIONS[simulation](lab)
    assert all(lab.hunt(seed=seed, runs=50, max_faults=0).broken for seed in range(4))


def test_a_search_keeps_what_a_simulation_has_collected_and_the_user_has_set() -> None:
    limit, seen = 9, set[int]()

    def collect(world: pg.World) -> bool:
        seen.add(world.peers[0].state.term)
        return world.peers[0].state.term <= limit

    lab = pg.Scenario(Terms, peers=2, asks=[pg.ask(0, None)] * 2, invariants=[collect])
    lab.simulate()
    assert 1 not in seen and not lab.but(asks=lab.asks[:1]).check(0) and seen == {0, 1, 2}
    limit = 1
    assert lab.check(0).broken and lab.hunt(runs=9, kinds=[]).broken


@pytest.mark.parametrize("simulation", SIMULATIONS)
@pytest.mark.parametrize("protocol", [Terms, Locked])
def test_an_invariant_with_a_memory_may_raise_any_error(
    protocol: type[Terms], simulation: str
) -> None:
    seen = [0]

    def never_falls(world: pg.World) -> None:
        if world.peers[0].state.term < seen[-1]:
            raise ValueError("the term fell")
        seen.append(world.peers[0].state.term)

    right, wrong = terms(protocol, never_falls)
    SIMULATIONS[simulation](right)
    assert not right.hunt(runs=100, max_faults=0)
    with pytest.raises(ValueError, match="term 2 -> 1"):
        wrong.hunt(runs=100, max_faults=0)
    assert "remembers earlier states" in right.but(protocol=Terms).check(0).gaps[0]


def test_a_memory_that_returns_to_its_first_value_is_seen() -> None:
    last = 0

    def by_one(world: pg.World) -> None:
        nonlocal last
        assert world.peers[0].state.term <= last + 1
        last = world.peers[0].state.term

    class Alone(Terms):
        def on_command(self, command: None, cx: pg.Context) -> None:
            self.term += 1

    lab = pg.Scenario(Alone, peers=2, asks=[pg.ask(it, None) for it in (0, 0, 1)])
    checked = lab.but(invariants=[by_one]).check(0)
    assert checked.broken is None and "remembers" in checked.gaps[0]


def test_a_memory_that_excuses_only_a_rare_run_is_seen() -> None:
    class Commits(pg.Protocol):
        def start(self, cx: pg.Context) -> None:
            self.senders: list[int] = []
            if cx.me != 0:
                cx.send(0, None)

        def on_message(self, sender: pg.Peer, message: None, cx: pg.Context) -> None:
            self.senders.append(int(sender))

    def commit_follows_vote(world: pg.World) -> None:
        senders = getattr(world.peers[0].state, "senders", [])
        votes.update([True] * (len(senders) in (4, 6) and senders != [2, 5, 4, 1]))
        assert votes or len(senders) != 5

    lab = pg.Scenario(Commits, peers=7, invariants=[commit_follows_vote])
    for seed in range(4):
        votes = set[bool]()
        assert lab.hunt(seed=seed, runs=5000, kinds=[]).broken


def test_a_memory_is_seen_even_if_it_accuses_no_state() -> None:
    class Toggles(Terms):
        def start(self, cx: pg.Context) -> None:
            self.term = 0
            cx.wake_in(1)

        def on_timer(self, timer: None, cx: pg.Context) -> None:
            self.term = 1 - self.term
            cx.wake_in(1)

    lab = pg.Scenario(Toggles, peers=1, invariants=[in_closure()])
    assert "remembers" in lab.check(0).gaps[0] and lab.hunt(runs=5, kinds=[]).broken


@pytest.mark.parametrize("limit", [1, 9])
@pytest.mark.parametrize(("method", "options"), [("hunt", {"runs": 50}), ("check", {})])
def test_caches_and_collectors_keep_their_data(method: str, options: Any, limit: int) -> None:
    cache, seen, by_term = dict[int, bool](), list[int](), defaultdict[int, list[int]](list)

    def collect(world: pg.World) -> bool:
        term = world.peers[0].state.term
        by_term[term].append(len(seen))
        if term not in seen:
            seen.append(term)
        if term not in cache:
            cache[term] = term <= limit
        return cache[term]

    lab = pg.Scenario(Terms, peers=2, asks=[pg.ask(0, None)] * 2, invariants=[collect])
    found = getattr(lab, method)(max_faults=0, **options)
    assert not found.gaps and bool(found.broken) == (limit == 1)
    assert seen == [*cache] == [*by_term] == [0, 1, 2]
    # One call for each state, in which p1's term is at most that of p0.
    assert found.broken or [*map(len, by_term.values())] == [1, 2, 3]


@pytest.mark.parametrize("folder", ["src", "lib/site-packages"])
def test_a_memory_is_found_wherever_it_is_installed(
    folder: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setitem(globals(), "__file__", f"/{folder}/rules.py")
    right, wrong = terms(Terms, Monitor().in_object)
    assert not right.hunt(runs=100, max_faults=0) and wrong.hunt(runs=100, max_faults=0).broken
