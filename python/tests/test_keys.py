"""The types of a scenario's keys agree with the engine, and a type checker can use them."""

from __future__ import annotations

import ast
import json
import re
import shutil
import subprocess
import sys
import tomllib
from collections.abc import Iterator, Mapping, Sequence
from datetime import timedelta
from pathlib import Path
from typing import Any, Literal, get_args, get_origin

import numpy
import peerglass as pg
import pytest
import tutorial
from peerglass import _native, keys, units
from peerglass._scenario.file_form import form_of
from peerglass._scenario.protocol_keys import ProtocolName, ProtocolTables
from peerglass.scenario import PYTHON_KEYS
from pingpong import PingPong
from prerequisites import require

Place = tuple[str | int, ...]


def places(hint: Any, path: Place = ()) -> Iterator[tuple[Place, Any]]:
    """Yields every place of a scenario file that has a type."""
    yield path, hint
    form = form_of(hint)
    for key, inner in form.keys.items():
        if path or key not in (*PYTHON_KEYS, "builtin_laws"):
            yield from places(inner, (*path, key))
    if form.item:
        yield from places(form.item, (*path, 0))


def words(hint: Any) -> set[str]:
    if get_origin(hint) is Literal:
        return set(get_args(hint))
    is_list = form_of(hint).item is not None
    return set() if is_list else {word for inner in get_args(hint) for word in words(inner)}


def leaves(hint: Any) -> set[Any]:
    if get_origin(hint) in (Literal, Mapping, Sequence):
        return set()
    return {hint}.union(*map(leaves, get_args(hint)))


def named(cases: Any) -> pytest.MarkDecorator:
    listed = list(cases)
    ids = [".".join(map(str, path)) for path, _ in listed]
    return pytest.mark.parametrize(("path", "hint"), listed, ids=ids)


PLACES = dict(places(keys.Keys))
TAGGED = [("network", "latency"), ("network", "loss")]
"""The tables whose keys depend on their `kind`."""


def refusals(path: Place, value: Any, folder: Path) -> list[str]:
    """Returns what the engine says of `value` at `path`, in each context that reads it."""
    protocols = {"kademlia": ["files", "kademlia"], "order": ["raft"]}.get(str(path[0]))
    protocols = protocols or [path[0] if path[0] in ProtocolTables.__annotations__ else "files"]
    is_tagged = path[:2] in TAGGED and len(path) == 3
    said = []
    for protocol in protocols:
        for kind in words(PLACES[*path[:2], "kind"]) if is_tagged else [None]:
            inner = value
            for part in reversed(path):
                inner = [inner] if part == 0 else {part: inner}
                if kind and part == path[-1]:
                    inner = {"kind": kind} | inner
            whole: Any = {"protocol": protocol, "peers": 3, "duration": 60} | inner
            text = pg.Scenario(**whole).to_toml()
            try:
                _native.check_scenario(text, "lab.toml", None)
                if path[0] == "experiment":
                    (folder / "lab.toml").write_text(text)
                    pg.Experiment.from_file(folder / "lab.toml")
                said.append("")
            except pg.PeerglassError as why:
                said.append(str(why))
    return said


def expected(said: list[str]) -> set[str]:
    listed = [re.split("unknown .* expected|must be", text)[1] for text in said]
    return set(re.findall(r'[`"](.*?)[`"]', "".join(listed)))


@named(place for place in PLACES.items() if form_of(place[1]).keys)
def test_a_table_has_the_keys_of_the_engine(path: Place, hint: Any, tmp_path: Path) -> None:
    typed = set(form_of(hint).keys)
    # The engine takes these out before it reads the rest.
    apart = {"order", "experiment", "compare", "sweep"}
    typed -= {
        (): {*apart, *PYTHON_KEYS, "builtin_laws", *ProtocolTables.__annotations__} - {"kademlia"},
    }.get(path, {"kind"} if path in TAGGED else set())
    assert expected(refusals((*path, "colour"), 1, tmp_path)) == typed


