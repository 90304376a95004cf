"""Places, XOR trees and the story of a replay: as data, in the SVG frame and in the player."""

from __future__ import annotations

import functools
import json
import math
import re
from itertools import combinations
from typing import Any

import peerglass as pg
import pytest
from player_page import Page
from sizes import sized

both = pytest.mark.parametrize("protocol", ["files", pg.Kademlia], ids=["built-in", "python"])


def rows(replay: pg.Replay, name: str, time: float | None = None) -> list[dict[str, Any]]:
    table = replay._document["staging"][name]
    found = [dict(zip(table["columns"], row, strict=True)) for row in table["rows"]]
    if time is None:
        return found
    return [it for it in found if it["start"] <= time < (it["end"] or math.inf)]


def marks(replay: pg.Replay, kind: str) -> list[dict[str, Any]]:
    found = [row["mark"] for row in rows(replay, "xor_tree", replay.end)]
    return [mark for mark in found if mark["kind"] == kind]


@functools.cache
def operation(protocol: Any, call: str, peers: int = 60) -> pg.Replay:
    sim = pg.Scenario(protocol=protocol, peers=peers, duration=99, kademlia={"k": 3}).start(seed=1)
    sim.run_for(20)
    if call == "join":
        request = sim.add_peer().joining
    else:
        peer = sim.peers[3]
        request = peer.put("colour", b"blue") if call == "put" else peer.lookup("colour")
    request.wait()
    return request.replay()


@functools.cache
def swarm(protocol: Any, peers: int) -> pg.Replay:
    film = {"name": "film", "size": "4 MiB", "publishers": 1, "publish_at": 12, "swarm": True}
    film |= {"fetchers": peers - 1, "fetch_at": 15, "order": "rarest-first"}
    keys = {"network": {"up": "8 Mbit/s"}, "kademlia": {"k": 4}, "content": [film]}
    return pg.Scenario(protocol=protocol, peers=peers, duration=60, **keys).simulate().replay()


def prefix(turn: float) -> str:
    return f"{int(turn * 2**24):024b}"


@both
@pytest.mark.parametrize(
    "call",
    [
        pytest.param("join", marks=pytest.mark.long),
        pytest.param("put", marks=pytest.mark.long),
        "lookup",
    ],
)
def test_the_tree_agrees_with_the_keys_and_the_routing_table(protocol: Any, call: str) -> None:
    replay = operation(protocol, call)
    [lookup] = replay.operations
    keys = {peer["id"]: prefix(peer["key"]) for peer in replay.peers}
    labels = {it["at"][1]: it["text"] for it in marks(replay, "text") if it["text"][0] != "+"}
    for key in [*keys.values(), prefix(lookup["target"])]:
        assert sum(map(key.startswith, labels.values())) == 1
    assert prefix(lookup["target"]).startswith(labels[marks(replay, "key")[0]["at"][1]])

    table = replay.at(replay.end).state(lookup["peer"])["table"]
    known = {peer for bucket in table.values() for peer in bucket["peers"]}
    for mark in marks(replay, "peer"):
        assert keys[mark["peer"]].startswith(labels[mark["at"][1]])
        assert mark["is_contact"] == (mark["peer"] in known)
        assert mark["state"] != "w" or call == "put"

    own, buckets = int(keys.pop(lookup["peer"]), 2), {}
    for peer, key in keys.items():
        buckets.setdefault(24 - (int(key, 2) ^ own).bit_length(), set()).add(peer)
    texts = {f"bucket {bits}: {len(it & known)} of {len(it)}" for bits, it in buckets.items()}
    drawn = {mark["text"] for mark in marks(replay, "bucket")}
    assert all(it["brief"] == it["text"].removeprefix("bucket ") for it in marks(replay, "bucket"))
    assert {it for it in drawn if not it.endswith("0 of 0")} == texts | {
        f"p{lookup['peer']} looks up"
    }

    closest = min(keys, key=lambda peer: int(keys[peer], 2) ^ int(prefix(lookup["target"]), 2))
    heights = {mark["peer"]: mark["at"][1] for mark in marks(replay, "peer")}
    route = sorted(marks(replay, "hop"), key=lambda mark: mark["number"])
    assert route[0]["points"][0][1] == heights[lookup["peer"]]
    assert route[-1]["points"][-1][1] == heights[closest]


