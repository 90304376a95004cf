"""A clock of the system is a gap if a handler reads it, and only then."""

import dataclasses
import sys
import time
from pathlib import Path
from types import FrameType, ModuleType
from typing import Any

import peerglass as pg
import pytest
from assignments import append, graded, warm

pytestmark = pytest.mark.filterwarnings("ignore:.*incomplete")

SOURCE = """
import dataclasses, datetime, functools, random, sys, threading, time, types, uuid
from time import monotonic as ticks
import peerglass as pg

@dataclasses.dataclass
class Stamped:
    at: float = dataclasses.field(default_factory=time.time)

@pg.message
class Note:
    at: float = dataclasses.field(default_factory=time.time)

class Settings:
    def __init__(self):
        self.clock, self.stamp = time.time, functools.partial(time.strftime, "%X")

SETTINGS, CLOCKS, bound = Settings(), {{"wall": time.time}}, functools.partial(time.time)
NAMES, other = types.SimpleNamespace(now=datetime.datetime.now), types.ModuleType("other")
other.clock = time.time

def stamps():
    yield 0
    yield time.time()

class Echo(pg.Protocol):
    clock = time.time
    static = staticmethod(time.time)

    def on_command(self, debug, cx, default=time.time, *, keyword=time.time):
        from time import time as imported
        alias = time.time
        {}
        cx.emit("done")
"""
READS = [
    "if debug: time.strftime('%H:%M:%S')",
    *(f"debug and {name}()" for name in ("ticks", "default", "keyword", "imported", "alias")),
    *(f"debug and {name}()" for name in ("self.clock", "Echo.clock", "getattr(self, 'static')")),
    *(f"debug and {name}()" for name in ("datetime.datetime.now", "uuid.uuid4", "random.Random")),
    "debug and functools.partial(time.time)()",
    *(f"debug and {name}()" for name in ("bound", "SETTINGS.clock", "SETTINGS.stamp")),
    *(f"debug and {name}()" for name in ("CLOCKS['wall']", "NAMES.now", "other.clock")),
    "debug and (lambda: default())()",
    "(alias if debug else int)()",
    "Stamped() if debug else Stamped(0)",
    "Note() if debug else Note(0)",
    "(list if debug else next)(stamps())",
    "[time.time() for n in range(500) if debug and n == 499]",
    "if debug: it = threading.Thread(target=lambda: time.time()); it.start(); it.join()",
    "if debug: sys.settrace(None); time.time()",
    f"debug is None and ({', '.join(f'self.a{n}' for n in range(300))}); debug and time.ctime()",
]


def check(line: str, debug: bool) -> pg.Found:
    module = ModuleType("logged")
    with pytest.MonkeyPatch.context() as patch:
        patch.setitem(sys.modules, "logged", module)
        exec(SOURCE.format(line), vars(module))
        found = pg.Scenario(module.Echo, peers=1, asks=[pg.ask(0, debug)]).check(0)
    assert vars(module.Echo)["clock"] is module.bound.func is module.SETTINGS.clock is time.time
    return found


@pytest.mark.parametrize("line", READS, ids=lambda line: line[:50])
def test_a_clock_is_a_gap_only_if_it_is_read(line: str) -> None:
    assert check(line, debug=False).gaps == ()
    found = check(line, debug=True)
    assert found and not found.complete and "the system" in found.gaps[-1]


class Slots:
    __slots__ = ("clock",)

    def __init__(self, clock: Any) -> None:
        self.clock = clock


@pytest.mark.parametrize("holder", [(time.time,), Slots(time.time)], ids=["tuple", "slots"])
def test_a_clock_that_cannot_be_watched_is_a_gap(holder: Any) -> None:
    class Holds(pg.Protocol):
        def start(self, cx: pg.Context) -> None:
            self.is_late = (holder.clock if isinstance(holder, Slots) else holder[0])() > 0

    (gap,) = pg.Scenario(Holds, peers=1).check(0).gaps
    assert "`holder` holds `time.time`" in gap


def test_settings_that_hold_a_clock_remain_a_key() -> None:
    @dataclasses.dataclass(frozen=True)
    class Settings:
        clock: Any

    settings, quorums = Settings(time.time), {Settings(time.time): 2}

    class LooksUp(pg.Protocol):
        def start(self, cx: pg.Context) -> None:
            self.quorum = quorums[settings]

    assert not pg.Scenario(LooksUp, peers=1).check(0)


def test_a_debugger_still_gets_its_events() -> None:
    events: list[str] = []

    def debugger(frame: FrameType, event: str, _: object) -> Any:
        if frame.f_code.co_name == "on_command":
            events.append(event)
            return debugger

    before = sys.gettrace()
    sys.settrace(debugger)
    try:
        assert not check(READS[0], debug=False) and check(READS[0], debug=True)
        assert sys.gettrace() is debugger
    finally:
        sys.settrace(before)
    assert set(events) == {"call", "line", "return"}


def test_a_protocol_that_names_no_clock_is_not_traced() -> None:
    before = id(sys.gettrace())

    class Plain(pg.Protocol):
        def start(self, cx: pg.Context) -> None:
            assert id(sys.gettrace()) == before

    assert not pg.Scenario(Plain, peers=1).check(0)


@pytest.mark.untraced
def test_the_grader_agrees(blank: Path, tmp_path: Path) -> None:
    test = """
    @points(1, "Use no clock.")
    def test_checked():
        found = pg.Scenario(Echo, peers=1, asks=[pg.ask(0, False)]).check(0)
        assert not found, found
    """
    append(blank / "test_open.py", test)
    task = warm(blank)
    index = [it.name for it in task.tests()].index("test_checked")
    unread, read = (
        graded(task, tmp_path, SOURCE.format(f"debug {operator} ticks()"), index)
        for operator in ("and", "or")
    )
    assert unread.score, unread
    assert not read.score and "uses `time.monotonic`" in read.says


@pytest.mark.parametrize("method", ["check", "hunt"])
def test_the_time_of_an_earlier_cx_is_a_reading_of_the_clock(method: str) -> None:
    class Late(pg.Protocol):
        def start(self, cx: pg.Context) -> None:
            self.first, self.is_late = cx, False
            if cx.me == 0:
                cx.send(1, "ping")

        def on_message(self, sender: pg.Peer, message: str, cx: pg.Context) -> None:
            if message == "ping":
                self.pinged = cx
                cx.send(1, "later")
            else:
                self.is_late = self.pinged.now > self.first.now + 0.001

    lab = pg.Scenario(Late, peers=2, invariants=[lambda it: not it.peers[1].state.is_late])
    with pytest.raises(pg.InvariantViolated):
        lab.simulate()
    found = lab.check(0, events=10) if method == "check" else lab.hunt(runs=200, kinds=[])
    assert found.broken or "cx.now" in str(found.gaps)
