"""Static, self-contained visualisations for notebooks. They need no server or widget."""

from __future__ import annotations

import base64
import html
import math
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from peerglass.topology import Topology

SIZE = 420
PLAYER_HEIGHT = 760
LINKS = 1500
"""Maximum number of links drawn. More would merge into a grey disc."""

INK, FAINT, GOOD, BAD, MARK = "#2b3440", "#9aa7b5", "#2c7fb8", "#d7301f", "#f28e2b"


class Picture:
    """An SVG image that notebooks display inline."""

    def __init__(self, svg: str, note: str = "") -> None:
        self.svg = svg
        self.note = note

    @property
    def html(self) -> str:
        """The image and its caption, as HTML."""
        return f"<div>{image(self.svg, self.note)}<p>{html.escape(self.note)}</p></div>"

    def save(self, file: str | Path) -> Path:
        """Writes the SVG to `file`, and returns the path."""
        file = Path(file)
        file.write_text(self.svg, encoding="utf-8")
        return file

    def __repr__(self) -> str:
        return '<Picture: display it in a notebook, or call save("picture.svg")>'

    def _repr_html_(self) -> str:
        return self.html


class Chart:
    """A Vega-Lite chart that Jupyter renders. `spec` can be changed before it is displayed."""

    def __init__(self, spec: dict[str, Any]) -> None:
        # Jupyter renders version 5, which has every feature used here.
        schema = str(spec.get("$schema", "")).replace("/v6.json", "/v5.json")
        self.spec = {**spec, "$schema": schema}

    def _repr_mimebundle_(
        self, include: Iterable[str] | None = None, exclude: Iterable[str] | None = None
    ) -> dict[str, Any]:
        title = self.spec.get("title", "chart")
        return {"application/vnd.vegalite.v5+json": self.spec, "text/plain": f"<Chart: {title}>"}


def image(svg: str, description: str) -> str:
    """Returns an SVG as an `<img>`. Untrusted notebooks keep that, and remove inline SVG."""
    source = "data:image/svg+xml;base64," + base64.b64encode(svg.encode()).decode()
    return f'<img src="{source}" alt="{html.escape(description)}" style="max-width:100%">'


def player(page: str, still: str, description: str) -> str:
    """Returns the player's page in a sandboxed iframe, followed by the SVG `still` as a fallback.

    An untrusted notebook removes the iframe and the style, which reveals the still image.
    """
    return (
        "<div><style>iframe.peerglass + img { display: none }</style>"
        f'<iframe class="peerglass" sandbox="allow-scripts" title="{html.escape(description)}" '
        f'style="width:100%;height:{PLAYER_HEIGHT}px;border:0" srcdoc="{html.escape(page)}">'
        f"</iframe>{image(still, description)}</div>"
    )


def ring(topology: Topology) -> Picture:
    """Draws the peers on the key ring, with the links between them."""
    where = _places(topology)
    edges = [edge for edge in topology.edges if edge["key"] == "contact"] or topology.edges
    every = max(1, math.ceil(len(edges) / LINKS))
    lines = "".join(
        _line(where[edge["source"]], where[edge["target"]], FAINT, 0.35)
        for edge in edges[::every]
        if edge["source"] in where and edge["target"] in where
    )
    dots = "".join(
        _dot(where[node["id"]], INK if node["up"] else BAD, _radius(len(where)), _about(node))
        for node in topology.nodes
        if node["id"] in where
    )
    up = sum(node["up"] for node in topology.nodes)
    down = len(topology.nodes) - up
    drawn = f", one in {every} drawn" if every > 1 else ""
    count = f"{up:,} peers up, {down:,} down (red), {len(edges):,} contacts{drawn}"
    note = f"{count}, at {topology.time:g} s"
    return Picture(_svg(SIZE, SIZE, lines + dots), note)


def path(
    name: str, peer: int, steps: list[dict[str, Any]], keys: Mapping[int, float], walk: str
) -> str:
    """Returns HTML for an operation: the queried peers in order on the key ring, and its steps."""
    # Records encode a peer as {"peer": 7}.
    asked: list[int] = [
        step["fields"]["peer"]["peer"]
        for step in steps
        if step.get("name") == "query" and "peer" in step.get("fields", {})
    ]
    picture = ""
    if keys and asked:
        others = "".join(_dot(_at(place), FAINT, 1.5) for place in keys.values())
        start = _at(keys.get(peer, 0.0))
        ways = "".join(_line(start, _at(keys[to]), GOOD, 0.9) for to in asked if to in keys)
        dots = "".join(
            _dot(_at(keys[to]), GOOD, 4, f"query {number}: p{to}")
            + _label(_at(keys[to]), str(number))
            for number, to in enumerate(asked, 1)
            if to in keys
        )
        svg = _svg(SIZE, SIZE, others + ways + dots + _dot(start, MARK, 6, f"p{peer}"))
        picture = image(svg, name)
    text = f"<pre style='max-height:24em;overflow:auto'>{html.escape(walk)}</pre>"
    return f"<div><b>{html.escape(name)}</b><br>{picture}{text}</div>"


