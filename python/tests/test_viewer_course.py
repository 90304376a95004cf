"""The opening frame of every module is legible on a projector, a laptop and in a notebook."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from typing import Any

import peerglass as pg
import pytest
from peerglass import course
from pingpong import PingPong
from player_page import Page

# Width, height, and the least size of text, in pixels.
PROJECTOR, LAPTOP, NOTEBOOK = (1920, 1080, 20), (1366, 768, 14), (1000, 568, 13)


def opening(module: course.Module) -> pg.Replay:
    """Returns the module's replay without computing its figures, which take most of the time."""
    return module.demos[0]._simulate(module.scenario()).replay()


def declared(page: Page) -> Iterator[str]:
    """Yields the texts that the protocol wants in the large picture at this moment."""
    frame, picture = page.frame(), page.run("$('.stage').dataset.picture")
    for row in frame["drawings"]:
        match picture, row["kind"]:
            case ("graph", "graph_node" | "graph_edge") | ("network", "ring_place"):
                yield row["value"]["label"]
            case "network", "group" if row["value"]["peers"]:
                yield row["name"]
            case "network", "ring_mark" if not row["value"]["owned"]:
                yield row["name"]
            case "plot", "plot" | "threshold":
                yield row["part"]
    # A lesson chooses a window that the pictures with a time axis show whole.
    yield from page.run(f"""{{
        const {{ start, end, tables }} = JSON.parse(replay);
        const rows = ({{ columns, rows }}) => rows
            .map((row) => Object.fromEntries(columns.map((name, i) => [name, row[i]])))
            .filter((row) => start < row.start && row.start < {frame["time"]});
        const drawn = (kind) => rows(tables.drawings).filter((row) => row.kind === kind);
        {json.dumps(picture)} !== "space-time" ? [] : [
            ...rows(tables.messages).map((row) => row.label ?? ""),
            ...drawn("label").map((row) => row.value.text),
            ...drawn("cut").map((row) => row.name),
        ];
    }}""")


def missing(page: Page) -> set[str]:
    """Returns the declared texts that are not painted. A label may be broken into lines."""
    painted = " ".join(box["text"] for box in page.run("painted()") if box["isLarge"])
    return {text for text in declared(page) if text.replace("\n", " ") not in painted}


@pytest.mark.parametrize("module", course.modules(), ids=lambda module: module.name)
def test_the_opening_frame_is_legible(page: Page, module: course.Module) -> None:
    replay = opening(module)
    for width, height, least_size in [PROJECTOR, LAPTOP]:
        page.open(replay, "", width, height)
        assert page.flaws(least_size) == [] and missing(page) == set()
        assert page.run("[$('.player').offsetWidth, $('.player').offsetHeight]") == [width, height]
    page.open(replay, "", *NOTEBOOK[:2])
    assert page.flaws(NOTEBOOK[2]) == []


@pytest.mark.parametrize(
    ("name", "demo"),
    [
        ("two-generals", "last-ack"),
        ("clock-sync", "ntp"),
        ("dht", "fingers"),
        ("dht", "kademlia"),
        ("consistency", "cap"),
    ],
)
def test_a_further_textbook_picture_is_legible(page: Page, name: str, demo: str) -> None:
    module = course.load(name)
    replay = module._demo(demo)._simulate(module.scenario(demo)).replay()
    for fragment, (width, height, least_size) in [("", LAPTOP), ("#view=picture", NOTEBOOK)]:
        page.open(replay, fragment, width, height)
        assert page.flaws(least_size) == [] and missing(page) == set()


def test_each_nat_stays_between_its_host_and_the_server_when_its_label_changes(page: Page) -> None:
    page.open(opening(course.load("hole-punching")))
    x, y = (
        [
            next(at[axis] for text, at in page.places().items() if text.startswith(name))
            for name in ("server p0", "p1's NAT", "host p1", "p2's NAT", "host p2")
        ]
        for axis in (0, 1)
    )
    assert max(x[1:3]) < x[0] < min(x[3:]) and y[0] < y[1] < y[2] and y[0] < y[3] < y[4]


