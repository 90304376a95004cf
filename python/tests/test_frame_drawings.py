"""The drawing primitives in the SVG of a frame and of a space-time diagram."""

from __future__ import annotations

import itertools
from collections.abc import Callable
from pathlib import Path
from xml.etree import ElementTree

import peerglass as pg
import pytest
from browser import Browser
from displayed import words
from peerglass import course

HOSTILE = "</text><script>&"

# The text, left, top, right and bottom of the picture and of each of its texts.
BOXES = """[...document.querySelectorAll("svg, text:not(:empty)")].map((node) => {
  const box = node.getBoundingClientRect();
  return [node.textContent, box.left, box.top, box.right, box.bottom];
})"""


@pg.message
class Token:
    hops: int


class Relay(pg.Protocol):
    """Passes a token around three peers, one hop a second. `drawing` adds the rest."""

    def on_command(self, command: object, cx: pg.Context) -> None:
        cx.send(1, Token(1))

    def on_message(self, sender: pg.Peer, message: Token, cx: pg.Context) -> None:
        self.hops = message.hops
        if message.hops < 3:
            cx.send((message.hops + 1) % 3, Token(message.hops + 1))


def drawing(draw: Callable[[pg.Show, int, int], object], peers: int = 3) -> pg.Replay:
    """Returns a replay in which each peer calls `draw(show, me, hops)`. p1 crashes at 4.5 s."""

    class Drawn(Relay):
        def start(self, cx: pg.Context) -> None:
            self.me, self.hops = int(cx.me), 0

        @pg.shows
        def show(self, show: pg.Show) -> None:
            draw(show, self.me, self.hops)

    scenario = pg.Scenario(
        Drawn,
        peers=peers,
        duration="5 s",
        join={"within": "0 s"},
        network={"latency": {"kind": "constant", "mean": "1 s"}},
        asks=[pg.ask(0, "go", at="1 s")],
        faults=[pg.crash(1, at="4.5 s")],
    )
    return scenario.simulate().replay()


def places(svg: str) -> dict[str, tuple[float, float]]:
    """Returns where each text first stands within its picture."""
    texts = reversed(ElementTree.fromstring(svg).findall(".//{*}text"))
    return {it.text or "": (float(it.attrib["x"]), float(it.attrib["y"])) for it in texts}


def test_labels_appear_once_their_events_have_happened() -> None:
    def draw(show: pg.Show, me: int, hops: int) -> None:
        show.label("seen", f"({hops})" if hops else None)
        show.message_label(Token, "hop {hops}")

    replay, labels = drawing(draw), {"(1)", "(2)", "(3)", "hop 1", "hop 2", "hop 3"}
    early, whole = set(words(replay.at(2.5).svg)), set(words(replay.sequence().svg))
    assert labels & early == {"hop 1", "(1)", "hop 2"} and labels <= whole
    assert "○ still in flight" in early - whole and "p1 crashes" in whole - early
    assert words(replay.presented(picture="network").at(2.5).svg).count("hop 2") == 2


def test_only_a_message_in_flight_at_a_cut_crosses_it() -> None:
    replay = drawing(lambda show, me, hops: me and hops and show.cut("snapshot"))
    assert "crosses" not in replay.at(4.4).svg
    for peer in range(3):
        replay = replay.with_drawing(lambda show: show.cut("now"), peer=peer, start=2.5)
    for svg in [replay.at(4.4).svg, replay.sequence().svg]:
        assert {"snapshot", "now", "thick arrow: crosses a cut"} <= set(words(svg))
        assert svg.count('stroke-width="3.6"') == 1


def test_the_network_has_places_groups_and_the_edges_of_running_peers() -> None:
    def draw(show: pg.Show, me: int, hops: int) -> None:
        show.edges("next" if me else "first", [2] if me < 2 else [])
        if me:
            show.place(-me)
            show.group("quorum", [me])

    replay = drawing(draw)
    at = places(replay.at(1).svg)
    assert at["p2"][0] < at["p1"][0] and at["p2"][1] == at["p1"][1] < at["p0"][1]
    assert {"quorum", "quorum: p1 p2", "arrows: first", "arrows with ▲: next"} <= set(at)
    assert "next" not in replay.at(replay.end).svg