def sequence(rows: list[dict[str, Any]], limit: int) -> Picture:
    """Draws a sequence diagram. Time runs down, and a lost message ends in a cross."""
    ends = {row["cause"]: row for row in rows if row["kind"] != "sent" and "cause" in row}
    sent = [row for row in rows if row["kind"] == "sent"][:limit]
    peers = sorted({row["peer"] for row in sent} | {row["other"] for row in sent})
    column = {peer: 60 + 110 * number for number, peer in enumerate(peers)}
    height = 60 + 26 * len(sent)
    width = 120 + 110 * max(len(peers) - 1, 1)
    lines = "".join(
        _line((x, 30), (x, height - 10), FAINT, 1) + _label((x, 18), f"p{peer}")
        for peer, x in column.items()
    )
    for number, row in enumerate(sent):
        y = 50 + 26 * number
        start, end = column[row["peer"]], column[row["other"]]
        fate = ends.get(row["seq"])
        lost = fate is not None and fate["kind"] == "dropped"
        stop = (start + end) / 2 if lost else end
        lines += _line((start, y), (stop, y + 10), BAD if lost else GOOD, 1.5)
        tip = (stop, y + 10)
        lines += _label(tip, "✕") if lost else _dot(tip, GOOD, 3)
        why = f": {fate['why']}" if lost and fate and "why" in fate else ""
        lines += _label(((start + end) / 2, y - 1), f"{row.get('name', '')}{why}")
    more = "" if len(sent) < limit else f"the first {limit}"
    return Picture(_svg(width, height, lines), more)


def overview(title: str, topology: Topology, summary: Mapping[str, Any]) -> str:
    """Returns HTML for a run: its final topology and its summary."""
    numbers = "".join(
        f"<tr><td>{html.escape(name)}</td><td>{html.escape(_short(value))}</td></tr>"
        for name, value in summary.items()
        if isinstance(value, int | float | str) and name != "title"
    )
    return f"<div><b>{html.escape(title)}</b>{ring(topology).html}<table>{numbers}</table></div>"


def escape(text: str) -> str:
    """Escapes text for HTML."""
    return html.escape(text)


def _short(value: float | str) -> str:
    return (
        f"{value:,.4g}"
        if isinstance(value, float)
        else f"{value:,}"
        if isinstance(value, int)
        else value
    )


def _places(topology: Topology) -> dict[str, tuple[float, float]]:
    keys = topology.keys
    count = max(len(topology.nodes), 1)
    return {
        node["id"]: _at(keys.get(int(node["id"].removeprefix("p")), number / count))
        for number, node in enumerate(topology.nodes)
    }


def _at(place: float) -> tuple[float, float]:
    angle, radius = 2 * math.pi * place - math.pi / 2, SIZE / 2 - 16
    return SIZE / 2 + radius * math.cos(angle), SIZE / 2 + radius * math.sin(angle)


def _radius(count: int) -> float:
    return 4 if count <= 100 else 2.5 if count <= 1000 else 1.2


def _about(node: Mapping[str, Any]) -> str:
    return f"{node['id']}: {'up' if node['up'] else 'down'}, {node['contacts']} contacts"


def _svg(width: float, height: float, inside: str) -> str:
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{width:g}" height="{height:g}" '
        f'viewBox="0 0 {width:g} {height:g}" font-family="sans-serif" font-size="11">{inside}</svg>'
    )


def _line(a: tuple[float, float], b: tuple[float, float], colour: str, width: float) -> str:
    return (
        f'<line x1="{a[0]:.1f}" y1="{a[1]:.1f}" x2="{b[0]:.1f}" y2="{b[1]:.1f}" '
        f'stroke="{colour}" stroke-width="{width:g}"/>'
    )


def _dot(at: tuple[float, float], colour: str, radius: float, about: str = "") -> str:
    title = f"<title>{html.escape(about)}</title>" if about else ""
    return (
        f'<circle cx="{at[0]:.1f}" cy="{at[1]:.1f}" r="{radius:g}" fill="{colour}">{title}</circle>'
    )


def _label(at: tuple[float, float], text: str) -> str:
    return (
        f'<text x="{at[0]:.1f}" y="{at[1]:.1f}" text-anchor="middle" fill="{INK}">'
        f"{html.escape(text)}</text>"
    )
