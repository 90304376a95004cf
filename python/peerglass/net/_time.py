"""Durations: a number of seconds or a `timedelta`."""

from __future__ import annotations

from datetime import timedelta
from typing import TypeVar

T = TypeVar("T")
Duration = float | timedelta

# A call tells its provider the timeout in 32 bits of milliseconds.
_LONGEST_TIMEOUT = timedelta(days=49)


def _seconds(duration: timedelta | T) -> float | T:
    return duration.total_seconds() if isinstance(duration, timedelta) else duration


def _timeout(timeout: Duration | None) -> float:
    """Returns the seconds for a native call, which always has a deadline."""
    return _seconds(_LONGEST_TIMEOUT if timeout is None else timeout)


def _waiting(wait: bool | Duration | None) -> tuple[bool, float | None]:
    """Returns whether a call waits for room, and for how many seconds at most."""
    if isinstance(wait, bool):
        return wait, None
    return wait is None or bool(wait), _seconds(wait)


def _store_seconds(frozen: object, *fields: str) -> None:
    """Converts fields of a frozen dataclass, so that their readers always get numbers."""
    for name in fields:
        object.__setattr__(frozen, name, _seconds(getattr(frozen, name)))