def test_peers_with_one_place_stand_below_each_other() -> None:
    at = places(drawing(lambda show, me, hops: show.place(min(me, 1))).at(1).svg)
    assert at["p1"][0] == at["p2"][0] and at["p1"][1] < at["p0"][1] < at["p2"][1]


def test_an_edge_may_lead_to_its_own_peer() -> None:
    assert "arrows: waits" in drawing(lambda show, me, hops: show.edges("waits", [me])).at(1).svg


def test_the_legend_stays_below_the_peer_that_runs_a_lookup() -> None:
    lookups = [{"count": 12, "at": "2 s", "within": "1 s"}]
    run = pg.Scenario(peers=4, duration="5 s", join={"within": "1 s"}, lookup=lookups).simulate()
    heights = set()
    for row in run.replay().operations.to_arrow().to_pylist():
        at = places(run.replay(operation=row["name"]).presented(picture="network").still().svg)
        if legend := at.get("grey lines: requests"):
            assert at[f"p{row['peer']} asks"][1] + 16 < legend[1]
            heights.add(legend[1])
    assert len(heights) > 1, "some legend has to give way"


def test_a_ring_has_its_keys_and_peers_at_their_turns() -> None:
    def draw(show: pg.Show, me: int, hops: int) -> None:
        show.ring_mark("key", 0.75)
        if me:
            show.ring_place(me / 4, f"N{me}")

    svg = drawing(draw).at(1).svg
    at = places(svg)
    assert at["key"][0] < at["p0"][0] == at["p2"][0] < at["p1"][0] < at["N1"][0]
    assert words(svg).count("key") == 1 and "virtual node" not in svg


@pytest.mark.parametrize(("to_root", "has_loop"), [(False, False), (True, False), (True, True)])
def test_a_tree_has_its_root_above_the_middle_of_its_children(
    to_root: bool, has_loop: bool
) -> None:
    def draw(show: pg.Show, me: int, hops: int) -> None:
        source, target = (f"leaf {me}", "root") if to_root else ("root", f"leaf {me}")
        show.graph_edge("tree", source, target)
        if has_loop:
            show.graph_edge("tree", "root", "root")

    at = places(drawing(draw).at(1).svg)
    assert at["leaf 0"][0] < at["leaf 1"][0] == at["root"][0] < at["leaf 2"][0]
    assert at["root"][1] < at["leaf 0"][1] == at["leaf 2"][1]


def test_a_plot_adds_the_values_of_all_peers() -> None:
    def draw(show: pg.Show, me: int, hops: int) -> None:
        show.plot("spread", "informed", min(hops, 1))
        show.plot_since("spread", "waited so far", 0)
        show.threshold("spread", "half", 1.5)

    legend = {"■ informed: 2", "▲ waited so far: 10.5", "half: 1.5"}
    assert legend <= set(words(drawing(draw).at(3.5).svg))


def test_numbers_may_be_huge_and_need_no_name() -> None:
    def draw(show: pg.Show, me: int, hops: int) -> None:
        show.place((me - 1) * 1e308, (me - 1) * 1e308)
        show.plot("huge", "sum", 1e308)
        show.plot("plain", "", 41)
        show.threshold("plain", "", 77)

    svg = drawing(draw).at(1).svg
    assert {"too large to plot", "123", "77"} <= set(words(svg))
    assert "NaN" not in svg and "inf" not in svg


def test_a_linearization_point_is_not_moved_into_a_bar() -> None:
    replay = drawing(lambda show, me, hops: me == 1 and hops and show.linearization_point("T"))
    earlier, later = (
        replay.with_drawing(lambda show: show.interval("T"), start=start, end=start + 1).at(4.4).svg
        for start in (0.5, 3)
    )
    assert "2.000 s" in words(earlier) and "linearization point" not in later


