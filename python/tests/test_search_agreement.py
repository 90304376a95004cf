"""Generated protocols go through `simulate`, `check` and `hunt`, which must agree.

A protocol is a random table from (peer, state, input) to the next state, messages and a timer. Its
invariant forbids one combination of states. The simulator is the oracle for what can happen. The
engines that cannot run such a table must agree on which kinds of faults have which symptom.
"""

from __future__ import annotations

import asyncio
import itertools
import random
import threading
from functools import partial
from pathlib import Path
from typing import Any

import peerglass as pg
import pytest
from generated import seeds
from peerglass import net
from peerglass._search import FAULTS, SIMULATED_FAULTS
from peerglass.world import World
from sizes import long_unless, sized

STATES, PEERS, FUEL = 3, 3, 3
MARKER = object()


def generated(seed: int, can_be_copied: bool = True, has_markers: bool = False) -> pg.Scenario:
    rng = random.Random(seed)
    table = {
        key: (rng.randrange(STATES), rng.sample(range(PEERS), rng.randrange(3)), rng.random() < 0.3)
        for key in itertools.product(range(PEERS), range(STATES), ("ask", "message", "timer"))
    }

    class Table(pg.Protocol):
        survives = ("state",) if seed % 2 else ()

        def start(self, cx: pg.Context) -> None:
            self.state, self.lock = 0, None if can_be_copied else threading.Lock()
            self.marker = MARKER if has_markers else None

        def on_command(self, fuel: int, cx: pg.Context) -> None:
            self.react("ask", fuel, cx)

        def on_message(self, sender: pg.Peer, fuel: int, cx: pg.Context) -> None:
            self.react("message", fuel, cx)

        def on_timer(self, fuel: int, cx: pg.Context) -> None:
            self.react("timer", fuel, cx)

        def react(self, cause: str, fuel: int, cx: pg.Context) -> None:
            if self.marker not in (None, MARKER):
                return
            self.state, receivers, sets_timer = table[int(cx.me), self.state, cause]
            for peer in receivers if fuel > 1 else ():
                cx.send(peer, fuel - 1)
            if sets_timer and fuel > 1:
                cx.wake_in(1, 1)

    asks = [pg.ask(0, FUEL, at=1), pg.ask(1, 2, at=1)]
    model = {"fifo": seed % 3 == 0}
    return pg.Scenario(Table, peers=PEERS, asks=asks, duration=9, every_event=True, model=model)


def states_of(world: pg.World) -> tuple[int, ...] | None:
    is_whole = all(peer.up for peer in world.peers) and len(world.peers) == PEERS
    return tuple(peer.state.state for peer in world.peers) if is_whole else None


def reached(lab: pg.Scenario, search: Any) -> set[Any]:
    seen = set[Any]()
    search(lab.but(invariants=[lambda world: seen.add(states_of(world))]))
    return seen - {None}


def one_message(kind: str, place: int) -> Any:
    """Returns an interceptor that gives one message a fault."""
    places = itertools.count()

    def intercept(packet: Any) -> Any:
        if packet.sender == packet.receiver or next(places) != place:
            return None
        return {"lost": packet.drop, "copied": packet.duplicate}.get(
            kind, lambda: packet.delay(2)
        )()

    return intercept


def simulations(kind: str, lab: pg.Scenario) -> None:
    """Simulates runs with one fault that the searches count as one, whatever it hits."""
    for seed in range(6):
        peer, at = seed % PEERS, 0.99 + seed * 0.02
        others = [it for it in range(PEERS) if it != peer]
        faults = {
            "crash": [pg.crash(peer, at=at + 0.02, back=at + 0.03)],
            "healing-partition": [pg.partition([peer], others, at=at, until=at + 0.08)],
            "partition": [pg.partition([peer], others, at=at)],
        }
        intercept = one_message(kind, seed) if kind not in faults else None
        lab.simulate(seed, faults=faults.get(kind, []), intercept=intercept, capture="off")


def check_briefly(options: dict[str, Any], lab: pg.Scenario) -> None:
    assert lab.check(events=PEERS + 4, **options).broken is None


