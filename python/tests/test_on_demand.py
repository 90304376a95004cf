"""A run whose records are computed on demand equals one that was recorded at once."""

from __future__ import annotations

import gc
import json
import os
import signal
import subprocess
import sys
import warnings
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import peerglass as pg
import pytest
from peerglass._records import memory, on_demand
from sizes import LONG, sized

SCENARIO = pg.Scenario(
    peers=160,
    duration="60 s",
    join={"within": "30 s"},
    kademlia={"k": 4},
    network={"loss": 0.02},
    group=[{"name": "few", "peers": [1, 2]}],
    lookup=[{"count": 200, "at": "30 s", "within": "25 s"}],
    faults=[pg.crash(3, at=35, back=45)],
)
"""It has several segments."""

SMALL = pg.Scenario(peers=8, duration="20 s")

VIEWS: dict[str, Callable[[pg.Run], Any]] = {
    "early topology": lambda run: vars(run.topology(10)),
    "late replay": lambda run: run.replay(44, 46)._native.json(),
    "why": lambda run: run.why(60_000),
    "early replay": lambda run: run.replay(5, 6, filter="peer < 9")._native.json(),
    "walk": lambda run: str(run.operation("p3:kad#1")),
    "steps": lambda run: run.operation("p150:kad#1").steps,
    "operation": lambda run: run.replay(operation="p150:kad#1")._native.json(),
    "topology": lambda run: vars(run.topology()),
    "rows": lambda run: list(run.rows("kind == down || kind == fault")),
    "filter": lambda run: run.filter("peer == 7 && time > 30s").to_arrow().to_pylist(),
    "records": lambda run: run.records.to_polars().drop("wire").write_csv(),
    "count": lambda run: run.count("type == FIND_NODE"),
    "tables": lambda run: [it.to_arrow() for it in (run.messages, run.peers, run.operations)],
    "sequence": lambda run: run.sequence("peer == 9").svg,
    "chart": lambda run: vars(run.chart("alive")),
    "facts": lambda run: (len(run), bool(run), repr(run), run.header, run.summary, run.unmet),
}


@pytest.fixture(scope="module")
def eager(tmp_path_factory: pytest.TempPathFactory) -> pg.Run:
    return SCENARIO.simulate(7, folder=tmp_path_factory.mktemp("eager"))


def files(folder: Path) -> dict[Path, bytes]:
    return {it.relative_to(folder): it.read_bytes() for it in folder.rglob("*") if it.is_file()}


def is_on_demand(run: pg.Run) -> bool:
    return isinstance(run, on_demand.OnDemandRun)


def interrupt(*_: object) -> None:
    raise KeyboardInterrupt


@pytest.mark.parametrize(("budget", "threads"), [*sized([], [(1 << 30, 1)]), (8 << 20, 4)])
def test_every_view_equals_that_of_a_recording(
    eager: pg.Run, monkeypatch: pytest.MonkeyPatch, budget: int, threads: int
) -> None:
    monkeypatch.setattr(memory, "budget", lambda: budget)
    run = SCENARIO.simulate(7)
    with ThreadPoolExecutor(threads) as pool:
        equal = pool.map(lambda view: view(run) == view(eager), VIEWS.values())
        assert dict(zip(VIEWS, equal, strict=True)) == dict.fromkeys(VIEWS, True)
    assert run._native.memory() > 0


