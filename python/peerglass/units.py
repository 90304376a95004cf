"""Parsing and formatting of durations."""

from __future__ import annotations

import re

from peerglass._native import PeerglassError

UNITS = {
    "ns": 1,
    "us": 10**3,
    "µs": 10**3,
    "ms": 10**6,
    "s": 10**9,
    "min": 60 * 10**9,
    "h": 3600 * 10**9,
}


def nanoseconds(time: str | float) -> int:
    """Converts `"1.5 s"`, `"250 ms"` or a number of seconds to nanoseconds.

    >>> nanoseconds("1.5 s"), nanoseconds(2)
    (1500000000, 2000000000)
    """
    if isinstance(time, int | float):
        return round(time * 10**9)
    found = re.fullmatch(r"\s*([0-9]+(?:\.[0-9]+)?)\s*([a-zµ]+)\s*", time)
    if not found or found[2] not in UNITS:
        raise PeerglassError(f"invalid duration `{time}`: write 30 s, 250 ms or 1.5 min")
    return round(float(found[1]) * UNITS[found[2]])


def seconds(time: str | float) -> float:
    """Converts `"250 ms"` to seconds. A number is kept as it is, so that it stays exact."""
    return nanoseconds(time) / 10**9 if isinstance(time, str) else float(time)


def as_text(time: str | float) -> str:
    """Returns a duration in the syntax of scenario files. A number means seconds."""
    return time if isinstance(time, str) else f"{nanoseconds(time)} ns"
