"""What a demonstration or a search has shown."""

from __future__ import annotations

import textwrap
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Literal

from peerglass import pictures
from peerglass._native import PeerglassError
from peerglass.found import Found
from peerglass.replay import Replay
from peerglass.run import Run

WIDTH = 100


@dataclass(frozen=True)
class Figure:
    """A measured number beside the published one.

    `formula` is where `published` comes from, such as `2(n-1)`. `tolerance` is the absolute
    difference that sampling explains. With a `relation` other than `=`, `published` is a bound.
    """

    name: str
    measured: float
    published: float
    formula: str = ""
    tolerance: float = field(default=1e-9, kw_only=True)
    relation: Literal["=", "<=", ">="] = field(default="=", kw_only=True)

    @property
    def agrees(self) -> bool:
        """Whether the measurement is within the tolerance of the published number or bound."""
        excess = self.measured - self.published
        return {"=": abs(excess), "<=": excess, ">=": -excess}[self.relation] <= self.tolerance

    def __str__(self) -> str:
        bound = {"=": "", "<=": "at most ", ">=": "at least "}[self.relation]
        formula = f"{self.formula} = " if self.formula else ""
        published = f"{bound}{formula}{_number(self.published)}"
        remark = "" if self.agrees else " (they differ)"
        return f"{self.name}: measured {_number(self.measured)}, published {published}{remark}"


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
    """The counterexample, or else the last simulation. Model checking may leave neither."""
    found: Found | None = None
    """The model checker's result, if it was used."""
    _view: Callable[[Run], Replay] = Run.replay

    @property
    def verdict(self) -> Literal["held", "violated", "undecided"]:
        """`held` means only that no invariant is violated in the `covered` runs."""
        if self.violation is not None:
            return "violated"
        return "undecided" if self.gaps else "held"

    def __bool__(self) -> bool:
        raise TypeError('a Report is neither true nor false: test report.verdict == "held"')

    def replay(self) -> Replay:
        """Returns the animated replay of `run`."""
        if self.run is None:
            raise PeerglassError("there is no run to replay: the search found no counterexample")
        return self._view(self.run)

    def __str__(self) -> str:
        lines = [fill(self.title), "", "Invariants"]
        lines += [fill(f"{name}: {says}", "  ") for name, says in self.invariants.items()]
        if self.figures:
            lines += ["", "Figures", *(fill(str(figure), "  ") for figure in self.figures)]
        if self.violation is not None:
            lines += ["", fill(f"VIOLATED in {self.covered}:"), self.violation]
        elif self.gaps:
            lines += ["", fill(f"UNDECIDED after {self.covered}:")]
            lines += [fill(gap, "  ") for gap in self.gaps]
        else:
            lines += ["", fill(f"The invariants held in {self.covered}.")]
        return "\n".join(lines)

    __repr__ = __str__

    def _repr_html_(self) -> str:
        text = f"<pre>{pictures.escape(str(self))}</pre>"
        return text if self.run is None else text + self.replay()._repr_html_()


def fill(text: str, indent: str = "") -> str:
    """Wraps one paragraph for a terminal. An indented one is an item, whose later lines hang."""
    return textwrap.fill(
        text, WIDTH, initial_indent=indent, subsequent_indent=indent * 2, break_on_hyphens=False
    )