def test_the_mixes_stand_in_a_row_between_their_batches(page: Page) -> None:
    page.open(opening(course.load("anonymity")))
    places = page.places()
    heights = [y for text, (_, y) in places.items() if text.startswith("K")]
    middle = pytest.approx(sum(heights) / len(heights), abs=3)
    assert places["mix p0"][1] == middle and places["mix p1"][1] == middle


def test_the_band_of_a_partition_names_its_sides(page: Page) -> None:
    page.open(course.load("consistency").run("cap").replay(), "#picture=space-time")
    assert "partition: p0 | p1 p2" in page.places()


def test_the_band_of_a_link_fault_says_which_messages_it_affects(page: Page) -> None:
    bands = {
        "messages from p0 are delayed": pg.delay(0.2, 0, 1, senders=0),
        "messages from p1, p2 to p0 may be lost": pg.loss(0.5, 1, 2, senders=[1, 2], receivers=0),
        "messages may be duplicated": pg.copies(0.5, 2, 3),
        "messages among 4 peers are delayed": pg.delay(
            0.2, 3, 4, senders=range(4), receivers=range(4)
        ),
    }
    run = pg.Scenario(PingPong, peers=5, duration=5).simulate(faults=list(bands.values()))
    page.open(run.replay(), "#picture=space-time&view=picture", *LAPTOP[:2])
    painted = " ".join(page.written())
    assert [text for text in bands if text not in painted] == []


def test_an_operation_is_named_by_its_call_peer_and_start(page: Page) -> None:
    page.open(opening(course.load("mutex")), "#t=0.3&peer=2")
    names = page.run("[...$('.operations').options].map((it) => it.text)")
    assert names[1:] == ["enter at p1, 0.1 s", "enter at p2, 0.1 s", "enter at p0, 0.2 s"]
    assert page.text(".details td .link") == names[2]
    page.click(".details td .link")
    assert page.text(".operation h2").startswith(names[2])


def test_the_state_panel_words_what_is_recorded_in_python_notation(page: Page) -> None:
    values = [
        (None, "none"),
        (True, "yes"),
        (set(), "empty"),
        ({"x": None, "y": []}, "x: none, y: empty"),
        ([pg.Peer(1), "tea"], "p1, tea"),
        ((4, "A"), "(4, A)"),
        ([1, 0], "[1, 0]"),
        (["1", "None", "a], b"], "'1', 'None', 'a], b'"),
        ("{a} or {None}", "{a} or {None}"),
    ]

    class Holder(pg.Protocol):
        def start(self, cx: pg.Context) -> None:
            self.held = values[cx.me][0]

    page.open(pg.Scenario(Holder, peers=len(values)).simulate().replay())
    page.press("End")
    cells = page.run("[...$('.state').querySelectorAll('td > span')].map((it) => it.textContent)")
    assert cells == [shown for _, shown in values]
    assert page.run("$('.state td > span').title") == "None"


def test_the_class_of_a_peer_is_what_it_acts_as(page: Page) -> None:
    page.open(opening(course.load("generals")), "#t=0.1")
    assert "acts as" in page.text(".state table")
    assert "p0: role undecided → attack" in page.text(".state")


def test_the_first_play_starts_at_the_first_caption_and_the_next_goes_on(page: Page) -> None:
    def toggled() -> float:
        """Plays and pauses within one task, so that no time passes."""
        page.run("[$('.play').click(), $('.play').click()]")
        return page.frame()["time"]

    page.open(opening(course.load("mutex")))
    opened = page.frame()["time"]
    assert toggled() < opened
    page.press("End")
    page.press("PageUp")
    assert page.frame()["time"] == toggled() > 0


@pytest.mark.parametrize(
    ("flaw", "text", "x", "y"),
    [
        ("covered", "text", "40", "20"),
        ("cut", "text", "x - 40", "y"),
        ("cut", "`${text[0]}…`", "x", "y"),
    ],
)
def test_the_audit_finds_misplaced_text(page: Page, flaw: str, text: str, x: str, y: str) -> None:
    page.open(opening(course.load("clocks")))
    page.run(f"""$(".stage canvas").getContext("2d").fillText = function (text, x, y) {{
        CanvasRenderingContext2D.prototype.fillText.call(this, {text}, {x}, {y});
    }}; 0""")
    assert any(found.startswith(flaw) for found in page.flaws())


