"""Chooses the engine for `Scenario.check`, `hunt` and `recheck`."""

from __future__ import annotations

import json
import sys
import tomllib
from pathlib import Path

from peerglass import _native
from peerglass._global_rngs import SearchRngs
from peerglass._scenario.resolved import WITHOUT_ASSERTS, Resolved
from peerglass._search import Keys, Request, built_in, case, classes, simulated
from peerglass._search.counterexample import Counterexample, read
from peerglass._search.invariants import name_of
from peerglass._search.result import Result
from peerglass.found import Found, raise_error
from peerglass.progress import Progress

_DEFAULT_DURATION = "30 s"


def run(
    scenario: Resolved, request: Request, model: Keys, progress: Progress | bool | None
) -> Result:
    """Makes a search. `model` overrides the scenario's."""
    request.has_duration, request.rngs = "duration" in scenario.keys, SearchRngs(())
    scenario = _with_duration(scenario)
    with scenario.naming_arguments():
        text, file, protocol = scenario.for_engine()
        protocol = protocol and protocol._replace(at_rest=list(scenario.at_rest))
        _native.check_scenario(text, file, protocol)
    keys = tomllib.loads(text)
    with request.running(keys.get("model", {}) | {**model}, progress):
        if protocol and not (scenario.has_workloads and request.method == "hunt"):
            result = classes.search(scenario, request, protocol, keys, model)
        elif request.method == "hunt" and (protocol or scenario.invariants):
            result = simulated.hunt(scenario, request)
        else:
            result = built_in.search(scenario, request)
        if result.interrupt:  # Leaving the block would raise it without the report.
            _concluded(scenario, result)
    # `contextmanager` cannot pass on an exception that is a frozen dataclass.
    return _concluded(scenario, result)


def recheck(scenario: Resolved, given: Found | str | Path, own: tuple[str, ...]) -> Result:
    """Looks for a saved bug. A case replaces all keys but the `own` ones and the protocol's."""
    example = example_of(scenario, given)
    if isinstance(example, case.Case):
        changed, misfits = example.applied_to(_with_duration(scenario), own)
        request = Request("recheck")
        with request.running(changed.keys.get("model", {}), False):
            if changed.keys.get("order"):
                result = built_in.recheck(changed, request, example.has_tables_of(changed))
            else:
                result = simulated.recheck(changed, request)
        _concluded(_with_duration(scenario), result)
    elif example.peers != (peers := scenario.keys["peers"]):
        raise _native.PeerglassError(
            f"the counterexample has {example.peers} peers, and the scenario {peers}: "
            f"use the scenario in which it was found, or `but(peers={example.peers})`"
        )
    else:
        request = Request("recheck", script=json.dumps(example.events))
        request.texts = [it.get("input") for it in example.events], example.sent
        request.replays, request.violated_from = example.replays or None, example.violated_from_ns
        request.ends_in_cycle = example.ends_in_cycle
        scenario = scenario if example.seed is None else scenario.but(seed=example.seed)
        result = run(scenario, request, example.model, False)
        asks = [(ask.peer, ask.command) for _, ask in request.asks]
        misfits = example.differences(result.invariants, asks)
    # A regression test has no bounds to reach, so any gap leaves it undecided.
    result.add_gaps([] if result.finding else [*result.gaps, *misfits], undecided=True)
    return result


def example_of(scenario: Resolved, given: Found | str | Path) -> Counterexample | case.Case:
    is_built_in = scenario.protocol is None
    if not isinstance(given, Found):
        saved = case.read(Path(given), is_built_in) if scenario.is_hunted_by_simulation else None
        return saved or read(Path(given))
    is_case = isinstance(example := given._finding().example, case.Case)
    if not scenario.is_hunted_by_simulation if is_case else is_built_in:
        raise _native.PeerglassError(
            "the counterexample is one of another protocol: use the scenario in which it was found"
        )
    return example


def _with_duration(scenario: Resolved) -> Resolved:
    lacks_one = scenario.is_hunted_by_simulation and "duration" not in scenario.keys
    return scenario.but(duration=_DEFAULT_DURATION) if lacks_one else scenario


def _concluded(scenario: Resolved, result: Result) -> Result:
    """Adds what is the same for all engines, and raises any exception of the search."""
    own = [*map(name_of, scenario.all_invariants)]
    result.invariants = [*own, *result.invariants]
    result.has_rest_invariants = bool(scenario.at_rest)
    result.assumed = result.assumed or _native.assumptions(result.request)
    result.add_gaps([WITHOUT_ASSERTS] if sys.flags.optimize and own else [], undecided=True)
    if result.finding and isinstance(example := result.finding.example, case.Case):
        result.finding.example = example._replace(origin=case.origin(scenario))
    raise_error(result)
    return result
