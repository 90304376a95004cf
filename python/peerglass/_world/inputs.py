"""Gives the code in a world its clocks and `random`, and reports real threads and sockets.

While a world runs, functions such as `time.time` are replaced, also where a module has another name
for one. A replacement acts as the original on other threads, and for the standard library and
development tools, whose timeouts need real time. It also does during an import and in a forked
process, because what those create outlives the world.

Unless a world has a date, its clocks begin at the real ones, because tests bring tokens, files and
timers from outside. They begin at whole seconds, so that the time between two readings is the same
in every run, to the last bit. The system's entropy is never replaced: keys have to stay secret.
"""

from __future__ import annotations

import asyncio
import functools
import logging
import math
import os
import random
import socket
import subprocess
import sys
import threading
import time
import warnings
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from datetime import UTC, date, datetime
from types import FrameType, MethodType, ModuleType
from typing import Any

from peerglass._global_rngs import WorldRngs
from peerglass._world.frames import is_system, is_users
from peerglass._world.loop import _Loop
from peerglass._world.patches import Aliases, Patch, patched
from peerglass._world.resources import DUPLICATORS, FILE_PATCHES

_TICK = 2**-20
"""The resolution of the clocks in seconds, which a float keeps at any date. Each reading takes one
tick, so that a loop that polls a clock ends."""

_logger = logging.getLogger("peerglass.world")

_FORWARDING = {__name__, "random", "sched"}
"""The modules that act for their caller."""

_ENTRANCES = {"peerglass._world.runner", "peerglass._world.hunt"}
"""The modules that call the code in a world."""

_REMEDIES = {
    "thread": "call the function directly, or replace it in the test",
    "socket": "communicate through the peer, or replace the connection in the test",
    "subprocess": "replace it in the test",
}


class WorldWarning(UserWarning):
    """Code in a `World` has left the simulation."""


class _Running(threading.local):
    inputs: Inputs | None = None


_running = _Running()


def _current() -> Inputs | None:
    """Returns the inputs of the world to which the calling code belongs."""
    if (inputs := _running.inputs) is None:
        return None
    files = (frame.f_code.co_filename for frame in _frames_in_world())
    return None if "<frozen importlib._bootstrap>" in files else inputs


def _frames_in_world() -> Iterator[FrameType]:
    """Yields the stack, from the innermost frame to the one by which the world was entered."""
    frame = sys._getframe(1)
    while frame and frame.f_globals.get("__name__") not in _ENTRANCES:
        yield frame
        frame = frame.f_back


