"""The drawing primitives (docs/drawings.md): from a protocol's `show` to the replay's tables."""

import json
import math
from collections.abc import Callable
from typing import Any

import peerglass as pg
import pytest

Draw = Callable[..., object]


@pg.message
class Ball:
    hops: int
    seen: tuple = (1, 2)
    share: float = 1 / 3


def rally(draw: Draw, **keys: Any) -> pg.Scenario:
    """p0 and p1 pass a ball three times, a second apart, and show `draw(show, self)`."""

    class Rally(pg.Protocol):
        def start(self, cx: pg.Context) -> None:
            self.hops, self.heard = 0, cx.now
            if cx.me == 0:
                cx.send(1, Ball(1))

        def on_message(self, sender: pg.Peer, ball: Ball, cx: pg.Context) -> None:
            self.hops, self.heard = ball.hops, cx.now
            if ball.hops < 3:
                cx.send(sender, Ball(ball.hops + 1))

        @pg.shows
        def show(self, show: pg.Show) -> None:
            draw(show, self)

    latency = {"kind": "uniform", "min": "1 s", "max": "1 s"}
    return pg.Scenario(Rally, peers=2, network={"latency": latency}, **keys)


def replay_of(draw: Draw) -> pg.Replay:
    return rally(draw).simulate().replay()


def rows(replay: pg.Replay, table: str, *columns: str) -> list[tuple[Any, ...]]:
    return [tuple(row[it] for it in columns) for row in replay._rows(table).dicts()]


EDGE = {"source": "a", "target": "b", "label": "rw", "highlighted": True}


@pytest.mark.parametrize(
    ("kind", "arguments", "value", "picture"),
    [
        ("label", ("x", "<b>"), {"text": "<b>"}, "space-time"),
        ("edges", ("x", {1, 0}, True), {"peers": [0, 1], "dashed": True}, "network"),
        ("place", (-2, 0.5), {"column": -2, "row": 0.5}, "network"),
        ("ring_place", (1, "N8"), {"turn": 1, "label": "N8"}, "network"),
        ("ring_mark", ("x", 0.25), {"turn": 0.25, "owned": False}, "network"),
        ("ring_arc", ("x", 0.9, 0), {"start": 0.9, "end": 0}, "network"),
        ("group", ("x", []), {"peers": []}, "network"),
        ("cut", ("x: y",), {}, "space-time"),
        ("graph_node", ("x", 7), {"label": "7", "highlighted": False}, "graph"),
        ("graph_edge", ("x", "a", "b", "rw", True), EDGE, "graph"),
        ("plot", ("x", "load", -3), {"value": -3, "slope": 0}, "plot"),
        ("threshold", ("x", "limit", 2.5), {"value": 2.5}, "plot"),
        ("lane", (), {}, "lanes"),
        ("interval", ("x",), {"label": "x", "highlighted": False}, "lanes"),
        ("linearization_point", ("x",), {}, "lanes"),
    ],
)
def test_a_primitive_gives_the_same_row_stored_stepped_and_added(
    kind: str, arguments: Any, value: Any, picture: str
) -> None:
    def draw(show: pg.Show, _: Any = None) -> None:
        getattr(show, kind)(*arguments)

    stepped = rally(draw).start()
    stepped.run_until(5)
    added = replay_of(lambda *_: None).with_drawing(draw).with_drawing(draw, peer=1)
    name = arguments[0] if arguments and isinstance(arguments[0], str) else ""
    for replay in (replay_of(draw), stepped.replay(), added):
        found = rows(replay, "drawings", "peer", "kind", "name", "value", "end")
        assert found == [(peer, kind, name, value, None) for peer in (0, 1)]
        assert len(set(rows(replay, "drawings", "id"))) == 2
        assert (replay._document["picture"], len(replay.states)) == (picture, 0)
    assert json.loads(added.drawings.to_pandas()["value"][0]) == value


def test_a_row_ends_when_it_changes_or_is_left_out_and_a_field_may_share_its_name() -> None:
    def draw(show: pg.Show, peer: Any) -> None:
        show.value("hops", peer.hops)
        show.label("hops", peer.hops if peer.hops < 2 else None)

    run = rally(draw).simulate()
    found = rows(run.replay(), "drawings", "peer", "value", "start", "end")
    found = [(peer, value["text"], round(start), round(end)) for peer, value, start, end in found]
    assert found == [(0, "0", 0, 2), (1, "0", 0, 1), (1, "1", 1, 3)]
    assert run.replay().at(2.5).state(0) == {"hops": "2"}
    assert rows(run.replay(2.5), "drawings", "value") == [({"text": "1"},)]


def test_edges_whose_texts_join_alike_stay_apart() -> None:
    def draw(show: pg.Show, _: Any) -> None:
        show.graph_edge("g", "ab", "c")
        show.graph_edge("g", "a", "bc")
        show.graph_edge("g", "a", "b", "c")

    assert len(replay_of(draw).at(1).drawings) == 2 * 3


