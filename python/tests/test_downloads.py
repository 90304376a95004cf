"""`run.downloads`, `lookups` and `transfers`, against records, the summary and arithmetic."""

import functools
import json
import re
import statistics
import subprocess
import sys
from collections import Counter
from pathlib import Path
from typing import Any

import peerglass as pg
import pytest
from test_discovery import Flooding

# The oracle asks for the messages of Python swarms in built-in runs too.
pytestmark = pytest.mark.filterwarnings("ignore:no record has the type")

MIB = 1 << 20
SIZE = 4 * MIB + 5000
START = 20


class Torrent(pg.BitTorrent):
    block_size = MIB
    part_size = 256 << 10
    period = 2.0


class Rider(pg.Swarm):
    def whom_to_serve(self, waiting: Any, file: Any, cx: pg.Context) -> None:
        return None


swarms = pytest.mark.parametrize("protocol", ["files", pg.Swarm, Torrent])


def swarm(protocol: Any = "files", resume: bool = False, **keys: Any) -> pg.Scenario:
    film: Any = {"name": "film", "size": f"{SIZE} B", "swarm": True, "order": "rarest-first"}
    film |= {"publishers": 1, "publishers_from": [0], "publish_at": 12}
    film |= {"fetchers": keys.get("peers", 7) - 1, "fetch_at": START, "resume": resume}
    lab = pg.Scenario(
        protocol=protocol, peers=7, duration=90, network={"up": "8 Mbit/s"}, content=[film]
    )
    return lab.but(**keys)


@functools.cache
def troubled(protocol: Any, resume: bool) -> pg.Run:
    faults = [
        pg.crash(1, at=START - 1),
        pg.crash(2, at=START + 3),
        pg.throttle(3, down="2 Mbit/s"),
        pg.crash(3, at=START + 16, back=START + 18),
        pg.throttle(4, down="400 kbit/s"),
    ]
    return swarm(protocol, resume, faults=faults).simulate(1)


@pytest.mark.parametrize(
    ("protocol", "parameters", "data", "index"),
    [
        ("files", {}, 5, 1),
        (pg.Swarm, {}, 5, 0),
        (pg.Swarm, {"block_size": SIZE}, 1, 0),
        (pg.Swarm, {"block_size": SIZE - 1}, 2, 0),
        (pg.BitTorrent, {}, 17, 0),
    ],
)
def test_the_summary_and_the_picture_have_the_blocks_of_the_protocol(
    protocol: Any, parameters: Any, data: int, index: int
) -> None:
    keys = {"parameters": parameters} if parameters else {}
    run = swarm(protocol, peers=2, duration=START + 0.9, **keys).simulate(1)
    assert run.summary["contents"][0]["blocks"] == data + index
    frame = run.replay().at(START + 0.9)
    assert frame.state(0)["blocks"]["solid"] == [True] * data
    assert not any(frame.state(1)["blocks"]["labels"][:-1])


def arrivals(run: pg.Run) -> list[tuple[float, int, int, int]]:
    """Returns the time, sender, receiver and bytes of each first copy, from the records."""
    first: dict[Any, tuple[float, int, int, int]] = {}
    sent = {it["seq"]: it["fields"] for it in run.rows("kind == sent && type == Block")}
    part = Torrent.part_size if run.count("type == Unchoke") else MIB
    for row in run.rows("kind in {received, event} && type in {Block, arrived}"):
        fields, time = row.get("fields") or sent[row["cause"]], int(row["t_ns"]) / 1e9
        if row["kind"] == "received" and isinstance(fields["block"], int):
            offset = fields["block"] * MIB + fields["part"] * part
            arrival = (time, row["other"], row["peer"], min(part, SIZE - offset))
            first.setdefault((row["peer"], offset), arrival)
        elif fields.get("cid", "").startswith("bafk"):  # a raw leaf
            arrival = (time, fields["from"]["peer"], row["peer"], fields["bytes"])
            first.setdefault((row["peer"], fields["cid"]), arrival)
    return list(first.values())


