"""Solutions for week 8: eventual consistency."""

import json
import re
from collections.abc import Callable
from statistics import mean
from types import ModuleType

import peerglass as pg
import pytest
from peerglass import course
from peerglass.course.crdts import PNCounter, Replica

from .conftest import COURSE


def test_a_write_without_a_quorum_never_returns(week: ModuleType) -> None:
    assert week.write.end is None


def test_each_attempt_at_a_counter_fails_where_the_finished_one_works(week: ModuleType) -> None:
    assert week.values(week.by_operation) == [1, 2, 4]
    assert week.values(week.by_total) == [1] * 3
    assert week.values(week.play(week.GCounter, week.likes)) == [2] * 3
    assert week.values(week.by_entry) == [2] * 3
    assert week.values(week.play(PNCounter, week.unlike, *week.unreliable)) == [1] * 3


def test_only_operations_fall_ever_further_behind(week: ModuleType) -> None:
    short, medium, long = (it["operations"] for it in week.gaps.values())
    assert short < medium < long == pytest.approx(38.4, abs=10)
    assert all(it["states"] < 2 for it in week.gaps.values())


@pytest.mark.long
def test_operations_fall_behind_on_other_seeds(week: ModuleType) -> None:
    operations, states = (
        [week.missing(protocol, 160, seed) for seed in range(2, 22)]
        for protocol in (week.SendOperation, PNCounter)
    )
    assert operations == pytest.approx([38.4] * 20, abs=10)
    assert mean(states) < 1 and 10 * max(states) < min(operations)


def test_predictions_of_the_counter(week: ModuleType) -> None:
    assert [call.result for call in week.counter.run.history][2:4] == [4, 4]
    assert {replica.value() for replica in week.counter.run.states.values()} == {3}
    assert "strong_convergence" in week.summed.violation
    assert "they read 2 and 3" in " ".join(week.summed.violation.split())
    assert [it.measured for it in week.counter.figures[:3]] == [36, 216, 6]
    without_duplicates = week.crdts.run_bug("merge-by-sum", max_faults=0)
    assert "strong_convergence" in without_duplicates.violation


def test_predictions_of_registers(week: ModuleType) -> None:
    assert "strong_convergence" in week.by_version.violation
    assert week.by_pair.verdict == "held"
    assert {replica.value() for replica in week.registers} == {"tea"}


def test_the_replay_of_the_register_tells_both_faulty_merges(week: ModuleType) -> None:
    captions = [row["text"] for row in week.by_version.replay()._rows("captions").dicts()]
    kept = sorted(text.split()[-1] for text in captions if "its value stays" in text)
    assert kept == ["coffee.", "tea."]


def test_a_fast_clock_defeats_a_later_write(week: ModuleType) -> None:
    assert week.values(week.by_time) == ["tea"] * 3
    assert week.values(week.by_lamport) == ["coffee"] * 3
    assert week.values(week.play(week.TimeOfDay, week.in_turn)) == ["coffee"] * 3


def test_predictions_of_carts(week: ModuleType) -> None:
    assert week.values(week.by_union) == [["milk", "tea"]] * 3
    assert "they read [] and ['milk']" in " ".join(week.without_tags.violation.split())
    assert week.values(week.play(week.TwoPhase, week.shopping)) == [["tea"]] * 3
    assert week.values(week.two_phase) == [["tea"]] * 3
    assert week.values(week.observed) == [["milk"]] * 3
    first, second = ("milk", 0, 1), ("milk", 0, 2)
    assert week.observed.states[2].payload == ({first, second}, {first})
    assert week.values(week.play(week.ORSet, week.again)) == [["milk", "tea"]] * 3
    assert week.values(week.play(week.ORSet, week.contested)) == [[]] * 3


def reads(run: pg.Run) -> list[object]:
    return [it.result if it.end else "waits" for it in run.history if it.call[0] == "get"]


def test_predictions_of_causal_consistency(week: ModuleType) -> None:
    assert reads(week.orphaned) == ["Ready?", "Yes.", None]
    assert reads(week.in_order) == ["Ready?", "Yes.", "Ready?"]
    assert week.values(week.orphaned) == [{"question": "Ready?", "reply": "Yes."}] * 3
    assert reads(week.flagged) == [None, None] and week.verdict.violated


def test_practice_a_merge_can_leave_the_value_unchanged(week: ModuleType) -> None:
    x, y = ((3, 1, 0), (1, 0, 0)), ((2, 4, 0), (0, 2, 0))
    assert week.counter.run.states[0].merge(x, y) == ((3, 4, 0), (1, 2, 0))


def test_practice_only_the_minimum_converges(week: ModuleType) -> None:
    asks = [pg.ask(peer, ("add", -4 * peer), 1) for peer in range(3)]

    def converges(merge: Callable[[float, float], float]) -> bool:
        number = type("Number", (week.SendTotal,), {"merge": staticmethod(merge)})
        return len(set(week.values(week.play(number, asks)))) == 1

    assert converges(min)
    assert not converges(lambda x, y: (x + y) / 2) and not converges(lambda x, y: y)


def test_practice_a_lost_disk_loses_later_updates(week: ModuleType) -> None:
    asks = [pg.ask(0, ("add", 5), 1), pg.ask(0, ("add", 2), 4), pg.ask(1, "sync", 5)]
    for keep_state, value in ((True, 7), (False, 5)):
        crash = pg.crash(0, at=2, back=3, keep_state=keep_state)
        assert week.values(week.play(PNCounter, asks, crash)) == [value] * 3


