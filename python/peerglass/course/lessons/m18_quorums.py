"""With N copies, a write waits for W of them and a read for R. If R + W > N, every read quorum
meets every write quorum, so a read finds the last completed write by its label. With smaller
quorums it misses that write with probability C(N-W, R) / C(N, R).

Intersection is not enough when operations overlap. A write under way may be at only one copy. One
read can see it, and a later read can miss it. So the reader of Attiya, Bar-Noy and Dolev writes
back what it has found before it returns.

Watch `label`. The writer's messages to all but p1 are slow, and the last peer has crashed. In
`voting` each operation contacts only a random quorum, so some copies stay behind.

The second read returns the new value although the write has not returned, and none of the writer's
messages has reached that reader. Who brought the value there?
"""

import math
from collections.abc import Iterator

import peerglass as pg
from peerglass import history
from peerglass.course import Bug, Check, Demo, Figure, Hunt, Module
from peerglass.course.lessons._replication import final
from peerglass.course.quorums import ABD, Copy, Voting

TRIALS = 400


def small(peers: int = 3) -> pg.Scenario:
    """One write, and two reads."""
    if peers < 3:
        raise pg.PeerglassError(
            f"`peers` is {peers}, but the register has a writer and two readers: pass at least 3"
        )
    return pg.Scenario(
        ABD,
        title="An atomic register",
        peers=peers,
        asks=[pg.ask(0, ("write", "a"), 0.1), pg.ask(1, "read", 0.2), pg.ask(2, "read", 0.5)],
        laws=[history.linearizable("register")],
    )


def slow_write(peers: int = 5) -> pg.Scenario:
    slow = pg.delay("800 ms") | {"from": {"peers": [0]}, "to": {"range": f"2..{peers}"}}
    return small(peers).but(faults=[slow, pg.crash(peers - 1, at=0.05)] if peers > 3 else [slow])


def voting(peers: int = 5, rounds: int = 4) -> pg.Scenario:
    """Writes and reads take turns, and never overlap."""
    if peers < 2:
        raise pg.PeerglassError(
            f"`peers` is {peers}, but voting has a writer and a reader: pass at least 2"
        )
    asks = [pg.ask(0, ("write", turn), 0.1 + 0.4 * turn) for turn in range(rounds)]
    asks += [pg.ask(peers - 1, "read", 0.3 + 0.4 * turn) for turn in range(rounds)]
    return small().but(protocol=Voting, title="Read and write quorums", peers=peers, asks=asks)


def phases(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    others = scenario["peers"] - 1
    for name, command, count in (("write", ("write", 1), 2), ("read", "read", 4)):
        alone = scenario.but(asks=[pg.ask(0, command)], faults=[]).simulate()
        sent = alone.count("kind == sent")
        yield Figure(f"messages per {name}", sent, count * others, f"{count}(N-1)")


def misses(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    n, r, w = scenario["peers"], 2, 2
    many = voting(n, TRIALS).but(parameters={"r": r, "w": w})
    reads = [event.result for event in final(many, run).peers[-1].events]
    missed = sum(value != turn for turn, value in enumerate(reads)) / TRIALS
    p = math.comb(n - w, r) / math.comb(n, r)
    error = 4 * math.sqrt(p * (1 - p) / TRIALS)
    yield Figure("stale reads if R = W = 2", missed, p, "C(N-W,R)/C(N,R)", tolerance=error)


class NoWriteBack(ABD):
    def finish_read(self, newest: Copy, cx: pg.Context) -> None:
        cx.done(newest.ask, newest.value)


INTERLEAVINGS = Check(small, states=1_000_000)

MODULE = Module(
    18,
    "quorums",
    title="Quorums and the atomic register",
    paper="Gifford 1979; Attiya, Bar-Noy and Dolev 1995",
    lesson=__doc__ or "",
    demos=[
        Demo(slow_write, figures=phases, check=INTERLEAVINGS),
        Demo(voting, figures=misses, check=Hunt(voting)),
    ],
    bugs=[
        Bug(
            "no-write-back",
            "a read returns the newest value of its quorum without writing it back",
            change={"protocol": NoWriteBack},
            search=INTERLEAVINGS,
        ),
        Bug(
            "small-quorums",
            "R + W is not larger than N",
            change={"parameters.r": 2, "parameters.w": 2},
            search=Hunt(voting, seeds=5),
        ),
    ],
)
