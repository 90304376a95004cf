"""Solutions for week 2: time."""

from itertools import combinations, product
from types import ModuleType

import peerglass as pg
import pytest
from peerglass import course
from peerglass.course.clock_sync import Clock
from peerglass.course.clocks import less
from peerglass.course.lessons.m05_clocks import SenderEntryOnly


def test_predictions_of_physical_clocks(week: ModuleType) -> None:
    assert [figure.agrees for figure in week.synchronized.figures] == [True, True]
    assert all(bound <= timeout / 2 for timeout, bound in week.bounds.items())
    assert week.attempts[0.7] < week.attempts[0.4] < week.attempts[0.2]


def test_a_slow_reply_leaves_the_client_behind() -> None:
    slow = pg.delay("200 ms") | {"to": {"peers": [1]}}
    run = pg.Scenario(Clock, peers=2, asks=[pg.ask(1, "synchronize")], faults=[slow]).simulate()
    assert (run.states[1].correction, run.states[1].bound) == pytest.approx((-0.1, 0.15))


def test_predictions_of_logical_clocks(week: ModuleType) -> None:
    by_vector, by_lamport = week.conversation.figures
    surplus = sum(a["lamport"] != b["lamport"] for a, b in week.concurrent)
    assert by_lamport.measured - by_vector.measured == surplus > 0
    assert week.added.verdict == "held"
    assert "strong_clock_condition" in week.summed.violation and week.summed.title == "Two messages"
    assert "(3, 0) and (3, 2)" in " ".join(week.summed.violation.split())


def test_the_attempts_at_synchronizing(week: ModuleType) -> None:
    clients = week.copied, week.one_way, week.confused, week.numbered
    assert [round(1000 * (it.correction + 1)) for it in clients] == [-50, 1000, -360, 0]
    assert week.confused.bound == pytest.approx(0.01) and week.numbered.attempt == 2


def test_asymmetric_delays_look_like_an_offset(week: ModuleType) -> None:
    uneven = week.synchronize(Clock, pg.delay(0.2, senders=0))
    ahead = week.synchronize(Clock, pg.delay(0.1), pg.clock(1, skew=0.1))
    assert (uneven.correction, uneven.bound) == pytest.approx((ahead.correction, ahead.bound))


def test_a_monotonic_clock_is_free_of_steps_but_not_of_drift(week: ModuleType) -> None:
    assert week.timed.took == pytest.approx({"wall clock": -0.5, "uncorrected clock": 0.5})
    assert round(week.sleep.result, 3) == 10
    assert round(week.sleep.end - week.sleep.start, 3) == 9.99


def test_the_attempts_at_logical_clocks(week: ModuleType) -> None:
    assert (week.physical["p0.3"], week.physical["p1.1"]) == (0.38, 0.35)
    assert [week.counted[it] for it in ("p0.3", "p1.1", "p1.2", "p2.2")] == [3, 1, 2, 2]
    assert [*week.lamport.values()] == [1, 2, 3, 4, 4, 5, 1, 6]
    past = week.histories
    assert set(past) - set(past["p2.2"]) == {"p0.4"}
    concurrent = [it for it in past if it not in past["p1.1"] and "p1.1" not in past[it]]
    assert concurrent == ["p0.4", "p2.1"]


# Attempts are geometric, so a mean of 100 has a standard deviation below 10 %.
ATTEMPTS = pytest.approx([1 / 0.59, 1 / 0.12], rel=0.35)


def test_the_charts(week: ModuleType) -> None:
    assert [week.precision[f"timeout {it} s"] for it in (0.4, 0.2)] == ATTEMPTS
    assert week.hidden["2 processes"] < 2 and week.hidden["16 processes"] > 50


@pytest.mark.long
@pytest.mark.parametrize("seed", range(2, 7))
def test_the_charts_with_other_seeds(week: ModuleType, seed: int) -> None:
    assert [week.mean_attempts(it, seed) for it in (0.4, 0.2)] == ATTEMPTS
    assert week.really_concurrent(2, seed) < 2 and week.really_concurrent(16, seed) > 50


def test_practice_the_first_exchange_of_ntp(week: ModuleType) -> None:
    first, _ = week.exchanges.run.rows("kind == step && type == sample")
    values = [float(first["fields"][it]) for it in ("t1", "t2", "t3", "t4", "delay", "offset")]
    assert values == pytest.approx([1.1, 0.2, 0.3, 1.6, 0.4, -1.1])


def test_practice_the_vectors_count_the_histories(week: ModuleType) -> None:
    rows = week.story.but(protocol=week.Process).simulate().rows("kind == event && type == stamp")
    vectors = {row["fields"]["id"]: row["fields"]["vector"] for row in rows}
    assert vectors == {
        event: [sum(it.startswith(f"p{peer}") for it in past) for peer in range(3)]
        for event, past in week.histories.items()
    }
    assert (vectors["p0.4"], vectors["p2.2"]) == ([4, 0, 0], [3, 2, 2])


def test_practice_a_lamport_clock_can_follow_the_physical_clock(week: ModuleType) -> None:
    class Hybrid(week.Stamper):
        def stamp(self, event: str, carried: int, cx: pg.Context) -> int:
            return max(round(1000 * cx.now), self.last + 1, carried + 1)

    stamps = week.stamp_with(Hybrid, pg.clock(0, skew=0.08))
    assert [stamps[it] for it in ("p0.3", "p1.1", "p1.2")] == [380, 381, 400]


def test_exercise_1_the_senders_entry_is_enough_between_two_processes() -> None:
    """The bug drops what the sender knows about third processes.

    p1 writes to p2, and p2 to p0, whose vector then lacks p1's event. With two processes, the only
    dropped entry is the receiver's own, which is never greater at the sender.
    """
    clocks = course.load("clocks")
    assert "strong_clock_condition" in clocks.run_bug("sender-entry-only").violation
    assert clocks.check(protocol=SenderEntryOnly, peers=2).verdict == "held"
    assert clocks.check(protocol=SenderEntryOnly, peers=3).verdict == "violated"


def test_exercise_2_time_and_peer_give_a_total_order(week: ModuleType) -> None:
    """Yes to both. Events of one peer differ in their times, and all others in their peers.

    If a → b, then L(a) < L(b), so a comes first. The order of concurrent events is arbitrary, but
    every peer computes the same one.
    """
    vectors = {(it["lamport"], it["id"].partition(".")[0]): it["vector"] for it in week.events}
    assert len(vectors) == len(week.events) > 1
    assert not any(less(vectors[b], vectors[a]) for a, b in combinations(sorted(vectors), 2))


def test_exercise_3_error_bounds_add_up() -> None:
    """More than 0.25 s. One clock may be 0.1 s ahead while the other is 0.15 s behind.

    Two simultaneous events then have timestamps that are 0.25 s apart.
    """
    errors_ms = list(product(range(-100, 101, 10), range(-150, 151, 10)))
    certain = [gap for gap in range(300) if all(-a < gap - b for a, b in errors_ms)]
    assert certain == list(range(251, 300))
