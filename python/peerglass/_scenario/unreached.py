"""Finds code in a protocol class that the engine never calls, or not as it was meant.

A protocol that handles no message violates no invariant, so it passes every check. The evidence
here is names, which prove nothing: these are warnings, whereas `slips` refuses what is certain.
"""

from __future__ import annotations

import difflib
import inspect
import re
from collections.abc import Iterator
from types import CodeType, FunctionType
from typing import Any

from peerglass.discovery import Discovery
from peerglass.kademlia import Kademlia
from peerglass.protocol import Protocol

_ALIASES = {
    "on_message": "message messages msg packet receive received recv deliver",
    "on_timer": "timer timers timeout tick wake wakeup alarm",
    "on_command": "command cmd ask request",
    "on_unreachable": "unreachable",
    "start": "start started startup init initialize initialise setup",
    "restart": "restart recover recovery",
}
"""What other frameworks call each handler, without a prefix such as `on_` or `handle_`."""

_PARAMETERS = {
    "sender": "sender src source frm from from_peer origin peer",
    "message": "message msg payload packet",
    "timer": "timer",
    "command": "command cmd",
    "peer": "peer",
    "cx": "cx ctx context",
}
"""The usual names of each parameter of a handler."""

_PREFIX = r"^(?:on|handle|process)_?"
# A class that looks its methods up with one of these may call any of them.
_REFLECTION = {"getattr", "__getattribute__", "methodcaller", "__dict__", "vars"}


def doubts(protocol: type[Protocol], decisions: list[str]) -> Iterator[str]:
    """Yields each suspected mistake with its remedy. A base class calls the `decisions`."""
    own = [of for of in protocol.__mro__ if of not in (Protocol, Discovery, object)]
    members = [item for of in own for item in vars(of).items()]
    methods = {name: it for name, it in reversed(members) if isinstance(it, FunctionType)}
    codes = [code for _, member in members for code in codes_of(member)]
    yield from _suspended(protocol, methods)
    missing: list[str] = []
    for handler in _ALIASES:
        if (method := getattr(protocol, handler)) is not getattr(Protocol, handler):
            yield from _swapped(handler, method)
        elif handler in methods:
            yield f"`{handler}` is hidden by that of pg.Protocol: list pg.Protocol as the last base"
        elif any(_defines(code, handler) for code in codes):
            yield f"`{handler}` is never called, because it is inside another method: unindent it"
        else:
            missing.append(handler)
    tables = [it for _, it in members if isinstance(it, dict | list | tuple)]
    listed = [it for of in tables for it in (of.values() if isinstance(of, dict) else of)]
    used = {name for code in codes for name in code.co_names}
    used |= {it.__name__ for it in listed if isinstance(it, FunctionType)}
    yield from _misnamed(methods, missing, used)
    yield from _misspelt(own, methods, decisions, used)
    if issubclass(protocol, Kademlia):
        yield from _unstarted(protocol)


def _suspended(protocol: type[Protocol], methods: dict[str, FunctionType]) -> Iterator[str]:
    """Methods whose call only creates a coroutine or a generator."""
    names = [*_ALIASES, *(("join", "announce", "find") if issubclass(protocol, Discovery) else ())]
    suspends = inspect.CO_COROUTINE | inspect.CO_GENERATOR | inspect.CO_ASYNC_GENERATOR
    for name in names:
        if name in methods and methods[name].__code__.co_flags & suspends:
            yield f"`{name}` never runs: remove its `async` and `yield`"


def _swapped(handler: str, method: Any) -> Iterator[str]:
    """A handler that names one of its arguments as another."""
    if not isinstance(method, FunctionType):
        return
    given, expected = _parameters(method), _parameters(getattr(Protocol, handler))
    for name, actual in zip(given, expected, strict=False):
        if not _is_named(name, actual) and any(_is_named(name, other) for other in expected):
            yield f"the parameter `{name}` of `{handler}` receives `{actual}`: {_write(handler)}"
            return


