"""Recorded runs and their views."""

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

from peerglass import _memory, _native, _platform, pictures
from peerglass._native import PeerglassError
from peerglass._outcome import Call, Outcome
from peerglass.replay import Replay
from peerglass.table import Table
from peerglass.topology import Topology
from peerglass.units import nanoseconds, seconds

Row = dict[str, Any]

DRAWN_MESSAGES = 200
"""The most messages in a space-time diagram."""


def open_run(folder: str | Path) -> Run:
    """Opens a run recorded by `Scenario.simulate`, `peerglass sim --out` or a node's `--record`."""
    return Run(Path(folder))


class Run:
    """A recorded run. All views are computed from its records.

    A notebook displays its final topology and its summary.
    """

    def __init__(
        self,
        folder: Path,
        _holder: tempfile.TemporaryDirectory[str] | None = None,
        _outcome: Outcome | None = None,
    ) -> None:
        self.folder = folder
        # Temporary records are deleted when the run is garbage-collected.
        self._holder = _holder
        self._outcome = _outcome or Outcome()
        self._native = _native.Recorded(folder)

    @cached_property
    def header(self) -> dict[str, Any]:
        """The run's metadata: engine version, seed and scenario."""
        header: dict[str, Any] = json.loads(self._native.header())
        return header

    @cached_property
    def summary(self) -> dict[str, Any]:
        """The run's summary statistics. Empty for a real node's run."""
        file = self.folder / "summary.json"
        return json.loads(file.read_bytes()) if file.exists() else {}

    @property
    def unmet(self) -> list[dict[str, Any]]:
        """The scenario's unmet expectations, each with the keys `that`, `found` and `hint`."""
        return list(self.summary.get("unmet", []))

    @property
    def states(self) -> dict[int, Any]:
        """Each peer's protocol object at the end, by number. A crashed peer has its last one."""
        return self._outcome.states()

    @property
    def rested(self) -> bool | None:
        """Whether the simulation ended at rest; `None` unless it had to evaluate `at_rest` laws."""
        return self._outcome.rested

    @property
    def history(self) -> list[Call]:
        """The asks of a Python protocol in the order of their start, with `cx.done`'s results."""
        wanted = "kind == command || (kind == event && type == done)"
        return self._outcome.history(self.rows(wanted))

    def __len__(self) -> int:
        """Returns the number of records."""
        return len(self._native)

    # Tables.

    @property
    def records(self) -> Table:
        """All records in order, with the columns of docs/records.md."""
        return self.filter(None)

    def filter(self, condition: str | None) -> Table:
        """Returns the records that match a filter such as `type == FIND_NODE && peer == 7`.

        The syntax is in docs/filters.md.
        """
        table = Table(self._native.records(condition, _memory.most_rows(_memory.TABLE_ROW)))
        self._warn_of_slips(condition, len(table))
        return table

    def count(self, condition: str) -> int:
        """Returns the number of records that match a filter."""
        passed = self._native.count(condition)
        self._warn_of_slips(condition, passed)
        return passed

    def _warn_of_slips(self, condition: str | None, passed: int) -> None:
        """Warns of a misspelt type, which would otherwise just give an empty result."""
        if passed or not condition:
            return
        for name in re.findall(r'\btype\s*==\s*"?(\w+)', condition):
            # Listing all types reads the whole run, whereas one of them is mostly found early.
            if len(self._native.export("jsonl", f'type == "{name}"', 1).splitlines()) > 1:
                continue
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
        """One row per message: sender, receiver, and arrival time or the reason for its loss."""
        return Table(self._native.messages(_memory.most_rows(_memory.TABLE_ROW)))

    @property
    def operations(self) -> Table:
        """One row per operation (a lookup, a join, a fetch) whose steps were recorded."""
        return Table(self._native.operations())

    @property
    def peers(self) -> Table:
        """One row per peer: when it joined, whether it is up, and what it sent and received."""
        return Table(self._native.peers())

    def rows(self, condition: str | None = None, limit: int | None = None) -> Iterator[Row]:
        """Iterates over the matching records as dicts with all fields. Needs no other library."""
        most = _memory.most_rows(_memory.TEXT_ROW)
        lines = self._native.export("jsonl", condition, limit, most=most).decode().splitlines()
        self._warn_of_slips(condition, len(lines) - 1)
        return (json.loads(line) for line in lines[1:])

    # Views.

    def replay(
        self,
        start: str | float | None = None,
        end: str | float | None = None,
        *,
        filter: str | None = None,
        operation: str | None = None,
    ) -> Replay:
        """Returns the animated replay of the run, or of the window from `start` to `end`.

        `filter` keeps the matching messages (docs/filters.md), and `operation` those of one
        operation, such as `"p7:kad#1"`. A replay of more than 200,000 messages is refused.
        """
        first, last = (None if time is None else seconds(time) for time in (start, end))
        duration: float = self.summary.get("seconds", 0)
        until = duration if last is None else min(last, duration)
        replay = Replay(self._native.replay(first, last, filter, operation), _until=until)
        if filter:
            self._warn_of_slips(filter, len(replay.messages))
        return replay

    def topology(self, at: str | float | None = None) -> Topology:
        """Returns the overlay graph at a time (`"30 s"`, or seconds), by default at the end."""
        if at is not None and not 0 <= seconds(at) < 2**64 / 1e9:
            raise PeerglassError(f"cannot show the topology at {at}: choose a time within the run")
        return Topology(self._native.topology(None if at is None else nanoseconds(at)))

    def operation(self, name: str) -> Operation:
        """Returns one operation with its steps: `run.operation("p7:kad#1")`."""
        return Operation(self, name)

    def sequence(self, condition: str | None = None, limit: int = 40) -> pictures.Picture:
        """Returns a space-time diagram of the first `limit` matching messages, at most 200."""
        limit = max(0, min(limit, DRAWN_MESSAGES))
        sent = list(self.rows(f"({condition or 'seq >= 0'}) && kind == sent", limit + 1))
        wanted = [f"({condition})"] if condition else []
        start = self._seconds(sent[0]) if condition and sent else None
        end = 0 if condition and not sent else None
        if is_cut := len(sent) > limit:
            # Naming the peers omits the state of all others, which may exceed the limits.
            peers = sorted({row[side] for row in sent for side in ("peer", "other")})
            wanted += [f"seq < {sent[-1]['seq']}", f"peer in {{{', '.join(map(str, peers))}}}"]
            end = self._seconds(sent[-1])
        replay = self._native.replay(start, end, filter=" && ".join(wanted) or None)
        return pictures.Picture(replay.space_time_svg(), f"the first {limit}" if is_cut else "")

    def _seconds(self, row: Row) -> float:
        """Returns a record's time in a replay, where a real node's run also starts at 0."""
        origin = next(self.rows(limit=1))["t_ns"] if self.header["source"] == "node" else 0
        return (int(row["t_ns"]) - int(origin)) / 1e9

    def chart(self, what: str = "messages", condition: str | None = None) -> pictures.Chart:
        """Plots `messages` over time, `hops` of lookups, `latency`, or the peers `alive`."""
        spec = self._native.export(f"vega:{what}", condition)
        return pictures.Chart(json.loads(spec))

    def why(self, seq: int) -> list[Row]:
        """Returns a record's causal chain, from the root cause to the record itself."""
        return [json.loads(line) for line in self._native.why(seq)]

    def export(self, format: str, file: str | Path, condition: str | None = None) -> Path:
        """Exports the records as `pcapng`, `chrome`, `csv` or another format (docs/exports.md)."""
        file = Path(file)
        # A failed or interrupted export must leave `file` as it was.
        with _platform.temporary_folder() as folder:
            self._native.export_to(complete := Path(folder, "export"), format, condition)
            with complete.open("rb") as source, file.open("wb") as target:
                shutil.copyfileobj(source, target)
        return file

    def save(self, folder: str | Path) -> Path:
        """Writes all records to `folder`, which must not exist.

        A run of a built-in protocol includes its `scenario.toml`.
        """
        folder = Path(folder)
        if folder.exists():
            raise PeerglassError(
                f"cannot save the run into {folder}: it exists already; choose another name"
            )
        self._write(folder)
        return folder

    def _write(self, folder: Path) -> None:
        shutil.copytree(self.folder, folder)
        _native.move_scenario(self.folder, folder)

    def __reduce__(self) -> NoReturn:
        raise TypeError(
            "cannot pickle a Run, because its records are files: pass run.summary, or use "
            "run.save(folder) and peerglass.open(folder)"
        )

    def __repr__(self) -> str:
        seed = f", seed {self.header['seed']}" if "seed" in self.header else ""
        unmet = "".join(f", not met: {expected['that']}" for expected in self.unmet)
        return f"<Run: {self.header.get('scenario', '')}{seed}, {self._size()}{unmet}>"

    def _size(self) -> str:
        partial = self._native.partial()
        return f"{len(self):,} records" + (f", only `{partial}`" if partial else "")

    def _repr_html_(self) -> str:
        topology = self.topology()  # first, because it may also count the records
        return pictures.overview(repr(self)[1:-1], topology, self.summary)


