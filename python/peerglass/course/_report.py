"""What a demonstration or a search has shown."""

from __future__ import annotations

import textwrap
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Literal

from peerglass import _guesses, pictures
from peerglass._native import PeerglassError
from peerglass._outcome import Call, Violation
from peerglass.course._coverage import Coverage
from peerglass.course._violation import stalled_since
from peerglass.found import Found
from peerglass.replay import Replay
from peerglass.run import Run

WIDTH = 100
_LISTED = 8
"""The most pending operations that a report prints."""

_AUTHORITIES = {
    "published": "the paper gives",
    "derived": "theory gives",
    "fitted": "a fitted formula gives",
    "expected": "the lesson expects",
}
"""How a report introduces the reference value of each kind of figure."""


@dataclass(frozen=True)
class Figure:
    """A measured number beside a reference value, `published`, whose `kind` says what it is.

    `formula` gives the reference value, such as `2(n-1)`, and `source` says where it is from.
    `tolerance` is the absolute difference that sampling explains. With a `relation` other than `=`,
    the reference value is a bound. If both values are `bool`, they are printed as yes or no.
    """

    name: str
    measured: float
    published: float
    formula: str = ""
    tolerance: float = field(default=1e-9, kw_only=True)
    relation: Literal["=", "<=", ">="] = field(default="=", kw_only=True)
    kind: Literal["published", "derived", "fitted", "expected"] = field(
        default="published", kw_only=True
    )
    source: str = field(default="", kw_only=True)

    @property
    def agrees(self) -> bool:
        """Whether the measurement is within the tolerance of the reference value or bound."""
        excess = self.measured - self.published
        return {"=": abs(excess), "<=": excess, ">=": -excess}[self.relation] <= self.tolerance

    def __str__(self) -> str:
        authority, source = _AUTHORITIES[self.kind], f" [{self.source}]" if self.source else ""
        if isinstance(self.measured, bool) and isinstance(self.published, bool):
            answer, reference = ("yes" if it else "no" for it in (self.measured, self.published))
            remark = f"as {authority}" if self.agrees else f"but {authority} {reference}"
            return f"{self.name}: {answer}, {remark}{source}"
        measured, published = _number(self.measured), _number(self.published)
        bound = {"=": "", "<=": "at most ", ">=": "at least "}[self.relation]
        formula = f"{self.formula} = " if self.formula else ""
        remark = "" if self.agrees else " (they differ)"
        if self.agrees and self.relation == "=" and measured != published:
            remark = " (within the tolerance)"
        reference = f"{authority} {bound}{formula}{published}"
        return f"{self.name}: measured {measured}; {reference}{remark}{source}"


def _number(value: float) -> str:
    return f"{value:,.0f}" if abs(value) >= 1000 else f"{value:.4g}"


