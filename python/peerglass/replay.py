"""Replays: a run as tables of intervals, which the player and the pictures draw.

docs/reference/replay.md defines the tables. Times are seconds since the start of the run.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from functools import cached_property
from pathlib import Path
from typing import Any, NoReturn, Self, SupportsIndex

from peerglass import _native, pictures
from peerglass._drawing import saving
from peerglass._native import PeerglassError
from peerglass._records.lazy_replay import LazyReplay, recorded
from peerglass._records.rows import Rows
from peerglass.frame import Frame
from peerglass.show import Show, _numbers
from peerglass.table import Table
from peerglass.units import Duration, _counted, seconds

_PICTURES = ("network", "space-time", "graph", "plot", "lanes", "xor-tree", "blocks")


class Replay:
    """A run, or a part of it, prepared for display. `Run.replay` and `Found.replay` return one.

    A notebook displays the player. An untrusted notebook, which runs no script, displays `still()`.
    """

    def __init__(self, native: _native.Replay | LazyReplay, _until: float = 0) -> None:
        self._source = native
        # It has the times of the rows, and needs no records.
        self._timeline = native.logged if isinstance(native, LazyReplay) else native
        # A run may go on after its last record. Those frames are valid: nothing has changed since.
        self._until = _until
        self._tables: dict[str, Rows] = {}

    @classmethod
    def open(
        cls,
        path: str | Path,
        start: Duration | None = None,
        end: Duration | None = None,
        *,
        filter: str | None = None,
        operation: str | None = None,
    ) -> Self:
        """Returns the replay of a run's folder, or of JSON Lines such as `peerglass merge` writes.

        The other arguments are those of `Run.replay`.
        """
        first, last = (None if time is None else seconds(time) for time in (start, end))
        return cls(_native.Replay.open(path, first, last, filter, operation))

    @property
    def _native(self) -> _native.Replay:
        return recorded(self._source)

    @cached_property
    def _document(self) -> dict[str, Any]:
        document: dict[str, Any] = json.loads(self._native.json())
        return document

    @cached_property
    def _heading(self) -> dict[str, Any]:
        """The document without its tables, which may take seconds to convert."""
        return json.loads(self._native.json([]))

    @property
    def _staging(self) -> dict[str, Any]:
        return json.loads(self._native.json(["staging"]))["staging"]

    @property
    def title(self) -> str:
        """The scenario's title."""
        return self._heading["title"]

    @property
    def start(self) -> float:
        """The start of the window, in seconds."""
        return self._timeline.start

    @property
    def end(self) -> float:
        """The end of the window, in seconds."""
        return self._timeline.end

    @property
    def warnings(self) -> list[str]:
        """What the replay lacks, such as the peers' state in a run of an older release."""
        return list(self._heading["warnings"])

    # Tables.

    @property
    def peers(self) -> Table:
        """One row per peer, with its position in the layout."""
        return Table(self._rows("peers"))

    @property
    def messages(self) -> Table:
        """One row per message or duplicate, from sending until it is received or dropped."""
        return Table(self._rows("messages"))

    @property
    def states(self) -> Table:
        """One row per value of a peer's field. A structured `value` is JSON text."""
        return Table(self._rows("states"))

    @property
    def links(self) -> Table:
        """One row per contact, connection, or interval of a transfer at a constant rate."""
        return Table(self._rows("links"))

    @property
    def timers(self) -> Table:
        """One row per timer, from when it is set until it fires."""
        return Table(self._rows("timers"))

    @property
    def faults(self) -> Table:
        """One row per fault, such as a partition or the downtime of a peer."""
        return Table(self._rows("faults"))

    @property
    def notes(self) -> Table:
        """One sentence per decision, step, event, command, fault and invariant violation."""
        return Table(self._rows("notes"))

    @property
    def operations(self) -> Table:
        """One row per operation, from its call to its result."""
        return Table(self._rows("operations"))

    @property
    def progress(self) -> Table:
        """One row per step of a lookup: its shortlist and its distance to the target."""
        return Table(self._rows("progress"))

    @property
    def drawings(self) -> Table:
        """One row per drawing of a peer, while it does not change. `value` is JSON text."""
        return Table(self._rows("drawings"))

    @property
    def captions(self) -> Table:
        """One row per caption that `presented` has added."""
        return Table(self._rows("captions"))

    def _rows(self, name: str) -> Rows:
        if name not in self._tables:
            self._tables[name] = Rows(**json.loads(self._native.json([name]))["tables"][name])
        return self._tables[name]

    # Presentation.

    def presented(
        self,
        captions: Mapping[Any, str] | None = None,
        opening: Duration | None = None,
        picture: str | None = None,
    ) -> Self:
        """Returns a copy with a caption from each of some times on, which opens at `opening`.

        `picture` is the largest one: "network", "space-time", "graph", "plot", "lanes" or,
        with Kademlia lookups, "xor-tree". "blocks" is a swarm's grid of peers by blocks.
        """
        if picture not in (None, *_PICTURES):
            raise PeerglassError(
                f"a replay has no picture {picture!r}: choose from {', '.join(_PICTURES)}"
            )
        if picture == "xor-tree" and not self._staging["xor_tree"]["rows"]:
            raise PeerglassError(
                "the replay has no XOR tree, because it has no Kademlia lookup: choose another "
                "window or picture"
            )
        if picture == "blocks" and all(row["field"] != "blocks" for row in self.states):
            raise PeerglassError(
                "the replay has no grid of blocks, because no peer shares a file: choose another "
                "window or picture"
            )
        timed = None
        if captions is not None:
            timed = sorted((self._playable(time), str(text)) for time, text in captions.items())
        moment = None if opening is None else self._playable(opening)
        return type(self)(self._native.presented(timed, moment, picture), self._until)

    def with_drawing(
        self,
        draw: Callable[[Show], object],
        start: Duration | None = None,
        end: Duration | None = None,
        *,
        peer: SupportsIndex = 0,
    ) -> Self:
        """Returns a copy with what `draw` draws, as if `peer` showed it from `start` to `end`."""
        first = self.start if start is None else self._playable(start)
        last = None if end is None else seconds(end)
        if last is not None and last < first:
            raise PeerglassError(f"the drawing ends at {last} s: choose a time from {first} s on")
        show = Show()
        draw(show)
        drawings = list(show._fields.values())
        for kind, name, _, contents in drawings:
            if kind != "drawing" or contents[1] == "message_label":
                raise PeerglassError(
                    f"cannot add `{name}` to a replay: fields and message labels belong in the "
                    "protocol's own `show`"
                )
        native = self._native.with_drawings(_numbers([peer])[0], (first, last), drawings)
        return type(self)(native, self._until)

    def _moment(self, time: Duration) -> float:
        moment, last = seconds(time), max(self.end, self._until)
        if not self.start <= moment <= last:
            raise PeerglassError(
                f"the replay has no frame at {moment} s: choose a time from {self.start} s to "
                f"{last} s"
            )
        return moment

    def _playable(self, time: Duration) -> float:
        """The player stops at the last record, even if the run goes on."""
        return min(self._moment(time), self.end)

    # Pictures.

    def at(self, time: Duration, record: int | None = None) -> Frame:
        """Returns the frame at a time (`"21 s"`, or seconds), after all events of that instant.

        `record` selects among the events of one instant: the frame is the one after that record.
        """
        return Frame(self._source, self._moment(time), record)

    def still(self) -> Frame:
        """Returns the frame that best summarizes the replay.

        That is the first of these that exists: the invariant violation, the `opening` of
        `presented`, the middle of the transfers of blocks, the last step of the only lookup, the
        last decision during a fault, the last decision, the last message sent, the end.
        """
        notes, faults = self._timed("notes"), self._timed("faults")
        progress = self._timed("progress")
        decisions = [note for note in notes if note["kind"] == "decision"]
        opening, transfer = json.loads(self._timeline.json([]))["opening"], self._amid_transfers()
        candidates = (
            [note for note in notes if note["kind"] == "violation"],
            [] if opening is None else [{"start": opening}],
            [] if transfer is None else [{"start": transfer}],
            progress if len({row["operation"] for row in progress}) == 1 else [],
            [note for note in decisions if any(_covers(fault, note["start"]) for fault in faults)],
            decisions,
            self._timed("messages"),
        )
        for rows in candidates:
            if times := [row["start"] for row in rows if self.start <= row["start"] <= self.end]:
                return self.at(times[-1])
        return self.at(self.end)

    def _timed(self, name: str) -> list[dict[str, Any]]:
        """Returns the rows of a table, for their times."""
        if self._timeline is self._source:
            return self._rows(name).dicts()
        return Rows(**json.loads(self._timeline.json([name]))["tables"][name]).dicts()

    def _amid_transfers(self) -> float | None:
        """Returns the median of the times at which a transfer is half way through the window."""
        middles = sorted(
            (max(link["start"], self.start) + min(link["end"] or self.end, self.end)) / 2
            for link in self._timed("links")
            if link["kind"] == "transfer"
        )
        return middles[len(middles) // 2] if middles else None

    def sequence(self) -> pictures.Picture:
        """Returns the space-time diagram: a line per peer, with its messages, timers and faults."""
        return pictures.Picture(self._native.space_time_svg())

    def save(self, file: str | Path) -> Path:
        """Writes the replay in the format that the file's name ends in, and returns the path.

        `.html` is the self-contained player, `.json` the tables, `.vg.json` a Vega specification,
        and `.svg` or `.png` the frame `still()`. Use `at(time).save(file)` for another frame. PNG
        needs vl-convert-python.
        """
        formats = {
            ".html": lambda: self._native.html(),
            ".vg.json": lambda: self._native.vega(),
            ".json": lambda: self._native.json(),
            ".svg": lambda: self.still().svg,
            ".png": lambda: saving.png(self.still().svg),
        }
        return saving.save("replay", file, formats)

    def __reduce__(self) -> NoReturn:
        raise TypeError(
            "cannot pickle a Replay: use run.save(folder) and peerglass.Replay.open(folder), or "
            'save("replay.html") to view it elsewhere'
        )

    def __repr__(self) -> str:
        counts = f"{_counted(len(self.peers), 'peer')}, {_counted(len(self.messages), 'message')}"
        return f"<Replay: {self.title}, {self.start:g} s to {self.end:g} s, {counts}>"

    def _repr_html_(self) -> str:
        return pictures.player(self._native.html(), self.still().svg, repr(self)[1:-1])

    def _repr_svg_(self) -> str:
        # An export to PDF takes no HTML.
        return self.still().svg


def _covers(interval: dict[str, Any], time: float) -> bool:
    return interval["start"] <= time and (interval["end"] is None or time < interval["end"])
