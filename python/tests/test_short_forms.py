"""A short form gives the same scenario as its long form, in a file and in Python."""

from __future__ import annotations

import json
import random
import re
from datetime import timedelta
from pathlib import Path
from typing import Any

import peerglass as pg
import pytest
from generated import seeds
from peerglass._scenario.file_form import form_of
from test_keys import PLACES, TAGGED, words

BASE = {"title": "a scenario", "peers": 6, "duration": "30 s", "join": {"within": "0 s"}}
FILM = {"name": "film", "size": "1 KiB", "publishers": 1, "publish_at": "5 s"}
CUT = {"kind": "partition", "at": "5 s"}


def toml(value: Any) -> str:
    if isinstance(value, dict):
        return "{" + ", ".join(f'"{key}" = {toml(it)}' for key, it in value.items()) + "}"
    if isinstance(value, list):
        return f"[{', '.join(map(toml, value))}]"
    return json.dumps(value, ensure_ascii=False)


def text_of(keys: dict[str, Any]) -> str:
    return "".join(f"{key} = {toml(it)}\n" for key, it in keys.items() if it is not None)


def in_a_file(**keys: Any) -> pg.Scenario:
    return pg.Scenario.from_text(text_of(BASE | keys))


def in_python(**keys: Any) -> pg.Scenario:
    return pg.Scenario(**BASE | keys)


def digest(scenario: pg.Scenario) -> str:
    return scenario.simulate(capture="off").header["scenario_hash"]


def latency(mean: str) -> dict[str, Any]:
    return {"latency": {"kind": "constant", "mean": mean}}


def loss(**keys: Any) -> list[dict[str, Any]]:
    return [{"kind": "loss", "share": 0.1, **keys}]


FORMS = [
    ("title", None, "a scenario"),
    ("duration", 20, "20 s"),
    ("duration", 20.25, "20250 ms"),
    ("network", {"latency": "40 ms"}, latency("40 ms")),
    ("network", {"latency": 0.04}, latency("40 ms")),
    ("network", {"latency": 1}, latency("1 s")),
    ("network", [{"latency": "40 µs"}], latency("40 us")),
    ("fault", loss(), loss(at="0 s")),
    ("fault", loss(at=2, until=9)[0], loss(at="2 s", **{"for": "7 s"})),
    ("fault", loss(until="0.25 min"), loss(at="0 s", **{"for": "15 s"})),
    ("fault", loss(at=1, until=3, every=5), loss(at="1 s", every="5 s", **{"for": "2 s"})),
    ("fault", loss(to=[4, 2, 4]), loss(at="0 s", to={"peers": [2, 4]})),
    ("fault", [CUT | {"sides": [[0, 1]]}], [CUT | {"sides": [{"peers": [0, 1]}]}]),
    (
        "fault",
        [{"kind": "clock", "at": 5, "who": [1], "skew": -0.5}],
        [{"kind": "clock", "at": "5 s", "who": {"peers": [1]}, "skew": "-500 ms"}],
    ),
    ("lookup", {"count": 2, "at": 11}, [{"count": 2, "at": "11 s"}]),
    ("content", [FILM | {"publishers_from": [3]}], [FILM | {"publishers_from": {"peers": [3]}}]),
]


@pytest.mark.parametrize(("key", "short", "long"), FORMS)
def test_both_entrances_expand_a_short_form(key: str, short: Any, long: Any) -> None:
    file = in_a_file(**{key: short})
    same = [file, file.but(seed=1), in_python(**{key: short})]
    assert {*map(digest, same)} == {digest(in_a_file(**{key: long}))}
    assert file.title == "a scenario"


def outcome(scenario: pg.Scenario) -> str:
    """Returns the scenario's hash, or its error without the position."""
    try:
        return digest(pg.Scenario.from_text(scenario.to_toml()))
    except pg.PeerglassError as why:
        return re.sub(r":\d+|\nline \d.*", "", str(why))


