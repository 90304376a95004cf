"""Replays, space-time diagrams and topologies, as Python programs and notebooks get them."""

from __future__ import annotations

import copy
import itertools
import json
import math
import pickle
import sys
import typing
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import duckdb
import peerglass as pg
import pytest
from browser import Browser
from displayed import Elements, drawn, words
from peerglass import frame
from pingpong import PingPong

ROWS = {
    "messages": frame.MessageRow,
    "states": frame.StateRow,
    "links": frame.LinkRow,
    "timers": frame.TimerRow,
    "faults": frame.FaultRow,
    "notes": frame.NoteRow,
    "operations": frame.OperationRow,
    "progress": frame.ProgressRow,
}
HOSTILE = '"></iframe><script>alert(1)</script>&amp;'


@pytest.fixture(scope="module")
def raft() -> pg.Run:
    """Returns a run in which p4 leads, is cut off with p0 from 2 s to 4 s, and p0 crashes."""
    return pg.Scenario(
        HOSTILE,
        protocol="raft",
        peers=5,
        duration="5 s",
        network={"latency": {"kind": "uniform", "min": "10 ms", "max": "40 ms"}},
        join={"within": "0 s"},
        workload=[{"kind": "propose", "rate": "2 /s", "from": "1 s"}],
        faults=[pg.partition([0, 4], at="2 s", until="4 s"), pg.crash(0, at="3.5 s", back="4 s")],
    ).simulate(seed=1)


@pytest.fixture(scope="module")
def lookups() -> pg.Run:
    lookup = [{"count": 3, "at": "10 s"}]
    keys = {"peers": 30, "duration": "15 s", "join": {"within": "5 s"}, "kademlia": {"k": 3}}
    return pg.Scenario("lookups", lookup=lookup, **keys).simulate(seed=1)


@pytest.fixture(scope="module")
def documents(
    raft: pg.Run, lookups: pg.Run, tmp_path_factory: pytest.TempPathFactory
) -> list[tuple[pg.Replay, Any]]:
    """Returns two replays, each with the document that it saves."""
    file = tmp_path_factory.mktemp("documents") / "r.json"
    return [
        (it, json.loads(it.save(file).read_bytes())) for it in (raft.replay(), lookups.replay())
    ]


@pytest.mark.parametrize("name", ["peers", *ROWS])
def test_tables_hold_the_document_with_the_same_types_when_empty(
    name: str, documents: list[tuple[pg.Replay, Any]]
) -> None:
    schemas, rows = [], 0
    for replay, document in documents:
        saved = document["tables"][name]
        table = getattr(replay, name)
        for found, row in zip(table.to_arrow().to_pylist(), saved["rows"], strict=True):
            if found.get("kind") in ("cells", "buckets", "countdown"):
                found["value"] = json.loads(found["value"])
            assert found == dict(zip(saved["columns"], row, strict=True))
        assert len(table.to_pandas()) == table.to_polars().height == len(table)
        assert duckdb.sql("select count(*) from (from 'table')").fetchall() == [(len(table),)]
        schemas += [table.to_arrow().schema, table.head(0).to_arrow().schema]
        rows += len(table)
    assert all(schema == schemas[0] for schema in schemas)
    assert rows or name == "links"
    assert name == "peers" or set(typing.get_type_hints(ROWS[name])) == set(schemas[0].names)


def test_polars_needs_no_pyarrow(raft: pg.Run, monkeypatch: pytest.MonkeyPatch) -> None:
    faults = raft.replay().faults
    expected = faults.to_polars()
    monkeypatch.setitem(sys.modules, "pyarrow", None)
    assert faults.to_polars().equals(expected) and expected["sides"].null_count() < len(faults)
    monkeypatch.setitem(sys.modules, "polars", None)
    with pytest.raises(pg.PeerglassError, match="pip install pyarrow"):
        faults.__arrow_c_stream__()


def test_json_lines_give_the_same_replay_as_their_run(raft: pg.Run, tmp_path: Path) -> None:
    replay = pg.Replay.open(raft.export("jsonl", tmp_path / "run.jsonl"), end="2 s")
    assert len(replay.messages) > 0
    assert replay.messages.to_arrow() == raft.replay(end="2 s").messages.to_arrow()
    with pytest.raises(pg.PeerglassError, match=r"cannot replay .*missing"):
        pg.Replay.open(tmp_path / "missing")


def test_a_window_a_filter_and_an_operation_select_messages(raft: pg.Run, lookups: pg.Run) -> None:
    window = raft.replay("2 s", 3)
    assert (window.title, window.start, window.end, window.warnings) == (HOSTILE, 2, 3, [])
    assert len(window.messages.to_pandas().query("start >= 2")) == raft.count(
        "kind == sent && time >= 2s && time <= 3s"
    )
    votes = raft.replay(filter="type == VOTE").messages
    assert len(votes) == raft.count("kind == sent && type == VOTE") > 4
    one = lookups.replay(operation="p7:kad#1").messages.to_pandas()
    assert set(one["operation"]) == {"p7:kad#1"}
    with pytest.warns(UserWarning, match="did you mean `REQUEST_VOTE`"):
        raft.replay(filter="type == REQUEST_VOT")


