"""Changes to what is pending in a simulation: timers, messages and partitions; earlier forks."""

from __future__ import annotations

import itertools
from typing import Any

import peerglass as pg
import pytest

RAFT = pg.Scenario(
    protocol="raft", peers=5, duration="3 s", join={"within": "0 s"}, builtin_laws=True
)


class Relay(pg.Protocol):
    def start(self, cx: pg.Context) -> None:
        self.got: list[Any] = []
        cx.wake_in("5 s", "alarm")

    def on_command(self, command: int, cx: pg.Context) -> None:
        cx.send(1, command)

    def on_message(self, sender: pg.Peer, message: int, cx: pg.Context) -> None:
        self.got.append(message)

    def on_timer(self, timer: str, cx: pg.Context) -> None:
        self.woke = cx.now


def relay(*, fifo: bool = False) -> pg.Simulation:
    """Returns a simulation with the messages 1, 2 and 3 in flight."""
    asks = [pg.ask(0, number, number / 1e6) for number in (1, 2, 3)]
    sim = pg.Scenario(Relay, peers=2, asks=asks, model={"fifo": fifo}, builtin_laws=True).start()
    sim.run_until("3 us")
    return sim


@pytest.mark.parametrize(
    ("verb", "fifo", "got"),
    [
        ("drop", False, [1, 3, 4]),
        ("drop", True, [1, 3, 4]),
        ("duplicate", False, [1, 2, 2, 3, 4]),
        ("duplicate", True, [1, 2, 2, 3, 4]),
        ("delay", False, [1, 3, 4, 2]),
        ("delay", True, [1, 2, 3, 4]),
    ],
)
def test_a_message_in_flight_is_changed_and_fifo_links_stay_fifo(
    verb: str, fifo: bool, got: list[int]
) -> None:
    sim = relay(fifo=fifo)
    packet = sim.in_flight[1]
    getattr(sim, verb)(packet, *(["1 s"] if verb == "delay" else []))
    sim.ask(0, 4)
    twin, run = sim.fork(), sim.finish()
    assert run.states[1].got == got
    assert [row["cause"] for row in run.rows("kind == fault")] == [packet.record]
    assert list(twin.finish().rows()) == list(run.rows())


@pytest.mark.parametrize(("fifo", "got"), [(False, [3, 1, 2]), (True, [1, 2, 3])])
def test_a_chosen_message_arrives_now_unless_it_would_overtake(fifo: bool, got: list[int]) -> None:
    sim = relay(fifo=fifo)
    if fifo:
        with pytest.raises(pg.PeerglassError, match="ahead of it on a FIFO link"):
            sim.deliver(sim.in_flight[2])
    sim.deliver(sim.in_flight[got[0] - 1])
    assert (sim.peers[1].state.got, sim.now, len(sim.in_flight)) == (got[:1], 3e-6, 2)
    twin, run = sim.fork(), sim.finish()
    assert run.states[1].got == got
    assert list(twin.finish().rows()) == list(run.rows())


def test_dropping_one_copy_leaves_the_other() -> None:
    sim = relay()
    sim.duplicate(sim.in_flight[0])
    sim.drop(sim.in_flight[0])
    assert sim.finish().states[1].got == [1, 2, 3]


def test_a_fired_timer_fires_once_and_is_on_time_by_its_peers_clock() -> None:
    sim = relay()
    assert repr(sim.timers[1]) == "<Timer alarm of p1, due at 5 s>"
    sim.fire(sim.timers[1])
    assert (sim.peers[1].state.woke, sim.now) == (5, 3e-6)
    sim.inject(pg.crash(0))
    assert sim.timers == []
    assert sim.finish().count("kind == timer") == 1


def test_firing_expires_a_timeout_whose_deadline_has_moved() -> None:
    sim = RAFT.start(seed=1)
    sim.run_until("2 s")
    for peer in [peer for peer in sim.peers if peer.state.role == "follower"]:
        sim.fire(next(timer for timer in sim.timers if timer.peer == peer))
        assert peer.state.role == "candidate"


def test_healing_ends_the_present_partitions_and_no_other_fault() -> None:
    faults = [pg.partition([0], until=1.5), pg.partition([1], at=2), pg.delay("1 ms")]
    sim = RAFT.start(seed=1, faults=faults)
    sim.run_until("1 s")
    assert sim.is_partitioned
    sim.heal()
    assert not sim.is_partitioned
    replay = sim.finish().replay()
    kinds = [[row["kind"] for row in replay.at(time).faults] for time in (1.2, 2.2)]
    assert kinds == [["delay"], ["delay", "partition"]]


def test_what_is_gone_is_refused_and_changes_nothing() -> None:
    sim: Any = relay()
    packet, timer = sim.in_flight[0], sim.timers[0]
    sim.run_until("6 s")
    for call, why in [
        (lambda: sim.drop(packet), "no longer in flight"),
        (lambda: sim.delay(packet, -1), "choose 0 s"),
        (lambda: sim.duplicate(3), "one of sim.in_flight"),
        (lambda: sim.fire(timer), "no longer pending"),
        (lambda: sim.fire("alarm"), "one of sim.timers"),
        (sim.heal, "no partition"),
        (lambda: sim.fork(at=7), "cannot fork at 7"),
    ]:
        with pytest.raises(pg.PeerglassError, match=why):
            call()
    assert sim.actions == [] and list(sim.finish().rows()) == list(relay().finish().rows())


def test_an_earlier_fork_has_only_the_actions_until_then() -> None:
    sim = RAFT.start(seed=1)
    for time, fault in [(1, pg.crash(2)), (2, pg.restart(2))]:
        sim.run_until(time)
        sim.inject(fault)
    sim.finish()
    forks = [sim.fork(at=time) for time in (0.5, 1, "2.5 s")]
    found = [(it.now, len(it.actions), it.peers[2].up) for it in forks]
    assert found == [(0.5, 0, True), (1, 1, False), (2.5, 2, True)]
    assert list(forks[0].finish().rows()) == list(RAFT.simulate(seed=1).rows())


def test_an_earlier_fork_notices_a_handler_that_is_not_deterministic() -> None:
    counter = itertools.count()

    class Counts(Relay):
        def on_timer(self, timer: str, cx: pg.Context) -> None:
            cx.send(1, next(counter))

    sim = pg.Scenario(Counts, peers=2).start()
    sim.run_until("7 s")
    with pytest.raises(pg.PeerglassError, match="other records"):
        sim.fork(at="6 s")
