"""Hunts by simulation, if a run needs both the simulator and Python code.

That is so for a `Kademlia` or `Discovery` class, whose commands come from workloads, and for
Python invariants on a built-in protocol. The faults are those that `peerglass hunt` draws. Unlike
that command, it shrinks only the faults: the user's invariants may rely on each peer and operation.
"""

from __future__ import annotations

import json
import tomllib
import warnings
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from peerglass import _native, _raised
from peerglass._invariant_probes import name_of, resetting
from peerglass.protocol import LawBroken
from peerglass.run import Run

if TYPE_CHECKING:
    from peerglass._search import Request
    from peerglass.scenario import Scenario

Table = Any
"""A fault as a table of a scenario file."""

_UNDECIDED_PART = 10
"""It is a gap if `at_rest` has no verdict in one of this many runs, as in the other hunt."""

_SAMPLED = "a violation of a Python invariant lasts until the next of its 21 evaluations"


def hunt(scenario: Scenario, request: Request) -> dict[str, Any]:
    """Returns what `Found` reads. The first run has only the scenario's own faults."""
    # What the other hunts check without being told.
    keys = {"simulate_at_rest": True} if scenario._at_rest else {}
    if scenario.protocol is None:
        keys["builtin_laws"] = True
    elif scenario._laws and "every_event" not in scenario._keys:
        keys["every_event"] = True
    scenario = scenario.but(keys)
    invariants = (*scenario._laws, *scenario._at_rest)
    with resetting(invariants) as reset:
        runs = _Runs(scenario, reset)
        found = runs.search(request)
    names = [*map(name_of, invariants), *scenario._builtin_laws()]
    answer = {"runs": runs.count, "invariants": names, "case": None, "gaps": []}
    answer["rested"] = bool(scenario._at_rest) and runs.undecided.total() < runs.count
    if scenario._laws and not scenario._keys.get("every_event"):
        answer["assumed"] = f"{_native.assumptions(request)}; {_SAMPLED}"
    if found is None:
        return answer | {"gaps": runs.gaps()}
    lines = [f"     seed     {found.seed}", *fault_lines(found.faults)]
    if not isinstance(found.error, LawBroken):
        error = _raised.after(found.error, lines)
        error.add_note("to raise it again, `simulate` needs these faults too")
        raise error
    case = scenario._for_one_run(found.faults).but(seed=found.seed)
    but = "".join(f"but({key}=True)." for key in keys)
    return answer | {
        "says": str(found.error),
        "case": _as_text(case, keys),
        "file": None if scenario.protocol else scenario._file,
        "path": found.faults,
        "lines": lines,
        "again": f"{but}simulate({found.seed}, faults=found.path)",
        "simulate": lambda: recorded(case),
    }


def fault_lines(faults: Sequence[Table]) -> list[str]:
    """Formats the faults of a case for its report."""
    return [f"     fault    {json.dumps(it)}" for it in faults]


def recorded(case: Scenario) -> Run:
    """Returns the records of a case, up to its violation."""
    with resetting((*case._laws, *case._at_rest)) as reset:
        reset()
        try:
            return case.simulate(progress=False)
        except LawBroken as broken:
            return broken.run


def _as_text(case: Scenario, added: dict[str, bool]) -> str:
    """Returns a scenario file. As that cannot name a class, it then has only the hunt's keys."""
    if case.protocol is None:
        return case.to_toml()
    keys = tomllib.loads(case.to_toml())
    drawn = {key: value for key, value in keys.items() if key in ("seed", "fault")}
    flags = "".join(f"{key} = true\n" for key in added)
    return flags + _native.scenario_to_toml(json.dumps(drawn))


@dataclass
class _Failure:
    seed: int
    faults: list[Table]
    error: Exception


class _Runs:
    """The runs of one hunt."""

    def __init__(self, scenario: Scenario, reset: Callable[[], None]) -> None:
        self._scenario, self._reset = scenario, reset
        self.count = 0
        self.undecided = Counter[str]()
        """Why `at_rest` had no verdict."""

    def search(self, request: Request) -> _Failure | None:
        seed = request.seed or 0
        self.count = 1
        # Only this run warns, because the others would warn of faults that the user has not chosen.
        if failure := self._run(seed, []):
            return failure
        with warnings.catch_warnings(action="ignore", category=UserWarning):
            while request.go_on(self.count):
                seed = (seed + 1) % 2**64
                self.count += 1
                drawn = _native.draw_faults(*self._scenario._for_engine(seed), request, seed)
                if failure := self._run(seed, tomllib.loads(drawn).get("fault", [])):
                    return self._shrink(failure)
        return None

    def gaps(self) -> list[str]:
        if _UNDECIDED_PART * (count := self.undecided.total()) < self.count:
            return []
        ((why, _),) = self.undecided.most_common(1)
        return [f"in {count} of {self.count} runs, the `at_rest` invariants {why}"]

    def _shrink(self, failure: _Failure) -> _Failure:
        """Removes faults until the failure needs each."""
        for index in range(len(failure.faults)):
            fewer = self._run(failure.seed, failure.faults[:index] + failure.faults[index + 1 :])
            if fewer and type(fewer.error) is type(failure.error):
                return self._shrink(fewer)
        # The failing run comes last, so that its `Findings` stay.
        return self._run(failure.seed, failure.faults) or failure

    def _run(self, seed: int, faults: list[Table]) -> _Failure | None:
        self._reset()
        try:
            run = self._scenario.simulate(seed, faults=faults, capture="off", progress=False)
        except Exception as error:
            return _Failure(seed, faults, error)
        if why := run._outcome.unrest:
            self.undecided[why] += 1
        return None
