"""Searches the orders of events of a `Protocol` class (`crates/py/src/check.rs`)."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path
from typing import Any

from peerglass import _native, _platform, units
from peerglass._global_rngs import SearchRngs
from peerglass._outcome import Setup
from peerglass._scenario import arguments
from peerglass._scenario.resolved import Resolved
from peerglass._search import Keys, Request, counterexample, probes, workloads
from peerglass._search.invariants import Traces, Watch, name_of
from peerglass._search.result import UNREPEATABLE, Finding, Result, summary
from peerglass._search.story import in_lines
from peerglass.found import OF_HANDLER, duration_in_words
from peerglass.protocol import SeenPeer
from peerglass.run import Run

_LONG_RUN_EVENTS, _GRADED_RUN_EVENTS = 200_000, 5_000
"""The most events of a run of the whole duration. A grader calls handlers in another process."""
_REPLAY_COST = 400
"""A model check that gives up copies visits this many times fewer states."""
_UNLIKE_COPIES = "fresh peers contradict the search's copies ({})"
_LIKELY_REMEDY = ": keep all state in `self`, and use `None` or an enum as a marker"
"""For a contradiction whose cause no other gap names."""
LACKS_COPIES = "_peerglass_lacks_copies"
"""The attribute that is true for an exception about a state that cannot be copied."""


def search(
    scenario: Resolved, request: Request, protocol: Setup, keys: Keys, model: Keys
) -> Result:
    commands = workloads.plan(scenario, request, protocol.commands)
    watch = Watch([request.goal], protocol.classes)
    _complete(request, scenario, protocol, keys)
    always = watch.observing(protocol.invariants)
    at_rest = protocol.at_rest and watch.observing(protocol.at_rest)
    protocol = protocol._replace(commands=commands, invariants=always, at_rest=at_rest)
    try:
        with Traces(protocol.classes).noted():
            result = _confirmed(scenario, request, protocol, watch)
    finally:
        watch.end_search()
        protocol.outcome.warn_of_spared()
    result.request, result.assumed = request, _native.assumptions(request) + request.plan_clause
    result.again = _again(result, model)
    # The user has not chosen the default duration, so a cut before it is reported, but is no gap.
    if not request.has_duration:
        result.cuts = [*result.cuts, *result.late_cuts]
    elif not result.finding:
        cut = result.long_runs[-1] and duration_in_words(result)
        result.add_gaps(filter(None, [cut, *result.late_cuts]))
    return result


def _complete(request: Request, scenario: Resolved, protocol: Setup, keys: Keys) -> None:
    """Adds to `request` what follows from a scenario with these `keys`, and warns of the rest."""
    name, network = request.method, keys.get("network", {})
    why = f"`{name}` chooses its own faults and measures nothing; `simulate` uses this key"
    given, unused = dict(scenario.keys), [*arguments.NOT_CHECKED]
    if "bandwidth" in network:  # It decides which messages travel on streams.
        others = {f"network.{key}": True for key in network if key != "bandwidth"}
        given, unused = given | {"network": None} | others, [*unused, *others]
    arguments.warn_of_unused(given, unused, why, stacklevel=7 if name == "recheck" else 6)
    request.markers = [*map(id, probes.markers(protocol.classes))]
    request.is_max_min = network.get("bandwidth") == "max-min"
    duration = min(units.nanoseconds(keys["duration"]), 2**63)
    is_graded = bool(probes.remote(protocol.classes))
    is_cut_early = is_graded and "duration" not in scenario.keys
    request.duration = duration, _GRADED_RUN_EVENTS if is_cut_early else _LONG_RUN_EVENTS
    request.ask_times = [(units.nanoseconds(it.at), it.peer) for _, it in request.asks]
    # States that cannot be copied never compare equal, so only `events` would end a model check.
    # The grader gives advice on them.
    can_replay = not is_graded and (name != "check" or request.events is not None)
    request.replays = can_replay and request.replays


def _confirmed(scenario: Resolved, request: Request, protocol: Setup, watch: Watch) -> Result:
    """Searches, and starts over with fewer shortcuts while fresh peers contradict the result."""
    request = replace(request, isolate=lambda with_handlers: watch.isolate(with_handlers).close)
    gaps, runs, is_check = list[str](), 0, request.method == "check"
    readers = [it.invariant for it in watch.watched]
    finished: Result | None = None
    is_flaky = False  # A nondeterministic handler has caused a violation that did not recur.
    while not (result := _attempt(scenario, request, protocol)).interrupt:
        result.needed_runs = runs = max(runs, result.needed_runs)
        gaps += *result.probed, *probes.outside_inputs(watch.old, protocol.classes, result, readers)
        result.add_gaps(gaps, undecided=is_flaky)
        has_memory = watch.finds_memories(result)
        if has_memory and not is_check:
            request = request.restarted(reset=watch.reset)
        elif not result.difference or (has_memory and result.suspect):
            break
        elif finished and not result.suspect:
            # No replay repeats a random id. The search with copies has that as its gap.
            result = finished
            break
        elif result.replays or result.suspect:
            result.add_gaps([UNREPEATABLE.format(result.difference)], undecided=True)
            break
        else:
            finished = result if result.is_nondeterministic and result.all_runs_passed else None
            is_flaky = result.is_nondeterministic and not result.all_runs_passed
            if gaps or is_check:
                gaps += [_UNLIKE_COPIES.format(result.difference) + _LIKELY_REMEDY * (not gaps)]
            states = max(request.states // _REPLAY_COST, min(request.states, _REPLAY_COST))
            request = request.restarted(replays=True, states=states)
    if result.replays and (finding := result.finding):
        # Replays can hide a memory, and what it has kept would mislead the next search.
        watch.memories += [it for it in watch.watched if finding.invariant in (None, it.name)]
    return result


def _attempt(scenario: Resolved, request: Request, protocol: Setup) -> Result:
    asks = [(ask.peer, index) for index, ask in request.asks]
    holder, peers = _platform.HeldFolder(), scenario.keys["peers"]
    with SearchRngs(protocol.classes) as rngs, probes.system_inputs(protocol.classes) as inputs:
        searching = replace(request, rngs=rngs)
        answer = _native.search(protocol, peers, asks, searching, Path(holder.name))
    if "says" in answer:
        answer["run"] = Run(Path(holder.name), _holder=holder)
    if (error := answer.get("raised")) is not None:
        if not isinstance(error, Exception):  # Ctrl-C
            raise error
        answer["says"], vars(error)[LACKS_COPIES] = summary(error), answer["lacks_copies"]
    result = Result.of(request, answer)
    result.finding = finding = None if result.difference else result.finding
    if finding:
        finding.global_events = json.loads(answer["global_events"])
        hidden = probes.our_private_names(protocol.classes)
        for event in finding.path:
            event["changed"] = [it for it in event["changed"] if it[0] not in hidden]
        loop = finding.stall if finding.cycle is None else finding.cycle
        finding.lines = in_lines(finding.path, finding.global_events, loop)
        equals = [it for it in scenario.all_invariants if name_of(it) == finding.invariant]
        finding.example = counterexample.of_answer(request, peers, answer, len(equals[1:]))
        finding.remedy = _remedy(finding, protocol)
    # The other searches never claim to have tried every value.
    result.add_gaps(sorted(inputs | (rngs.gaps if request.method == "check" else set())))
    return result


def _remedy(finding: Finding, protocol: Setup) -> str | None:
    error, has_crashed = finding.raised, any(it["what"] == "crash" for it in finding.path)
    if getattr(error, LACKS_COPIES, False) and not probes.remote(protocol.classes):
        return "`hunt` needs no copy of a state, nor does `check` with a bound on `events`"
    if isinstance(error, AttributeError) and isinstance(error.obj, SeenPeer):
        return f"the protocol's attributes are in `state`, as in `peer.state.{error.name}`"
    if has_crashed and isinstance(error, AttributeError) and OF_HANDLER not in vars(error):
        return "a crashed peer keeps only `survives`: check `peer.up` in the invariant"
    return None


def _again(result: Result, model: Keys) -> str | None:
    request, finding = result.request, result.finding
    options: dict[str, Any] = {"kinds": list(request.kinds)}
    if request.method == "hunt":
        first = f"runs={result.needed_runs}, seed={request.seed}, max_faults={request.max_faults}"
    elif request.method == "check" and finding:
        # The engine does not count the faults of a run that raises.
        is_counted = finding.shortest and finding.raised is None
        first = str(finding.surprises if is_counted else request.max_faults)
        events = {} if request.events is None else {"events": request.events}
        options |= {"states": request.states, **events, **model}
    else:
        return None
    rest = "".join(f", {name}={value}" for name, value in options.items())
    return f"{request.method}({first}{rest}{', reach=…' if request.goal else ''})"
