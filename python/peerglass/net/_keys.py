"""The keywords of `open` that are keys of a settings file, and the aliases for some of them."""

from __future__ import annotations

import json
import math
from collections.abc import Mapping
from datetime import timedelta
from os import PathLike, fspath
from typing import Any, Literal, TypedDict

from peerglass._native import PeerglassError
from peerglass.net._transport import Transport

_Table = Mapping[str, Any] | None
_ALIASES = {"bitchat": "ble", "betanet": "websocket"}
# Rounding these up only keeps something a little longer. It would change the rate of `per_secs`.
_ROUNDED_UP = ("life_secs", "forget_visitors_secs")


class _Keys(TypedDict, total=False):
    """For type checkers only: the native module validates them (docs/reference/transports.md)."""

    group: str | PathLike[str] | None
    flush_interval_secs: float | timedelta | None
    prefer: Literal["measured", "order"] | None
    life_secs: int | timedelta | None
    max_keys: int | None
    forget_visitors_secs: int | timedelta | None
    longest: int | None
    waiting: int | None
    room: int | None
    held: int | None
    websocket: _Table
    libp2p: _Table
    ble: _Table
    tor: _Table
    mix: _Table
    gateway: _Table
    credits: _Table
    retry: _Table


def _transport_names(listed: list[str | Transport]) -> list[str]:
    """Returns the names with aliases resolved. A custom transport keeps its name."""
    repeated = [alias for alias, name in _ALIASES.items() if name in listed]
    kept = (one for one in listed if one not in repeated)
    return [_ALIASES.get(one, one) if isinstance(one, str) else one.name for one in kept]


def _for_betanet(websocket: _Table, is_only_covert: bool) -> _Table:
    """Returns the table `websocket` as the transport `betanet` asks for it."""
    if not websocket or not any(map(websocket.get, ("covert", "access"))):
        raise PeerglassError(
            "the transport `betanet` is covert HTTPS, and has no plain fallback: pass "
            '`websocket={"access": line}` or `websocket={"listen": …, "covert": url}`, or use '
            "the name `websocket`"
        )
    return {"covert_only": is_only_covert, **websocket}


def _with_nat_traversal(libp2p: _Table, is_enabled: bool, has_file: bool) -> _Table:
    """Returns the table `libp2p` as `enable_nat_traversal` asks for it."""
    if not isinstance(is_enabled, bool):
        raise TypeError(f"`enable_nat_traversal` must be True or False, not {is_enabled!r}")
    if has_file and libp2p is None:
        raise PeerglassError(
            "`enable_nat_traversal` would replace the table `libp2p` of the settings file: set "
            "`libp2p.upnp` there instead"
        )
    table = {"upnp": is_enabled, **(libp2p or {})}
    if table["upnp"] != is_enabled or (table.get("relay") and not is_enabled):
        raise PeerglassError(
            f"`enable_nat_traversal={is_enabled}` contradicts `libp2p.upnp` or `libp2p.relay`: "
            "remove one of them"
        )
    return table


def _as_json(keys: Mapping[str, object]) -> str:
    return json.dumps(_in_seconds("", keys), ensure_ascii=False, default=_plain)


def _in_seconds(key: str, value: object) -> object:
    """Converts a `timedelta` only where the key names that unit."""
    if isinstance(value, Mapping):
        return {name: _in_seconds(str(name), inner) for name, inner in value.items()}
    if isinstance(value, timedelta) and key.endswith("_secs"):
        # Some keys take only integers.
        seconds = value.total_seconds()
        is_whole = not value.microseconds or (key in _ROUNDED_UP and seconds > 0)
        return math.ceil(seconds) if is_whole else seconds
    return value


def _plain(value: Any) -> object:
    """Converts what JSON lacks."""
    if isinstance(value, Mapping):
        return dict(value)
    if isinstance(value, PathLike):
        return fspath(value)
    if isinstance(value, set | frozenset):
        return sorted(value)
    raise TypeError(f"a setting cannot be a {type(value).__name__}: pass text, numbers or lists")