@dataclass(frozen=True, kw_only=True, repr=False)
class Report:
    """The result of `Module.run`, `check` or `run_bug`. A notebook displays it with its replay."""

    title: str
    invariants: Mapping[str, str]
    """What each checked invariant states, by its name."""
    covered: str
    """The runs that the verdict is about. It says nothing about any other."""
    violation: str | None = None
    """Which invariant is violated, and how."""
    gaps: tuple[str, ...] = ()
    """Why the absence of a violation shows less than was asked."""
    figures: tuple[Figure, ...] = ()
    run: Run | None = None
    """The counterexample, or else a simulation: the first with a gap, or the last of a search."""
    pending: tuple[Call, ...] = ()
    """The operations of a simulation without a violation that had not returned by its end."""
    found: Found | None = None
    """The result of `Scenario.check` or `hunt`, if the search was one of them."""
    _view: Callable[[Run], Replay] = Run.replay
    _parts: tuple[str, ...] = ()
    _finding: str | None = None
    _violation: Violation | None = None
    _coverage: Coverage | None = None

    @property
    def verdict(self) -> Literal["held", "violated", "undecided"]:
        """`held` means only that no invariant is violated in the `covered` runs."""
        if self.violation is not None:
            return "violated"
        return "undecided" if self.gaps else "held"

    def __bool__(self) -> bool:
        raise TypeError('a Report is neither true nor false: test report.verdict == "held"')

    if not TYPE_CHECKING:  # Type checkers would accept every attribute.
        __getattr__ = _guesses.explains_attributes("Report")

    def replay(self) -> Replay:
        """Returns the animated replay of `run`."""
        if self.run is None:
            raise PeerglassError("there is no run to replay: the search found no counterexample")
        return self._view(self.run)

    def __str__(self) -> str:
        invariants = [f"{name}: {says}" for name, says in self.invariants.items()]
        lists = {
            "Invariants that were checked": invariants,
            "Measurements": [*map(str, self.figures)],
            "Requests that never returned": self._unanswered(),
        }
        lines = [fill(self.title), "", *self._result()]
        for heading, items in lists.items():
            lines += ["", heading, *(fill(item, "  ") for item in items)] if items else []
        return "\n".join(lines)

    def _unanswered(self) -> list[str]:
        listed = self.pending[:_LISTED]
        crashed = cut_short(self.run, listed) if listed and self.run is not None else ()
        lines = [
            f"{call.peer} got the request `{written(call.call)}` at {call.start:g} s"
            + (", and then crashed" if call.ask in crashed else "")
            for call in listed
        ]
        return lines + [f"and {len(self.pending) - _LISTED} more"] * (len(self.pending) > _LISTED)

    def _result(self) -> list[str]:
        covered = self.covered
        if self._coverage and str(self._coverage) == covered:
            covered = self._coverage.below(self.title)
        if self.violation is not None:
            notes = [fill(f"Note: {note}") for note in (*_stall(self.run), *self.gaps)]
            result = fill(f"Result: an invariant is VIOLATED in {covered}:")
            parts = self._violation
            # `dataclasses.replace` can have given the report another text.
            text = parts.brief if parts and parts.text == self.violation else self.violation
            return [result, text, *notes]
        start = "Result: UNDECIDED after" if self.gaps else "Result: the invariants held in"
        lines = []
        if self._finding is not None:
            lines, start = [fill(f"Result: {self._finding}"), ""], "The invariants below held in"
        if self._parts:
            lines += [start, *(fill(f"- {part}", "  ") for part in self._parts)]
        else:
            lines += [fill(f"{start} {covered}{'' if self.gaps else '.'}")]
        return lines + ["because"] * bool(self.gaps) + [fill(gap, "  ") for gap in self.gaps]

    __repr__ = __str__

    def _repr_html_(self) -> str:
        text = f"<pre>{pictures.escape(str(self))}</pre>"
        return text if self.run is None else text + self.replay()._repr_html_()

    def _repr_svg_(self) -> str | None:
        return None if self.run is None else self.replay()._repr_svg_()


def cut_short(run: Run, calls: Iterable[Call]) -> set[int]:
    """Returns the asks of those pending calls whose peer has crashed since they began."""
    crashes = [(row["peer"], int(row["t_ns"]) / 1e9) for row in run.rows("kind == down")]
    return {
        call.ask
        for call in calls
        if call.end is None and any(peer == call.peer and at >= call.start for peer, at in crashes)
    }


def written(command: object) -> str:
    """Returns a command as the player writes it: `put(x, 1)` for `("put", "x", 1)`."""
    match command:
        case (str(name), *arguments):
            return f"{name}({', '.join(map(str, arguments))})"
        case _:
            return str(command)


def _stall(run: Run | None) -> list[str]:
    """Returns a note that dates a deadlock, whose violation has only the time of the check."""
    try:
        since = None if run is None else stalled_since(run.replay())
    except PeerglassError:  # the run is too large to replay
        return []
    return [] if since is None else [f"nothing has happened since {since:g} s."]


def combined(reports: Sequence[Report]) -> Report:
    """Merges the reports of searches without a violation. The first with a gap supplies the run."""
    if len(reports) == 1:
        return reports[0]
    shown = next((report for report in reports if report.gaps), replace(reports[0], pending=()))
    first, *others = dict.fromkeys(report.title for report in reports)
    more = "1 more scenario" if len(others) == 1 else f"{len(others)} more scenarios"
    return replace(
        shown,
        title=f"{first}, and {more}" if others else first,
        invariants={name: says for it in reports for name, says in it.invariants.items()},
        covered="; ".join(report.covered for report in reports),
        gaps=tuple(f'"{it.title}": {gap}' for it in reports for gap in it.gaps),
        _parts=tuple(report.covered for report in reports),
    )


def fill(text: str, indent: str = "") -> str:
    """Wraps one paragraph for a terminal. An indented one is an item, whose later lines hang."""
    return textwrap.fill(
        text, WIDTH, initial_indent=indent, subsequent_indent=indent * 2, break_on_hyphens=False
    )
