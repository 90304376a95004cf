"""Fails a world's test whose check would otherwise have no effect."""

from __future__ import annotations

import asyncio
import dis
import gc
import inspect
import itertools
import sys
import traceback
import warnings
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from types import FrameType
from typing import TYPE_CHECKING, Any

from peerglass._world.failures import mistakes_in
from peerglass._world.frames import is_assertion, signature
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
_DISCARDED = "`{}` was called but never awaited: await it, or pass it to `asyncio.create_task`"
_IGNORED = "a finalizer raises {}, which Python ignores: correct it, or check that in the test"
_ORIGIN_FRAMES = 2
"""The callers that a coroutine remembers. The first may be a decorator's wrapper."""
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


@contextmanager
def noting_ignored(world: World) -> Iterator[None]:
    """Notes a gap for a discarded coroutine and for a mistake in a finalizer, such as `__del__`."""
    gaps, report, phases = world._runner.loop.failures.gaps, sys.unraisablehook, ["stop"]

    def note_phase(phase: str, _: object) -> None:
        phases[0] = phase

    def note_coroutine(coroutine: Any) -> None:
        stack = (frame for frame, _ in traceback.walk_stack(sys._getframe()))
        dropper = next((it for it in stack if it.f_globals is not globals()), None)
        if dropper and _is_discarding(dropper, coroutine):
            gaps.add(_DISCARDED.format(coroutine.__qualname__))

    def note_and_report(raised: Any) -> None:
        # The garbage collector has no seed, and `kill -9` runs no finalizer.
        if raised.exc_value and phases == ["stop"] and not world._runner.killed:
            gaps.update(_IGNORED.format(signature(it)) for it in mistakes_in(raised.exc_value))
        report(raised)

    hook = Patch(sys, "unraisablehook", report, note_and_report)
    depth = sys.get_coroutine_origin_tracking_depth()
    sys.set_coroutine_origin_tracking_depth(max(depth, _ORIGIN_FRAMES))
    gc.callbacks.append(note_phase)
    try:
        with _noting_unawaited(note_coroutine), patched([hook]):
            yield
    finally:
        gc.callbacks.remove(note_phase)
        sys.set_coroutine_origin_tracking_depth(depth)


def _is_discarding(frame: FrameType, coroutine: Any) -> bool:
    """Returns whether a statement discards the coroutine that its own call has created.

    A cancellation and a crash also drop coroutines, and so does `backlog.pop()` on purpose.
    """
    code = frame.f_code
    for call, after in itertools.pairwise(dis.get_instructions(code)):
        if after.offset == frame.f_lasti and after.opname == "POP_TOP" and call.positions:
            place = code.co_filename, call.positions.lineno, code.co_name
            return call.opname.startswith("CALL") and place in (coroutine.cr_origin or ())
    return False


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
