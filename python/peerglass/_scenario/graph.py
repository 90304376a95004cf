"""The graph on which the peers of a Python protocol run: its forms, labels and latencies."""

from __future__ import annotations

import operator
import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from datetime import timedelta
from numbers import Integral, Real
from typing import Any

from peerglass._native import PeerglassError
from peerglass._scenario.iterables import in_order, listed
from peerglass._warn import warn
from peerglass.units import nanoseconds

Edge = tuple[Any, Any, Any]
"""Two nodes, and a latency, a dict of attributes or `None`."""

_FORMS = "pass a networkx graph, a list of edges such as [(0, 1)], or a dict such as {0: [1]}"
_MOST_PEERS = 10_000_000
_MOST_UNUSED = 100_000
"""The most numbers below the highest node that become peers without edges."""
_MODELS = ("constant", "uniform", "normal", "log-normal", "plane", "cities", "matrix")
_SECOND = 10**9
_LONGEST = 2**63
_LIKE_A_SETTING = re.compile(r"latenc|delay|rtt|jitter|loss|bandwidth", re.IGNORECASE)


def captured(graph: Any) -> Any:
    """Returns `graph` in a form that can be read more than once."""
    if isinstance(graph, dict):
        return {node: listed(others) for node, others in graph.items()}
    is_kept = hasattr(graph, "adj") or _view(graph) or isinstance(graph, Mapping | str)
    if is_kept or not isinstance(graph, Iterable):
        return graph
    return [*map(listed, in_order(graph))]


