"""The player (docs/replay.md), driven in headless Chromium. `Replay.at` is the oracle."""

from __future__ import annotations

import copy
import functools
import json
import math
import random
import re
from pathlib import Path
from typing import Any
from urllib.parse import quote

import peerglass as pg
import pytest
from browser import Browser
from generated import seeds
from pingpong import PingPong
from player_page import HOSTILE, Page

ROOT = Path(__file__).resolve().parents[2]


@pytest.fixture(scope="module")
def raft() -> pg.Replay:
    """Returns the seconds in which a partition cuts off the leader, and another is elected."""
    return pg.Scenario.from_file(ROOT / "labs/leader.toml").simulate().replay("19 s", "23 s")


@pytest.fixture(scope="module")
def lookups() -> pg.Replay:
    """Returns lookups among just enough peers to count as a crowd."""
    lookup = [{"count": 10, "at": "10 s", "within": "2 s"}]
    keys = {"join": {"within": "5 s"}, "kademlia": {"k": 2}, "lookup": lookup}
    return pg.Scenario(peers=51, duration="14 s", **keys).simulate().replay("10 s")


@functools.cache
def document(replay: pg.Replay) -> dict[str, Any]:
    return json.loads(replay._native.json())


def rows(replay: pg.Replay, name: str) -> list[dict[str, Any]]:
    table = document(replay)["tables"][name]
    return [dict(zip(table["columns"], row, strict=True)) for row in table["rows"]]


def expected(replay: pg.Replay, time: float, record: int | None = None) -> dict[str, Any]:
    return json.loads(replay._native.at(time, record))


