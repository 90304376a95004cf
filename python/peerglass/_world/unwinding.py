"""Finds the exceptions that a clean-up holds back, because it still waits or has failed itself."""

from __future__ import annotations

import ast
import asyncio
import functools
import gc
import inspect
import linecache
import traceback
from collections.abc import Iterator
from types import FrameType
from typing import Any


def pending_exceptions(task: asyncio.Task[Any]) -> Iterator[BaseException]:
    """Yields those that wait for a `finally`, an `__aexit__` or the other tasks of a group."""
    for coroutine, frame, awaited in _awaiting(task.get_coro()):
        if frame.f_code is asyncio.TaskGroup.__aexit__.__code__:
            yield from frame.f_locals["self"]._errors
        # Only the garbage collector is told a coroutine's current exception, as its last referent.
        current = gc.get_referents(coroutine)[-1]
        is_unwinding = awaited and isinstance(current, Exception)
        if is_unwinding and not _may_have_caught(frame, frame.f_lineno):
            yield current


def _awaiting(awaitable: Any) -> Iterator[tuple[object, FrameType, object]]:
    """Yields a chain of coroutines and asynchronous generators, each with what it awaits."""
    while awaitable:
        if inspect.iscoroutine(awaitable) and awaitable.cr_frame:
            yield awaitable, awaitable.cr_frame, (awaitable := awaitable.cr_await)
        elif inspect.isasyncgen(awaitable) and awaitable.ag_frame:
            yield awaitable, awaitable.ag_frame, (awaitable := awaitable.ag_await)
        else:  # A step of a generator, such as `anext(rows)`, has no attribute for it.
            is_step = type(awaitable).__name__.startswith(("async_generator_a", "anext"))
            awaitable = is_step and gc.get_referents(awaitable)[0]


def replaced_exceptions(error: BaseException) -> Iterator[BaseException]:
    """Yields those in whose place a `finally` or an `__exit__` has raised `error`."""
    lines, earlier = dict(traceback.walk_tb(error.__traceback__)), error.__context__
    # `asyncio.timeout` names as its cause the cancellation, which may have hit a `finally`.
    is_handled = error.__suppress_context__ and not isinstance(earlier, asyncio.CancelledError)
    if earlier and earlier.__traceback__ and not is_handled:
        frame = earlier.__traceback__.tb_frame
        if frame in lines and not _may_have_caught(frame, lines[frame]):
            yield from (earlier, *replaced_exceptions(earlier))


def _may_have_caught(frame: FrameType, line: int) -> bool:
    """Returns whether a line is in an `except` clause, or has no source that would tell."""
    source = "".join(linecache.getlines(frame.f_code.co_filename, frame.f_globals))
    clauses = _except_clauses(source)
    return clauses is None or any(line in it for it in clauses)


# A hunt asks for every exception of a handler, in every run.
@functools.lru_cache(maxsize=32)
def _except_clauses(source: str) -> list[range] | None:
    try:
        module = ast.parse(source)
    except SyntaxError:
        return None
    clauses = (it for it in ast.walk(module) if isinstance(it, ast.ExceptHandler))
    return [range(it.lineno, (it.end_lineno or 0) + 1) for it in clauses] if module.body else None
