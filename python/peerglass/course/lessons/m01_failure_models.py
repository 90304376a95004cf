"""A failure model says what may go wrong, and a protocol is correct only within its model:

    crash-stop      a process halts for good
    crash-recovery  it halts, and returns with what it wrote to its disk
    omission        messages are lost
    timing          a process or a message is arbitrarily slow
    Byzantine       a process does anything, such as lying

Here five servers keep the same log of commands. Treat their protocol, Raft, as a black box until
module 27. There is a demonstration for each of the first four models, which Raft tolerates. It
needs a majority to make progress, but stays safe without one. The two bugs change no line of it:
they only let a failure happen that its model excludes.

Watch the leader's timeline, and `commands`, in which a cell is dashed until it is committed.
Compare `crash-stop` with `timing`, where the same leader only pauses: the others cannot tell the
difference.

In `crash-stop`, what do the others notice of the crash, and for how long is there no leader?

In `timing`, how many servers call themselves the leader at 4 s, and why does that do no harm?
"""

import math
from collections.abc import Iterator

import peerglass as pg
from peerglass.course import Bug, Demo, Figure, Hunt, Module, Script
from peerglass.course.lessons._figures import derived
from peerglass.course.lessons._overlays import first_crash, summary, workload
from peerglass.course.lessons._story import Caption, moments, steps, tell
from peerglass.keys import Fault

SEED = 6
"""With this seed, p0 is the first leader of five servers."""


def _servers(title: str, peers: int, *faults: Fault) -> pg.Scenario:
    return pg.Scenario(
        title,
        protocol="raft",
        peers=peers,
        seed=SEED,
        duration="7 s",
        join={"within": "0 s"},
        raft={"heartbeat": "200 ms"},
        workload=[workload("propose", 8, 1.5, 6)],
        faults=faults,
    )


def crash_stop(peers: int = 5) -> pg.Scenario:
    return _servers("Crash-stop: the leader halts", peers, pg.crash(0, at=2.5))


def crash_recovery(peers: int = 5, keep_state: bool = True) -> pg.Scenario:
    """The minority is cut off meanwhile, so only the disks remember what was committed."""
    majority = range(peers // 2 + 1)
    crash = pg.crash(*majority, at=2.5, back=3, keep_state=keep_state)
    cut = pg.partition(majority, at=2.5, until=5)
    return _servers("Crash-recovery: a majority restarts", peers, crash, cut)


def omission(peers: int = 5, loss: float = 0.2) -> pg.Scenario:
    return _servers("Omission: messages are lost", peers, pg.loss(loss))


def timing(peers: int = 5) -> pg.Scenario:
    return _servers("Timing: the leader pauses", peers, pg.freeze(0, at=2.5, until=4.5))


def tolerated(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    def commits(crashes: int) -> bool:
        crashed = scenario.but(faults=[pg.crash(*range(crashes), at=0.1)])
        return summary(crashed)["measures"]["committed"] > 0

    n = scenario["peers"]
    most = sum(commits(crashes) for crashes in range(1, n))
    yield derived(
        "most crashes under which commands still commit", most, (n - 1) // 2, "floor((n-1)/2)"
    )


def round_trips(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    long = scenario.but(duration="60 s").simulate(capture="summary")
    requests = long.count("kind == sent && type == APPEND")
    answered = long.count("kind == received && type == APPENDED") / requests
    theory, error = (1 - scenario["fault.0.share"]) ** 2, 2 / math.sqrt(requests)
    yield derived(
        "share of requests that are answered", answered, theory, "(1-p)^2", tolerance=error
    )


def captions(run: pg.Run) -> Iterator[Caption]:
    first, *later = steps(run, "lead")
    yield Caption(first.time, f"p{first.peer} is the leader. Its messages show that it is alive.")
    commit = steps(run, "commit")[0]
    yield Caption(commit.time, "An entry is committed once a majority of the servers stores it.")
    if moments(run, "kind == fault", "loss"):
        lost = moments(run, f"kind == dropped && seq > {commit.seq}")[0]
        text = f"Omission: a message from p{lost.peer} is lost. The leader retransmits entries."
        yield Caption(lost.time, text, opens=True)
    yield from first_crash(run, "The others notice only silence.")
    for pause in moments(run, "kind == fault", "freeze")[:1]:
        yield Caption(pause.time, f"p{pause.peer} pauses. To the others, that looks like a crash.")
    for lie in moments(run, "kind == fault", "altered")[:1]:
        yield Caption(lie.time, f"p{lie.peer} lies, and the receiver cannot tell.")
    for back in moments(run, f"kind == up && seq > {first.seq}")[:1]:
        yield Caption(back.time, f"p{back.peer} restarts, with only what is on its disk.")
    for new in later[:1]:
        text = f"The leader p{first.peer} fell silent. After a timeout, a majority elects"
        yield Caption(new.time, f"{text} p{new.peer}, and the log grows again.", opens=True)
    for old in steps(run, "step_down")[:1]:
        yield Caption(old.time, f"p{old.peer} learns of the later election, and stops leading.")


def view(run: pg.Run) -> pg.Replay:
    """The steps and the cells say what events and commands would repeat."""
    return tell(run.replay(filter="!(kind in {event, command})"), captions(run), "space-time")


MODULE = Module(
    1,
    "failure-models",
    title="Failure models: crash, omission, timing and Byzantine",
    paper="Schneider 1993; Hadzilacos and Toueg 1994",
    views_draw=False,
    lesson=__doc__ or "",
    demos=[
        Demo(crash_stop, figures=tolerated, view=view, check=Hunt(crash_stop)),
        Demo(crash_recovery, view=view, check=Hunt(crash_recovery)),
        Demo(omission, figures=round_trips, view=view, check=Hunt(omission)),
        Demo(timing, view=view, check=Hunt(timing)),
    ],
    bugs=[
        Bug(
            "amnesia",
            "servers restart without their disks, and carry on as if nothing had happened",
            change={"keep_state": False},
            search=Script(crash_recovery, view=view),
        ),
        Bug(
            "byzantine-leader",
            "a protocol for crashes is trusted with a leader that lies",
            change={
                "title": "Byzantine: the leader lies",
                "faults": [pg.byzantine(0, behaviour="equivocate", at=2.5)],
            },
            search=Script(crash_stop, view=view),
        ),
    ],
)
