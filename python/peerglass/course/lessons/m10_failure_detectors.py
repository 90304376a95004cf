"""A crashed peer and a slow one look the same from outside. A failure detector therefore makes
mistakes, and is judged by two properties. Completeness: whoever crashes is suspected in the end.
Accuracy: whoever runs is trusted in the end. An eventually perfect detector withdraws a suspicion
when a heartbeat proves it wrong, and waits longer next time.

In `heartbeats`, p1 is cut off twice for the same time, and then the last peer crashes. Watch the
silence climb to the timeout. The demonstration `phi-accrual` reports a level of suspicion instead,
and leaves the threshold to the application. In `swim` each peer probes only one other per period,
so its load does not grow with the group, and a suspect has time to refute.

In `heartbeats`, why is p1 suspected in its first outage but not in its second, and what does p1 pay
for that when the real crash comes?
"""

import math
from collections.abc import Iterator

import peerglass as pg
from peerglass.course import Bug, Demo, Figure, Hunt, Module, Script
from peerglass.course.failure_detectors import EventuallyPerfect, PhiAccrual
from peerglass.course.lessons._built_in import swim_view
from peerglass.course.lessons._figures import derived
from peerglass.course.lessons._story import Caption, moments, steps, tell

PERIODS = 300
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


INVARIANTS = [strong_completeness, strong_accuracy]


def heartbeats(peers: int = 3) -> pg.Scenario:
    outages = [pg.partition([1], at=start, until=start + 0.4) for start in (0.5, 1.5)]
    return pg.Scenario(
        EventuallyPerfect,
        title="An eventually perfect failure detector",
        peers=peers,
        duration="4 s",
        invariants=INVARIANTS,
        faults=[*outages, pg.crash(peers - 1, at=2.5)],
    )


def phi_accrual(peers: int = 3) -> pg.Scenario:
    return pg.Scenario(
        PhiAccrual,
        title="The phi accrual failure detector",
        peers=peers,
        duration="4.1 s",
        invariants=INVARIANTS,
        faults=[pg.crash(peers - 1, at=2.5)],
    )


def recurring_outages(peers: int = 2) -> pg.Scenario:
    """A timeout that does not grow makes the same mistake every time."""
    outages = [pg.partition([1], at=start + 0.5, until=start + 0.9) for start in range(4)]
    return heartbeats(peers).but(title="Recurring outages", faults=outages, duration="4.5 s")


def one_outage(peers: int = 3) -> pg.Scenario:
    return phi_accrual(peers).but(faults=[pg.partition([1], at=0.5, until=1.9)])


class Sluggish(PhiAccrual):
    period = 1.2


def slow_sender() -> pg.Scenario:
    """The others must learn from the intervals that p1 sends its heartbeats rarely."""
    return phi_accrual().but(
        title="Rare heartbeats", classes={1: Sluggish}, faults=[], duration="5 s"
    )


def changes_reported(run: pg.Run) -> None:
    """The events `suspect` and `trust` report each change of mind, once."""
    suspected: dict[int, set[int]] = {peer: set() for peer in run.states}
    for it in steps(run, "suspect", "trust"):
        own, other = suspected[it.peer], it.fields["peer"]["peer"]
        assert (other in own) == (it.name == "trust"), f"p{it.peer} repeats `{it.name}`"
        own ^= {other}
    for peer, state in run.states.items():
        assert suspected[peer] == set(map(int, state.suspected)), f"p{peer} omits an event"