def test_an_early_view_computes_only_the_start(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(on_demand, "COUNTED_EVENTS", 0)
    run = SCENARIO.simulate()
    assert run and run.topology(2).nodes and run.why(100)
    assert not run.count("type == FIND_NODE && seq == 0")
    assert repr(run).endswith("records on demand>")
    assert f"{len(run):,} records" in repr(run)


def test_a_topology_and_the_first_walk_compute_no_records(eager: pg.Run) -> None:
    run = SCENARIO.simulate(7)
    for at in sized((0, 35), (0, 10, 35, 45.5, None)):
        assert vars(run.topology(at)) == vars(eager.topology(at))
    assert VIEWS["walk"](run) == VIEWS["walk"](eager)
    assert (run.topology(45.5).time, run.topology().time) == (45.5, 60)
    with pytest.warns(match="the topology has no links"):
        (raft := pg.Scenario(protocol="raft", peers=3, duration=12).simulate()).topology()
    assert run._native.memory() == raft._native.memory() == 0


def test_pictures_compute_no_records_until_a_row_is_read(
    eager: pg.Run, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setattr(on_demand, "COUNTED_EVENTS", 0)
    run = SCENARIO.simulate(7)
    replay, recorded = run.replay(44, 46), eager.replay(44, 46)
    frame, expected = replay.at(45), recorded.at(45)
    assert (frame.time, frame.record) == (expected.time, expected.record)
    assert frame._repr_html_() == expected._repr_html_()
    assert replay.save(tmp_path / "still.svg").read_text("utf-8") == recorded.still().svg
    assert run.operation("p20:kad#1")._repr_html_() == eager.operation("p20:kad#1")._repr_html_()
    assert run._native.memory() == 0
    assert frame.notes == expected.notes
    moment = frame.notes[-1]["start"], frame.notes[-1]["record"] - 1
    assert replay.at(*moment).svg == recorded.at(*moment).svg


@pytest.mark.long
def test_walks_record_the_run_once_they_have_cost_as_much_as_repeating_it(eager: pg.Run) -> None:
    run = SCENARIO.simulate(7)
    for name in ("p20:kad#1", "p30:kad#1", "p40:kad#1", "p7:kad#0"):
        assert str(run.operation(name)) == str(eager.operation(name))
    assert run._native.memory() == 0
    assert str(run.operation("p150:kad#1")) == str(eager.operation("p150:kad#1"))
    assert run._native.memory() > 0


def test_a_run_that_loses_its_log_keeps_its_topology(monkeypatch: pytest.MonkeyPatch) -> None:
    old = SMALL.simulate()
    expected = vars(old.topology())
    monkeypatch.setattr(on_demand, "LOG_BYTES", [*on_demand._logs.values()][-1].memory)
    new = SMALL.simulate()
    assert vars(old.topology()) == vars(new.topology()) == expected
    assert old._native.memory() > new._native.memory() == 0


def test_only_data_blocks_are_transfers_and_edges_carry_their_bytes(tmp_path: Path) -> None:
    fetchers = sized(4, 15)
    content = {"name": "f", "size": "2 MiB", "publishers": 1, "publish_at": 15, "fetch_at": 20}
    content |= {"fetchers": fetchers, "swarm": True, "order": "rarest-first"}
    lab = pg.Scenario(
        peers=fetchers + 1, duration=40, network={"up": "8 Mbit/s"}, content=[content]
    )
    stepped = lab.start()
    stepped.run_until(40)
    run, stored = lab.simulate(), lab.simulate(folder=tmp_path / "run")
    edges = run.topology().edges
    assert edges == stored.topology().edges == stepped.topology().edges
    transfers = [edge for edge in edges if edge["key"] == "transfer"]
    blocks = [*run.rows("kind == step && type == block")]
    data = [row for row in blocks if row["fields"]["bytes"] > 10_000]
    assert sum(edge["blocks"] for edge in transfers) == len(data) == len(blocks) - fetchers
    assert sum(edge["bytes"] for edge in transfers) > fetchers << 20
    pairs = {(row["other"], row["peer"]) for row in data}
    assert pairs < {(row["other"], row["peer"]) for row in blocks}
    drawn = [link for link in run.replay().links if link["kind"] == "transfer"]
    assert {(link["from"], link["to"]) for link in drawn} == pairs


def test_an_oversized_replay_is_refused_without_computing_records() -> None:
    run = pg.Scenario(protocol="swim", peers=20, duration="2 h").simulate()
    for window in sized([(600, None)], [(None, None), (600, None), (1, 7000)]):
        with pytest.raises(pg.PeerglassError, match="more than 200000 messages"):
            run.replay(*window)
    assert run._native.memory() == 0
    assert run.replay(20, 21).messages
    if LONG:
        assert run.replay(filter="seq < 999").messages


def test_saved_files_are_those_of_a_recording(eager: pg.Run, tmp_path: Path) -> None:
    run = SCENARIO.simulate(7)
    for folder in (run.save(tmp_path / "a/b"), run.folder, run.save(tmp_path / "c")):
        assert files(folder) == files(eager.folder)
    assert len(run) == len(eager)


def test_a_discarded_run_removes_its_folder_without_a_warning() -> None:
    own = pg.Scenario(pg.Kademlia, peers=2, duration=12)
    with warnings.catch_warnings(record=True, action="always", category=ResourceWarning) as caught:
        folders = [it.folder for it in (SMALL.simulate(), own.simulate(), own.start().finish())]
        own.start()
        gc.collect()
    assert not caught and not any(folder.exists() for folder in folders)


def test_an_interrupted_save_leaves_no_folder(tmp_path: Path) -> None:
    run = SMALL.simulate()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(run, "_simulation", SimpleNamespace(record=interrupt))
        for write in (lambda: run.save(tmp_path / "run"), lambda: run.folder):
            with pytest.raises(KeyboardInterrupt):
                write()
    assert files(run.save(tmp_path / "run")) == files(run.folder)


@pytest.mark.parametrize("capture", ["operations", "summary", "wire"])
def test_every_capture_level_is_computed(capture: str, tmp_path: Path) -> None:
    runs = [SMALL.simulate(capture=capture, folder=it) for it in (None, tmp_path / "run")]
    assert [*map(is_on_demand, runs)] == [True, False]
    assert len({run.export("json", tmp_path / "all.json").read_bytes() for run in runs}) == 1


def test_input_files_are_read_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path("notes").write_text("first")
    content = {"name": "notes", "path": "notes", "publishers": 1, "publish_at": "12 s"}
    scenario = SMALL.but(content=[content | {"fetchers": 2, "fetch_at": "15 s"}])
    run, eager = scenario.simulate(), scenario.simulate(folder=tmp_path / "eager")
    Path("notes").write_text("changed")
    monkeypatch.chdir(eager.folder)
    assert files(run.save(tmp_path / "saved")) == files(eager.folder)


def test_python_code_and_invariants_run_once() -> None:
    class Idle(pg.Protocol):
        pass

    assert not is_on_demand(pg.Scenario(Idle, peers=2).simulate())
    assert not is_on_demand(SMALL.simulate(intercept=lambda _: None))
    assert not is_on_demand(SMALL.but(laws=[lambda _: None]).simulate())
    assert not is_on_demand(SMALL.but(builtin_laws=True).simulate())


def test_a_late_window_names_the_length_of_the_run() -> None:
    with pytest.raises(pg.PeerglassError, match=r"starts at 99 s.* last record at [\d.]+ s"):
        SMALL.simulate().replay(99, 100)


@pytest.mark.parametrize("protocol", ["kademlia", pg.Kademlia])
def test_an_impossible_window_is_refused_without_computing_records(
    protocol: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    if protocol == "kademlia":
        monkeypatch.setattr(on_demand, "COUNTED_EVENTS", 0)
    run = SMALL.but(protocol=protocol).simulate()
    with monkeypatch.context() as patch:
        patch.setattr(on_demand.OnDemandRun, "_native", property(lambda _: pytest.fail("computed")))
        for condition in (None, "peer == 1"):
            with pytest.raises(pg.PeerglassError, match="starts at 11 s, after its end at 10 s"):
                run.replay(11, 10, filter=condition)
            with pytest.raises(pg.PeerglassError, match="starts at 21 s, but the run ends at 20 s"):
                run.replay(21, filter=condition)
    assert run.replay(10, 10).end == run.replay(10, 99).start == 10


def test_an_interrupted_run_has_the_records_up_to_its_summary() -> None:
    with pytest.raises(KeyboardInterrupt) as stopped:
        pg.Scenario(protocol="swim", peers=20, duration="100 h").simulate(progress=interrupt)
    run = vars(stopped.value)["run"]
    assert run.count("kind == sent") == sum(it["sent"] for it in run.summary["messages"].values())
    assert len(run) == len(pg.open(run.folder))


@pytest.mark.skipif(sys.platform == "win32", reason="needs interval timers")
def test_a_run_is_usable_after_an_interrupted_view(eager: pg.Run) -> None:
    run = SCENARIO.simulate(7)
    before = signal.signal(signal.SIGVTALRM, interrupt)
    try:
        for view in (len, pg.Run.replay, pg.Run.rows):
            with pytest.raises(KeyboardInterrupt):
                signal.setitimer(signal.ITIMER_VIRTUAL, 0.002)
                while True:
                    view(run)
    finally:
        signal.signal(signal.SIGVTALRM, before)
    assert VIEWS["records"](run) == VIEWS["records"](eager)


@pytest.mark.skipif(not hasattr(os, "fork"), reason="needs fork")
def test_a_child_that_is_forked_during_a_view_can_read_the_run(eager: pg.Run) -> None:
    script = f"""
import os, threading, peerglass as pg
run = pg.Scenario.from_text({SCENARIO.to_toml()!r}).simulate(7)
run.why(1)
threading.Thread(target=len, args=[run]).start()
if os.fork():
    os.wait()
print(len(run))
"""
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, check=True)
    assert [*map(int, done.stdout.split())] == [len(eager)] * 2


@pytest.mark.filterwarnings("error::pytest.PytestUnraisableExceptionWarning")
def test_runs_share_the_budget_and_release_it(monkeypatch: pytest.MonkeyPatch) -> None:
    runs = [SMALL.simulate() for _ in range(6)]
    first, size = list(runs[0].rows()), runs[0]._native.memory()
    monkeypatch.setattr(memory, "budget", lambda: 2 * size)
    assert all(list(run.rows()) == first for run in runs * 2)
    assert len(on_demand._caches) == 3
    runs.append(SMALL.simulate())  # one that is never viewed
    runs.clear()
    assert not on_demand._caches


@pytest.mark.parametrize("is_stored", [False, True])
def test_a_table_that_exceeds_memory_is_refused(
    eager: pg.Run, monkeypatch: pytest.MonkeyPatch, tmp_path: Path, is_stored: bool
) -> None:
    run = eager if is_stored else SCENARIO.simulate(7)
    monkeypatch.setattr(memory, "most_rows", lambda _: 160)
    for view in (
        lambda: run.records,
        lambda: run.messages,
        lambda: run.filter("seq <= 160"),
    ):
        with pytest.raises(pg.PeerglassError, match=r"more than 160 rows.*with a filter"):
            view()
    assert run._native.is_counted() == is_stored
    assert len(run.filter("seq < 160")) == len(list(run.rows(limit=160))) == 160
    file = run.export("csv", tmp_path / "streamed.csv", "seq < 500")
    with pytest.raises(pg.PeerglassError, match="filter"):
        run.export("csv", file, "seq <")
    assert len(file.read_bytes().splitlines()) == 501


@pytest.mark.parametrize("is_stored", [False, True])
@pytest.mark.parametrize("condition", [None, "kind == sent || kind == up"])
def test_rows_are_read_in_pages(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, is_stored: bool, condition: str | None
) -> None:
    run = SMALL.simulate(folder=tmp_path if is_stored else None)
    whole = list(run.rows(condition))
    for size in (50, len(whole)):
        monkeypatch.setattr(memory, "page_rows", lambda size=size: size)
        for limit in (None, 0, 1, 50, 51, 100, 10**6):
            assert list(run.rows(condition, limit)) == whole[:limit]
    assert len(whole) > 100


@pytest.mark.skipif(sys.platform != "linux", reason="needs `ulimit -v`")
def test_memory_in_use_does_not_count_as_available() -> None:
    script = """
import resource
from peerglass._records import memory
used = bytes(400 << 20)
mapped = int(open("/proc/self/statm").read().split()[0]) * resource.getpagesize()
resource.setrlimit(resource.RLIMIT_AS, (mapped + (100 << 20),) * 2)
assert 50 << 20 < memory.available() <= 101 << 20
"""
    subprocess.run([sys.executable, "-c", script], check=True)


def test_two_runs_over_budget_keep_their_caches(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(memory, "budget", lambda: 1)
    monkeypatch.setattr(on_demand, "COUNTED_EVENTS", 0)
    first, second, printed = (SMALL.simulate() for _ in range(3))
    assert len(first) == len(second) and repr(printed)
    assert first._native.is_counted() and second._native.is_counted()


@pytest.mark.skipif(sys.platform != "linux", reason="needs cgroups")
@pytest.mark.parametrize("file", ["memory.max", "a/memory.max", "memory/c/memory.limit_in_bytes"])
def test_the_limit_of_any_enclosing_cgroup_applies(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, file: str
) -> None:
    monkeypatch.setattr(memory, "_ROOT", tmp_path)
    for name, text in {
        "proc/self/cgroup": "4:memory:/c\n1:cpu:/\n0::/a/b\n",
        "sys/fs/cgroup/a/b/memory.max": "max\n",
        f"sys/fs/cgroup/{file}": "8000\n",
    }.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    assert memory.available() == 8000


def test_a_partial_run_names_its_window(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(SMALL.simulate(folder=tmp_path).folder)
    manifest = json.loads(Path("run.json").read_bytes()) | {"partial": "time in 5s..=6s"}
    Path("run.json").write_text(json.dumps(manifest))
    with pytest.warns(UserWarning, match="incomplete"):
        run = pg.open(tmp_path)
    assert repr(run).endswith("records, only `time in 5s..=6s`>") and run.topology(5).nodes
    with pytest.raises(pg.PeerglassError, match="only from 5 s to 6 s"):
        run.topology(4)
    assert repr(SMALL.simulate()).endswith("records>")


@pytest.mark.parametrize("at", [-1, 1e11, float("inf"), float("nan")])
def test_a_topology_at_an_impossible_time_is_refused(at: float) -> None:
    with pytest.raises(pg.PeerglassError, match="choose a time within the run"):
        SMALL.simulate().topology(at)
