"""The bytes that each lookup costs, found by following the causes in a run's records.

A record belongs to the lookup of its cause, beginning with the lookup's command. That alone is
wrong where one input serves several operations, such as a shared timer or the report that a peer is
unreachable. There, each step assigns the rest of its handler to the step's operation.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Callable, Iterable
from typing import Any

Row = dict[str, Any]
Records = Callable[[str], Iterable[Row]]
"""Returns the records that match a filter."""


def count_bytes(lookups: list[Row], records: Records) -> None:
    """Sets the `bytes` of the `lookups` that began. They must be in the order of their start."""
    if started := [lookup for lookup in lookups if lookup["result"] != "absent"]:
        attribution = _Attribution(started)
        # Shown state and decisions are recorded as steps, but belong to no operation.
        other_steps = "kind == step && proto in {state, decisions}"
        for record in records(f"time >= {int(started[0]['start'])}s && !({other_steps})"):
            attribution.add(record)


class _Attribution:
    def __init__(self, lookups: list[Row]) -> None:
        self._unstarted: defaultdict[int, deque[Row]] = defaultdict(deque)
        for lookup in lookups:
            self._unstarted[lookup["peer"]].append(lookup)
        self._asks = {lookup.get("ask") for lookup in lookups} - {None}
        self._by_record: dict[int, Row | None] = {}
        self._by_operation: defaultdict[int, dict[str, Row]] = defaultdict(dict)
        self._input = ""
        """The kind of the record whose handler is running."""

    def add(self, record: Row) -> None:
        kind, peer = record["kind"], record["peer"]
        lookup = self._by_record.get(record.get("cause", -1))
        if kind in ("up", "command", "received", "timer", "unreachable"):
            self._input = kind
        match kind:
            case "command" if self._is_lookup(record) and self._is_due(record):
                lookup = self._unstarted[peer].popleft()
                lookup["bytes"] = 0
            case "sent" if lookup:
                lookup["bytes"] += record["bytes"]
            case "timer" if lookup and lookup["end"] is not None:
                lookup = lookup if _seconds(record) <= lookup["end"] else None
            case "step":
                return self._step(record, lookup)
            case "down":
                # A restarted peer reuses numbers, and has lost the commands held by a pause.
                self._by_operation.pop(peer, None)
                while self._is_due(record):
                    self._unstarted[peer].popleft()
            case _:
                pass
        if lookup:
            self._by_record[record["seq"]] = lookup

    def _is_lookup(self, command: Row) -> bool:
        # All workload commands of a `Discovery` have this one name.
        if command["name"] == "ask":
            return command["fields"].get("ask") in self._asks
        return command["name"] in ("find", "find_node", "lookup")

    def _is_due(self, record: Row) -> bool:
        unstarted = self._unstarted[record["peer"]]
        return bool(unstarted) and unstarted[0]["start"] <= _seconds(record)

    def _step(self, step: Row, inherited: Row | None) -> None:
        operations, name = self._by_operation[step["peer"]], step["operation"]
        # An expanding ring begins a further `find` for each radius.
        begins = self._input == "command" or step["name"] == "find"
        # The built-in Kademlia has one timer, and maintains its table in every handler.
        is_shared = self._input == "unreachable" or name.startswith("kad#")
        if inherited and begins and not name.endswith("#0"):
            operations[name] = inherited
        elif name in operations or (inherited and is_shared):
            self._by_record[step["cause"]] = operations.get(name)


def _seconds(record: Row) -> float:
    return int(record["t_ns"]) / 1e9
