"""The fields of a peer's state that records keep and replays draw.

A simulated protocol shows its public attributes, unless one of its methods is marked with `@shows`.
The mark is a decorator rather than a reserved name, so a protocol may name its methods freely.
"""

from __future__ import annotations

import functools
import operator
from collections.abc import Callable, Iterable
from typing import Any, TypeVar, cast

from peerglass._native import Peer, PeerglassError, as_text

__all__ = ["Show", "shows"]

Hook = TypeVar("Hook", bound=Callable[[Any, "Show"], None])

Field = tuple[str, str, str, Any]
"""A field for the engine: its kind, name and part, and its contents."""

_shows_attributes = True
"""Whether a protocol without `@shows` shows its attributes. The grader turns it off."""


class Show:
    """Collects the fields of one peer. Give each name, or each name and part, once."""

    def __init__(self) -> None:
        self._fields: dict[tuple[str, str], Field] = {}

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
        numbers = [operator.index(peer) for peer in peers]
        if isinstance(peers, set | frozenset):
            numbers.sort()
        self._add("buckets", name, as_text(part), (numbers, capacity))

    def tree_node(self, name: str, node: Any, parent: Any = None, label: Any = None) -> None:
        """Shows one node of a tree. A root has no parent, and the default label is `node`."""
        above = None if parent is None else as_text(parent)
        self._add("tree", name, as_text(node), (above, as_text(node if label is None else label)))

    def countdown(self, name: str, due: float | None) -> None:
        """Shows a timer that fires at `due` on the peer's clock: `cx.now + 2`, or `None` if off."""
        if due is not None:
            self._add("countdown", name, "", float(due))

    def _add(self, kind: str, name: str, part: str, contents: Any) -> None:
        name = as_text(name)
        if (name, part) in self._fields:
            what = f"`{name}`, part `{part}`," if part else f"`{name}`"
            raise PeerglassError(f"the field {what} is shown twice: give each field its own name")
        self._fields[name, part] = kind, name, part, contents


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
    return cast("Hook", _Marked(method))


class _Marked:
    """Registers a hook with its class, and then gives way to the plain method."""

    def __init__(self, method: Callable[..., None]) -> None:
        self._method = method

    def __set_name__(self, owner: Any, name: str) -> None:
        setattr(owner, name, self._method)
        # By name, so that a subclass can override the method without marking it again.
        owner.__peerglass_show__ = functools.partialmethod(_call_hook, name)


def _call_hook(peer: object, name: str) -> list[Field]:
    show = Show()
    if getattr(peer, name)(show) is not None and not show._fields:
        raise PeerglassError(
            f"`{name}` is marked with @shows, but returns its fields: call methods of its "
            'argument, as in show.value("term", self.term)'
        )
    return list(show._fields.values())