def test_a_plot_of_elapsed_time_rises_between_events() -> None:
    replay = replay_of(lambda show, peer: show.plot_since("silence", "s", peer.heard / 2))
    for start, value in rows(replay, "drawings", "start", "value"):
        assert value == {"value": pytest.approx(start / 2), "slope": 1}
    assert len(replay.drawings) == 5


def test_message_labels_cover_the_first_message_and_a_later_window() -> None:
    template = "{hops} {seen} {share} {typo} {{hops}}"
    run = rally(lambda show, _: show.message_label(Ball, template)).simulate()
    labels = [(f"{hops} [1,2] 0.333 {{typo}} {{{hops}}}",) for hops in (1, 2, 3)]
    assert rows(run.replay(), "messages", "label") == labels
    assert rows(run.replay(2.5), "messages", "label") == labels[2:]
    assert rows(replay_of(lambda *_: None), "messages", "label") == [(None,)] * 3


@pytest.mark.parametrize(
    ("draw", "most", "beyond", "says"),
    [
        (lambda show, it: show.edges("e", [it]), 1, 2, "unknown peer p2: the run has p0 to p1"),
        (lambda show, it: show.group("g", [0] * it), 1000, 1001, "names 1001 peers"),
        (lambda show, it: [show.cut(n) for n in range(it)], 1000, 1001, "limit of 1000 drawings"),
        (lambda show, it: show.ring_place(it), 1, 1.01, "from 0 to 1"),
        (lambda show, it: show.plot("p", "s", it), 1e300, math.nan, "finite number"),
    ],
)
def test_a_drawing_beyond_a_limit_is_reported_with_its_line(
    draw: Draw, most: float, beyond: float, says: str
) -> None:
    replay = replay_of(lambda show, _: draw(show, most))
    assert len(replay.drawings) >= 2
    message = f"test_drawings.py, line {draw.__code__.co_firstlineno}: .*{says}"
    with pytest.raises(pg.PeerglassError, match=message):
        replay_of(lambda show, _: draw(show, beyond))
    with pytest.raises(pg.PeerglassError, match=message):
        replay.with_drawing(lambda show: draw(show, beyond))


def test_a_number_marks_the_linearization_point_of_that_request() -> None:
    replay = replay_of(lambda show, _: show.linearization_point(3))
    assert rows(replay, "drawings", "name") == [("ask 3",)] * 2


def test_a_long_value_is_abbreviated() -> None:
    [(value,), _] = rows(replay_of(lambda show, _: show.label("x", "é" * 999)), "drawings", "value")
    assert value["text"].startswith("é" * 100)
    assert len(value["text"]) <= 256


def test_a_caption_lasts_until_the_next_and_the_original_is_unchanged() -> None:
    plain = replay_of(lambda *_: None)
    told = plain.presented({2: "later", "500 ms": "first"}, opening=1.5).presented(picture="plot")
    texts = [[row["text"] for row in told.at(time).captions] for time in (0.4, 0.5, 1.9, 2, 3)]
    assert texts == [[], ["first"], ["first"], ["later"], ["later"]]
    assert (told.still().time, told._document["picture"]) == (1.5, "plot")
    assert (len(plain.captions), plain._document["opening"]) == (0, None)


def test_a_counterexample_has_drawings_and_opens_on_its_violation() -> None:
    def short(world: pg.World) -> bool:
        return all(peer.state.hops < 2 for peer in world.peers if peer.state)

    protocol = rally(lambda show, peer: show.label("hops", peer.hops or None)).protocol
    replay = pg.Scenario(protocol, peers=2, laws=[short]).check().replay()
    assert rows(replay, "drawings", "value") == [({"text": "1"},), ({"text": "2"},)]
    assert replay.presented(opening=0).still().time == replay.still().time > 0


@pytest.mark.parametrize(
    ("mistake", "says"),
    [
        (lambda it: it.presented({1e6: "late"}), "has no frame at"),
        (lambda it: it.with_drawing(lambda show: show.edges("x", [None])), "without None"),
        (lambda it: it.with_drawing(lambda show: show.edges("x", 1)), "a list of peers"),
        (lambda it: it.with_drawing(lambda show: show.message_label(Ball, str)), "pass a text"),
        (lambda it: it.presented(picture="ring"), "choose from network"),
        (lambda it: it.with_drawing(pg.Show.lane, 2, 1), "ends at 1"),
        (lambda it: it.with_drawing(pg.Show.lane, peer=2), "unknown peer p2"),
        (lambda it: it.with_drawing(lambda show: show.value("x", 1)), "cannot add `x`"),
        (lambda it: it.with_drawing(lambda show: show.edges("x", [-1])), "unknown peer -1"),
        (lambda it: it.with_drawing(lambda show: show.plot_since("x", "y", -1)), "earlier cx.now"),
    ],
)
def test_a_mistake_in_a_presentation_names_its_remedy(mistake: Draw, says: str) -> None:
    with pytest.raises((pg.PeerglassError, TypeError), match=says):
        mistake(replay_of(lambda *_: None))
