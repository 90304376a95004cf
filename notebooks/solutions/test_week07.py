"""Solutions for week 7: replication."""

from math import comb, sqrt
from types import ModuleType

import peerglass as pg
import pytest
from peerglass import course, history
from peerglass.course.consistency import Linearizable, Put, ReadYourWrites, Sequential
from peerglass.course.quorums import ABD, Copy


def reads(run: pg.Run) -> list[object]:
    return [it.result if it.end else "waits" for it in run.history if it.call[0] == "get"]


def p2_later(asks: list[pg.Ask]) -> list[pg.Ask]:
    """Delays the requests of p2, whose puts would otherwise tie with those of p1 at the leader."""
    return [it._replace(at=it.at + 0.001) if it.peer == 2 else it for it in asks]


def test_only_a_new_value_before_an_old_one_is_not_linearizable(week: ModuleType) -> None:
    weaker = {results: it for results, it in week.outcomes.items() if it != "linearizable"}
    assert weaker == {(1, None): "sequential"}


def test_each_store_repairs_the_anomaly_of_the_one_before(week: ModuleType) -> None:
    assert reads(week.diverged) == [2, 1]
    assert reads(week.observe(week.Eventual, p2_later(week.conflict))) == [2, 2]
    assert reads(week.missed) == [None] and week.strongest(week.missed) == "none of the three"
    assert reads(week.observe(ReadYourWrites, week.reload)) == [1]
    assert reads(week.both) == [None, None] and week.strongest(week.both) == "read-your-writes"
    assert 1 in reads(week.observe(Sequential, week.flags(1, 2, 0.31)))
    assert reads(week.phoned) == [None] and week.strongest(week.phoned) == "sequential"
    assert reads(week.observe(Linearizable, week.phone)) == [1]
    assert [(it["put"], it["get"]) for it in week.waits.values()] == [(0.1, 0.1), (0.1, 0), (0, 0)]


def test_predictions_of_cap(week: ModuleType) -> None:
    assert reads(week.cap.run) == ["waits", "A"]
    assert [call.peer for call in week.blocked.history if call.end is None] == [2]
    assert all(call.end for call in week.answered.history) and reads(week.answered) == [None, None]
    assert week.strongest(week.answered) == "read-your-writes"


def test_a_lost_put_does_not_hide_a_later_one(week: ModuleType) -> None:
    asks = [pg.ask(2, ("put", "x", at), at) for at in (1, 2)] + [pg.ask(2, ("get", "x"), 2.5)]
    run = week.observe(ReadYourWrites, asks, faults=[pg.partition([2], until=1.5)])
    assert reads(run) == [2]


def test_practice_sequential_consistency_is_not_local(week: ModuleType) -> None:
    for key in "yz":
        assert week.strongest([it for it in week.both.history if it.call[1] == key]) == "sequential"


def test_practice_fast_puts_need_slow_gets(week: ModuleType) -> None:
    class FastPuts(ReadYourWrites):
        waiting: tuple[int, str] | None = None

        def get(self, key: str, cx: pg.Context) -> None:
            self.waiting = cx.ask, key
            self.answer(cx)

        def on_own_write(self, put: Put, cx: pg.Context) -> None:
            super().on_own_write(put, cx)
            self.answer(cx)

        def answer(self, cx: pg.Context) -> None:
            if self.waiting and not self.tentative:
                (ask, key), self.waiting = self.waiting, None
                cx.done(ask, self.data.get(key))

    assert week.consistency.run_bug("early-return", protocol=FastPuts, fixed=True).verdict == "held"
    assert reads(week.observe(FastPuts, p2_later(week.flags(1, 2, 0.01)))) == [None, 1]


def test_practice_a_client_that_moves_misses_its_write(week: ModuleType) -> None:
    asks = [pg.ask(2, ("put", "x", 1), 0.1), pg.ask(1, ("get", "x"), 2)]
    assert reads(week.observe(ReadYourWrites, asks, faults=week.cut)) == [None]