@pytest.mark.parametrize("time", ["soon", -1, float("nan"), "1 h"])
def test_an_invalid_start_is_refused(time: Any, raft: pg.Run) -> None:
    with pytest.raises(pg.PeerglassError):
        raft.replay(time)


def test_a_frame_has_the_messages_in_flight_and_the_state(raft: pg.Run, lookups: pg.Run) -> None:
    replay = raft.replay()
    sent = next(raft.rows("kind == sent && time > 1s"))
    time = int(sent["t_ns"]) / 1e9
    for last in [sent["seq"] - 1, sent["seq"]]:
        flying = raft.count(f"kind == sent && seq <= {last}")
        flying -= raft.count(f"kind in {{received, dropped}} && seq <= {last}")
        assert len(replay.at(time, last).messages) == flying
    split = replay.at("3.4 s")
    assert [fault["kind"] for fault in split.faults] == ["partition"]
    assert split.state(pg.Peer(4))["role"] == "leader" and split.state(4)["term"] == "1"
    assert drawn(split) == split.svg and "3.400 s" in words(split.svg)
    buckets = lookups.replay().at("15 s").state(7)["table"].values()
    contacts = lookups.topology().to_networkx().successors("p7")
    assert {f"p{peer}" for bucket in buckets for peer in bucket["peers"]} == set(contacts)


@pytest.mark.parametrize("time", [float("nan"), float("inf"), "0.9 s", "2.1 s"])
def test_a_frame_outside_the_replay_is_refused(time: Any, raft: pg.Run) -> None:
    with pytest.raises(pg.PeerglassError, match=r"from 1\.0 s to 2\.0 s"):
        raft.replay(1, 2).at(time)


def test_the_still_shows_the_fault_or_the_lookup(raft: pg.Run, lookups: pg.Run) -> None:
    still = raft.replay().still()
    assert still.faults and [still.state(peer)["role"] for peer in range(5)].count("leader") == 2
    assert "◆ key" in words(drawn(lookups.operation("p7:kad#1")))
    assert "<pre" in lookups.operation("p7:kad#0")._repr_html_()
    idle = pg.Scenario(PingPong, peers=2).simulate().replay()
    assert idle.still().time == idle.end


def test_the_name_of_the_file_selects_the_format(raft: pg.Run, tmp_path: Path) -> None:
    replay = raft.replay("1 s", "2 s")

    def saved(name: str) -> str:
        return replay.save(tmp_path / name).read_text(encoding="utf-8")

    assert saved("a.HTML").startswith("<!doctype html>")
    assert json.loads(saved("a.json"))["format"] == "peerglass-replay"
    assert "/vega/v5" in json.loads(saved("a.vg.json"))["$schema"]
    assert saved("a.svg") == replay.still().save(tmp_path / "b.svg").read_text(encoding="utf-8")
    with pytest.raises(pg.PeerglassError, match=r"one of \.html"):
        saved("a.gif")
    assert not (tmp_path / "a.gif").exists()
    with pytest.raises(TypeError, match="save"):
        pickle.dumps(replay)


def test_the_alternatives_to_pickling_work(raft: pg.Run, tmp_path: Path) -> None:
    replay = raft.replay(1, 2)
    still = replay.at(1.5)
    with pytest.raises(TypeError, match=r"run\.save\(folder\) and peerglass\.Replay\.open"):
        pickle.dumps(replay)
    assert pg.Replay.open(raft.save(tmp_path / "run"), 1, 2).at(1.5).svg == still.svg
    with pytest.raises(TypeError, match=r"cannot pickle a Frame: .*frame\.svg.*frame\.messages"):
        pickle.dumps(still)
    assert pickle.dumps((still.svg, still.messages))
    assert copy.copy(still).states == still.states


@pytest.mark.filterwarnings("ignore:the topology has no links")
def test_a_title_stays_text_and_the_player_stays_in_its_sandbox(raft: pg.Run) -> None:
    replay = raft.replay("1 s", "2 s")
    elements = Elements(replay)
    assert [tag for tag, _ in elements.found] == ["div", "style", "iframe", "img"]
    assert elements.only("iframe")["sandbox"] == "allow-scripts allow-downloads"
    assert elements.only("iframe")["srcdoc"] == replay._native.html()
    assert HOSTILE in words(drawn(replay))
    for shown in [raft, raft.sequence(), raft.topology()]:
        assert not {"script", "svg", "iframe"} & {tag for tag, _ in Elements(shown).found}


def test_the_still_appears_only_where_the_player_was_removed(
    raft: pg.Run, tmp_path: Path, browser: Browser
) -> None:
    page = tmp_path / "cell.html"
    page.write_text(raft.replay("1 s", "2 s")._repr_html_(), encoding="utf-8")
    browser.open(page)
    height = "document.querySelector('img').offsetHeight"
    assert browser.run(height) == 0 and browser.errors == []
    browser.run("document.querySelector('iframe').remove()")
    assert browser.run(height) > 300


