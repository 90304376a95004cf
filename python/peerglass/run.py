"""Recorded runs and their views."""

from __future__ import annotations

import io
import json
import math
import re
import shutil
from collections.abc import Iterator
from difflib import get_close_matches
from functools import cached_property
from pathlib import Path
from typing import Any, NoReturn

from peerglass import _native, _platform, pictures
from peerglass._drawing import download_charts
from peerglass._guesses import explained, refuse_format
from peerglass._native import PeerglassError
from peerglass._outcome import Call, Outcome
from peerglass._records import gaps, memory, workload_tables
from peerglass._records.folder import Folder
from peerglass._records.gaps import MESSAGES, STEPS
from peerglass._records.lazy_replay import LazyReplay
from peerglass._warn import warn
from peerglass.frame import Frame
from peerglass.replay import Replay
from peerglass.table import Table
from peerglass.topology import Topology
from peerglass.units import nanoseconds, seconds

Row = dict[str, Any]

DRAWN_MESSAGES = 200
"""The most messages in a space-time diagram."""

_RECORD_CHARTS = ("messages", "hops", "latency", "alive")


def open_run(folder: str | Path) -> Run:
    """Opens a run recorded by `Scenario.simulate`, `peerglass sim --out` or a node's `--record`."""
    run = Run(Path(folder))
    if gap := gaps.of_files(run._folder.manifest, len(run)):
        warn(f"the run in {folder} is incomplete, because {gap}")
    return run


