"""Runs a world's test under random seeds and faults, and shrinks the first run that fails.

The search makes chains of runs. Each begins with a new seed and no fault, and each further run adds
one fault at a point that the previous run has passed. Later faults thus also hit the recovery from
earlier ones. Crashes go round the lines at which tasks wait, however often each of them runs.
A chain ends with a run in which one peer crashes while it is idle.
"""

from __future__ import annotations

import inspect
import itertools
import math
import sys
import traceback
import warnings
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, field, replace
from random import Random
from time import monotonic
from typing import TYPE_CHECKING

from peerglass._interrupt import DeferredInterrupt
from peerglass._native import PeerglassError
from peerglass._scenario import unused_seed
from peerglass._search import Request
from peerglass._search.result import Result
from peerglass._world.checks import (
    UNFINISHED,
    awaiting_assertions,
    finish,
    is_asserting,
    noting_ignored,
)
from peerglass._world.faults import PARTITIONS, Fault, Injector, Line, Point
from peerglass._world.found import Outcome, Plan
from peerglass._world.frames import Signature
from peerglass._world.inputs import WorldWarning
from peerglass.progress import Progress

if TYPE_CHECKING:
    from peerglass.world import World

Test = Callable[["World"], object]

_LENGTHS = (1 / 30_000, 1 / 3000, 1 / 300, 1 / 30, 1 / 10, 1 / 2, 1)
"""The durations of faults, as fractions of the longest."""

_IDLE_LENGTHS = (1 / 300, 1 / 30, 1 / 10)
"""The same for the time before an idle peer crashes, and for its outage."""

_DATE = "2025-01-01"
"""All runs begin then, so that a failure also recurs on another day."""

_CONTROL_SEEDS = range(20)
"""The runs without faults that must lack a handler's exception before faults count as its cause."""

_MAX_SHRINKING_RUNS = 200
"""The limit for each of the two phases of shrinking."""

_MAX_REPETITIONS = 10
"""How often a passing run must differ in the same way. With a `uuid`, it would soon vary."""

_NO_FAULT = (
    "no fault was injected: a hunt needs two runs and a test that runs the world, a crash needs a "
    "peer from `world.start`, and a partition needs two peers"
)
_UNREPEATED = (
    "the same seed and faults gave another {}: the test keeps state between runs, or reads an "
    "input that the world does not simulate"
)
_MISFIT = "no run could inject all faults of the counterexample: hunt this test again"


