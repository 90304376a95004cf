"""Points, lessons and seeds for the tests of assignments."""

from __future__ import annotations

import hashlib
import os
from collections.abc import Callable, Iterator
from typing import NamedTuple, TypeVar

T = TypeVar("T", bound=Callable[..., None])

TIMES = "PEERGLASS_SEEDS_TIMES"
"""The variable that multiplies the number of seeds, to expose thresholds met by chance."""


class Marks(NamedTuple):
    """A test's points and lesson."""

    points: float
    lesson: str


def points(worth: float, lesson: str) -> Callable[[T], T]:
    """Sets a test's points, and the hint for a student who fails it.

    The body of a hidden test is never shown.
    """

    def marked(test: T) -> T:
        test.__peerglass_marks__ = Marks(worth, lesson)  # pyright: ignore[reportFunctionMemberAccess]
        return test

    return marked


def marks_of(test: object) -> Marks:
    """Returns the marks set by `points`. The default is one point."""
    marks: Marks = getattr(test, "__peerglass_marks__", Marks(1, ""))
    return marks


def times() -> int:
    """Returns the multiplier of the number of seeds, which is 1 for students."""
    return int(os.environ.get(TIMES, "1"))


def seeds(count: int) -> Iterator[int]:
    """Yields `count` seeds. They are the same for every student, so scores are reproducible."""
    yield from range(1, 1 + count * times())


STUDENT = "PEERGLASS_STUDENT"
"""The variable in which the grader passes the student's ID."""

ACCOUNT = "PEERGLASS_ACCOUNT"
"""The variable for names that may be the student's ID, one on each line."""

ids: set[tuple[str, str]] = set()
"""Each ID that `own_seed` was given in this process, with the one that it used."""


def own_seed(task: str, student: str) -> int:
    """Returns a per-student seed, for questions whose answer differs between students.

    If the grader knows the student's ID, that overrides `student`.

    >>> own_seed("ping", "mia@example.org") == own_seed("ping", "mia@example.org ".strip())
    True
    >>> own_seed("ping", "mia@example.org") == own_seed("ping", "tom@example.org")
    False
    """
    given = str(student).strip().lower()
    # `ada.py` says nothing about its author's email address, nor an address about a student number.
    names = os.environ.get(ACCOUNT, "").splitlines()
    known = next((name for name in names if ("@" in name) == ("@" in given)), given)
    who = os.environ.get(STUDENT, known).strip().lower()
    ids.add((given, who))
    digest = hashlib.blake2b(f"{task}\0{who}".encode(), digest_size=4).digest()
    return int.from_bytes(digest)
