"""Recognises a `random.seed` that the user meant for a run, whose own seed replaces it.

The call itself cannot be seen without patching `random` for the whole process. Its result can:
seeding leaves a pattern in the Mersenne Twister's state, which the first draw destroys. So a seed
from which the user has drawn a graph or data is never reported.
"""

from __future__ import annotations

import os
import random
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, NamedTuple

_WORDS = 624

seeders: list[object] = []
"""The runs, hunts and graders in progress. A seed that is found inside one may be its own."""


@contextmanager
def unreported() -> Iterator[None]:
    """A context in which the package chooses the seeds."""
    seeders.append(seeder := object())
    try:
        yield
    finally:
        seeders.remove(seeder)


class Position(NamedTuple):
    """Enough of a Mersenne Twister's state to tell whether it has changed."""

    words_used: int
    first: int
    second: int

    def is_users_seed(self) -> bool:
        """Returns whether the user has seeded the RNG, and has drawn nothing since."""
        if seeders or self.words_used != _WORDS or self == _at_start:
            return False
        # `random` seeds with MT19937's `init_by_array`, and NumPy a number with `init_genrand`.
        follower = (1812433253 * (self.first ^ self.first >> 30) + 1) % 2**32
        return self.first == 2**31 or self.second == follower


def position(state: Any) -> Position:
    """Reads a state of `random` or of `numpy.random`. All of another algorithm look alike."""
    if isinstance(state, tuple):
        return Position(state[1][-1], *state[1][:2])
    if state["bit_generator"] != "MT19937":
        return Position(0, 0, 0)
    return Position(state["state"]["pos"], *state["state"]["key"][:2].tolist())


_at_start = position(random.getstate())
"""Python itself seeds `random` as a process starts, and again after a fork."""


def _note_fork() -> None:
    global _at_start
    _at_start = position(random.getstate())


if sys.platform != "win32" and hasattr(os, "register_at_fork"):  # A browser has no fork.
    os.register_at_fork(after_in_child=_note_fork)
