"""The notebooks in notebooks/papers meet their checks, on seeds that were not used to build them.

These are the long tier; the default one runs each notebook whole, with one seed.
`-s` prints the figures of docs/theory.md.
"""

import functools
import json
import math
import statistics
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import pytest

PAPERS = Path(__file__).parents[2] / "notebooks/papers"
SEEDS = range(101, 121)
T_99 = {10: 3.250, 20: 2.861}
"""Student's t for a two-sided 99 % interval, by the number of values."""

pytestmark = [pytest.mark.untraced, pytest.mark.timeout(1800)]


@functools.cache
def definitions(name: str) -> dict[str, Any]:
    """Runs the cells of a notebook up to the one that defines `simulate`."""
    file, names = PAPERS / f"{name}.ipynb", {"__name__": name}
    for cell in json.loads(file.read_bytes())["cells"]:
        if cell["cell_type"] == "code" and "simulate" not in names:
            exec(compile("".join(cell["source"]), file, "exec"), names)
    return names


def interval(name: str, values: Iterable[float]) -> tuple[float, float]:
    samples = list(values)
    mean = statistics.mean(samples)
    half = T_99[len(samples)] * statistics.stdev(samples) / math.sqrt(len(samples))
    print(f"{name}: {mean:.3f} ± {half:.3f}")
    return mean - half, mean + half


@functools.cache
def swarm(seed_uplink: int, seed: int) -> dict[str, dict[str, float]]:
    book = definitions("clustering")
    rows = book["simulate"](seed_uplink, seed=seed)
    return {column: book["by_class"](rows, column) for column in ("own", "seconds")}


def test_with_a_fast_seed_classes_cluster_and_finish_in_order() -> None:
    # Ten seeds do not separate the times of the two faster classes.
    runs, seconds = [swarm(200, seed) for seed in SEEDS], []
    for kind, classmates in {"fast": 5, "medium": 6, "slow": 5}.items():
        low, _ = interval(f"own, {kind}", (it["own"][kind] for it in runs))
        assert low > classmates / 18
        seconds += interval(f"seconds, {kind}", (it["seconds"][kind] for it in runs))
    assert seconds == sorted(seconds)


def test_a_slow_seed_weakens_the_clustering_and_the_reward() -> None:
    bounds: dict[str, list[float]] = {"own": [], "gap": []}
    for uplink in (100, 200):
        runs = [swarm(uplink, seed) for seed in SEEDS[:10]]
        gaps = (it["seconds"]["slow"] - it["seconds"]["fast"] for it in runs)
        bounds["own"] += interval(f"own, seed of {uplink}", (it["own"]["fast"] for it in runs))
        bounds["gap"] += interval(f"gap, seed of {uplink}", gaps)
    assert all(it == sorted(it) for it in bounds.values())


def test_forty_peers_with_453_pieces_cluster_too() -> None:
    book = definitions("clustering")
    rows = book["simulate"](200, counts=(13, 14, 13), pieces=453, part=16, seed=SEEDS[0])
    own, seconds = (book["by_class"](rows, it) for it in ("own", "seconds"))
    print(own, seconds)
    assert min(own.values()) > 13 / 39
    assert seconds["fast"] < seconds["medium"] < seconds["slow"]
