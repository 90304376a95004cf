"""The figures and promises of modules 14, 32, 33 and 35, against independent computations."""

from __future__ import annotations

import itertools
import math
from collections import Counter
from fractions import Fraction

import peerglass as pg
import pytest
from peerglass import course
from peerglass.course import erasure, hashing
from peerglass.course.lessons import m14_hashing, m32_erasure, m35_anonymity


def test_a_key_belongs_to_the_nearest_virtual_node_clockwise() -> None:
    run = course.load("hashing").scenario(virtual=3).simulate()
    nodes = list(itertools.product(range(5), range(3)))
    for key in range(12):
        machine, _ = min(nodes, key=lambda it: (hashing.point(*it) - hashing.point("key", key)) % 1)
        assert [peer for peer, state in run.states.items() if key in state.held] == [machine]


def test_arcs_predict_the_loads_of_actual_keys() -> None:
    members, scheme = (0, 1, 2, 3), hashing.ConsistentHashing()
    counts = Counter(scheme.owners(key, members)[0] for key in range(4000))
    loads = m14_hashing.loads(members, scheme.virtual)
    assert [counts[machine] / 1000 for machine in members] == pytest.approx(loads, abs=0.12)


def test_the_largest_of_100_random_arcs_is_5_19_times_the_mean() -> None:
    # Integrates P(largest > x) = sum of (-1)^(j+1) C(n,j) (1-jx)^(n-1), term by term.
    exact = sum(Fraction((-1) ** (j + 1) * math.comb(100, j), j) for j in range(1, 101))
    assert float(exact) == pytest.approx(5.19, abs=0.005)
    figures = {it.formula: it for it in course.load("hashing").run().figures}
    assert figures["H(n)"].published == pytest.approx(float(exact))
    assert figures["1/(n+1)"].published == 0.25
    assert figures["n/(n+1)"].published == sum(h % 3 != h % 4 for h in range(12)) / 12


def test_any_k_fragments_decode_and_fewer_do_not_determine_the_block() -> None:
    block = bytes([0, 255, 17])
    fragments = {x: erasure.evaluate(dict(enumerate(block)), x) for x in range(7)}
    # The third differences of a polynomial of degree 2 vanish.
    for a, b, c, d in zip(*(list(fragments.values())[i:] for i in range(4)), strict=False):
        assert (d - 3 * c + 3 * b - a) % 257 == 0
    for chosen in itertools.combinations(fragments, 3):
        assert erasure.decode({x: fragments[x] for x in chosen}, 3) == block
    two = {5: fragments[5], 6: fragments[6]}
    assert len({erasure.evaluate(two | {4: guess}, 0) for guess in range(257)}) == 257


def test_10_of_16_fragments_are_unavailable_with_probability_0_1753() -> None:
    up = [1.0]
    for _ in range(16):
        up = [0.3 * same + 0.7 * fewer for same, fewer in zip([*up, 0], [0, *up], strict=True)]
    assert sum(up[:10]) == pytest.approx(0.1753, abs=5e-5)
    assert m32_erasure.unavailability(10, 16, 0.7) == pytest.approx(sum(up[:10]))


def test_the_block_outlives_three_crashes_only_with_repair() -> None:
    scenario = course.load("erasure").scenario(laws=[])
    assert scenario.simulate().history[-1].result == b"key"
    assert scenario.but(classes={0: m32_erasure.NoRepair}).simulate().history[-1].result is None


def test_a_block_of_the_wrong_length_is_refused() -> None:
    with pytest.raises(ValueError, match="one block of 3 bytes"):
        course.load("erasure").run(asks=[pg.ask(0, ("put", b"long"))])


@pytest.mark.parametrize("a", ["full-cone", "restricted", "port-restricted", "symmetric"])
def test_punching_fails_where_a_new_port_meets_a_filter_on_ports(a: str) -> None:
    filters_ports = ("port-restricted", "symmetric")
    for b in ("full-cone", "restricted", *filters_ports):
        fails = any(x == "symmetric" and y in filters_ports for x, y in ((a, b), (b, a)))
        run = course.load("hole-punching").scenario(a=a, b=b, laws=[]).simulate()
        assert run.history[-1].result == ("relayed" if fails else "direct"), b


def test_a_mix_drops_a_repeated_input() -> None:
    scenario = course.load("anonymity").scenario(rounds=2, faults=[pg.copies(1.0)])
    rows = scenario.simulate().rows("kind == sent")
    assert Counter(row["peer"] for row in rows if row["peer"] < 2) == {0: 8, 1: 8}


def test_the_first_collaborator_follows_the_initiator_with_probability_0_3625(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    # The first collaborator is the i-th hop with probability (p(n-c)/n)^(i-1) c/n. Its predecessor
    # is the initiator if i = 1, and otherwise any of the n - c honest members.
    n, c, p = 20, 2, 0.75
    first = [(p * (n - c) / n) ** hop * c / n for hop in range(200)]
    exact = (first[0] + sum(first[1:]) / (n - c)) / sum(first)
    assert exact == pytest.approx(0.3625)
    monkeypatch.setattr(m35_anonymity, "PATHS", 100)
    (figure,) = course.load("anonymity").run("crowds", paths=1).figures
    assert figure.published == pytest.approx(exact) and figure.agrees
