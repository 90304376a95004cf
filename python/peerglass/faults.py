"""Fault injection. Each function returns a `[[fault]]` table (docs/reference/scenarios.md).

A fault lasts from the time `at` to the time `until`, by default from the start to the end of the
run. Peers are given as numbers, as a list, as the name of a group, or as a selector:

>>> crash(1, 2, at=20) == crash([1, 2], at=20)
True
>>> crash({"fraction": 0.2, "of": "servers"}, at=20)["who"]
{'fraction': 0.2, 'of': 'servers'}

| option | for | meaning |
|---|---|---|
| `every`, `times` | all but attacks | repeats the fault; `until` is the end of the first one |
| `within` | peers, attacks | spreads the peers' start times over this period |
| `senders`, `receivers` | links | limits the fault to the messages from and to these peers |
"""

from __future__ import annotations

import json
import warnings
from collections.abc import Iterable, Mapping
from typing import Any, TypedDict, Unpack, cast

from peerglass import _native
from peerglass._guesses import explains_keywords
from peerglass._native import PeerglassError
from peerglass._scenario.arguments import peer_number
from peerglass._scenario.file_form import in_file_form
from peerglass._scenario.iterables import in_order, listed_within
from peerglass._scenario.protocol_keys import Integer, Number
from peerglass.keys import Behaviour, DiskState, Fault, FaultDict, Lie, Scope
from peerglass.units import Duration, as_text

Peers = Integer | Iterable[Integer] | Scope


class _Repeated(TypedDict, total=False):
    every: Duration
    times: Integer


class _OnPeers(_Repeated, total=False):
    within: Duration


class _OnLinks(_Repeated, total=False):
    senders: Peers
    receivers: Peers


class _Misbehaviour(TypedDict, total=False):
    lie: Lie
    share: Number
    extra: Duration


class _Byzantine(_OnPeers, _Misbehaviour):
    pass


class _Attack(_Misbehaviour, total=False):
    behaviour: Behaviour
    bits: Integer
    within: Duration


# Peers.


@explains_keywords
def crash(
    *peers: Peers,
    at: Duration = 0,
    back: Duration | None = None,
    keep_state: bool = True,
    **options: Unpack[_OnPeers],
) -> FaultDict:
    """Crashes `peers`, and restarts them at `back` if it is given.

    With `keep_state=False`, they have lost their disks when they restart.
    """
    return _fault("crash", at, back, who=_scope(*peers), **_state(keep_state), **options)


@explains_keywords
def restart(
    *peers: Peers, at: Duration = 0, keep_state: bool = True, **options: Unpack[_OnPeers]
) -> FaultDict:
    """Restarts those of `peers` that are down at the time `at`."""
    return _fault("restart", at, None, who=_scope(*peers), **_state(keep_state), **options)


@explains_keywords
def freeze(
    *peers: Peers, at: Duration = 0, until: Duration, **options: Unpack[_OnPeers]
) -> FaultDict:
    """Pauses `peers`. Their incoming messages and due timers wait."""
    return _fault("freeze", at, until, who=_scope(*peers), **options)


@explains_keywords
def slow(
    *peers: Peers,
    each: Duration,
    at: Duration = 0,
    until: Duration | None = None,
    **options: Unpack[_OnPeers],
) -> FaultDict:
    """Makes `peers` take the time `each` for every message, timer and command."""
    return _fault("slow", at, until, who=_scope(*peers), each=each, **options)


@explains_keywords
def clock(
    *peers: Peers,
    skew: Duration | None = None,
    drift_ppm: Number | None = None,
    at: Duration = 0,
    until: Duration | None = None,
    **options: Unpack[_OnPeers],
) -> FaultDict:
    """Makes the clocks of `peers` jump by `skew`, and run fast by `drift_ppm` parts per million."""
    return _fault("clock", at, until, who=_scope(*peers), skew=skew, drift_ppm=drift_ppm, **options)


@explains_keywords
def throttle(
    *peers: Peers,
    up: str | None = None,
    down: str | None = None,
    at: Duration = 0,
    until: Duration | None = None,
    **options: Unpack[_OnPeers],
) -> FaultDict:
    """Replaces the capacity of the access links of `peers`: `up="1 Mbit/s"`."""
    return _fault("throttle", at, until, who=_scope(*peers), up=up, down=down, **options)


@explains_keywords
def disk(
    *peers: Peers,
    state: DiskState,
    at: Duration = 0,
    until: Duration | None = None,
    **options: Unpack[_OnPeers],
) -> FaultDict:
    """Makes the disks of `peers` `"full"`, `"broken"` or `"corrupt"`."""
    return _fault("disk", at, until, who=_scope(*peers), state=state, **options)


@explains_keywords
def byzantine(
    *peers: Peers,
    behaviour: Behaviour,
    at: Duration = 0,
    until: Duration | None = None,
    **options: Unpack[_Byzantine],
) -> FaultDict:
    """Makes `peers` deviate from the protocol. Some behaviours take `lie`, `share` or `extra`."""
    return _fault("byzantine", at, until, who=_scope(*peers), behaviour=behaviour, **options)


# Links.


@explains_keywords
def loss(
    share: Number, at: Duration = 0, until: Duration | None = None, **options: Unpack[_OnLinks]
) -> FaultDict:
    """Drops each message with the probability `share`."""
    return _on_links("loss", at, until, share=share, **options)