def assert_bytes_match_the_records(run: pg.Run) -> None:
    served: Counter[tuple[int, int]] = Counter()
    for _, source, to, size in arrivals(run):
        served[source, to] += size
    assert served and {(it["from"], it["to"]): it["bytes"] for it in run.transfers} == served
    for row in run.downloads:
        assert row["bytes"] == sum(n for (_, to), n in served.items() if to == row["peer"])
        assert row["uploaded"] == sum(n for (by, _), n in served.items() if by == row["peer"])
        assert (row["bytes"] == row["size"] == SIZE) == (row["result"] == "complete")


@swarms
@pytest.mark.parametrize("resume", [False, True])
def test_each_download_has_its_result_times_and_bytes(protocol: Any, resume: bool) -> None:
    run = troubled(protocol, resume)
    rows, restarted = list(run.downloads), "complete" if resume else "failed"
    results = [row["result"] for row in rows]
    assert results == ["absent", "down", restarted, "running", "complete", "complete"]
    assert rows[2]["reason"] == (None if resume else "its peer crashed")
    assert rows[2]["bytes"] > 0
    assert_bytes_match_the_records(run)

    last = {to: time for time, _, to, _ in arrivals(run)}
    for row in rows:
        end = last[row["peer"]] if row["result"] == "complete" else None
        times = row["start"], row["end"], row["seconds"]
        assert times == pytest.approx((START, end, end and end - START))
    [film] = run.summary["contents"]
    counts = [film[it] for it in ("whole", "failed", "under_way", "down_at_end", "absent")]
    assert counts == [*map(results.count, ("complete", "failed", "running", "down", "absent"))]


@swarms
def test_corrupt_blocks_and_those_fetched_again_do_not_count(protocol: Any) -> None:
    faults = [
        pg.byzantine(1, behaviour="corrupt"),
        pg.throttle(3, down="2 Mbit/s"),
        pg.crash(3, at=START + 16, back=START + 18, keep_state=False),
    ]
    run = swarm(protocol, resume=True, faults=faults, peers=4).simulate(1)
    assert_bytes_match_the_records(run)
    assert next(iter(run.downloads))["uploaded"] == 0


@swarms
def test_a_download_without_a_source_says_why_it_failed(protocol: Any) -> None:
    lab = swarm(protocol, peers=3, duration=300, faults=[pg.crash(0, at=START - 1)])
    run = lab.simulate(capture="off")
    assert [(it["result"], it["bytes"]) for it in run.downloads] == [("failed", 0)] * 2
    assert all(row["reason"] and row["end"] > START for row in run.downloads)
    with pytest.warns(UserWarning, match="no block reached"):
        run.chart("transfers")


@pytest.mark.parametrize("protocol", [pg.Swarm, Torrent])
def test_a_download_tells_an_unknown_provider_from_a_silent_one(protocol: Any) -> None:
    def reasons(cut_at: float) -> set[str]:
        lab = swarm(protocol, peers=3, duration=300, faults=[pg.partition([0], at=cut_at)])
        return {row["reason"] for row in lab.simulate(capture="off").downloads}

    assert reasons(0) == {"no provider has been found in 120 s"}
    assert reasons(START - 1) == {"no block has arrived for 120 s"}


def test_a_class_is_the_first_group_or_else_the_protocol(tmp_path: Path) -> None:
    groups = [{"name": "a", "range": "1..3"}, {"name": "b", "range": "2..4"}]
    run = swarm(pg.Swarm, group=groups, classes={(3, 4): Rider}).simulate(capture="off")
    frame = pg.open(run.save(tmp_path / "run")).downloads.to_pandas()
    assert list(frame["class"]) == ["a", "a", "b", "Rider", "Swarm", "Swarm"]
    assert list(frame[frame["protocol"] == "Rider"]["uploaded"]) == [0, 0]
    values = run.chart("completion", by="protocol").spec["data"]["values"]
    assert {it["protocol"] for it in values} == {"Rider", "Swarm"}


