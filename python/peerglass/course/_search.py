"""The three ways to look for a violation: model checking, many seeds, and one written run."""

from __future__ import annotations

import inspect
import textwrap
import warnings
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, replace
from functools import partial
from typing import Any

from peerglass import _native
from peerglass._native import PeerglassError
from peerglass.course._report import WIDTH, Report
from peerglass.found import Found, IncompleteSearchWarning, in_lines
from peerglass.protocol import LawBroken, World
from peerglass.replay import Replay
from peerglass.run import Run
from peerglass.scenario import KINDS, Scenario

Build = Callable[..., Scenario]
"""A function that returns a scenario. Its parameters, which all have defaults, are for students."""


def build(scenario: Build, changes: Mapping[str, Any]) -> Scenario:
    """Calls `scenario` with the changes that it takes, and gives the rest to `Scenario.but`.

    A table, such as `parameters` or `network`, is merged with the scenario's own, except `classes`.
    """
    if not __debug__:
        raise PeerglassError("cannot check invariants, which are assertions: run Python without -O")
    if changes.get("peers") == 0:
        raise PeerglassError("`peers` is 0, which would check nothing: pass at least 1")
    own = inspect.signature(scenario).parameters
    built = scenario(**{key: value for key, value in changes.items() if key in own})
    # The seed is also the run's own. Dotted keys come last, or a table would overwrite them.
    keys = [key for key in changes if key == "seed" or key not in own]
    rest = {key: changes[key] for key in sorted(keys, key=lambda key: "." in key)}
    for key, table in built._keys.items():
        if key != "classes" and isinstance(table, dict) and isinstance(rest.get(key), dict):
            rest[key] = table | rest[key]
    strict = ["builtin_laws"] if built.protocol is None else ["every_event", "simulate_at_rest"]
    built = built.but({key: True for key in strict if key not in built._keys} | rest)
    if rest.keys() - {"seed", "protocol"}:
        _refuse_unknown(built, rest, own)
    return built


def _refuse_unknown(scenario: Scenario, keys: Iterable[str], own: Iterable[str]) -> None:
    """The engine would name only its own keys, in a file that the student has never seen."""
    try:
        _native.check_scenario(*scenario._for_engine())
    except PeerglassError as why:
        for key in keys:
            if f"unknown field `{key}`" in str(why):
                raise PeerglassError(
                    f"cannot change `{key}`: pass {''.join(f'`{it}`, ' for it in own)}a key of a "
                    "scenario, or attributes of the protocol's class as `parameters={…}`"
                ) from None


@dataclass(frozen=True)
class Check:
    """Model-checks a small scenario. The options are those of `Scenario.check`."""

    scenario: Build
    _: KW_ONLY
    surprises: int = 0
    kinds: Sequence[str] = KINDS
    states: int = 200_000

    def _search(self, changes: Mapping[str, Any]) -> Report:
        rest = dict(changes)
        options = {
            key: rest.pop(key, getattr(self, key)) for key in ("surprises", "kinds", "states")
        }
        scenario = build(self.scenario, rest)
        with warnings.catch_warnings():
            # The report lists the gaps.
            warnings.simplefilter("ignore", IncompleteSearchWarning)
            found = scenario.check(**options)
        size = f"{scenario['peers']} peers, {found.states:,} states"
        report = Report(title=scenario.title, invariants=_invariants(scenario), covered="")
        if found.broken is not None:
            covered = f"the shortest counterexample of the model checker ({size})"
            return replace(
                report,
                covered=covered,
                violation=_counterexample(found),
                run=found.run,
                found=found,
            )
        gaps = found.gaps or (("no run comes to rest",) if found else ())
        kinds = ", ".join(found._answer["kinds"]) or "none"
        covered = f"{found.covered} of one scenario ({size}; kinds of surprises: {kinds})"
        return replace(
            report, covered=f"{covered}, assuming: {found.assumed}", gaps=gaps, found=found
        )


@dataclass(frozen=True)
class _Simulated:
    scenario: Build
    _: KW_ONLY
    play: Callable[[Scenario], Run] = Scenario.simulate
    """Runs the scenario, whose `seed` is set. It may intercept messages, or step and inject."""
    after: Sequence[Callable[[Run], object]] = ()
    """Invariants of a whole run. They assert, or return whether they hold."""
    view: Callable[[Run], Replay] = Run.replay
    """Chooses the part of a large run to replay."""

    def _simulate(self, scenario: Scenario) -> Report:
        with warnings.catch_warnings(record=True) as caught:
            warnings.filterwarnings("always", _UNREST)
            violation, view = None, self.view
            try:
                run = self.play(scenario)
            except LawBroken as broken:
                run, violation = broken.run, str(broken)
        for law in self.after:
            if violation is None and (complaint := _complaint(law, run)) is not None:
                violation = f"the law `{law.__name__}` is broken: {complaint}"
                view = partial(self._marked, scenario, law.__name__, complaint)
        gaps = [str(it.message) for it in caught if str(it.message).startswith(_UNREST)]
        for it in caught:
            if str(it.message) not in gaps:
                warnings.warn_explicit(it.message, it.category, it.filename, it.lineno)
        return Report(
            title=scenario.title,
            invariants=_invariants(scenario, self.after),
            covered=f"one simulation ({scenario['peers']} peers, seed {run.header['seed']})",
            violation=violation,
            gaps=tuple(gaps),
            run=run,
            _view=view,
        )

    def _marked(self, scenario: Scenario, name: str, complaint: str, run: Run) -> Replay:
        """Repeats the run with a law that fails at its end, so that the records show why."""
        end = run.summary["seconds"]

        def law(world: World) -> None:
            assert world.now < end, complaint

        law.__name__ = name
        try:
            self.play(scenario.but(laws=[law]))
        except LawBroken as broken:
            run = broken.run
        return self.view(run)


_UNREST = "the `at_rest` laws were not evaluated"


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
        rest = dict(changes)
        count = rest.pop("seeds", self.seeds)
        if "seed" in rest:
            return self._simulate(build(self.scenario, rest))
        gaps: list[str] = []
        report = None
        for seed in range(1, count + 1):
            # A scenario that takes `seed` can draw its own faults and asks.
            report = self._simulate(build(self.scenario, rest | {"seed": seed}))
            if report.violation is not None:
                return report
            gaps += [f"seed {seed}: {gap}" for gap in report.gaps]
        if report is None:
            raise PeerglassError(f"`seeds` is {count}: pass at least 1")
        return replace(report, covered=f"the simulations of seeds 1 to {count}", gaps=tuple(gaps))


Search = Check | Hunt | Script


def _counterexample(found: Found) -> str:
    lines = [*str(found.broken).splitlines(), *in_lines(found.path)]
    if found.cycle is not None:
        lines.append(f"The events from {found.cycle + 1} on repeat for ever.")
    return "\n".join(textwrap.fill(line, WIDTH, subsequent_indent=" " * 9) for line in lines)


def _complaint(law: Callable[[Run], object], run: Run) -> str | None:
    try:
        result = law(run)
    except AssertionError as error:
        return str(error)
    return None if result is None or result else f"it returned {result}"


def _invariants(
    scenario: Scenario, after: Sequence[Callable[[Run], object]] = ()
) -> dict[str, str]:
    """Returns the first paragraph of each invariant's docstring, by its name."""
    invariants = scenario._builtin_laws()
    for law in (*scenario._laws, *scenario._at_rest, *after):
        summary = (inspect.getdoc(law) or "").partition("\n\n")[0]
        invariants[law.__name__] = " ".join(summary.split())
    return invariants
