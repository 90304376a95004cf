"""The fields of a peer's state that records keep and replays draw.

A simulated protocol shows its public attributes, unless one of its methods is marked with `@shows`.
The mark is a decorator rather than a reserved name, so a protocol may name its methods freely.
"""

from __future__ import annotations

import math
import operator
import sys
from collections.abc import Callable, Iterable
from typing import Any, SupportsIndex, TypeVar, cast

from peerglass._native import Peer, PeerglassError, as_text

__all__ = ["Show", "shows"]

Hook = TypeVar("Hook", bound=Callable[[Any, "Show"], None])

Field = tuple[str, str, str, Any]
"""A field for the engine: its kind, name and part, and its contents."""

_shows_attributes = True
"""Whether a protocol without `@shows` shows its attributes. The grader turns it off."""


class Show:
    """Collects the fields and drawings of one peer. Give each name, or name and part, once.

    docs/drawings.md describes the drawings. A *turn* is a position on a ring, from 0 to 1.
    """

    def __init__(self) -> None:
        self._fields: dict[tuple[object, ...], Field] = {}
        self._kept: dict[object, Any] = {}
        """What `_swarm/kept_fields.py` keeps from one listing of a peer to the next."""

    def role(self, name: str, role: Any) -> None:
        """Shows a word from a small set. The first role gives the peer its colour."""
        self._add("role", name, "", as_text(role))

    def value(self, name: str, value: Any) -> None:
        """Shows any value as one line of text."""
        self._add("value", name, "", as_text(value))

    def cells(
        self, name: str, labels: Iterable[Any], *, solid: int | None = None, first: int = 0
    ) -> None:
        """Shows a row of cells, such as a log, numbered from `first`.

        The first `solid` cells are solid and the rest dashed; by default all are solid. The label
        `None` leaves a gap. The whole row is recorded when it changes, so show only the end of a
        long one.
        """
        if isinstance(solid, Iterable):
            raise PeerglassError(f"`solid` of `{name}` is {solid!r}: pass how many cells are solid")
        cells = [
            ("" if label is None else as_text(label), bool(solid is None or index < solid))
            for index, label in enumerate(labels)
        ]
        self._add("cells", name, "", (first, cells))

    def bucket(
        self, name: str, part: Any, peers: Iterable[Peer | int], *, capacity: int | None = None
    ) -> None:
        """Shows the row `part` of a table of peers. A set is sorted."""
        self._add("buckets", name, as_text(part), (_numbers(peers), capacity))

    def tree_node(self, name: str, node: Any, parent: Any = None, label: Any = None) -> None:
        """Shows one node of a tree. A root has no parent, and the default label is `node`."""
        above = None if parent is None else as_text(parent)
        self._add("tree", name, as_text(node), (above, as_text(node if label is None else label)))

    def countdown(self, name: str, due: float | None) -> None:
        """Shows a timer that fires at `due` on the peer's clock: `cx.now + 2`, or `None` if off."""
        if due is not None:
            self._add("countdown", name, "", float(due))

    def label(self, name: str, text: Any) -> None:
        """Writes `text` on the peer's timeline at each event that changes it, unless it is None."""
        if text is not None:
            self._draw("label", name, (), as_text(text))

    def message_label(self, type: type | str, template: str) -> None:
        """Labels all messages of a type with `template`, in which `{field}` is that field."""
        if callable(template):
            raise PeerglassError(
                'a message label is no function: pass a text such as "vote {term}"'
            )
        self._draw("message_label", getattr(type, "__name__", type), (), as_text(template))

    def edges(self, name: str, peers: Iterable[Peer | int], dashed: bool = False) -> None:
        """Draws an arrow to each of `peers`."""
        self._draw("edges", name, (), _numbers(peers), bool(dashed))

    def place(self, column: float, row: float = 0) -> None:
        """Places the peer in a grid."""
        self._draw("place", "", (), float(column), float(row))

    def ring_place(self, turn: float, label: Any = "") -> None:
        """Places the peer on the ring, with `label` as its identifier."""
        self._draw("ring_place", "", (), float(turn), as_text(label))

    def ring_mark(self, name: Any, turn: float, owned: bool = False) -> None:
        """Marks a key on the ring or, if `owned`, a virtual node of this peer."""
        self._draw("ring_mark", name, (), float(turn), bool(owned))

    def ring_arc(self, name: Any, start: float, end: float) -> None:
        """Draws the clockwise arc that this peer owns: the whole ring if the turns are equal."""
        self._draw("ring_arc", name, (), float(start), float(end))

    def group(self, name: str, peers: Iterable[Peer | int]) -> None:
        """Draws a named outline around `peers`."""
        self._draw("group", name, (), _numbers(peers))

    def cut(self, name: str) -> None:
        """Draws a line through the event at which each peer begins to show this cut."""
        self._draw("cut", name, ())

    def graph_node(
        self, graph: str, node: Any, label: Any = None, highlighted: bool = False
    ) -> None:
        """Adds a node to a graph, which all peers share by name. The default label is `node`."""
        text = as_text(node if label is None else label)
        self._draw("graph_node", graph, (node,), text, bool(highlighted))

    def graph_edge(
        self, graph: str, source: Any, target: Any, label: Any = "", highlighted: bool = False
    ) -> None:
        """Adds an arrow to a graph, and its nodes if they are missing."""
        self._draw("graph_edge", graph, (source, target, label), bool(highlighted))

    def plot(self, plot: str, series: Any, value: float) -> None:
        """Plots a number over time. The values of all peers in one series are added."""
        self._draw("plot", plot, (series,), float(value))

    def plot_since(self, plot: str, series: Any, since: float) -> None:
        """Plots the seconds since an earlier `cx.now`."""
        if not 0 <= since < math.inf:
            raise PeerglassError(f"`show.plot_since` has the time {since}: pass an earlier cx.now")
        self._draw("plot_since", plot, (series,), float(since))

    def threshold(self, plot: str, name: str, value: float) -> None:
        """Draws a named, dashed line in a plot."""
        self._draw("threshold", plot, (name,), float(value))

    def lane(self) -> None:
        """Draws the peer's requests as bars on a lane."""
        self._draw("lane", "", ())

    def interval(self, name: str, label: Any = None, highlighted: bool = False) -> None:
        """Draws a bar on the peer's lane while it is shown. The default label is `name`."""
        text = as_text(name if label is None else label)
        self._draw("interval", name, (), text, bool(highlighted))

    def linearization_point(self, name: str | int) -> None:
        """Marks an interval, or the request with this `cx.ask`, when a peer first shows this."""
        self._draw("linearization_point", f"ask {name}" if isinstance(name, int) else name, ())

    def _draw(self, kind: str, name: Any, parts: tuple[Any, ...], *arguments: Any) -> None:
        """Notes a drawing, in place of an earlier one with the same name and `parts`."""
        name, texts = as_text(name), tuple(map(as_text, parts)) if parts else ()
        # The engine checks drawings after `show` has returned, when no traceback leads there.
        caller = sys._getframe(2)
        line = f"{caller.f_code.co_filename}, line {caller.f_lineno}"
        self._fields[kind, name, texts] = "drawing", name, "", (line, kind, texts + arguments)

    def _add(self, kind: str, name: str, part: str, contents: Any) -> None:
        name = as_text(name)
        if (name, part) in self._fields:
            what = f"`{name}`, part `{part}`," if part else f"`{name}`"
            raise PeerglassError(f"the field {what} is shown twice: give each field its own name")
        self._fields[name, part] = kind, name, part, contents


