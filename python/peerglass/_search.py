"""What `Scenario.check`, `hunt` and `recheck` share: their limits, and the call of the engine."""

from __future__ import annotations

import difflib
import json
import math
import operator
import sys
import tomllib
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from time import monotonic
from typing import TYPE_CHECKING, Any, ClassVar

from peerglass import (
    _arguments,
    _built_in_check,
    _case,
    _counterexample,
    _native,
    _platform,
    _probes,
    _raised,
    _simulated_hunt,
    _workloads,
    units,
)
from peerglass._global_rngs import SearchRngs
from peerglass._interrupt import StickyInterrupt
from peerglass._invariant_probes import Observer, Variables, memory_gap, name_of
from peerglass._native import PeerglassError
from peerglass._outcome import Setup
from peerglass.found import Found, duration_in_words, in_words
from peerglass.progress import Progress, shown
from peerglass.protocol import Ask, World
from peerglass.run import Run

if TYPE_CHECKING:
    from peerglass.scenario import Scenario

FAULTS, SIMULATED_FAULTS = map(tuple, _native.fault_kinds())
"""The kinds of faults that every search has, and the further ones of a hunt that simulates."""
CHECKED_FAULTS = ("lost", "copied", "crash", "early")
HUNTED_FAULTS = (*CHECKED_FAULTS, "partition")
"""The kinds that `check` and the hunts inject by default."""

WITHOUT_ASSERTS = (
    "-O or PYTHONOPTIMIZE removes `assert`, so invariants may be unable to fail: run Python "
    "without it"
)

_DEFAULT_DURATION = "30 s"
_LONG_RUN_EVENTS, _GRADED_RUN_EVENTS = 200_000, 5_000
"""The most events of a run of the whole duration. A grader calls handlers in another process."""


@dataclass
class Request:
    """A search, as the engine reads it (`crates/py/src/check/request.rs`)."""

    method: str
    max_faults: int = 0
    kinds: Sequence[str] = ()
    states: int = 0
    events: int | None = None
    goal: Callable[[World], object] | None = None
    seed: int | None = None
    runs: int | None = None
    seconds: float = math.inf
    reach: str | None = None
    script: str | None = None
    texts: tuple[list[str | None], list[str]] | None = None
    violated_from: int = 0
    duration: tuple[int, int] = (0, 0)
    asks: Sequence[tuple[int, Ask]] = ()
    ask_times: Sequence[tuple[int, int]] = ()
    joins: int = 0
    keys: Sequence[bytes] = ()
    replays: bool | None = None
    reset: Callable[[], None] | None = None
    fifo: bool = False
    permanent_crashes: bool = False
    is_max_min: bool = False
    rngs: SearchRngs | None = None
    interrupt: StickyInterrupt = field(default_factory=StickyInterrupt)
    _start: float = 0
    _tell: Progress | None = None
    _told: float = 0
    steps: ClassVar[int] = 0
    """Grows while any search of this process advances, even without calling Python code."""

    @contextmanager
    def running(self, progress: Progress | bool | None) -> Iterator[None]:
        """Shows the progress, and lets Ctrl-C end the search."""
        with self.interrupt, shown("searching", progress) as self._tell:
            yield

    def go_on(self, count: int) -> bool:
        """Reports the progress after `count` states or runs, and returns whether any is left."""
        self.interrupt.check()
        Request.steps += 1
        elapsed, most = monotonic() - self._start, self.runs or self.states or math.inf
        share = max(elapsed / self.seconds, count / most)
        if self.rngs and elapsed >= self._told + 0.1:
            self._told = elapsed
            self.rngs.outside(self._tell, min(share, 1))
        # The engine enforces the limit on states, because it does not count all of them.
        return elapsed < self.seconds and count < (self.runs or math.inf)

    def has_time_left(self) -> bool:
        self.interrupt.check()
        return monotonic() - self._start < self.seconds


