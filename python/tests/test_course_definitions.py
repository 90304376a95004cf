"""What the course calls available or eventual meets the definition that it teaches."""

import re
from itertools import product

import peerglass as pg
import pytest
from peerglass import course, history
from peerglass.course.consistency import Linearizable, ReadYourWrites, Sequential

COMMANDS = [("put", "x", "C"), ("get", "x")]


@pytest.mark.parametrize("alone", range(3))
def test_the_available_replica_answers_every_request_in_every_partition(alone: int) -> None:
    for commands in product(COMMANDS, repeat=2):
        asks = [pg.ask(2, command, at) for at, command in enumerate(commands, 1)]
        cap = course.load("consistency").scenario("cap", asks=asks, faults=[pg.partition(alone)])
        assert [call.end for call in cap.simulate().history] == [1, 2]


@pytest.mark.parametrize("store", [Linearizable, Sequential, ReadYourWrites])
def test_a_follower_is_labelled_by_what_it_keeps_in_a_partition(store: type[Linearizable]) -> None:
    cut = pg.Scenario(store, peers=2, faults=[pg.partition(0)])
    write = pg.ask(0, ("put", "x", "A"), 1)
    runs = [cut.but(asks=[write, pg.ask(1, command, 2)]).simulate() for command in COMMANDS]
    assert all(call.end for run in runs for call in run.history) == (store.choice == "available")
    assert all(history.check(run, "kv").valid for run in runs) == (store.choice == "consistent")


def test_cap_does_not_promise_sequential_consistency() -> None:
    report = course.load("consistency").run("cap")
    assert "sequential" not in report.invariants
    assert [it.measured for it in report.figures if "sequentially" in it.name] == [False]


@pytest.mark.parametrize("protocol", [pg.Protocol, "raft"])
@pytest.mark.parametrize("is_eventual", [False, True])
def test_a_violation_says_when_its_invariant_must_hold(
    protocol: type[pg.Protocol] | str, is_eventual: bool
) -> None:
    def liveness(world: pg.World) -> bool:
        """Eventually, here after 1 s, something good has happened."""
        return world.now < 1 or not is_eventual

    def safety(world: pg.World) -> bool:
        return world.now < 1 or is_eventual

    scenario = pg.Scenario(protocol=protocol, peers=3, duration=20, invariants=[liveness, safety])
    with pytest.raises(pg.InvariantViolated) as violated:
        scenario.simulate()
    assert ("eventually" in str(violated.value)) == is_eventual
    assert ("in every state" in str(violated.value)) != is_eventual


def test_chords_ring_is_not_said_to_be_ordered_in_every_state() -> None:
    text = str(course.load("dht").run_bug("no-successor-list"))
    assert "`ordered_ring` is violated: it must hold eventually" in text
    assert "every state" not in text


def test_a_report_shows_a_violation_without_nanoseconds_or_a_tautology() -> None:
    def early(world: pg.World) -> None:
        assert world.now < 0.2, "too late"

    report = course.load("mutex").run(invariants=[early])
    assert "`early` holds" in report.violation and "`early` holds" not in str(report)
    assert re.search(r" \d\.\d{3} s of virtual time.*\n  found +too late", str(report))
