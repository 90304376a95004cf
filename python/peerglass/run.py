"""A recorded run, and the ways to look at it."""

from __future__ import annotations

import json
import re
import shutil
import tempfile
import warnings
from collections.abc import Iterator
from difflib import get_close_matches
from functools import cached_property
from pathlib import Path
from typing import Any, NoReturn

from peerglass import _native, pictures
from peerglass._native import PeerglassError
from peerglass.table import Table
from peerglass.topology import Topology
from peerglass.units import nanoseconds

Row = dict[str, Any]


def open_run(folder: str | Path) -> Run:
    """Opens a recorded run: of `Scenario.simulate`, `peerglass sim --out` or a real node's
    `--record`.
    """
    return Run(Path(folder))


class Run:
    """A recorded run. Everything here is computed from its records.

    In a notebook it shows itself: who knew whom at the end, and what came of it.
    """

    def __init__(
        self, folder: Path, _holder: tempfile.TemporaryDirectory[str] | None = None
    ) -> None:
        self.folder = folder
        # Records that nobody asked to keep go when the run does.
        self._holder = _holder
        self._native = _native.Recorded(folder)

    @cached_property
    def header(self) -> dict[str, Any]:
        """What the run was: engine, seed, scenario."""
        header: dict[str, Any] = json.loads(self._native.header())
        return header

    @cached_property
    def summary(self) -> dict[str, Any]:
        """What came of it, in numbers. A real node's run has none."""
        file = self.folder / "summary.json"
        return json.loads(file.read_text(encoding="utf-8")) if file.exists() else {}

    @property
    def unmet(self) -> list[dict[str, Any]]:
        """The scenario's expectations that were not met: `that`, what was `found`, the `hint`."""
        return list(self.summary.get("unmet", []))

    def __len__(self) -> int:
        """How many records there are."""
        return len(self._native)

    # Tables.

    @property
    def records(self) -> Table:
        """Everything that happened, in order; the columns are those of docs/records.md."""
        return self.filter(None)

    def filter(self, condition: str | None) -> Table:
        """The records that pass a filter (docs/filters.md): `type == FIND_NODE && peer == 7`."""
        table = Table(self._native.records(condition))
        self._warn_of_slips(condition, len(table))
        return table

    def count(self, condition: str) -> int:
        """How many records pass a filter."""
        passed = self._native.count(condition)
        self._warn_of_slips(condition, passed)
        return passed

    def _warn_of_slips(self, condition: str | None, passed: int) -> None:
        """Nothing is a valid answer, so a misspelt type would go unnoticed."""
        if passed or not condition:
            return
        for name in re.findall(r'\btype\s*==\s*"?(\w+)', condition):
            known = {other.lower() for other in self._types}
            near = get_close_matches(name.lower(), known, n=1, cutoff=0.9)
            if near and name not in self._types:
                meant = sorted(f"`{other}`" for other in self._types if other.lower() in near)
                hint = f"no record has the type `{name}`: did you mean {' or '.join(meant)}?"
                warnings.warn(hint, stacklevel=3)

    @cached_property
    def _types(self) -> set[str]:
        return self._native.types()

    @property
    def messages(self) -> Table:
        """A row a message: who sent it to whom, when it arrived, or why it did not."""
        return Table(self._native.messages())

    @property
    def operations(self) -> Table:
        """A row an operation (a lookup, a join, a fetch) whose steps were recorded."""
        return Table(self._native.operations())

    @property
    def peers(self) -> Table:
        """A row a peer: when it came, whether it is up, what it sent and received."""
        return Table(self._native.peers())

    def rows(self, condition: str | None = None, limit: int | None = None) -> Iterator[Row]:
        """The records that pass a filter as dicts with their contents, without any library."""
        lines = self._native.export("jsonl", condition, limit).decode().splitlines()
        self._warn_of_slips(condition, len(lines) - 1)
        return (json.loads(line) for line in lines[1:])

    # Views.

    def topology(self, at: str | float | None = None) -> Topology:
        """Who was there and who knew whom at a time (`"30 s"`, or seconds), or at the end."""
        text = self._native.topology(None if at is None else nanoseconds(at))
        return Topology(json.loads(text))

    def operation(self, name: str) -> Operation:
        """One operation step by step: `run.operation("p7:kad#1")`."""
        return Operation(self, name)

    def sequence(self, condition: str | None = None, limit: int = 40) -> pictures.Picture:
        """A chart of messages between peers, time running down: the first `limit` that pass."""
        wanted = "kind in {sent, received, dropped}"
        rows = list(self.rows(f"({condition}) && {wanted}" if condition else wanted, limit * 4))
        return pictures.sequence(rows, limit)

    def chart(self, what: str = "messages", condition: str | None = None) -> pictures.Chart:
        """A plot for notebooks: `messages` over time, `hops` of lookups, `latency`, or how many
        were `alive`.
        """
        spec = self._native.export(f"vega:{what}", condition)
        return pictures.Chart(json.loads(spec))

    def why(self, seq: int) -> list[Row]:
        """What led to a record, from the first cause to the record itself."""
        return [next(self.rows(f"seq == {number}")) for number in self._native.why(seq)]

    def export(self, format: str, file: str | Path, condition: str | None = None) -> Path:
        """Writes the records for another program (docs/exports.md): `pcapng`, `chrome`, `csv`…"""
        file = Path(file)
        file.write_bytes(self._native.export(format, condition))
        return file

    def save(self, folder: str | Path) -> Path:
        """Keeps the records in a folder, which must not be there yet. A run of a built-in protocol
        includes its `scenario.toml`.
        """
        folder = Path(folder)
        if folder.exists():
            raise PeerglassError(
                f"cannot save the run into {folder}: it exists already; choose another name"
            )
        shutil.copytree(self.folder, folder)
        _native.move_scenario(self.folder, folder)
        return folder

    def __reduce__(self) -> NoReturn:
        raise TypeError(
            "a Run cannot be pickled, its records are files: hand over run.summary, or "
            "run.save(folder) and peerglass.open that"
        )

    def __repr__(self) -> str:
        seed = f", seed {self.header['seed']}" if "seed" in self.header else ""
        unmet = "".join(f", not met: {expected['that']}" for expected in self.unmet)
        return f"<Run: {self.header.get('scenario', '')}{seed}, {len(self):,} records{unmet}>"

    def _repr_html_(self) -> str:
        return pictures.overview(repr(self)[1:-1], self.topology(), self.summary)


class Operation:
    """One run of an algorithm at one peer: its steps, and the messages that it cost."""

    def __init__(self, run: Run, name: str) -> None:
        peer, _, operation = name.partition(":")
        if not operation or not peer.removeprefix("p").isdigit():
            raise PeerglassError(f"`{name}` is no operation: write p7:kad#1")
        self.name = name
        self.peer = int(peer.removeprefix("p"))
        self._run = run
        self._operation = operation

    @cached_property
    def steps(self) -> list[Row]:
        """Each step with what it held, in order."""
        found = list(
            self._run.rows(
                f'kind == step && peer == {self.peer} && operation == "{self._operation}"'
            )
        )
        if not found:
            raise PeerglassError(
                f"no step of {self.name} was recorded: `run.operations` lists those there are"
            )
        return found

    def __str__(self) -> str:
        return self._run._native.walk(self.peer, self._operation)

    def __repr__(self) -> str:
        return f"<Operation {self.name}: {len(self.steps)} steps>"

    def _repr_html_(self) -> str:
        return pictures.path(self.name, self.peer, self.steps, self._run.topology().keys, str(self))
