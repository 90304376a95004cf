"""Checks that no argument of a `Scenario` is accepted and then ignored."""

from __future__ import annotations

import inspect
import operator
import warnings
from collections.abc import Iterable, Mapping
from typing import Any

from peerglass._native import PeerglassError

NOT_CHECKED = ("fault", "crash", "churn", "network", "nat", "expect", "watch")
"""Keys that only a simulation uses: the model checker chooses its own faults."""

NOT_SIMULATED = ("experiment", "compare", "sweep")
"""Keys that only an experiment uses."""


def refuse_for_own_protocol(keys: Mapping[str, Any], laws: Iterable[Any]) -> None:
    """Raises if a scenario about a `Protocol` class has a key or a law that would never be used."""
    if keys.get("workload"):
        raise PeerglassError(
            "`workload` is for built-in protocols: send commands to a Protocol class with "
            'asks=[pg.ask(peer, command, at="1 s"), …]'
        )
    if keys.get("protocol") not in (None, "python"):
        raise PeerglassError(
            f"both a class and protocol={keys['protocol']!r} are given: remove one of them"
        )
    lazy = (inspect.isgeneratorfunction, inspect.iscoroutinefunction, inspect.isasyncgenfunction)
    for law in laws:
        if any(test(law) for test in lazy):
            name = getattr(law, "__name__", law)
            raise PeerglassError(f"the law `{name}` would never run: remove `async` and `yield`")


def warn_of_unused(keys: Mapping[str, Any], unused: Iterable[str], why: str) -> None:
    """Warns the caller's caller of each of the `unused` keys that is set."""
    for key in unused:
        if keys.get(key):
            warnings.warn(f"`{key}` has no effect: {why}", stacklevel=3)


def peer_number(peer: Any) -> int:
    """Returns the number of a `Peer` or an integer, without rounding a fraction to one."""
    if hasattr(peer, "__index__"):
        return operator.index(peer)
    if float(peer) != int(peer):
        raise PeerglassError(f"{peer!r} is not a peer: pass an integer or a Peer")
    return int(peer)