@named(place for place in PLACES.items() if words(place[1]) and place[0] != ("protocol",))
def test_a_choice_has_the_words_of_the_engine(path: Place, hint: Any, tmp_path: Path) -> None:
    known = expected(refusals(path, "purple", tmp_path))
    if path == ("workload", 0, "kind"):
        for protocol in _native.protocol_names():
            workload = {"kind": "purple", "count": 1, "who": {"peers": [19]}}
            lab: Any = {"protocol": protocol, "workload": [workload]}
            with pytest.raises(pg.PeerglassError, match="accept no request") as refused:
                pg.Scenario(peers=20, duration=60, **lab).start()
            known |= set(re.findall(r"(?:there are|there is|,) (\w+)(?=,|$)", str(refused.value)))
    assert known == words(hint)


def test_every_protocol_has_a_name_and_a_table() -> None:
    names = set(_native.protocol_names())
    assert (words(ProtocolName), set(ProtocolTables.__annotations__)) == ({"files", *names}, names)


def test_every_key_takes_values_of_its_type_and_no_others(tmp_path: Path) -> None:
    checked = 0
    for path, hint in PLACES.items():
        if not path or path[-1] == 0:
            continue
        # A duration is the only type that takes a `timedelta`.
        samples = [(timedelta, timedelta(seconds=1)), (float, 0.5), (int, 1), (bool, True)]
        for kind, value in [*samples, (str, "x")]:
            if kind in leaves(hint):
                said = refusals(path, value, tmp_path)
                assert not any(re.search("invalid type|not a unit", it) for it in said), said
                checked += 1
                break
        if leaves(hint) & {str, int, bool} and not leaves(hint) & {float, timedelta}:
            said = refusals(path, 0.5, tmp_path)
            assert any(re.search("invalid (type|length|speed)", it) for it in said), (path, said)
    assert checked > 300


@pytest.mark.parametrize(
    "time",
    [
        "1.5 s",
        1.5,
        timedelta(milliseconds=1500),
        numpy.float32(1.5),
        numpy.float64(1.5),
        numpy.timedelta64(1500, "ms"),
        numpy.timedelta64(1_500_000_000, "ns"),
    ],
    ids=repr,
)
def test_a_time_has_many_forms(time: units.Duration) -> None:
    assert (units.nanoseconds(time), units.seconds(time)) == (1_500_000_000, 1.5)
    lab = pg.Scenario(
        PingPong,
        peers=numpy.int64(2),
        duration=numpy.int32(10),
        network={"latency": time},
        asks=pg.ask(0, pg.Peer(1), at=time),
        faults=pg.clock(1, skew=-2, at=time, until=timedelta(seconds=5)),
    )
    written = tomllib.loads(lab.to_toml())
    assert written["network"] == {"latency": {"kind": "constant", "mean": "1.5 s"}}
    assert (written["duration"], written["fault"][0]["skew"]) == ("10 s", "-2 s")
    sim = lab.start()
    sim.inject({"kind": "slow", "who": {"peers": [0]}, "each": 0.001, "for": time})
    run = sim.finish()
    assert int(next(run.rows("kind == received"))["t_ns"]) // 10**8 == 30
    assert run.replay(time).at(time).time == run.topology(time).time == 1.5


def test_numbers_give_the_same_run_as_text_and_a_valid_file() -> None:
    lab = pg.Scenario(peers=30, duration=300, network={"latency": "40 ms", "up": "8 Mbit/s"})
    spelt = pg.Scenario.from_text(
        'title = "a scenario"\npeers = 30\nduration = "5 min"\n'
        '[network]\nup = "8 Mbit/s"\nlatency = { kind = "constant", mean = "40 ms" }'
    )
    same = (lab, spelt, pg.Scenario.from_text(lab.to_toml()))
    assert len({it.simulate(capture="off").header["scenario_hash"] for it in same}) == 1
    assert lab["duration"] == 300