@both
def test_a_lookup_opens_on_its_tree_with_a_caption(page: Page, protocol: Any) -> None:
    replay = operation(protocol, "put")
    page.open(replay, width=1366, height=768)
    assert replay.start < page.frame()["time"] < replay.end and page.frame()["messages"]
    assert "The closest that p3 knows is" in page.text(".caption")
    assert {"◆ key", "p3 looks up"} <= set(page.written())
    assert page.flaws() == []
    page.press("End")
    assert re.search("(PUT_VALUE|Store) to p", " ".join(it["text"] for it in rows(replay, "story")))
    assert "p3 looks up" in replay.still().svg


@pytest.mark.parametrize(("protocol", "peers"), [("files", 12), (pg.Swarm, 12), ("files", 64)])
def test_a_swarm_opens_among_its_transfers(page: Page, protocol: Any, peers: int) -> None:
    page.open(swarm(protocol, peers), width=1366, height=768)
    assert sum(link["kind"] == "transfer" for link in page.frame()["links"]) > 3
    assert page.text(".caption")
    assert all(it in page.text(".legend") for it in ("seeder", "transfers", "green sector"))
    assert ("have carried blocks" in page.text(".legend")) == (peers == 12)
    assert f"p{peers - 1}" in page.places()


@pytest.mark.parametrize("protocol", ["files", pg.Swarm], ids=["built-in", "python"])
def test_the_still_of_a_swarm_shows_transfers(protocol: Any) -> None:
    replay = swarm(protocol, 12)
    for shown in (replay, replay.presented(captions={15: "The downloads begin."})):
        assert sum(row["type"].lower() == "block" for row in shown.still().messages) > 3
    assert replay.presented(opening=13).still().time == 13


def test_a_large_swarm_is_a_grid_of_its_blocks() -> None:
    frame = swarm("files", 65).still()
    box = r'<rect x="(\S+)" y="\S+" width="(\S+)" height="\S+" fill="#(?:eef1f5|0072b2|7fd1a8)"'
    drawn = {}
    for peer, row in enumerate(re.split(r">p\d+</text>", frame.svg)[1:]):
        (left, width), *held = [(float(x), float(w)) for x, w in re.findall(box, row)]
        middles = [left + width * (block + 0.5) / 4 for block in range(4)]
        drawn[peer] = [any(x < middle < x + w for x, w in held) for middle in middles]
    assert drawn == {peer: frame.state(peer)["blocks"]["solid"] for peer in range(65)}
    receivers = {link["to"] for link in frame.links if link["kind"] == "transfer"}
    assert f"receiving: {len(receivers)}<" in frame.svg
    assert "green sector" in swarm("files", 65).presented(picture="network").at(frame.time).svg
    assert "green sector" in swarm("files", sized(12, 64)).at(frame.time).svg


def test_a_peer_counts_as_receiving_although_the_run_ends_before_its_block_arrives() -> None:
    film: Any = {"name": "film", "size": "1 MiB", "publishers": 1, "publish_at": 12}
    film |= {"fetchers": 3, "fetch_at": 14}
    lab = pg.Scenario(peers=4, network={"up": "100 kB/s"}, content=[film])
    for duration in (20, 60):
        replay = lab.but(duration=duration).simulate().replay().presented(picture="blocks")
        assert "receiving: 3<" in replay.at(18).svg


def test_the_picture_of_blocks_can_be_chosen() -> None:
    large = swarm("files", sized(12, 65)).presented(picture="network")
    assert "columns: blocks" in large.presented(picture="blocks").still().svg
    assert "columns: blocks" in swarm("files", 12).presented(picture="blocks").still().svg
    with pytest.raises(pg.PeerglassError, match="no peer shares a file"):
        operation("files", "lookup").presented(picture="blocks")


def test_the_player_opens_a_large_swarm_as_a_grid(page: Page) -> None:
    page.open(swarm("files", 65), width=1366, height=768)
    assert "columns: blocks" in page.text(".legend")
    places = page.places()
    assert places["p0"][1] == places["p33"][1]


def test_the_story_of_a_swarm_is_true() -> None:
    replay = swarm("files", 12)
    story = {row["text"]: row["start"] for row in rows(replay, "story") if not row["operation"]}
    blocks = [row for row in replay.messages if row["type"] == "BLOCK"]
    *_, last = story
    seeder, part = map(int, re.findall(r"\d+", last))
    sent = sum(row["bytes"] for row in blocks if row["from"] == seeder)
    assert part == round(100 * sent / sum(row["bytes"] for row in blocks))
    assert story[last] == max(row["end"] for row in blocks)
    [(done, time)] = [it for it in story.items() if "now a seeder" in it[0]]
    seeders = {it["peer"] for it in replay.at(time).states if it["value"] == "seeder"}
    assert seeders == {seeder, int(done.split()[0][1:])}