class Inputs:
    """The clocks and random numbers of one world."""

    def __init__(self, loop: _Loop, seed: int, is_isolated: bool, date: datetime | None) -> None:
        self.loop, self._seed, self._is_isolated = loop, seed, is_isolated
        self._date = date.timestamp() if date else 0.0
        self._uptime = 0
        """What the monotonic clock shows at `_date`."""
        self._has_real_date = self._must_log_date = date is None
        self._rngs: WorldRngs | None = None
        self._streams: dict[str, random.Random] = {}
        self._last_reading = -_TICK
        self.escapes: set[str] = set()
        """The kinds of real things that the world has used, such as threads."""
        self._warnings_shown: dict[Any, Any] = {}
        self._aliases: dict[int, list[Patch]] = {}

    def cover(self, namespace: dict[str, Any]) -> None:
        """Covers global variables that may be in no module, or change as a notebook's do."""
        if id(namespace) not in self._aliases and not is_system(namespace.get("__name__")):
            self._aliases[id(namespace)] = list(_ALIASES.in_module(namespace))

    @contextmanager
    def simulated(self) -> Iterator[None]:
        """Makes this thread read the world's clocks and random numbers."""
        if _running.inputs is self:
            yield
            return
        if not self._is_isolated:
            with outside(), patched(FILE_PATCHES):
                yield
            return
        if self._rngs is None:
            self._rngs = WorldRngs(self._seed)
            if self._has_real_date:
                with outside():
                    self._date, self._uptime = math.ceil(time.time()), math.ceil(time.monotonic())
            self.cover(vars(sys.modules["__main__"]))
        aliases = self._aliases.values()
        # Its lock also keeps the worlds of other threads from undoing the patches.
        with self._rngs, _replacing(self), patched(_patches(len(sys.modules)), *aliases):
            yield

    def monotonic(self) -> float:
        return self._uptime + self._elapsed()

    def perf_counter(self) -> float:
        # With this clock, a test measures how long the simulation takes.
        return _perf_counter() if self.loop.process is self.loop.test else self.monotonic()

    def timestamp(self) -> float:
        if self._must_log_date:
            self._must_log_date = False
            # Not a warning, which `-W error` would turn into the failure of a correct test.
            with outside():
                _logger.warning(
                    "%s reads the date, which begins at the real one, so the seed alone may not "
                    'repeat the run: pass date="%s" to the World',
                    self.loop.process,
                    datetime.fromtimestamp(self._date, UTC).isoformat(),
                )
        return self._date + self._elapsed()

    def _elapsed(self) -> float:
        self._last_reading = max(
            self._last_reading + _TICK, math.ceil(self.loop.time() / _TICK) * _TICK
        )
        return self._last_reading

    def sleep(self, seconds: float) -> None:
        # The caller may wait for a real thread. A negative time raises.
        if self.escapes or seconds < 0:
            _sleep(seconds)
        # One more tick, or rounding could make it look too short.
        self.loop.block(seconds + _TICK)

    def seeds(self) -> random.Random:
        """Returns the caller's source of seeds. A shared one would depend on earlier imports."""
        module = _caller()
        if module not in self._streams:
            self._streams[module] = random.Random(f"{module} {self._seed}")
        return self._streams[module]

    def report_escape(self, what: str) -> None:
        """Warns of the first real thread, socket or subprocess."""
        if not self._is_isolated or what in self.escapes:
            return
        self.escapes.add(what)
        if not self.loop.is_ending:
            self._warn(
                f"{self.loop.process} uses a real {what}, which the world does not simulate: "
                "timeouts can expire while it works, it may outlive a crash, and the seed may not "
                f"repeat the run; {_REMEDIES[what]}"
            )

    def _warn(self, text: str) -> None:
        """Issues a warning at the user's line. As an error, it fails the test even if caught."""
        # A task such as that of `wait_for(to_thread(...))` runs none of the user's code.
        file, line, module = "<World>", 0, "peerglass.world"
        if frame := next(filter(is_users, _frames_in_world()), None):
            line = frame.f_lineno
            file, module = frame.f_code.co_filename, str(frame.f_globals.get("__name__"))
        try:
            warnings.warn_explicit(text, WorldWarning, file, line, module, self._warnings_shown)
        except WorldWarning as warning:
            self.loop.failures.fail(warning, self.loop.process)


@contextmanager
def _replacing(inputs: Inputs | None) -> Iterator[None]:
    outer, _running.inputs = _running.inputs, inputs
    try:
        yield
    finally:
        _running.inputs = outer


outside = functools.partial(_replacing, None)
"""A context for code that does not belong to the world that may be running."""


def _caller() -> str:
    """Returns the name of the module for which the current call acts."""
    frame = sys._getframe()
    while frame.f_back and frame.f_globals.get("__name__") in _FORWARDING:
        frame = frame.f_back
    return str(frame.f_globals.get("__name__"))


class _Simulated:
    """Replaces a function. Like a built-in function, it is not bound when it is put in a class."""

    def __init__(self, real: Callable[..., Any], simulated: Callable[..., Any]) -> None:
        functools.update_wrapper(self, real)
        self._real, self._simulated = real, simulated

    def __call__(self, *arguments: Any, **keywords: Any) -> Any:
        if _running.inputs and not is_system(_caller()) and (inputs := _current()):
            return self._simulated(inputs, *arguments, **keywords)
        return self._real(*arguments, **keywords)


_sleep, _strftime, _localtime, _seed = time.sleep, time.strftime, time.localtime, random.Random.seed
_perf_counter = time.perf_counter


def _of_now(real: Callable[[float], Any]) -> Callable[..., Any]:
    return lambda inputs, when=None: real(inputs.timestamp() if when is None else when)


def _in_nanoseconds(read: Callable[[Inputs], float]) -> Callable[[Inputs], int]:
    return lambda inputs: round(read(inputs) / _TICK) * 10**9 // round(1 / _TICK)


def _seeded(inputs: Inputs, rng: random.Random, a: Any = None, version: int = 2) -> None:
    _seed(rng, inputs.seeds().getrandbits(128) if a is None else a, version)


