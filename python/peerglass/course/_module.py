"""A module of the course: its lesson, demonstrations and bugs."""

from __future__ import annotations

import difflib
import textwrap
import warnings
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from dataclasses import KW_ONLY, dataclass, replace
from functools import partial
from typing import Any, TypeVar

from peerglass import pictures
from peerglass._native import PeerglassError
from peerglass._search import probes
from peerglass.course._build import build, roles
from peerglass.course._plan import demo_of, plan
from peerglass.course._report import Figure, Report, combined, fill
from peerglass.course._sandbox import without_script
from peerglass.course._search import Explore, Search, _Simulated, with_options
from peerglass.course._sockets import cluster
from peerglass.course._violation import captioned
from peerglass.node import Node
from peerglass.replay import Replay
from peerglass.run import Run
from peerglass.scenario import Scenario

_SKIPPED = "random runs were skipped after an undecided search: pass `states` to include them"


@dataclass(frozen=True, kw_only=True)
class Demo(_Simulated):
    """A simulation of a correct protocol. Its name is that of the function `scenario`."""

    figures: Callable[[Scenario, Run], Iterable[Figure]] | None = None
    """Measures the run, or further runs of the scenario."""
    check: Search | None = None
    """The first search of `Module.check`, which by default simulates the demonstration."""
    finding: Callable[[Run], str | None] | None = None
    """States a result that the invariants allow, such as a stale read. It opens the report."""

    @property
    def name(self) -> str:
        """The name on the command line."""
        return self.scenario.__name__.replace("_", "-")


@dataclass(frozen=True)
class Bug:
    """A classic mistake: `change` plants it in the correct scenario of `search`, which finds it."""

    name: str
    summary: str
    _: KW_ONLY
    change: Mapping[str, Any]
    search: Search


