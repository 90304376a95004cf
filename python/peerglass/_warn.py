"""Warnings that point at the user's own line, however deep in the package they arise."""

from __future__ import annotations

import inspect
import warnings
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

_PASSED = ("peerglass", "functools", "contextlib")
"""The packages whose frames are skipped. `cached_property` and `contextmanager` add frames."""

_is_silenced = ContextVar("is_silenced", default=False)


def warn(text: str | None) -> None:
    """Issues `text`, if there is one, as a `UserWarning`."""
    if not text or _is_silenced.get():
        return
    frame, level = inspect.currentframe(), 1
    while frame and str(frame.f_globals.get("__name__")).partition(".")[0] in _PASSED:
        frame, level = frame.f_back, level + 1
    warnings.warn(text, stacklevel=level)


@contextmanager
def silenced() -> Iterator[None]:
    """Turns `warn` off. Unlike `warnings.catch_warnings`, it affects only this thread."""
    token = _is_silenced.set(True)
    try:
        yield
    finally:
        _is_silenced.reset(token)
