"""Generated protocols go through `simulate`, `check` and `hunt`, which must agree.

A protocol is a random table from (peer, state, input) to the next state, messages and a timer. Its
invariant forbids one combination of states. The simulator is the oracle for what can happen.
"""

from __future__ import annotations

import itertools
import random
import threading
from functools import partial
from typing import Any

import peerglass as pg
import pytest
from generated import seeds
from sizes import sized

STATES, PEERS, FUEL = 3, 3, 3
KINDS = ["lost", "copied", "crash", "healing-partition"]


def generated(seed: int, can_be_copied: bool = True) -> pg.Scenario:
    rng = random.Random(seed)
    table = {
        key: (rng.randrange(STATES), rng.sample(range(PEERS), rng.randrange(3)), rng.random() < 0.3)
        for key in itertools.product(range(PEERS), range(STATES), ("ask", "message", "timer"))
    }

    class Table(pg.Protocol):
        survives = ("state",) if seed % 2 else ()

        def start(self, cx: pg.Context) -> None:
            self.state, self.lock = 0, None if can_be_copied else threading.Lock()

        def on_command(self, fuel: int, cx: pg.Context) -> None:
            self.react("ask", fuel, cx)

        def on_message(self, sender: pg.Peer, fuel: int, cx: pg.Context) -> None:
            self.react("message", fuel, cx)

        def on_timer(self, fuel: int, cx: pg.Context) -> None:
            self.react("timer", fuel, cx)

        def react(self, cause: str, fuel: int, cx: pg.Context) -> None:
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


def simulations(kind: str, lab: pg.Scenario) -> None:
    """Simulates runs with one fault that the searches count as one, whatever it hits."""
    for seed in range(6):
        peer, at = seed % PEERS, 0.99 + seed * 0.02
        others = [it for it in range(PEERS) if it != peer]
        faults = {
            "crash": [pg.crash(peer, at=at + 0.02, back=at + 0.03)],
            "healing-partition": [pg.partition([peer], others, at=at, until=at + 0.08)],
        }
        lab.simulate(seed, faults=faults.get(kind, []), capture="off")


def check_briefly(options: dict[str, Any], lab: pg.Scenario) -> None:
    assert lab.check(events=PEERS + 4, **options).broken is None


@pytest.mark.filterwarnings("ignore:.*a state cannot be copied")
@pytest.mark.parametrize("seed", seeds(range(sized(8, 200))))
def test_what_one_search_reaches_the_others_reach_too(seed: int) -> None:
    lab, kind = generated(seed), KINDS[seed // 2 % len(KINDS)]
    options: dict[str, Any] = {"max_faults": 1, "kinds": [kind]}

    def check(it: pg.Scenario) -> None:
        assert not it.check(**options)

    possible = reached(lab, check)
    assert reached(lab, lambda it: simulations(kind, it)) <= possible
    uncopied = generated(seed, can_be_copied=False)
    bounded = [reached(it, partial(check_briefly, options)) for it in (lab, uncopied)]
    assert bounded[0] == bounded[1] <= possible
    for scenario in (lab, uncopied):
        assert reached(scenario, lambda it: it.hunt(runs=100, **options)) <= possible
    for goal in random.Random(seed).sample(sorted(possible), min(2, len(possible))):
        laws = [lambda world, goal=goal: states_of(world) != goal]
        shortest = lab.but(invariants=laws).check(**options)
        again = lab.but(invariants=laws).recheck(shortest)
        assert shortest.broken and (again.broken, again.runs) == (shortest.broken, 1)
        for scenario in (lab.but(invariants=laws), uncopied.but(invariants=laws)):
            found = scenario.hunt(runs=50_000, **options)
            assert found.broken and scenario.recheck(found).path == found.path
