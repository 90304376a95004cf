"""The figures of modules 2 to 10, against computations that share no code with the modules."""

from __future__ import annotations

import itertools
import math
import statistics
from collections import Counter
from collections.abc import Sequence

import networkx
import peerglass as pg
import pytest
from demos import run_of, sent
from generated import seeds
from peerglass import course
from sizes import long_unless, sampled


def test_of_all_patterns_of_loss_only_the_total_one_splits_the_generals() -> None:
    scenario = course.load("two-generals").scenario(asks=[pg.ask(0, "A")], loss=0.0, at_rest=[])
    risk = 0.0
    for pattern in itertools.product([False, True], repeat=3):
        fates = iter(pattern)
        run = scenario.simulate(
            intercept=lambda it, fates=fates: it.drop() if next(fates) else None
        )
        if run.states[0].attacks != run.states[1].attacks:
            risk += math.prod(0.4 if is_lost else 0.6 for is_lost in pattern)
    assert risk == pytest.approx(0.4**3)


@pytest.mark.parametrize("acks", range(5))
def test_one_loss_defeats_any_number_of_acknowledgements(acks: int) -> None:
    generals = course.load("two-generals")
    assert generals.check(acks=acks, copies=1, surprises=0).verdict == "held"
    assert generals.check(acks=acks, copies=1, surprises=1).verdict == "violated"


def test_one_battle_of_the_demonstration_is_the_closest() -> None:
    run = run_of("two-generals")
    lost = [run.why(row["seq"])[-2]["fields"]["battle"] for row in run.rows("kind == dropped")]
    assert lost == ["C", "C"]


def test_plain_retries_execute_a_call_once_more_for_each_lost_result() -> None:
    plain = course.load("rpc").bugs[1].change
    run = run_of("rpc", laws=[], **plain)
    lost = Counter(row["peer"] for row in run.rows("kind == dropped"))
    assert lost[0] and lost[1], "the lesson asks for both kinds of loss"
    assert run.states[0].balance == 10 * (sent(run)["Call"] - lost[1]) == 10 * (5 + lost[0])
    assert [call.result for call in run_of("rpc").history] == [10, 20, 30, 40, 50]


@pytest.mark.parametrize(("there", "back"), [(10, 10), (150, 30), (20, 220)])
def test_cristians_error_is_half_the_difference_of_the_delays(there: int, back: int) -> None:
    delays = [pg.delay(f"{ms} ms") | {"to": {"peers": [to]}} for to, ms in enumerate((there, back))]
    latency = {"kind": "constant", "mean": "50 ms"}
    scenario = course.load("clock-sync").scenario(
        peers=2, network={"latency": latency, "spread": None}
    )
    client = scenario.simulate(faults=delays).states[1]
    assert client.correction + 1 == pytest.approx((there - back) / 2000, abs=1e-6)
    assert client.bound == pytest.approx((there + back + 100) / 2000)


def test_the_clocks_are_the_longest_chain_and_the_size_of_the_causal_past() -> None:
    run = run_of("clocks", peers=4, rounds=3)
    stamps = {row["cause"]: row for row in run.rows("kind == event && type == stamp")}
    graph = networkx.DiGraph()
    for peer in range(4):
        networkx.add_path(graph, [cause for cause, row in stamps.items() if row["peer"] == peer])
    for receipt in run.rows("kind == received"):
        graph.add_edge(run.why(receipt["seq"])[-3]["seq"], receipt["seq"])
    assert len(graph) == len(stamps) == 4 + 2 * 12
    for event, row in stamps.items():
        past = networkx.ancestors(graph, event) | {event}
        counts = Counter(stamps[it]["peer"] for it in past)
        assert row["fields"]["vector"] == [counts[peer] for peer in range(4)]
        assert row["fields"]["lamport"] == len(networkx.dag_longest_path(graph.subgraph(past)))


@pytest.mark.parametrize(("demo", "messages"), [("best-effort", 6), ("reliable", 42)])
def test_a_broadcast_to_seven_costs_six_messages_or_forty_two(demo: str, messages: int) -> None:
    run = run_of("broadcast", demo, peers=7)
    assert sent(run) == {"Data": messages}
    assert all(state.delivered == ["A"] for state in run.states.values())


@pytest.mark.parametrize("demo", ["fifo", "causal", "total"])
def test_an_ordered_broadcast_holds_back_in_its_demonstration(demo: str) -> None:
    assert run_of("broadcast", demo).count('kind == step && type == "hold back"')


