"""With N copies, a write waits for W of them and a read for R. If R + W > N, every read quorum
meets every write quorum, so a read finds the last completed write by its label. With smaller
quorums it misses that write with probability C(N-W, R) / C(N, R).

Intersection is not enough when operations overlap. A write under way may be at only one copy. One
read can see it, and a later read can miss it. So the reader of Attiya, Bar-Noy and Dolev writes
back what it has found before it returns.

Watch `label`, and the outlines of the latest write quorum and read quorum. The mark on a request is
its linearization point. The writer's messages to all but p1 are slow, and the last peer has
crashed. In `voting` each operation contacts only a random quorum, so some copies stay behind.

In `slow-write`, the second read returns the new value although the write has not returned, and none
of the writer's messages has reached that reader. Who brought the value there?
"""

import math
from collections.abc import Iterator
from functools import partial
from itertools import zip_longest

import peerglass as pg
from peerglass import history
from peerglass.course import Bug, Check, Demo, Figure, Hunt, Module, Script
from peerglass.course._build import require_peers
from peerglass.course._search import Explore
from peerglass.course.lessons._figures import derived
from peerglass.course.lessons._linearization import Point, linearized
from peerglass.course.lessons._replication import (
    all_return,
    final,
    on_links,
    requests,
    retold,
    size,
    with_majority,
)
from peerglass.course.lessons._story import MOST_MARKS, Caption, listed, steps, tell
from peerglass.course.quorums import ABD, WRITER, Copy, Voting

TRIALS = 400
MAJORITIES = {"r": 0, "w": 0}
"""For searches of other sizes, to which the quorums that a student passes do not apply."""


def small(peers: int = 3) -> pg.Scenario:
    """One write, and two reads."""
    require_peers(peers, 3, "the register has a writer and two readers")
    return pg.Scenario(
        ABD,
        title="An atomic register",
        peers=peers,
        asks=[pg.ask(0, ("write", "a"), 0.1), pg.ask(1, "read", 0.2), pg.ask(2, "read", 0.5)],
        invariants=[history.linearizable("register")],
    )


def slow_write(peers: int = 5) -> pg.Scenario:
    slow = pg.delay("800 ms", senders=0, receivers={"range": f"2..{peers}"})
    return small(peers).but(faults=[slow, pg.crash(peers - 1, at=0.05)] if peers > 3 else [slow])


def voting(peers: int = 5, rounds: int = 4) -> pg.Scenario:
    """Writes and reads take turns, and never overlap."""
    require_peers(peers, 2, "voting has a writer and a reader")
    asks = [pg.ask(0, ("write", turn), 0.1 + 0.4 * turn) for turn in range(rounds)]
    asks += [pg.ask(peers - 1, "read", 0.3 + 0.4 * turn) for turn in range(rounds)]
    return small().but(protocol=Voting, title="Read and write quorums", peers=peers, asks=asks)


def contended(seed: int = 1) -> pg.Scenario:
    """Three to five peers read while p0 writes. p1 is asked to write too."""
    peers = size(seed, 3, 5)
    commands = [(0, ("write", "a")), (1, "read"), (1, ("write", "c")), (peers - 2, "read")]
    commands += [(0, ("write", "b")), (peers - 1, "read"), (0, "read")]
    asks = [pg.ask(*it, at=0.2 * turn) for turn, it in enumerate(commands, 1)]
    return small(peers).but(title="A contended register", parameters=MAJORITIES, asks=asks)


def crash_stop(seed: int = 1) -> pg.Scenario:
    """No phase is repeated, so operations return only without restarts and lost messages."""
    at_rest = [with_majority(all_return), none_refused]
    return contended(seed).but(at_rest=at_rest, model={"permanent_crashes": True})


def none_refused(world: pg.World) -> None:
    """Only a write at another peer than the writer may be refused."""
    for call in [it for it in world.history if it.call == "read" or it.peer == WRITER]:
        assert call.result != history.FAILED, f"{call.peer} refuses {call.call!r}"


def lopsided(seed: int = 1) -> pg.Scenario:
    r, w = (1, 3) if seed % 2 else (3, 1)
    return small().but(title="A register with unequal quorums", parameters={"r": r, "w": w})


def two_sides(seed: int = 1) -> pg.Scenario:
    """The writer and the reader are far apart, and duplicates must not complete a quorum."""
    size, peers = [(2, 4), (2, 5), (3, 5)][seed % 3]
    near, far, slow = range(size), range(size, peers), pg.delay(1)
    return small(peers).but(
        title="An atomic register on two sides of a slow link",
        parameters=MAJORITIES,
        asks=[pg.ask(0, ("write", "a"), 0.1), pg.ask(peers - 1, "read", 0.5)],
        faults=[on_links(near, far, slow), on_links(far, near, slow), pg.copies(1)],
    )


