"""Says in plain words which runs a search has tried. It names no fault that was not injected."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from peerglass._scenario.resolved import resolve
from peerglass.found import Found
from peerglass.scenario import Scenario

_FAULTS = {
    "lost": "lost messages",
    "loss": "lost messages",
    "copied": "duplicated messages",
    "duplicate": "duplicated messages",
    "delay": "delayed messages",
    "crash": "crashes",
    "early": "early timers",
    "partition": "partitions",
    "healing-partition": "partitions that heal",
    "freeze": "pauses",
    "clock": "wrong clocks",
    "sybil": "a Sybil attack",
    "eclipse": "an eclipse attack",
}
"""The kinds of faults of the model checker and of scenarios."""


class Coverage(NamedTuple):
    """Reads as in: 3 simulations of "Paxos" (5 peers, seeds 1 to 3), with crashes."""

    runs: str
    title: str
    has_variants: bool
    details: str
    is_counterexample: bool = False

    def __str__(self) -> str:
        others = " and its variants" if self.has_variants else ""
        link = "for" if self.is_counterexample else "of"
        return f'{self.runs} {link} "{self.title}"{others} {self.details}'

    def below(self, heading: str) -> str:
        """Returns the text without a title that would only repeat `heading`."""
        is_repeated = heading == self.title and not (self.has_variants or self.is_counterexample)
        return f"{self.runs} {self.details}" if is_repeated else str(self)


def of_check(scenario: Scenario, found: Found, max_faults: int) -> Coverage:
    """Describes a search of the model checker."""
    states = f"{found.states:,} states"
    if found.broken is not None:
        shortest = "shortest " if found._finding().shortest else ""
        runs = f"the model checker's {shortest}counterexample"
        return _of(runs, [scenario], states)._replace(is_counterexample=True)
    faults = _faults([found], min(max_faults, found._result.covered or 0))
    orders = "some orders" if found.gaps else "every order"
    return _of(f"{orders} of the events", [scenario], states, faults)


def of_hunts(hunts: Sequence[tuple[Scenario, Found]], max_faults: int, first: int) -> Coverage:
    """Describes the hunts with the seeds from `first` on. Only the last can have a violation."""
    scenarios, results = zip(*hunts, strict=True)
    if results[-1].broken is not None:
        return _of("a shrunk random run", scenarios[-1:], f"seed {first + len(hunts) - 1}")
    states = f"{sum(it.states for it in results):,} states"
    runs = sum(it.runs for it in results)
    return _of(f"{runs:,} random runs", scenarios, states, _faults(results, max_faults))


def of_simulations(scenarios: Sequence[Scenario], seed: int = 1) -> Coverage:
    """Describes one simulation of each scenario, with the seeds from `seed` on."""
    kinds: list[str] = []
    for keys in (resolve(scenario).keys for scenario in scenarios):
        kinds += [fault["kind"] for fault in keys.get("fault", ())]
        kinds += [kind for kind in ("loss", "duplicate") if keys.get("network", {}).get(kind)]
    faults = ", ".join(dict.fromkeys(_FAULTS.get(kind, f"{kind} faults") for kind in kinds))
    faults = faults and f"with {faults}"
    if (count := len(scenarios)) == 1:
        return _of("one simulation", scenarios, f"seed {seed}", faults)
    return _of(f"{count} simulations", scenarios, f"seeds {seed} to {count}", faults)


def _faults(results: Sequence[Found], budget: int) -> str:
    request = results[0]._result.request
    links = "links are FIFO" if request.fifo else "links reorder messages"
    crashes = "crashes are permanent" if request.permanent_crashes else "crashed peers restart"
    kinds = [kind for kind in results[0].faults if any(it.faults[kind] for it in results)]
    if budget == 0 or not kinds:
        return f"without faults; {links}"
    most = f"up to {budget} fault{'s' * (budget > 1)}"
    faults = f"with {most} ({', '.join(_FAULTS[kind] for kind in kinds)}); {links}"
    return f"{faults}, and {crashes}{request.plan_clause}" if "crash" in kinds else faults


def _of(runs: str, scenarios: Sequence[Scenario], extent: str, faults: str = "") -> Coverage:
    sizes = sorted({it["peers"] for it in scenarios})
    peers = f"{sizes[0]} to {sizes[-1]}" if len(sizes) > 1 else sizes[0]
    noun = "peer" if sizes == [1] else "peers"
    details = f"({peers} {noun}, {extent})" + (faults and f", {faults}")
    return Coverage(runs, scenarios[0].title, len({it.title for it in scenarios}) > 1, details)
