"""The class that each peer runs, and its parameters."""

from __future__ import annotations

import copy
import difflib
import types
from collections.abc import Callable, Collection, Iterable, Mapping
from typing import Any

from peerglass import slips
from peerglass._native import PeerglassError
from peerglass._scenario.arguments import peer_number
from peerglass.bittorrent import BitTorrent
from peerglass.protocol import Protocol
from peerglass.swarm import Swarm


def by_peer(
    classes: Mapping[Any, type[Protocol]], members: Callable[[str], list[int] | None]
) -> dict[int, type[Protocol]]:
    """Resolves the keys of `classes` to peers. `members` returns the peers of a group."""
    chosen: dict[int, type[Protocol]] = {}
    everybody = len(members("all") or ()) if classes else 0
    for who, protocol in classes.items():
        for peer in _peers(who, members):
            if not 0 <= peer < everybody:
                raise PeerglassError(
                    f"`classes` names p{peer}, but the peers are p0 to p{everybody - 1}"
                )
            if chosen.setdefault(peer, protocol) is not protocol:
                raise PeerglassError(
                    f"`classes` gives p{peer} both {chosen[peer].__name__} and "
                    f"{protocol.__name__}: name each peer once"
                )
    return chosen


def _peers(who: Any, members: Callable[[str], list[int] | None]) -> list[int]:
    # A dotted key, as in but({"classes.3": …}), gives the number as text.
    if isinstance(who, str) and not who.isdecimal():
        if (peers := members(who)) is None:
            raise PeerglassError(
                f"`classes` names the unknown group `{who}`: define it, as in "
                f'group=[{{"name": "{who}", "count": 1}}]'
            )
        return peers
    is_several = isinstance(who, Iterable) and not isinstance(who, str)
    return [peer_number(peer) for peer in (who if is_several else [who])]


def configured(
    protocols: Collection[type[Protocol]], parameters: Mapping[str, Any]
) -> dict[type[Protocol], type[Protocol]]:
    """Returns for each class the one to run with these parameters.

    That is a subclass in which the parameters override the class attributes of the same names.
    They are thus no part of a peer's state, and the original is never changed.
    """
    _refuse_mixed_swarms(protocols)
    for name in parameters:
        if not any(_has(protocol, name) for protocol in protocols):
            raise _unknown(name, protocols)
    return {protocol: _subclass(protocol, parameters) for protocol in protocols}


def _refuse_mixed_swarms(protocols: Collection[type[Protocol]]) -> None:
    swarms = {issubclass(it, BitTorrent): it for it in protocols if issubclass(it, Swarm)}
    if len(swarms) > 1:
        raise PeerglassError(
            f"{swarms[False].__name__} and {swarms[True].__name__} cannot exchange blocks, because "
            "only the second is a pg.BitTorrent: derive both from it, or neither"
        )


def _has(protocol: type[Protocol], name: str) -> bool:
    if not hasattr(protocol, name) or name in dir(Protocol):
        return False
    field = getattr(protocol, "__dataclass_fields__", {}).get(name)
    if field is not None and "ClassVar" not in str(field.type):
        raise PeerglassError(
            f"the parameter `{name}` is a dataclass field of {protocol.__name__}, which "
            "`__init__` would overwrite: annotate it as a ClassVar"
        )
    return not isinstance(getattr(protocol, name), types.FunctionType | property)


def _unknown(name: str, protocols: Collection[type[Protocol]]) -> PeerglassError:
    known = [other for protocol in protocols for other in dir(protocol) if other != name]
    near = difflib.get_close_matches(name, known, 1, 0.8)
    hint = f"did you mean `{near[0]}`?" if near else f"give it a default, as in `{name} = 1`"
    first = next(iter(protocols)).__name__
    return PeerglassError(f"the parameter `{name}` is not a class attribute of {first}: {hint}")


def _subclass(protocol: type[Protocol], parameters: Mapping[str, Any]) -> type[Protocol]:
    own = {name: value for name, value in parameters.items() if _has(protocol, name)}
    if not own:
        return protocol
    # A function would become a method, and a handler may mutate a list.
    body = {
        name: staticmethod(value) if isinstance(value, types.FunctionType) else copy.deepcopy(value)
        for name, value in own.items()
    }
    return renamed(protocol, protocol.__name__, body)


def renamed(
    protocol: type[Protocol], name: str, body: Mapping[str, Any] | None = None
) -> type[Protocol]:
    """Returns a subclass with this name and these class attributes."""
    members = {**(body or {}), "__module__": protocol.__module__}
    return types.new_class(name, (protocol,), exec_body=lambda space: space.update(members))


def refuse(classes: Any, parameters: Any) -> None:
    """Raises `PeerglassError` if either argument of a scenario is not what its name says."""
    for name, given, example in (
        ("classes", classes, "{3: Traitor}"),
        ("parameters", parameters, '{"rounds": 2}'),
    ):
        if not isinstance(given, Mapping):
            raise PeerglassError(f"`{name}` is {given!r}: pass a dict, as in {example}")
    for protocol in classes.values():
        slips.refuse(protocol)