def test_practice_characters_with_positions_converge(week: ModuleType) -> None:
    edits = [(0, (1, "a"), 1), (0, (2, "t"), 1), (0, (0.5, "c"), 2), (1, (2.5, "s"), 2)]
    run = week.play(week.Union, [pg.ask(peer, ("add", it), at) for peer, it, at in edits])
    assert {"".join(letter for _, letter in text) for text in week.values(run)} == {"cats"}


def test_practice_a_client_that_moves_loses_what_it_has_read(week: ModuleType) -> None:
    asks = [*week.thread[:2], week.thread[-1]]
    assert reads(week.gets(week.WholeMap, asks, week.slow)) == ["Ready?", None]


def keys(run: pg.Run) -> list[list[int]]:
    return [sorted(it.store) for it in run.states.values()]


def test_the_attempts_at_anti_entropy_miss_keys_or_send_too_much(week: ModuleType) -> None:
    assert keys(week.by_age) == [[0, 1, 2], [1, 2, 7]]
    assert "entries" not in week.traffic(0, []) and week.traffic(0, [5])["entries"] == 256
    assert [sum(it.values()) for it in week.lists.values()] == [130, 32, 130]
    assert [*week.compared["32 keys differ"].values()] == [67, 191, 128]
    assert [*week.compared["128 keys differ"].values()] == [255, 255, 128]


def test_practice_the_tree_pays_in_round_trips(week: ModuleType) -> None:
    assert week.traffic(7, [5]) == {"messages": 10, "hashes": 15, "entries": 2}
    assert week.traffic(7, [5], week.HashList) == {"messages": 3, "hashes": 128, "entries": 2}


def test_practice_the_next_exchange_finishes_an_interrupted_one(week: ModuleType) -> None:
    last_lost = pg.loss(1, at=4.24, until=4.5)
    twice = pg.Scenario(week.Store, peers=2, asks=week.both_write, faults=[last_lost])
    assert keys(twice.but(asks=week.both_write[:-1]).simulate()) == [[0, 1, 2, 7], [7]]
    assert keys(twice.simulate()) == [[0, 1, 2, 7]] * 2


def test_predictions_of_anti_entropy(week: ModuleType) -> None:
    assert week.exchanges.figures[0].measured == 7
    assert week.costs[1] == 21 and week.costs[256] == 1023 + 512
    assert "deletions_last" in week.without_tombstone.violation


def printed_register() -> type[Replica]:
    """Returns the class in the answer to exercise 1, which no cell runs."""
    cells = json.loads((COURSE / "08-eventual-consistency.ipynb").read_bytes())["cells"]
    (code,) = re.findall(r"(?s)```python\n(.*?)```", "".join(cells[-1]["source"]))
    variables = {"__name__": __name__, "Replica": Replica}
    exec(code, variables)
    return variables["MultiValue"]


def test_exercise_1_vectors_keep_concurrent_values(week: ModuleType) -> None:
    """The payload of `MultiValue` is a set of values, each with a vector.

    A write gets a vector above all that its replica has seen. A merge keeps the values whose
    vectors are below no other. So tea and coffee both stay, until a write that has seen them.
    """
    crdts, register = course.load("crdts"), printed_register()
    assert crdts.check(protocol=register, asks=week.writes).verdict == "held"
    later = [*week.writes, pg.ask(1, ("write", "water"), 3)]
    for asks, values in ((week.writes, ["coffee", "tea"]), (later, ["water"])):
        replicas = crdts.scenario(protocol=register, asks=asks).simulate().states.values()
        assert [replica.value() for replica in replicas] == [values] * 3
    resolving = [*week.writes, pg.ask(2, ("write", "water"), 2)]
    assert week.values(week.play(register, resolving)) == [["water"]] * 3


def test_exercise_2_a_stock_falls_below_zero_although_no_replica_lets_it() -> None:
    """Each side of the partition sees 5 items and sells 4. Both read 1, and the merge gives -3.

    A lower bound needs coordination: at each sale, or in advance by dividing the stock.
    """
    asks = [pg.ask(0, ("add", 5), 0.1), pg.ask(0, ("add", -4), 0.3), pg.ask(1, ("add", -4), 0.5)]
    report = course.load("crdts").run(asks=asks)
    assert report.verdict == "held" and report.run is not None
    assert [call.result for call in report.run.history[:3]] == [5, 1, 1]
    assert "the merged value: measured -3" in str(report)


def test_exercise_3_a_tombstone_must_outlive_all_older_states() -> None:
    """It must know that every replica has seen the removal, and that no older state can arrive.

    Then it can drop the tag from both sets. Before that, a merge with a state that has the tag but
    not its tombstone undoes the removal. One unreachable replica thus blocks the cleanup.
    """
    replica = course.load("crdts").run("shopping-cart").run.states[0]
    added, removed = replica.payload
    assert removed == {("milk", 0, 1)}
    cleaned, older = (added - removed, frozenset()), (removed, frozenset())

    def is_back(ours: object, theirs: object) -> bool:
        tags, tombstones = replica.merge(ours, theirs)
        return removed <= tags - tombstones

    assert not is_back(replica.payload, older)
    assert not is_back(cleaned, replica.payload)
    assert is_back(cleaned, older)
