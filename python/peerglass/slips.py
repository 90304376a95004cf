"""Validates protocol classes: finds mistakes that would otherwise fail silently."""

from __future__ import annotations

import difflib
import inspect
from collections.abc import Iterator
from types import FunctionType
from typing import Any

from peerglass._native import Context, PeerglassError
from peerglass._scenario import unreached
from peerglass._warn import warn
from peerglass.bittorrent import BitTorrent
from peerglass.kademlia import Kademlia
from peerglass.protocol import Protocol, survivors

HANDLERS = [name for name, of in vars(Protocol).items() if isinstance(of, FunctionType)]
DECISIONS = ("evict", "next_to_ask", "next_block", "whom_to_serve")
ALIKE = 0.9
"""Minimum similarity for a typo: `on_comand` matches `on_command`, `on_timeout` no handler."""


def refuse(protocol: Any) -> None:
    """Raises `PeerglassError` with the fix if `protocol` is not a valid protocol class.

    A class that runs, but probably not as it was meant, gets a warning.
    """
    if isinstance(protocol, Protocol):
        name = type(protocol).__name__
        raise PeerglassError(
            f"each peer needs its own instance: pass the class {name}, not an object"
        )
    if not (isinstance(protocol, type) and issubclass(protocol, Protocol)):
        raise PeerglassError(f"{protocol!r} is not a protocol: write class …(pg.Protocol)")
    for why in _slips(protocol):
        raise PeerglassError(f"{protocol.__name__}: {why}")
    # The grader's stand-in for a class has none of its code.
    if not hasattr(protocol, "__peerglass_channel__"):
        for doubt in unreached.doubts(protocol, _decisions(protocol)):
            warn(f"{protocol.__name__}: {doubt}")


def _slips(protocol: type[Protocol]) -> Iterator[str]:
    own = [of for of in protocol.__mro__ if issubclass(of, Protocol) and of is not Protocol]
    for name, value in [item for of in own for item in vars(of).items()]:
        if isinstance(value, FunctionType):
            if name in HANDLERS and inspect.isgeneratorfunction(value):
                yield f"`{name}` has a `yield`, so it never runs: remove the `yield`"
            if name in HANDLERS and inspect.iscoroutinefunction(value):
                yield f"`{name}` is `async`, so it never runs: remove `async`"
            if meant := _meant(name, protocol):
                yield f"`{name}` is never called: did you mean `{meant}`?"
        elif isinstance(value, list | dict | set) and not value and not name.startswith("__"):
            yield (
                f"all peers would share `{name}`, a class attribute: write "
                f"self.{name} = {value!r} in `start`"
            )
    yield from _wrong_signatures(protocol)
    yield from _prefixed(protocol, own)
    # The grader's stand-in for a class has none of its code. The original is checked instead.
    if hasattr(protocol, "__peerglass_channel__"):
        return
    set_somewhere = {name for of in own for name in _names(of)}
    for name in survivors(protocol):
        if name not in set_somewhere:
            yield f"`{name}` is listed in `survives` but {_why_unset(name, set_somewhere, own)}"


def _why_unset(name: str, used: set[str], own: list[type[Protocol]]) -> str:
    for of in own if name.startswith("__") else ():
        if (mangled := f"_{of.__name__.lstrip('_')}{name}") in used:
            return f"Python renames a private attribute: list `{mangled}`"
    near = difflib.get_close_matches(name, used - {*dir(Context)}, 1, 0.7)
    return f"never assigned: did you mean `{near[0]}`?" if near else "never assigned"


def _wrong_signatures(protocol: type[Protocol]) -> Iterator[str]:
    """Handlers that the engine cannot call, or whose `cx` would get another argument."""
    for name in HANDLERS:
        handler = inspect.getattr_static(protocol, name)
        if not isinstance(handler, FunctionType):
            continue
        expected = list(inspect.signature(getattr(Protocol, name)).parameters)
        signature = inspect.signature(handler, follow_wrapped=False)
        try:
            bound = signature.bind(*expected).arguments
        except TypeError:
            bound = None
        if bound is None or bound.get("cx", "cx") != "cx":
            yield (
                f"`{name}` has the parameters ({', '.join(signature.parameters)}): "
                f"write `def {name}({', '.join(expected)})`"
            )


def _prefixed(protocol: type[Protocol], own: list[type[Protocol]]) -> Iterator[str]:
    """Methods such as `on_start` in the place of `start`, unless the class may call them itself."""
    methods = [item for of in own for item in vars(of).values() if isinstance(item, FunctionType)]
    used = {name for method in methods for name in method.__code__.co_names}
    for handler in HANDLERS:
        name = f"on_{handler}"
        is_missing = getattr(protocol, handler) is getattr(Protocol, handler)
        if is_missing and any(name in vars(of) for of in own) and not used & {name, "getattr"}:
            yield f"`{name}` is never called: did you mean `{handler}`?"


def _meant(name: str, protocol: type[Protocol]) -> str | None:
    """Returns the handler or decision of which `name` is a misspelling, if any."""
    called = [*HANDLERS, *_decisions(protocol)]
    if name in called:
        return None
    plain = {method.replace("_", ""): method for method in called}
    near = difflib.get_close_matches(name.replace("_", "").lower(), plain, 1, ALIKE)
    return plain[near[0]] if near else None


def _decisions(protocol: type[Protocol]) -> list[str]:
    if issubclass(protocol, BitTorrent):
        return [*DECISIONS, "unchoke"]
    return [*DECISIONS] if issubclass(protocol, Kademlia) else []


def _names(of: type) -> Iterator[str]:
    """Yields the names that a class defines or uses, including strings passed to `setattr`."""
    for name, value in vars(of).items():
        yield name
        if isinstance(value, FunctionType):
            yield from value.__code__.co_names
            yield from (text for text in value.__code__.co_consts if isinstance(text, str))
