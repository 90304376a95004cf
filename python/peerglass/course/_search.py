"""The ways to look for a violation: model checking, random runs, many seeds, one written run."""

from __future__ import annotations

import inspect
import textwrap
import warnings
from collections.abc import Callable, Mapping, Sequence
from dataclasses import KW_ONLY, InitVar, dataclass, replace
from functools import partial
from typing import Any, TypeVar
from weakref import WeakKeyDictionary

from peerglass._native import PeerglassError
from peerglass._outcome import UnrestWarning, Violation
from peerglass._scenario.arguments import NOT_CHECKED
from peerglass._scenario.resolved import resolve
from peerglass.course import _coverage, _statements
from peerglass.course._build import Build, build, roles
from peerglass.course._report import WIDTH, Report, cut_short
from peerglass.found import Found, IncompleteSearchWarning
from peerglass.protocol import InvariantViolated, World
from peerglass.replay import Replay
from peerglass.run import Run
from peerglass.scenario import KINDS, Scenario

SCENARIOS: WeakKeyDictionary[Run, Scenario] = WeakKeyDictionary()
"""The scenario of each simulated run, for a view that draws what no record states."""


@dataclass(frozen=True)
class Check:
    """Model-checks a small scenario. The options are those of `Scenario.check`.

    `max_faults` is 0 by default, and is kept in the field `surprises`, its older name.
    """

    scenario: Build
    _: KW_ONLY
    surprises: int = 0
    kinds: Sequence[str] = KINDS
    states: int = 200_000
    view: Callable[[Run], Replay] = Run.replay
    """Presents the counterexample."""
    max_faults: InitVar[int | None] = None

    def __post_init__(self, max_faults: int | None) -> None:
        if max_faults is not None:
            object.__setattr__(self, "surprises", max_faults)

    def _search(self, changes: Mapping[str, Any]) -> Report:
        search, rest = with_options(self, changes)
        scenario = build(self.scenario, rest)
        with warnings.catch_warnings():
            # The report lists the gaps.
            warnings.simplefilter("ignore", IncompleteSearchWarning)
            found = scenario.check(search.surprises, kinds=search.kinds, states=search.states)
        covered = _coverage.of_check(scenario, found, search.surprises)
        return replace(_report(scenario, found, covered), _view=self.view)


@dataclass(frozen=True)
class Explore:
    """Calls `Scenario.hunt` with `seeds` consecutive seeds, for `runs` random runs each.

    `kinds` are the faults that the protocol is meant to survive. A scenario that takes `seed` can
    choose its size and its asks by it.
    """

    scenario: Build
    _: KW_ONLY
    kinds: Sequence[str] = ()
    max_faults: int = 8
    runs: int = 50
    seeds: int = 1
    first_seed: int = 1

    def within(self, options: Mapping[str, Any]) -> Explore:
        """Takes the model checker's options only as limits, to stay within the fault model."""
        budgets = [options.get(name) for name in ("max_faults", "surprises")]
        return replace(
            self,
            kinds=[kind for kind in self.kinds if kind in options.get("kinds", self.kinds)],
            max_faults=min([self.max_faults, *(it for it in budgets if it is not None)]),
        )

    def _search(self, changes: Mapping[str, Any]) -> Report:
        search, rest = with_options(self, changes)
        hunts: list[tuple[Scenario, Found]] = []
        for seed in _seeds(search.seeds, self.first_seed):
            scenario = build(self.scenario, rest | {"seed": seed})
            found = self._hunt(scenario, seed, self.max_faults)
            if found and found.broken is None and not found.gaps:
                # In every run a peer has crashed before its last ask, so progress is untested.
                found = self._hunt(scenario, seed, 0)
            hunts.append((scenario, found))
            if found:  # also after a gap: runs that never end are slow
                break
        return _report(*hunts[-1], _coverage.of_hunts(hunts, self.max_faults, self.first_seed))

    def _hunt(self, scenario: Scenario, seed: int, max_faults: int) -> Found:
        # A lesson may share the scenario with a simulation, but a hunt chooses its own faults.
        hunted = resolve(scenario).without(*NOT_CHECKED).source
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", IncompleteSearchWarning)
            return hunted.hunt(
                seed=seed, runs=self.runs, kinds=self.kinds, max_faults=max_faults, progress=False
            )


