"""What `Scenario.check`, `hunt` and `recheck` share: their limits, and the call of the engine."""

from __future__ import annotations

import difflib
import math
import operator
import tomllib
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from time import monotonic
from typing import TYPE_CHECKING, Any

from peerglass import _arguments, _native, _platform, _probes, units
from peerglass._global_rngs import SearchRngs
from peerglass._native import PeerglassError
from peerglass.found import in_lines, in_words
from peerglass.progress import Progress, shown
from peerglass.protocol import World
from peerglass.run import Run

if TYPE_CHECKING:
    from peerglass.scenario import Scenario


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
    script: str | None = None
    fifo: bool = False
    permanent_crashes: bool = False
    is_max_min: bool = False
    rngs: SearchRngs | None = None
    _start: float = 0
    _tell: Progress | None = None
    _told: float = 0

    def go_on(self, count: int) -> bool:
        """Reports the progress after `count` states or runs, and returns whether any is left."""
        elapsed, most = monotonic() - self._start, self.runs or self.states or math.inf
        share = max(elapsed / self.seconds, count / most)
        if self.rngs and elapsed >= self._told + 0.1:
            self._told = elapsed
            self.rngs.outside(self._tell, min(share, 1))
        # The engine enforces the limit on states, because it does not count all of them.
        return elapsed < self.seconds and count < (self.runs or math.inf)


def kinds(chosen: Sequence[str], known: Sequence[str]) -> list[str]:
    """Returns the kinds of faults, in the order of `known`."""
    for unknown in sorted(set(chosen) - set(known)):
        near = difflib.get_close_matches(unknown, known, 1)
        hint = f"did you mean `{near[0]}`?" if near else f"choose from {', '.join(known)}"
        if unknown == "partition":
            hint = "only `hunt` injects partitions"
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
    name = request.method
    if scenario._protocol is None:
        raise PeerglassError(f"`{name}` needs a user-defined Protocol: pass its class")
    if scenario._has_workloads:
        kind = "Kademlia" if scenario._shares_files else "Discovery"
        raise PeerglassError(f"`{name}` runs no workloads: use `simulate` for a {kind}")
    with scenario._naming_arguments():
        text, file, protocol = scenario._for_engine()
        assert protocol is not None
        protocol = protocol._replace(at_rest=list(scenario._at_rest))
        _native.check_scenario(text, file, protocol)
    why = f"`{name}` chooses its own faults and measures nothing; `simulate` uses this key"
    keys = tomllib.loads(text)
    network = keys.get("network", {})
    # It decides which messages travel on streams.
    request.is_max_min = network.get("bandwidth") == "max-min"
    given, unused = dict(scenario._keys), [*_arguments.NOT_CHECKED]
    if "bandwidth" in network:
        others = {f"network.{key}": True for key in network if key != "bandwidth"}
        given, unused = given | {"network": None} | others, [*unused, *others]
    _arguments.warn_of_unused(given, unused, why, stacklevel=4)
    assumed = {"fifo": False, "permanent_crashes": False} | keys.get("model", {}) | {**model}
    request.fifo, request.permanent_crashes = assumed["fifo"], assumed["permanent_crashes"]
    order = sorted(enumerate(scenario._asks), key=lambda ask: units.nanoseconds(ask[1].at))
    asks = [(ask.peer, index) for index, ask in order]
    holder = _platform.HeldFolder()
    request._start = monotonic()
    with (
        shown("searching", progress) as request._tell,
        _probes.system_inputs(protocol.classes) as inputs,
        SearchRngs(protocol.classes) as rngs,
    ):
        searching = replace(request, rngs=rngs)
        answer = _native.search(protocol, scenario["peers"], asks, searching, Path(holder.name))
    protocol.outcome.warn_of_spared()
    # The other searches never claim to have tried every value.
    inputs |= rngs.gaps if name == "check" else set()
    if "says" in answer:
        answer["run"] = Run(Path(holder.name), _holder=holder)
    else:
        holder.cleanup()
    if raised := answer.get("raised"):
        raise _with_events(raised, answer["path"])
    if inputs:
        answer |= {"gaps": [*answer["gaps"], *sorted(inputs)], "sampled": True}
    answer |= {
        "request": request,
        "peers": scenario["peers"],
        "again": _again(request, answer, model),
        "has_laws": bool(scenario._laws or scenario._at_rest),
        "has_rest_laws": bool(scenario._at_rest),
    }
    if interrupt := answer.get("interrupt"):
        interrupt.add_note(in_words(answer))
        raise interrupt
    return answer


def _with_events(raised: BaseException, path: list[dict[str, Any]]) -> BaseException:
    """Adds to an exception of a handler or an invariant the events that led there."""
    if isinstance(raised, Exception) and path:  # not Ctrl-C
        raised.add_note("\n".join(["after", *in_lines(path)]))
    has_crashed = any(event["what"] == "crash" for event in path)
    is_of_law = not any(note.startswith("raised in") for note in getattr(raised, "__notes__", ()))
    if has_crashed and is_of_law and isinstance(raised, AttributeError):
        raised.add_note("a crashed peer keeps only `survives`: check `peer.up` in the invariant")
    return raised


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