def results(run: pg.Run) -> list[object]:
    return [it.result if it.end else "waits" for it in run.history]


def test_each_rule_of_the_register_repairs_an_attempt(week: ModuleType) -> None:
    assert results(week.to_all) == ["waits", "a"]
    assert results(week.register(ABD, week.write_read, week.down)) == ["a", "a"]
    for attempt, stale, repair, fresh in [
        (week.from_one, ["a", None], week.from_two, ["a", "a"]),
        (week.by_arrival, ["a", "b", "a"], week.by_label, ["a", "b", "b"]),
        (week.inverted, ["a", "a", None], week.written_back, ["a", "a", "a"]),
    ]:
        assert results(attempt) == stale and history.check(attempt).violated
        assert results(repair) == fresh and history.check(repair).valid


def test_one_read_needs_no_write_back(week: ModuleType) -> None:
    for asks, verdict in ((week.write_read, "held"), (week.two_reads, "violated")):
        assert week.quorums.check(protocol=week.OnePhase, asks=asks).verdict == verdict


def stale_percentage(r: int, w: int) -> object:
    """Matches a count in 100 reads within four standard deviations, and so zero exactly."""
    p = comb(5 - w, r) / comb(5, r)
    return pytest.approx(100 * p, abs=40 * sqrt(p * (1 - p)))


def test_the_charts_of_quorum_sizes(week: ModuleType) -> None:
    for w in (1, 2):
        measured = [*week.staleness[f"W = {w}"].values()]
        assert measured == [stale_percentage(r, w) for r in range(1, 7 - w)]
    slowed = [w for w, it in week.durations.items() if it["one slow"] > 2 * it["none slow"]]
    assert slowed == ["W = 5"]


@pytest.mark.long
@pytest.mark.parametrize("seed", range(2, 12))
def test_the_charts_of_quorum_sizes_on_other_seeds(week: ModuleType, seed: int) -> None:
    for r, w in ((1, 1), (2, 2), (4, 2)):
        assert week.stale_reads(r, w, seed) == stale_percentage(r, w)
    for w in range(2, 6):
        ratio = week.write_time(w, week.overloaded, seed=seed) / week.write_time(w, seed=seed)
        assert (ratio > 2) == (w == 5)


def test_practice_four_replicas_survive_one_crash(week: ModuleType) -> None:
    for down, result in (([1], "a"), ([1, 3], "waits")):
        scenario = pg.Scenario(ABD, peers=4, asks=week.write_read, faults=[pg.crash(down, at=0.5)])
        assert results(scenario.simulate()) == [result] * 2


def test_practice_a_read_needs_a_write_quorum(week: ModuleType) -> None:
    assert results(week.register(ABD, week.write_read, week.down, r=1, w=3)) == ["waits"] * 2


@pytest.mark.long
def test_practice_equal_copies_need_no_write_back(week: ModuleType) -> None:
    class Unanimous(ABD):
        def on_message(self, sender: pg.Peer, message: object, cx: pg.Context) -> None:
            if isinstance(message, Copy) and message.ask in self.queries:
                copies = self.queries[message.ask] | {sender: message}
                if [it.label for it in copies.values()] == [message.label] * self.read_quorum:
                    del self.queries[message.ask]
                    cx.done(message.ask, message.value)
            super().on_message(sender, message, cx)

    assert week.quorums.check(protocol=Unanimous).verdict == "held"
    assert week.register(Unanimous, week.write_read).history[1].end == pytest.approx(2.1)


def test_practice_a_lost_disk_makes_a_read_stale(week: ModuleType) -> None:
    for keep_state, read in ((True, "a"), (False, None)):
        crash = pg.crash(1, at=1.4, back=1.6, keep_state=keep_state)
        run = week.register(ABD, week.write_read, week.left_out, crash, week.late(2, [0], 2))
        assert results(run) == ["a", read]


