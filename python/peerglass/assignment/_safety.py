"""Marks the assertions about safety, whose violation caps a solution's score."""

from __future__ import annotations

import functools
import sys
from collections.abc import Callable
from types import TracebackType
from typing import ParamSpec, TypeVar

from peerglass._native import PeerglassError
from peerglass._search.invariants import Findings

P = ParamSpec("P")
T = TypeVar("T")

caps: set[float] = Findings()
"""The caps of the violations in this process. The engine passes on only an invariant's message."""
_entered: list[float] = []
"""The caps of the blocks that are running."""


def note_subtest(why: object) -> None:
    """Applies the caps of the running blocks to a failure that pytest has caught inside them."""
    if _is_violation(why):
        caps.update(_entered)


def _is_violation(why: object) -> bool:
    pytest = sys.modules.get("pytest")
    return isinstance(why, (AssertionError, pytest.fail.Exception) if pytest else AssertionError)


class safety:
    """Marks an invariant, a test or a block as a check of safety.

    If an assertion in it fails and the test fails, the solution earns at most the fraction `cap` of
    all points. So does a marked function that returns `False`, as an invariant may.

    ```python
    @safety()
    def at_most_one_leader(world): ...

    with safety():
        assert len(delivered) <= 1
    ```
    """

    def __init__(self, cap: float = 0.5) -> None:
        if not isinstance(cap, int | float) or not 0 <= cap <= 1:
            raise PeerglassError(
                f"the cap of `safety` is {cap!r}: write `safety()`, or pass a fraction from 0 to 1"
            )
        self._cap = cap

    def __enter__(self) -> None:
        _entered.append(self._cap)

    def __exit__(self, kind: type | None, why: object, traceback: TracebackType | None) -> None:
        _entered.remove(self._cap)
        if _is_violation(why):
            caps.add(self._cap)

    def __call__(self, check: Callable[P, T]) -> Callable[P, T]:
        @functools.wraps(check)
        def marked(*arguments: P.args, **keywords: P.kwargs) -> T:
            with self:
                answer = check(*arguments, **keywords)
            # An invariant may also return a verdict with its reason.
            if (answer[0] if isinstance(answer, tuple) and answer else answer) is False:
                caps.add(self._cap)
            return answer

        return marked