@dataclass
class Search:
    """The runs of one test."""

    new_world: type[World]
    test: Test
    rng: Random
    max_runs: float = math.inf
    seconds: float = math.inf
    progress: Progress | None = None
    _interrupt: DeferredInterrupt = field(default_factory=DeferredInterrupt)
    """An exception inside asyncio could lose the wake-up of a task, which would then never end."""
    _injected: Counter[str] = field(default_factory=Counter)
    _expected: set[Signature] = field(default_factory=set)
    """What handlers have raised in runs without faults."""
    _controls: set[int] = field(default_factory=set)
    """The seeds of those runs."""
    _gaps: set[str] = field(default_factory=set)
    """Those of the runs that have passed, and what no run has achieved so far."""

    def __post_init__(self) -> None:
        try:
            inspect.signature(self.test).bind(None)
        except TypeError as why:
            raise PeerglassError(
                f"cannot call the test with a world alone ({why}): pass a function of the world, "
                "which creates all else that a run needs"
            ) from None

    def hunt(self, transports: Mapping[str, float], choices: Choices) -> Result:
        self._injected.update(dict.fromkeys(choices.kinds, 0))
        if choices.kinds and choices.max_faults:
            self._gaps.add(_NO_FAULT)
        return self._search(self._chains(transports, choices))

    def recheck(self, plan: Plan) -> Result:
        self._injected.update({fault.kind: 0 for fault in plan.faults})
        self._gaps.add(_MISFIT)
        return self._search(self._variations(plan))

    def _search(self, runs: Iterator[Outcome]) -> Result:
        start, sample, passed = monotonic(), list[Outcome](), Counter[bool]()
        result = Result(Request("hunt"), injected=self._injected)
        with self._interrupt:
            for outcome in runs:
                result.runs += 1
                self._injected.update(fault.kind for fault in outcome.plan.faults)
                if outcome.plan.faults:
                    self._gaps.discard(_NO_FAULT)
                if outcome.failure:
                    shrunk = self._shrink(outcome)
                    result.finding, sample = shrunk.finding(), [*sample[:1], shrunk]
                    break
                # The first, the tenth, the hundredth…, among the runs with faults and those without
                passed[has_faults := bool(outcome.plan.faults)] += 1
                sample += [outcome] if math.log10(passed[has_faults]).is_integer() else []
                done = max(result.runs / self.max_runs, (monotonic() - start) / self.seconds)
                if self.progress:
                    self.progress(min(done, 1))
                if done >= 1:
                    break
            repeated = sample if result.finding or result.runs > 1 else []
            doubts = [*itertools.islice(filter(None, map(self._doubt, repeated)), 1)]
        result.add_gaps([*sorted(() if result.finding else self._gaps), *doubts], undecided=True)
        result.excused = sorted(map(str, self._expected))
        return result

    def _chains(self, transports: Mapping[str, float], choices: Choices) -> Iterator[Outcome]:
        seed = 0
        while True:
            first = last = self._run(Plan(seed, transports, []))
            yield first
            choices.check_names(last.world)
            for _ in range(self.rng.randint(1, choices.max_faults) if choices.max_faults else 0):
                if fault := choices.fault(self.rng, last):
                    yield (last := self._run(Plan(seed, transports, [*last.plan.faults, fault])))
            if fault := choices.idle_crash(Random(seed), first):
                yield self._run(Plan(seed, transports, [fault]))
            seed = self.rng.randrange(1, 2**32)

    def _variations(self, plan: Plan) -> Iterator[Outcome]:
        last, tries = self._run(plan), Counter[Line]()
        while True:
            if last.injector.points and len(last.plan.faults) == len(plan.faults):
                self._gaps.discard(_MISFIT)
            yield last
            last = self._run(self._moved(plan, last, tries))

    def _moved(self, plan: Plan, last: Outcome, tries: Counter[Line]) -> Plan:
        """Varies a counterexample, because any change of the code shifts its steps and races."""
        faults = []
        for fault in plan.faults:
            lines = _lines(last, [fault.at.peer])
            near = {it: lines[it] for it in lines if it.function == fault.at.function}
            # Without a line to choose from, the fault stays.
            chosen = self.rng.choice([near, lines, {}] if len(plan.faults) > 1 else [near, lines])
            point = _point(self.rng, chosen, tries)
            faults.append(replace(fault, at=point or fault.at))
        is_same_seed = faults and self.rng.random() < 0.5
        seed = plan.seed if is_same_seed else self.rng.randrange(2**32)
        return Plan(seed, plan.transports, faults)

    def _shrink(self, failed: Outcome) -> Outcome:
        for simpler in (_with_fewer_faults, _with_shorter_faults):
            plans = simpler(failed)
            for _ in range(_MAX_SHRINKING_RUNS):
                if (plan := next(plans, None)) is None:
                    break
                if (outcome := self._run(plan)).failure == failed.failure:
                    failed, plans = outcome, simpler(outcome)
        return failed

    def _doubt(self, run: Outcome) -> str | None:
        """Repeats a run, and returns a gap if it differs, but not by chance."""
        others = set[frozenset[str]]()
        for _ in range(_MAX_REPETITIONS):
            if (again := self._run(run.plan)).failure != run.failure:
                return _UNREPEATED.format("result")
            others.add(places := frozenset(again.places ^ run.places))
            if run.failure or not places or len(others) > 1:
                return None
        return _UNREPEATED.format(f"run (only one of the two reaches {min(others.pop())})")

    def _run(self, plan: Plan) -> Outcome:
        """Runs a plan, and repeats it if it has ended on an exception that needs no fault."""
        while True:
            outcome = self._run_once(plan)
            suspect = outcome.world._runner.loop.failures.unexpected
            if suspect is None or self._needs_faults(suspect, plan):
                return outcome

    def _needs_faults(self, suspect: Signature, plan: Plan) -> bool:
        for seed in (plan.seed, *_CONTROL_SEEDS):
            if suspect not in self._expected and seed not in self._controls:
                self._run_once(Plan(seed, plan.transports, []))
        return suspect not in self._expected

    def _run_once(self, plan: Plan) -> Outcome:
        self._interrupt.check()
        world = self.new_world(plan.seed, transports=plan.transports, date=_DATE)
        injector, error = Injector(world, plan.faults), None
        failures = world._runner.loop.failures
        failures.expected = self._expected if plan.faults else None
        try:
            with (
                unused_seed.unreported(),
                warnings.catch_warnings(action="error", category=WorldWarning),
                world,
            ):
                world._runner.inputs.cover(getattr(self.test, "__globals__", {}))
                # A crash may drop a coroutine that was about to be awaited.
                awaiting = nullcontext() if plan.faults else awaiting_assertions()
                with world._runner.inputs.simulated(), awaiting, noting_ignored(world):
                    finish(world, self.test(world))
                # After a fault, a task that monitors the peers may well be waiting.
                if is_asserting(world, in_helpers=not plan.faults):
                    failures.gaps.add(UNFINISHED)
            world.check()
            self._gaps |= failures.gaps
        except BaseException as why:  # `pytest.fail` raises no `Exception`.
            if _ends_search(why):
                raise
            error = why
        if not plan.faults:
            self._controls.add(plan.seed)
            self._expected |= failures.survived
        plan = plan._replace(faults=[it.fault for it in injector.injected])
        return Outcome(plan, world, injector, error)


