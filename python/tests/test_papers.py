"""The notebooks in notebooks/papers meet their checks, on seeds that were not used to build them.

These are the long tier. `-s` prints the figures of docs/theory.md.
"""

import functools
import json
import math
import statistics
from collections.abc import Iterable
from itertools import combinations
from pathlib import Path
from typing import Any

import pytest

PAPERS = Path(__file__).parents[2] / "notebooks/papers"
SEEDS = range(201, 211)
T_99 = 3.250
"""Student's t for a two-sided 99 % interval of ten values."""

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
    half = T_99 * statistics.stdev(samples) / math.sqrt(len(samples))
    print(f"{name}: {mean:.3f} ± {half:.3f}")
    return mean - half, mean + half


@functools.cache
def swarm(seed_uplink: int, seed: int) -> dict[str, dict[str, float]]:
    book = definitions("clustering")
    return book["by_class"](book["simulate"](seed_uplink, seed=seed))


def test_with_a_fast_seed_classes_cluster_and_finish_in_order() -> None:
    runs, seconds = [swarm(200, seed) for seed in SEEDS], []
    for kind, classmates in {"fast": 5, "medium": 6, "slow": 5}.items():
        low, _ = interval(f"own, {kind}", (it["own"][kind] for it in runs))
        assert low > classmates / 18
        seconds += interval(f"seconds, {kind}", (it["seconds"][kind] for it in runs))
    assert seconds == sorted(seconds)
    for five in combinations(runs, 5):  # The notebook averages five runs.
        slow, medium, fast = map(sum, zip(*(it["seconds"].values() for it in five), strict=True))
        assert fast < medium < slow


def test_a_slow_seed_weakens_the_clustering_and_the_reward() -> None:
    bounds: dict[str, list[float]] = {"own": [], "gap": []}
    for uplink in (100, 200):
        runs = [swarm(uplink, seed) for seed in SEEDS]
        gaps = (it["seconds"]["slow"] - it["seconds"]["fast"] for it in runs)
        bounds["own"] += interval(f"own, seed of {uplink}", (it["own"]["fast"] for it in runs))
        bounds["gap"] += interval(f"gap, seed of {uplink}", gaps)
    assert all(it == sorted(it) for it in bounds.values())


def test_forty_peers_with_453_pieces_have_the_same_orderings() -> None:
    book, size = definitions("clustering"), {"counts": (13, 14, 13), "pieces": 453, "part": 16}
    runs = (book["simulate"](uplink, seed=SEEDS[0], **size) for uplink in (200, 100))
    ample, scarce = map(book["by_class"], runs)
    print(ample, scarce)
    first, second = ample["seconds"], scarce["seconds"]
    assert min(ample["own"].values()) > 13 / 39
    assert first["fast"] < first["medium"] < first["slow"]
    assert scarce["own"]["fast"] < ample["own"]["fast"]
    assert second["slow"] - second["fast"] < first["slow"] - first["fast"]


def test_fifty_leechers_are_within_15_percent_of_the_fluid_model() -> None:
    book = definitions("fluid-model")
    model = book["Model"](arrivals=1 / 12, seeding=150, pieces=200)
    ours = book["measured"](book["simulate"](model, part=64, seed=SEEDS[0]), model)
    print(model.seconds, ours)
    assert model.arrivals * model.seconds > 50
    assert model.seconds < ours["seconds"] < 1.15 * model.seconds


def test_bittyrant_gains_amid_skewed_uplinks() -> None:
    book = definitions("bittyrant")
    runs = (book["simulate"](book["SKEWED"], seed=seed) for seed in SEEDS)
    ratios = [book["speed_up"](run) for run in runs]
    # The mean of the ratios themselves would exceed 1 even for equal clients.
    low, high = map(math.exp, interval("log of the speed-up", map(math.log, ratios)))
    print(f"median {statistics.median(ratios):.2f}, interval {low:.2f} to {high:.2f}")
    assert low > 1
    assert math.prod(sorted(ratios)[:4]) > 1, "the notebook averages four runs"
    equal = [book["speed_up"](book["simulate"](book["EQUAL"], seed=seed)) for seed in SEEDS]
    print(f"median amid equal uplinks {statistics.median(equal):.2f}")
    assert statistics.median(equal) < low
