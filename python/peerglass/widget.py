"""A notebook widget that shows a simulation while Python advances it.

It needs anywidget: `pip install "peerglass[widget]"`. The widget only displays. Faults and commands
go through the `Simulation`, so the run can be repeated.
"""

from __future__ import annotations

import functools
import importlib
import math
import time
from collections.abc import Iterable
from typing import TYPE_CHECKING, Any

from peerglass import _native
from peerglass._native import PeerglassError
from peerglass._rows import Rows
from peerglass.units import nanoseconds

if TYPE_CHECKING:
    from peerglass.simulation import Simulation

Document = dict[str, Any]

# A view misses what was sent before it existed, so it begins by asking for the whole document.
# The player follows new rows while its cursor is at the end.
_VIEW = """
export default {
  render({ model, el }) {
    const player = globalThis.Peerglass.mount(el, model.get("document"));
    player.seek(model.get("document").end);
    const receive = ({ document, rows }) =>
      document ? player.replace(document) : player.append(rows);
    model.on("msg:custom", receive);
    model.send({ wants: "document" });
    return () => {
      model.off("msg:custom", receive);
      player.destroy();
    };
  },
};
"""


class LivePlayer:
    """The player of a simulation in progress. Display it, then call `play` or `update`.

    `widget` is the underlying anywidget, for layouts of ipywidgets.
    """

    def __init__(self, simulation: Simulation) -> None:
        widget_class = _widget_class()
        self._simulation = simulation
        self._shown: Document = simulation.replay()._document
        self.widget: Any = widget_class(document=self._shown)
        self.widget.on_msg(lambda *_: self.widget.send({"document": self._shown}))

    def update(self) -> None:
        """Shows the simulation as it is now. Only new and changed rows are sent."""
        old, self._shown = self._shown, self._simulation.replay()._document
        rows = _changed_rows(old, self._shown)
        if rows is None:
            self.widget.send({"document": self._shown})
        elif rows:
            self.widget.send({"rows": rows})

    def play(self, until: str | float | None = None, *, speed: float = 1.0) -> None:
        """Advances the simulation to `until`, by default to its end, and shows it meanwhile.

        `speed` is the number of simulated seconds per second. There are ten updates a second.
        """
        if not 0 < speed < math.inf:
            raise PeerglassError(f"cannot play at the speed {speed}: pass a positive number")
        simulation, interval = self._simulation, 0.1
        end = simulation.duration if until is None else nanoseconds(until) / 1e9
        if not simulation.now <= end <= simulation.duration:
            raise PeerglassError(
                f"cannot play until {end:g} s: choose a time from {simulation.now:g} s, which is "
                f"now, to the scenario's `duration` of {simulation.duration:g} s"
            )
        while simulation.now < end:
            due = time.monotonic() + interval
            simulation.run_until(min(end, simulation.now + max(speed * interval, 1e-9)))
            self.update()
            time.sleep(max(0.0, due - time.monotonic()))

    def _repr_mimebundle_(
        self, include: Iterable[str] | None = None, exclude: Iterable[str] | None = None
    ) -> Any:
        return self.widget._repr_mimebundle_()


def _changed_rows(old: Document, new: Document) -> list[dict[str, Any]] | None:
    """Returns the live rows that turn `old` into `new`, or `None` if appending cannot."""
    if any(old[key] != new[key] for key in new.keys() - {"tables", "end"}):
        return None
    changed = []
    for name, table in new["tables"].items():
        known = {row[0]: row for row in old["tables"][name]["rows"]}
        rows = [row for row in table["rows"] if known.pop(row[0], None) != row]
        if known:
            return None
        changed += [{"table": name, "row": row} for row in Rows(table["columns"], rows).dicts()]
    return changed


@functools.cache
def _widget_class() -> Any:
    try:
        anywidget, traitlets = map(importlib.import_module, ("anywidget", "traitlets"))
    except ImportError as why:
        raise PeerglassError(
            'the live player needs anywidget: pip install "peerglass[widget]", or display '
            "simulation.replay(), which needs nothing"
        ) from why

    class PeerglassPlayer(anywidget.AnyWidget):
        _esm = _native.player_source() + _VIEW
        document = traitlets.Dict().tag(sync=True)

    return PeerglassPlayer
