"""Draws a topology: the peers on a ring, with their roles, faults and links.

Peers are spaced evenly, so that none covers another. What fits depends on their number:

| peers | drawn as | order |
|---|---|---|
| up to 12 | discs with name, role and faults | by number |
| up to 150 | dots with names, and a key to the colours | by key |
| more | dots in several rows; only the few that stand out have names | by key |
"""

from __future__ import annotations

import html
import math
import random
from collections import Counter
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from peerglass._drawing.arrows import arrows
from peerglass.units import _counted

if TYPE_CHECKING:
    from peerglass.topology import Topology

Node = dict[str, Any]
Link = tuple[str, str]

LABELLED, NAMED = 12, 150
"""The most peers that are drawn as discs, and the most that all have names."""

ARROWS = 200
"""The most links of one kind that all have arrowheads. Of more, only those of one peer do."""

LINKS = 600
"""Maximum number of links of one kind that are drawn. More would merge into a grey disc."""

INK, FAINT, DATA, BAD, BYZANTINE = "#1d232b", "#8593a3", "#0072b2", "#b3261e", "#7b2d9b"
NEUTRAL = "#dde3ec"
# The colours of the replay's pictures, so that a leader looks the same everywhere.
ROLES = {"follower": NEUTRAL, "candidate": "#e8df6b", "leader": "#7fd1a8", "seeder": "#7fd1a8"}
OTHER_ROLES = ["#f3bd6a", "#7cc4ee", "#e3a9cb", "#c3b8f0", "#b5c96a", "#c9a58a"]
SIDES = ["#f9c4bc", "#c2d9f7", "#f5e2a3", "#d3c8ee"]