def _numbers(peers: Iterable[SupportsIndex]) -> list[int]:
    try:
        numbers = [*map(operator.index, peers)]
    except TypeError as why:
        raise TypeError(f"cannot show {peers!r}: pass a list of peers, without None") from why
    ordered = sorted(numbers)
    if ordered and (ordered[0] < 0 or ordered[-1] >= 2**32):
        unknown = min(ordered[0], 0) or ordered[-1]
        raise PeerglassError(f"cannot show the unknown peer {unknown}: pass one of cx.peers")
    return ordered if isinstance(peers, (set, frozenset)) else numbers


def shows(method: Hook) -> Hook:
    """Marks the method that lists a peer's fields, in place of its attributes.

    It is called after every handler while contents are recorded, and must not change the peer.

    >>> class Server:
    ...     term = 3
    ...
    ...     @shows
    ...     def show(self, show):
    ...         show.value("term", self.term)
    """
    return cast("Hook", _Marked(method, "__peerglass_show__", _hook))


class _Marked:
    """Registers a hook with its class, and then gives way to the plain method.

    The engine calls the attribute `hook`, which `make` returns for the method's name.
    """

    def __init__(self, method: object, hook: str, make: Callable[[str], object]) -> None:
        self._method, self._hook, self._make = method, hook, make

    def __set_name__(self, owner: Any, name: str) -> None:
        setattr(owner, name, self._method)
        # By name, so that a subclass can override the method without marking it again.
        setattr(owner, self._hook, self._make(name))


def _hook(name: str) -> Callable[..., list[Field]]:
    return lambda peer, kept=None: _call_hook(peer, name, kept)


def _call_hook(peer: object, name: str, kept: dict[object, Any] | None = None) -> list[Field]:
    show = Show()
    if kept is not None:
        show._kept = kept
    if getattr(peer, name)(show) is not None and not show._fields:
        raise PeerglassError(
            f"`{name}` is marked with @shows, but returns its fields: call methods of its "
            'argument, as in show.value("term", self.term)'
        )
    return list(show._fields.values())
