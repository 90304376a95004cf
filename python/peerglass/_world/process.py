"""The simulated processes of a world, and the remains of those that were killed.

Python runs a coroutine's `finally` blocks when it frees it, which `kill -9` would not. The
coroutines of a killed process therefore stay referenced, even when the interpreter exits. To bound
their memory and open files, the oldest are unwound long after their world was closed.
"""

from __future__ import annotations

import asyncio
import ctypes
import functools
import weakref
from collections.abc import AsyncGenerator, Iterable
from typing import Any

from peerglass._world.catching import will_retry
from peerglass._world.frames import is_users
from peerglass._world.resources import Resources
from peerglass._world.unwinding import awaiting

KEPT = 100
"""The number of killed processes of earlier worlds whose coroutines are kept."""

_MAX_AWAITS = 100
"""How often the clean-up of one task may wait before it is abandoned."""


class Process:
    """One run of a peer's application or, without a name, the test."""

    def __init__(self, name: str | None, resources: Resources | None = None) -> None:
        self.name, self.resources = name, resources
        self.is_killed = False
        self.is_killed_by_hunt = False
        self.is_world_closed = False
        self.killed_tasks: list[asyncio.Task[Any]] = []
        self.generators: weakref.WeakSet[AsyncGenerator[Any, Any]] = weakref.WeakSet()

    def __str__(self) -> str:
        return "the test" if self.name is None else self.name

    def kill(self) -> None:
        self.is_killed = True
        _killed().append(self)


def retire(processes: Iterable[Process]) -> None:
    """Notes that the world of these killed processes is closed, and frees much older ones."""
    for process in [it for it in _killed() if it.is_world_closed][:-KEPT]:
        _killed().remove(process)
        for task in process.killed_tasks:
            _unwind(task.get_coro())
    for process in processes:
        process.is_world_closed = True


def keep_for_ever(value: object) -> None:
    """Keeps an object from being freed, which a global variable is at exit."""
    ctypes.pythonapi.Py_IncRef(ctypes.py_object(value))


@functools.cache
def _killed() -> list[Process]:
    processes: list[Process] = []
    keep_for_ever(processes)
    return processes


class _Freed(BaseException):
    """Ends a killed task. A task group would ignore cancellation while it waits for its tasks."""


def _unwind(coroutine: Any) -> None:
    # Without a running loop every `await` fails, so a retry around a bare `except` would spin.
    if any(will_retry(frame, _Freed()) for _, frame, _ in awaiting(coroutine) if is_users(frame)):
        keep_for_ever(coroutine)
        return
    # Unlike `close`, this also ends a coroutine whose clean-up awaits.
    try:
        for _ in range(_MAX_AWAITS):
            coroutine.throw(_Freed())
    except BaseException as error:
        # Not even `pytest.fail` or `sys.exit` concerns the test that runs now.
        if isinstance(error, KeyboardInterrupt):
            raise
