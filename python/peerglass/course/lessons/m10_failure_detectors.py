"""A crashed peer and a slow one look the same from outside. A failure detector therefore makes
mistakes, and is judged by two properties. Completeness: whoever crashes is suspected in the end.
Accuracy: whoever runs is trusted in the end. An eventually perfect detector withdraws a suspicion
when a heartbeat proves it wrong, and waits longer next time.

In the demonstration p1 is cut off twice for the same time, and then the last peer crashes. Watch
`silence` count up to `timeout`. The demonstration `phi-accrual` reports a level of suspicion
instead, and leaves the threshold to the application.

Why is p1 suspected in its first outage but not in its second, and what does p1 pay for that when
the real crash comes?
"""

import math
from collections.abc import Iterator

import peerglass as pg
from peerglass.course import Bug, Demo, Figure, Hunt, Module, Script
from peerglass.course.failure_detectors import EventuallyPerfect, PhiAccrual

PERIODS = 1000
LOSS = 0.4


def strong_completeness(world: pg.World) -> None:
    """Eventually, here from 3.7 s on, every running peer suspects every crashed one."""
    for peer, other in late_pairs(world):
        assert other.up or other in peer.state.suspected, f"{peer} trusts the crashed {other}"


def strong_accuracy(world: pg.World) -> None:
    """Eventually, here from 3.7 s on, no running peer is suspected."""
    for peer, other in late_pairs(world):
        assert not (other.up and other in peer.state.suspected), (
            f"{peer} still suspects {other}, which is running"
        )


def late_pairs(world: pg.World) -> list[tuple[pg.SeenPeer, pg.SeenPeer]]:
    """Pairs each running peer with every peer, once the detectors have had time to settle."""
    if world.now < 3.7:
        return []
    return [(peer, other) for peer in world.peers if peer.up for other in world.peers]


LAWS = [strong_completeness, strong_accuracy]


def heartbeats(peers: int = 3) -> pg.Scenario:
    outages = [pg.partition([1], at=start, until=start + 0.4) for start in (0.5, 1.5)]
    return pg.Scenario(
        EventuallyPerfect,
        title="An eventually perfect failure detector",
        peers=peers,
        duration="4 s",
        laws=LAWS,
        faults=[*outages, pg.crash(peers - 1, at=2.5)],
    )


def phi_accrual(peers: int = 3) -> pg.Scenario:
    return pg.Scenario(
        PhiAccrual,
        title="The phi accrual failure detector",
        peers=peers,
        duration="4.1 s",
        laws=LAWS,
        faults=[pg.crash(peers - 1, at=2.5)],
    )


def mistakes(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    """Measures a detector whose timeout stays fixed, on a lossy link."""
    period, k = run.states[0].period, run.states[0].misses
    lossy = scenario.but(
        {"parameters.increment": 0},
        peers=2,
        laws=[],
        faults=[pg.loss(LOSS)],
        duration=f"{round(period * PERIODS, 3)} s",
    )
    raised = lossy.simulate(capture="summary").count("kind == event && type == suspect")
    # A suspicion begins where k lost heartbeats follow one that arrived.
    chances = 2 * PERIODS * (1 - LOSS)
    error = 4 * math.sqrt(LOSS**k / chances)
    name = f"chance of a false suspicion after a heartbeat, with p = {LOSS} and k = {k}"
    yield Figure(name, raised / chances, LOSS**k, "p^k", tolerance=error)


def accrual(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    crashed, state = scenario["peers"] - 1, run.states[0]
    if crashed not in state.suspected:
        return
    *_, heard = run.rows(f"kind == received && peer == 0 && other == {crashed}")
    *_, checked = run.rows("kind == sent && peer == 0")
    silence = (int(checked["t_ns"]) - int(heard["t_ns"])) / 1e9
    published = silence / (state.period * math.log(10))
    # The first interval also holds the latency, which raises the estimated mean a little.
    name = f"phi after {silence:g} s of silence"
    yield Figure(name, state.phi[crashed], published, "t/(mean ln 10)", tolerance=0.03 * published)


class NeverWithdraws(EventuallyPerfect):
    def withdraw(self, peer: pg.Peer, cx: pg.Context) -> None:
        pass


def jittery(peers: int = 3) -> pg.Scenario:
    return heartbeats(peers).but(network={"jitter": "100 ms"})


MODULE = Module(
    10,
    "failure-detectors",
    title="Failure detectors: heartbeats and phi accrual",
    paper="Chandra and Toueg 1996; Hayashibara et al. 2004",
    lesson=__doc__ or "",
    demos=[
        Demo(heartbeats, figures=mistakes, check=Hunt(jittery, seeds=5)),
        Demo(phi_accrual, figures=accrual),
    ],
    bugs=[
        Bug(
            "never-withdrawn",
            "a suspicion is never withdrawn",
            change={"protocol": NeverWithdraws},
            search=Script(heartbeats),
        )
    ],
)