def test_a_sweep_takes_times_and_numbers_of_numpy() -> None:
    sweep = {"network.latency": [timedelta(milliseconds=20)], "peers": numpy.arange(3, 5)}
    lab = pg.Scenario(peers=3, duration=15)
    found = pg.Experiment(lab, measures={"n": "peers"}, sweep=sweep, runs=2).run()
    assert "network.latency = 0.02 s, peers = 4" in json.dumps(found.chart().spec)


PLANTED = """
from datetime import timedelta
import numpy
import peerglass as pg
from peerglass.keys import Network

slow: Network = {"latency": {"kind": "uniform", "min": 0.01, "max": timedelta(seconds=1)}}
lab = pg.Scenario(peers=30, duration=300, network={"latency": "40 ms", "up": "8 Mbit/s"})
lab.but(peers=numpy.int64(5), duration=numpy.float32(9), network=slow, churn=None)
lab.but({"network.loss": 0.1}, invariants=lambda world: True, faults=pg.crash("servers", back=3))
lab.but(workload=[{"kind": "put", "count": 5, "from": 20}], faults=[pg.loss(0.1, senders=[1])])
pg.Scenario(pg.Protocol, faults=pg.delay(1) | {"to": {"peers": [1]}}).check(max_faults=1)
pg.Scenario(pears=30)  # wrong
pg.Scenario(peers="30")  # wrong
pg.Scenario(peers=2.5)  # wrong
pg.Scenario(duration=[30])  # wrong
pg.Scenario(protocol="bittorrent")  # wrong
pg.Scenario(network={"latncy": "40 ms"})  # wrong
pg.Scenario(network={"up": 8})  # wrong
pg.Scenario(network={"latency": {"kind": "uniform", "mini": 1}})  # wrong
pg.Scenario(mesh={"radio": {"links": "six"}})  # wrong
pg.Scenario(lookup=[{"count": 5}])  # wrong
pg.Scenario(faults=[{"kind": "crash", "who": {"fractoin": 0.2}}])  # wrong
lab.but(durration=5)  # wrong
lab.but(kademlia={"alpha": "3"})  # wrong
lab.but(churn={"session": "30 s"})  # wrong
lab.run()  # wrong
lab.simulate().messages[0]  # wrong
pg.crash(3, until=30)  # wrong
pg.crash({"fractoin": 0.2})  # wrong
pg.loss("10 %")  # wrong
pg.loss(0.1, sender=1)  # wrong
pg.byzantine(3, behaviour="evil")  # wrong
pg.freeze(3, at=1)  # wrong
"""


def with_mistakes(script: str) -> str:
    """Returns the script, and its scenario once with a misspelt key and once with a wrong type."""
    calls = [it for it in ast.walk(ast.parse(script)) if isinstance(it, ast.Call)]
    [call] = [ast.unparse(it) for it in calls if ast.unparse(it.func) == "pg.Scenario"]
    wrong = [call.replace("duration=", "duraton="), re.sub(r"peers=(\d+)", r'peers="\1"', call)]
    return script + "".join(f"{line}  # wrong\n" for line in wrong)


@pytest.mark.untraced
def test_pyright_reports_the_planted_mistakes_and_nothing_else(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # Without Node on the path, pyright would download one.
    require(shutil.which("node"), "Node")
    monkeypatch.setenv("PYRIGHT_PYTHON_IGNORE_WARNINGS", "1")
    source = PLANTED + "".join(map(with_mistakes, tutorial.scripts("drive-a-network")))
    (tmp_path / "planted.py").write_text(source)
    settings = {"extraPaths": [str(Path(pg.__file__).parents[1])]}
    (tmp_path / "pyrightconfig.json").write_text(json.dumps(settings))
    command = [sys.executable, "-m", "pyright", "--outputjson", "--pythonpath", sys.executable]
    report = json.loads(subprocess.run(command, cwd=tmp_path, capture_output=True).stdout)
    errors = [it for it in report["generalDiagnostics"] if it["severity"] == "error"]
    lines = source.splitlines()
    reported = {lines[error["range"]["start"]["line"]] for error in errors}
    assert reported == {line for line in lines if line.endswith("# wrong")}