def test_a_bar_has_its_last_label_and_a_point_only_once_it_is_shown() -> None:
    def draw(show: pg.Show, me: int, hops: int) -> None:
        if me == 1:
            show.interval("T", f"after {hops}")
        elif hops:
            show.linearization_point("T")

    replay, texts = drawing(draw), {"after 0", "after 1", "◆ linearization point"}
    assert texts & set(words(replay.at(1).svg)) == {"after 0"}
    assert texts - set(words(replay.at(3.5).svg)) == {"after 0"}


def test_an_impossible_request_is_marked_and_called_a_request() -> None:
    svg = course.load("consistency").run_bug("follower-read").replay().still().svg
    bar, explanation = (text for text in words(svg) if text.startswith("✕ request"))
    assert bar.endswith("→ None") and bar.split(":")[0] == explanation.split(":")[0]
    assert "ask " not in svg
    assert "→ None" not in course.load("consistency").run().replay().still().svg


def test_long_cells_continue_in_further_bands() -> None:
    labels = [f"1 put(key, {index})" for index in range(12)]
    at = places(drawing(lambda show, me, hops: show.cells("log", labels)).at(1).svg)
    assert len({at[label][1] for label in labels}) == 3


def everything(show: pg.Show, me: int, hops: int) -> None:
    name = f"{HOSTILE} {me}"
    show.label("label", name)
    show.message_label(Token, HOSTILE)
    show.edges(HOSTILE, [me // 2, me // 3], dashed=me % 2 == 0)
    show.ring_place(me * 0.618 % 1, name)
    show.ring_mark(name, me * 0.3 % 1, owned=me % 2 == 0)
    show.ring_arc(name, me * 0.3 % 1, me * 0.618 % 1)
    show.group(name, [me, me // 2])
    show.cut(HOSTILE)
    show.graph_edge("cycle", name, f"{HOSTILE} {(me + 1) % 3}", HOSTILE, highlighted=me == 0)
    show.graph_edge("loop", "a", "a")
    show.plot("curves", name, me + hops)
    show.lane()
    show.interval(name)


@pytest.mark.parametrize("peers", [3, 1000])
def test_a_frame_is_bounded_and_its_text_stays_text(peers: int) -> None:
    svg = drawing(everything, peers).presented(captions={0: HOSTILE}).at(3.5).svg
    tags = {node.tag.split("}")[1] for node in ElementTree.fromstring(svg).iter()}
    assert tags == {"circle", "g", "polygon", "polyline", "rect", "svg", "text", "title"}
    assert words(svg)[2] == HOSTILE and "NaN" not in svg and len(svg) < 700_000


def test_the_chosen_picture_comes_first() -> None:
    replay = drawing(everything)
    signs = {
        "network": "◆ key",
        "space-time": "Time runs down.",
        "graph": "cycle",
        "plot": "curves",
        "lanes": "dashed: not finished",
    }
    for picture, sign in signs.items():
        texts = words(replay.presented(picture=picture).at(3.5).svg)
        assert min(signs.values(), key=texts.index) == sign


def flaws(svg: Path, browser: Browser) -> list[str]:
    """Returns the texts that are cut short, left out, outside the picture or on top of another."""
    browser.open(svg)
    (_, _, _, width, height), *boxes = browser.run(BOXES)
    found = [
        text
        for text, left, top, right, bottom in boxes
        if (text.endswith("…") and text != "…")
        or text.startswith("no room for")
        or min(left, top, width - right, height - bottom) < 0
    ]
    for a, b in itertools.combinations(boxes, 2):
        # A box includes the blank space above and below its letters.
        if min(a[3], b[3]) - max(a[1], b[1]) > 1 and min(a[4], b[4]) - max(a[2], b[2]) > 3:
            found.append(f"{a[0]} | {b[0]}")
    return found


@pytest.mark.parametrize("module", course.modules(), ids=lambda module: module.name)
def test_no_label_of_an_opening_frame_is_cut_or_covered(
    module: course.Module, browser: Browser, tmp_path: Path
) -> None:
    still = module.demos[0]._simulate(module.scenario()).replay().still()
    assert flaws(still.save(tmp_path / "still.svg"), browser) == []