def _misnamed(
    methods: dict[str, FunctionType], missing: list[str], used: set[str]
) -> Iterator[str]:
    """Methods that nothing calls, and that look like a missing handler."""
    if used & _REFLECTION:
        return
    possible = [it for it in missing if it != "on_timer" or "wake_in" in used]
    for name, method in methods.items():
        if name in used or name in _ALIASES or name.startswith("__"):
            continue
        if (handler := _meant(name, _parameters(method), used)) in possible:
            yield f"`{name}` is never called, and there is no `{handler}`: {_write(handler)}"


def _misspelt(
    own: list[type], methods: dict[str, FunctionType], decisions: list[str], used: set[str]
) -> Iterator[str]:
    """Methods that nothing calls, and that almost override a decision or an inherited method."""
    depth = {name: at for at, of in reversed([*enumerate(own)]) for name in vars(of)}
    arity = {name: len(_parameters(method)) for name, method in methods.items()}
    called = [] if used & _REFLECTION else [it for it in methods if it in used]
    for name in sorted(methods.keys() - used - {*decisions, *dir(Protocol), *dir(Discovery)}):
        inherited = [it for it in called if depth[it] > depth[name]]
        alike = [it for it in (*decisions, *inherited) if arity.get(it) == arity[name]]
        for meant in difflib.get_close_matches(name, alike, 1, 0.8):
            yield f"`{name}` is never called: did you mean `{meant}`?"


def _unstarted(protocol: type[Kademlia]) -> Iterator[str]:
    """A `start` that neither calls that of its base class, nor creates the state in its place."""
    # A closure may be a decorator's.
    if not isinstance(protocol.start, FunctionType) or protocol.start.__closure__:
        return
    names = {name for code in codes_of(protocol.start) for name in code.co_names}
    may_delegate = any(callable(getattr(protocol, name, None)) for name in names)
    if not may_delegate and "buckets" not in names:
        yield "`start` does not create the state of its base class: call `super().start(cx)` first"


def _meant(name: str, parameters: list[str], used: set[str]) -> str:
    """Returns the handler that a method resembles by its name or its parameters, or ""."""
    stem, prefixes = re.subn(_PREFIX, "", name.strip("_").lower())
    takes_cx = any(_is_named(it, "cx") for it in parameters)
    if not prefixes and not takes_cx:
        return ""
    for handler, aliases in _ALIASES.items():
        if {stem, stem.partition("_")[0]} & set(aliases.split()) and (prefixes or "_" not in stem):
            return handler
    if any(_is_named(it, "message") for it in parameters) and len(parameters) == 3:
        return "on_message" if _is_named(parameters[0], "sender") else ""
    # One method for each type of message, as in `on_ping`.
    return "on_message" if prefixes and takes_cx and "send" in used else ""


def _write(handler: str) -> str:
    return f"write `def {handler}(self, {', '.join(_parameters(getattr(Protocol, handler)))})`"


def _parameters(method: FunctionType) -> list[str]:
    code = method.__code__
    return list(code.co_varnames[1 : code.co_argcount])


def _is_named(name: str, parameter: str) -> bool:
    return name.strip("_").lower() in _PARAMETERS[parameter].split()


def codes_of(member: Any) -> Iterator[CodeType]:
    """Yields the code of a class member, of what it wraps, and of the functions inside."""
    if isinstance(member, CodeType):
        yield member
        for constant in member.co_consts:
            yield from codes_of(constant)
    elif isinstance(member, FunctionType | staticmethod | classmethod):
        yield from codes_of(getattr(member, "__code__", None))
        yield from codes_of(getattr(member, "__wrapped__", None))


def _defines(code: CodeType, name: str) -> bool:
    """Returns whether a function has a local function of this name with a `self`."""
    inner = (it for it in code.co_consts if isinstance(it, CodeType) and it.co_name == name)
    return name in code.co_varnames and any(it.co_varnames[:1] == ("self",) for it in inner)