def test_every_way_of_running_gives_the_same_tables(tmp_path: Path) -> None:
    lab = swarm(lookup=[{"count": 5, "at": 30}])
    (tmp_path / "lab.toml").write_text(lab.to_toml(), encoding="utf-8")
    command = [sys.executable, "-m", "peerglass", "sim", "lab.toml", "--out", "command"]
    subprocess.run(command, cwd=tmp_path, check=True, capture_output=True)
    runs = [
        lab.simulate(),
        lab.simulate(capture="off"),
        lab.but(watch={}).simulate(capture="summary"),
        lab.start().finish(),
        pg.open(lab.simulate().save(tmp_path / "saved")),
        pg.open(tmp_path / "command"),
    ]
    assert len({(it.downloads.to_csv(), it.transfers.to_csv()) for it in runs}) == 1
    counted = list(runs[0].lookups)
    uncounted = [row | {"bytes": None} for row in counted]
    assert [list(it.lookups) for it in runs] == [counted, uncounted, uncounted, *[counted] * 3]


@pytest.mark.parametrize("protocol", ["files", pg.Swarm])
def test_the_files_of_one_peer_are_kept_apart(protocol: Any) -> None:
    sim = pg.Scenario(protocol=protocol, peers=3, duration=40).start(seed=1)
    sim.run_for(15)
    shared = [sim.peers[n].share(f"f{n}", size=f"{n + 1} MiB").wait() for n in (0, 1)]
    for content in shared:
        sim.peers[2].fetch(content)
    rows = [(it["from"], it["content"], it["bytes"]) for it in sim.finish().transfers]
    assert rows == [(0, "f0", MIB), (1, "f1", 2 * MIB)]


@pytest.mark.parametrize("protocol", ["files", pg.Kademlia])
def test_lookups_agree_with_the_records_and_the_summary(protocol: Any) -> None:
    run = pg.Scenario(
        protocol=protocol,
        peers=20,
        duration=40,
        kademlia={"k": 2},
        phases={"initialisation": 18},
        lookup=[{"count": 15, "at": at} for at in (15, 20, 25, 39.999)],
        faults=[pg.crash(range(5), at=20.001)],
    ).simulate(1)
    rows, summary = [it for it in run.lookups if it["measured"]], run.summary["lookups"]
    assert (len(run.lookups), len(rows)) == (60, 45)
    for row in rows:
        if row["peer"] < 5:
            assert row["result"] == ("failed" if row["start"] == 20 else "absent")
    done = [row for row in rows if row["result"] == "complete"]
    steps = run.rows("kind == step && type == done && has fields.hops")
    ends = {(it["peer"], int(it["t_ns"]), it["fields"]["hops"]) for it in steps}
    assert {(it["peer"], round(it["end"] * 1e9), it["hops"]) for it in done} <= ends
    for column in ("hops", "requests", "seconds"):
        assert statistics.mean(it[column] for it in done) == pytest.approx(summary[column]["mean"])
    assert statistics.mean(it["correct"] for it in done) == pytest.approx(summary["exact"])
    assert sum(it["result"] == "running" for it in rows) == summary["under_way"] > 0


FINDS: Any = [
    {"kind": "announce", "count": 3, "who": [0], "from": 40, "until": 41},
    {"kind": "find", "count": 20, "who": [2, 3, 4, 5], "from": 45, "until": 50},
]


