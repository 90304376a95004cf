"""Snapshots of the overlay graph."""

from __future__ import annotations

import importlib
import json
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any

from peerglass import pictures
from peerglass._drawing import graphml, saving
from peerglass._drawing.ring import Ring
from peerglass._native import PeerglassError
from peerglass.units import _counted

if TYPE_CHECKING:
    import networkx


class Topology:
    """The overlay graph at one time. `nodes` and `edges` are in networkx's node-link format."""

    def __init__(self, graph: dict[str, Any]) -> None:
        self._graph = graph
        self.nodes: list[dict[str, Any]] = graph["nodes"]
        self.edges: list[dict[str, Any]] = graph["edges"]

    @property
    def time(self) -> float:
        """The time of the snapshot, in seconds."""
        return int(self._graph["graph"]["t_ns"]) / 1e9

    @property
    def bytes(self) -> int:
        """The bytes that all peers have sent: those of `edges`, and of pairs without an edge."""
        return self._graph["graph"].get("bytes", 0)

    @cached_property
    def keys(self) -> dict[int, float]:
        """Each peer's position in the key space, from 0.0 to 1.0."""
        return {
            int(node["id"].removeprefix("p")): int(node["key"][:13], 16) / 16**13
            for node in self.nodes
            if "key" in node
        }

    def picture(self) -> pictures.Picture:
        """Returns the peers on a ring, with their roles, faults, links and transfers."""
        ring = Ring(self)
        return pictures.Picture(ring.svg(), ring.caption())

    def to_networkx(self) -> networkx.MultiDiGraph[str]:
        """Converts the topology to a networkx graph."""
        try:
            library = importlib.import_module("networkx")
        except ImportError as why:
            raise PeerglassError("networkx is not installed: pip install networkx") from why
        return library.node_link_graph(self._graph, edges="edges")

    def to_json(self) -> str:
        """Returns the graph as node-link JSON, which networkx and D3 read."""
        return json.dumps(self._graph)

    def save(self, file: str | Path) -> Path:
        """Writes the topology in the format that the file's name ends in, and returns the path.

        `.json` and `.graphml` are the graph, for networkx, Gephi and others. `.svg` and `.png` are
        `picture()`; PNG needs vl-convert-python.
        """
        formats = {
            ".json": self.to_json,
            ".graphml": lambda: graphml.document(self.nodes, self.edges),
            ".svg": lambda: self.picture().svg,
            ".png": lambda: saving.png(self.picture().svg),
        }
        return saving.save("topology", file, formats)

    def __repr__(self) -> str:
        up = sum(node["up"] for node in self.nodes)
        counts = f"{_counted(up, 'peer')} up, {_counted(len(self.edges), 'link')}"
        return f"<Topology at {self.time:g} s: {counts}>"

    def _repr_html_(self) -> str:
        return self.picture().html

    def _repr_svg_(self) -> str:
        return self.picture().svg