def in_flight(replay: pg.Replay) -> dict[str, Any]:
    """Returns a message from the middle of the replay that arrives."""
    arriving = [row for row in rows(replay, "messages") if row["fate"] == "received"]
    return arriving[len(arriving) // 2]


@pytest.mark.parametrize("name", ["raft", "lookups"])
def test_the_frame_equals_the_librarys_at_and_between_records(
    page: Page, name: str, request: pytest.FixtureRequest
) -> None:
    [seed] = seeds(range(1, 2))
    replay, rng = request.getfixturevalue(name), random.Random(seed)
    cursors: list[tuple[float, int | None]] = [(replay.start, None), (replay.end, None)]
    for table in ["messages", "states", "notes", "timers", "faults", "operations", "progress"]:
        found = rows(replay, table)
        edges = [(row["start"], row["record"]) for row in found]
        edges += [(row["end"], row["end_record"]) for row in found if row["end"] is not None]
        edges = [edge for edge in edges if replay.start <= edge[0] <= replay.end]
        for time, record in rng.sample(edges, min(len(edges), 2)):
            cursors += [(time, record), (time, record - 1), (time, None)]
    page.open(replay)
    seek = "([time, record]) => (player.seek(time, record), player.frame())"
    frames = json.loads(page.run(f"JSON.stringify({json.dumps(cursors)}.map({seek}))"))
    assert frames == [expected(replay, *cursor) for cursor in cursors]
    assert sum(bool(frame["messages"]) for frame in frames) > 3


def test_forward_then_back_gives_the_same_frame_and_the_same_pictures(
    page: Page, raft: pg.Replay
) -> None:
    page.open(raft, "#t=20.2")
    seen = []
    for _ in range(6):
        page.press("ArrowRight")
        seen.append((page.frame(), page.run("look()")))
    cursors = [(frame["time"], frame["record"]) for frame, _ in seen]
    assert cursors == sorted(set(cursors))
    assert seen[0][1] != seen[-1][1]
    for earlier in reversed(seen[:-1]):
        page.press("ArrowLeft")
        assert (page.frame(), page.run("look()")) == earlier


def test_decisions_lead_to_two_leaders_with_their_state_side_by_side(
    page: Page, raft: pg.Replay
) -> None:
    elected = next(row for row in rows(raft, "notes") if "becomes leader" in row["text"])
    page.open(raft, f"#t={elected['start']}&r={elected['record'] - 1}")
    assert page.text(".state table").count("leader") == 1
    page.press("n")
    assert page.frame()["time"] == elected["start"]
    assert page.text(".state table").count("leader") == 2
    assert {"side 1", "side 2"} <= set(page.written())
    assert "candidate → leader" in page.text(".state")
    assert elected["text"] in page.text(".notes")
    page.press("p")
    assert page.frame()["time"] < elected["start"]


def test_keys_play_pause_change_the_speed_and_go_to_both_ends(page: Page, raft: pg.Replay) -> None:
    def speed() -> float:
        return float(page.text(".speed").removesuffix(" ms per second"))

    page.open(raft)
    arrived = [row for row in rows(raft, "messages") if row["fate"] == "received"]
    median = sorted(row["end"] - row["start"] for row in arrived)[len(arrived) // 2]
    assert speed() == pytest.approx(1000 * median, rel=0.01)
    page.press("+")
    assert speed() == pytest.approx(2000 * median, rel=0.01)
    page.press(" ")
    assert page.text(".play") == "Pause"
    page.press(" ")
    paused = page.frame()["time"]
    assert raft.start < paused == page.frame()["time"]
    page.press("End")
    assert page.frame() == expected(raft, raft.end)
    page.press("Home")
    assert page.frame() == expected(raft, raft.start)


def test_playback_hurries_through_an_idle_hour_and_stops_at_the_end(page: Page) -> None:
    asks = [pg.ask(0, pg.Peer(1), at="3599 s")]
    page.open(pg.Scenario(PingPong, peers=2, asks=asks, duration="1 h").simulate().replay())
    page.click(".play")
    while page.text(".play") == "Pause":
        pass
    assert page.frame()["time"] >= 3599


def test_the_fragment_restores_the_moment_the_filter_and_the_peer(
    page: Page, raft: pg.Replay
) -> None:
    page.open(raft, "#t=21")
    page.press("ArrowRight")
    page.click(".legend input")
    page.click(".state .link")
    before, fragment = (page.frame(), page.run("look()")), page.run("location.hash")
    assert re.fullmatch(r"#t=21\.\d+&r=\d+&peer=0&hide=\w+", fragment)
    page.open(raft, fragment)
    assert (page.frame(), page.run("look()")) == before
    page.open(raft, "#t=%&r=x&peer=99&op=none")
    assert page.frame() == expected(raft, raft.start)


def test_a_filter_hides_one_type_but_not_from_the_frame(page: Page, raft: pg.Replay) -> None:
    message = in_flight(raft)
    page.open(raft, f"#t={(message['start'] + message['end']) / 2}")
    frame, before = page.frame(), page.run("look()")
    others = [row for row in frame["messages"] if row["type"] != message["type"]]
    types = re.findall(r"\w+", page.text(".legend"))
    page.click(f".legend label:nth-child({types.index(message['type']) + 1})")
    assert page.text(".flights h2") == f"In flight: {len(others)}"
    assert all(old != new for old, new in zip(before, page.run("look()"), strict=True))
    assert page.frame() == frame


@pytest.mark.parametrize("start", [0, 2])
@pytest.mark.parametrize("size", [16_384, 1 << 20])
def test_a_peer_has_uploaded_the_bytes_that_have_left_its_link(
    page: Page, size: int, start: int
) -> None:
    class Burst(pg.Protocol):
        def on_command(self, command: object, cx: pg.Context) -> None:
            for piece in range((2 << 20) // size):
                cx.send(1, piece, size=size)

    faults = [pg.throttle(0, up="400 kbit/s", at=2), pg.crash(0, at=3.25)]
    keys: Any = {"network": {"up": "800 kbit/s", "buffer": "4 MiB"}, "faults": faults}
    run = pg.Scenario(Burst, peers=2, asks=[pg.ask(0, "go", at=1)], **keys).simulate()
    page.open(replay := run.replay(start), "#t=2.5")
    page.click(".network", y=0.12)
    for time, count in [(2.5, 25_000), (3, 50_000), (replay.end, 62_500)]:
        page.run(f"player.seek({time})")
        shown = re.search(
            r"uploaded\s*([\d,]+) bytes.*?([\d,]+) bytes to p1", page.text(".details"), re.S
        )
        assert shown and shown[1] == shown[2]
        earlier = 0 if start else 100_000
        assert int(shown[1].replace(",", "")) == pytest.approx(earlier + count, abs=2)


def test_clicks_show_a_messages_causes_and_a_peer_and_seek(page: Page) -> None:
    network = {"latency": {"kind": "constant", "mean": "100 ms"}}
    asks = [pg.ask(0, pg.Peer(1), at="1 s")]
    scenario = pg.Scenario(PingPong, peers=2, asks=asks, duration="2 s", network=network)
    page.open(scenario.simulate().replay(), "#t=1.15")
    # p0 is at the top and p1 at the bottom, so the answer is now in the middle.
    page.click(".network")
    details = page.text(".details")
    assert re.search(r"Pong, p1 → p0.*n=1.*p1 receives Ping from p0.*1\.000 s", details, re.S)
    page.click(".details .line")
    assert page.frame()["time"] == pytest.approx(1.1)
    page.click(".network", y=0.12)
    assert page.text(".details").startswith("Peer p0")
    page.press("Escape")
    assert page.text(".details") == ""
    page.click(".runbar", x=0.25)
    assert page.frame()["time"] == pytest.approx(0.5, abs=0.01)


def test_a_crowd_opens_on_one_lookup_with_its_distances_and_shortlist(
    page: Page, lookups: pg.Replay
) -> None:
    page.open(lookups)
    name = page.run("$('select').value")
    steps = [row for row in rows(lookups, "progress") if row["operation"] == name]
    page.press("End")
    shown = page.text(".operation")
    assert name in shown and steps[-1]["hop"] >= 2
    hops = {int(hop or 0) for hop in re.findall(r"start|after hop (\d+)", shown)}
    assert hops == {row["hop"] for row in steps}
    listed = re.findall(r"p(\d+)", page.text(".operation .peers"))
    assert list(map(int, listed)) == steps[-1]["shortlist"]
    page.press("a")
    assert page.text(".operation") == ""


def without_column(replay: pg.Replay, name: str, column: str) -> str:
    """Returns the document as a release wrote it whose table `name` lacked `column`."""
    old = copy.deepcopy(document(replay))
    table = old["tables"][name]
    kept = [i for i, known in enumerate(table["columns"]) if known != column]
    for row in [table["columns"], *table["rows"]]:
        row[:] = [row[i] for i in kept]
    return json.dumps(old)


def test_a_lookup_lists_no_more_hops_than_it_reports(page: Page, lookups: pg.Replay) -> None:
    deepest = {row["operation"]: row["hop"] for row in rows(lookups, "progress")}
    short = [row for row in rows(lookups, "operations") if row["result"] == "1 hop"]
    name = next(row["name"] for row in short if deepest[row["name"]] > 2)
    page.open(lookups, f"#t={lookups.end}&op={quote(name)}")
    stages = page.run("[...$('.operation').querySelectorAll('th')].map((it) => it.textContent)")
    assert stages == ["start", "after hop 1", "later queries"]
    page.run(f"player.replace({without_column(lookups, 'operations', 'hops')})")
    assert "later queries" in page.text(".operation")


def test_an_older_document_still_names_an_interceptors_action(page: Page) -> None:
    scenario = pg.Scenario(PingPong, peers=2, duration="1 s", asks=[pg.ask(0, pg.Peer(1))])
    replay = scenario.simulate(intercept=lambda it: it.delay(0.05)).replay()
    page.open(replay, f"#t={rows(replay, 'messages')[0]['start']}")
    page.run(f"player.replace({without_column(replay, 'notes', 'action')})")
    assert "(delayed)" in page.text(".flights")


def test_a_byzantine_leaders_altered_messages_are_marked(page: Page) -> None:
    replay = pg.Scenario.from_file(ROOT / "labs/byzantine-leader.toml").simulate().replay()
    lies = sorted({row["start"] for row in rows(replay, "notes") if "lies" in row["text"]})
    # Heartbeats leave with the first forged command, and the panel has no room for all of them.
    page.open(replay, f"#t={lies[1]}")
    assert "p0 Byzantine" in page.text(".state table")
    altered = re.findall(r"p0 → (p\d) \w+ \(altered\)", page.text(".flights"))
    assert sorted(altered) == ["p1", "p3"]


def test_a_counterexample_opens_on_the_violation_and_counts_events(page: Page) -> None:
    def unanswered(world: pg.World) -> None:
        assert not world.peers[0].events, "p0 got an answer"

    found = pg.Scenario(PingPong, peers=2, asks=pg.ask(0, pg.Peer(1)), laws=unanswered).check(0)
    page.open(found.replay())
    assert "p0 got an answer" in page.text(".violation")
    assert page.text(".clock") == f"event {len(found.path)}"
    assert not re.search(r"\d m?s\b", page.text(".player") + " ".join(page.written()))
    assert "invariant violated" in page.written()
    page.press("Home")
    assert page.text(".alerts") == ""


def test_the_bar_names_all_peers_that_are_down_and_loss_is_no_partition(page: Page) -> None:
    faults = [pg.loss(0.5), pg.crash(0, 1, 2, at=1)]
    page.open(
        pg.Scenario(PingPong, peers=4, duration="2 s").simulate(faults=faults).replay(), "#t=1"
    )
    assert "p0, p1, p2 down" in page.written()
    assert "side 1" not in page.written(), "no peer has the badge of a side"


def test_small_peers_name_their_side_of_a_partition_in_words(page: Page) -> None:
    faults = [pg.partition(range(12), range(12, 40))]
    run = pg.Scenario(PingPong, peers=40, duration="2 s").simulate(faults=faults)
    page.open(run.replay().presented(picture="network"), "#t=1", 1366, 768)
    assert {"side 1", "side 2", "1", "2"} & page.places().keys() == {"side 1", "side 2"}


def test_a_new_role_in_a_crowd_repaints_few_dots_and_gives_the_same_picture(page: Page) -> None:
    class Relay(pg.Protocol):
        def start(self, cx: pg.Context) -> None:
            self.role = "waiting"
            cx.wake_in(1 + int(cx.me), "turn")

        def on_timer(self, timer: str, cx: pg.Context) -> None:
            self.role = "done"

        @pg.shows
        def show(self, show: pg.Show) -> None:
            show.role("role", self.role)

    run = pg.Scenario(Relay, peers=400, duration="100 s").simulate()
    page.open(run.replay().presented(picture="network"), "#t=90.5")
    page.run("player.seek(3.5)")
    whole = page.run("look()[1]")
    page.run("""
        var [fills, pen] = [0, CanvasRenderingContext2D.prototype], { fill } = pen;
        pen.fill = function () { fills += !this.canvas.isConnected; fill.call(this); };
        player.seek(4.5);
    """)
    assert 0 < page.run("fills") < 20 and page.run("look()[1]") != whole
    page.run("player.seek(3.5)")
    assert page.run("look()[1]") == whole


def test_the_diagram_of_a_short_run_leaves_out_its_idle_start(page: Page) -> None:
    asks = [pg.ask(0, pg.Peer(1), at="9 s")]
    page.open(pg.Scenario(PingPong, peers=2, asks=asks).simulate().replay())
    ticks = [float(text[:-2]) for text in page.written() if text.endswith(" s")]
    assert 8.9 < min(ticks) <= 9.05 < max(ticks)


def test_roles_have_the_colours_of_the_still_picture(page: Page) -> None:
    class Roles(pg.Protocol):
        def start(self, cx: pg.Context) -> None:
            self.role = ["chief", "idle", "leader", "idle", "spy"][cx.me]

    replay = pg.Scenario(Roles, peers=5, duration="1 s").simulate().replay()
    page.open(replay, "#t=1")
    roles = "[...$('.state').querySelectorAll('.role')].map((role) => role.style.background)"
    fills = re.findall(r'r="38.0" fill="#(\w+)"', replay.at(1).svg)
    assert page.run(roles) == [f"rgb{tuple(bytes.fromhex(fill))}" for fill in fills]
    assert len(set(fills)) == 4


def test_a_tree_with_a_cycle_is_drawn(page: Page) -> None:
    class Cyclic(pg.Protocol):
        @pg.shows
        def show(self, show: pg.Show) -> None:
            show.tree_node("tree", "hen", "egg")
            show.tree_node("tree", "egg", "hen")

    page.open(pg.Scenario(Cyclic, peers=1, duration="1 s").simulate().replay(), "#t=0&peer=0")
    assert {"tree of p0", "egg", "hen"} <= set(page.written())


def test_an_impossible_operation_is_marked(page: Page, lookups: pg.Replay) -> None:
    page.open(lookups)
    page.press("v")
    page.press("End")
    name, before = page.run("$('select').value"), page.run("look()[2]")
    row = next(row for row in rows(lookups, "operations") if row["name"] == name)
    marked = [{"table": "operations", "row": {**row, "impossible": True}}]
    page.run(f"player.append({json.dumps(marked)})")
    assert "impossible" in page.text(".operation")
    assert page.run("look()[2]") != before


def test_appended_rows_give_the_frames_of_the_whole_replay(page: Page, raft: pg.Replay) -> None:
    empty = copy.deepcopy(document(raft))
    opened, final = [], []
    for name, table in empty["tables"].items():
        table["rows"] = []
        for row in rows(raft, name):
            final.append({"table": name, "row": row})
            if name in ("states", "timers", "faults"):
                opened.append({"table": name, "row": {**row, "end": None, "end_record": None}})
    [seed] = seeds(range(1, 2))
    random.Random(seed).shuffle(final)
    lines = "".join(f"{json.dumps(line)}\n" for line in [{**empty, "end": raft.start}, *opened])
    page.open(raft)
    page.run(f"player.append({json.dumps(lines)})")
    page.press("End")
    assert page.frame()["messages"] == []
    page.run(f"player.append({json.dumps(final)})")
    assert page.frame()["time"] > raft.end - 0.2, "a cursor at the end follows"
    for time in [19.5, 20.51, 22.22]:
        page.run(f"player.seek({time})")
        assert page.frame() == expected(raft, time)


class Hostile(pg.Protocol):
    def on_command(self, command: str, cx: pg.Context) -> None:
        cx.step("decide", why=HOSTILE)
        cx.send(pg.Peer(1), HOSTILE)

    def on_message(self, sender: pg.Peer, message: str, cx: pg.Context) -> None:
        pass

    @pg.shows
    def show(self, show: pg.Show) -> None:
        show.role("role", HOSTILE)
        show.value(HOSTILE, HOSTILE)
        show.cells("__proto__", [HOSTILE])
        show.bucket("constructor", HOSTILE, [1])
        show.tree_node("tree", "root", label=HOSTILE)
        show.tree_node("tree", "leaf", "root")


def test_hostile_names_stay_text(page: Page) -> None:
    asks = pg.ask(0, HOSTILE, at="1 s")
    scenario = pg.Scenario(Hostile, peers=2, asks=asks, duration="2 s", title=HOSTILE)
    page.open(scenario.simulate().replay(), "#t=1&peer=0")
    tag = "<img src=x onerror=alert(1)>"
    assert tag in page.run("document.title")
    for part in ["h1", ".state", ".state .fields", ".notes", ".flights", ".legend"]:
        assert tag in page.text(part), part
    page.press("v")
    assert "leaf" in page.places()
    page.click(".flights .line")
    assert tag in page.text(".details")
    assert page.run("[$('img'), document.images.length, document.scripts.length]") == [None, 0, 2]


def test_the_pages_policy_blocks_a_load(browser: Browser, raft: pg.Replay, tmp_path: Path) -> None:
    (tmp_path / "other.js").write_text("")
    browser.open(raft.save(tmp_path / "replay.html"))
    load = """new Promise((done) => document.head.append(Object.assign(
        document.createElement("script"),
        { src: "other.js", onload: () => done("loaded"), onerror: () => done("blocked") },
    )))"""
    assert browser.run(load) == "blocked"


def test_a_run_of_an_older_release_plays_without_the_state_panel(page: Page) -> None:
    replay = pg.open_run(ROOT / "released/3337040/runs/sim-full").replay()
    page.open(replay)
    message = in_flight(replay)
    page.run(f"player.seek({message['start']})")
    assert page.frame() == expected(replay, message["start"])
    assert message["type"] in page.text(".flights")
    assert page.text(".state") == ""


def test_two_players_on_a_page_do_not_interfere(page: Page, raft: pg.Replay) -> None:
    page.open(raft, "#t=21")
    before = page.run("look()")
    mount = f"Peerglass.mount(document.body, {json.dumps(document(raft))})"
    page.run(f"var second = {mount}; $('.player', 1).focus({{ preventScroll: true }})")
    page.press("End")
    assert [page.frame()["time"], page.frame("second")["time"]] == [21, raft.end]
    page.run("second.destroy()")
    assert page.run("document.querySelectorAll('body > div').length") == 1
    assert (page.run("look()"), page.run("location.hash")) == (before, "#t=21")


def test_a_document_of_another_version_is_refused(page: Page, raft: pg.Replay) -> None:
    page.open(raft)
    replace = "player.replace({ format: 'peerglass-replay', version: 2 })"
    assert "version 1" in page.run(f"try {{ {replace} }} catch (error) {{ error.message }}")
    assert page.frame() == expected(raft, raft.start)


@pytest.mark.parametrize("width", [360, 760])
def test_it_fits_a_narrow_page(page: Page, raft: pg.Replay, width: int) -> None:
    page.open(raft, "#t=22", width)
    assert page.run("document.documentElement.scrollWidth") <= width
    assert page.run("$('.network').clientWidth") >= 300


def test_it_works_in_a_notebooks_sandboxed_frame(page: Page, raft: pg.Replay) -> None:
    # The page cannot look into the frame, so the frame reports the time after each key.
    report = "addEventListener('keyup', () => parent.postMessage(player.frame().time, '*'))"
    frame = raft._repr_html_().replace("&lt;/body&gt;", f"<script>{report}</script>")
    page.file.write_text(f'<meta charset="utf-8">{frame}', encoding="utf-8")
    page.browser.open(page.file)
    page.run("var time = new Promise((done) => (onmessage = (event) => done(event.data))); 0")
    page.browser.click(300, 25)
    page.press("End")
    assert page.run("time") == raft.end
    # The still image is part of the notebook's output, not a load.
    page.browser.requests = [url for url in page.browser.requests if not url.startswith("data:")]


@pytest.mark.parametrize("peers", [4, 51])
def test_peers_on_a_radio_are_drawn_and_clicked_where_they_have_moved(
    page: Page, peers: int
) -> None:
    keys = {"join": {"within": "1 s"}, "mesh": {"radio": {"side": "900 m", "speed": "30 m/s"}}}
    replay = pg.Scenario(protocol="mesh", peers=peers, duration="9 s", **keys).simulate().replay()
    page.open(replay)
    places = []
    for time in (2, 8):
        page.press("Escape")
        page.run(f"player.seek({time})")
        states = expected(replay, time)["states"]
        is_linked = any(row["field"] == "links" and row["value"]["peers"] for row in states)
        assert ("radio links" in page.text(".legend")) == is_linked
        [leg] = [row["value"] for row in states if (row["peer"], row["kind"]) == (2, "position")]
        part = min(1, (time - leg["set"]) / (leg["due"] - leg["set"]))
        x, y = (a + (b - a) * part for a, b in zip(leg["from"], leg["to"], strict=True))
        box = page.run("$('.network').getBoundingClientRect().toJSON()")
        room = min(box["width"], box["height"])
        side = room - 2 * (min(room / 10 / peers**0.5, 13) + 12)
        across, down = (x - 0.5) * side / box["width"], (y - 0.5) * side / box["height"]
        page.click(".network", 0.5 + across, 0.5 + down)
        assert "Peer p2" in page.text(".side")
        places.append((x, y))
    assert math.dist(*places) > 0.05


def test_a_new_module_runs_before_its_importer_without_a_build(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PEERGLASS_VIEWER", str(tmp_path))
    for name, text in {
        "player.js": 'import { EXTRA } from "./extra.js";\nconst TWICE = 2 * EXTRA;\n',
        "extra.js": "export const EXTRA = 1;\n",
        "style.css": "",
        "live.css": "",
    }.items():
        (tmp_path / name).write_text(text, "utf-8")
    replay = pg.Scenario(peers=2, duration="20 s").simulate().replay()
    page = replay.save(tmp_path / "page.html").read_text("utf-8")
    assert page.count("\nconst EXTRA = 1;\nconst TWICE = 2 * EXTRA;\n") == 1
    (tmp_path / "extra.js").unlink()
    with pytest.raises(OSError, match=r"extra\.js.*correct the import"):
        replay.save(tmp_path / "page.html")
