"""Why a test failed. Verdicts and advice depend on the `Cause`, and never on the wording."""

from __future__ import annotations

from enum import StrEnum, auto
from typing import NamedTuple


class Cause(StrEnum):
    """The kind of a failure."""

    OTHER = auto()
    TIMED_OUT = auto()
    OVERWORKED = auto()
    """The test exceeded its number of handler calls."""
    STATE_LIMIT = auto()
    INCOMPLETE_SEARCH = auto()
    UNCOPYABLE_STATE = auto()
    BARE_TEST = auto()
    """The test failed at an `assert` without a message."""
    BARE_INVARIANT = auto()
    """An invariant did so."""
    BARE_SEARCH = auto()
    """An invariant did so in a search whose result is the test's message."""

    @property
    def is_bare(self) -> bool:
        return self in (Cause.BARE_TEST, Cause.BARE_INVARIANT, Cause.BARE_SEARCH)


class Failure(NamedTuple):
    """An explanation with its cause."""

    says: str
    cause: Cause = Cause.OTHER
    origin: str = ""
    """The type and the place of the test's exception, if there is one."""

    @property
    def key(self) -> str:
        """A text that equal failures share."""
        return self.origin or self.says.partition("\n")[0]
