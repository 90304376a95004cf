"""Turns iterable arguments into lists, which can be read again, and in the same order."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator, MappingView
from typing import Any

_LISTED: tuple[type, ...] = (Iterator, set, frozenset, deque, MappingView)


def in_order(items: Iterable[Any]) -> list[Any]:
    """Returns `items` as a list. A set is sorted, because its own order differs between processes.

    >>> in_order({"b", "a"}), in_order(iter("ba"))
    (['a', 'b'], ['b', 'a'])
    """
    if not isinstance(items, set | frozenset):
        return list(items)
    listed = sorted(items, key=repr)
    try:
        return sorted(listed)
    except TypeError:
        return listed


def listed(value: Any) -> Any:
    """Returns an iterator, set, deque, array or view of a dict as a list, or else `value`."""
    is_array = isinstance(value, Iterable) and getattr(value, "ndim", 0)
    return in_order(value) if is_array or isinstance(value, _LISTED) else value


def listed_within(value: Any) -> Any:
    """Applies `listed` to `value` and to everything in its dicts, lists and tuples."""
    value = listed(value)
    if isinstance(value, dict):
        # A key of `classes` can be several peers.
        return {
            tuple(key) if isinstance(key, Iterator) else key: listed_within(inner)
            for key, inner in value.items()
        }
    return type(value)(map(listed_within, value)) if type(value) in (list, tuple) else value


def several(given: Any, one: Any) -> tuple[Any, ...]:
    """Returns `given` as a tuple, wrapping a single instance of `one`."""
    return (given,) if isinstance(given, one) else tuple(in_order(given))
