"""Captions for a lesson's replay, with times and facts from the run.

A lesson yields its captions from a generator, and its view passes them to `tell`. A loop such as
`for crash in moments(run, "kind == down")[:1]` yields nothing if the moment does not occur.
"""

from collections.abc import Iterable, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, NamedTuple

import peerglass as pg
from peerglass.course._violation import captioned

MOST_MARKS = 60
"""More marks than this cannot be read, and each copies the replay."""

VIOLATED = "An invariant is violated. This run may not follow the rules in the earlier captions."
STALLED = "Nothing more happens, and an invariant is violated. The earlier captions may not apply."


class Moment(NamedTuple):
    """A record, with its time in seconds."""

    time: float
    peer: int
    other: int | None
    name: str
    fields: dict[str, Any]
    seq: int


class Caption(NamedTuple):
    """A sentence that is shown from `time` on. The replay opens at the last one that `opens`."""

    time: float
    text: str
    opens: bool = False


def moments(run: pg.Run, condition: str, *names: str) -> list[Moment]:
    """Returns the records that match a filter, and have one of `names` if any are given."""
    return [
        Moment(
            int(row["t_ns"]) / 1e9,
            row["peer"],
            row.get("other"),
            row.get("name", ""),
            row.get("fields", {}),
            int(row["seq"]),
        )
        for row in run.rows(condition)
        if not names or row.get("name") in names
    ]


def steps(run: pg.Run, *names: str) -> list[Moment]:
    """Returns the steps and events that have one of these names."""
    return moments(run, "kind == step || kind == event", *names)


def rows(replay: pg.Replay, table: str, **wanted: Any) -> list[dict[str, Any]]:
    """Returns the rows of a replay's table whose columns have the wanted values."""
    return [
        row
        for row in replay._rows(table).dicts()
        if all(row[column] == value for column, value in wanted.items())
    ]


def listed(peers: Iterable[pg.Peer | int | str]) -> str:
    """Names peers in a sentence: "p1, p2 and p4"."""
    names = [f"p{peer}" if isinstance(peer, int) else str(peer) for peer in peers]
    if len(names) > 6:
        names[5:] = [f"{len(names) - 5} others"]
    *others, last = names or ["no peer"]
    return f"{', '.join(others)} and {last}" if others else last


def said_of(peers: Sequence[pg.SeenPeer], one: str, several: str) -> str:
    """Says something of each of these peers: "p1 waits", or "p1 and p2 wait"."""
    return f"{listed(map(str, peers))} {one if len(peers) == 1 else several}"


def marked(replay: pg.Replay, text: str, marks: Sequence[Moment]) -> pg.Replay:
    """Labels moments that leave no trace in a peer's state. `text` may name their `{fields}`."""
    for mark in marks if len(marks) <= MOST_MARKS else ():
        # A student's class may record the same step with other fields.
        with suppress(KeyError):
            label = partial(pg.Show.label, name=mark.name, text=text.format_map(mark.fields)[:40])
            replay = replay.with_drawing(label, peer=mark.peer, start=mark.time)
    return replay


def tell(replay: pg.Replay, captions: Iterable[Caption], picture: str | None = None) -> pg.Replay:
    """Presents a replay with the captions in its window. Of simultaneous ones, the last stays."""
    texts: dict[Any, str] = {}
    opening = None
    # A student's class or scenario may lack what a caption reads. The story then ends early.
    with suppress(ArithmeticError, AttributeError, LookupError, TypeError, ValueError):
        for time, text, opens in captions:
            if replay.start <= time <= replay.end:
                texts[time] = text if len(text) <= 200 else f"{text[:199]}…"
                opening = time if opens else opening
    # The replay opens here, where a caption written for the correct algorithm may be false.
    texts = captioned(replay, texts, VIOLATED, STALLED)
    return replay.presented(captions=texts, opening=opening, picture=picture)
