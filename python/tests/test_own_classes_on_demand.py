"""The package's own classes record on demand, and a user's code never runs twice."""

from __future__ import annotations

import copy
import random
import statistics
import sys
import warnings
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from types import FrameType
from typing import Any

import peerglass as pg
import pytest
from generated import seeds
from peerglass import _forgery, _native, kademlia, swarm
from programs import python

DHT = pg.Scenario(pg.Kademlia, peers=4, duration=20, lookup=[{"count": 2, "at": 15}])
CONTENT = {"name": "f", "size": "100 KiB", "publishers": 1, "publish_at": 12, "fetch_at": 14}
SWARM = DHT.but(protocol=pg.Swarm, content=[CONTENT | {"fetchers": 3}])


def files(run: pg.Run) -> dict[Path, bytes]:
    found = filter(Path.is_file, run.folder.rglob("*"))
    return {it.relative_to(run.folder): it.read_bytes() for it in found}


def runs_handlers(view: Callable[[], object]) -> bool:
    before = _native.work()
    view()
    return _native.work() != before


def is_repeated(run: pg.Run) -> bool:
    return runs_handlers(lambda: len(run))


@pytest.mark.parametrize("seed", seeds(range(1)))
@pytest.mark.parametrize("lab", [DHT, SWARM, SWARM.but(protocol=pg.BitTorrent)])
def test_the_records_equal_those_of_a_recording(
    lab: pg.Scenario, seed: int, tmp_path: Path
) -> None:
    faults = [pg.crash(2, at=14.2, back=16), pg.byzantine(3, behaviour="equivocate", at=13)]
    lab = lab.but(faults=faults, network={"loss": 0.05}, parameters={"k": 3})
    run, eager = lab.simulate(seed), lab.simulate(seed, folder=tmp_path / "eager")
    states = run.states
    assert not runs_handlers(lambda: (run.summary, run.header, repr(run), run.unmet))
    assert is_repeated(run)
    assert not runs_handlers(lambda: (run.replay(), run.topology(), run.save(tmp_path / "saved")))
    assert files(run) == files(eager) == files(pg.open(tmp_path / "saved"))
    assert run.states == states


def test_any_view_can_be_the_first_on_any_thread(tmp_path: Path) -> None:
    views: list[Callable[[pg.Run], object]] = [
        lambda run: vars(run.topology(15)),
        lambda run: str(run.operation("p1:Kademlia#1")),
        lambda run: run.replay(14, 16).at(15).svg,
        lambda run: [*run.lookups],
    ]
    eager = DHT.simulate(folder=tmp_path)
    with ThreadPoolExecutor(2) as pool:
        seen = [pool.submit(view, DHT.simulate()) for view in views]
    assert [it.result() for it in seen] == [view(eager) for view in views]


class Mine(pg.Kademlia):
    def next_to_ask(self, candidates: list[pg.Peer], lookup: Any, cx: pg.Context) -> pg.Peer:
        return candidates[-1]


class Number(int):
    """It could have any methods."""


@pytest.mark.parametrize(
    "changes",
    [
        {"protocol": Mine},
        {"classes": {1: Mine}},
        {"parameters": {"k": Number(3)}},
        {"parameters": {"rejoin_delays": (1, Number(3))}},
        {"protocol": pg.Swarm, "parameters": {"slots": lambda: 1}},
        {"invariants": [lambda _: None]},
        {"network": {"corrupt": 0.01}},
    ],
)
def test_settings_that_may_hold_code_are_recorded_at_once(changes: dict[str, Any]) -> None:
    assert not is_repeated(DHT.but(changes).simulate())


def test_callbacks_and_metrics_cause_no_second_run() -> None:
    assert not is_repeated(DHT.simulate(progress=lambda _: None))
    seen: list[bool] = []
    measures = {"one": lambda run: seen.append(is_repeated(run)) or 1}
    pg.Experiment({"a": DHT, "b": DHT.but(peers=3)}, measures=measures, runs=2).run()
    assert seen == [False] * 4


