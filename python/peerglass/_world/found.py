"""The result of hunting a world's test, and the file of its counterexample."""

from __future__ import annotations

import json
import math
import traceback
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from peerglass import _search
from peerglass._drawing import saving
from peerglass._native import PeerglassError
from peerglass._search.counterexample import parsed, reading
from peerglass._search.result import Finding, Result, Verdict
from peerglass._world.failures import is_of_stopped_peer
from peerglass._world.faults import Fault, Injector, Point
from peerglass._world.frames import Signature, signature
from peerglass.replay import Replay
from peerglass.units import _counted

if TYPE_CHECKING:
    from peerglass.world import World

FORMAT, VERSION = "peerglass-world-counterexample", 1


class Plan(NamedTuple):
    """All that determines a run of a test."""

    seed: int
    transports: Mapping[str, float]
    faults: list[Fault]


@dataclass
class Outcome:
    plan: Plan
    """It has only the faults that were injected."""
    world: World
    injector: Injector
    error: BaseException | None

    @property
    def failure(self) -> Signature | None:
        """What shrinking keeps of the exception."""
        return None if self.error is None else signature(self.error)

    def finding(self) -> Finding:
        path = [
            {"time": time, "kind": it.kind, "targets": it.targets, "lasting": it.lasting}
            for it, time, _ in self.injector.injected
        ]
        assert self.error is not None
        return Finding(_summary(self.error), self.error, path=path, example=self)

    @property
    def places(self) -> set[str]:
        """Where the user's code has waited. Unlike times, these seldom depend on a random id."""
        lines = (it for it in self.injector.points if it.function)
        return {f"line {it.number} of {it.function}" if it.number else it.function for it in lines}


class WorldFound:
    """The result of `World.hunt` or `World.recheck`. `assert not found` is a test.

    It is true if the test has failed (`broken`), or if the search is incomplete (`gaps`).
    """

    def __init__(self, result: Result) -> None:
        self._result, finding = result, result.finding
        self.error: BaseException | None = finding and finding.raised
        """The exception that has failed the test, with its traceback."""
        self.broken: str | None = finding and finding.says
        """That exception in words, or `None` if every run has passed."""
        self.seed: int | None = finding and finding.example.plan.seed
        """The seed of the failing world."""
        self.path: list[dict[str, Any]] = finding.path if finding else []
        """The faults of the failing run, each with its `time`, `kind`, `targets` and `lasting`."""
        self.runs: int = result.runs
        """The number of runs, without those of shrinking."""
        self.faults: dict[str, int] = dict(result.injected)
        """How many faults of each chosen kind the search has injected, in all of its runs."""
        self.gaps: tuple[str, ...] = tuple(result.gaps)
        """Why the result cannot be relied on, one sentence per reason."""

    def __bool__(self) -> bool:
        return self._result.verdict is not Verdict.PASSED

    def __setstate__(self, state: dict[str, Any]) -> None:
        # The pickles of 0.1.4 have no result, and no failure.
        vars(self).update({"_result": Result(_search.Request("hunt"), gaps=state["gaps"])} | state)

    def __str__(self) -> str:
        faults = ", ".join(f"{count:,} {kind}" for kind, count in self.faults.items()) or "none"
        covered = f"{_counted(self.runs, 'run')} (faults injected: {faults})"
        if self.broken:
            lines = [*self._story(), f"     covered  {covered}"]
        else:
            lines = [f"no failure found in {covered}", "other runs may still fail"]
        excused = self._result.excused
        lines += [f"excused: a handler raises {it}, even without faults" for it in excused]
        return "\n".join([*lines, *(f"the search is incomplete: {gap}" for gap in self.gaps)])

    __repr__ = __str__

    def replay(self) -> Replay:
        """Returns the animated replay of the failing run."""
        return self._require_failure().world.replay()

    def save(self, path: str | Path) -> Path:
        """Writes the counterexample as JSON, for `World.recheck`, and returns the path."""
        plan = self._require_failure().plan
        faults = [vars(it) | {"at": it.at._asdict()} for it in plan.faults]
        head = {"format": FORMAT, "version": VERSION, "story": self._story()}
        saved = head | plan._asdict() | {"faults": faults}
        return saving.write(path, json.dumps(saved, indent=1) + "\n")

    def _story(self) -> list[str]:
        failed = self._require_failure()
        lines = [f"the test fails: {self.broken}"]
        for number, (fault, time, where) in enumerate(failed.injector.injected, 1):
            lines.append(f"{number:3}  at {time:.3f} s, when {where}: {fault}")
        if failed.failure and failed.failure.line:
            lines.append(f"     raised   {failed.failure.line}")
        lines.append(f"     seed     {self.seed}")
        if is_of_stopped_peer(self.error) and any(it["kind"] == "crash" for it in self.path):
            lines.append("     hint     if the test uses that peer, leave it out of `may_crash`")
        return lines

    def _require_failure(self) -> Outcome:
        if self._result.finding is None:
            raise PeerglassError("there is no counterexample: no run has failed")
        return self._result.finding.example


def _summary(error: BaseException) -> str:
    text = "".join(traceback.format_exception_only(error)).strip()
    if isinstance(error, BaseExceptionGroup):
        text += "".join(f"\n{_summary(it)}" for it in error.exceptions)
    return text


def plan_of(counterexample: WorldFound | str | Path) -> Plan:
    """Returns the plan of a result, or of a file that `WorldFound.save` has written."""
    if isinstance(counterexample, WorldFound):
        return counterexample._require_failure().plan
    with reading(counterexample, "`save`") as text:
        return _parse(parsed(text, FORMAT, VERSION))


def _parse(saved: dict[str, Any]) -> Plan:
    match saved:
        case {"seed": int(seed), "transports": dict(transports), "faults": list(faults)}:
            if 0 <= seed < 2**64 and all(map(_is_time, transports.values())):
                return Plan(seed, transports, [_parse_fault(it) for it in faults])
    raise ValueError("its `seed`, `transports` or `faults` are missing or damaged")


def _parse_fault(saved: Any) -> Fault:
    match saved:
        case {
            "kind": str(kind),
            "at": {"peer": None | str() as peer, "function": str(function)} as at,
            "lasting": lasting,
            "targets": [_, *_] as targets,
        } if (
            kind in _search.FAULTS
            and (type(at.get("step")), type(at.get("is_after"))) == (int, bool)
            and _is_time(lasting)
            and _is_time(delay := saved.get("delay", 0))
            and all(isinstance(it, str) for it in targets)
        ):
            point = Point(peer, function, at["step"], at["is_after"])
            return Fault(kind, point, lasting, tuple(targets), delay)
    raise ValueError("one of its `faults` is damaged")


def _is_time(value: object) -> bool:
    return isinstance(value, int | float) and 0 <= value < math.inf