@pytest.mark.parametrize(("peers", "seed"), [*zip([3, 4, 6], seeds(range(1, 4)), strict=True)])
def test_a_snapshot_records_exactly_the_transfers_that_cross_its_cut(peers: int, seed: int) -> None:
    run = run_of("snapshots", peers=peers, seed=seed)
    assert sent(run)["Marker"] == len(list(itertools.permutations(range(peers), 2)))
    cut = {row["peer"]: row["seq"] for row in run.rows("kind == event && type == record")}
    crossing: Counter[tuple[int, int]] = Counter()
    for receipt in run.rows("kind == received && type == Transfer"):
        sending = run.why(receipt["seq"])[-2]
        if sending["seq"] < cut[sending["peer"]] and receipt["seq"] > cut[receipt["peer"]]:
            crossing[sending["peer"], receipt["peer"]] += sending["fields"]["amount"]
    recorded = {(a, b): it for b, state in run.states.items() for a, it in state.channels.items()}
    assert crossing and crossing == Counter(recorded)


@pytest.mark.parametrize(
    ("demo", "messages"), [("ricart-agrawala", 8), ("central-server", 3)], ids=str
)
def test_repeated_entries_cost_the_same_under_any_delays(demo: str, messages: int) -> None:
    asks = [pg.ask(peer, "enter", 0.3 * turn) for turn in (1, 2, 3) for peer in range(1, 5)]
    run = run_of("mutex", demo, peers=5, asks=asks, network={"jitter": "300 ms"})
    assert run.rested and sent(run).total() == 12 * messages


def test_ricart_agrawala_serves_by_sequence_number_and_then_by_node() -> None:
    assert [row["peer"] for row in run_of("mutex").rows("type == enter")] == [1, 2, 0]


def hops(ids: Sequence[int]) -> int:
    """Adds up how far each identifier is from the next one that is at least as high."""
    n = len(ids)
    return sum(next(d for d in range(1, n + 1) if ids[(i + d) % n] >= ids[i]) for i in range(n))


def test_the_ring_costs_what_counting_hops_gives() -> None:
    costs = {ids: hops(ids) for ids in ((6, *rest) for rest in itertools.permutations(range(6)))}
    assert (min(costs.values()), max(costs.values())) == (13, 28)
    assert statistics.mean(costs.values()) == pytest.approx(18.15)
    for ids in list(costs)[::90]:
        assert sent(run_of("election", ids=ids)) == {"Election": costs[ids], "Elected": 7}
    figures = course.load("election").run(peers=7).figures
    assert [it.published for it in figures] == pytest.approx([7, 13, 28, 18.15])
    assert all(it.agrees for it in figures)


def test_the_bully_elects_the_highest_survivor() -> None:
    run = run_of("election", "bully", peers=6)
    assert sent(run) == {"Election": 5 + 4 + 3 + 2 + 1, "Answer": 4 + 3 + 2 + 1, "Elected": 4}
    assert [run.states[peer].leader for peer in range(5)] == [4] * 5


def test_a_peer_is_suspected_after_each_run_of_k_lost_heartbeats() -> None:
    pattern = "+-+--+---++-+----+++"
    fates = iter(pattern)
    scenario = course.load("failure-detectors").scenario(
        peers=2, faults=[], laws=[], parameters={"misses": 3, "increment": 0}
    )
    run = scenario.simulate(
        intercept=lambda it: it.drop() if it.sender == 1 and next(fates) == "-" else None
    )
    assert run.count("type == suspect") == run.count("type == trust") == pattern.count("+---")


def test_a_mistake_delays_the_detection_of_the_crash() -> None:
    rows = run_of("failure-detectors").rows("type == suspect && time > 1.5s")
    assert [(row["peer"], int(row["t_ns"]) / 1e9) for row in rows] == [(0, 3.0), (1, 3.2)]


def test_phi_is_the_improbability_of_the_silence() -> None:
    # Without latency, every interval is one period. The last heartbeat is at 2.4 s.
    instant = {"latency": {"kind": "constant", "mean": "1 us"}}
    phi = run_of("failure-detectors", "phi-accrual", network=instant).states[0].phi[2]
    assert 10**-phi == pytest.approx(math.exp(-(4.0 - 2.4) / 0.2), rel=1e-3)


@pytest.mark.parametrize("name", long_unless(lambda name: name == 10, sampled(range(2, 11), 2)))
@pytest.mark.untraced
def test_the_search_of_every_demonstration_passes(name: int) -> None:
    module = course.load(name)
    for demo in module.demos:
        assert demo.check is None or module.check(demo.name).verdict == "held", demo.name
