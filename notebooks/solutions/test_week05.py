"""Solutions for week 5: membership and gossip."""

import math
from statistics import mean
from types import ModuleType

import peerglass as pg
import pytest
from peerglass import course
from peerglass.course.failure_detectors import EventuallyPerfect


def test_predictions_of_failure_detectors(week: ModuleType) -> None:
    assert week.noticed == {0: 3.0, 1: 3.2}
    states = week.heartbeats.run.states
    assert states[0].timeout[2] < states[1].timeout[2]
    one, two, four = week.mistakes
    assert one > two > four
    assert two / one == pytest.approx(0.3, abs=0.1)


def test_predictions_of_epidemics(week: ModuleType) -> None:
    small, large = week.table["push"]
    assert 11 <= small <= 13 and 17 <= large <= 18
    assert week.table["push-pull"] == pytest.approx([6, 9], abs=0.5)
    assert week.once.verdict == "violated"


def test_pushes_miss_the_fraction_that_their_number_predicts(week: ModuleType) -> None:
    assert week.in_tree == {126: 126, 1: 64}
    for missed in (week.missed[2], week.mongered[1]):
        assert missed / 300 == pytest.approx(0.2, abs=0.03)
    for missed in (week.missed[4], week.mongered[3]):
        assert missed == pytest.approx(300 * math.exp(-4), abs=3)
    assert week.missed[8] == 0


def test_pull_ends_faster_than_push(week: ModuleType) -> None:
    push, pull = (sum(it < 150 for it in week.left[mode]) for mode in ("push", "pull"))
    assert push in (5, 6) and pull in (2, 3)
    assert week.left["push"][-1] == week.left["pull"][-1] == 0
    assert min(week.late["after round 10"].values()) >= 150, "the chart begins too late"


def test_practice_of_epidemics(week: ModuleType) -> None:
    def informed(protocol: type, runs: int, **keys: object) -> float:
        return mean(week.informed(protocol, seed=it, **keys) for it in range(runs))

    loss = [pg.loss(0.5)]
    lossy = informed(week.ForwardOnce, 3, peers=300, parameters={"fanout": 8}, faults=loss)
    assert lossy / 300 == pytest.approx(0.98, abs=0.01)
    assert informed(week.Tree, 30, peers=127, faults=loss) == pytest.approx(7, abs=3)
    chain = informed(week.ForwardOnce, 20, peers=300, parameters={"fanout": 1})
    assert chain == pytest.approx(math.sqrt(math.pi * 300 / 2), abs=5)


def test_predictions_of_views(week: ModuleType) -> None:
    assert week.stale["1 h"] > week.stale["1 s"] == 0
    assert 2 <= week.unreached["one-way"] <= 10 and week.unreached["two-way"] == 0
    assert 490 <= len(week.overlay) <= 500


def test_a_flood_is_pruned_to_a_tree_that_only_hints_repair(week: ModuleType) -> None:
    flood = 2 * len(week.overlay) - 199
    assert week.flooded == {"payloads": [flood] * 3, "reached": [200] * 3}
    assert week.pruned["payloads"][:2] == [flood, 199]
    assert week.pruned["reached"][1] == 200 and week.pruned["reached"][2] < 199
    assert week.healed["reached"] == [200, 200, 199, 199]
    assert week.healed["payloads"][2] > week.healed["payloads"][3] == 198


def test_predictions_of_the_built_in_plumtree(week: ModuleType) -> None:
    def sent(name: str) -> list[float]:
        rows = week.tree.run.rows(f"kind == sent && type == {name}")
        return [int(row["t_ns"]) / 1e9 for row in rows]

    assert week.payloads[0] > week.payloads[1] == 11
    assert min(sent("PRUNE")) < 8 and min(sent("GRAFT")) > 10
    assert not [time for time in sent("PRUNE") if 8 <= time < 10]