def kinds(chosen: Sequence[str], known: Sequence[str]) -> list[str]:
    """Returns the kinds of faults, in the order of `known`."""
    for unknown in sorted(str(it) for it in chosen if it not in known):
        near = difflib.get_close_matches(unknown, known, 1)
        hint = f"did you mean `{near[0]}`?" if near else f"choose from {', '.join(known)}"
        if unknown in SIMULATED_FAULTS:
            hint = "only a hunt of a built-in protocol injects it"
        raise PeerglassError(f"unknown fault kind `{unknown}`: {hint}")
    return [kind for kind in known if kind in chosen]


def count(name: str, value: Any, least: int, bits: int = 32) -> int:
    """Returns an argument that must be a whole number."""
    number = operator.index(value) if hasattr(value, "__index__") else -1
    if not least <= number < 2**bits:
        raise PeerglassError(f"`{name}` is {value!r}: pass a whole number from {least}")
    return number


def time_limit(seconds: units.Duration | None, name: str = "seconds") -> float:
    """Returns an argument that must be a time above 0 as a number."""
    limit = math.inf if seconds is None else units.seconds(seconds)
    if limit <= 0:
        raise PeerglassError(f"`{name}` is {seconds!r}: pass a time above 0")
    return limit


def goal(reach: str | Callable[[World], object] | None) -> Callable[[World], object] | None:
    """Returns the argument `reach` as a function."""
    if reach is None or callable(reach):
        _arguments.refuse_lazy_laws([reach])
        return reach
    if not isinstance(reach, str):
        raise PeerglassError(f"`reach` is {reach!r}: pass an event's name, or a function")

    def is_emitted(world: World) -> bool:
        return any(event.name == reach for peer in world.peers for event in peer.events)

    is_emitted.__name__ = reach
    return is_emitted


def run(
    scenario: Scenario,
    request: Request,
    model: Mapping[str, bool],
    progress: Progress | bool | None,
) -> dict[str, Any]:
    """Makes a search, and returns what `Found` reads. `model` overrides the scenario's."""
    # The user has not chosen the default duration, so a cut before it is reported, but is no gap.
    name, has_duration = request.method, "duration" in scenario._keys
    scenario = _with_duration(scenario)
    with scenario._naming_arguments():
        text, file, protocol = scenario._for_engine()
        protocol = protocol and protocol._replace(at_rest=list(scenario._at_rest))
        _native.check_scenario(text, file, protocol)
    keys = tomllib.loads(text)
    _assume(request, keys.get("model", {}) | {**model})
    if protocol is None or (scenario._has_workloads and name == "hunt"):
        with request.running(progress):
            return _with_case(scenario, scenario, request, _of_scenario(scenario, request, text))
    _warn_of_unused(scenario, name, keys.get("network", {}))
    plan = _workloads.plan(scenario, protocol.commands)
    protocol = protocol._replace(commands=plan.commands)
    request.asks, request.joins, request.keys = plan.asks, plan.joins, plan.keys
    _complete(request, scenario, protocol, keys)
    try:
        with request.running(progress):
            answer = _of_class(scenario, request, protocol)
            if "raised" in answer:
                can_hunt = name == "check" and not _probes.stand_ins(protocol.classes)
                raise _raised.of_answer(answer, can_hunt)
            again = _again(request, answer, model)
            answer |= {"request": request, "seed": plan.seed, "again": again}
            return _concluded(scenario, answer, has_duration)
    finally:
        protocol.outcome.warn_of_spared()


def _concluded(scenario: Scenario, answer: dict[str, Any], has_duration: bool) -> dict[str, Any]:
    """Completes the answer for a class, or raises it as a note of the search's interrupt."""
    answer |= {
        "peers": scenario["peers"],
        "invariants": [*map(name_of, (*scenario._laws, *scenario._at_rest))],
        "has_rest_laws": bool(scenario._at_rest),
    }
    if (seed := answer["seed"]) is not None:
        answer["assumed"] += f"; the keys, joins and workloads are those of seed {seed}"
    if has_duration and answer["long_runs"][-1] and "says" not in answer:
        answer["gaps"].append(duration_in_words(answer))
    if "says" not in answer:
        answer["gaps" if has_duration else "cuts"] += answer["late_cuts"]
    answer = _needing_asserts(scenario, answer)
    if interrupt := answer.get("interrupt"):
        interrupt.add_note(in_words(answer))
        raise interrupt
    return answer