class Run:
    """A recorded run. Its views are computed from its records and results.

    A view of what was not recorded warns with the cause. A notebook displays the final topology and
    the summary.
    """

    def __init__(
        self,
        folder: Path,
        _holder: _platform.HeldFolder | None = None,
        _outcome: Outcome | None = None,
    ) -> None:
        self._folder = Folder(folder)
        self._summary = self._folder.summary
        self._capture: str = self._folder.manifest.get("capture", "full")
        # Temporary records are deleted when the run is garbage-collected.
        self._holder = _holder
        self._outcome = _outcome or Outcome()

    @property
    def folder(self) -> Path:
        """The folder that holds the records."""
        return self._folder.path

    @property
    def _opened(self) -> _native.Recorded:
        """The records, for what is known of them without reading any."""
        return self._folder.recorded

    @property
    def _native(self) -> _native.Recorded:
        self._folder.verify()
        return self._opened

    @cached_property
    def header(self) -> dict[str, Any]:
        """The run's metadata: engine version, seed and scenario."""
        header: dict[str, Any] = json.loads(self._opened.header())
        return header

    @property
    def _is_real(self) -> bool:
        return self.header["source"] == "node"

    @cached_property
    def _origin(self) -> int:
        """The `t_ns` at which the run starts. A real node counts from the Unix epoch."""
        return next((int(row["t_ns"]) for row in self._rows(None, 1)), 0) if self._is_real else 0

    @cached_property
    def summary(self) -> dict[str, Any]:
        """The run's summary statistics. Empty for a real node's run and for a counterexample."""
        warn(gaps.of_summary(self._summary, is_real=self._is_real))
        return self._summary

    @property
    def unmet(self) -> list[dict[str, Any]]:
        """The scenario's unmet expectations, each with the keys `that`, `found` and `hint`."""
        return list(self._summary.get("unmet", []))

    @property
    def states(self) -> dict[int, Any]:
        """Each peer's protocol object at the end, by number. A crashed peer has its last one."""
        return self._outcome.states()

    @property
    def rested(self) -> bool | None:
        """Whether `at_rest` got a verdict at the end; `None` unless that was asked for."""
        return self._outcome.rested

    @property
    def history(self) -> list[Call]:
        """The asks of a Python protocol in the order of their start, with `cx.done`'s results."""
        wanted = "kind == command || (kind == event && type == done)"
        return self._outcome.history(self._rows(wanted))

    def __len__(self) -> int:
        """Returns the number of records."""
        return len(self._opened)

    # Tables.

    @property
    def records(self) -> Table:
        """All records in order, with the columns of docs/reference/records.md."""
        return self.filter(None)

    @explained('run.filter("type == FIND_NODE && peer == 7")')
    def filter(self, condition: str | None) -> Table:
        """Returns the records that match a filter such as `type == FIND_NODE && peer == 7`.

        The syntax is in docs/filters.md.
        """
        table = Table(self._native.records(condition, memory.most_rows(memory.TABLE_ROW)))
        warn(self._gap(condition, len(table)))
        return table

    @explained('run.count("type == FIND_NODE && peer == 7")')
    def count(self, condition: str) -> int:
        """Returns the number of records that match a filter."""
        passed = self._native.count(condition)
        warn(self._gap(condition, passed))
        return passed

    def _gap(self, condition: str | None, passed: int) -> str | None:
        """Explains why the `passed` records that match a filter may not be the ones meant."""
        gap = gaps.of_filter(self._capture, condition, is_empty=not passed)
        if gap or not condition:
            return gap
        gap = gaps.of_times(condition, self._origin / 1e9)
        return gap if gap or passed else self._misspelt_type(condition)

    def _misspelt_type(self, condition: str) -> str | None:
        for name in re.findall(r'\btype\s*==\s*"?(\w+)', condition):
            # Listing all types reads the whole run, whereas one of them is mostly found early.
            if self._has(f'type == "{name}"'):
                continue
            known = {other.lower() for other in self._types}
            near = get_close_matches(name.lower(), known, n=1, cutoff=0.9)
            if near and name not in self._types:
                meant = sorted(f"`{other}`" for other in self._types if other.lower() in near)
                return f"no record has the type `{name}`: did you mean {' or '.join(meant)}?"
        return None

    def _has(self, condition: str | None) -> bool:
        return any(self._rows(condition, 1))

    @cached_property
    def _types(self) -> set[str]:
        return self._native.types()

    @property
    def messages(self) -> Table:
        """One row per message: sender, receiver, and arrival time or the reason for its loss."""
        self._warn_of_unknown_traffic()
        return Table(self._native.messages(memory.most_rows(memory.TABLE_ROW)))

    @property
    def operations(self) -> Table:
        """One row per operation (a lookup, a join, a fetch) whose steps were recorded."""
        warn(gaps.uncaptured(self._capture, STEPS))
        return Table(self._native.operations())

    @property
    def peers(self) -> Table:
        """One row per peer: when it joined, whether it is up, and what it sent and received."""
        self._warn_of_unknown_traffic()
        return Table(self._native.peers())

    @property
    def downloads(self) -> Table:
        """One row per download: its peer's class, its times, its bytes and its result.

        Like `transfers`, it needs no records (docs/reference/downloads.md).
        """
        table = self._workload.downloads
        warn(None if table else gaps.NO_DOWNLOADS)
        return table

    @property
    def lookups(self) -> Table:
        """One row per lookup or `find` of the workload: its class, times, cost and result.

        Counting `bytes` reads the records. With a `capture` below "full", that column is `None`.
        """
        warn(None if self._lookups else gaps.NO_LOOKUPS)
        return self._lookups

    @cached_property
    def _lookups(self) -> Table:
        has_gaps = gaps.uncaptured(self._capture, MESSAGES, STEPS) or self._opened.partial()
        return self._workload.lookups(None if has_gaps else self._rows)

    @property
    def transfers(self) -> Table:
        """Who served whom: the bytes for each sender, receiver and content."""
        warn(None if self._workload.downloads else gaps.NO_DOWNLOADS)
        return self._workload.transfers

    @cached_property
    def _workload(self) -> workload_tables.WorkloadTables:
        return workload_tables.WorkloadTables(self._read_workload())

    def _read_workload(self) -> dict[str, Any]:
        return self._folder.read(workload_tables.FILE)

    def _warn_of_unknown_traffic(self) -> None:
        warn(gaps.ONE_END if self._is_real else gaps.uncaptured(self._capture, MESSAGES))

    @explained('run.rows("type == FIND_NODE && peer == 7")')
    def rows(self, condition: str | None = None, limit: int | None = None) -> Iterator[Row]:
        """Iterates over the matching records as dicts with all fields. Needs no other library.

        It reads as many at a time as fit well into memory.
        """
        page = self._page(condition, limit)
        warn(self._gap(condition, page.count(b"\n") - 1 if limit != 0 else 1))
        return self._rows(condition, limit, page)

    def _rows(
        self, condition: str | None, limit: int | None = None, page: bytes | None = None
    ) -> Iterator[Row]:
        """Yields the rows of `page`, which is the first, and then those of the further pages."""
        page = page or self._page(condition, limit)
        while True:
            lines, seq, count = io.BytesIO(page), 0, 0
            size = int(json.loads(lines.readline())["limit"])
            for line in lines:
                row = json.loads(line.decode())
                seq, count = row["seq"], count + 1
                yield row
            limit = limit and limit - count
            if count < size or limit == 0:
                return
            page = self._page(f"({condition or 'seq >= 0'}) && seq > {seq}", limit)

    def _page(self, condition: str | None, limit: int | None) -> bytes:
        """Returns JSON Lines: a header that states the page's `limit`, and the first matches."""
        size = 1 if limit == 1 else memory.page_rows()
        return self._native.export("jsonl", condition, size if limit is None else min(limit, size))

    # Views.

    @explained('run.replay("20 s", "25 s", filter="peer == 7") or run.replay(operation="p7:kad#1")')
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
        duration: float = self._summary.get("seconds", 0)
        until = duration if last is None else min(last, duration)
        try:
            replay = Replay(self._replay(first, last, filter, operation), _until=until)
        except PeerglassError as error:
            if gap := gaps.uncaptured(self._capture, *([STEPS] if operation else [])):
                raise PeerglassError(f"cannot build the replay: {gap}") from error
            raise
        gap = gaps.uncaptured(self._capture, MESSAGES, STEPS)
        warn(gap or (filter and self._gap(filter, len(replay.messages))))
        return replay

    def _replay(
        self, start: float | None, end: float | None, filter: str | None, operation: str | None
    ) -> _native.Replay | LazyReplay:
        return self._native.replay(start, end, filter, operation)

    def topology(self, at: str | float | None = None) -> Topology:
        """Returns the overlay graph at a time (`"30 s"`, or seconds), by default at the end.

        An edge has the `messages` and `bytes` from its source to its target since the run began. Of
        a pair with a transfer and a contact, the transfer has them.
        """
        if at is not None and not 0 <= seconds(at) < 2**64 / 1e9:
            raise PeerglassError(f"cannot show the topology at {at}: choose a time within the run")
        instant = None if at is None else nanoseconds(at)
        # As in a replay, a real node's run also starts at 0.
        if instant is not None and instant < self._origin // 2:
            instant += self._origin
        topology = self._topology(instant)
        if at is not None and seconds(at) > (end := self._summary.get("seconds", math.inf)) + 1e-6:
            warn(f"this is the topology at {end:g} s, when the run ended: choose an earlier time")
        warn(self._missing_links(topology))
        return topology

    def _topology(self, instant: int | None) -> Topology:
        graph, end = self._graph(instant), self._summary.get("seconds")
        if end is not None and instant is not None:
            graph["graph"]["t_ns"] = str(min(instant, nanoseconds(end)))
        elif end is not None and not self._opened.partial():
            graph["graph"]["t_ns"] = str(nanoseconds(end))
        return Topology(graph)

    def _graph(self, instant: int | None) -> dict[str, Any]:
        """Returns the node-link graph, with the time of the last record that it has read."""
        return self._native.topology(instant)

    def _has_contacts(self) -> bool:
        return self._has("kind == step && type == admit && has other")

    def _trace(self, peer: int, operation: str) -> _native.Recorded:
        """Returns records that include those of an operation, perhaps with other numbers."""
        return self._native

    def _missing_links(self, topology: Topology) -> str | None:
        if topology.edges:
            return None
        if self._is_real:
            return (
                "the topology has no links, because a real node records only its own, which end "
                'when it stops: choose a time at which it was connected, as in topology("5 s")'
            )
        if gap := gaps.uncaptured(self._capture, STEPS):
            return gap
        if self._has_contacts():
            return None
        return f"the topology has no links, because {gaps.no_contacts(self._summary)}"

    @explained('run.operation("p7:kad#1")')
    def operation(self, name: str) -> Operation:
        """Returns one operation with its steps: `run.operation("p7:kad#1")`."""
        return Operation(self, name)

    @explained('run.sequence("type == FIND_NODE") or run.replay(operation="p7:kad#1").sequence()')
    def sequence(self, condition: str | None = None, limit: int = 40) -> pictures.Picture:
        """Returns a space-time diagram of the first `limit` matching messages, at most 200."""
        limit = max(0, min(limit, DRAWN_MESSAGES))
        sent = list(self._rows(f"({condition or 'seq >= 0'}) && kind == sent", limit + 1))
        gap = gaps.uncaptured(self._capture, MESSAGES)
        empty = gaps.of_empty_picture("messages", condition)
        warn(gap or self._gap(condition, len(sent)) or (None if sent else empty))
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
        """Returns a record's time in a replay."""
        return (int(row["t_ns"]) - self._origin) / 1e9

    @explained(
        'run.chart("messages", "peer == 7") or run.chart("completion", by="class"); change its '
        'appearance afterwards, as in chart.spec["title"] = "…"'
    )
    def chart(
        self, what: str = "messages", condition: str | None = None, *, by: str | None = None
    ) -> pictures.Chart:
        """Plots `messages` over time, `hops` of lookups, `latency`, or the peers `alive`.

        Of downloads, it plots their `progress`, their `completion` times, or who served whom in
        `transfers`. These take no `condition`, and group the peers `by` "class" or "protocol".
        """
        if what in download_charts.CHARTS:
            if condition is not None:
                raise PeerglassError(
                    f"the chart `{what}` takes no filter, because it reads no records: leave it "
                    "out, or plot a part of `run.downloads`"
                )
            title = self.header.get("scenario", "")
            spec, gap = download_charts.spec(what, self._workload, by or "class", title), None
        elif what not in _RECORD_CHARTS:
            known = ", ".join([*_RECORD_CHARTS, *download_charts.CHARTS])
            raise PeerglassError(f"there is no chart `{what}`: `chart` takes {known}")
        elif by is not None:
            raise PeerglassError(f"the chart `{what}` has no classes: leave out `by`")
        else:
            spec = json.loads(self._native.export(format := f"vega:{what}", condition))
            gap = self._export_gap(format, condition)
        is_empty = not spec["data"]["values"]
        warn(gap or (gaps.of_empty_picture(what, condition) if is_empty else None))
        return pictures.Chart(spec)

    def why(self, seq: int) -> list[Row]:
        """Returns a record's causal chain, from the root cause to the record itself."""
        chain = [json.loads(line) for line in self._native.why(seq)]
        gap = gaps.uncaptured(self._capture, MESSAGES)
        warn(gap or (None if chain else f"no record has the `seq` {seq}: see `run.records`"))
        return chain

    @explained('run.export("csv", "records.csv"), with the format before the file')
    def export(self, format: str, file: str | Path, condition: str | None = None) -> Path:
        """Exports the records as `pcapng`, `chrome`, `csv` or another format (docs/exports.md)."""
        refuse_format(format)
        file = Path(file)
        # A failed or interrupted export must leave `file` as it was.
        with _platform.temporary_folder() as folder:
            self._native.export_to(complete := Path(folder, "export"), format, condition)
            with complete.open("rb") as source, file.open("wb") as target:
                shutil.copyfileobj(source, target)
        warn(self._export_gap(format, condition))
        return file

    def _export_gap(self, format: str, condition: str | None) -> str | None:
        gap = gaps.of_format(self._capture, format, is_real=self._is_real)
        return gap or (condition and self._gap(condition, self._has(condition)))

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
        self._folder.verify()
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
        partial = self._opened.partial()
        return f"{len(self):,} records" + (f", only `{partial}`" if partial else "")

    def _repr_html_(self) -> str:
        return self._display[0]

    def _repr_svg_(self) -> str:
        # An export to PDF takes no HTML.
        return self._display[1]

    @cached_property
    def _display(self) -> tuple[str, str]:
        """The HTML and the SVG. A notebook asks for both, and the topology may read all records."""
        topology = self._topology(None)  # first, because it may count the records
        overview = pictures.overview(repr(self)[1:-1], topology, self._summary)
        gap = self._missing_links(topology)
        note = f"<p>Note: {pictures.escape(gap)}.</p>" if gap else ""
        return overview + note, topology.picture().svg