@dataclass(frozen=True, repr=False)
class Module:
    """One topic of the course. Printing it shows the lesson.

    The methods take `changes` as keywords: the parameters of the scenario's function, such as
    `peers=5`, and any key of `Scenario.but`, such as `seed=2`, `faults=[pg.loss(0.1)]`,
    `parameters={…}` or `protocol=MyClass`. The first demonstration and bug are the defaults.
    """

    number: int
    """Its place in the course and in the playground's index."""
    name: str
    """Its name on the command line, and that of its page."""
    _: KW_ONLY
    title: str
    paper: str
    """The sources, which are shown with the title."""
    lesson: str
    """The text. Indented paragraphs keep their layout."""
    demos: Sequence[Demo]
    views_draw: bool = True
    """Whether a demonstration's `view` adds drawings. If none does, live controls answer sooner."""
    bugs: Sequence[Bug]
    searches: Sequence[Search] = ()
    """Further searches of `check`, for mistakes that no bug of the module plants."""
    cover: str | None = None
    """The demonstration that the module's web pages open on, if it is not the first."""

    def scenario(self, demo: str | None = None, /, **changes: Any) -> Scenario:
        """Returns the scenario of a demonstration, to step through or to use in an experiment."""
        return build(self._demo(demo).scenario, changes)

    def bug_scenario(self, bug: str | None = None, /, **changes: Any) -> Scenario:
        """Returns the scenario in which a bug is searched for, with the bug planted."""
        chosen = self._choose("bug", self.bugs, bug)
        search, rest = with_options(chosen.search, {**chosen.change, **changes})
        return build(search.scenario, rest)

    def sandbox(
        self, demo: str | None = None, /, *, bug: str | None = None, **changes: Any
    ) -> Scenario:
        """Returns the scenario of a demonstration or a `bug`, without scripted faults or an end.

        Its requests still happen. It is for `Scenario.start`: `simulate` needs a `duration`.
        """
        make = self.scenario if bug is None else self.bug_scenario
        return without_script(make((demo if bug is None else bug) or None, **changes), changes)

    def run(self, demo: str | None = None, /, **changes: Any) -> Report:
        """Simulates a demonstration, checks its invariants and measures its figures."""
        chosen, scenario = self._demo(demo), self.scenario(demo, **changes)
        report = chosen._simulate(scenario)
        if report.run is None or report.verdict != "held":
            return report
        try:
            figures = tuple(chosen.figures(scenario, report.run)) if chosen.figures else ()
            finding = chosen.finding(report.run) if chosen.finding else None
            return replace(report, figures=figures, _finding=finding)
        except (ArithmeticError, AttributeError, LookupError, TypeError, ValueError) as why:
            if not changes:
                raise
            # A student's class or scenario may lack what a figure reads. The verdict stands.
            warnings.warn(f"cannot measure the figures with these changes: {why!r}", stacklevel=2)
            return report

    def check(self, demo: str | None = None, /, **changes: Any) -> Report:
        """Runs the module's searches for a demonstration's protocol, until one finds a violation.

        They include the search of each of its bugs. The default is the first demonstration to which
        `changes` apply. These may also set `max_faults`, `kinds`, `states` and `seeds`.
        """
        steps = plan(self, None if demo is None else self._demo(demo), changes)
        first, own = steps[0]
        protocols = roles(build(first.scenario, with_options(first, own)[1]))
        shared = probes.shared_state(protocols)
        reports: list[Report] = []
        has_skipped = False
        with probes.system_inputs(protocols) as read:
            for search, own in steps:
                # A gap often means endless messages, and then one random run can take a minute.
                may_be_endless = "states" not in changes and any(it.gaps for it in reports)
                if may_be_endless and isinstance(search, Explore):
                    has_skipped = True
                    continue
                reports.append(search._search(own))
                if reports[-1].violation is not None:
                    break
        report = combined(reports) if reports[-1].violation is None else reports[-1]
        if has_skipped and report.violation is None:
            report = replace(report, gaps=(*report.gaps, _SKIPPED))
        # Simulations do not notice such inputs, and they may be the cause of a violation.
        inputs = probes.outside_inputs(shared, protocols) + sorted(read) if protocols else []
        new = [gap for gap in inputs if not any(gap in known for known in report.gaps)]
        return replace(report, gaps=(*report.gaps, *new))

    def run_bug(self, bug: str | None = None, /, *, fixed: bool = False, **changes: Any) -> Report:
        """Plants a bug and searches for it. With `fixed`, the same search runs without the bug."""
        chosen = self._choose("bug", self.bugs, bug)
        report = chosen.search._search(changes if fixed else {**chosen.change, **changes})
        if fixed:
            return replace(report, title=f"Without the bug `{chosen.name}`")
        if report.violation is None:
            missed = "the bug does not show in these runs; it may need more peers, faults or seeds"
            report = replace(report, gaps=(*report.gaps, missed))
        title = f"The bug `{chosen.name}`: {chosen.summary}"
        return replace(report, title=title, _view=partial(_with_cause, report._view, chosen))

    def nodes(
        self, demo: str | None = None, /, **changes: Any
    ) -> AbstractAsyncContextManager[list[Node]]:
        """Runs the peers of a demonstration on loopback sockets, within an `async with` block.

        They have its classes and parameters, but not its asks, faults or invariants.
        """
        return cluster(self.scenario(demo, **changes))

    def _shown(self, demo: str | None, bug: str | None) -> Demo:
        """Returns a demonstration, or the one whose picture and system model suit `bug`."""
        if bug is None:
            return self._demo(demo or None)
        return demo_of(self, self._choose("bug", self.bugs, bug or None).search)

    def _demo(self, name: str | None) -> Demo:
        if isinstance(name, type):
            advice = f"pass it as `protocol={name.__name__}`"
            raise PeerglassError(f"a class is not a demonstration: {advice}")
        return self._choose("demonstration", self.demos, name)

    def _choose(self, kind: str, options: Sequence[Named], name: str | None) -> Named:
        for option in options:
            if name is None or option.name == str(name).replace("_", "-"):
                return option
        names = [option.name for option in options]
        near = difflib.get_close_matches(str(name), names, 1)
        hint = f"did you mean `{near[0]}`?" if near else f"choose from {', '.join(names)}"
        raise PeerglassError(f"`{self.name}` has no {kind} {name!r}: {hint}")

    def _for_demo(self, name: str | None) -> Module:
        """Returns the module without the paragraphs that are about other demonstrations.

        `None` stands for a run that is no demonstration, such as that of a bug.
        """

        def is_relevant(paragraph: str) -> bool:
            named = [demo.name for demo in self.demos if f"`{demo.name}`" in paragraph]
            if paragraph.endswith("?"):
                return not named or name in named
            # A paragraph that names only later demonstrations introduces them to every reader.
            return name in (None, *named) or self.demos[0].name not in named

        first, *others = self.lesson.strip().split("\n\n")
        return replace(self, lesson="\n\n".join([first, *filter(is_relevant, others)]))

    def __str__(self) -> str:
        paragraphs = self.lesson.strip().split("\n\n")
        # Indented paragraphs are tables or drawings.
        text = [it if it.startswith(" ") else fill(" ".join(it.split())) for it in paragraphs]
        return "\n\n".join([f"{self.number}. {self.title}\n{fill(self.paper)}", *text])

    def __repr__(self) -> str:
        return f"<Module {self.number}, {self.name}: {self.title}>"

    def _repr_html_(self) -> str:
        return f"<pre>{pictures.escape(str(self))}</pre>"


def _with_cause(view: Callable[[Run], Replay], bug: Bug, run: Run) -> Replay:
    """Names the bug in a caption at the violation, where the replay opens."""
    replay = view(run)
    captions = {row["start"]: row["text"] for row in replay._rows("captions").dicts()}
    cause = textwrap.shorten(f"The bug: {bug.summary}.", 200)
    return replay.presented(captions=captioned(replay, captions, cause))


Named = TypeVar("Named", Demo, Bug)