def unreturned(run: Run) -> str | None:
    """Counts the operations that have not returned, except those at peers that crashed."""
    calls = run.history
    stuck = sum(call.end is None for call in calls) - len(cut_short(run, calls))
    return f"{stuck} of {len(calls)} requests never returned" if stuck else None


@dataclass(frozen=True)
class _Simulated:
    scenario: Build
    _: KW_ONLY
    play: Callable[[Scenario], Run] = Scenario.simulate
    """Runs the scenario, whose `seed` is set. It may intercept messages, or step and inject."""
    after: Sequence[Callable[[Run], object]] = ()
    """Invariants of a whole run. They assert, or return whether they hold."""
    view: Callable[[Run], Replay] = Run.replay
    """Presents the run: the part to replay, its captions and its picture."""
    stall: Callable[[Run], str | None] = unreturned
    """Says how a run with operations has failed to make progress, which leaves it undecided."""

    def _simulate(self, scenario: Scenario, has_operations: bool | None = None) -> Report:
        with warnings.catch_warnings(record=True) as caught:
            warnings.simplefilter("always", UnrestWarning)
            violation, parts, view = None, None, self.view
            try:
                # A report always reads the records, so computing them later would gain nothing.
                options = {"_eager": True} if self.play is Scenario.simulate else {}
                run = self.play(scenario, **options)
            except InvariantViolated as broken:
                run, violation, parts = broken.run, str(broken), broken._violation
        SCENARIOS[run] = scenario
        for invariant in self.after:
            if violation is None and (complaint := _complaint(invariant, run)) is not None:
                parts = Violation.of_function(invariant.__name__, complaint)
                violation = parts.text
                view = partial(self._marked, scenario, invariant.__name__, complaint)
        gaps = []
        for it in caught:
            if isinstance(it.message, UnrestWarning):
                gaps.append(f"the `at_rest` invariants {it.message.why}")
            else:
                warnings.warn_explicit(it.message, it.category, it.filename, it.lineno)
        has_operations = self._has_operations() if has_operations is None else has_operations
        # The requests of a workload are in `order`, but are no commands and have no history.
        has_history = run._outcome.order and run._outcome.commands
        calls = run.history if violation is None and has_operations and has_history else []
        if calls and (stall := self.stall(run)):
            gaps.append(f"{stall}, and a protocol that does nothing is always safe")
        covered = _coverage.of_simulations([scenario], run.header["seed"])
        return Report(
            title=scenario.title,
            invariants=_invariants(scenario, self.after),
            covered=str(covered),
            pending=tuple(call for call in calls if call.end is None),
            violation=violation,
            gaps=tuple(gaps),
            run=run,
            _view=view,
            _violation=parts,
            _coverage=covered,
        )

    def _has_operations(self) -> bool:
        """The course's asks are operations. Others are only if the original calls `cx.done`."""
        classes = [base for role in roles(self.scenario()) for base in role.__mro__]
        methods = [it for base in classes for it in vars(base).values() if inspect.isfunction(it)]
        return any(
            it.__module__.startswith("peerglass.course.") or "done" in it.__code__.co_names
            for it in methods
        )

    def _marked(self, scenario: Scenario, name: str, complaint: str, run: Run) -> Replay:
        """Repeats the run with an invariant that fails at its end, so that the records show why."""
        end = run.summary["seconds"]

        def invariant(world: World) -> None:
            assert world.now < end, complaint

        invariant.__name__ = name
        try:
            self.play(scenario.but(invariants=[invariant]))
        except InvariantViolated as broken:
            run = broken.run
        return self.view(run)