class Graph:
    """The nodes and the one-way edges of a `captured` argument `graph`."""

    _unitless: Edge | None = None
    """The first edge whose latency is a number so large that it may mean milliseconds."""

    def __init__(self, graph: Any) -> None:
        self._ignored: set[str] = set()
        self._edges: dict[tuple[Any, Any], int | None] = {}
        """The latency of each edge in nanoseconds, if it has one."""
        self._numbered: dict[int | None, Numbered] = {}
        try:
            nodes = [*map(_label, self._read(getattr(graph, "adj", graph)))]
        except (TypeError, ValueError):
            raise PeerglassError(f"`graph` is {graph!r:.200}: {_FORMS}") from None
        ends = [node for edge in self._edges for node in edge]
        self._nodes = _sorted([*dict.fromkeys(nodes + ends)])
        if not _view(graph):
            _warn_of_nested(self._nodes)
        if self._ignored:
            warn(
                f"`graph` ignores {', '.join(sorted(self._ignored))} of its edges: an edge has "
                'only a latency, as in {"latency": "5 ms"}; `network` and faults set the rest'
            )

    def numbered(self, peers: int | None) -> Numbered:
        """Returns it with a peer for each node. Numbers from 0 stay, unless they are far apart."""
        if peers not in self._numbered:
            nodes = self._nodes
            room = max(len(nodes) + _MOST_UNUSED, min(peers or 0, _MOST_PEERS))
            if nodes and all(type(node) is int and 0 <= node < room for node in nodes):
                nodes = range(nodes[-1] + 1)
            self._numbered[peers] = Numbered(nodes, self._edges)
        return self._numbered[peers]

    def peers(self, before: int) -> int:
        """Returns the number of peers of a scenario that had `before` with another graph."""
        labels = self.numbered(None).labels
        # Asks and faults may still name a number that the new graph lacks.
        keeps_peers = labels == tuple(range(len(labels)))
        return max(len(labels), before if keeps_peers else 0)

    def warn_of_misreadings(self, *, has_own_peers: bool) -> None:
        """Warns before a run, since `but` may set `peers` until then."""
        if self._unitless:
            one, other, number = self._unitless
            warn(
                f"the edge {(one, other)!r} of `graph` has the latency {number}, which is read as "
                f'seconds: write its unit, as in "{number} ms" or "{number} s"'
            )
        if not has_own_peers and len(labels := self.numbered(None).labels) > len(self._nodes):
            unused = sorted({*labels} - {*self._nodes})
            more = f" and {len(unused) - 1} more" if unused[1:] else ""
            warn(
                f"`graph` has no node {unused[0]}, so the run adds p{unused[0]}{more} without "
                "edges: number the nodes from 0 without gaps, label them with strings, or pass "
                f"peers={len(labels)} if that is intended"
            )

    def _read(self, graph: Any) -> Iterable[Any]:
        """Adds the edges of any form, and returns the nodes that may have none."""
        if "Edge" in (view := _view(graph)):
            self._add(self._of_view(graph), is_two_way=not view.startswith(("Out", "In")))
        elif "Node" in view or "Degree" in view:
            raise TypeError
        elif _is_matrix(graph):
            raise PeerglassError(
                "`graph` looks like an adjacency matrix: pass its edges, or a networkx graph "
                'from `from_numpy_array`. If these are edges, write them as in (0, 1, "5 ms")'
            )
        elif not isinstance(graph, Mapping):
            self._add(map(_edge, _items(graph)), is_two_way=True)
        elif graph and all(_is_entry_of_edge(*entry) for entry in graph.items()):
            self._add((_edge((*ends[:2], data)) for ends, data in graph.items()), is_two_way=True)
        else:
            self._add(self._of_adjacency(graph), is_two_way=False)
            return graph
        return ()

    def _of_adjacency(self, graph: Mapping[Any, Any]) -> Iterator[Edge]:
        for node, others in graph.items():
            for other in _items(others):
                data = others[other] if isinstance(others, Mapping) else None
                yield node, other, self._unless_weight(data)

    def _of_view(self, view: Any) -> Iterator[Edge]:
        if isinstance(view, Mapping):
            yield from ((*ends[:2], data) for ends, data in view.items())
            return
        at = 3 if getattr(view, "keys", False) else 2
        is_latency = getattr(view, "_data", None) == "latency"
        for edge in view:
            data = edge[at] if len(edge) > at else None
            yield edge[0], edge[1], data if is_latency else self._unless_weight(data)

    def _unless_weight(self, data: Any) -> Any:
        """Returns `None` for a value that has no unit, because that is usually a weight."""
        if data is None or isinstance(data, Mapping) or _has_unit(data):
            return data
        self._ignored.add("the values")
        return None

    def _add(self, edges: Iterable[Edge], *, is_two_way: bool) -> None:
        """Adds edges. Of parallel ones the fastest counts, and the way back may have its own."""
        for one, other, data in edges:
            ends = _label(one), _label(other)
            self._edges[ends] = _least([self._edges.get(ends), self._latency(ends, data)])
        for (one, other), latency in [*self._edges.items()] if is_two_way else ():
            if self._edges.get((other, one)) is None:
                self._edges[other, one] = latency

    def _latency(self, ends: tuple[Any, Any], data: Any) -> int | None:
        if isinstance(data, Mapping):
            return self._latency_attribute(ends, data)
        if (time := self._edge_time(ends, data)) is not None or data is None:
            return time
        raise PeerglassError(
            f'the edge {ends!r} of `graph` has the latency {data!r}: write "5 ms", or a number of '
            "seconds from 0"
        )

    def _latency_attribute(self, ends: tuple[Any, Any], data: Mapping[Any, Any]) -> int | None:
        """Attributes may be meant for other programs, so one that is unusable is only warned of."""
        is_nested = all(isinstance(it, Mapping) for it in data.values())
        if data and is_nested and "latency" not in data:  # of a multigraph
            return _least(self._latency_attribute(ends, it) for it in data.values())
        others = (str(name) for name in data if name != "latency")
        self._ignored.update(f"`{name}`" for name in others if _LIKE_A_SETTING.search(name))
        time = self._edge_time(ends, given := data.get("latency"))
        if time is None and given is not None:
            self._ignored.add("each `latency` that is not a time")
        elif time is None and (data.get("kind") in _MODELS or "mean" in data):
            self._ignored.add("the latency models")
        return time

    def _edge_time(self, ends: tuple[Any, Any], data: Any) -> int | None:
        time = _time(data)
        if time is not None and time >= _SECOND and not self._unitless and not _has_unit(data):
            self._unitless = (*ends, data)
        return time


def _time(data: Any) -> int | None:
    """Returns a latency in nanoseconds, or `None` if `data` is none."""
    with suppress(PeerglassError):
        if (
            not isinstance(data, bool | Mapping | None)
            and 0 <= (time := nanoseconds(data)) < _LONGEST
        ):
            return time
    return None


class Numbered:
    """A graph whose nodes are peers. An unused number stands for itself."""

    def __init__(self, nodes: Iterable[Any], edges: Mapping[tuple[Any, Any], int | None]) -> None:
        self.labels = tuple(nodes)
        self.numbers = {node: number for number, node in enumerate(self.labels)}
        self._edges = [(self.numbers[a], self.numbers[b], time) for (a, b), time in edges.items()]

    def neighbours(self, peers: int | None) -> list[list[int]]:
        """Returns the sorted neighbours of each peer, if `peers` are enough."""
        if peers is not None and (count := len(self.labels)) > peers:
            raise PeerglassError(f"`graph` needs {count} peers: raise `peers`, or leave it out")
        lists: list[list[int]] = [[] for _ in self.labels]
        for one, other, _ in self._edges:
            lists[one].append(other)
        return [*map(sorted, lists)]

    def latencies(self) -> list[tuple[int, int, int]]:
        """Returns the sender, the receiver and the nanoseconds of each edge with a latency."""
        return [(one, other, time) for one, other, time in self._edges if time is not None]


