"""Replaces functions for a while, also where a module has another reference to them."""

from __future__ import annotations

import ctypes
import gc
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from types import BuiltinFunctionType, FunctionType
from typing import Any, NamedTuple


def members(kind: type) -> dict[str, Any]:
    """Returns the dictionary of an immutable class. A subclass would break `pickle` and `is`."""
    return gc.get_referents(vars(kind))[0]


def type_modified(kind: type) -> None:
    """Drops the cached attributes of a class and its subclasses, after a write to its `members`."""
    ctypes.pythonapi.PyType_Modified(ctypes.py_object(kind))


class Patch(NamedTuple):
    owner: Any
    """A dictionary, or an object with the attribute."""
    name: str
    real: Any
    replacement: Any

    def swap(self, old: Any, new: Any) -> bool:
        """Sets `new` unless `old` has been replaced, such as by the user's mock."""
        if isinstance(self.owner, dict):
            if is_there := self.owner.get(self.name) is old:
                self.owner[self.name] = new
        elif is_there := getattr(self.owner, self.name, None) is old:
            setattr(self.owner, self.name, new)
        return is_there


@contextmanager
def patched(*lists: Iterable[Patch]) -> Iterator[None]:
    applied: list[Patch] = []
    try:
        applied += (it for some in lists for it in some if it.swap(it.real, it.replacement))
        yield
    finally:
        for patch in applied:
            patch.swap(patch.replacement, patch.real)


class Aliases:
    """Finds the references to some functions, such as that of `from time import time`."""

    def __init__(self, replacements: Mapping[Any, Any]) -> None:
        self._replacements = replacements

    def in_module(self, namespace: dict[str, Any]) -> Iterator[Patch]:
        """Yields those among a module's globals, and in the classes and functions it defines."""
        yield from self._among(namespace, namespace)
        module = namespace.get("__name__")
        # `isinstance` would wake the lazy proxies that some packages export.
        for value in list(namespace.values()):
            if type(value) is FunctionType and value.__globals__ is namespace:
                yield from self._in_function(value)
            elif issubclass(type(value), type) and vars(value).get("__module__") == module:
                yield from self._among(value, vars(value))
                for member in list(vars(value).values()):
                    if type(member) is FunctionType:
                        yield from self._in_function(member)

    def _in_function(self, function: FunctionType) -> Iterator[Patch]:
        """Yields those in defaults and closures, which hold a dataclass's `default_factory`."""
        if (defaults := function.__defaults__) and any(map(self._replacement, defaults)):
            replaced = tuple(self._replacement(it) or it for it in defaults)
            yield Patch(function, "__defaults__", defaults, replaced)
        yield from self._among(function.__kwdefaults__, function.__kwdefaults__ or {})
        for cell in function.__closure__ or ():
            with suppress(ValueError):  # The cell is empty.
                yield from self._among(cell, {"cell_contents": cell.cell_contents})

    def _among(self, owner: Any, values: Mapping[str, Any]) -> Iterator[Patch]:
        for name, value in list(values.items()):
            if replacement := self._replacement(value):
                yield Patch(owner, name, value, replacement)

    def _replacement(self, value: object) -> Any:
        is_function = type(value) is BuiltinFunctionType or type(value) is FunctionType
        return self._replacements.get(value) if is_function else None
