"""Draws a topology: the peers on a ring, with their roles, faults and links."""

from __future__ import annotations

import html
import math
from collections import Counter
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from peerglass.topology import Topology

Point = tuple[float, float]

SIZE = 460
LINKS = 1500
"""Maximum number of links drawn. More would merge into a grey disc."""

LABELLED = 12
"""Up to this many peers are spaced evenly and labelled. More are dots, placed by their keys."""

INK, FAINT, DATA, BAD, BYZANTINE = "#1d232b", "#9aa7b5", "#0072b2", "#b3261e", "#7b2d9b"
NEUTRAL = "#dde3ec"
# The colours of the replay's pictures, so that a leader looks the same everywhere.
ROLES = {"follower": NEUTRAL, "candidate": "#e8df6b", "leader": "#7fd1a8"}
OTHER_ROLES = ["#f3bd6a", "#7cc4ee", "#e3a9cb", "#c3b8f0"]
SIDES = ["#fde0dc", "#e0ecfb", "#fbf1d3", "#e6e0f5"]


class Ring:
    """The picture of one topology, and its caption."""

    def __init__(self, topology: Topology) -> None:
        self._topology = topology
        self._nodes = nodes = topology.nodes
        self._is_labelled = len(nodes) <= LABELLED
        self._radius = 32 if self._is_labelled else 4 if len(nodes) <= 300 else 2.5
        self._roles = Counter(node["role"] for node in nodes if "role" in node and node["up"])
        keys = {} if self._is_labelled else topology.keys
        self._places = {
            node["id"]: self._at(keys.get(int(node["id"][1:]), number / len(nodes)))
            for number, node in enumerate(nodes)
        }
        self._transfers = [edge for edge in topology.edges if edge["key"] == "transfer"]
        others = [edge for edge in topology.edges if edge["key"] != "transfer"]
        self._links = [edge for edge in others if edge["key"] == "contact"] or others

    def svg(self) -> str:
        """Returns the picture."""
        shapes = [
            *(self._side(node) for node in self._nodes if "side" in node),
            *self._lines(self._links, FAINT, 1 if self._is_labelled else 0.35),
            *self._lines(self._transfers, DATA, 1.5),
            *map(self._peer, self._nodes),
        ]
        return (
            f'<svg xmlns="http://www.w3.org/2000/svg" width="{SIZE}" height="{SIZE}" '
            f'viewBox="0 0 {SIZE} {SIZE}" font-family="sans-serif" font-size="11" '
            f'text-anchor="middle"><rect width="{SIZE}" height="{SIZE}" fill="white"/>'
            f"{''.join(shapes)}</svg>"
        )

    def caption(self) -> str:
        """Returns the counts, which also serve as the legend."""
        up = sum(node["up"] for node in self._nodes)
        counts = [
            (len(self._nodes) - up, "down (red outline)"),
            (sum("byzantine" in node for node in self._nodes), "Byzantine (purple outline)"),
            *((count, f"with the role {role}") for role, count in self._roles.most_common(6)),
            (len({node["side"] for node in self._nodes if "side" in node}), "sides (shaded)"),
            (len(self._links), f"links (grey{_sampled(self._links)})"),
            (len(self._transfers), f"transfers (blue{_sampled(self._transfers)})"),
        ]
        listed = "".join(f", {count:,} {what}" for count, what in counts if count)
        return f"{up:,} peers up{listed}, at {self._topology.time:g} s"

    def _at(self, place: float) -> Point:
        angle, radius = 2 * math.pi * place - math.pi / 2, SIZE / 2 - self._radius - 16
        return SIZE / 2 + radius * math.cos(angle), SIZE / 2 + radius * math.sin(angle)

    def _side(self, node: dict[str, Any]) -> str:
        fill = SIDES[(node["side"] - 1) % len(SIDES)]
        return f'<circle {self._centre(node)} r="{self._radius + 10:g}" fill="{fill}"/>'

    def _lines(self, edges: list[dict[str, Any]], colour: str, width: float) -> list[str]:
        ends = ((self._places[edge["source"]], self._places[edge["target"]]) for edge in edges)
        return [
            f'<path d="M{a[0]:.0f} {a[1]:.0f}L{b[0]:.0f} {b[1]:.0f}" stroke="{colour}" '
            f'stroke-width="{width:g}"/>'
            for a, b in list(ends)[:: _every(edges)]
        ]

    def _peer(self, node: dict[str, Any]) -> str:
        if not node["up"]:
            style = f'fill="white" stroke="{BAD}"'
        elif "byzantine" in node:
            style = f'fill="{self._fill(node)}" stroke="{BYZANTINE}" stroke-width="3"'
        else:
            style = f'fill="{self._fill(node)}" stroke="{INK}" stroke-width="0.5"'
        circle = f'<circle {self._centre(node)} r="{self._radius:g}" {style}/>'
        return circle + (self._label(node) if self._is_labelled else "")

    def _fill(self, node: dict[str, Any]) -> str:
        if (role := node.get("role")) is None:
            return NEUTRAL if self._is_labelled else INK
        return ROLES.get(role) or OTHER_ROLES[list(self._roles).index(role) % len(OTHER_ROLES)]

    def _label(self, node: dict[str, Any]) -> str:
        words = [
            node["id"],
            node.get("role") if node["up"] else "down",
            "Byzantine" if "byzantine" in node else None,
            f"side {node['side']}" if "side" in node else None,
        ]
        lines = [word if len(word) <= 11 else word[:10] + "…" for word in words if word]
        x, y = self._places[node["id"]]
        return "".join(
            f'<text x="{x:.0f}" y="{y + 10 + 12 * (number - len(lines) / 2):.0f}" fill="{INK}">'
            f"{html.escape(line)}</text>"
            for number, line in enumerate(lines)
        )

    def _centre(self, node: dict[str, Any]) -> str:
        x, y = self._places[node["id"]]
        return f'cx="{x:.1f}" cy="{y:.1f}"'


def _every(edges: list[dict[str, Any]]) -> int:
    return max(1, math.ceil(len(edges) / LINKS))


def _sampled(edges: list[dict[str, Any]]) -> str:
    return f", one in {_every(edges)} drawn" if _every(edges) > 1 else ""