def mistakes(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    """Measures lossy links. Until its first mistake, a detector has had no reason to adapt."""
    period, k = run.states[0].period, run.states[0].misses

    def lossy(peers: int, periods: int) -> pg.Run:
        keys = {"peers": peers, "duration": f"{round(period * periods, 3)} s"}
        return scenario.but(keys, invariants=[], faults=[pg.loss(LOSS)]).simulate()

    # A suspicion begins where k lost heartbeats follow one that arrived, or the start.
    chances, suspected = 12 * 11, set[tuple[int, int]]()
    for row in lossy(12, 25).rows("kind == received || (kind == event && type == suspect)"):
        if row["kind"] == "event":
            suspected.add((row["peer"], row["fields"]["peer"]["peer"]))
        else:
            chances += (row["peer"], row["other"]) not in suspected
    name = f"chance of a first false suspicion after a heartbeat, with p = {LOSS} and k = {k}"
    error = 4 * math.sqrt(LOSS**k / chances)
    yield derived(name, len(suspected) / chances, LOSS**k, "p^k", tolerance=error)
    raised = lossy(2, PERIODS).count("kind == event && type == suspect")
    name = f"false suspicions of two peers in T = {PERIODS} periods"
    fixed, formula = 2 * PERIODS * (1 - LOSS) * LOSS**k, "2T(1-p)p^k of a fixed timeout"
    yield derived(name, raised, fixed, formula, relation="<=", tolerance=4 * math.sqrt(fixed))


def accrual(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    crashed, state = scenario["peers"] - 1, run.states[0]
    if crashed not in state.suspected:
        return
    *_, heard = run.rows(f"kind == received && peer == 0 && other == {crashed}")
    *_, checked = run.rows("kind == sent && peer == 0")
    silence = (int(checked["t_ns"]) - int(heard["t_ns"])) / 1e9
    theory = silence / (state.period * math.log(10))
    # The first interval also holds the latency, which raises the estimated mean a little.
    name = f"phi after {silence:g} s of silence"
    yield derived(name, state.phi[crashed], theory, "t/(mean ln 10)", tolerance=0.03 * theory)


def none_evicted(world: pg.World) -> None:
    """No running peer is declared dead."""
    up = [peer for peer in world.peers if peer.up]
    for peer in up:
        for dead in getattr(peer.state, "dead", {}).get("", ()):
            assert dead not in up, f"{peer} declares {dead} dead, which is running"


def all_confirmed(run: pg.Run) -> None:
    """In the end the members that each running peer lists are exactly the running ones."""
    up = sum(node["up"] for node in run.topology().nodes)
    right = run.summary["measures"]["right_views"]
    assert right == up, f"only {right} of {up} peers list the right members"


def swim(peers: int = 8, loss: float = 0.15) -> pg.Scenario:
    """The built-in SWIM of crates/overlay/src/swim.rs."""
    return pg.Scenario(
        "SWIM detects a crash despite lost messages",
        protocol="swim",
        peers=peers,
        duration="30 s",
        join={"within": "2 s"},
        invariants=[none_evicted],
        faults=[pg.loss(loss, at=5), pg.crash(peers - 1, at=12)],
    )


def load(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    quiet = scenario.but(faults=[], invariants=[]).simulate(capture="summary")
    each = quiet.count("kind == sent && time >= 20s && time < 30s") / 10 / scenario["peers"]
    yield derived("messages per peer and period, without faults", each, 2)


class NeverWithdraws(EventuallyPerfect):
    def withdraw(self, peer: pg.Peer, cx: pg.Context) -> None:
        pass


def jittery(peers: int = 3) -> pg.Scenario:
    return heartbeats(peers).but(network={"jitter": "100 ms"})


def captions(run: pg.Run) -> Iterator[Caption]:
    yield Caption(0, "Suspicion grows while a peer is silent, and each heartbeat resets it.")
    suspicions = [(it, it.fields["peer"]["peer"]) for it in steps(run, "suspect")]
    crashes = {it.peer: it.time for it in moments(run, "kind == down")}
    mistaken = [(it, peer) for it, peer in suspicions if it.time < crashes.get(peer, math.inf)]
    for it, peer in mistaken[:1]:
        yield Caption(it.time, f"p{it.peer} suspects p{peer}, which is silent but still running.")
    for it in steps(run, "trust")[:1]:
        yield Caption(it.time, f"A heartbeat proves p{it.peer} wrong: it withdraws the suspicion.")
    for crashed, time in list(crashes.items())[:1]:
        yield Caption(time, f"p{crashed} crashes. The others notice only its silence.")
        last = [it for it, peer in suspicions if peer == crashed and it.time >= time][-1]
        text = f"{last.time - time:.1f} s after the crash, p{last.peer} suspects p{crashed}."
        state = run.states[last.peer]
        if isinstance(state, EventuallyPerfect) and state.timeout[pg.Peer(crashed)] > state.misses:
            text += " A false suspicion has raised its timeout: fewer mistakes, slower detection."
        yield Caption(last.time, text, opens=True)


def view(run: pg.Run) -> pg.Replay:
    return tell(run.replay(), captions(run), "plot")


PROBES = Hunt(swim, seeds=5, after=[all_confirmed], view=swim_view)

MODULE = Module(
    10,
    "failure-detectors",
    title="Failure detectors: heartbeats, phi accrual and SWIM",
    paper="Chandra and Toueg 1996; Hayashibara et al. 2004; Das, Gupta, Motivala 2002",
    views_draw=False,
    lesson=__doc__ or "",
    demos=[
        Demo(heartbeats, figures=mistakes, check=Hunt(jittery, seeds=5), view=view),
        Demo(phi_accrual, figures=accrual, view=view),
        Demo(swim, figures=load, after=[all_confirmed], check=PROBES, view=swim_view),
    ],
    bugs=[
        Bug(
            "never-withdrawn",
            "a suspicion is never withdrawn",
            change={"protocol": NeverWithdraws},
            search=Script(heartbeats),
        ),
        Bug(
            "no-suspicion",
            "SWIM declares a peer dead after one failed probe, without time to refute",
            change={"swim.suspicion": 0},
            search=PROBES,
        ),
    ],
    searches=[
        Script(it, after=[changes_reported]) for it in (recurring_outages, one_outage, slow_sender)
    ],
)
