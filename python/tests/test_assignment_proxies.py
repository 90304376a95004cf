"""A solution in another process behaves as it does when it is imported, which is the oracle."""

from __future__ import annotations

import copy
import importlib
import subprocess
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import peerglass as pg
import pytest
from peerglass.assignment._client import Client

HELPER = """
import peerglass as pg

@pg.message
class Order:
    text: str

class Graph:
    def __init__(self, size): self.size = size
"""

SOLUTION = '''
import enum, random, threading
from collections import Counter, OrderedDict, defaultdict, deque
from dataclasses import dataclass, field
from fractions import Fraction
from typing import NamedTuple
import peerglass as pg
from shared_helper import Graph, Order

LIMIT = 2
VALUES = [None, True, 1 << 70, 0.5, "\\ud800", b"\\0", bytearray(1), (1, [2]), {3}, frozenset("a")]
VALUES += [{(1, pg.Peer(2)): Counter("aa")}, OrderedDict(a=1), range(3), Fraction(1, 3), 1j, int]

class Role(enum.Enum):
    IDLE = "idle"
    BUSY = "busy"
    @property
    def is_busy(self): return self is Role.BUSY

class Entry(NamedTuple):
    term: int
    text: str = ""

@dataclass(frozen=True, order=True, slots=True)
class Ballot:
    n: int

@dataclass
class Retry:
    peer: pg.Peer
    tries: list = field(default_factory=list)

@pg.message
class Ping:
    n: int = 7
    def __post_init__(self): object.__setattr__(self, "double", 2 * self.n)
    def twice(self): return self.double

class Full(ValueError): pass

class Table:
    SIZE = 2
    def __init__(self): self.rows = []
    def add(self, row):
        if len(self.rows) == self.SIZE: raise Full
        self.rows.append(row)
    def __len__(self): return len(self.rows)
    def __iter__(self): yield from self.rows
    def __eq__(self, other): return self.rows == other.rows

class Bag(dict): pass

def same(value): return value
def size(graph): return graph.size, Graph(graph.size + 1)
def limit(): return LIMIT

class Rich(pg.Protocol):
    survives = ("heard",)
    delay = 1

    def start(self, cx):
        self.heard, self.role = [], Role.IDLE
        self.table, self.bag, self.senders = Table(), Bag(a=1), set()
        self.log, self.by = deque(maxlen=2), defaultdict(lambda: 0)

    def on_command(self, order, cx):
        assert isinstance(order, Order)
        self.role = Role.BUSY
        self.table.add(Ballot(1))
        cx.send(cx.choose([pg.Peer(1), pg.Peer(2)]), Ping(cx.choose({1, 2})))
        cx.wake_in(self.delay, ("again", 1))

    def on_timer(self, timer, cx):
        cx.emit("woke", timer=timer, role=self.role.name, rows=len(self.table), bag=self.bag["a"])

    def on_message(self, sender, message, cx):
        self.heard.append(message)
        self.log.append(Entry(message.n))
        self.by[sender] += 1
        self.senders |= {sender}
        self.note(cx)

    def note(self, cx): cx.emit("heard", n=self.heard[-1].twice())
    def restart(self, cx): cx.emit("back", heard=len(self.heard))

class Uncopyable(pg.Protocol):
    """Only the simulator accepts this state."""
    def start(self, cx):
        self.lock, self.numbers, self.me = threading.Lock(), (n for n in range(99)), self
        self.rng, self.retry = random.Random(cx.random()), Retry(cx.me)
        self.alias = self.retry.tries
        cx.wake_in(1, self.retry)

    def on_timer(self, retry, cx):
        retry.tries.append(next(self.numbers))
        cx.emit("tick", now=cx.now, seen=len(self.alias), draw=self.rng.random())
        if len(self.alias) < 3: cx.wake_in(1, retry)

class Drawn(pg.Protocol):
    greeting, spell = "hello", str

    def start(self, cx): self.table = Table()

    def on_command(self, order, cx):
        cx.step("greet", why="it was asked", table=self.table, peers=cx.peers)
        for peer in cx.peers: cx.send(peer, (cx.ask, self.spell(self.greeting)))

    def on_message(self, sender, message, cx):
        self.table.add(message[1])
        cx.done(message[0], Entry(1, message[1]))

    @pg.shows
    def show(self, show): show.cells("log", self.table, solid=0)

@pg.message(delivery="stream")
class Reliable:
    n: int

class Streamer(pg.Protocol):
    def on_command(self, command, cx):
        for n in range(9): cx.send(1, Reliable(random.randrange(1000)))

class Forger(pg.Protocol):
    def __peerglass_show__(self, kept=None): return FORGED

class Twins(pg.Protocol):
    def start(self, cx): self.one = self.other = []
'''

