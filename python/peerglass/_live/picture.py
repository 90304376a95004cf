"""A lesson's picture of a simulation in progress.

A lesson's view takes a finished run, and adds to its replay what no peer knows, such as a cycle of
dependencies. A simulation in progress has no `Run`, so this repeats it without invariants, ends the
repetition at the present, and notes what the view draws. Live takes only the drawings and the
choice of the large picture: captions tell the scripted story, and a filter would hide messages that
the user can control.
"""

from __future__ import annotations

import contextlib
import io
import warnings
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import Any, NamedTuple, Self, SupportsIndex

from peerglass._native import PeerglassError
from peerglass.course._search import SCENARIOS
from peerglass.replay import Replay
from peerglass.run import Run
from peerglass.show import Show
from peerglass.simulation import Simulation
from peerglass.units import Duration

View = Callable[[Run], Replay]

_SHORT_RUN = 1000
"""Up to this many records, the picture follows every event."""
_GROWTH = 1.2
"""A longer run is redrawn when it has grown by this factor, which keeps the total cost linear."""


class Stroke(NamedTuple):
    """The arguments of one `Replay.with_drawing`."""

    fields: dict[Any, Any]
    start: Duration | None
    end: Duration | None
    peer: int

    def draw(self, show: Show) -> None:
        show._fields.update(self.fields)


@dataclass
class Sketch:
    """What a view has added to a replay."""

    strokes: list[Stroke] = field(default_factory=list)
    picture: str | None = None
    xor_tree: dict[str, Any] | None = None
    ring: dict[int, float] = field(default_factory=dict)
    """The peers' keys, if the view has them on a ring. File transfers would undo that layout."""
    warning: str | None = None
    """The reason why the view did not finish."""


class Picture:
    """Keeps the sketch of a view up to date. Without a view, it adds nothing."""

    def __init__(self, view: View | None = None, *, draws: bool = True) -> None:
        self.sketch = Sketch()
        self._view, self._draws = view, view is not None and draws
        self._drawn: tuple[int, int] | None = None
        """The number of records that the sketch covers, and their fingerprint."""

    def is_stale(self, sim: Simulation) -> bool:
        """Returns whether the view may have more to draw."""
        if self._drawn is None:
            return self._view is not None
        records = sim._native.records
        # A view that draws nothing may still choose another picture as the run gets crowded.
        is_due = self._draws or sim._run is not None or records >= 2 * self._drawn[0]
        return is_due and self._drawn != (records, sim._native.fingerprint)

    def update(self, sim: Simulation, *, may_lag: bool = False) -> None:
        """Redraws a stale sketch. With `may_lag`, that of a long run waits until it has grown."""
        records, drawn = sim._native.records, self._drawn[0] if self._drawn else 0
        if self._view is None or not self.is_stale(sim):
            return
        if may_lag and _SHORT_RUN < drawn < records < _GROWTH * drawn:
            return
        self._drawn = records, sim._native.fingerprint
        if sim._stopped_by is not None and sim._run is None:
            return  # The repetition would raise the same exception.
        sketch = Sketch(picture=self.sketch.picture)
        with (
            # A handler's output has been shown once.
            contextlib.redirect_stdout(io.StringIO()),
            contextlib.redirect_stderr(io.StringIO()),
            warnings.catch_warnings(action="ignore"),
        ):
            try:
                self._view(_SketchedRun(sim, sketch))
            except Exception as error:
                # A view is written for a finished run. Its failure must not end the session.
                sketch.warning = _incomplete(error)
        self.sketch = sketch

    def document(self, sim: Simulation) -> dict[str, Any]:
        """Returns the replay so far, with the sketch."""
        replay, sketch = sim.replay(), self.sketch
        if self._view is None:
            return replay._document
        own = {row["id"] for row in replay._rows("drawings").dicts()}
        for peer, turn in sketch.ring.items() if replay._heading["layout"] != "ring" else ():
            replay = replay.with_drawing(partial(Show.ring_place, turn=turn), peer=peer)
        warning = sketch.warning
        for stroke in sketch.strokes:
            try:
                replay = replay.with_drawing(
                    stroke.draw, stroke.start, stroke.end, peer=stroke.peer
                )
            except PeerglassError as error:  # such as a graph that is too large
                warning = warning or _incomplete(error)
        document = replay._document
        if warning:
            document["warnings"].append(warning)
        # The next live rows have the identifiers that the added drawings got.
        added = (row for row in document["tables"]["drawings"]["rows"] if row[0] not in own)
        for count, row in enumerate(added, 1):
            row[0] = -count
        # A graph is the player's first choice anyway, and without one it makes its own.
        document["picture"] = sketch.picture or "graph"
        return document


class _SketchedRun(Run):
    """The run so far, whose replays note what is added to them."""

    def __init__(self, sim: Simulation, sketch: Sketch) -> None:
        run = _repeated(sim) if sim._run is None else sim._run
        super().__init__(run.folder, run._holder, run._outcome)
        self._sketch = sketch
        SCENARIOS[self] = sim._scenario

    def replay(self, *window: Any, **keys: Any) -> Replay:
        return _SketchedReplay(super().replay(*window, **keys), self._sketch)


class _SketchedReplay(Replay):
    def __init__(self, replay: Replay, sketch: Sketch) -> None:
        super().__init__(replay._native, replay._until)
        self._sketch = sketch

    def with_drawing(
        self,
        draw: Callable[[Show], object],
        start: Duration | None = None,
        end: Duration | None = None,
        *,
        peer: SupportsIndex = 0,
    ) -> Self:
        draw(show := Show())
        self._sketch.strokes.append(Stroke(show._fields, start, end, int(peer)))
        return self

    def presented(
        self,
        captions: Mapping[Any, str] | None = None,
        opening: Duration | None = None,
        picture: str | None = None,
    ) -> Self:
        self._sketch.picture = picture
        if self._heading["layout"] == "ring":
            peers = self._rows("peers").dicts()
            self._sketch.ring = {it["id"]: it["key"] for it in peers if it["key"] is not None}
        if picture == "xor-tree":
            self._sketch.xor_tree = self._staging["xor_tree"]
        return self


def _incomplete(error: Exception) -> str:
    return f"The lesson's picture is incomplete, because its view raised {error!r}."


def _repeated(sim: Simulation) -> Run:
    """Returns the run so far. Unlike a fork it skips the invariants, which cost the most."""
    scenario = sim._scenario.but(invariants=[], builtin_laws=False)
    twin = Simulation(scenario, sim.seed, laws=(), intercept=None, actions=sim._done)
    twin._catch_up(sim._native.steps, sim._native.now)
    return twin._close(is_complete=False)
