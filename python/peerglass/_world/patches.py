"""Replaces functions for a while, also where a module has another reference to them."""

from __future__ import annotations

import ctypes
import functools
import gc
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from datetime import date, datetime
from types import BuiltinFunctionType, FunctionType, MethodType
from typing import Any, NamedTuple, cast

DATES = (date, datetime)
"""These classes are immutable, and subclasses in their place would break `pickle` and `is`."""


class Watcher:
    """Wraps a function without changing what it does, so that a patch may take its place."""

    watched: Any

    def __repr__(self) -> str:
        return repr(self.watched)

    def __eq__(self, other: object) -> bool:
        return self.watched == unwatched(other)

    def __hash__(self) -> int:
        return hash(self.watched)


def unwatched(value: Any) -> Any:
    # `isinstance` would wake the lazy proxies that some packages export.
    return value.watched if issubclass(type(value), Watcher) else value


class Patch(NamedTuple):
    owner: Any
    """A dictionary, or an object with the attribute."""
    name: str
    real: Any
    replacement: Any

    def current(self) -> Any:
        table = vars(self.owner) if isinstance(self.owner, type) else self.owner
        return (
            table.get(self.name) if isinstance(table, Mapping) else getattr(table, self.name, None)
        )

    def set(self, new: Any) -> None:
        owner, name = self.owner, self.name
        if isinstance(owner, dict):
            owner[name] = new
        elif type(owner) is functools.partial:  # Its attributes are read-only.
            cast(Any, owner).__setstate__((new, *owner.__reduce__()[2][1:]))
        elif any(owner is it for it in DATES):
            gc.get_referents(vars(owner))[0][name] = new
            # Python caches the attributes of a class and its subclasses.
            ctypes.pythonapi.PyType_Modified(ctypes.py_object(owner))
        else:
            setattr(owner, name, new)


@contextmanager
def patched(*lists: Iterable[Patch]) -> Iterator[None]:
    """Applies the patches, and leaves alone what has been replaced, such as by the user's mock."""
    applied: list[tuple[Patch, Any]] = []
    try:
        for patch in (it for some in lists for it in some):
            if unwatched(before := patch.current()) is unwatched(patch.real):
                applied.append((patch, before))
                patch.set(patch.replacement)
        yield
    finally:
        for patch, before in reversed(applied):
            if patch.current() is patch.replacement:
                patch.set(before)


class Aliases:
    """Finds the references to some functions, such as that of `from time import time`."""

    def __init__(self, replacements: Mapping[Any, Any]) -> None:
        self._replacements = replacements

    def in_module(self, namespace: dict[str, Any]) -> Iterator[Patch]:
        """Yields those among a module's globals, and in the classes and functions it defines."""
        yield from self.among(namespace, namespace)
        module = namespace.get("__name__")
        for value in list(namespace.values()):
            is_function = type(value) is FunctionType and value.__globals__ is namespace
            is_class = issubclass(type(value), type) and vars(value).get("__module__") == module
            if is_function or is_class:
                yield from self.in_definition(value)

    def in_definition(self, definition: type | FunctionType) -> Iterator[Patch]:
        """Yields those in a function, or in a class and its methods."""
        members = dict(vars(definition)) if isinstance(definition, type) else {}
        yield from self.among(definition, members)
        for it in (definition, *members.values()):
            if type(it) is FunctionType:
                yield from self._in_function(it)

    def _in_function(self, function: FunctionType) -> Iterator[Patch]:
        """Yields those in defaults and closures, which hold a dataclass's `default_factory`."""
        if (defaults := function.__defaults__) and any(map(self._replacement, defaults)):
            replaced = tuple(self._replacement(it) or it for it in defaults)
            yield Patch(function, "__defaults__", defaults, replaced)
        yield from self.among(function.__kwdefaults__, function.__kwdefaults__ or {})
        for cell in function.__closure__ or ():
            with suppress(ValueError):  # The cell is empty.
                yield from self.among(cell, {"cell_contents": cell.cell_contents})

    def among(self, owner: Any, values: Mapping[str, Any]) -> Iterator[Patch]:
        for name, value in list(values.items()):
            if replacement := self._replacement(value):
                yield Patch(owner, name, value, replacement)
            elif type(value) is functools.partial:
                yield from self.among(value, {"func": value.func})

    def _replacement(self, value: object) -> Any:
        value = unwatched(value.__func__ if type(value) is staticmethod else value)
        is_function = any(
            type(value) is it for it in (BuiltinFunctionType, FunctionType, MethodType)
        )
        return self._replacements.get(value) if is_function else None