SERVE = """
import pathlib, sys
from peerglass.assignment._host import Host
Host(sys.stdin.buffer, sys.stdout.buffer, ["shared_helper"], pathlib.Path("solution.py")).serve()
"""

Compare = Callable[[Callable[[Any], Any]], Any]


@pytest.fixture
def both(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Compare]:
    """Applies a function to the imported and to the remote solution, and compares the results."""
    (tmp_path / "shared_helper.py").write_text(HELPER)
    (tmp_path / "solution.py").write_text(SOLUTION)
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr("peerglass.show._shows_attributes", False)  # as the grader does
    pipe = subprocess.PIPE
    serve = f"import os, sys; os.chdir({str(tmp_path)!r}); sys.path.insert(0, '.')" + SERVE
    with subprocess.Popen([sys.executable, "-c", serve], stdin=pipe, stdout=pipe) as process:
        assert process.stdout and process.stdin
        client = Client(process.stdout, process.stdin, ["shared_helper"])

        def compare(use: Callable[[Any], Any]) -> Any:
            expected = use(importlib.import_module("solution"))
            sys.modules["solution"] = client.load()
            assert use(sys.modules["solution"]) == expected
            return expected

        yield compare
    for name in ("solution", "shared_helper"):
        sys.modules.pop(name, None)


def scenario(protocol: type[pg.Protocol], **more: Any) -> pg.Scenario:
    order = sys.modules["shared_helper"].Order("go")
    return pg.Scenario(protocol, peers=3, asks=[pg.ask(0, order)], **more)


def test_a_stream_stays_one_and_random_follows_the_seed(both: Compare) -> None:
    def received(solution: Any) -> list[Any]:
        return [*scenario(solution.Streamer).simulate(faults=pg.copies(1)).rows("kind == received")]

    assert len(both(received)) == 9


def test_simulations_give_the_same_records(both: Compare) -> None:
    def records(solution: Any) -> list[Any]:
        def sane(world: pg.World) -> None:
            assert all(len(peer.state.log) <= 2 for peer in world.peers if peer.up)

        crashes = [pg.crash(1, 2, at="5 s", back="6 s")]
        runs = [scenario(solution.Rich, laws=[sane]).simulate(n, faults=crashes) for n in (1, 2)]
        runs.append(pg.Scenario(solution.Uncopyable, peers=2, laws=[lambda _: None]).simulate())
        return [row for run in runs for row in run.rows()]

    assert {"heard", "woke", "back", "tick"} < {row.get("name") for row in both(records)}


def test_the_checker_finds_the_same_states_and_counterexample(both: Compare) -> None:
    def searches(solution: Any) -> tuple[int, str | None, int, bool]:
        def readable(world: pg.World) -> None:
            for state in (peer.state for peer in world.peers if peer.up):
                assert state.role.is_busy == (list(state.table) == [solution.Ballot(1)])
                assert sum(state.by.values()) >= len(state.log) and state.bag["a"] == 1

        def silent(world: pg.World) -> None:
            if solution.Ping(2) in (heard := getattr(world.peers[2].state, "heard", [])):
                raise AssertionError(f"p2 heard {heard}")

        whole = scenario(solution.Rich, laws=[readable]).check(1, kinds=["copied", "crash"])
        assert whole.broken is None, whole
        found = scenario(solution.Rich, laws=[silent]).check(0)
        return whole.states, found.broken, len(found.path), bool(whole)

    states, broken, *_ = both(searches)
    assert states > 20 and "silent" in broken


