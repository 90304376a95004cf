"""The notebooks on DHTs and gossip meet their checks, on seeds that were not used to build them.

These are the long tier, at the papers' sizes. `-s` prints the figures of docs/theory.md.
"""

import functools
from bisect import bisect_left
from statistics import mean
from typing import Any

import peerglass as pg
import pytest
from test_papers import definitions, interval

SEEDS = range(201, 211)
PEERS = 10_000
pytestmark = [pytest.mark.untraced, pytest.mark.timeout(1800)]


class IdealRing:
    """Chord's routing with perfect fingers and 20 successors, without the simulator."""

    def __init__(self, ids: dict[int, float]) -> None:
        self.ids, self.tables = ids, {}
        ring = sorted(ids, key=ids.__getitem__)
        for at, peer in enumerate(ring):
            points = [(ids[peer] + 0.5**bit) % 1 for bit in range(1, 32)]
            fingers = [bisect_left(ring, it, key=ids.__getitem__) for it in points]
            self.tables[peer] = {ring[it % len(ring)] for it in [*range(at, at + 21), *fingers]}

    def hops(self, peer: int, key: float, failed: float) -> int:
        live = [it for it in self.tables[peer] if it >= round(failed * len(self.ids))]
        best = min(live, key=lambda it: (key - self.ids[it]) % 1)
        return 0 if best == peer else 1 + self.hops(best, key, failed)


def test_chord_finds_every_live_successor_with_the_hops_of_table_ii() -> None:
    book, peers = definitions("chord-failures"), 1000
    runs = [book["simulate"](peers, lookups=1000, seed=seed) for seed in SEEDS]
    for column, paper in book["PAPER"].items():
        for failed in paper:
            interval(f"{column}, {failed}", (book["means"](it, column)[failed] for it in runs))
    rows = [row for run in runs for row in run]
    print(len(rows), "lookups")
    # One or two keys in 1,000 belong to the origin.
    assert len(rows) > 39_900
    assert [row for row in rows if not row["correct"]] == []
    assert book["means"](rows, "hops") == pytest.approx(book["PAPER"]["hops"], rel=0.05)
    for seed, run in zip(SEEDS, runs, strict=True):
        # Ids depend on the seed and not on the protocol.
        same_peers = pg.Scenario(protocol="cyclon", peers=peers, duration=20).simulate(seed)
        ideal = IdealRing(same_peers.topology().keys).hops
        assert [
            it for it in run if it["hops"] != ideal(it["origin"], it["key"], it["failed"])
        ] == []


@functools.cache
def lookups(kind: str, paths: int) -> dict[float, list[dict[str, Any]]]:
    return definitions("disjoint-paths")["simulate"](kind, paths, PEERS, 1000, SEEDS[0])


@pytest.mark.parametrize("paths", [1, 2, 4, 8])
@pytest.mark.parametrize("kind", ["greedy", "built-in"])
def test_greedy_paths_follow_the_formula_and_built_in_ones_are_no_worse(
    kind: str, paths: int
) -> None:
    book, hops = definitions("disjoint-paths"), [row["hops"] for row in lookups(kind, 1)[0]]
    found, expected = book["success"](lookups(kind, paths)), book["formula"](hops, paths)
    print(kind, paths, found, "formula", expected, "hops", sum(hops) / len(hops))
    assert all(found[m] >= expected[m] - 0.06 for m in found)
    assert kind != "greedy" or found == pytest.approx(expected, abs=0.06)
    assert found[0.6] < found[0]


def test_a_settled_tree_sends_one_payload_to_each_peer() -> None:
    sent = definitions("gossip-failures")["payloads"](PEERS, SEEDS[0])
    print(sent)
    assert sent == {"tree": PEERS - 1, "flood": pytest.approx(4 * PEERS, rel=0.05)}


def percolation(failed: float, degree: int = 5) -> float:
    """Returns the fraction of the survivors in the giant component of a random regular graph."""
    dead_end = 0.0
    for _ in range(1000):
        dead_end = failed + (1 - failed) * dead_end ** (degree - 1)
    return 1 - dead_end**degree


def reach(failed: float, seeds: range, **times: int) -> dict[str, float]:
    simulate = definitions("gossip-failures")["simulate"]
    runs = [simulate(PEERS, failed, seed=seed, **times) for seed in seeds]
    print(failed, times, runs, "percolation", percolation(failed))
    return {when: mean(run[when] for run in runs) for when in runs[0]}


@pytest.mark.parametrize("failed", [0.4, 0.5, 0.8, 0.95])
def test_the_overlay_breaks_as_percolation_predicts_and_is_repaired(failed: float) -> None:
    reached = reach(failed, SEEDS[:3])
    if failed <= 0.5:
        assert reached["before repair"] == pytest.approx(percolation(failed), abs=0.02)
    assert reached["after repair"] >= (0.99 if failed <= 0.8 else 0.5)


def test_one_survivor_in_twenty_suffices_after_thirty_cycles() -> None:
    """The paper's peers settle for 50 cycles."""
    settled = 50 * definitions("gossip-failures")["CYCLE"]
    reached = reach(0.95, SEEDS[3:6], repair_cycles=30, settled=settled)
    assert reached["after repair"] == pytest.approx(0.9, abs=0.05)
