"""Says in plain words which runs a search has tried. It names no fault that was not injected."""

from __future__ import annotations

from collections.abc import Sequence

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


def of_check(scenario: Scenario, found: Found, surprises: int) -> str:
    """Describes a search of the model checker."""
    subject = _subject([scenario], f"{found.states:,} states")
    if found.broken is not None:
        shortest = "shortest " if found._finding().shortest else ""
        return f"the model checker's {shortest}counterexample for {subject}"
    faults = _faults([found], min(surprises, found._result.covered or 0))
    return f"{'some orders' if found.gaps else 'every order'} of the events of {subject}, {faults}"


def of_hunts(hunts: Sequence[tuple[Scenario, Found]], max_faults: int, first: int) -> str:
    """Describes the hunts with the seeds from `first` on. Only the last can have a violation."""
    scenarios, results = zip(*hunts, strict=True)
    if results[-1].broken is not None:
        return (
            f"a shrunk random run of {_subject(scenarios[-1:], f'seed {first + len(hunts) - 1}')}"
        )
    subject = _subject(scenarios, f"{sum(it.states for it in results):,} states")
    runs = sum(it.runs for it in results)
    return f"{runs:,} random runs of {subject}, {_faults(results, max_faults)}"


def of_simulations(scenarios: Sequence[Scenario], seed: int = 1) -> str:
    """Describes one simulation of each scenario, with the seeds from `seed` on."""
    kinds: list[str] = []
    for keys in (resolve(scenario).keys for scenario in scenarios):
        kinds += [fault["kind"] for fault in keys.get("fault", ())]
        kinds += [kind for kind in ("loss", "duplicate") if keys.get("network", {}).get(kind)]
    faults = ", ".join(dict.fromkeys(_FAULTS.get(kind, f"{kind} faults") for kind in kinds))
    if (count := len(scenarios)) == 1:
        runs = f"one simulation of {_subject(scenarios, f'seed {seed}')}"
    else:
        runs = f"{count} simulations of {_subject(scenarios, f'seeds {seed} to {count}')}"
    return f"{runs}, with {faults}" if faults else runs


def _faults(results: Sequence[Found], budget: int) -> str:
    links, _, crashes = results[0].assumed.partition("; ")
    kinds = [kind for kind in results[0].faults if any(it.faults[kind] for it in results)]
    if budget == 0 or not kinds:
        return f"without faults; {links}"
    most = f"up to {budget} fault{'s' * (budget > 1)}"
    faults = f"with {most} ({', '.join(_FAULTS[kind] for kind in kinds)}); {links}"
    return f"{faults}, and {crashes}" if "crash" in kinds else faults


def _subject(scenarios: Sequence[Scenario], extent: str) -> str:
    others = " and its variants" if len({it.title for it in scenarios}) > 1 else ""
    sizes = sorted({it["peers"] for it in scenarios})
    peers = f"{sizes[0]} to {sizes[-1]}" if len(sizes) > 1 else sizes[0]
    noun = "peer" if sizes == [1] else "peers"
    return f'"{scenarios[0].title}"{others} ({peers} {noun}, {extent})'