def _as_completed(_: Inputs, fs: Any, **options: Any) -> Any:
    """Starts the coroutines in their order. asyncio would use that of their memory addresses."""
    tasks: Any = fs
    if not asyncio.isfuture(fs) and isinstance(fs, Iterable):
        tasks = [asyncio.ensure_future(it) for it in dict.fromkeys(fs)]
    return asyncio.tasks.as_completed(tasks, **options)


_FUNCTIONS: list[tuple[ModuleType, str, Callable[..., Any]]] = [
    (time, "time", Inputs.timestamp),
    (time, "time_ns", _in_nanoseconds(Inputs.timestamp)),
    (time, "monotonic", Inputs.monotonic),
    (time, "monotonic_ns", _in_nanoseconds(Inputs.monotonic)),
    (time, "perf_counter", Inputs.perf_counter),
    (time, "perf_counter_ns", _in_nanoseconds(Inputs.perf_counter)),
    (time, "localtime", _of_now(time.localtime)),
    (time, "gmtime", _of_now(time.gmtime)),
    (time, "ctime", _of_now(time.ctime)),
    (time, "strftime", lambda it, how, t=None: _strftime(how, t or _localtime(it.timestamp()))),
    (time, "sleep", Inputs.sleep),
    (asyncio, "as_completed", _as_completed),
]

_CLASS_METHODS: list[tuple[type, str, Callable[..., Any]]] = [
    (datetime, "now", lambda inputs, cls, tz=None: cls.fromtimestamp(inputs.timestamp(), tz)),
    (datetime, "utcnow", lambda it, cls: cls.now(UTC).replace(tzinfo=None)),
    (date, "today", lambda inputs, cls: cls.fromtimestamp(inputs.timestamp())),
]

_REPLACEMENTS: dict[Any, Any] = {}
"""The replacement of each function, for its aliases."""


def _fixed_patches() -> Iterator[Patch]:
    for module, name, simulated in _FUNCTIONS:
        real = getattr(module, name)
        yield Patch(
            vars(module), name, real, _REPLACEMENTS.setdefault(real, _Simulated(real, simulated))
        )
    for kind, name, simulated in _CLASS_METHODS:
        method = _Simulated(real := vars(kind)[name], simulated)
        _REPLACEMENTS[getattr(kind, name)] = MethodType(method, kind)
        yield Patch(kind, name, real, classmethod(method))
    seed = _Simulated(_seed, _seeded)
    yield Patch(random.Random, "seed", _seed, lambda *arguments, **named: seed(*arguments, **named))
    yield Patch(random, "seed", random.seed, MethodType(seed, random.seed.__self__))
    yield _reporting(threading.Thread, "start", "thread")
    yield _reporting(socket.socket, "__init__", "socket")
    yield _reporting(subprocess.Popen, "__init__", "subprocess")


def _reporting(kind: type, name: str, what: str) -> Patch:
    real = getattr(kind, name)

    @functools.wraps(real)
    def replacement(*arguments: Any, **keywords: Any) -> Any:
        _report(what)
        return real(*arguments, **keywords)

    return Patch(kind, name, real, replacement)


def _report(what: str) -> None:
    if inputs := _current():
        inputs.report_escape(what)


_FIXED = [*_fixed_patches(), *FILE_PATCHES]
_ALIASES = Aliases(_REPLACEMENTS | DUPLICATORS)
if sys.platform != "win32":
    os.register_at_fork(
        before=lambda: _report("subprocess"),
        after_in_child=lambda: setattr(_running, "inputs", None),
    )

_by_module: dict[str, tuple[ModuleType, list[Patch]]] = {}


@functools.lru_cache(maxsize=1)
def _patches(_module_count: int) -> list[Patch]:
    """Returns the patches for the modules that are loaded. Each module is read once."""
    patches = list(_FIXED)
    for name, module in list(sys.modules.items()):
        # This module keeps the real functions, also under its name in earlier pickles.
        if type(module) is ModuleType and not is_system(name) and vars(module) is not globals():
            if name not in _by_module or _by_module[name][0] is not module:
                _by_module[name] = module, list(_ALIASES.in_module(vars(module)))
            patches += _by_module[name][1]
    return patches
