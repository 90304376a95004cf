"""Parsing and formatting of durations and counts."""

from __future__ import annotations

import math
import re
from datetime import timedelta
from typing import Any, SupportsFloat

from peerglass._native import PeerglassError

Duration = str | float | timedelta | SupportsFloat
"""A time: text such as `"250 ms"`, a `timedelta`, or seconds as any number, also of NumPy."""

UNITS = {
    "ns": 1,
    "us": 10**3,
    "µs": 10**3,
    "ms": 10**6,
    "s": 10**9,
    "min": 60 * 10**9,
    "h": 3600 * 10**9,
    "d": 86_400 * 10**9,
}


def nanoseconds(time: Duration) -> int:
    """Converts a duration to nanoseconds.

    >>> nanoseconds("1.5 s"), nanoseconds(2), nanoseconds(timedelta(milliseconds=1))
    (1500000000, 2000000000, 1000000)
    """
    if isinstance(time, str):
        found = re.fullmatch(r"\s*([0-9]+(?:\.[0-9]+)?)\s*([a-zµ]+)\s*", time)
        if not found or found[2] not in UNITS:
            raise _invalid(time)
        return round(float(found[1]) * UNITS[found[2]])
    if isinstance(time, timedelta):
        return time // timedelta(microseconds=1) * 1000
    if not math.isfinite(number := seconds(time)):
        raise _invalid(time)
    return time * 10**9 if isinstance(time, int) else round(number * 10**9)


def seconds(time: Duration) -> float:
    """Converts a duration to seconds. A number is kept as it is, so that it stays exact."""
    if isinstance(time, str | timedelta):
        return nanoseconds(time) / 10**9
    number: Any = time
    # NumPy's is an integer, but counts in a unit of its own.
    if type(number).__name__ == "timedelta64":
        number = number / type(number)(1, "s")
    try:
        return float(number)
    except (TypeError, ValueError):
        raise _invalid(time) from None


def as_text(time: Duration) -> str:
    """Returns a duration in the syntax of scenario files.

    >>> as_text(0.25), as_text(timedelta(minutes=-2)), as_text("1 h")
    ('0.25 s', '-120 s', '1 h')
    """
    if isinstance(time, str):
        return time
    count = nanoseconds(time)
    whole, rest = divmod(abs(count), 10**9)
    number = f"{whole}.{rest:09}".rstrip("0").removesuffix(".")
    return f"-{number} s" if count < 0 else f"{number} s"


def _invalid(time: object) -> PeerglassError:
    return PeerglassError(
        f'invalid duration `{time}`: write "30 s", "250 ms", a number of seconds or a timedelta'
    )


def _counted(count: int, noun: str) -> str:
    """Formats a count with its noun: "1 peer", "2 peers"."""
    return f"{count:,} {noun}{'s' * (count != 1)}"
