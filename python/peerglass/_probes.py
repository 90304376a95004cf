"""Finds inputs of handlers that the model checker's states do not capture.

A state holds the attributes of `self`, with sets in no particular order. A handler that depends on
anything else can do things in a simulation that the search never tries.
"""

from __future__ import annotations

import random
from collections import deque
from collections.abc import Iterator, Mapping
from enum import Enum
from types import CodeType, FunctionType, ModuleType
from typing import Any

from peerglass._native import PeerglassError
from peerglass.protocol import Protocol


class _ReversedSet(set[Any]):
    """A set that iterates in the opposite order."""

    def __iter__(self) -> Iterator[Any]:
        yield from reversed(list(super().__iter__()))

    def __repr__(self) -> str:
        return repr(set(self))

    def pop(self) -> Any:
        for item in self:
            self.remove(item)
            return item
        return super().pop()


def reverse_sets(peer: Protocol) -> None:
    """Makes every set in the state of `peer` iterate in the opposite order."""
    _convert(vars(peer), set, _ReversedSet, set())


def restore_sets(peer: Protocol) -> None:
    """Undoes `reverse_sets`."""
    _convert(vars(peer), _ReversedSet, set, set())


def _convert(value: Any, old: type, new: type, seen: set[int]) -> Any:
    """Returns `value` with each container of type `old` in it replaced, in place if possible."""
    if type(value) is old:
        return new(value)
    if type(value) is tuple:
        return tuple(_convert(item, old, new, seen) for item in value)
    if isinstance(value, dict | list | deque) and id(value) not in seen:
        seen.add(id(value))
        items: Any = value
        for key in list(value) if isinstance(value, dict) else range(len(value)):
            if (converted := _convert(items[key], old, new, seen)) is not items[key]:
                items[key] = converted
    elif hasattr(value, "__dict__") and not callable(value) and not isinstance(value, Enum):
        _convert(vars(value), old, new, seen)
    return value


def shared_state(protocol: type[Protocol]) -> dict[str, str]:
    """Returns a snapshot of the variables outside `self` that the handlers of `protocol` name.

    These are class attributes, globals, closures and default arguments, also of the functions and
    classes that the handlers use in the protocol's own modules, and the RNG of `random`.
    """
    own = [of for of in protocol.__mro__ if of not in Protocol.__mro__]
    if any(vars(of).get("__slots__") for of in own):
        raise PeerglassError(
            f"cannot check {protocol.__name__}: the state of a peer is its `__dict__`, so remove "
            "`__slots__`"
        )
    modules = {of.__module__ for of in own}
    snapshot = {"random.getstate()": repr(random.getstate())}
    pending: list[Any] = [*own]
    for owner in pending:
        for name, value in _variables(owner).items():
            value = getattr(value, "__func__", value)  # of a static or class method
            if isinstance(value, type | FunctionType):
                if value.__module__ in modules and value not in pending:
                    pending.append(value)
            elif not isinstance(value, ModuleType):
                # The attributes of a library's objects, such as loggers, are its caches.
                is_own = type(value).__module__ in modules
                attributes = getattr(value, "__dict__", None) if is_own else None
                rng = value.getstate() if type(value) is random.Random else None
                snapshot[name] = repr((value, attributes, rng))
    return snapshot


def changed_since(snapshot: Mapping[str, str], protocol: type[Protocol]) -> list[str]:
    """Returns the names of the variables that differ from an earlier `shared_state`."""
    return [name for name, value in shared_state(protocol).items() if snapshot.get(name) != value]


def _variables(owner: type | FunctionType) -> dict[str, Any]:
    if isinstance(owner, type):
        attributes = {} if issubclass(owner, Enum) else vars(owner)
        return {
            f"{owner.__name__}.{name}": value
            for name, value in attributes.items()
            if not name.startswith("__") or isinstance(value, FunctionType)
        }
    code, module = owner.__code__, owner.__globals__
    variables = {name: module[name] for name in _names(code) if name in module}
    for name, cell in zip(code.co_freevars, owner.__closure__ or (), strict=True):
        try:
            variables[name] = cell.cell_contents
        except ValueError:  # not assigned yet
            continue
    variables[f"{owner.__name__}.__defaults__"] = (owner.__defaults__, owner.__kwdefaults__)
    return variables


def _names(code: CodeType) -> Iterator[str]:
    yield from code.co_names
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _names(constant)
