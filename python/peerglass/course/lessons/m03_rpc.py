"""A caller that hears nothing cannot tell whether its call was lost, the result was lost, or the
server is slow. It can only send the call again. Plain retries therefore run a procedure at least
once, and sometimes more often, which a deposit must not. To run it at most once, the server
keeps the number and the result of each caller's last call. That table must survive a crash together
with the data that it protects.

Watch the balance on the server's line: it grows once per call, however often the call arrives.

Find two retransmissions, one after a lost call and one after a lost result. They look the same to
the caller: what does the server do differently?
"""

import math
from collections.abc import Iterator

import peerglass as pg
from peerglass.course import Bug, Check, Demo, Figure, Module
from peerglass.course._search import Explore
from peerglass.course.lessons._figures import derived
from peerglass.course.lessons._replication import emits, size
from peerglass.course.lessons._story import Caption, marked, moments, steps, tell
from peerglass.course.rpc import Call, Caller, Server, all_return, at_most_once

TRIALS = 500


def calls(peers: int = 2, count: int = 2) -> pg.Scenario:
    """Each caller makes `count` deposits."""
    callers = tuple(range(1, peers))
    return pg.Scenario(
        Server,
        title="Remote procedure calls",
        peers=peers,
        classes={callers: Caller},
        asks=[pg.ask(peer, 10, 0.1 + 0.5 * turn) for turn in range(count) for peer in callers],
        invariants=[at_most_once],
        at_rest=[all_return],
    )


def deposits(peers: int = 2, loss: float = 0.3) -> pg.Scenario:
    return calls(peers, 5).but(network={"loss": loss}, seed=7)


def many_calls(peers: int = 3, seed: int = 1) -> pg.Scenario:
    return calls(size(seed, 2, peers), 3).but(at_rest=[running_balances, emits("execute")])


def running_balances(world: pg.World) -> None:
    """In the end, each deposit of 10 has returned the balance just after it."""
    results = sorted(call.result for call in world.history if call.end is not None)
    assert results == list(range(10, 10 * len(world.history) + 1, 10)), f"the results are {results}"


class NoTable(Server):
    def is_new(self, caller: pg.Peer, call: Call) -> bool:
        return True


class VolatileTable(Server):
    survives = ("balance",)


def figures(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    p = scenario["network.loss"]
    asks = [pg.ask(1, 1, at=trial + 1) for trial in range(TRIALS)]
    many = scenario.but(asks=asks, invariants=[], at_rest=[], duration="24 h")
    exact, plain = (
        it.simulate(capture="off").states[0].balance / TRIALS
        for it in (many, many.but(protocol=NoTable))
    )
    yield derived("executions per call", exact, 1)
    # The number of executions is geometric: each is the last one unless its result is lost.
    error = 4 * math.sqrt(p / TRIALS) / (1 - p)
    name = "executions per call if the server does not filter duplicates"
    yield derived(name, plain, 1 / (1 - p), "1/(1-p)", tolerance=error)


def captions(run: pg.Run) -> Iterator[Caption]:
    for lost in moments(run, "kind == dropped", "Call")[:1]:
        yield Caption(lost.time, f"A call is lost. p{lost.peer} will time out and retransmit it.")
    for executed in steps(run, "execute")[:1]:
        yield Caption(executed.time, "The server executes a new call, and remembers its result.")
    for lost in moments(run, "kind == dropped", "Result")[:1]:
        yield Caption(lost.time, f"A result is lost. To p{lost.other} this looks like a lost call.")
    for duplicate in steps(run, "duplicate")[:1]:
        yield Caption(
            duplicate.time,
            "The server knows this call by its number. It repeats the stored result, and does not "
            "deposit again.",
            opens=True,
        )


def view(run: pg.Run) -> pg.Replay:
    replay = marked(run.replay(filter="kind != command"), "timeout", steps(run, "retransmit"))
    return tell(marked(replay, "duplicate", steps(run, "duplicate")), captions(run), "space-time")


TWO_FAULTS = Check(calls, max_faults=2)

MODULE = Module(
    3,
    "rpc",
    title="Remote procedure calls: at least once, at most once",
    paper="Birrell and Nelson 1984",
    lesson=__doc__ or "",
    demos=[Demo(deposits, figures=figures, check=TWO_FAULTS, view=view)],
    bugs=[
        Bug(
            "volatile-table",
            "the server keeps its balance through a crash, but not its table of last results",
            change={"protocol": VolatileTable},
            search=TWO_FAULTS,
        ),
        Bug(
            "plain-retries",
            "the server executes every call that arrives",
            change={"protocol": NoTable},
            search=TWO_FAULTS,
        ),
    ],
    searches=[Explore(many_calls, kinds=["lost", "copied", "crash", "early"], seeds=2)],
)