def during_write_back() -> pg.Scenario:
    """A write reaches only p1, whose read is writing the older value back."""
    return small(5).but(
        title="A write during a write-back",
        parameters=MAJORITIES,
        asks=[pg.ask(1, "read", 0.1), pg.ask(0, ("write", "a"), 0.22), pg.ask(2, "read", 0.5)],
        faults=[on_links([0, 1], [2, 3, 4], pg.delay(1, at=0.21))],
    )


def phases(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    others = scenario["peers"] - 1
    for name, command, count in (("write", ("write", 1), 2), ("read", "read", 4)):
        alone = scenario.but(asks=[pg.ask(0, command)], faults=[]).simulate()
        sent = alone.count("kind == sent")
        yield derived(f"messages per {name}", sent, count * others, f"{count}(N-1)")


def misses(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    n, r, w = scenario["peers"], 2, 2
    keys = {"parameters.r": r, "parameters.w": w, "asks": voting(n, TRIALS).asks}
    many = final(scenario.but(keys, faults=[]), run)
    reads = [event.result for event in many.peers[-1].events if event.name == "done"]
    missed = sum(value != turn for turn, value in enumerate(reads)) / TRIALS
    p = math.comb(n - w, r) / math.comb(n, r)
    error = 4 * math.sqrt(p * (1 - p) / TRIALS)
    yield derived("stale reads if R = W = 2", missed, p, "C(N-W,R)/C(N,R)", tolerance=error)


def view(run: pg.Run) -> pg.Replay:
    """A peer forgets a quorum once it is complete. The picture keeps it until the next."""
    replay = linearized(run, points(run))
    for name in ("write quorum", "read quorum"):
        found = steps(run, name)
        for step, end in zip_longest(
            found[:MOST_MARKS], [it.time for it in found[1 : MOST_MARKS + 1]]
        ):
            draw = partial(pg.Show.group, name=name, peers=step.fields["peers"])
            replay = replay.with_drawing(draw, start=step.time, end=end)
    return tell(replay, captions(run), "network")


def points(run: pg.Run) -> list[Point]:
    """A write takes effect when a write quorum has its label or a larger one.

    A read takes effect at its call, or else directly after the write whose value it returns.
    """
    writes = [it for it in requests(run) if it.call != "read" and it.peer == WRITER]
    reads = [it for it in requests(run) if it.call == "read" and it.end is not None]
    size = getattr(run.states.get(WRITER), "write_quorum", 1)
    found: list[Point] = []
    labels: dict[int, int] = {}
    for step in steps(run, "adopt"):
        labels[step.peer] = step.fields.get("label", 0)
        while writes and sum(label > len(found) for label in labels.values()) >= size:
            found.append((step.time, writes.pop(0)))
    ordered: list[Point] = [(it.start, it) for it in reads if it.result is None]
    for time, write in found:
        ordered.append((time, write))
        ordered += [(max(time, it.start), it) for it in reads if it.result == write.call[1]]
    return sorted(ordered, key=lambda point: point[0])


def captions(run: pg.Run) -> Iterator[Caption]:
    writes = steps(run, "write quorum")
    yield Caption(
        requests(run)[0].start, "Each peer has a copy. A request waits only for a quorum."
    )
    yield from retold(steps(run, "write back"), "{} before its read returns, so no read loses it.")
    yield from retold(writes, "{}: these copies are up to date.")
    read, *_ = [it for it in steps(run, "read quorum") if it.seq > writes[0].seq]
    write = [it for it in writes if it.seq < read.seq][-1]
    shared = sorted({*read.fields["peers"]} & {*write.fields["peers"]})
    verb = "written" if write.peer == WRITER else "written back"
    text = f"p{write.peer} has {verb} to one quorum, and p{read.peer} reads from another."
    outcome = f"so the read {'cannot' if shared else 'can'} miss that value"
    yield Caption(read.time, f"{text} They share {listed(shared)}, {outcome}.", opens=True)
    later = [it for it in writes if it.seq > read.seq]
    yield from retold(later, "Each phase may use another quorum: only its size matters.")


class NoWriteBack(ABD):
    def finish_read(self, newest: Copy, cx: pg.Context) -> None:
        cx.done(newest.ask, newest.value)


INTERLEAVINGS = Check(lambda peers=3: small(peers).but(at_rest=[all_return]), states=1_000_000)
VOTING = Hunt(voting, seeds=5, view=view)

MODULE = Module(
    18,
    "quorums",
    title="Quorums and the atomic register",
    paper="Gifford 1979; Attiya, Bar-Noy and Dolev 1995",
    lesson=__doc__ or "",
    demos=[
        Demo(slow_write, view=view, figures=phases, check=INTERLEAVINGS),
        Demo(voting, view=view, figures=misses, check=VOTING),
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
            search=VOTING,
        ),
    ],
    searches=[
        Explore(crash_stop, kinds=["copied", "crash"], runs=10, seeds=3),
        Explore(contended, kinds=["crash"], runs=100),
        Explore(lopsided, runs=30, seeds=2),
        Hunt(two_sides, seeds=3),
        Script(during_write_back),
        Hunt(lambda peers=6: voting(peers).but(parameters=MAJORITIES), seeds=5),
    ],
)