def test_a_diagram_has_the_first_matching_messages(raft: pg.Run) -> None:
    sent = list(raft.rows("kind == sent && type == APPENDED && time > 2s", 7))
    picture = raft.sequence("type == APPENDED && time > 2s", limit=7)
    sendings = [text.split()[:4] for text in words(picture.svg) if " → " in text and "=" in text]
    assert sendings == [[f"p{row['peer']}", "→", f"p{row['other']}", "APPENDED"] for row in sent]
    assert picture.note == "the first 7"
    assert raft.sequence(limit=10**9).note == "the first 200"
    assert raft.sequence("type == VOTE").note == ""
    with pytest.warns(UserWarning, match="no message was sent that matches `peer == 99`"):
        unmatched = raft.sequence("peer == 99")
    for empty in [unmatched, raft.sequence(limit=0)]:
        assert not [text for text in words(empty.svg) if " → " in text]


@pg.message
class First:
    pass


@pg.message
class Second:
    pass


class SendsTwo(pg.Protocol):
    def on_command(self, command: object, cx: pg.Context) -> None:
        cx.send(1, First())
        cx.send(1, Second())

    def on_message(self, sender: pg.Peer, message: object, cx: pg.Context) -> None:
        cx.emit("got", what=type(message).__name__)


@pytest.mark.parametrize(
    ("order", "remarks"),
    [
        (["First", "Second"], ["", ""]),
        (["Second", "First"], [", before the earlier First", ""]),
        (["First", "Second", "Second"], ["", "", " again (duplicate)"]),
    ],
)
def test_a_counterexample_shows_arrival_order_and_duplicates(
    order: list[str], remarks: list[str]
) -> None:
    def never(world: pg.World) -> None:
        assert [event.what for event in world.peers[1].events] != order

    scenario = pg.Scenario(SendsTwo, peers=2, asks=[pg.ask(0, "go")], laws=[never])
    found = scenario.check(surprises=1, kinds=["copied"])
    assert drawn(found) == found.sequence().svg
    assert [text for text in words(drawn(found)) if text.startswith("p1 receives")] == [
        f"p1 receives {name} from p0{remark}" for name, remark in zip(order, remarks, strict=True)
    ]
    assert found.replay().still().notes[-1]["kind"] == "violation"


def test_a_topology_names_roles_sides_and_peers_that_are_down(raft: pg.Run) -> None:
    with pytest.warns(UserWarning, match="no peer of `raft` recorded a contact"):
        picture = raft.topology("3.9 s").picture()
    labels = " ".join(words(picture.svg))
    assert "p0 down side" in labels and "p4 leader side" in labels
    assert labels.count("leader") == 2 and "2 sides" in picture.note


def test_a_topology_marks_byzantine_peers_and_transfers() -> None:
    run = pg.Scenario(
        peers=6,
        duration="20 s",
        join={"within": "1 s"},
        content=[
            {
                "name": "f",
                "size": "1 MiB",
                "publishers": 1,
                "publish_at": "5 s",
                "fetchers": 2,
                "fetch_at": "10 s",
            }
        ],
        fault=[{"kind": "byzantine", "behaviour": "replay", "who": {"peers": [3]}, "at": "2 s"}],
    ).simulate()
    picture = run.topology().picture()
    assert "p3 Byzantine" in " ".join(words(picture.svg))
    assert "1 Byzantine" in picture.note and "transfers (blue)" in picture.note


def swarm(peers: int) -> pg.Topology:
    """Returns a topology whose keys are all close, and in which p7 seeds and p3 is down."""
    nodes: list[dict[str, Any]] = [
        {"id": f"p{peer}", "up": peer != 3, "role": "leecher", "key": f"{peer:064x}"}
        for peer in range(peers)
    ]
    nodes[7]["role"] = "seeder"
    edges = [
        {"source": f"p{peer}", "target": f"p{(peer + step) % peers}", "key": "contact"}
        for peer in range(peers)
        for step in (1, 2, 4)
    ]
    return pg.Topology({"nodes": nodes, "edges": edges, "graph": {"t_ns": "0"}})


@pytest.mark.parametrize("peers", [12, 13, 100, 150, 151, 1000])
def test_no_peer_of_a_topology_covers_another(peers: int) -> None:
    svg = ElementTree.fromstring(swarm(peers).picture().svg)
    dots = [[float(it.attrib[x]) for x in ("cx", "cy", "r")] for it in svg.iterfind(".//{*}circle")]
    assert len(dots) == peers and min(radius for *_, radius in dots) >= 3
    assert all(math.dist(a[:2], b[:2]) > a[2] + b[2] for a, b in itertools.combinations(dots, 2))


def test_a_topology_has_the_names_that_fit_and_a_key() -> None:
    named, crowd = (set(words(swarm(peers).picture().svg)) for peers in (100, 1000))
    assert {f"p{peer}" for peer in range(100)} < named
    assert {"leecher (98)", "seeder (1)", "down (1)"} < named
    assert {"p3", "p500", "p500 knows", "seeder (1)"} < crowd and "p8" not in crowd


def test_each_of_a_few_links_has_an_arrowhead() -> None:
    assert swarm(20).picture().svg.count('Z"') == 60 + 1  # and one in the key