PATCHES = {
    "method": (pg.Kademlia, "next_to_ask", Mine.next_to_ask),
    "inherited method": (pg.Swarm, "next_to_ask", Mine.next_to_ask),
    "base class": (pg.Protocol, "__init__", lambda _: None),
    "parameter": (pg.Kademlia, "k", 2),
    "code": (pg.Kademlia.next_to_ask, "__code__", Mine.next_to_ask.__code__),
    "global": (kademlia, "decided", lambda _, __, options: options[-1]),
    "hidden built-in": (kademlia, "sorted", lambda *a, **k: sorted(*a, **k)[::-1]),
    "state": (swarm.File, "copies", lambda *_: 0),
    "context": (pg.Context, "trace", lambda *_, **__: None),
    "show": (pg.Show, "role", lambda *_: None),
    "forgery": (_forgery, "withheld", lambda _: None),
    "standard class": (random.Random, "shuffle", lambda *_: None),
    "standard function": (statistics, "median_high", lambda _: 0),
}


@pytest.fixture(scope="module")
def unpatched(tmp_path_factory: pytest.TempPathFactory) -> dict[Path, bytes]:
    return files(SWARM.simulate(folder=tmp_path_factory.mktemp("unpatched")))


@pytest.mark.parametrize("patch", PATCHES)
def test_a_patch_runs_once_and_changes_no_earlier_run(
    patch: str, unpatched: dict[Path, bytes], monkeypatch: pytest.MonkeyPatch
) -> None:
    owner, name, value = PATCHES[patch]
    earlier = SWARM.simulate()
    monkeypatch.setattr(owner, name, value, raising=False)
    assert not is_repeated(DHT.but(protocol=pg.Swarm, peers=2).simulate())
    assert is_repeated(earlier)
    assert files(earlier) == unpatched
    assert getattr(owner, name) is value


def test_a_patch_from_before_the_import_is_noticed() -> None:
    program = """
import random
random.Random.shuffle = lambda *_: None
import peerglass as pg
print(repr(pg.Scenario(pg.Kademlia, peers=2, duration=20).simulate()))
"""
    assert python("-c", program).stdout.endswith(" records>\n")


def test_using_the_states_affects_no_run(tmp_path: Path) -> None:
    lab = SWARM.but(parameters={"k": 3})
    run = lab.simulate()
    copy.copy(next(iter(run.states[0].files.values())))
    type(run.states[0]).k = 1
    assert files(run) == files(lab.simulate(folder=tmp_path))
    assert is_repeated(lab.simulate())


def test_a_warning_is_issued_once() -> None:
    with pytest.warns(match="same id"):
        run = DHT.but(parameters={"id_bits": 1}).simulate()
    with warnings.catch_warnings(action="error"):
        assert is_repeated(run)


@contextmanager
def interrupted_in_a_handler() -> Iterator[pytest.ExceptionInfo[KeyboardInterrupt]]:
    countdown = iter(range(9, -1, -1))

    def profile(frame: FrameType, event: str, _: object) -> None:
        if (event, frame.f_code.co_name) == ("call", "on_message") and not next(countdown):
            raise KeyboardInterrupt

    sys.setprofile(profile)
    try:
        with pytest.raises(KeyboardInterrupt) as stopped:
            yield stopped
    finally:
        sys.setprofile(None)


def test_an_interrupted_run_has_the_records_up_to_its_summary() -> None:
    with interrupted_in_a_handler() as stopped:
        DHT.simulate()
    run = vars(stopped.value)["run"]
    assert is_repeated(run)
    assert run.count("kind == sent") == sum(it["sent"] for it in run.summary["messages"].values())


def test_a_run_is_usable_after_an_interrupted_view(unpatched: dict[Path, bytes]) -> None:
    run = SWARM.simulate()
    with interrupted_in_a_handler():
        len(run)
    assert files(run) == unpatched
