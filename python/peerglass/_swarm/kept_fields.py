"""The large fields of `Kademlia` and `Swarm`, which are built again only where they have changed.

Listing them takes as long as a handler. Subclasses may change the state in any way, so it is
compared with a copy. They may also pass a stand-in for `Show`, which then gets every call.
"""

from __future__ import annotations

from peerglass._native import Peer, as_text
from peerglass.show import Field, Show, _numbers


def show_table(show: Show, name: str, rows: dict[int, list[Peer]], capacity: int) -> None:
    """Shows each row in the order of its peers' numbers, or every message would change one."""
    if type(show) is Show:
        table = show._kept.get(name)
        if table is None or table.capacity is not capacity:
            table = show._kept[name] = _Table(name, capacity)
        if table.rows != rows:
            table.update(rows)
        if not show._fields or table.fields.keys().isdisjoint(show._fields):
            show._fields.update(table.fields)
            return
    for part, row in sorted(rows.items()):
        show.bucket(name, part, set(row), capacity=capacity)


class _Table:
    def __init__(self, name: str, capacity: int) -> None:
        self.name, self.capacity = name, capacity
        self.rows: dict[int, list[Peer]] = {}
        self.fields: dict[tuple[object, ...], Field] = {}

    def update(self, rows: dict[int, list[Peer]]) -> None:
        if rows.keys() != self.rows.keys():
            rows, self.rows, self.fields = dict(sorted(rows.items())), {}, {}
        for part, row in rows.items():
            if row != self.rows.get(part):
                text, contents = as_text(part), (sorted({*_numbers(row)}), self.capacity)
                self.fields[self.name, text] = "buckets", self.name, text, contents
                self.rows[part] = [*row]


def show_blocks(show: Show, name: str, have: set[int], count: int) -> None:
    """Shows `count` cells, with gaps for the blocks that are missing."""
    key, is_plain = (name, ""), type(show) is Show
    kept = show._kept.get(key) if is_plain else None
    if kept and kept[0] == (have, count) and key not in show._fields:
        show._fields[key] = kept[1]
        return
    show.cells(name, ["#" if block in have else None for block in range(count)])
    if is_plain:
        show._kept[key] = (set(have), count), show._fields[key]
