"""Notices monkey-patches of the package's code, and can set them aside for a while.

It follows the names that functions use, through the package and one step into the standard library.
"""

from __future__ import annotations

import builtins
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from operator import delitem, setitem
from types import CodeType, FunctionType, MethodType, ModuleType
from typing import Any

from peerglass._records.modules import is_standard

_ABSENT = object()

_CACHES = {"__slotnames__", "__annotations__", "__annotations_cache__", "__annotate_func__"}
"""The attributes that Python adds to a class when it is copied or inspected."""


class Originals:
    """All that `roots` and the functions of `module` can call, as it is now."""

    def __init__(self, roots: Iterable[object], module: ModuleType) -> None:
        self._globals: dict[tuple[int, str], tuple[dict[str, Any], object]] = {}
        self._classes: dict[type, dict[str, object]] = {}
        self._attributes: list[tuple[object, str, object]] = []
        self._has_earlier_patch = False
        names = {name for name, it in vars(module).items() if isinstance(it, FunctionType)}
        pending, seen = [*roots, *self._look_up(vars(module), names)], set[int]()
        while pending:
            if id(value := pending.pop()) not in seen:
                seen.add(id(value))
                pending += self._visit(value)

    def are_intact(self) -> bool:
        """Returns whether nothing has been added, replaced or deleted."""
        return not self._has_earlier_patch and not any(self._patches())

    @contextmanager
    def restored(self) -> Iterator[None]:
        """Undoes all patches, and applies them again afterwards."""
        with ExitStack() as stack:
            for owner, name, original, patch in [*self._patches()]:
                _bind(owner, name, original)
                stack.callback(_bind, owner, name, patch)
            yield

    def _patches(self) -> Iterator[tuple[object, str, object, object]]:
        """Yields the owner, name, original value and present value of all that has changed."""
        for (_, name), (space, old) in self._globals.items():
            if (new := space.get(name, _ABSENT)) is not old:
                yield space, name, old, new
        for cls, members in self._classes.items():
            for name in {*members, *vars(cls)} - _CACHES:
                if (new := vars(cls).get(name, _ABSENT)) is not (old := members.get(name, _ABSENT)):
                    yield cls, name, old, new
        for owner, name, old in self._attributes:
            if (new := getattr(owner, name)) is not old:
                yield owner, name, old, new

    def _visit(self, value: Any) -> list[object]:
        """Notes the state of `value`, and returns what it refers to."""
        match value:
            case type():
                members = self._classes[value] = dict(vars(value))
                if _package(value.__module__) != "peerglass":
                    self._has_earlier_patch |= any(map(_is_foreign, [value, *members.values()]))
                    return [*value.__bases__]
                self._hold(value, "__name__", "__bases__")
                return [*value.__bases__, *members.values()]
            case FunctionType():
                self._hold(value, "__code__", "__defaults__", "__kwdefaults__")
                is_ours = _package(value.__globals__.get("__name__")) == "peerglass"
                return self._used_by(value) if is_ours else []
            case property():
                return [value.fget, value.fset]
            case tuple():
                return [*value]
            case _:
                return [getattr(value, "__wrapped__", None)]

    def _hold(self, owner: object, *names: str) -> None:
        self._attributes += [(owner, name, getattr(owner, name)) for name in names]

    def _used_by(self, function: FunctionType) -> list[object]:
        names = _names(function.__code__)
        used = self._look_up(function.__globals__, names)
        for module in [builtins, *(it for it in used if isinstance(it, ModuleType))]:
            used += self._look_up(vars(module), names)
        self._has_earlier_patch |= any(map(_is_foreign, used))
        return [*used, *(cell.cell_contents for cell in function.__closure__ or ())]

    def _look_up(self, space: dict[str, Any], names: set[str]) -> list[object]:
        # A new global would hide a built-in function.
        for name in (space.keys() & names) | (vars(builtins).keys() & names):
            self._globals[id(space), name] = space, space.get(name, _ABSENT)
        return [space[name] for name in space.keys() & names]


def _names(code: CodeType) -> set[str]:
    inner = (_names(it) for it in code.co_consts if isinstance(it, CodeType))
    return set(code.co_names).union(*inner)


def _package(module: object) -> str:
    return str(module).partition(".")[0]


def _is_foreign(value: object) -> bool:
    """Returns whether calling `value` may run code from outside Python and this package."""
    match value:
        case MethodType() | classmethod() | staticmethod():
            return _is_foreign(value.__func__)
        case partial():
            return True
        case FunctionType():
            package = _package(value.__globals__.get("__name__"))
        case _:
            package = _package((value if isinstance(value, type) else type(value)).__module__)
    # A mock is in the standard library, but its behaviour is not.
    is_trusted = package == "peerglass" or (is_standard(package) and package != "unittest")
    return callable(value) and not is_trusted


def _bind(owner: Any, name: str, value: object) -> None:
    assign, delete = (setitem, delitem) if isinstance(owner, dict) else (setattr, delattr)
    if value is _ABSENT:
        delete(owner, name)
    else:
        assign(owner, name, value)
