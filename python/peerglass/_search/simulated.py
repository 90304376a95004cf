"""Hunts by simulation, if a run needs both the simulator and Python code.

That is so for a `Kademlia` or `Discovery` class, whose commands come from workloads, and for
Python invariants on a built-in protocol. `crates/lab/src/hunt/external.rs` chooses the runs.
A counterexample is a scenario, which `recheck` simulates again.
"""

from __future__ import annotations

import json
import logging
import math
import tomllib
import warnings
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from time import monotonic
from typing import Any, NamedTuple

from peerglass import _native
from peerglass._scenario.resolved import Resolved
from peerglass._search import Request, probes
from peerglass._search.case import Case, as_text
from peerglass._search.invariants import Watch, resetting
from peerglass._search.result import UNREPEATABLE, Finding, Result, summary
from peerglass.protocol import InvariantViolated
from peerglass.run import Run

Table = Any
"""A fault as a table of a scenario file."""

_RECHECKED_SEEDS = 10
"""A changed protocol draws other random numbers, so the saved seed alone may miss its bug."""
_LEAST_RUN_SECONDS = 1.0
"""The time that a run gets even if the whole hunt has less."""
_SLOW_RUN_SECONDS = 5.0
"""A run that takes longer is logged. A warning would fail a strict test on a slow machine."""
_RUNS_PER_REPETITION = 6
"""A hunt that passes repeats a run if that adds at most one in this many."""
_LOG = logging.getLogger("peerglass.hunt")
_SAMPLED = "a violation of a Python invariant lasts until the next of its 21 evaluations"


def hunt(scenario: Resolved, request: Request) -> Result:
    """Simulates random faults. The first run has only the scenario's own faults."""
    keys = _implied_keys(scenario)
    but = "".join(f"but({key}=True)." for key in keys)
    scenario, seed = scenario.but(keys), request.seed or 0
    watch = Watch((), classes := [scenario.protocol] if scenario.protocol else [])
    with resetting(scenario.all_invariants) as reset, probes.system_inputs(classes) as inputs:
        runs = _Runs(scenario, request, reset, lambda *run: but + as_call(*run), watch)
        # Only this run warns, because the others would warn of faults that the user has not chosen.
        runs.fails(seed, [])
        with warnings.catch_warnings(action="ignore", category=UserWarning):
            if not runs.failure:
                _native.hunt_by_simulation(*scenario.for_engine(seed), request, runs.fails)
            result = runs.result()
    # As in a simulation, a global is allowed. But earlier runs may have caused a violation with it.
    left = probes.outside_inputs(watch.old, classes) if result.finding else []
    result.add_gaps([*sorted(inputs), *left])
    result.again = runs.failure and f"{but}simulate({runs.failure.seed}, faults=found.path)"
    return result


def recheck(case: Resolved, request: Request) -> Result:
    """Simulates `case`, and then its faults under further seeds."""
    faults, case = case.keys.get("fault", []), case.but(_implied_keys(case), faults=())
    quietly = warnings.catch_warnings(action="ignore", category=UserWarning)
    with resetting(case.all_invariants) as reset, quietly:
        runs = _Runs(case, request, reset, lambda *run: "`recheck`", Watch(()))
        while runs.count < _RECHECKED_SEEDS and not runs.failure:
            runs.fails((case.keys["seed"] + runs.count) % 2**64, faults)
        result = runs.result()
    others = f", and {runs.count - 1} with other seeds" if runs.count > 1 else ""
    result.bounds = f"the run of the counterexample{others}"
    return result


def as_call(seed: int, faults: Sequence[Table]) -> str:
    """Returns the call that repeats a simulation with these further faults."""
    return f"simulate(seed={seed}, faults={[*faults]})" if faults else f"simulate(seed={seed})"


def _implied_keys(scenario: Resolved) -> dict[str, bool]:
    """Returns the keys for what the other searches check without being told."""
    keys = {"simulate_at_rest": True} if scenario.at_rest else {}
    if scenario.protocol is None:
        keys["builtin_laws"] = True
    elif scenario.invariants and "every_event" not in scenario.keys:
        keys["every_event"] = True
    return keys


def fault_lines(faults: Sequence[Table]) -> list[str]:
    """Formats the faults of a case for its report."""
    return [f"     fault    {json.dumps(it)}" for it in faults]


def recorded(case: Resolved) -> Run:
    """Returns the records of a case, up to its violation."""
    with resetting(case.all_invariants):
        try:
            return case.but(_implied_keys(case)).source.simulate(progress=False)
        except InvariantViolated as broken:
            return broken.run


class _Trial(NamedTuple):
    seed: int
    faults: list[Table]
    error: Exception | None = None
    summary: Mapping[str, Any] = {}


class _Stop(Exception):
    """Ends a run at its time limit or, with a cause, because the user's `progress` has raised."""


