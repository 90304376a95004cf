"""Runs whose records are computed when a view needs them, by repeating the simulation.

The run that was viewed last has one memory budget, and all others share a second. The previous run
always keeps its cache. A run that loses it stays usable, and computes its records again.

The latest runs also keep the log of their first run: its topology, its frames, the times of its
operations and its checkpoints. Without it, those views repeat the simulation from the start.
"""

from __future__ import annotations

import json
import os
import shutil
import sys
import weakref
from pathlib import Path
from typing import Any

from peerglass import _native, _platform
from peerglass._native import PeerglassError
from peerglass._outcome import Outcome
from peerglass._records import memory
from peerglass._records.lazy_replay import LazyReplay
from peerglass.run import Run

COUNTED_EVENTS = 50_000
"""Up to this many events, `repr` and a replay compute the records, in a tenth of a second."""

LOG_BYTES = 768 << 20
"""The maximum size of the logs of all runs together."""

_logs: dict[object, _native.FirstRunLog] = {}
"""By the key of the run; the oldest is first."""

_caches: dict[object, _native.Recorded] = {}
"""By the key of the run; the least recently viewed is first.

It has no lock, which a fork could copy while held. A race between threads can only drop a cache.
"""

if sys.platform != "win32" and hasattr(os, "register_at_fork"):
    # A thread that does not exist in the child may hold the lock of a cache.
    os.register_at_fork(after_in_child=_caches.clear)


class OnDemandRun(Run):
    """A run that is written to disk only by `save` and `folder`."""

    def __init__(
        self, simulation: _native.OnDemand, log: _native.FirstRunLog | None, capture: str
    ) -> None:
        self._simulation, self._capture = simulation, capture
        self._holder, self._outcome = None, Outcome()
        self._stored: list[Run] = []
        self._key = object()
        weakref.finalize(self, _caches.pop, self._key, None)
        self._summary = json.loads(simulation.summary)
        self.header = json.loads(simulation.open(0).header())
        self._walked_events, self._process = 0, os.getpid()
        if log is not None:
            self._keep(log)

    def _keep(self, log: _native.FirstRunLog) -> None:
        _logs[self._key], room = log, LOG_BYTES
        weakref.finalize(self, _logs.pop, self._key, None)
        for key, kept in reversed(_logs.copy().items()):
            if (room := room - kept.memory) < 0:
                _logs.pop(key, None)

    def _read_workload(self) -> dict[str, Any]:
        return json.loads(self._simulation.outcomes())

    def _graph(self, instant: int | None) -> dict[str, Any]:
        log = _logs.get(self._key)
        return (log and self._simulation.topology(log, instant)) or super()._graph(instant)

    def _has_contacts(self) -> bool:
        known = log.has_contacts if (log := _logs.get(self._key)) else None
        return super()._has_contacts() if known is None else known

    def _replay(
        self, start: float | None, end: float | None, filter: str | None, operation: str | None
    ) -> _native.Replay | LazyReplay:
        def build() -> _native.Replay:
            return self._native.replay(start, end, filter, operation)

        log = self._own_log()
        if log is not None and self._simulation.events <= COUNTED_EVENTS:
            return build()
        _refuse_empty_window(start or 0, end, self._summary["seconds"])
        if log is None or filter is not None:
            return build()
        logged = self._simulation.logged_replay(log, start, end, operation)
        return build() if logged is None else LazyReplay(logged, build)

    def _trace(self, peer: int, operation: str) -> _native.Recorded:
        # Recording one operation is far faster than recording all, but serves no later view.
        if self._walked_events >= self._simulation.events or self._is_counted():
            return super()._trace(peer, operation)
        log = self._own_log()
        records, events = self._simulation.open_operation(log, peer, operation, memory.budget())
        self._walked_events += events
        return records

    def _own_log(self) -> _native.FirstRunLog | None:
        # After a fork, a thread that no longer exists may hold the lock of a checkpoint.
        return _logs.get(self._key) if os.getpid() == self._process else None

    def _is_counted(self) -> bool:
        cache = _caches.get(self._key)
        return bool(self._stored) or (cache is not None and cache.is_counted())

    @property
    def folder(self) -> Path:
        """A temporary folder with all records, which are written at the first access."""
        return self._recorded.folder

    @property
    def _recorded(self) -> Run:
        if not self._stored:
            self._store()
        return self._stored[0]

    def _record(self, folder: str | Path) -> None:
        self._simulation.record(folder)

    def _store(self) -> None:
        holder = _platform.HeldFolder()
        try:
            self._record(holder.name)
        except BaseException:
            holder.cleanup()
            raise
        # Of several threads that get here, all use the folder of the first.
        self._stored.append(Run(Path(holder.name), _holder=holder))
        self._holder = self._stored[0]._holder
        _caches.pop(self._key, None)

    @property
    def _native(self) -> _native.Recorded:
        return self._stored[0]._native if self._stored else self._opened

    @property
    def _opened(self) -> _native.Recorded:
        if self._stored:
            return self._stored[0]._opened
        others = _caches.copy()
        if next(reversed(others), None) is self._key:
            return others[self._key]
        budget = memory.budget()
        if (cache := others.pop(self._key, None)) is None:
            cache = self._simulation.open(budget)
        _caches[self._key] = cache = _caches.pop(self._key, cache)
        for age, (key, other) in enumerate(reversed(others.items())):
            budget -= other.memory()
            # Comparing two large runs must not repeat both simulations for every view.
            if budget < 0 and age > 0:
                _caches.pop(key, None)
        return cache

    def _write(self, folder: Path) -> None:
        if self._stored:
            return self._stored[0]._write(folder)
        folder.mkdir(parents=True)
        try:
            return self._record(folder)
        except BaseException:
            shutil.rmtree(folder, ignore_errors=True)
            raise

    def _size(self) -> str:
        is_quick = self._is_counted() or self._simulation.events <= COUNTED_EVENTS
        return super()._size() if is_quick else "records on demand"

    def __bool__(self) -> bool:
        # The default calls `len`, which repeats the whole simulation.
        return self._has(None)


def _refuse_empty_window(start: float, end: float | None, duration: float) -> None:
    """The replay's builder refuses such a window too, but only after reading the records."""
    for limit, what in (end, "after its end"), (duration, "but the run ends"):
        # The margin leaves the rounding of times to the builder, as well as negative ones.
        if limit is not None and 0 <= limit < start - 1e-6:
            raise PeerglassError(
                f"cannot build the replay: the window starts at {start:.15g} s, {what} at "
                f"{limit:.15g} s: choose an earlier start"
            )