class Operation:
    """One execution of an algorithm at one peer: its steps and its messages."""

    def __init__(self, run: Run, name: str) -> None:
        peer, _, operation = name.partition(":")
        if not operation or not peer.removeprefix("p").isdigit():
            raise PeerglassError(f"invalid operation name `{name}`: write p7:kad#1")
        self.name = name
        self.peer = int(peer.removeprefix("p"))
        self._run = run
        self._operation = operation

    @cached_property
    def steps(self) -> list[Row]:
        """The step records with their fields, in order."""
        wanted = f'peer == {self.peer} && kind == step && operation == "{self._operation}"'
        # Number 0 is upkeep, which lasts as long as the run.
        if not self._operation.endswith("#0"):
            first, last = self._run._native.span(self.peer, self._operation) or (0, 0)
            wanted += f" && seq in {first}..={last}"
        found = list(self._run.rows(wanted))
        if not found:
            raise PeerglassError(
                f"no step of {self.name} was recorded: `run.operations` lists the recorded ones"
            )
        return found

    def __str__(self) -> str:
        return self._run._native.walk(self.peer, self._operation)

    def __repr__(self) -> str:
        return f"<Operation {self.name}: {len(self.steps)} steps>"

    def _repr_html_(self) -> str:
        heading = pictures.escape(repr(self)[1:-1])
        try:
            still = self._run.replay(operation=self.name).still()._repr_html_()
        except PeerglassError:
            # Number 0 collects a protocol's background steps, which have no replay of their own.
            still = ""
        walk = f"<pre style='max-height:24em;overflow:auto'>{pictures.escape(str(self))}</pre>"
        return f"<div><b>{heading}</b><br>{still}{walk}</div>"