def test_practice_a_linearizable_register_loses_an_increment(week: ModuleType) -> None:
    increment = [pg.ask(0, "read", 2), pg.ask(0, ("write", 1), 3)]
    run = week.register(ABD, [pg.ask(0, ("write", 0), 1), *increment * 2, pg.ask(0, "read", 4)])
    assert results(run) == [0, 0, 0, 1, 1, 1] and history.check(run).valid


def test_predictions_of_quorums(week: ModuleType) -> None:
    assert week.verdicts == {(1, 5): "held", (3, 3): "held", (4, 2): "held", (2, 3): "violated"}
    assert week.one_phase.verdict == "violated"
    assert "read() → null" in week.one_phase.violation


def test_predictions_of_primary_backup(week: ModuleType) -> None:
    assert [value for _, value in week.failover.run.states[1].log] == ["a", "b"]
    assert "no_acknowledged_write_lost" in week.fastest.violation


def test_predictions_of_the_chain(week: ModuleType) -> None:
    assert [call.result for call in week.repaired.run.history if call.call == "read"] == ["a", "c"]


def test_exercise_1_three_crashes_cost_liveness_but_not_safety() -> None:
    """After three crashes, the two remaining replicas are no majority, and nothing returns.

    The history is linearizable, because it has no result that could be wrong. A protocol that does
    nothing would pass too, so the verdict is `undecided`.
    """
    quorums = course.load("quorums")
    reports = [quorums.run(faults=[pg.crash(*it, at=0.05)]) for it in ([4], [4, 3], [4, 3, 2])]
    assert [report.verdict for report in reports] == ["held", "held", "undecided"]
    assert len(reports[-1].pending) == 2
    assert history.check(reports[-1].run, "register", "linearizable").valid


def test_exercise_2_only_the_storage_can_stop_a_late_write() -> None:
    """While p2 is paused, its lease expires, and p3 writes with token 2. Then p2 sends token 1.

    A second check would catch this pause, but not one just after that check, nor a write that is
    delayed in the network. Only the storage can check and write in one step.
    """
    primary = course.load("primary-backup")
    fenced = primary.run("paused-holder")
    assert fenced.verdict == "held" and fenced.run.count("type == reject") == 1
    assert [write.token for write in fenced.run.states[1].writes] == [2]
    assert "accepted the tokens [2, 1]" in primary.run_bug("no-fencing").violation


def test_exercise_3_the_head_shows_a_write_that_is_then_lost() -> None:
    """The history is: write(a) with an unknown outcome, a read of a, and then a read of nothing.

    The head is removed between the reads, before its successor has a. The first read puts the write
    before itself, and so before the second read, which would have to return a too.
    """
    violation = course.load("chain").run_bug("read-at-head").violation
    assert 'ask 1: p2 write("a") → unknown' in violation
    assert 'ask 2: p2 read() → "a"' in violation
    assert "ask 4: p2 read() → null" in violation


def test_exercise_4_the_chain_has_cheap_reads_and_slow_writes(week: ModuleType) -> None:
    """The messages and message delays are:

                        write    read
        quorums          8, 2    16, 4    (a separate client would add 2 to each number)
        primary-backup  10, 4     2, 2    (from the stable log of a primary with a lease)
        chain           10, 6     2, 2    (four of the ten are acknowledgements)

    For mostly reads, choose the chain, whose tail does little for each write, or the primary if
    the latency of writes matters. Only quorums continue without waiting for a failure detector.
    """
    write = "write", "a"
    assert week.cost(week.quorums, write, peers=5, client=0) == {"messages": 8, "delays": 2}
    assert week.cost(week.quorums, "read", peers=5, client=0) == {"messages": 16, "delays": 4}
    assert week.cost(week.primary, write) == {"messages": 10, "delays": 4}
    assert week.cost(week.chain, write) == {"messages": 10, "delays": 6}
    assert week.cost(week.chain, "read") == {"messages": 2, "delays": 2}