@both
def test_a_route_starts_at_a_contact_when_the_closest_one_has_left(protocol: Any) -> None:
    def first_hop(left: list[int]) -> dict[str, Any]:
        scenario = pg.Scenario(protocol=protocol, peers=40, duration=99, kademlia={"k": 4})
        sim = scenario.start(seed=5)
        sim.run_for(30)
        for peer in left:
            sim.peers[peer].leave()
        lookup = sim.peers[8].lookup("pet")
        lookup.wait()
        replay = lookup.replay()
        [(x, y)] = [it["points"][-1] for it in marks(replay, "hop") if it["number"] == 1]
        row = [it for it in marks(replay, "peer") if it["at"][1] == y]
        mark = min(row, key=lambda it: abs(it["at"][0] - it["size"][0] / 2 - x))
        assert mark["peer"] in next(iter(replay.progress))["shortlist"]
        return mark

    assert not first_hop([first_hop([])["peer"]])["is_down"]


@both
def test_a_lookup_among_peers_that_have_left_shows_them(page: Page, protocol: Any) -> None:
    sim = pg.Scenario(protocol=protocol, peers=40, duration=99, kademlia={"k": 4}).start(seed=5)
    sim.run_for(30)
    left = {36, 19, *range(10, 18)}
    for peer in left:
        sim.peers[peer].leave()
    lookup = sim.peers[8].lookup("pet")
    lookup.wait()
    replay = lookup.replay()
    peers = marks(replay, "peer")
    assert all(mark["is_down"] == (mark["peer"] in left) for mark in peers)
    down = {
        (round(it["at"][0] - it["size"][0] / 2, 3), it["at"][1]) for it in peers if it["is_down"]
    }
    tips = [it["points"][-1] for it in marks(replay, "hop")]
    assert tips and not down & {(round(x, 3), y) for x, y in tips}
    story = " ".join(row["text"] for row in rows(replay, "story"))
    assert "gives up on" in story and "and 9 more" in story
    # The buckets change meanwhile, and must not cover the branches.
    branches = """{
        const pen = new OffscreenCanvas(90, 900).getContext("2d");
        pen.drawImage($(".xor-tree"), 0, 0);
        pen.getImageData(0, 0, 90, 900).data.join();
    }"""
    page.open(replay)
    page.press("Home")
    before = page.run(branches).count("179,38,30")
    page.press("End")
    assert page.run(branches).count("179,38,30") > 0.8 * before > 0


def test_the_story_counts_the_downloads_that_do_not_end() -> None:
    sim = pg.Scenario(peers=6, duration=99, network={"up": "8 Mbit/s"}).start(seed=3)
    sim.run_for(20)
    song = sim.peers[0].share("song", size="4 MiB").wait()
    for peer in sim.peers[1:4]:
        peer.fetch(song)
    sim.run_for(2)
    sim.inject(pg.crash(0))
    sim.run_for(20)
    assert any("3 peers without" in row["text"] for row in rows(sim.replay(), "story"))


@pytest.mark.parametrize("protocol", ["files", pg.Swarm], ids=["built-in", "python"])
def test_a_download_that_gets_no_block_says_why(protocol: Any) -> None:
    sim = pg.Scenario(protocol=protocol, peers=5, duration=300).start(seed=1)
    sim.run_for(20)
    film = sim.peers[0].share("film", size="8 MiB").wait()
    sim.peers[0].leave()
    fetch = sim.peers[1].fetch(film)
    with pytest.raises(pg.PeerglassError) as failure:
        fetch.wait()
    why, replay = str(failure.value).split(" s: ")[1], fetch.replay()
    assert next(iter(replay.operations))["result"] == f"failed: {why}"
    story = [row["text"] for row in rows(replay, "story") if not row["operation"]]
    assert "p1 looks for peers that have a file" in story[0]
    assert story[-1].endswith(f"The download of p1 fails: {why}.")


def test_with_disjoint_paths_the_story_names_the_closest_of_all() -> None:
    sim = pg.Scenario(peers=60, duration=99, kademlia={"k": 3, "disjoint_paths": 3}).start(seed=1)
    sim.run_for(20)
    for number in range(8):
        lookup = sim.peers[number].lookup(f"key {number}")
        closest = lookup.wait()[0]
        assert rows(lookup.replay(), "story")[-1]["text"].endswith(f"answered is {closest}.")