@pytest.mark.parametrize("protocol", ["chord", "can"])
def test_other_overlays_list_their_lookups(protocol: Any) -> None:
    workload: Any = FINDS if protocol == "chord" else [FINDS[1] | {"kind": "lookup"}]
    run = pg.Scenario(protocol=protocol, peers=12, duration=60, workload=workload).simulate(1)
    events = run.rows("kind == event && has fields.hops")
    found = sorted((it["peer"], int(it["t_ns"]), it["fields"]["hops"]) for it in events)
    assert sorted((it["peer"], round(it["end"] * 1e9), it["hops"]) for it in run.lookups) == found
    assert len(found) == 20


DISRUPTIONS = [pg.crash(7, 8, at=45.01, back=47), pg.freeze(3, at=44, until=46)]


@pytest.mark.parametrize(
    ("protocol", "number", "key"), [("files", "id", "target"), (pg.Kademlia, "lookup", "key")]
)
def test_a_lookup_costs_the_requests_for_its_key_and_their_responses(
    protocol: Any, number: str, key: str
) -> None:
    run = pg.Scenario(
        protocol=protocol,
        peers=12,
        duration=70,
        kademlia={"k": 3},
        network={"loss": 0.05},
        lookup=[{"count": 15, "at": at} for at in (45, 45.02, 48)],
        faults=DISRUPTIONS,
    ).simulate(1)
    # The oracle reads the contents of messages, and no causes.
    keys, costs = {}, Counter[tuple[int, str]]()
    for sent in run.rows("kind == sent && time >= 45s"):
        fields, ends = sent["fields"], (sent["peer"], sent["other"])
        if key in fields:
            keys[ends, fields[number]] = "".join(re.findall("[0-9a-f]{64}", str(fields[key])))
        else:
            ends = ends[::-1]
        costs[ends[0], keys.get((ends, fields[number]), "")] += sent["bytes"]
    begun = run.rows('type == begin && fields.job in {lookup, "find node"}')
    expected = [(it["peer"], costs[it["peer"], it["fields"][key]["key"]]) for it in begun]
    rows = [(it["peer"], it["bytes"]) for it in run.lookups if it["result"] != "absent"]
    assert sorted(rows, key=lambda it: it[0]) == sorted(expected, key=lambda it: it[0])
    assert {it["bytes"] for it in run.lookups if it["result"] == "absent"} == {None}


@pytest.mark.parametrize(
    ("protocol", "types"),
    [
        *((name, "ASK, ANSWER") for name in ("chord", "tracker", "cyclon")),
        *((name, "QUERY, HIT") for name in ("flood", "ring")),
        ("walk", "WALK, CHECK, GO_ON, HIT"),
        ("recursive", "ASK, ASK_RECEIVED, ANSWER"),
        ("kademlia", "GET_PROVIDERS, PROVIDERS"),
        ("can", "LOOKUP, FOUND"),
        (Flooding, "Query, Hit"),
    ],
)
def test_the_bytes_of_finds_add_up_to_their_message_types(protocol: Any, types: str) -> None:
    workload: Any = [FINDS[1] | {"kind": "lookup"}] if protocol == "can" else FINDS
    lab = pg.Scenario(protocol=protocol, peers=12, duration=60, workload=workload)
    run = lab.but(faults=DISRUPTIONS).simulate(1)
    # Earlier messages of these types serve the joins of CAN.
    sent = run.rows(f"kind == sent && time >= 45s && type in {{{types}}}")
    assert sum(it["bytes"] for it in run.lookups) == sum(it["bytes"] for it in sent) > 0


def test_the_bytes_of_finds_do_not_depend_on_the_text_of_their_commands() -> None:
    def reworded(selection: str) -> Any:
        for row in run.rows(selection):
            if row["kind"] == "command":
                row["fields"]["command"] = "reworded"
            yield row

    run = pg.Scenario(Flooding, peers=12, duration=60, workload=FINDS).simulate(1)
    sent = sum(it["bytes"] for it in run.rows("kind == sent && type in {Query, Hit}"))
    assert sum(it["bytes"] for it in run._workload.lookups(reworded)) == sent > 0