def recheck(
    scenario: Scenario, counterexample: Found | str | Path, own: tuple[str, ...]
) -> dict[str, Any]:
    """Looks for a saved bug in `scenario`, and returns what `Found` reads.

    A counterexample that is a scenario replaces all keys but the `own` ones and the protocol's.
    """
    example = _example(scenario, counterexample)
    if isinstance(example, _case.Case):
        return _recheck_case(_with_duration(scenario), example, own)
    if example.peers != scenario["peers"]:
        raise PeerglassError(
            f"the counterexample has {example.peers} peers, and the scenario {scenario['peers']}: "
            f"use the scenario in which it was found, or `but(peers={example.peers})`"
        )
    texts, replays = (example.inputs, example.sent), example.replays or None
    request = Request("recheck", script=example.script, texts=texts, replays=replays)
    request.violated_from = example.violated_from
    scenario = scenario if example.seed is None else scenario.but(seed=example.seed)
    answer = run(scenario, request, example.model, False)
    if "says" not in answer:
        asks = [(ask.peer, ask.command) for _, ask in request.asks]
        answer["gaps"] += example.differences(answer["invariants"], asks)
    return answer


def with_peers_of(scenario: Scenario, file: Path) -> Scenario:
    """Returns `scenario` with as many peers as a counterexample needs."""
    example = _example(scenario, file)
    if isinstance(example, _case.Case) or example.peers == scenario["peers"]:
        return scenario
    return scenario.but(peers=example.peers)


def _example(
    scenario: Scenario, given: Found | str | Path
) -> _counterexample.Counterexample | _case.Case:
    is_built_in = scenario.protocol is None
    if not isinstance(given, Found):
        case = _case.read(Path(given), is_built_in) if scenario._is_hunted_by_simulation else None
        return case or _counterexample.read(Path(given))
    is_case = isinstance(example := given._example(), _case.Case)
    if not scenario._is_hunted_by_simulation if is_case else is_built_in:
        raise PeerglassError(
            "the counterexample is one of another protocol: use the scenario in which it was found"
        )
    return example


def _recheck_case(scenario: Scenario, example: _case.Case, own: tuple[str, ...]) -> dict[str, Any]:
    (case, misfits), request = example.applied_to(scenario, own), Request("recheck")
    _assume(request, case._keys.get("model", {}))
    with request.running(False):
        if case._keys.get("order"):
            answer = _built_in_check.recheck(case, example.has_tables_of(case))
        else:
            answer = _simulated_hunt.recheck(case, request)
    answer = _with_case(scenario, case, request, answer)
    return _with_gaps(answer, [] if "says" in answer else misfits)


def _with_duration(scenario: Scenario) -> Scenario:
    lacks_one = scenario._is_hunted_by_simulation and "duration" not in scenario._keys
    return scenario.but(duration=_DEFAULT_DURATION) if lacks_one else scenario


def _assume(request: Request, model: Mapping[str, bool]) -> None:
    request.fifo = model.get("fifo", False)
    request.permanent_crashes = model.get("permanent_crashes", False)
    request._start = monotonic()


def _needing_asserts(scenario: Scenario, answer: dict[str, Any]) -> dict[str, Any]:
    has_lost_them = sys.flags.optimize and (scenario._laws or scenario._at_rest)
    return _with_gaps(answer, [WITHOUT_ASSERTS] if has_lost_them else [])


def _warn_of_unused(scenario: Scenario, name: str, network: Mapping[str, Any]) -> None:
    why = f"`{name}` chooses its own faults and measures nothing; `simulate` uses this key"
    given, unused = dict(scenario._keys), [*_arguments.NOT_CHECKED]
    if "bandwidth" in network:
        others = {f"network.{key}": True for key in network if key != "bandwidth"}
        given, unused = given | {"network": None} | others, [*unused, *others]
    _arguments.warn_of_unused(given, unused, why, stacklevel=6 if name == "recheck" else 5)