def test_practice_of_plumtree(week: ModuleType) -> None:
    assert week.broadcast(week.Plumtree, [0, 100])["payloads"][1] == 199
    hasty = week.broadcast(week.Plumtree, [0, 100], parameters={"graft": 0.01})
    assert hasty["payloads"][1] > 199 and hasty["reached"] == [200, 200]
    asks = [pg.ask(0, 0), pg.ask(0, 1, at=10)]
    run = pg.Scenario(week.Plumtree, graph=week.overlay, asks=asks, duration=20).simulate()
    assert run.count("kind == sent && time >= 10s") == week.flooded["payloads"][1]


def test_predictions_of_mass_failure(week: ModuleType) -> None:
    half, most = week.reached.values()
    assert half["before"] == pytest.approx(0.95, abs=0.02) and most["before"] < 0.2
    assert half["after"] == most["after"] == 1


def test_exercise_1_doubling_makes_fewer_mistakes() -> None:
    # A control: the figures depend on what a class does, not on its name.
    class Same(EventuallyPerfect):
        def withdraw(self, peer: pg.Peer, cx: pg.Context) -> None:
            before = self.timeout[peer]
            super().withdraw(peer, cx)
            self.timeout[peer] = before + 1

    class Doubles(EventuallyPerfect):
        def withdraw(self, peer: pg.Peer, cx: pg.Context) -> None:
            before = self.timeout[peer]
            super().withdraw(peer, cx)
            self.timeout[peer] = 2 * before

    detectors = course.load("failure-detectors")
    original, same, doubles = (
        detectors.run(protocol=it).figures for it in (EventuallyPerfect, Same, Doubles)
    )
    assert original == same
    assert doubles[0].agrees and doubles[1].measured < original[1].measured


def test_exercise_2_phi_exceeds_one_at_three_seconds() -> None:
    run = course.load("failure-detectors").run("phi-accrual", parameters={"threshold": 1}).run
    *_, last = run.rows("kind == received && other == 2")
    assert int(last["t_ns"]) / 1e9 == 2.45
    assert [int(row["t_ns"]) / 1e9 for row in run.rows("type == suspect")] == [3.0, 3.0]


def test_exercise_3_five_calls_reach_99_percent(week: ModuleType) -> None:
    def reached(k: int) -> float:
        x = 1.0
        for _ in range(50):
            x = 1 - math.exp(-k * x)
        return x

    assert reached(2) == pytest.approx(0.797, abs=0.001)
    assert week.once.run.summary["measures"]["informed"] == 163 / 200
    assert "163" in str(week.once)
    assert reached(4) < 0.99 < reached(5)


def test_exercise_4_views_forget_within_eight_periods() -> None:
    run = course.load("peer-sampling").run("cyclon").run
    up = {node["id"] for node in run.topology().nodes if node["up"]}
    stale = {}
    for second in range(8, 22):
        edges = run.topology(second).edges
        stale[second] = sum(it["source"] in up and it["target"] not in up for it in edges)
    assert stale[8] == 31 and stale[14] == 31 - 23
    assert [second for second, count in stale.items() if count == 0] == list(range(16, 22))


def test_exercise_5_a_small_passive_view_leaves_fragments(week: ModuleType) -> None:
    small = [week.mass_failure(0.8, passive=2, seed=it)["after"] for it in range(1, 6)]
    assert small[0] < 0.1 and small[1] == pytest.approx(0.8, abs=0.05)
    assert max(small) < 1
    assert [week.mass_failure(0.8, seed=it)["after"] for it in range(1, 6)] == [1] * 5


def test_exercise_6_new_links_do_not_bring_old_payloads() -> None:
    report = course.load("peer-sampling").run_bug("no-graft")
    assert "broadcast 3 never reaches" in str(report.violation)
    rows = report.run.rows("peer == 0 && time > 9.9s && type in {GOSSIP, admit}")
    names = [row["name"] for row in rows if row["kind"] in ("sent", "step")]
    assert names[0] == "GOSSIP" and "GOSSIP" not in names[names.index("admit") :]