@explains_keywords
def copies(
    share: Number, at: Duration = 0, until: Duration | None = None, **options: Unpack[_OnLinks]
) -> FaultDict:
    """Duplicates each message with the probability `share`."""
    return _on_links("duplicate", at, until, share=share, **options)


@explains_keywords
def corrupt(
    share: Number, at: Duration = 0, until: Duration | None = None, **options: Unpack[_OnLinks]
) -> FaultDict:
    """Flips bits in each message with the probability `share`."""
    return _on_links("corrupt", at, until, share=share, **options)


@explains_keywords
def delay(
    extra: Duration, at: Duration = 0, until: Duration | None = None, **options: Unpack[_OnLinks]
) -> FaultDict:
    """Adds `extra` to the latency of each message."""
    return _on_links("delay", at, until, extra=as_text(extra), **options)


@explains_keywords
def partition(
    *sides: Peers | Iterable[Peers],
    at: Duration = 0,
    until: Duration | None = None,
    one_way: bool = False,
    bridge: Peers | None = None,
    **options: Unpack[_Repeated],
) -> FaultDict:
    """Partitions the network between `sides`. A single side is cut off from all other peers.

    `one_way` cuts only from the first side to the second. The peers of `bridge` reach all sides.
    """
    given: list[Any] = [in_order(side) if _is_list(side) else side for side in cast("Any", sides)]
    if len(given) == 1 and _is_list(given[0]) and all(isinstance(it, Iterable) for it in given[0]):
        given = given[0]  # a list of sides
    more = {"one_way": one_way or None, "bridge": None if bridge is None else _scope(bridge)}
    return _fault("partition", at, until, sides=[*map(_scope, given)], **more, **options)


# Attacks on file sharing.


@explains_keywords
def sybil(
    count: Integer,
    *,
    target: str | None = None,
    at: Duration = 0,
    until: Duration | None = None,
    **options: Unpack[_Attack],
) -> FaultDict:
    """Adds `count` attackers whose ids share `bits` leading bits with a random key or `target`.

    `target` has 64 hexadecimal digits. `behaviour` and its options are as in `byzantine`.
    """
    return _fault("sybil", at, until, count=count, target=target, **options)


@explains_keywords
def eclipse(
    count: Integer,
    *,
    content: str,
    at: Duration = 0,
    until: Duration | None = None,
    **options: Unpack[_Attack],
) -> FaultDict:
    """Adds `count` attackers as `sybil` does, around the key of the content with this name."""
    return _fault("eclipse", at, until, count=count, content=content, **options)


def as_table(fault: Mapping[str, Any]) -> dict[str, Any]:
    """Returns a fault in the form of scenario files, with a duration instead of an end time."""
    if not hasattr(fault, "keys"):
        raise TypeError(
            f"{fault!r} is not a fault such as pg.crash(1): "
            "if it holds several, put * before it to pass them one by one"
        )
    table = in_file_form(listed_within({**fault}), Fault, (fault.get("kind", "fault"),))
    expanded = json.loads(_native.expand_fault(json.dumps(table)))
    # A float may change in its last digit on the way through JSON.
    return {key: table.get(key, value) for key, value in expanded.items()}


def _warn_of_void_partitions(faults: Iterable[Any], peers: object) -> None:
    """Warns of each partition whose only side holds all peers."""
    for fault in faults:
        match fault:
            case {"kind": "partition", "sides": [{"peers": list(side)} | list(side)]} if len(
                set(side)
            ) == peers and set(side) == set(range(len(set(side)))):
                text = "the partition has all peers on one side, so it cuts nothing: leave some out"
                warnings.warn(text, stacklevel=4)


def _fault(kind: str, at: Duration, until: Duration | None, **keys: Any) -> FaultDict:
    table = {"kind": kind, "at": at, **keys, "until": until}
    return cast("FaultDict", {key: value for key, value in table.items() if value is not None})


def _on_links(kind: str, at: Duration, until: Duration | None, **keys: Any) -> FaultDict:
    for argument, key in (("senders", "from"), ("receivers", "to")):
        if (peers := keys.pop(argument, None)) is not None:
            keys[key] = _scope(peers)
    return _fault(kind, at, until, **keys)


def _state(keep_state: bool) -> dict[str, Any]:
    return {} if keep_state is True else {"keep_state": keep_state}


def _scope(*given: Any) -> Scope:
    """Returns the scope of one group or selector, or of any peers and lists of peers."""
    if len(given) == 1 and _is_scope(given[0]):
        return listed_within(given[0])
    peers = [peer for it in given for peer in (it if _is_list(it) else [it])]
    for scope in filter(_is_scope, peers):
        raise PeerglassError(
            f"{scope!r} is not a peer: pass peers, or else one group or selector for each fault"
        )
    return {"peers": [*map(peer_number, peers)]}


def _is_scope(given: object) -> bool:
    if isinstance(given, Mapping):
        return any(isinstance(key, str) for key in given)
    # "3" is a peer, and "p3" is a mistake that `peer_number` explains.
    return isinstance(given, str) and not given.strip().removeprefix("p").isdecimal()


def _is_list(given: object) -> bool:
    # A NumPy array without dimensions has `__iter__` too.
    is_iterable = isinstance(given, Iterable) and getattr(given, "ndim", 1) > 0
    return is_iterable and not isinstance(given, str) and not _is_scope(given)
