"""The downloads and lookups of a simulation, as tables (docs/reference/downloads.md).

The engine lists them at the end of a run (`crates/lab/src/outcomes.rs`), so only the bytes of
lookups need records.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from functools import cached_property
from typing import Any

from peerglass._native import PeerglassError
from peerglass._records.lookup_bytes import Records, count_bytes
from peerglass._records.rows import Rows
from peerglass.table import Table

FILE = "downloads-and-lookups.json"
VERSION = 1

Row = dict[str, Any]

_DOWNLOADS = (
    "peer class protocol content start end seconds size bytes uploaded result reason measured"
)
_LOOKUPS = "peer class protocol start end seconds hops requests bytes correct result measured"
_TRANSFERS = "from to from_class to_class content bytes"


class WorkloadTables:
    """The contents of `FILE`."""

    def __init__(self, stored: dict[str, Any]) -> None:
        if not stored:
            raise PeerglassError(
                f"cannot list the downloads and lookups of this run: it has no readable {FILE}, "
                "which only a finished simulation writes, after version 0.1.3. Simulate it again, "
                "or use `run.operations`"
            )
        if stored.get("version") != VERSION:
            raise PeerglassError(f"{FILE} of this run has a newer format: upgrade Peerglass")
        self._stored = stored
        self.seconds: float = stored["seconds"]
        self.peers: dict[int, dict[str, str]] = {
            int(peer): {"class": group or protocol, "protocol": protocol}
            for peer, (group, protocol) in stored["peers"].items()
        }

    def rows(self, name: str) -> list[Row]:
        """Returns the `downloads` or `lookups` with all stored fields, by start and peer."""
        rows = (row | self.peers[row["peer"]] for row in self._stored[name])
        return sorted(rows, key=lambda row: (row["start"], row["peer"]))

    @cached_property
    def served(self) -> Counter[tuple[int, int, str]]:
        """The bytes by sender, receiver and content."""
        served: Counter[tuple[int, int, str]] = Counter()
        for row in self._stored["downloads"]:
            for source, size in row["sources"].items():
                served[int(source), row["peer"], row["content"]] += size
        return served

    @cached_property
    def downloads(self) -> Table:
        uploaded: Counter[tuple[int, str]] = Counter()
        for (source, _, content), size in self.served.items():
            uploaded[source, content] += size
        rows = self.rows("downloads")
        return _table(
            _DOWNLOADS, (it | {"uploaded": uploaded[it["peer"], it["content"]]} for it in rows)
        )

    def lookups(self, records: Records | None) -> Table:
        rows = [row | {"bytes": None} for row in self.rows("lookups")]
        if records is not None:
            count_bytes(rows, records)
        return _table(_LOOKUPS, rows)

    @cached_property
    def transfers(self) -> Table:
        rows = [
            [source, to, self.peers[source]["class"], self.peers[to]["class"], content, size]
            for (source, to, content), size in sorted(self.served.items())
        ]
        return Table(Rows(_TRANSFERS.split(), rows))


def _table(names: str, rows: Iterable[Row]) -> Table:
    columns = names.split()
    return Table(Rows(columns, [[row[name] for name in columns] for row in rows]))
