"""Checks that no argument, mostly of a `Scenario`, is accepted and then ignored."""

from __future__ import annotations

import dis
import inspect
import itertools
import json
import math
import operator
import warnings
from collections.abc import Iterable, Mapping
from typing import Any, TypeVar

from peerglass import units
from peerglass._native import PeerglassError
from peerglass._scenario.file_form import in_file_form
from peerglass._warn import warn

T = TypeVar("T")

NOT_CHECKED = ("fault", "crash", "churn", "network", "nat", "expect", "watch")
"""Keys that only a simulation uses: the model checker chooses its own faults."""

NOT_SIMULATED = ("experiment", "compare", "sweep")
"""Keys that only an experiment uses."""


def refuse_instance(protocol: object) -> None:
    """Raises if the key `protocol` has an instance of a protocol class."""
    if hasattr(protocol, "on_message"):
        name = type(protocol).__name__
        raise PeerglassError(f"`protocol` is an instance: pass `{name}` without the parentheses")


def refuse_for_own_protocol(keys: Mapping[str, Any], invariants: Iterable[Any]) -> None:
    """Raises if a scenario about a `Protocol` class would never use a key or an invariant."""
    if keys.get("workload"):
        raise PeerglassError(
            "`workload` is for built-in protocols and Discovery classes: send commands to a "
            'Protocol class with asks=[pg.ask(peer, command, at="1 s"), …]'
        )
    if keys.get("protocol") not in (None, "python"):
        raise PeerglassError(
            f"both a class and protocol={keys['protocol']!r} are given: remove one of them"
        )
    for key in ("fifo", "permanent_crashes"):
        if key in keys:
            raise PeerglassError(f'`{key}` is a key of `model`: pass model={{"{key}": True}}')
    check_invariants(invariants)


def refuse_for_file_sharing(protocol: type, keys: Mapping[str, Any], *, unheard: bool) -> None:
    """Raises if a scenario about a `Kademlia` class has a key that would never be used.

    `unheard` is whether it has asks, and no handler of its own for them.
    """
    if unheard:
        raise PeerglassError(
            f"{protocol.__name__} takes no `asks` unless it overrides `on_command`: pass `lookup`, "
            "`content` or `workload`, or call start() and sim.peers[0].put(key, value)"
        )
    if (keys.get("kademlia") or {}).get("disjoint_paths") not in (None, 1):
        raise PeerglassError(
            f"{protocol.__name__} has no `disjoint_paths`: remove the key, or the class"
        )


def refuse_ask_workloads(workloads: Iterable[Any]) -> None:
    """Raises if a workload has the kind that stands for `asks`: it would have no command."""
    if any(isinstance(it, Mapping) and it.get("kind") == "ask" for it in workloads):
        raise PeerglassError("`workload` has no kind `ask`: pass asks=[pg.ask(peer, command), …]")


def refuse_other_asks(asks: Iterable[Any]) -> None:
    """Raises if one of `asks` was not made by `pg.ask`."""
    for ask in asks:
        if not hasattr(ask, "at"):
            raise PeerglassError(f"`asks` holds {ask!r}: write pg.ask(peer, command)")


def check_invariants(invariants: Iterable[Any]) -> None:
    """Refuses the invariants that would never run, and warns of those that would never fail."""
    for invariant in invariants:
        if not callable(invariant):
            raise PeerglassError(f"the invariant {invariant!r} is no function: pass the function")
        refuse_lazy_invariants([invariant])
        _warn_if_never_false(invariant)


def refuse_lazy_invariants(invariants: Iterable[Any]) -> None:
    """Raises if calling one of the invariants would not run its body."""
    lazy = (inspect.isgeneratorfunction, inspect.iscoroutinefunction, inspect.isasyncgenfunction)
    for invariant in invariants:
        if any(test(invariant) for test in lazy):
            name = getattr(invariant, "__name__", invariant)
            raise PeerglassError(
                f"the invariant `{name}` would never run: remove `async` and `yield`"
            )


def _warn_if_never_false(invariant: Any) -> None:
    """Warns of `if ok: return True` without a `return False`, because `None` counts as holding."""
    constants = invariant.__code__.co_consts if inspect.isfunction(invariant) else ()
    if not any(it is True for it in constants):
        return
    results = set[str]()
    for before, it in itertools.pairwise(dis.get_instructions(invariant)):
        # A call whose result is dropped may assert.
        if it.opname == "RAISE_VARARGS" or (it.opname == "POP_TOP" and "CALL" in before.opname):
            return
        if it.opname == "RETURN_CONST":
            results.add(it.argrepr)
        elif it.opname == "RETURN_VALUE":
            is_constant = before.opname == "LOAD_CONST" and not it.is_jump_target
            results.add(before.argrepr if is_constant else "")
    if results == {"True", "None"}:
        warn(
            f"the invariant `{invariant.__name__}` returns True or None, and both count as "
            "holding: add `return False`, or use `assert`"
        )


def warn_of_unused(
    keys: Mapping[str, Any], unused: Iterable[str], why: str, stacklevel: int = 3
) -> None:
    """Warns the caller's caller of each of the `unused` keys that is set."""
    for key in unused:
        if keys.get(key):
            warnings.warn(f"`{key}` has no effect: {why}", stacklevel=stacklevel)


def assumptions(**given: object) -> dict[str, bool]:
    """Returns the assumptions of a search that are set, which must be booleans."""
    for name, value in given.items():
        if not isinstance(value, bool | None):
            raise PeerglassError(f"`{name}` is {value!r}: pass True or False")
    return {name: value for name, value in given.items() if isinstance(value, bool)}


def renamed(name: str, value: T | None, old_name: str, old_value: T, default: object = None) -> T:
    """Returns an argument that also has an older name, whose default is `default`."""
    if value is None:
        return old_value
    if old_value != default:
        raise PeerglassError(f"`{old_name}` is the older name of `{name}`: pass only `{name}`")
    return value


def peer_number(peer: Any) -> int:
    """Returns the number of a `Peer` or an integer, without rounding a fraction to one."""
    if hasattr(peer, "__index__"):
        return operator.index(peer)
    try:
        is_whole = float(peer) == int(peer)
    except (TypeError, ValueError):
        is_whole = False
    if not is_whole:
        raise PeerglassError(
            f"{peer!r} is not a peer: pass an integer or a Peer, or for a node of `graph`, "
            "scenario.peer(node)"
        )
    return int(peer)


def to_json(keys: Mapping[str, Any], table: Any = None) -> str:
    """Returns the keys of a scenario, or of one of its tables, as the engine takes them.

    `table` is their type in `peerglass.keys`, without which durations must be text.
    """
    return json.dumps(in_file_form(keys, table))


def time_limit(seconds: units.Duration | None, name: str = "seconds") -> float:
    """Returns an argument that must be a time above 0 as a number."""
    limit = math.inf if seconds is None else units.seconds(seconds)
    if limit <= 0:
        raise PeerglassError(f"`{name}` is {seconds!r}: pass a time above 0")
    return limit
