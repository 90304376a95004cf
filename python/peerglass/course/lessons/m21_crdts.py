"""A conflict-free replicated data type accepts updates at every replica, even in a partition, and
needs no agreement. Replicas that have seen the same updates have the same state, because merging is
commutative, associative and idempotent. The price is that the type itself must say what concurrent
updates mean.

The counter keeps each replica's increments in `P` and its decrements in `N`, and merges by maximum.
The set gives each addition a unique tag, and a removal covers only the tags that it has observed.
An update travels with its replica's whole state, and so never arrives before its causes. A client
that stays with one replica therefore gets causal consistency.

Watch the values on the timelines while p0 is cut off: the sides disagree, and both keep working.
When the partition heals, one exchange of states brings them together.

In `counter`, what does each side read just before the partition heals? Which entries does the merge
take from each side, and why does it count no update twice?

In `shopping-cart`, p0 adds milk again during the partition, and p1 removes milk later than that. Is
milk in the cart at the end, and which tag decides it?
"""

import math
import textwrap
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from itertools import combinations, product
from typing import Any

import peerglass as pg
from peerglass._search.story import shown
from peerglass.course import Bug, Check, Demo, Figure, Module, Script
from peerglass.course._search import Explore
from peerglass.course.crdts import Counts, ORSet, PNCounter, Replica, Tagged
from peerglass.course.lessons._figures import derived
from peerglass.course.lessons._replication import retold
from peerglass.course.lessons._story import Caption, Moment, rows, steps, tell
from peerglass.units import seconds


def strong_convergence(world: pg.World) -> None:
    """Replicas that have seen the same updates have the same state."""
    for a, b in combinations([peer for peer in world.peers if peer.state], 2):
        assert a.state.updates != b.state.updates or a.state.payload == b.state.payload, (
            f"{a} and {b} have seen the same updates, but their states differ: "
            f"{difference(a.state, b.state)}"
        )


def difference(a: Replica, b: Replica) -> str:
    if a.value() == b.value():
        payloads = f"{shown(a.payload)} and {shown(b.payload)}"
        return f"both read {a.value()}, but their payloads are {payloads}"
    return f"they read {a.value()} and {b.value()}"


def eventual_delivery(world: pg.World) -> None:
    """In the end, every replica has seen every update."""
    every = frozenset().union(*(peer.state.updates for peer in world.peers))
    for peer in world.peers:
        assert peer.state.updates == every, f"{peer} lacks an update"


def replicas(protocol: type[Replica], peers: int, asks: list[pg.Ask]) -> pg.Scenario:
    return pg.Scenario(
        protocol,
        peers=peers,
        asks=asks,
        invariants=[strong_convergence],
        at_rest=[eventual_delivery],
    )


def partitioned(
    protocol: type[Replica], peers: int, updates: list[tuple[int, Any]], own: Sequence[pg.Ask]
) -> pg.Scenario:
    """p0 is cut off after the first update, and all replicas send their states after the last.

    The asks `own` take the place of the updates. Unless they have a "sync", it follows them too.
    """
    asks = [pg.ask(peer, update, 0.1 + 0.2 * turn) for turn, (peer, update) in enumerate(updates)]
    asks, healed = [*own] or asks, 0.1 + 0.2 * len(updates)
    if all(ask.command != "sync" for ask in asks):
        last = max(healed, *(seconds(ask.at) for ask in asks))
        asks += [pg.ask(peer, "sync", last + 0.1) for peer in range(peers)]
    return replicas(protocol, peers, asks).but(faults=[pg.partition([0], at=0.2, until=healed)])


def counter(peers: int = 3, asks: Sequence[pg.Ask] = ()) -> pg.Scenario:
    updates = [(0, ("add", 5)), (1, ("add", 2)), (0, ("add", -1)), (peers - 1, ("add", -3))]
    return partitioned(PNCounter, peers, updates, asks).but(title="A counter in a partition")


