"""Finds the exceptions that a clean-up holds back, because it still waits or has failed itself."""

from __future__ import annotations

import asyncio
import gc
import inspect
import traceback
from collections.abc import Collection, Iterator, Mapping
from types import FrameType
from typing import Any

from peerglass._world.catching import may_have_caught, will_catch
from peerglass._world.frames import is_assertion, is_users

Task = asyncio.Task[Any]

_GROUP_EXIT = getattr(asyncio.TaskGroup, "_aexit", asyncio.TaskGroup.__aexit__).__code__
"""The function in which a task group waits, which depends on the version of Python."""


def pending_exceptions(task: Task, tasks: Collection[Task]) -> Iterator[BaseException]:
    """Yields those that wait for a `finally`, an `__aexit__` or the other tasks of a group.

    It omits those that the task is going to catch, or one of the `tasks` that awaits it.
    """
    frames: list[FrameType] = []
    pending: list[BaseException] = []
    # An exception and the frames that it has yet to pass. A context manager's generator adds some.
    ahead: dict[int, list[FrameType]] = {}
    for coroutine, frame, awaited in awaiting(task.get_coro()):
        frames.append(frame)
        if (group := _exiting_group(frame)) and group._errors:
            pending.append(errors := BaseExceptionGroup("", group._errors))
            ahead[id(errors)] = frames.copy()
        # Only the garbage collector is told a coroutine's current exception, as its last referent.
        current = gc.get_referents(coroutine)[-1]
        if awaited and isinstance(current, BaseException):
            ahead[id(current)] = frames.copy()
            is_cancelled = isinstance(current, asyncio.CancelledError)
            if not is_cancelled and not may_have_caught(frame, frame.f_lineno):
                pending.append(current)
    yield from (it for it in pending if not _will_be_caught(it, ahead[id(it)], task, tasks))


def _will_be_caught(
    error: BaseException, frames: list[FrameType], task: Task, tasks: Collection[Task]
) -> bool:
    # The `except` around a handler or an application passes a mistake on to the world.
    own = (it for it in frames if is_users(it) or is_assertion(it))
    if any(will_catch(it, error) for it in own):
        return True
    others = [it for it in tasks if it is not task]
    for parent in others:
        frames = [frame for _, frame, _ in awaiting(parent.get_coro())]
        raised = _as_raised_in(parent, frames[-1], task, error) if frames else None
        if raised is not None and _will_be_caught(raised, frames, parent, others):
            return True
    return False


def _as_raised_in(
    parent: Any, innermost: FrameType, task: Task, error: BaseException
) -> BaseException | None:
    """Returns what `parent` gets when `task` ends with `error`, if it waits for that."""
    if group := _exiting_group(innermost):
        return BaseExceptionGroup("", [error]) if task in group._tasks else None
    is_timed = innermost.f_code is asyncio.wait_for.__code__
    awaited = innermost.f_locals["fut"] if is_timed else parent._fut_waiter
    is_gathered = task in getattr(awaited, "_children", ())
    is_raised = is_gathered and not gather_of(task).get("return_exceptions")
    return error if awaited is task or is_raised else None


def gather_of(future: Any) -> Mapping[str, Any]:
    """Returns the variables of the `gather` that waits for a pending future, if one does."""
    callbacks = [it for it, _ in future._callbacks or () if inspect.isfunction(it)]
    own = [it for it in callbacks if it.__qualname__.startswith("gather.")]
    return inspect.getclosurevars(own[0]).nonlocals if own else {}


def _exiting_group(frame: FrameType) -> Any:
    return frame.f_locals["self"] if frame.f_code is _GROUP_EXIT else None


def awaiting(awaitable: Any) -> Iterator[tuple[object, FrameType, object]]:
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
        if frame in lines and not may_have_caught(frame, lines[frame]):
            yield from (earlier, *replaced_exceptions(earlier))
