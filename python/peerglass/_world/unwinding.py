"""Finds the exceptions that have not left a task yet, because its clean-up still waits."""

from __future__ import annotations

import ast
import asyncio
import gc
import linecache
from collections.abc import Iterator
from types import FrameType
from typing import Any


def pending_exceptions(task: asyncio.Task[Any]) -> Iterator[BaseException]:
    """Yields those that wait for a `finally`, an `__aexit__` or the other tasks of a group."""
    coroutine: Any = task.get_coro()
    while frame := getattr(coroutine, "cr_frame", None):
        if frame.f_code is asyncio.TaskGroup.__aexit__.__code__:
            yield from frame.f_locals["self"]._errors
        # Only the garbage collector is told a coroutine's current exception, as its last referent.
        current = gc.get_referents(coroutine)[-1]
        if coroutine.cr_await and isinstance(current, Exception) and not _may_have_caught(frame):
            yield current
        coroutine = coroutine.cr_await


def _may_have_caught(frame: FrameType) -> bool:
    """Returns whether a frame waits in an `except` clause, or has no source that would tell."""
    try:
        module = ast.parse("".join(linecache.getlines(frame.f_code.co_filename, frame.f_globals)))
    except SyntaxError:
        return True
    clauses = (it for it in ast.walk(module) if isinstance(it, ast.ExceptHandler))
    line = frame.f_lineno
    return not module.body or any(it.lineno <= line <= (it.end_lineno or line) for it in clauses)