def test_transfers_that_take_no_time_have_a_share() -> None:
    sim = pg.Scenario(peers=3, duration=99, network={"latency": 0}).start(seed=1)
    sim.run_for(20)
    sim.peers[1].fetch(sim.peers[0].share("film", size="2 MiB").wait()).wait()
    assert any("p0 has sent 100 %" in row["text"] for row in rows(sim.replay(), "story"))


def test_an_author_replaces_the_story_and_other_protocols_have_none() -> None:
    raft = pg.Scenario(protocol="raft", peers=3, duration=15).simulate().replay()
    for replay in (swarm("files", 12).presented(opening=1), raft):
        assert not rows(replay, "story") and replay._document["staging"]["suggestion"] is None
    with pytest.raises(pg.PeerglassError, match="no Kademlia lookup"):
        raft.presented(picture="xor-tree")


@pytest.mark.parametrize("protocol", ["files", pg.Swarm], ids=["built-in", "python"])
def test_the_replay_of_a_fetch_has_all_of_its_blocks(protocol: Any) -> None:
    sim = pg.Scenario(protocol=protocol, peers=5, duration=99).start(seed=1)
    sim.run_for(20)
    fetch = sim.peers[1].fetch(sim.peers[0].share("film", size="8 MiB").wait())
    fetch.wait()
    assert sum(row["bytes"] >= 1 << 20 for row in fetch.replay().messages) == 8


class Placed(pg.Protocol):
    """Three peers crowd on the ring, and one of them moves away after a second."""

    turn = None

    def start(self, cx: pg.Context) -> None:
        self.turn = [0.999, 0.001, 0.002, 0.5, None][int(cx.me)]
        if cx.me == 2:
            cx.wake_in(1, "move")

    def on_timer(self, timer: str, cx: pg.Context) -> None:
        self.turn = 0.25

    @pg.shows
    def show(self, show: pg.Show) -> None:
        if self.turn is not None:
            show.ring_place(self.turn)


def angles(points: dict[str, Any]) -> list[float]:
    """Returns the direction between each two peers, which no scale or shift changes."""
    pairs = combinations([points[f"p{peer}"] for peer in range(5)], 2)
    return [math.atan2(b[1] - a[1], b[0] - a[0]) for a, b in pairs]


@pytest.mark.parametrize("time", [0.5, 1])
def test_the_player_and_the_frame_put_peers_where_the_document_says(
    page: Page, time: float
) -> None:
    replay = pg.Scenario(Placed, peers=5).simulate().replay()
    stated = {f"p{it['peer']}": (it["x"], it["y"]) for it in rows(replay, "places", time)}
    assert min(math.dist(a, b) for a, b in combinations(stated.values(), 2)) > 0.4
    assert (stated["p2"] == (1, 0)) == (time == 1)
    texts = re.findall(r'<text x="(\S+)" y="(\S+)"[^>]*>(p\d)<', replay.at(time).svg)
    in_frame = {name: (float(x), float(y)) for x, y, name in reversed(texts)}
    page.open(replay, f"#t={time}")
    for drawn in (in_frame, page.places()):
        turns = [
            math.remainder(a - b, math.tau)
            for a, b in zip(angles(drawn), angles(stated), strict=True)
        ]
        assert max(map(abs, turns)) < 0.02


def test_a_document_without_staging_has_its_peers_in_their_order(page: Page) -> None:
    replay = pg.Scenario(Placed, peers=5).simulate().replay()
    old = {key: value for key, value in replay._document.items() if key != "staging"}
    page.open(replay, "#t=1")
    page.run(f"player.replace({json.dumps(old)})")
    at = page.places()
    x, y = (sum(at[f"p{peer}"][axis] for peer in range(5)) / 5 for axis in (0, 1))
    turns = {name: (math.atan2(px - x, y - py) + 0.1) % math.tau for name, (px, py) in at.items()}
    assert turns["p1"] < turns["p2"] < turns["p3"] < turns["p0"]


def test_the_caption_of_a_frame_names_the_lookup_that_it_draws() -> None:
    lookups = [{"count": 4, "at": 20, "within": 4}]
    lab = pg.Scenario(peers=32, duration=30, kademlia={"k": 4}, lookup=lookups)
    replay = lab.simulate().replay(19, 30)
    captioned = 0
    for operation in replay.operations:
        svg = replay.at(operation["start"] + 0.01).svg
        assert f">p{operation['peer']} asks<" in svg
        if told := re.search(r">(?:The lookup of )?p(\d+) (?:looks for|has ended)", svg):
            assert int(told[1]) == operation["peer"]
            captioned += 1
    assert captioned > 1