@dataclass(frozen=True)
class Choices:
    """The faults that a hunt may inject."""

    kinds: Sequence[str]
    max_faults: int
    max_outage: float
    may_crash: Sequence[str] | None
    _crashes: Counter[Line] = field(default_factory=Counter)

    def check_names(self, world: World) -> None:
        started = [name for name, application in world._applications.items() if application]
        for name in self.may_crash or ():
            if name not in started:
                raise PeerglassError(
                    f"`may_crash` names {name!r}, which has no application: choose from "
                    f"{', '.join(started) or 'the peers of `world.start`'}"
                )

    def fault(self, rng: Random, last: Outcome) -> Fault | None:
        """Returns a random fault for a point of the run, unless the chosen kind has no place."""
        if not self.kinds:
            return None
        # Only for a crash does the exact point matter, so it needs the most tries.
        (kind,) = rng.choices(self.kinds, [4 if it == "crash" else 1 for it in self.kinds])
        lasting = min(float(f"{rng.choice(_LENGTHS) * self.max_outage:.2g}"), self.max_outage)
        peers = list(last.world._applications)
        if kind == "crash":
            point = _point(rng, self._crashable(last), self._crashes)
            return point and Fault(kind, point, lasting, (str(point.peer),))
        if kind not in PARTITIONS:
            targets = [rng.choice(list(last.world._transports))]
        elif len(peers) > 1:
            targets = sorted(rng.sample(peers, rng.randint(1, len(peers) // 2)))
        else:
            return None
        point = _point(rng, last.injector.points, Counter())
        return point and Fault(kind, point, lasting, tuple(targets))

    def idle_crash(self, rng: Random, run: Outcome) -> Fault | None:
        """Returns a crash some time after a step. One at the step also loses the peer's reply."""
        if "crash" not in self.kinds or not self.max_faults:
            return None
        point = _point(rng, self._crashable(run), Counter())
        delay, lasting = (rng.choice(_IDLE_LENGTHS) * self.max_outage for _ in range(2))
        return point and Fault("crash", point, lasting, (str(point.peer),), delay)

    def _crashable(self, run: Outcome) -> dict[Line, list[Point]]:
        return _lines(run, run.world._applications if self.may_crash is None else self.may_crash)


def _ends_search(error: BaseException) -> bool:
    """Returns whether an exception is addressed to the test runner instead of being a finding."""
    pytest = sys.modules.get("pytest")
    outcomes = [pytest.skip, pytest.xfail, pytest.exit] if pytest else []
    # pytest-timeout fires once, so the repetition of a run that hangs would never end.
    modules = (
        frame.f_globals.get("__name__") for frame, _ in traceback.walk_tb(error.__traceback__)
    )
    kinds = (KeyboardInterrupt, *(it.Exception for it in outcomes))
    return isinstance(error, kinds) or "pytest_timeout" in modules


def _lines(run: Outcome, peers: Collection[str | None]) -> dict[Line, list[Point]]:
    """Returns the points that the tasks of these peers have passed."""
    return {line: points for line, points in run.injector.points.items() if line.peer in peers}


def _point(rng: Random, lines: dict[Line, list[Point]], tries: Counter[Line]) -> Point | None:
    """Returns a random point of one of the lines with the fewest tries, and counts the try."""
    if not lines:
        return None
    line = min(lines, key=lambda it: (tries[it], rng.random()))
    tries[line] += 1
    return rng.choice(lines[line])


def _with_fewer_faults(failed: Outcome) -> Iterator[Plan]:
    plan, faults = failed.plan, failed.plan.faults
    if len(faults) > 2:
        yield from (plan._replace(faults=[fault]) for fault in reversed(faults))
    for at in range(len(faults)):
        yield plan._replace(faults=faults[:at] + faults[at + 1 :])
    if plan.seed:
        yield plan._replace(seed=0)
    # An earlier fault may matter only because it has brought the last one to the right point.
    for at in range(len(faults) - 1):
        *others, last = faults[:at] + faults[at + 1 :]
        for points in _lines(failed, [last.at.peer]).values():
            for point in points[:2]:
                yield plan._replace(faults=[*others, replace(last, at=point)])
    # Or because it has added steps, as a restart does for the tasks that wait for handlers.
    if len(faults) > 1:
        last = faults[-1]
        for step in range(last.at.step - 1, 0, -1):
            yield plan._replace(faults=[replace(last, at=last.at._replace(step=step))])


def _with_shorter_faults(failed: Outcome) -> Iterator[Plan]:
    plan, faults = failed.plan, failed.plan.faults
    for at, fault in enumerate(faults):
        for lasting in (0.001, 0.01, 0.1, 1, 10):
            if lasting < fault.lasting:
                shorter = replace(fault, lasting=lasting)
                yield plan._replace(faults=[*faults[:at], shorter, *faults[at + 1 :]])
