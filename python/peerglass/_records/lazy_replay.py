"""A replay whose pictures come from the log of a run, and whose tables from its records."""

from __future__ import annotations

from collections.abc import Callable
from functools import cached_property

from peerglass import _native


class LazyReplay:
    """Computes the records only when a caller needs their numbers or the protocols' state."""

    def __init__(self, logged: _native.LoggedReplay, build: Callable[[], _native.Replay]) -> None:
        self.logged, self._build = logged, build

    @cached_property
    def recorded(self) -> _native.Replay:
        return self._build()


def recorded(replay: _native.Replay | LazyReplay) -> _native.Replay:
    """Returns the replay with all its tables."""
    return replay.recorded if isinstance(replay, LazyReplay) else replay