@pytest.mark.filterwarnings("ignore:.*a state cannot be copied")
@pytest.mark.parametrize("seed", seeds(range(sized(6, 204))))
def test_what_one_search_reaches_the_others_reach_too(seed: int) -> None:
    lab, kind = generated(seed), FAULTS[(seed + seed // 6) % len(FAULTS)]
    # Each timer that fires while the one message is late counts as a fault.
    options: dict[str, Any] = {"max_faults": 8 if kind == "early" else 1, "kinds": [kind]}

    def check(it: pg.Scenario) -> None:
        assert not it.check(**options)

    possible = reached(lab, check)
    assert reached(lab, lambda it: simulations(kind, it)) <= possible
    uncopied = generated(seed, can_be_copied=False)
    bounded = [reached(it, partial(check_briefly, options)) for it in (lab, uncopied)]
    assert bounded[0] == bounded[1] <= possible
    for scenario in (lab, uncopied):
        assert reached(scenario, lambda it: it.hunt(runs=sized(30, 100), **options)) <= possible
    marked = generated(seed, has_markers=True)
    for goal in random.Random(seed).sample(sorted(possible), min(sized(1, 2), len(possible))):
        laws = [lambda world, goal=goal: states_of(world) != goal]
        shortest = lab.but(invariants=laws).check(**options)
        again = lab.but(invariants=laws).recheck(shortest)
        assert shortest.broken and (again.broken, again.runs) == (shortest.broken, 1)
        for scenario in (it.but(invariants=laws) for it in (lab, uncopied, marked)):
            found = scenario.hunt(runs=50_000, **options)
            assert found.broken and scenario.recheck(found).path == found.path


BRIEF: dict[str, Any] = {"peers": 3, "duration": 2, "join": {"within": 0}}
LEADER = Path(__file__).resolve().parents[2] / "labs/leader.toml"
RAFT = pg.Scenario(protocol="raft", **BRIEF)


def all_up(world: pg.World) -> bool:
    return all(peer.up for peer in world.peers)


def stays_up(world: pg.World) -> bool:
    return world.now == 0 or all_up(world)


async def starts_once(world: World) -> None:
    starts = list[object]()

    async def application(peer: object) -> None:
        starts.append(peer)
        await asyncio.sleep(99)

    for name in "ab":
        world.start(name, application)
    await asyncio.sleep(2)
    assert len(starts) == 2


@pytest.mark.filterwarnings("ignore:.*incomplete")
@pytest.mark.parametrize("seed", seeds(range(sized(1, 3))))
@pytest.mark.parametrize("kind", long_unless(lambda kind: kind == "crash", FAULTS))
def test_in_every_engine_only_a_crash_stops_a_peer(kind: str, seed: int) -> None:
    options: dict[str, Any] = {"kinds": [kind], "seed": seed, "runs": 500 if kind == "crash" else 6}
    table, raft = (it.but(invariants=[all_up]) for it in (generated(seed), RAFT))
    hunted = [it.but(invariants=[stays_up]) for it in (RAFT, pg.Scenario(pg.Kademlia, **BRIEF))]
    results = [(it.recheck, it.check(1, kinds=[kind], events=5)) for it in (table, raft)]
    results += [(it.recheck, it.hunt(**options)) for it in (table, *hunted)]
    of_world = partial(World.recheck, starts_once), World.hunt(starts_once, max_outage=1, **options)
    for recheck, found in (*results, of_world):
        assert bool(found.broken) == (kind == "crash"), found
        assert not found.broken or recheck(found).broken


class Beats(pg.Protocol):
    """p0 sends numbers to p1, which notes whether one comes twice, or before its predecessor."""

    beats, survives = 3, ("sent", "heard", "symptoms")
    sent, heard, symptoms = 0, frozenset[int](), frozenset[str]()

    def start(self, cx: pg.Context) -> None:
        super().start(cx)
        if cx.me == 0:
            cx.wake_in(0.2, "beat")

    def on_timer(self, timer: Any, cx: pg.Context) -> None:
        if timer != "beat":
            super().on_timer(timer, cx)
        elif self.sent < self.beats:
            cx.send(1, self.sent)
            cx.wake_in(0.2, "beat")
            self.sent += 1

    def on_message(self, sender: pg.Peer, message: Any, cx: pg.Context) -> None:
        if not isinstance(message, int):
            super().on_message(sender, message, cx)
            return
        if message in self.heard:
            self.symptoms |= {"twice"}
        if message and message - 1 not in self.heard:
            self.symptoms |= {"overtakes"}
        self.heard |= {message}


class SimulatedBeats(Beats, pg.Kademlia):
    beats, survives = 20, (*Beats.survives, *pg.Kademlia.survives)


class UncopiedBeats(Beats):
    def start(self, cx: pg.Context) -> None:
        super().start(cx)
        self.lock = threading.Lock()


def lacks(symptom: str) -> Any:
    return lambda world: symptom not in getattr(world.peers[1].state, "symptoms", ())


@pytest.mark.filterwarnings("ignore:.*incomplete")
@pytest.mark.parametrize("seed", seeds(range(sized(1, 3))))
@pytest.mark.parametrize("kind", long_unless(lambda kind: kind == "copied", FAULTS))
def test_a_kind_of_fault_has_the_same_symptom_in_every_engine(kind: str, seed: int) -> None:
    for symptom in ("twice", "overtakes"):
        is_expected = (symptom == "twice") == (kind == "copied")
        lab, uncopied, simulated = (
            pg.Scenario(it, peers=3, duration=5, invariants=[lacks(symptom)])
            for it in (Beats, UncopiedBeats, SimulatedBeats)
        )
        hunted = lab, uncopied, simulated.but(join={"within": 0})
        runs = 2000 if is_expected else 10
        results = [(it, it.hunt(runs=runs, seed=seed, kinds=[kind])) for it in hunted]
        for scenario, found in [*results, (lab, lab.check(1, kinds=[kind]))]:
            assert bool(found.broken) == is_expected, found
            assert not found.broken or scenario.recheck(found).broken


async def delivers_promptly(world: World) -> None:
    async def reads(peer: net.Net) -> None:
        peer.on("beat")(lambda message: None)
        await peer.run()

    world.start("b", reads)
    sender = world.open("a")
    receiver = world.introduce("a", "b")
    for number in range(6):
        began = world.now
        await (await sender.send(receiver, number, topic="beat")).delivered()
        assert world.now - began < 0.5, "late"


@pytest.mark.parametrize("seed", seeds(range(sized(1, 3))))
@pytest.mark.parametrize("kind", long_unless(lambda kind: kind == "lost", FAULTS))
def test_in_a_world_every_kind_but_a_copy_delays_a_message(kind: str, seed: int) -> None:
    """A `Net` delivers once and in order, so lateness is the only symptom left."""
    runs = 10 if kind == "copied" else 2000
    found = World.hunt(delivers_promptly, runs=runs, seed=seed, kinds=[kind])
    assert ("late" in str(found.broken)) == (kind != "copied") == bool(found), found
    assert not found or World.recheck(delivers_promptly, found).broken


@pytest.mark.parametrize("seed", seeds(range(sized(1, 3))))
@pytest.mark.parametrize("kind", long_unless(lambda kind: kind == "freeze", SIMULATED_FAULTS))
def test_only_the_simulated_hunts_take_the_further_kinds(kind: str, seed: int) -> None:
    # A peer stops if its disk fails, and the attackers of a Sybil attack come and go.
    is_expected = kind in ("disk", "byzantine")
    options: dict[str, Any] = {"kinds": [kind], "seed": seed, "runs": 500 if is_expected else 6}
    for lab in (it.but(invariants=[stays_up]) for it in (RAFT, pg.Scenario(pg.Kademlia, **BRIEF))):
        found = lab.hunt(**options)
        assert bool(found.broken) == is_expected, found
        assert not found.broken or lab.recheck(found).broken
    for refuses in (generated(seed).hunt, partial(World.hunt, starts_once)):
        with pytest.raises(pg.PeerglassError, match="only a hunt of a built-in protocol"):
            refuses(**options)


@pytest.mark.parametrize("seed", seeds(range(sized(1, 3))))
@pytest.mark.long
@pytest.mark.parametrize("kind", FAULTS + SIMULATED_FAULTS)
def test_both_hunts_of_a_built_in_protocol_end_at_the_same_seed(kind: str, seed: int) -> None:
    lab, kinds = pg.Scenario.from_file(LEADER), [kind, "byzantine"]
    # Only the hunt with a Python invariant begins with a run without faults.
    own = lab.hunt(runs=sized(2, 10), seed=seed + 1, kinds=kinds)
    other = lab.but(invariants=[lambda world: True]).hunt(runs=own.runs + 1, seed=seed, kinds=kinds)
    assert (bool(other.broken), other.runs, other.gaps) == (bool(own.broken), own.runs + 1, ())