@dataclass
class _Runs:
    """The runs of one search. `_again` gives the call that repeats one."""

    _scenario: Resolved
    _request: Request
    _reset: Callable[[], None]
    _again: Callable[[int, list[Table]], str]
    _handlers: Watch
    count: int = 0
    failure: _Trial | None = None
    _sample: list[_Trial] = field(default_factory=list[_Trial])
    """The first run, the tenth, the hundredth and so on."""
    _has_logged: bool = False
    _undecided: dict[int, str] = field(default_factory=dict)
    """Why `at_rest` had no verdict, by seed."""
    _overdue: int | None = None
    """The seed of the run that the time limit has ended."""

    def fails(self, seed: int, faults: list[Table] | str) -> bool:
        """Makes a run, whose faults may be TOML. After a failure, only one of its type counts."""
        tables = tomllib.loads(faults).get("fault", []) if isinstance(faults, str) else faults
        self.count += not self.failure
        seconds = math.inf if self.failure else max(self._request.seconds, _LEAST_RUN_SECONDS)
        trial = self._run(seed, tables, seconds)
        if trial.summary and not self.failure and self.count >= 10 ** len(self._sample):
            self._sample.append(trial)
        if trial.error and type(trial.error) is type((self.failure or trial).error):
            self.failure = trial
        return self.failure is trial

    def result(self) -> Result:
        scenario, found, difference = self._scenario, self.failure, self._difference()
        result = Result(self._request, runs=self.count, is_simulated=True)
        result.invariants = [*scenario.builtin_invariants()]
        ended = self.count - (self._overdue is not None)
        result.rested = bool(scenario.at_rest) and len(self._undecided) < ended
        if scenario.protocol and scenario.invariants and not scenario.keys.get("every_event"):
            result.assumed = f"{_native.assumptions(self._request)}; {_SAMPLED}"
        if not (found and found.error) or difference:
            result.add_gaps([UNREPEATABLE.format(difference)] if difference else [], undecided=True)
            result.add_gaps(self._gaps())
            return result
        case = scenario.with_faults(found.faults).but(seed=found.seed)
        is_violation = isinstance(found.error, InvariantViolated)
        result.finding = Finding(
            str(found.error) if is_violation else summary(found.error),
            raised=None if is_violation else found.error,
            violation=getattr(found.error, "_violation", None) if is_violation else None,
            path=found.faults,
            lines=[f"     seed     {found.seed}", *fault_lines(found.faults)],
            example=Case(as_text(case), None if case.protocol else case.file, None),
            run=lambda: recorded(case),
        )
        return result

    def _gaps(self) -> Iterator[str]:
        for why, _ in Counter(self._undecided.values()).most_common(1):
            yield f"in {len(self._undecided)} of {self.count} runs, the `at_rest` invariants {why}"
        if self._overdue is not None:
            late = f"the run with seed {self._overdue} has not ended within the time limit"
            yield f"{late}: raise `seconds`"

    def _difference(self) -> str | None:
        """Repeats the sample, and the failing run. That is last, so that its `Findings` stay."""
        found = self.failure
        for run in self._sample[: 1 if found else self.count // _RUNS_PER_REPETITION]:
            again = self._run(run.seed, run.faults)
            keys = [key for key, it in run.summary.items() if it != again.summary.get(key)]
            if again.error or (keys and not found):
                how = "fails" if again.error else f"has another `{keys[0]}` in its summary"
                return f"the run with seed {run.seed} passes, and {how} when it is repeated"
        if not (found and found.error):
            return None
        with self._handlers.isolate(with_handlers=True):
            recurs = self.fails(found.seed, found.faults)
        once = f"the run with seed {found.seed} fails only once ({summary(found.error)})"
        return None if recurs else once

    def _run(self, seed: int, faults: list[Table], seconds: float = math.inf) -> _Trial:
        self._reset()
        progress = partial(self._on_progress, seed, monotonic(), seconds)
        again = self._again(seed, faults)
        try:
            run = self._scenario.source.simulate(
                seed, faults=faults, capture="off", progress=progress, _again=again
            )
        except _Stop as stop:
            if stop.__cause__:
                raise stop.__cause__ from None
            self._overdue = seed
            return _Trial(seed, faults)
        except Exception as error:
            return _Trial(seed, faults, error)
        if why := run._outcome.unrest:
            self._undecided[seed] = why
        return _Trial(seed, faults, None, run._summary)

    def _on_progress(self, seed: int, start: float, seconds: float, share: float) -> None:
        """Keeps the hunt's progress moving during a run, and ends that run after `seconds`."""
        elapsed = monotonic() - start
        if elapsed > min(seconds, _SLOW_RUN_SECONDS) and not self._has_logged:
            self._has_logged = True
            slow = f"the run with seed {seed} has taken {elapsed:.0f} s for {share:.0%} of its time"
            _LOG.warning("%s; %s", slow, _remedy_for_slow_runs(self._scenario))
        if elapsed > seconds:
            raise _Stop
        try:
            self._request.go_on(self.count - 1)
        except Exception as error:
            raise _Stop from error


def _remedy_for_slow_runs(scenario: Resolved) -> str:
    if not (scenario.protocol and scenario.invariants and scenario.keys.get("every_event")):
        return "for more runs, use fewer peers or a shorter `duration`"
    return (
        "each event copies all states for the invariants, also those of the peers that a "
        "`byzantine` attack adds: give the scenario `every_event=False`"
    )