class Operation:
    """One execution of an algorithm at one peer: its steps and its messages."""

    def __init__(self, run: Run, name: str) -> None:
        peer, _, operation = str(name).partition(":")
        if not operation or not peer.removeprefix("p").isdigit():
            raise PeerglassError(
                f"invalid operation name `{name}`: write p7:kad#1, of the peer, protocol and "
                "operation in a row of `run.operations`"
            )
        self.name = name
        self.peer = int(peer.removeprefix("p"))
        self._run = run
        self._operation = operation

    @cached_property
    def steps(self) -> list[Row]:
        """The step records with their fields, in order."""
        found = list(self._run._rows(self._condition(self._run._native)))
        if not found:
            raise PeerglassError(self._absence())
        return found

    def _condition(self, records: _native.Recorded) -> str:
        """Returns the filter for the steps among `records`."""
        wanted = f'peer == {self.peer} && kind == step && operation == "{self._operation}"'
        # Number 0 is upkeep, which lasts as long as the run.
        if not self._operation.endswith("#0"):
            first, last = records.span(self.peer, self._operation) or (0, 0)
            wanted += f" && seq in {first}..={last}"
        return wanted

    def _absence(self) -> str:
        gap = gaps.uncaptured(self._run._capture, STEPS)
        remedy = gap or "`run.operations` lists the recorded ones"
        return f"no step of {self.name} was recorded: {remedy}"

    def __str__(self) -> str:
        walk = self._run._trace(self.peer, self._operation).walk(self.peer, self._operation)
        warn(gaps.uncaptured(self._run._capture, MESSAGES) if walk else self._absence())
        return walk

    def __repr__(self) -> str:
        records = self._run._trace(self.peer, self._operation)
        if not (steps := records.count(self._condition(records))):
            raise PeerglassError(self._absence())
        return f"<Operation {self.name}: {steps} steps>"

    def _repr_html_(self) -> str:
        heading = pictures.escape(repr(self)[1:-1])
        still = "" if self._still is None else self._still._repr_html_()
        walk = f"<pre style='max-height:24em;overflow:auto'>{pictures.escape(str(self))}</pre>"
        return f"<div><b>{heading}</b><br>{still}{walk}</div>"

    def _repr_svg_(self) -> str | None:
        return None if self._still is None else self._still.svg

    @cached_property
    def _still(self) -> Frame | None:
        try:
            return self._run.replay(operation=self.name).still()
        except PeerglassError:
            # Number 0 collects a protocol's background steps, which have no replay of their own.
            return None