def _complete(
    request: Request, scenario: Scenario, protocol: Setup, keys: Mapping[str, Any]
) -> None:
    """Adds to `request` what follows from a scenario with these `keys`."""
    # It decides which messages travel on streams.
    request.is_max_min = keys.get("network", {}).get("bandwidth") == "max-min"
    duration = min(units.nanoseconds(keys["duration"]), 2**63)
    is_graded = bool(_probes.stand_ins(protocol.classes))
    is_cut_early = is_graded and "duration" not in scenario._keys
    request.duration = duration, _GRADED_RUN_EVENTS if is_cut_early else _LONG_RUN_EVENTS
    request.ask_times = [(units.nanoseconds(it.at), it.peer) for _, it in request.asks]
    # States that cannot be copied never compare equal, so only `events` would end a model check.
    # The grader gives advice on them.
    if (request.method == "check" and request.events is None) or is_graded:
        request.replays = False
        _probes.refuse_slots(protocol.classes)
    elif _probes.with_slots(protocol.classes):
        request.replays = True


def _of_class(scenario: Scenario, request: Request, protocol: Setup) -> dict[str, Any]:
    """Searches. A random search starts over if an invariant turns out to have a memory."""
    always, at_rest = Observer(scenario._laws), Observer(scenario._at_rest)
    observed = protocol._replace(
        laws=always.after(protocol.laws), at_rest=at_rest.after(protocol.at_rest)
    )
    watched = [*always.watched, *at_rest.watched, *map(Variables, filter(None, [request.goal]))]
    memories: list[Variables] = []

    def reset() -> None:
        for memory in memories:
            memory.reset()

    try:
        while True:
            answer = _attempt(scenario, request, observed)
            changed = [it for it in watched if it not in memories and it.have_changed()]
            raised = answer.get("raised")
            if answer.get("interrupt") or not isinstance(raised, Exception | None):
                return answer
            accusers = [it for it in changed if _accuses(it, scenario, request, protocol, answer)]
            ordered = [
                it
                for observer in (always, at_rest)
                for it in observer.watched
                if it in changed and it not in accusers
                # Without copies, the peers of the observed worlds have changed since.
                if it in observer.excusing
                or (not answer["replays"] and observer.depends_on_order(it))
            ]
            if not accusers + ordered:
                return answer
            memories += accusers + ordered
            if request.method == "check":
                # An unfounded accusation must leave no `Findings`.
                for memory in accusers:
                    memory.restore()
                return _with_memory_gaps(answer, memories, is_unfounded=bool(accusers))
            request = replace(request, reset=reset, _start=monotonic(), _told=0)
    finally:
        for memory in memories:
            memory.end_search()


def _accuses(
    variables: Variables,
    scenario: Scenario,
    request: Request,
    protocol: Setup,
    answer: Mapping[str, Any],
) -> bool:
    """Returns whether an invariant's failure in `answer` may depend on other runs it has seen."""
    if raised := answer.get("raised"):
        # There is no script to repeat. A random search that starts over raises a real error again,
        # except in the grader, where it may come from a solution's process that has ended.
        if request.method == "check":
            return variables.was_simulated and variables.is_source_of(raised)
        return not _probes.stand_ins(protocol.classes) and variables.is_source_of(raised)
    is_named = answer.get("invariant") == name_of(variables.invariant)
    if answer.get("reached"):
        is_named = variables.invariant is request.goal
    # A livelock of the model checker need not recur.
    if not is_named or (request.method == "check" and answer["cycle"] is not None):
        return False

    def reset() -> None:
        variables.reset()
        if request.reset:
            request.reset()

    duration = max(request.duration[0], answer["violated_from"]), request.duration[1]
    again = replace(request, script=answer["script"], texts=None, duration=duration)
    again.replays = answer["replays"]
    with variables.preserved():
        fresh = _attempt(scenario, replace(again, reset=reset), protocol)
        if "says" not in fresh or not again.replays:
            return "says" not in fresh
        # The violation is real, but what it leaves behind would mislead the next search.
        used = _attempt(scenario, again, protocol)
        return "says" not in used or len(used["path"]) != len(fresh["path"])