def shopping_cart(peers: int = 3, asks: Sequence[pg.Ask] = ()) -> pg.Scenario:
    updates = [(0, ("add", "milk")), (0, ("add", "milk")), (1, ("remove", "milk"))]
    updates += [(peers - 1, ("add", "tea"))]
    scenario = partitioned(ORSet, peers, updates, asks)
    return scenario.but(title="An observed-remove set in a partition")


def restarted(scenario: Callable[..., pg.Scenario], *updates: tuple[int, Any]) -> pg.Scenario:
    """After the partition has healed, p0 restarts, and then the updates come one at a time."""
    before = [ask for ask in scenario().asks if ask.command != "sync"]
    after = [pg.ask(peer, update, 2 + turn) for turn, (peer, update) in enumerate(updates)]
    return scenario(asks=before + after).but(
        faults=[*scenario()["fault"], pg.crash(0, at=1.2, back=1.5)]
    )


def total(run: pg.Run) -> int:
    return sum(call.call[1] for call in run.history if call.call[0] == "add")


def counts_all(world: pg.World) -> None:
    """A counter is the sum of the updates that its replica has seen."""
    amounts: defaultdict[int, list[int]] = defaultdict(list)
    for call in [it for it in world.history if it.call[0] == "add"]:
        amounts[int(call.peer)].append(call.call[1])
    for peer in [peer for peer in world.peers if peer.up]:
        seen = sum(amounts[origin][count - 1] for origin, count in peer.state.updates)
        assert peer.state.value() == seen, f"{peer} reads {peer.state.value()}, not {seen}"


def add_wins(run: pg.Run) -> None:
    """A removal undoes the additions of its element that it has observed, and no others."""
    values = [state.value() for state in run.states.values()]
    assert all(it == ["jam", "milk"] for it in values), f"the carts are {values}, not jam and milk"


def busy_counter(peers: int = 4) -> pg.Scenario:
    """A message to a replica that is down is lost, so the replicas need not end up equal."""
    commands = [("add", 4), ("add", -1), "read", ("add", 2), "sync", ("add", -3)]
    asks = [pg.ask(peer, command) for peer in range(peers) for command in commands[peer:]]
    scenario = replicas(PNCounter, peers, asks)
    return scenario.but(title="A counter", invariants=[strong_convergence, counts_all], at_rest=[])


def first_updates() -> pg.Scenario:
    """Two replicas begin by adding the same element, so only their names tell the tags apart."""
    asks = [pg.ask(peer, ("add", "milk"), 0.3) for peer in (0, 1)]
    asks += [pg.ask(0, ("remove", "milk"), 0.5), pg.ask(1, ("add", "jam"), 0.5)]
    return shopping_cart(asks=asks)


def cart_restarts() -> pg.Scenario:
    jam, tea = ("add", "jam"), ("remove", "tea")
    return restarted(shopping_cart, (0, jam), (1, ("remove", "jam")), (0, jam), (1, tea))


def small_counter(peers: int = 2) -> pg.Scenario:
    asks = [pg.ask(0, ("add", 1)), pg.ask(0, ("add", 1), 2), pg.ask(1, ("add", -1))]
    return replicas(PNCounter, peers, asks)


def small_set(peers: int = 2) -> pg.Scenario:
    asks = [pg.ask(0, ("add", "milk")), pg.ask(0, ("remove", "milk"), 2)]
    return replicas(ORSet, peers, [*asks, pg.ask(1, ("add", "milk"))])


