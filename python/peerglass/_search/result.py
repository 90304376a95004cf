"""The result of every search, and the one rule that gives its verdict."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, fields, replace
from enum import Enum
from typing import Any

from peerglass._outcome import Violation
from peerglass._search import Request
from peerglass.run import Run

UNREPEATABLE = (
    "a run does not repeat on fresh peers ({}): take ids, random numbers and the time from `cx`, "
    "and keep nothing in globals, files or threads"
)


class Verdict(Enum):
    PASSED = "passed"
    INCOMPLETE = "incomplete"
    """The invariants have held, but the search has skipped runs or reached a bound."""
    UNDECIDED = "undecided"
    """An invariant was not evaluated, or its result cannot be trusted."""
    REACHED = "reached"
    VIOLATED = "violated"
    RAISED = "raised"


@dataclass
class Finding:
    """A run that violates an invariant, reaches the goal, or raises an exception."""

    says: str
    raised: BaseException | None = None
    remedy: str | None = None
    reached: bool = False
    invariant: str | None = None
    violation: Violation | None = None
    """The parts of `says`, if the engine has them."""
    path: list[dict[str, Any]] = field(default_factory=list)
    lines: Sequence[str] = ()
    """The events or faults of `path` as text."""
    example: Any = None
    """What `save` writes and `recheck` repeats."""
    run: Run | Callable[[], Run] | None = None
    surprises: int = 0
    shortest: bool = True
    cycle: int | None = None
    stall: int | None = None
    global_events: Sequence[tuple[int, Mapping[str, Any]]] = ()

    def __getstate__(self) -> dict[str, Any]:
        return vars(self) | {"run": None}  # Its records are temporary files.

    def __deepcopy__(self, _: object) -> Finding:
        return replace(self)


@dataclass
class Result:
    """What a search has tried and found. The engines in Rust use the same names as keys."""

    request: Request
    finding: Finding | None = None
    gaps: Sequence[str] = ()
    probed: Sequence[str] = ()
    """The gaps from the engine's probes, which also hold if the search starts over."""
    is_undecided: bool = False
    has_rest_invariants: bool = False
    rested: bool = False
    invariants: Sequence[str] = ()
    assumed: str = ""
    again: str | None = None
    """The call that finds the same on every machine."""
    runs: int = 0
    needed_runs: int = 0
    states: int = 0
    calls: int | None = None
    injected: Mapping[str, int] = field(default_factory=dict)
    bounds: str | None = None
    covered: int | None = None
    """The number of faults up to which all runs were searched, or some if they were `sampled`."""
    sampled: bool = False
    complete: bool = False
    at_state_limit: bool = False
    skipped: Sequence[int] = ()
    cuts: Sequence[str] = ()
    late_cuts: Sequence[str] = ()
    long_runs: tuple[int, int, int, str | None] = (0, 0, 0, None)
    excused: Sequence[str] = ()
    """What the handlers of a `World` raise even without faults."""
    is_simulated: bool = False
    replays: bool = False
    difference: str | None = None
    """What fresh peers have done otherwise, and the `suspect` invariant if only that differs."""
    suspect: str | None = None
    is_nondeterministic: bool = False
    all_runs_passed: bool = False
    """Whether the search has found nothing, not even a run that fresh peers have refuted."""
    interrupt: BaseException | None = None

    @classmethod
    def of(cls, request: Request, answer: Mapping[str, Any]) -> Result:
        """Converts the answer of an engine in Rust."""
        finding = Finding(**_members(Finding, answer)) if "says" in answer else None
        result = cls(**_members(cls, {**answer, "request": request, "finding": finding}))
        result.has_rest_invariants = answer.get("has_rest_laws", False)  # in the pickles of 0.1.4
        return result

    @property
    def verdict(self) -> Verdict:
        if self.finding and self.finding.raised is not None:
            return Verdict.RAISED
        if self.finding:
            return Verdict.REACHED if self.finding.reached else Verdict.VIOLATED
        if self.is_undecided or self.lacks_rest:
            return Verdict.UNDECIDED
        return Verdict.INCOMPLETE if self.gaps else Verdict.PASSED

    @property
    def lacks_rest(self) -> bool:
        return self.has_rest_invariants and not self.rested and not self.finding

    def add_gaps(self, gaps: Iterable[str], *, undecided: bool = False) -> None:
        """Adds gaps that can hide a run of any length, or even leave an invariant `undecided`."""
        for gap in gaps:
            self.gaps = [*dict.fromkeys([*self.gaps, gap])]
            self.sampled, self.is_undecided = True, self.is_undecided or undecided


def summary(error: BaseException) -> str:
    return f"{type(error).__name__}: {error}"


def add_note(error: BaseException, note: str) -> None:
    """Does what `error.add_note` does, even if `error` is a frozen dataclass."""
    vars(error).setdefault("__notes__", []).append(note)


def _members(of: Any, answer: Mapping[str, Any]) -> dict[str, Any]:
    return {it.name: answer[it.name] for it in fields(of) if it.name in answer}
