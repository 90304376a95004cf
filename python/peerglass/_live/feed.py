"""The changes to the replay of a simulation in progress."""

from __future__ import annotations

import json
from typing import Any

from peerglass import _native
from peerglass._live.picture import Picture
from peerglass.simulation import Simulation


class Feed:
    """Reads each record of a simulation once, and collects the rows that it changes."""

    def __init__(self, simulation: Simulation) -> None:
        self._native = _native.LiveRows(simulation._native)
        # The document has these.
        self._native.take()
        self._rows: dict[tuple[str, int], dict[str, Any]] = {}
        self._simulation = simulation
        self._has_messages = self._has_transfers = self._is_ring = self._has_stopped = False

    def document(self, picture: Picture) -> dict[str, Any]:
        """Builds the whole replay."""
        document = picture.document(self._simulation)
        messages, links = (document["tables"][name] for name in ("messages", "links"))
        rate = links["columns"].index("rate")
        self._has_messages = bool(messages["rows"])
        self._has_transfers = any(row[rate] is not None for row in links["rows"])
        # Live rows would not keep the story and the trees up to date.
        document["staging"] = {key: document["staging"][key] for key in ("arrangement", "places")}
        if picture.sketch.xor_tree is not None:
            document["staging"]["xor_tree"] = picture.sketch.xor_tree
        self._is_ring = document["staging"]["arrangement"] == "ring"
        self._has_stopped = self._simulation._stopped_by is not None
        return document

    def read(self) -> list[dict[str, Any]]:
        """Reads the new records, and returns their live rows."""
        lines = [json.loads(line) for line in self._native.take().split("\n") if line]
        self._rows.update(((line["table"], line["row"]["id"]), line) for line in lines)
        return lines

    def take(self) -> list[dict[str, Any]] | None:
        """Returns the rows that changed since the last call, or `None` if more than rows has."""
        self.read()
        lines, self._rows = list(self._rows.values()), {}
        # A violation is no record of the simulation, and marks earlier operations.
        stops = self._simulation._stopped_by is not None and not self._has_stopped
        return None if stops or any(map(self._changes_header, lines)) else lines

    def _changes_header(self, line: dict[str, Any]) -> bool:
        """Peers, transfers and some drawings decide the layout, and messages name the protocol."""
        match line["table"]:
            case "messages":
                return not self._has_messages
            case "links":
                return not self._has_transfers and line["row"]["rate"] is not None
            case "drawings":
                kind = line["row"]["kind"]
                is_first_key = kind in ("ring_mark", "ring_arc") and not self._is_ring
                return is_first_key or kind in ("place", "ring_place")
            case table:
                return table == "peers"
