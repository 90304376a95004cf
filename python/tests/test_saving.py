"""Tables, topologies, pictures and charts in the formats of other programs."""

from __future__ import annotations

import csv
import json
import struct
import sys
from pathlib import Path
from xml.etree import ElementTree

import duckdb
import networkx
import peerglass as pg
import polars
import pytest

LAB = pg.Scenario(peers=20, duration=30, lookup=[{"count": 5, "at": 20}])


@pytest.fixture(scope="module")
def run() -> pg.Run:
    faults = [pg.partition([0, 1], at=19), pg.byzantine(4, behaviour="silent", at=19)]
    return LAB.simulate(capture="wire", faults=faults)


def test_rows_are_those_that_pyarrow_reads(run: pg.Run) -> None:
    found = pg.Experiment({"a": LAB, "b": LAB}, measures={"n": "peers"}, runs=2).run()
    replay = run.replay()
    tables = [run.records, run.records.head(1030), run.messages, run.operations, run.peers]
    tables += [run.filter("seq < 0"), found.runs, found.means, found.differences]
    tables += [replay.messages, replay.states, replay.faults]
    assert len(run.records) > 2048
    for table in tables:
        assert list(table) == table.to_arrow().to_pylist(), table


def test_libraries_still_read_a_table_by_columns(run: pg.Run) -> None:
    peers = run.peers
    assert polars.DataFrame(peers)["peer"].dtype == polars.UInt32
    assert duckdb.sql("select count(*) from peers").fetchall() == [(20,)]


def test_csv_and_json_need_no_library(
    run: pg.Run, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for library in ("pyarrow", "polars", "pandas"):
        monkeypatch.setitem(sys.modules, library, None)
    table = run.filter("kind == sent").head(3)
    rows = [row | {"wire": row["wire"].hex()} for row in table]
    assert json.loads(table.to_json()) == json.loads(table.to_json(tmp_path / "t").read_text())
    assert json.loads(table.to_json()) == rows and len(rows) == 3
    with table.to_csv(tmp_path / "new" / "t.csv").open(newline="") as file:
        texts = [{name: "" if it is None else str(it) for name, it in row.items()} for row in rows]
        assert list(csv.DictReader(file)) == texts
    assert table.head(0).to_csv().split() == [",".join(table.columns)]
    assert json.loads(table.head(0).to_json()) == []
    assert "[[0, 1]" in run.replay().faults.to_csv()


def test_networkx_reads_a_saved_topology(run: pg.Run, tmp_path: Path) -> None:
    topology = run.topology(25)
    graph = topology.to_networkx()
    saved = json.loads(topology.save(tmp_path / "t.json").read_text())
    assert networkx.utils.graphs_equal(networkx.node_link_graph(saved, edges="edges"), graph)
    read = networkx.read_graphml(topology.save(tmp_path / "t.graphml"))
    assert sorted(read.edges(data="kind")) == sorted(graph.edges(keys=True))
    for peer, attributes in graph.nodes.items():
        assert read.nodes[peer] == attributes | {"since_ns": int(attributes["since_ns"])}
    assert read.nodes["p4"]["byzantine"] is True


def test_everything_drawn_saves_as_svg_and_png(run: pg.Run, tmp_path: Path) -> None:
    replay = run.replay(20, 21)
    for drawn in (run.topology(), run.chart(), run.sequence(), replay, replay.at(20)):
        svg = ElementTree.parse(drawn.save(tmp_path / "new" / "a.svg")).getroot()
        png = drawn.save(tmp_path / "a.PNG").read_bytes()
        assert png.startswith(b"\x89PNG")
        size = [2 * float(svg.attrib[side]) for side in ("width", "height")]
        assert struct.unpack(">II", png[16:24]) == pytest.approx(size, abs=2)


@pytest.mark.filterwarnings("error")
def test_a_picture_warns_of_every_ending_of_another_format(run: pg.Run, tmp_path: Path) -> None:
    for drawn in (run.sequence(), run.replay(20, 21).at(20)):
        for name in ("a.html", "a.json", "a.pdf", "a.svg.txt"):
            with pytest.warns(UserWarning, match="will contain SVG: end the name in") as caught:
                assert drawn.save(tmp_path / name).read_text("utf-8") == drawn.svg
            assert [it.filename for it in caught] == [__file__]
        for name in ("a.SVG", "a"):
            drawn.save(tmp_path / name)


def test_without_the_renderer_the_error_says_what_to_install(
    run: pg.Run, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setitem(sys.modules, "vl_convert", None)
    for drawn in (run.topology(), run.chart(), run.replay(20, 21)):
        with pytest.raises(pg.PeerglassError, match="pip install vl-convert-python"):
            drawn.save(tmp_path / "a.png")
    assert list(tmp_path.iterdir()) == []
    # Released scripts may have saved pictures under this name.
    with pytest.warns(UserWarning, match="will contain SVG.*pip install vl-convert-python"):
        assert run.sequence().save(tmp_path / "a.png").read_text().startswith("<svg")