def semilattice(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    """Tries the three properties on all payloads that occur in the run."""
    seen: set[Any] = set()
    collect = [lambda world: seen.update(it.state.payload for it in world.peers if it.state)]
    scenario.but(invariants=collect).simulate(capture="off")
    merge = run.states[0].merge
    holds = {
        "commutative": [merge(x, y) == merge(y, x) for x, y in product(seen, repeat=2)],
        "associative": [
            merge(merge(x, y), z) == merge(x, merge(y, z)) for x, y, z in product(seen, repeat=3)
        ],
        "idempotent": [merge(x, x) == x for x in seen],
    }
    for name, cases in holds.items():
        yield derived(f"cases of {len(cases)} in which merge is {name}", sum(cases), len(cases))


def counted(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    yield from semilattice(scenario, run)
    only_adds = all(isinstance(it.call, str) or it.call[0] == "add" for it in run.history)
    if only_adds and isinstance(value := run.states[0].value(), int):
        yield derived("the merged value", value, total(run), "the sum of all updates")


MOST_UPDATES = 3
"""The number of updates in the partition that get a caption."""


def view(run: pg.Run) -> pg.Replay:
    return tell(run.replay(), captions(run), "space-time")


def captions(run: pg.Run) -> Iterator[Caption]:
    updates, merges = steps(run, "update"), steps(run, "merge")
    yield from retold(updates, "{}. It sends its whole state to the others.")
    for cut in rows(run.replay(), "faults", kind="partition")[:1]:
        during = [it for it in updates if cut["start"] <= it.time < (cut["end"] or math.inf)]
        for update in during[:MOST_UPDATES]:
            yield from retold([update], "In the partition, {}. The other side does not hear of it.")
    yield from retold(steps(run, "sync"), "{}, which makes up for its lost messages.")
    values = {str(state.value()) for state in run.states.values()}
    rule = {
        PNCounter.merge: "each entry's maximum in P and N",
        ORSet.merge: "union, which keeps tags that no removal has seen",
    }
    how = rule.get(type(run.states[0]).merge, "their own rule")
    outcome = f"all read {min(values)}" if len(values) == 1 else "they still differ"
    text = f"The replicas update alone, and merge states by {how}. In the end, {outcome}."
    yield Caption(max(it.time for it in updates + merges), text, opens=True)


def counterexample(run: pg.Run) -> pg.Replay:
    """A counterexample has only a few steps, so each gets a caption."""
    told = {it.time: narrated(it) for it in steps(run, "update", "merge") if "says" in it.fields}
    return run.replay().presented(captions=told, picture="space-time")


def narrated(step: Moment) -> str:
    why = f": {step.fields['why']}" if "why" in step.fields else ""
    return textwrap.shorten(f"p{step.peer} {step.fields['says']}{why}.", 200)


class MergesBySum(PNCounter):
    def merge(self, x: Counts, y: Counts) -> Counts:
        return tuple(map(int.__add__, x[0], y[0])), tuple(map(int.__add__, x[1], y[1]))


class NoTags(ORSet):
    def update(self, operation: str, argument: str, me: int) -> tuple[Tagged, Tagged]:
        added, removed = self.payload
        untagged = {(argument, 0, 0)}
        return (added | untagged if operation == "add" else added - untagged), removed


COUNTER = Check(small_counter, max_faults=1, kinds=["copied"], view=counterexample)
SET = Check(small_set, max_faults=1, kinds=["copied"], view=counterexample)

MODULE = Module(
    21,
    "crdts",
    title="Conflict-free replicated data types",
    paper="Shapiro, Preguiça, Baquero and Zawirski 2011",
    views_draw=False,
    lesson=__doc__ or "",
    demos=[
        Demo(counter, view=view, figures=counted, check=COUNTER),
        Demo(shopping_cart, view=view, figures=semilattice, check=SET),
    ],
    bugs=[
        Bug(
            "merge-by-sum",
            "the counter adds the entries of two states instead of taking their maximum",
            change={"protocol": MergesBySum},
            search=COUNTER,
        ),
        Bug(
            "no-tags",
            "the set has no tags: a removal deletes the element, and merge is the union",
            change={"protocol": NoTags},
            search=SET,
        ),
    ],
    searches=[
        Explore(busy_counter, kinds=["lost", "copied", "crash"], runs=8),
        Script(counter),
        Script(cart_restarts, after=[add_wins]),
        Script(first_updates, after=[add_wins]),
    ],
)
