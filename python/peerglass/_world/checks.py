"""Fails a world's test whose check would otherwise have no effect."""

from __future__ import annotations

import warnings
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from peerglass._world.patches import Patch, patched

NOT_AWAITED = "assert_eventually checked nothing: await it, or pass it to `world.run`"
_HOOK = "_warn_unawaited_coroutine"
"""The function of `warnings` to which Python passes a coroutine that it frees before its start."""


def refuse_false(result: object) -> None:
    """Fails if a test has returned what an invariant returns for a violation."""
    match result:
        case False | (False, str()):
            raise AssertionError(f"the test returned {result!r}")


@contextmanager
def awaiting_assertions() -> Iterator[None]:
    """Fails if the block drops an `assert_eventually` without awaiting it."""
    warn, dropped = getattr(warnings, _HOOK), set[str]()

    def note(coroutine: Any) -> None:
        dropped.add(coroutine.__qualname__)
        warn(coroutine)

    with patched([Patch(warnings, _HOOK, warn, note)]):
        yield
    if "assert_eventually" in dropped:
        raise AssertionError(NOT_AWAITED)