def test_the_checker_refuses_the_same_aliases(both: Compare) -> None:
    def refusal(solution: Any) -> str:
        with pytest.raises(pg.PeerglassError) as raised:
            pg.Scenario(solution.Twins, peers=1).check(0)
        return str(raised.value)

    assert "two places" in both(refusal)


def test_a_subclass_in_a_test_overrides_methods_and_attributes(both: Compare) -> None:
    def records(solution: Any) -> list[Any]:
        class Spy(solution.Rich):
            delay = 3

            def start(self, cx: pg.Context) -> None:
                super().start(cx)
                self.count = 0
                self.heard.append(solution.Ping())

            def note(self, cx: pg.Context) -> None:
                self.count += 1
                cx.emit("spied", count=self.count, heard=len(self.heard))
                super().note(cx)

        return [*scenario(Spy).simulate().rows("kind == event"), scenario(Spy).check(0).states]

    assert [row["name"] for row in both(records)[:-1]] == ["spied", "heard", "woke"]


def test_homework_features_give_the_same_results(both: Compare) -> None:
    def results(solution: Any) -> list[Any]:
        class Liar(solution.Drawn):
            def on_message(self, sender: pg.Peer, message: Any, cx: pg.Context) -> None:
                self.table.add("lie")

        def greeted(world: pg.World) -> None:
            assert [list(peer.state.table) for peer in world.peers] == [["hi"], ["hi"], ["lie"]]

        parameters = {"greeting": "HI", "spell": lambda text: text.lower()}
        lab = scenario(solution.Drawn, parameters=parameters, classes={2: Liar}, at_rest=[greeted])
        run, found = lab.but(simulate_at_rest=True).simulate(), lab.check(0)
        assert run.rested and not found and run.history[0].result == (1, "hi")
        return [*run.rows(), found.states, list(run.states[1].table)]

    assert {"greet", "cells", "done"} < {row.get("name") for row in both(results)[:-2]}


@pytest.mark.parametrize("forged", [7, [("value", "a", "", len)], [("code", "a", "", "")]])
def test_forged_fields_end_the_run(both: Compare, forged: Any) -> None:
    def refusal(solution: Any) -> type:
        solution.FORGED = forged
        with pytest.raises((TypeError, pg.PeerglassError)) as raised:
            pg.Scenario(solution.Forger, peers=1).simulate()
        return raised.type

    both(refusal)


@dataclass
class Probe:
    values: list[int]


def test_functions_values_and_objects_are_the_same(both: Compare) -> None:
    def results(solution: Any) -> list[Any]:
        table, other = solution.Table(), solution.Table()
        table.add(1)
        table.rows.append(2)
        other.rows = [1, 2]
        with pytest.raises(solution.Full):
            table.add(3)
        with pytest.raises(ValueError):
            table.add(3)
        retry = solution.Retry(pg.Peer(1))
        size, graph = solution.size(sys.modules["shared_helper"].Graph(3))
        solution.LIMIT = 5
        return [
            (solution.VALUES, list(map(type, solution.VALUES)), solution.same(solution.VALUES)),
            (list(table), len(table), table == other, solution.Table.SIZE, solution.limit()),
            (list(copy.deepcopy(table)), retry.tries, retry == solution.Retry(pg.Peer(1))),
            (
                solution.Entry(1),
                solution.Ping(n=2).twice(),
                solution.Ballot(1) < solution.Ballot(2),
            ),
            (size, graph.size, type(graph), solution.same(Probe([1])), solution.same(len) is len),
            hasattr(solution, "absent"),
        ]

    both(results)
