"""The faults that a hunt injects into a world.

A fault is tied to a step of a task or to a callback, instead of a time. That puts crashes into the
short gaps between two awaits, and a fault stays in place when shrinking removes an earlier one.
"""

from __future__ import annotations

import asyncio
import functools
from collections import Counter
from dataclasses import dataclass
from types import FrameType
from typing import TYPE_CHECKING, Any, NamedTuple

from peerglass._world.frames import is_users, place
from peerglass._world.loop import Step

if TYPE_CHECKING:
    from peerglass.world import World

PARTITIONS = ("partition", "healing-partition")
"""In a world they are the same, because every fault ends."""


class Point(NamedTuple):
    """The moment before or after a task runs from one await to the next, or a callback runs."""

    peer: str | None
    """The task's peer, or `None` for the test."""
    function: str
    """The user's innermost function in which the task waited, if any, or the callback."""
    step: int
    """How often the peer's tasks have continued there, including this time."""
    is_after: bool


class Line(NamedTuple):
    """The points of a peer that have the same place in its code."""

    peer: str | None
    function: str
    number: int
    is_after: bool


@dataclass(frozen=True)
class Fault:
    kind: str
    at: Point
    lasting: float
    targets: tuple[str, ...]
    """The peer that crashes, one side of the partition, or the transport."""
    delay: float = 0
    """The seconds between the point and the fault."""

    def __str__(self) -> str:
        names, lasting = ", ".join(self.targets), f"{self.lasting:g} s"
        return {
            "crash": f"{names} crashes, and restarts after {lasting}",
            "lost": f"{names} loses half of its frames for {lasting}",
            "copied": f"{names} duplicates its frames for {lasting}",
            "early": f"{names} delays the frames of the next {lasting} by as long",
        }.get(self.kind, f"a partition cuts off {names}, and heals after {lasting}")


class Injected(NamedTuple):
    fault: Fault
    time: float
    where: str
    """The state of the task, in words."""


class Injector:
    """Injects faults into one run, and lists the points at which others could be."""

    def __init__(self, world: World, faults: list[Fault]) -> None:
        self._world, self._loop, self._faults = world, world._runner.loop, faults
        self.injected: list[Injected] = []
        self.points: dict[Line, list[Point]] = {}
        self._steps: Counter[tuple[str | None, str]] = Counter()
        self._running: list[tuple[Point, Step]] = []
        self._loop.after_time, self._loop.before_time = self._before_steps, self._after_steps

    def _before_steps(self) -> None:
        for process, step in self._loop.ready_steps():
            if isinstance(step, asyncio.Task):
                frame = _waiting_in(step)
                function, line = (frame.f_code.co_qualname, frame.f_lineno) if frame else ("", 0)
            elif process.name is not None and (name := _callback_name(step)):
                function, line = f"the callback {name}", 0
            else:
                continue
            peer = process.name
            self._steps[peer, function] += 1
            before = Point(peer, function, self._steps[peer, function], is_after=False)
            after = before._replace(is_after=True)
            for point in (before, after):
                self.points.setdefault(Line(peer, function, line, point.is_after), []).append(point)
            self._running.append((after, step))
            self._inject_at(before, step)

    def _after_steps(self) -> bool:
        """Comes before the peers take the calls of those steps, which a crash therefore loses."""
        count, steps, self._running = len(self.injected), self._running, []
        for point, step in steps:
            self._inject_at(point, step)
        return len(self.injected) > count

    def _inject_at(self, point: Point, step: Step) -> None:
        for fault in self._faults:
            if fault.at == point and fault.delay:
                where = f"{fault.delay:g} s have passed since {_in_words(point, step)}"
                self._loop.call_later(fault.delay, self._try, fault, where)
            elif fault.at == point:
                self._try(fault, _in_words(point, step))

    def _try(self, fault: Fault, where: str) -> None:
        # The end of the test removes the hooks. A crash in overtime would excuse an exception.
        if self._is_possible(fault) and self._loop.after_time:
            now, failures = self._loop.time(), self._loop.failures
            self.injected.append(Injected(fault, now, where))
            failures.overtime = max(failures.overtime, now + fault.lasting)
            self._inject(fault)

    def _is_possible(self, fault: Fault) -> bool:
        world, targets = self._world, set(fault.targets)
        if fault.kind == "crash":
            return targets <= world._processes.keys()
        if fault.kind in PARTITIONS:
            return targets < world._applications.keys()
        return targets <= world._transports.keys()

    def _inject(self, fault: Fault) -> None:
        world, name, lasting = self._world, fault.targets[0], fault.lasting
        match fault.kind:
            case "crash":
                world._processes[name].is_killed_by_hunt = True
                world.crash(name)
                self._loop.call_later(lasting, self._restart, name, world._crashes[name])
            case "lost":
                world.trouble(name, loss=0.5, lasting=lasting)
            case "copied":
                world.trouble(name, doubles=1, lasting=lasting)
            case "early":
                world.trouble(name, delay=lasting, lasting=lasting)
            case _:
                world.partition(fault.targets, lasting=lasting)

    def _restart(self, name: str, crashes: int) -> None:
        # A peer that the test has crashed or started meanwhile is left to the test.
        if self._world._crashes[name] == crashes and not self._loop.is_ending:
            self._world.restart(name)


def _waiting_in(task: asyncio.Task[Any]) -> FrameType | None:
    """Returns the innermost frame of the user's code in which a task waits."""
    found, coroutine = None, task.get_coro()
    while frame := getattr(coroutine, "cr_frame", None):
        found, coroutine = frame if is_users(frame) else found, getattr(coroutine, "cr_await", None)
    return found


def _callback_name(callback: Any) -> str | None:
    """Returns `None` for a callback of asyncio or this package, which only wakes a task."""
    while isinstance(callback, functools.partial):
        callback = callback.func
    module = getattr(callback, "__module__", None)
    module = module or type(getattr(callback, "__self__", None)).__module__
    if module.partition(".")[0] in ("asyncio", "_asyncio", "peerglass"):
        return None
    return getattr(callback, "__qualname__", type(callback).__qualname__)


def _in_words(point: Point, step: Step) -> str:
    who = point.peer or "the test"
    runs = f"{who} {'has just run' if point.is_after else 'is about to run'}"
    if not isinstance(step, asyncio.Task):
        return f"{runs} {point.function}"
    if frame := _waiting_in(step):
        verb = "has just reached" if point.is_after else "is about to continue from"
        return f"{who} {verb} {place(frame, frame.f_lineno)}"
    return runs