@pytest.mark.parametrize(
    "path",
    [path for path, hint in PLACES.items() if form_of(hint).is_duration],
    ids=lambda path: ".".join(map(str, path)),
)
def test_every_time_may_be_a_number_of_seconds(path: tuple[Any, ...]) -> None:
    """Python writes the number as text, and the engine must read both alike."""
    protocol = path[0] if path[0] in words(PLACES["protocol",]) else None
    is_tagged = path[:2] in TAGGED and len(path) == 3
    for kind in words(PLACES[*path[:2], "kind"]) if is_tagged else [None]:
        keys: Any = 2.5
        for part in reversed(path):
            keys = [keys] if part == 0 else {part: keys}
            keys = {"kind": kind} | keys if kind and part == path[-1] else keys
        keys = {"protocol": protocol, "duration": "3 s"} | keys
        said = outcome(in_a_file(**keys))
        assert said == outcome(in_python(**keys)) and "invalid type" not in said


def test_python_and_the_engine_round_seconds_alike() -> None:
    [seed] = seeds(range(1))
    rng = random.Random(seed)
    numbers = [0.1 + 0.2, 0.5e-9, 1.5e-9, 2.5e-9, 3e7 + 0.1, 30_000_001, -0.0]
    for number in numbers + [rng.random() * 10.0 ** rng.randint(-9, 6) for _ in range(20)]:
        keys = {"network": {"jitter": number}, "duration": "1 ms"}
        assert digest(in_a_file(**keys)) == digest(in_python(**keys)), number


@pytest.mark.parametrize(
    ("key", "value", "says"),
    [
        ("duration", -1, "`-1 s` is not a duration"),
        ("duration", 3_162_240_001, "longer than a century"),
        ("duration", "5", "has no unit"),
        ("duration", True, "or a number of seconds"),
        ("network", {"latency": "40"}, "has no unit"),
        ("network", {"latency": "cities"}, "expected a duration, or a table"),
        ("network", {"up": 8}, "with its unit"),
        ("fault", loss(at=5, until=5), "before it begins"),
        ("fault", loss(until=5, **{"for": 5}), "both `until` and `for`"),
        ("fault", loss(until="soon"), "`until` of the loss fault"),
        ("fault", loss(untill=5), "did you mean `until`"),
        # It could be peer 3, or three peers.
        ("fault", loss(to=3), r"the name of a group, a list of peers such as \[3\]"),
        ("fault", [CUT | {"sides": [0, 1]}], "the name of a group"),
        ("fault", loss(to=[6]), "there is no peer"),
    ],
)
def test_both_entrances_refuse_a_mistake(key: str, value: Any, says: str) -> None:
    line = [*(BASE | {key: value})].index(key) + 1
    with pytest.raises(pg.PeerglassError, match=rf"toml:{line}:.*{says}"):
        in_a_file(**{key: value}).simulate()
    with pytest.raises(pg.PeerglassError, match=says):
        in_python(**{key: value}).simulate()


@pytest.mark.parametrize("number", ["nan", "inf", "1e300"])
def test_a_file_refuses_seconds_that_are_no_time(number: str) -> None:
    with pytest.raises(pg.PeerglassError, match=r"toml:2:.*a duration"):
        pg.Scenario.from_text(f"peers = 2\nduration = {number}").simulate()


def test_faults_are_added_to_a_single_one_of_a_file() -> None:
    run = in_a_file(fault=loss(until=3)[0]).simulate(faults=pg.crash(2, at=timedelta(seconds=9)))
    assert run.summary["crashes"] == 1


def test_the_variants_of_an_experiment_may_have_short_forms(tmp_path: Path) -> None:
    def times(latencies: list[Any], fault: list[dict[str, Any]]) -> list[float]:
        measures = {"time": "lookups.seconds.mean"}
        keys = BASE | {"lookup": [{"count": 3, "at": "11 s"}], "fault": fault}
        keys |= {"sweep": {"network.latency": latencies}}
        keys |= {"experiment": {"runs": 2, "measures": measures}}
        (tmp_path / "lab.toml").write_text(text_of(keys))
        return [row["mean"] for row in pg.Experiment.from_file(tmp_path / "lab.toml").run().means]

    long = [latency(mean)["latency"] for mean in ("20 ms", "80 ms")]
    near, far = times(["20 ms", 0.08], loss(until=2))
    assert near < far and [near, far] == times(long, loss(at="0 s", **{"for": "2 s"}))
