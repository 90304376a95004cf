"""What the Python code of 0.1.4 has pickled still loads, although its modules have moved."""

import importlib
import pickle
import time
from pathlib import Path
from typing import Any

import peerglass as pg
import pytest
from peerglass import _moved
from peerglass.world import World, WorldWarning


def load(name: str) -> Any:
    file = Path(__file__).with_name("pickles") / "c7a35ef4" / f"{name}.pickle"
    return pickle.loads(file.read_bytes())


def test_a_scenario_with_a_graph_repeats_its_violation() -> None:
    lab, violation = load("scenario"), load("violation")
    assert lab.labels == ("bern", "oslo")
    assert type(violation) is pg.InvariantViolated and "it has ticked" in str(violation)
    with pytest.raises(pg.InvariantViolated, match="it has ticked"):
        lab.simulate()


def test_the_results_of_searches_keep_their_verdicts() -> None:
    restless = load("restless")
    assert restless and not restless.gaps and "never evaluated" in str(restless)
    assert load("hunted").runs == 1 and not load("hunted")


def test_exceptions_and_warnings_keep_their_types() -> None:
    assert type(load("error")) is ZeroDivisionError
    assert type(load("warning")) is WorldWarning


def test_a_world_keeps_its_clocks_after_a_warning_is_loaded() -> None:
    async def year() -> str:
        return time.strftime("%Y")

    load("warning")
    with World(date="2030-06-01") as world:
        assert world.run(year()) == "2030"


def test_the_peers_of_a_swarm_load() -> None:
    assert [type(peer) for peer in load("peers")] == [pg.BitTorrent] * 2


def test_a_moved_module_is_loaded_only_once() -> None:
    for old, new in _moved.MODULES.items():
        assert importlib.import_module(old) is importlib.import_module(new)