def _with_memory_gaps(
    answer: dict[str, Any], memories: Sequence[Variables], is_unfounded: bool
) -> dict[str, Any]:
    gaps = [*map(memory_gap, memories)]
    if raised := answer.get("raised"):
        raised.add_note("\n".join(gaps))
        return answer
    dropped = ("says", "invariant", "path", "reached", "cycle") if is_unfounded else ()
    return _with_gaps({key: it for key, it in answer.items() if key not in dropped}, gaps)


def _attempt(scenario: Scenario, request: Request, protocol: Setup) -> dict[str, Any]:
    asks = [(ask.peer, index) for index, ask in request.asks]
    holder = _platform.HeldFolder()
    with _probes.system_inputs(protocol.classes) as inputs, SearchRngs(protocol.classes) as rngs:
        searching = replace(request, rngs=rngs)
        answer = _native.search(protocol, scenario["peers"], asks, searching, Path(holder.name))
    if "says" in answer:
        answer["run"] = Run(Path(holder.name), _holder=holder)
    else:
        holder.cleanup()
    answer["global_events"] = json.loads(answer["global_events"])
    hidden = _probes.our_private_names(protocol.classes) if answer.get("path") else set[str]()
    for event in answer.get("path", ()):
        event["changed"] = [it for it in event["changed"] if it[0] not in hidden]
    # The other searches never claim to have tried every value.
    return _with_gaps(answer, sorted(inputs | (rngs.gaps if request.method == "check" else set())))


def _with_gaps(answer: dict[str, Any], gaps: Sequence[str]) -> dict[str, Any]:
    together = [*dict.fromkeys([*answer.get("gaps", ()), *gaps])]
    return answer | {"gaps": together, "sampled": True} if gaps else answer


def _of_scenario(scenario: Scenario, request: Request, text: str) -> dict[str, Any]:
    """Makes a search whose counterexample is a scenario."""
    request.rngs = SearchRngs(())
    if request.method == "check":
        return _built_in_check.check(scenario, request, text, scenario._file)
    if scenario._laws or scenario._protocol:
        return _simulated_hunt.hunt(scenario, request)
    answer = _native.search_built_in(text, scenario._file, request, None, None)
    return answer | {"is_simulated": True}


def _with_case(
    scenario: Scenario, searched: Scenario, request: Request, answer: dict[str, Any]
) -> dict[str, Any]:
    """Completes the answer of such a search. A recheck has `searched` a variant of `scenario`."""
    blank = {"states": 0, "runs": 0, "gaps": [], "complete": False, "injected": {}, "again": None}
    blank |= {"request": request, "rested": False, "has_rest_laws": bool(scenario._at_rest)}
    answer = _needing_asserts(scenario, blank | {"assumed": _native.assumptions(request)} | answer)
    if (case := answer["case"]) is None:
        return answer
    tables, file, report = tomllib.loads(case), searched._file, answer.get("report")
    faults = [*tables.get("fault", ()), *tables.get("crash", ())]
    lines = _built_in_check.lines(tables.get("order", ())) or _simulated_hunt.fault_lines(faults)
    return {
        "path": tables.get("order") or faults,
        "lines": report.splitlines()[-len(lines) :] if report else lines,
        "simulate": lambda: _simulated_hunt.recorded(
            scenario.from_text(case, file).but(builtin_laws=True)
        ),
        "file": None if scenario.protocol else file,
        "origin": _case.origin(scenario),
    } | answer


def _again(request: Request, answer: Mapping[str, Any], model: Mapping[str, bool]) -> str | None:
    """Returns the call that finds the same on every machine."""
    options = {"kinds": list(request.kinds)}
    if request.method == "hunt":
        runs = answer["needed_runs"]
        first = f"runs={runs}, seed={request.seed}, max_faults={request.max_faults}"
    elif request.method == "check" and "says" in answer:
        first = str(answer["surprises"] if answer["shortest"] else request.max_faults)
        events = {} if request.events is None else {"events": request.events}
        options |= {"states": request.states, **events, **model}
    else:
        return None
    rest = "".join(f", {name}={value}" for name, value in options.items())
    return f"{request.method}({first}{rest}{', reach=…' if request.goal else ''})"