def test_a_find_that_names_a_wrong_holder_is_not_correct() -> None:
    class Guess(pg.Discovery):
        finding = ()

        def announce(self, item: bytes, cx: pg.Context) -> None: ...

        def find(self, item: bytes, cx: pg.Context) -> None:
            cx.done(cx.ask, pg.Holders([cx.peers[cx.me.number % 2]], cx.me.number))

    run = pg.Scenario(Guess, peers=6, duration=60, workload=FINDS).simulate(capture="off")
    rows = {(it["peer"], it["correct"], it["hops"]) for it in run.lookups}
    assert rows == {(2, True, 2), (3, False, None), (4, True, 4), (5, False, None)}


def test_what_a_run_cannot_list_is_explained(tmp_path: Path) -> None:
    earlier = swarm().simulate(folder=tmp_path)
    run = pg.Scenario(peers=2, duration=20).simulate(folder=tmp_path)
    with pytest.raises(pg.PeerglassError, match="replaced"):
        len(earlier.downloads)
    for table in ("downloads", "lookups", "transfers"):
        with pytest.warns(UserWarning, match="`workload`"):
            assert not getattr(run, table)
    for what in ("progress", "completion", "transfers"):
        with pytest.warns(UserWarning, match="picture is empty"):
            run.chart(what)
    for what, condition, by, why in [
        ("progress", "peer == 1", None, "no filter"),
        ("progress", None, "group", "choose"),
        ("hops", None, "class", "no classes"),
    ]:
        with pytest.raises(pg.PeerglassError, match=why):
            run.chart(what, condition, by=by)
    for text, why in [(json.dumps({"version": 2}), "upgrade"), ("{", "Simulate it again")]:
        (tmp_path / "downloads-and-lookups.json").write_text(text, encoding="utf-8")
        with pytest.raises(pg.PeerglassError, match=why):
            len(pg.open(tmp_path).downloads)


# Charts.


def plotted(run: pg.Run, what: str) -> list[dict[str, Any]]:
    return run.chart(what).spec["data"]["values"]


@swarms
def test_the_charts_plot_what_arrived(protocol: Any) -> None:
    run = troubled(protocol, True)
    arrived, points = arrivals(run), plotted(run, "progress")
    assert {it["peer"] for it in points} == {2, 3, 4, 5, 6}
    for (peer, now), share in {(it["peer"], it["time"]): it["share"] for it in points}.items():
        so_far = sum(size for time, _, to, size in arrived if to == peer and time <= now + 1e-10)
        assert share == so_far / SIZE
    assert plotted(run, "completion")[-1]["share"] == 3 / 5
    cells = {(it["from"], it["to"], it["bytes"]) for it in plotted(run, "transfers")}
    assert cells == {(f"p{it['from']}", f"p{it['to']}", it["bytes"]) for it in run.transfers}


@pytest.mark.long
def test_the_charts_of_a_large_swarm_are_bounded_and_render(tmp_path: Path) -> None:
    group = [{"name": "few", "range": "0..3"}]
    lab = swarm(peers=102, group=group, kademlia={"k": 4}, title="a\x01b")
    run = lab.simulate(capture="off")
    curves = Counter({it["peer"]: it["class"] for it in plotted(run, "progress")}.values())
    assert curves == {"few": 2, "files": 45}
    assert sum(3 * 3 * it["bytes"] for it in plotted(run, "transfers")) == pytest.approx(101 * SIZE)
    for what in ("progress", "completion", "transfers"):
        assert ">few" in run.chart(what).save(tmp_path / "chart.svg").read_text(encoding="utf-8")


def test_the_progress_of_a_large_file_has_fifty_steps() -> None:
    [film] = swarm(peers=2)["content"]
    run = swarm(peers=2, duration=300, content=[film | {"size": "200 MiB"}]).simulate(capture="off")
    assert [it["share"] for it in plotted(run, "progress")] == [step / 50 for step in range(51)]