def _view(graph: Any) -> str:
    """Returns the name of the class if `graph` is from NetworkX, which is not imported for that."""
    kind = type(graph)
    return kind.__name__ if kind.__module__.startswith("networkx.") else ""


def _warn_of_nested(nodes: list[Any]) -> None:
    """Warns if only some nodes are tuples, as in `{0: [(1, "5 ms")]}` or `[((0, 1), "5 ms")]`."""
    tuples = [node for node in nodes if isinstance(node, tuple)]
    if 0 < len(tuples) < len(nodes):
        warn(
            f"`graph` reads {tuples[0]!r} as the label of one node: write edges as in "
            '[(0, 1, "5 ms")], or pass a networkx graph if that is intended'
        )


def _edge(edge: Any) -> Edge:
    if isinstance(edge, Mapping):
        raise TypeError  # Its keys would pass for two nodes.
    match [*_items(edge)]:
        case [one, other]:
            return one, other, None
        case [one, other, number] if hasattr(number, "__index__"):
            raise PeerglassError(
                f"`graph` has the edge {edge!r}, whose {number} may be a weight or a key: write a "
                'latency with its unit, as in (0, 1, "5 ms"), or leave it out'
            )
        case [one, other, data] | [one, other, _, Mapping() as data]:
            return one, other, data
        case _:
            raise ValueError


def _is_matrix(graph: Any) -> bool:
    """Tells an adjacency matrix from edges, which for three nodes have the same shape."""
    is_square = (
        isinstance(graph, list)
        and len(graph) > 2
        and all(isinstance(row, list | tuple) and len(row) == len(graph) for row in graph)
    )
    if not is_square or _are_three_edges(graph):
        return False
    if all(isinstance(row[at], Real) and row[at] == 0 for at, row in enumerate(graph)):
        return True
    # It may have loops.
    cells = [cell for row in graph for cell in row]
    return all(isinstance(cell, Real) for cell in cells) and (
        {*cells} <= {0, 1} or cells == [cell for row in zip(*graph, strict=True) for cell in row]
    )


def _are_three_edges(rows: list[Any]) -> bool:
    """Returns whether two columns hold nodes, and the third another type. A matrix has one type."""

    def is_node(cell: Any) -> bool:
        is_time = _has_unit(cell) or (isinstance(cell, Real) and not isinstance(cell, Integral))
        return cell is not None and not is_time

    if len(rows) != 3 or not all(is_node(cell) for row in rows for cell in row[:2]):
        return False
    return not all(isinstance(row[2], Integral) for row in rows)


def _is_entry_of_edge(key: Any, value: Any) -> bool:
    """Tells `{(0, 1): "5 ms"}` from the neighbours of a node whose label is a pair."""
    if not isinstance(key, tuple) or len(key) not in (2, 3):  # a multigraph adds a key
        return False
    if isinstance(value, Mapping):
        return isinstance(value, dict) and all(isinstance(name, str) for name in value)
    return isinstance(value, str) or not isinstance(value, Iterable)


def _items(several: Any) -> Iterable[Any]:
    if isinstance(several, str | bytes):
        raise TypeError
    return several


def _has_unit(value: Any) -> bool:
    with suppress(PeerglassError):
        return isinstance(value, str | timedelta) and nanoseconds(value) >= 0
    return False


def _least(latencies: Iterable[int | None]) -> int | None:
    return min((it for it in latencies if it is not None), default=None)


def _label(node: Any) -> Any:
    """Returns a whole number of any type as an `int`: an array of floats has no others."""
    if isinstance(node, float):
        return int(node) if node.is_integer() else node
    return operator.index(node) if hasattr(node, "__index__") else node


def _sorted(nodes: list[Any]) -> list[Any]:
    """Sorts nodes, with "p2" before "p10". Those that have no order stay as they were given."""
    if all(isinstance(node, str) for node in nodes):
        return sorted(nodes, key=lambda it: (re.sub(r"\d+", lambda n: n[0].zfill(40), it), it))
    with suppress(TypeError):
        return sorted(nodes)
    return nodes