@dataclass(frozen=True)
class Script(_Simulated):
    """Simulates one run, whose order is written into the scenario or into `play`."""

    def _search(self, changes: Mapping[str, Any]) -> Report:
        return self._simulate(build(self.scenario, changes))


@dataclass(frozen=True, kw_only=True)
class Hunt(_Simulated):
    """Simulates the seeds from 1 to `seeds`, until one violates an invariant."""

    seeds: int = 20

    def _search(self, changes: Mapping[str, Any]) -> Report:
        search, rest = with_options(self, changes)
        if "seed" in rest:
            return self._simulate(build(self.scenario, rest))
        scenarios: list[Scenario] = []
        shown, has_operations = None, self._has_operations()
        for seed in _seeds(search.seeds):
            # A scenario that takes `seed` can draw its own faults and asks.
            scenarios.append(build(self.scenario, rest | {"seed": seed}))
            report = self._simulate(scenarios[-1], has_operations)
            if report.violation is not None:
                return report
            if shown is None or not shown.gaps:
                shown = replace(report, gaps=tuple(f"seed {seed}: {gap}" for gap in report.gaps))
        assert shown is not None
        covered = _coverage.of_simulations(scenarios)
        return replace(shown, covered=str(covered), _coverage=covered)


Search = Check | Explore | Hunt | Script
S = TypeVar("S", bound=Search)

OPTIONS: dict[type, tuple[str, ...]] = {
    Check: ("max_faults", "surprises", "kinds", "states"),
    Explore: ("seeds",),
    Hunt: ("seeds",),
}
"""The changes that set a search's own fields."""


def with_options(search: S, changes: Mapping[str, Any]) -> tuple[S, dict[str, Any]]:
    """Returns the search with its options among `changes`, and the other changes."""
    rest = dict(changes)
    # In the order of the changes, so that the caller's fault budget overrides a bug's by any name.
    for key in changes:
        if key in OPTIONS.get(type(search), ()):
            search = replace(search, **{key: rest.pop(key)})
    return search, rest


def _seeds(count: int, first: int = 1) -> range:
    if count < 1:
        raise PeerglassError(f"`seeds` is {count}: pass at least 1")
    return range(first, first + count)


def _report(scenario: Scenario, found: Found, covered: _coverage.Coverage) -> Report:
    report = Report(
        title=scenario.title,
        invariants=_invariants(scenario),
        covered=str(covered),
        found=found,
        _coverage=covered,
    )
    if found.broken is not None:
        violation = _counterexample(found, str(found.broken))
        if parts := found._finding().violation:
            parts = parts._replace(text=violation, brief=_counterexample(found, parts.brief))
        return replace(report, violation=violation, run=found.run, _violation=parts)
    return replace(report, gaps=found.gaps or (("no run comes to rest",) if found else ()))


def _counterexample(found: Found, violation: str) -> str:
    lines = [*violation.splitlines(), *found._finding().lines]
    if found.cycle is not None:
        lines.append(f"The events from {found.cycle + 1} on repeat for ever.")
    return "\n".join(textwrap.fill(line, WIDTH, subsequent_indent=" " * 9) for line in lines)


def _complaint(invariant: Callable[[Run], object], run: Run) -> str | None:
    try:
        result = invariant(run)
    except AssertionError as error:
        return str(error)
    return None if result is None or result else f"it returned {result}"


def _invariants(
    scenario: Scenario, after: Sequence[Callable[[Run], object]] = ()
) -> dict[str, str]:
    """Returns the first paragraph of each invariant's docstring, by its name."""
    invariants = _statements.built_in(scenario)
    for invariant in (*resolve(scenario).all_invariants, *after):
        summary = (inspect.getdoc(invariant) or "").partition("\n\n")[0]
        invariants[invariant.__name__] = " ".join(summary.split())
    return invariants
