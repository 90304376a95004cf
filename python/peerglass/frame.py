"""Frames: the rows of a replay that are active at one moment.

Rows are dicts with the columns of docs/reference/replay.md.
"""

from __future__ import annotations

import json
from functools import cached_property
from pathlib import Path
from typing import Any, NoReturn, Self, SupportsIndex, TypedDict

from peerglass import _native, pictures
from peerglass._records.lazy_replay import LazyReplay, recorded


class Frame:
    """One moment of a replay. A notebook displays it as a picture.

    Each table is converted when it is first read, because a large one takes seconds.
    """

    def __init__(
        self, native: _native.Replay | LazyReplay, time: float, record: int | None
    ) -> None:
        self._source, self._cursor = native, (time, record)
        self._logged = native.logged if isinstance(native, LazyReplay) and record is None else None
        cursor: dict[str, Any] = {"time": time, "record": record}
        if self._logged is None:
            cursor = json.loads(recorded(native).at(time, record, []))
        self.time: float = cursor["time"]
        """Seconds since the start of the run."""
        self.record: int | None = cursor["record"]
        """The last record included, or `None` for all records up to `time`."""

    @cached_property
    def messages(self) -> list[MessageRow]:
        """The messages in flight."""
        return self._rows("messages")

    @cached_property
    def states(self) -> list[StateRow]:
        """The fields of all peers. `state(peer)` returns those of one."""
        return self._rows("states")

    @cached_property
    def links(self) -> list[LinkRow]:
        """The contacts, connections and transfers."""
        return self._rows("links")

    @cached_property
    def timers(self) -> list[TimerRow]:
        """The pending timers."""
        return self._rows("timers")

    @cached_property
    def faults(self) -> list[FaultRow]:
        """The faults in effect."""
        return self._rows("faults")

    @cached_property
    def operations(self) -> list[OperationRow]:
        """The pending operations."""
        return self._rows("operations")

    @cached_property
    def progress(self) -> list[ProgressRow]:
        """The latest step of each pending lookup."""
        return self._rows("progress")

    @cached_property
    def notes(self) -> list[NoteRow]:
        """The last five notes, without routine steps."""
        return self._rows("notes")

    @cached_property
    def drawings(self) -> list[DrawingRow]:
        """What the peers draw."""
        return self._rows("drawings")

    @cached_property
    def captions(self) -> list[CaptionRow]:
        """The current caption, if there is one."""
        return self._rows("captions")

    def _rows(self, table: str) -> list[Any]:
        return json.loads(recorded(self._source).at(*self._cursor, [table]))[table]

    def state(self, peer: SupportsIndex) -> dict[str, Any]:
        """Returns a peer's fields by name. A field that has parts is a dict of them."""
        fields: dict[str, Any] = {}
        for row in self.states:
            if row["peer"] != peer.__index__():
                continue
            if row["part"] is None:
                fields[row["field"]] = row["value"]
            else:
                fields.setdefault(row["field"], {})[row["part"]] = row["value"]
        return fields

    @cached_property
    def svg(self) -> str:
        """The picture, as SVG."""
        logged = self._logged.frame_svg(self.time) if self._logged else None
        return logged or recorded(self._source).frame_svg(self.time, self.record)

    def save(self, file: str | Path) -> Path:
        """Writes the picture to `file` as `.svg` or `.png`, like `Picture.save`."""
        return pictures.Picture(self.svg).save(file)

    def __copy__(self) -> Self:
        # The default calls `__reduce__`.
        copy = object.__new__(type(self))
        vars(copy).update(vars(self))
        return copy

    def __reduce__(self) -> NoReturn:
        raise TypeError("cannot pickle a Frame: pass frame.svg, or rows such as frame.messages")

    def __repr__(self) -> str:
        logged = self._logged.in_flight(self.time) if self._logged else None
        in_flight = len(self.messages) if logged is None else logged
        return f"<Frame at {self.time:g} s: {in_flight:,} in flight>"

    def _repr_html_(self) -> str:
        return pictures.image(self.svg, repr(self)[1:-1])

    def _repr_svg_(self) -> str:
        return self.svg


class _Interval(TypedDict):
    id: int
    start: float
    end: float | None
    record: int
    end_record: int | None


# `from` is a keyword, so the class syntax cannot declare it.
_Ends = TypedDict("_Ends", {"from": int, "to": int})


class MessageRow(_Interval, _Ends):
    """A row of `Replay.messages`."""

    type: str
    bytes: int
    fate: str
    reason: str | None
    duplicate: bool
    fields: str
    cause: int | None
    operation: str | None
    label: str | None


class StateRow(_Interval):
    """A row of `Replay.states`. `kind` determines the shape of `value`."""

    peer: int
    field: str
    part: str | None
    kind: str
    value: Any


class DrawingRow(_Interval):
    """A row of `Replay.drawings`. `kind` determines the keys of `value`."""

    peer: int
    name: str
    part: str | None
    kind: str
    value: dict[str, Any]


class CaptionRow(_Interval):
    """A row of `Replay.captions`."""

    text: str


class LinkRow(_Interval, _Ends):
    """A row of `Replay.links`."""

    kind: str
    rate: float | None


class TimerRow(_Interval):
    """A row of `Replay.timers`."""

    peer: int
    name: str


class FaultRow(_Interval):
    """A row of `Replay.faults`."""

    kind: str
    peers: list[int]
    sides: list[list[int]] | None
    direction: str | None
    text: str
    planned: bool


class NoteRow(_Interval):
    """A row of `Replay.notes`."""

    peer: int | None
    kind: str
    text: str
    cause: int | None
    operation: str | None
    action: str | None


class OperationRow(_Interval):
    """A row of `Replay.operations`."""

    peer: int
    name: str
    call: str
    result: str | None
    target: float | None
    impossible: bool
    hops: int | None


class ProgressRow(_Interval):
    """A row of `Replay.progress`."""

    operation: str
    hop: int
    distance: float | None
    shortlist: list[int]
    states: str