class Ring:
    """The picture of one topology, and its caption."""

    def __init__(self, topology: Topology) -> None:
        self._time = topology.time
        self._is_labelled = len(topology.nodes) <= LABELLED
        self._size = 460 if self._is_labelled else 560 if len(topology.nodes) <= 60 else 720
        self._nodes = sorted(topology.nodes, key=self._order)
        self._roles = Counter(it["role"] for it in self._nodes if "role" in it and it["up"])
        others = [role for role, _ in self._roles.most_common() if role not in ROLES]
        self._colours = ROLES | dict(
            zip(sorted(others[: len(OTHER_ROLES)]), OTHER_ROLES, strict=False)
        )
        self._place()
        kinds: dict[str, list[Link]] = {"transfer": [], "contact": [], "connection": []}
        for edge in topology.edges:
            kinds.setdefault(edge["key"], []).append((edge["source"], edge["target"]))
        self._transfers, self._links = kinds["transfer"], kinds["contact"] or kinds["connection"]

    def _order(self, node: Node) -> str:
        return "" if self._is_labelled else node.get("key", "")

    def _place(self) -> None:
        """Chooses the radius of a peer, and its place. A crowd stands in several rows."""
        count, outer = max(len(self._nodes), 1), self._size / 2 - 48
        # The number of rows keeps the band at about a fifth of the radius.
        rows = 1 if count <= NAMED else math.ceil(math.sqrt(count / 25))
        pitch = min(2 * math.pi * outer * rows / count / (1 if rows == 1 else 1.35), 24)
        self._radius = 32 if self._is_labelled else 0.36 * pitch
        self._outer = outer
        self._turns: dict[str, float] = {}
        columns = math.ceil(count / rows)
        self._places: dict[str, complex] = {}
        for number, node in enumerate(self._nodes):
            column, row = divmod(number, rows)
            self._turns[node["id"]] = column / columns
            self._places[node["id"]] = self._at(column / columns, outer - row * 0.85 * pitch)

    def _at(self, turn: float, radius: float) -> complex:
        angle = 2 * math.pi * turn
        return self._centre + radius * complex(math.sin(angle), -math.cos(angle))

    @property
    def _centre(self) -> complex:
        return complex(self._size, self._size) / 2

    def svg(self) -> str:
        """Returns the picture."""
        key, height = self._key()
        peers = [*map(self._peer, self._nodes)]
        links = [
            *self._lines(self._links, FAINT, INK, 0.5 if self._transfers else 1),
            *self._lines(self._transfers, DATA, DATA, 1.3),
        ]
        shapes = [
            *(self._side(node) for node in self._nodes if "side" in node),
            # In a crowd, the inner rows would hide the arrows to the outer ones.
            *(peers + links if len(peers) > NAMED else links + peers),
            *(map(self._label, self._nodes) if self._is_labelled else self._names()),
            *key,
        ]
        return (
            f'<svg xmlns="http://www.w3.org/2000/svg" width="{self._size}" height="{height}" '
            f'viewBox="0 0 {self._size} {height}" font-family="sans-serif" font-size="12" '
            f'text-anchor="middle" fill="{INK}">'
            f'<rect width="{self._size}" height="{height}" fill="white"/>{"".join(shapes)}</svg>'
        )

    def caption(self) -> str:
        """Returns the counts."""
        up = sum(node["up"] for node in self._nodes)
        counts = [
            (sum(map(_is_remote, self._nodes)), "remote"),
            (sum(map(_is_down, self._nodes)), "down (red outline)"),
            (sum("byzantine" in node for node in self._nodes), "Byzantine (purple outline)"),
            *((count, f"with the role {role}") for role, count in self._roles.most_common(6)),
            (len({node["side"] for node in self._nodes if "side" in node}), "sides (shaded)"),
            (len(self._links), f"links (grey{_sampled(self._links)})"),
            (len(self._transfers), f"transfers (blue{_sampled(self._transfers)})"),
        ]
        listed = "".join(f", {count:,} {what}" for count, what in counts if count)
        return f"{_counted(up, 'peer')} up{listed}, at {self._time:g} s"

    # Links.

    def _lines(self, links: list[Link], colour: str, strong: str, width: float) -> Iterator[str]:
        def draw(some: list[Link], colour: str, width: float, head: float) -> str:
            ends = [(self._places[source], self._places[target]) for source, target in some]
            return arrows(ends, colour, width, head=head, gap=self._radius + 1, bend=self._centre)

        if len(links) <= ARROWS:
            yield draw(links, colour, width, 9 if self._is_labelled else 7)
            return
        yield f'<g opacity="0.3">{draw(_sample(links), colour, 0.5 * width, 0)}</g>'
        if example := self._example(links):
            yield draw([link for link in links if link[0] == example][:ARROWS], strong, 0.8, 7)

    def _example(self, links: list[Link]) -> str | None:
        """Returns the peer whose links stand for those of all, if there are too many to follow."""
        if len(links) <= ARROWS or (links is self._links and self._transfers):
            return None
        ranked = Counter(source for source, _ in links).most_common()
        return ranked[0 if links is self._transfers else len(ranked) // 2][0]

    # Peers.

    def _side(self, node: Node) -> str:
        fill = SIDES[(node["side"] - 1) % len(SIDES)]
        return self._circle(node, self._radius * (1.3 if self._is_labelled else 1.7), fill=fill)

    def _peer(self, node: Node) -> str:
        fill = self._colours.get(node.get("role", ""), NEUTRAL)
        width = min(self._radius / 2.5, 3)
        if _is_down(node):
            return self._circle(node, self._radius, "white", BAD, min(width, 1.5))
        if "byzantine" in node:
            return self._circle(node, self._radius, fill, BYZANTINE, width)
        return self._circle(node, self._radius, fill, INK, min(width / 3, 0.5))

    def _circle(
        self, node: Node, radius: float, fill: str, stroke: str = "none", width: float = 0
    ) -> str:
        at = self._places[node["id"]]
        return (
            f'<circle cx="{at.real:.1f}" cy="{at.imag:.1f}" r="{radius:.1f}" fill="{fill}" '
            f'stroke="{stroke}" stroke-width="{width:.2g}"/>'
        )

    def _label(self, node: Node) -> str:
        words = [
            node["id"],
            "remote" if _is_remote(node) else node.get("role") if node["up"] else "down",
            "Byzantine" if "byzantine" in node else None,
            f"side {node['side']}" if "side" in node else None,
        ]
        lines = [_short(word, 11) for word in words if word]
        at = self._places[node["id"]]
        return "".join(
            f'<text x="{at.real:.0f}" y="{at.imag + 10 + 12 * (number - len(lines) / 2):.0f}" '
            f'font-size="11">{line}</text>'
            for number, line in enumerate(lines)
        )

    def _names(self) -> Iterator[str]:
        """Yields names that point outwards, as long as they do not touch each other."""
        is_crowd, taken = len(self._nodes) > NAMED, list[float]()
        for node in self._notable() if is_crowd else self._nodes:
            turn = self._turns[node["id"]]
            if is_crowd and any(abs((turn - it + 0.5) % 1 - 0.5) < 1 / NAMED for it in taken):
                continue
            taken.append(turn)
            at = self._at(turn, self._outer + self._radius + 4)
            if is_crowd:
                yield arrows([(at, self._places[node["id"]])], INK, 1, head=0, gap=0)
            anchor, degrees = ("start", 360 * turn - 90) if turn < 0.5 else ("end", 360 * turn + 90)
            yield (
                f'<text transform="translate({at.real:.1f} {at.imag:.1f}) rotate({degrees:.1f})" '
                f'dy="0.35em" text-anchor="{anchor}">{node["id"]}</text>'
            )

    def _notable(self) -> list[Node]:
        """Returns the example, the busiest uploader, and the peers of which there are few."""
        uploaders = Counter(source for source, _ in self._transfers).most_common(1)
        examples = {self._example(self._links), *dict(uploaders)}
        looks = [(it["up"], it.get("role"), "byzantine" in it) for it in self._nodes]
        alike = Counter(looks)
        rare = [it for it, look in zip(self._nodes, looks, strict=True) if alike[look] <= LABELLED]
        return [it for it in self._nodes if it["id"] in examples] + rare

    # The key.

    def _key(self) -> tuple[list[str], int]:
        """Returns the shapes of the key below the ring, and the height of the whole picture."""
        shapes: list[str] = []
        x, y = 12.0, self._size + 4
        for symbol, text in self._entries():
            width = 40 + 6.5 * len(text)
            if x + width > self._size:
                x, y = 12.0, y + 20
            shapes.append(
                f'<g transform="translate({x:.0f} {y})">{symbol}'
                f'<text x="24" y="4" text-anchor="start">{text}</text></g>'
            )
            x += width
        return shapes, y + 16 if shapes else self._size

    def _entries(self) -> Iterator[tuple[str, str]]:
        if not self._is_labelled:
            yield from self._peer_entries()
        for links, colour, strong, text in (
            (self._links, FAINT, INK, "{} knows"),
            (self._transfers, DATA, DATA, "{} sent blocks to"),
        ):
            if example := self._example(links):
                yield arrows([(0j, 20)], strong, 1, head=7, gap=0), text.format(example)
            if len(links) > ARROWS:
                kind = "links" if links is self._links else "transfers"
                line = arrows([(0j, 20)], colour, 0.5, head=0, gap=0)
                yield line, f"other {kind}" if example else kind
            elif links:
                yield arrows([(0j, 20)], colour, 1, head=7, gap=0), text.format("").strip()

    def _peer_entries(self) -> Iterator[tuple[str, str]]:
        for role, count in self._roles.most_common():
            if fill := self._colours.get(role):
                yield _swatch(fill, INK, 0.5), f"{_short(role, 24)} ({count:,})"
        if self._roles.keys() - self._colours.keys():
            yield _swatch(NEUTRAL, INK, 0.5), "another role"
        elif self._roles and (plain := sum(it["up"] for it in self._nodes) - self._roles.total()):
            yield _swatch(NEUTRAL, INK, 0.5), f"no role ({plain:,})"
        if down := sum(map(_is_down, self._nodes)):
            yield _swatch("white", BAD, 1.5), f"down ({down:,})"
        if byzantine := sum("byzantine" in node for node in self._nodes):
            yield _swatch(NEUTRAL, BYZANTINE, 2.5), f"Byzantine ({byzantine:,})"
        for side in sorted({node["side"] for node in self._nodes if "side" in node})[: len(SIDES)]:
            yield _swatch(SIDES[(side - 1) % len(SIDES)], "none", 0), f"side {side}"


def _swatch(fill: str, stroke: str, width: float) -> str:
    return (
        f'<rect x="6" y="-6" width="12" height="12" rx="6" fill="{fill}" stroke="{stroke}" '
        f'stroke-width="{width:g}"/>'
    )


def _is_remote(node: Node) -> bool:
    """A real node has no keys, and does not know whether the peers that it names are up."""
    return not node["up"] and "key" not in node and node.get("since_ns") == "0"


def _is_down(node: Node) -> bool:
    return not node["up"] and not _is_remote(node)


def _short(word: str, most: int) -> str:
    return html.escape(word if len(word) <= most else word[: most - 1] + "…")


def _sample(links: list[Link]) -> list[Link]:
    # A fixed stride would pick the same contact of every peer where all have equally many.
    return random.Random(0).sample(links, min(len(links), LINKS))


def _sampled(links: list[Link]) -> str:
    return f", {LINKS} drawn" if len(links) > LINKS else ""
