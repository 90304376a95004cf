"""Vega-Lite charts of downloads. Their size is bounded, however large the swarm is."""

from __future__ import annotations

import math
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable
from typing import Any, NamedTuple, TypeVar

from peerglass._native import PeerglassError
from peerglass._records.workload_tables import Row, WorkloadTables

MAX_CURVES = 90
"""The downloads whose progress is drawn, shared equally among the classes."""
MAX_POINTS = 200
"""The points on a class's curve of completion times."""
MAX_SIDE = 50
"""With more peers than this, a row or column of the matrix stands for several."""

_Item = TypeVar("_Item")


class _Plot(NamedTuple):
    title: str
    values: list[Row]
    drawing: dict[str, Any]
    note: str = ""


def spec(what: str, tables: WorkloadTables, by: str, scenario: str) -> dict[str, Any]:
    """Returns the chart `what`, in which the column `by` tells the classes apart."""
    if by not in ("class", "protocol"):
        raise PeerglassError(f'cannot chart downloads by {by!r}: choose "class" or "protocol"')
    plot = CHARTS[what](tables, by)
    subtitle = [_printable(line) for line in (scenario, plot.note) if line]
    return {
        "$schema": "https://vega.github.io/schema/vega-lite/v5.json",
        "title": {"text": plot.title, "subtitle": subtitle, "anchor": "middle"},
        "data": {"values": plot.values},
        **plot.drawing,
    }


def _progress(tables: WorkloadTables, by: str) -> _Plot:
    classes, values = _started(tables.rows("downloads"), by), []
    quota = max(1, MAX_CURVES // max(1, len(classes)))
    drawn = [(name, row) for name, rows in classes.items() for row in _sample(rows, quota)]
    for number, (name, row) in enumerate(drawn):
        points = [(row["start"], 0), *row["progress"]]
        end = tables.seconds if row["result"] == "running" else row["end"]
        if end is not None and end > points[-1][0]:
            points.append((end, row["bytes"]))
        curve = {by: name, "download": number, "peer": row["peer"]}
        values += [
            curve | {"time": time, "share": size / max(row["size"], 1)} for time, size in points
        ]
    time = {"field": "time", "title": "time in s", "scale": {"zero": False}}
    drawing = _curves(by, time, "content received", strokeWidth=1.2, opacity=0.7)
    drawing["encoding"]["detail"] = [{"field": "download"}, {"field": "peer"}]
    total = sum(map(len, classes.values()))
    note = f"{len(drawn)} of {total:,} downloads" if len(drawn) < total else ""
    return _Plot("Progress of downloads", values, drawing, note)


def _completion(tables: WorkloadTables, by: str) -> _Plot:
    classes, values = _started((it for it in tables.rows("downloads") if it["measured"]), by), []
    times = {
        name: sorted(row["seconds"] for row in rows if row["result"] == "complete")
        for name, rows in classes.items()
    }
    longest = max((own[-1] for own in times.values() if own), default=tables.seconds)
    for name, own in times.items():
        # Unfinished downloads keep a curve below 100 %. Without them, a starved class looks fast.
        started = len(classes[name])
        points = [(0, 0), *_sample([*enumerate(own, 1)], MAX_POINTS), (len(own), longest)]
        values += [{by: name, "seconds": time, "share": done / started} for done, time in points]
    drawing = _curves(by, {"field": "seconds", "title": "duration in s"}, "downloads complete")
    done, total = (sum(map(len, it.values())) for it in (times, classes))
    return _Plot(f"Completion times by {by}", values, drawing, f"{done:,} of {total:,} complete")


def _curves(by: str, x: dict[str, Any], share: str, **mark: float) -> dict[str, Any]:
    percent = {"scale": {"domain": [0, 1]}, "axis": {"format": "%"}}
    return {
        "width": 600,
        "height": 300,
        "mark": {"type": "line", "interpolate": "step-after", "tooltip": True, **mark},
        "encoding": {
            "x": {"type": "quantitative", **x},
            "y": {"field": "share", "type": "quantitative", "title": share, **percent},
            "color": {"field": by, "type": "nominal", "legend": {"symbolStrokeWidth": 4}},
        },
    }


def _transfers(tables: WorkloadTables, by: str) -> _Plot:
    # A peer that has sent or received nothing keeps its row and column.
    peers = {row["peer"] for row in tables.rows("downloads") if row["result"] != "absent"}
    peers |= {source for source, _, _ in tables.served}
    width = math.ceil(len(peers) / MAX_SIDE)
    classes = _grouped((tables.peers[peer][by], peer) for peer in sorted(peers))
    bins = [
        (name, members[first : first + width])
        for name, members in classes.items()
        for first in range(0, len(members), width)
    ]
    place = {peer: index for index, (_, members) in enumerate(bins) for peer in members}
    sizes: Counter[tuple[int, int]] = Counter()
    for (source, to, _), size in tables.served.items():
        sizes[place[source], place[to]] += size
    labels = [f"p{it[0]}-p{it[-1]}" if it[1:] else f"p{it[0]}" for _, it in bins]
    if len(classes) > 1:
        labels = [f"{name} {label}" for (name, _), label in zip(bins, labels, strict=True)]
    counts = [len(members) for _, members in bins]
    values = [
        {"from": labels[row], "to": labels[column], "bytes": size / (counts[row] * counts[column])}
        for (row, column), size in sorted(sizes.items())
    ]
    borders = [labels[place[members[0]]] for members in classes.values()][1:]
    note = f"a cell is the mean of up to {width} by {width} peers" if width > 1 else ""
    return _Plot("Who served whom", values, _matrix(labels, borders), note)


def _matrix(labels: list[str], borders: list[str]) -> dict[str, Any]:
    """Returns a heat map with a line before each row and column of `borders`."""
    side = {"type": "ordinal", "scale": {"domain": labels}}
    axes = {
        "x": {"field": "to", "title": "receiver", **side},
        "y": {"field": "from", "title": "sender", **side},
    }
    # On a linear scale, a seeder's row would leave all others pale.
    scale = {"type": "sqrt", "range": ["#f7fbff", "#4ba3d3", "#08306b"], "zero": True}
    colour = {"field": "bytes", "type": "quantitative", "scale": scale, "legend": {"format": "~s"}}
    cells = {"mark": {"type": "rect", "tooltip": True}, "encoding": {**axes, "color": colour}}
    data = {"values": [{"from": label, "to": label} for label in borders]}
    lines = [
        {"data": data, "mark": "rule", "encoding": {name: {**axis, "bandPosition": 0}}}
        for name, axis in axes.items()
    ]
    size = max(300, 11 * len(labels))
    return {"width": size, "height": size, "layer": [cells, *lines]}


def _started(rows: Iterable[Row], by: str) -> dict[str, list[Row]]:
    return _grouped((row[by], row) for row in rows if row["result"] != "absent")


def _grouped(pairs: Iterable[tuple[str, _Item]]) -> dict[str, list[_Item]]:
    groups: dict[str, list[_Item]] = defaultdict(list)
    for name, item in pairs:
        groups[_printable(name)].append(item)
    return groups


def _sample(items: list[_Item], most: int) -> list[_Item]:
    """Returns up to `most` evenly spaced items, including the last."""
    count = min(most, len(items))
    return [items[(index + 1) * len(items) // count - 1] for index in range(count)]


def _printable(text: str) -> str:
    """vl-convert aborts the process on a control character."""
    return "".join(it if it.isprintable() else " " for it in text)


CHARTS: dict[str, Callable[[WorkloadTables, str], _Plot]] = {
    "progress": _progress,
    "completion": _completion,
    "transfers": _transfers,
}