def test_the_audit_finds_small_text_scrolling_and_labels_without_room(page: Page) -> None:
    replay, word = opening(course.load("clocks")), "W" * 200
    page.open(replay.with_drawing(lambda show: show.label("wide", word), start=replay.end / 2))
    page.press("End")
    assert missing(page) == {word}
    page.run("document.body.style.paddingTop = '9px'")
    assert {flaw.split(":")[0] for flaw in page.flaws(20)} == {"small", "scrolls", "left out"}


@pytest.mark.parametrize("name", ["chord", "kademlia"])
def test_the_state_is_that_of_the_peer_in_the_caption(name: str, page: Page) -> None:
    module = course.load("dht")
    page.open(module._demo(name)._simulate(module.scenario(name)).replay())
    peer = page.text(".state h2").removeprefix("State of ")
    says = {"chord": f"leads {peer} on", "kademlia": f"{peer} also asks"}[name]
    assert peer != "p0" and says in page.text(".caption")
    if name == "kademlia":
        # Other peers have started lookups by then.
        page.press("End")
        assert f"lookup of {peer} ends" in page.text(".caption")
        assert f"{peer} looks up" in page.written()


def test_the_partitions_of_a_small_picture_are_labelled_above_the_first_peer(page: Page) -> None:
    page.open(course.load("raft").run_bug("old-term-commit").replay(), "", *LAPTOP[:2])
    top = page.run("$('.spacetime').getBoundingClientRect().top")
    boxes = [box for box in page.run("painted()") if abs(box["top"] - top - 20) < 22]
    first = next(box for box in boxes if box["text"] == "p0")
    labels = [box for box in boxes if box["text"].startswith("partition")]
    assert len(labels) > 1 and all(box["bottom"] < first["top"] for box in labels)


def test_the_xor_tree_has_labels_in_the_playground_of_a_laptop(page: Page) -> None:
    dht = course.load("dht")
    page.open(dht._demo("kademlia")._simulate(dht.scenario("kademlia")).replay(), "", 820, 650)
    assert {"p4", "p35", "◆ key", "1: 4 of 13"} <= page.places().keys() and page.flaws() == []


@pytest.mark.parametrize(("protocol", "peers"), [("files", 40), ("files", 12), (pg.Kademlia, 16)])
def test_the_table_beside_an_xor_tree_has_its_peer_and_its_buckets(
    page: Page, protocol: Any, peers: int
) -> None:
    lookup: Any = {"kind": "lookup", "count": 1, "from": 20, "until": 20.01, "who": [7]}
    lab = pg.Scenario(protocol, peers=peers, duration=22, kademlia={"k": 4}, workload=[lookup])
    page.open(lab.simulate(1).replay(19).presented(opening=20.05, picture="xor-tree"))
    assert "p7 looks up" in page.places() and " of p7" in page.text(".state")
    drawn = re.findall(r"^(?:bucket )?(\d+): ([1-9])", "\n".join(page.places()), re.MULTILINE)
    listed = page.run("""[...$(".state").querySelectorAll(".bucket")].map(
        (it) => [it.firstChild.textContent, String(it.querySelectorAll("button").length)])""")
    assert drawn and dict(drawn) == {part: n for part, n in listed if part.isdigit() and n != "0"}


def test_the_states_of_a_shortlist_are_words(page: Page) -> None:
    class Steps(pg.Protocol):
        def start(self, cx: pg.Context) -> None:
            cx.trace(1, "answer", shortlist=[cx.me, cx.me], states="wa")

    replay = pg.Scenario(Steps, peers=1, duration=1).simulate().replay()
    page.open(replay)
    assert len(page.run("""player.search('"p0 asked, p0 answered"')""")) == 1
