"""Fails a world's test whose check would otherwise have no effect."""

from __future__ import annotations

import asyncio
import gc
import inspect
import sys
import traceback
import warnings
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from typing import TYPE_CHECKING, Any

from peerglass._world.frames import is_assertion
from peerglass._world.loop import _Loop
from peerglass._world.patches import Patch, patched

if TYPE_CHECKING:
    from peerglass.world import World

UNFINISHED = "the test ended during an `assert_eventually`: await its task, or cancel it"
NOT_AWAITED = "assert_eventually checked nothing: await it, or pass it to `world.run`"
_CONDITION_NOT_AWAITED = (
    "the condition of `assert_eventually` never awaited `{}`, and a coroutine is always true: "
    "make the condition an `async def` that awaits each call"
)
_HOOK = "_warn_unawaited_coroutine"
"""The function of `warnings` to which Python passes a coroutine that it frees before its start."""


def finish(world: World, result: object) -> None:
    """Runs what a test has returned, and fails on what an invariant returns for a violation."""
    if inspect.isawaitable(result):
        result = world.run(result)
    # As after `return verify()` in an `async def`.
    while inspect.iscoroutine(result) and inspect.getcoroutinestate(result) == inspect.CORO_CREATED:
        result = world.run(result)
    match result:
        case False | (False, str()):
            raise AssertionError(f"the test returned {result!r}")


def is_asserting(world: World, *, in_helpers: bool) -> bool:
    """Returns whether a task of the test is an unfinished `assert_eventually`, or awaits one."""
    loop = world._runner.loop
    for task, process in loop.tasks():
        coroutine: Any = process is loop.test and not task.cancelling() and task.get_coro()
        while getattr(coroutine, "cr_frame", None):
            if is_assertion(coroutine.cr_frame):
                return True
            coroutine = in_helpers and coroutine.cr_await
    return False


@contextmanager
def awaiting_assertions() -> Iterator[None]:
    """Fails if the block drops an `assert_eventually` without awaiting it."""
    dropped = set[str]()
    with _noting_unawaited(lambda coroutine: dropped.add(coroutine.__qualname__)):
        yield
    if "assert_eventually" in dropped:
        raise AssertionError(NOT_AWAITED)


def awaiting_conditions() -> AbstractContextManager[None]:
    """Fails the running world if the condition of an `assert_eventually` drops a coroutine."""
    return _noting_unawaited(_fail_if_in_condition)


def _fail_if_in_condition(coroutine: Any) -> None:
    loop = asyncio._get_running_loop()
    # The garbage collector, which sets this flag in advance, may free that of any other code.
    if not isinstance(loop, _Loop) or gc.is_finalized(coroutine):
        return
    if any(is_assertion(frame) for frame, _ in traceback.walk_stack(sys._getframe())):
        error = AssertionError(_CONDITION_NOT_AWAITED.format(coroutine.__qualname__))
        loop.failures.fail(error, loop.process)


def _noting_unawaited(note: Callable[[Any], object]) -> AbstractContextManager[None]:
    warn = getattr(warnings, _HOOK)

    def note_and_warn(coroutine: Any) -> None:
        note(coroutine)
        warn(coroutine)

    return patched([Patch(warnings, _HOOK, warn, note_and_warn)])
