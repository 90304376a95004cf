"""Converts Python values to those of a scenario file, as their types in `peerglass.keys` direct.

Short forms are left for the engine to expand (crates/lab/src/scenario/short_forms.rs).
"""

from __future__ import annotations

import functools
import math
import operator
import tomllib
from collections.abc import Mapping, Sequence
from datetime import timedelta
from pathlib import Path
from types import UnionType
from typing import (
    Any,
    NotRequired,
    Required,
    SupportsFloat,
    Union,
    get_args,
    get_origin,
    is_typeddict,
)

from peerglass import _native
from peerglass._native import PeerglassError
from peerglass.units import as_text

KeyPath = tuple[str | int, ...]
"""The keys and indices that lead to a value."""


def in_file_form(value: Any, hint: Any = None, path: KeyPath = ()) -> Any:
    """Returns `value`, of the type `hint`, as text, numbers, lists and dicts without `None`.

    A value that does not fit its type is left for the engine to refuse.
    """
    form = form_of(hint)
    if isinstance(value, Mapping):
        return {
            key: in_file_form(inner, form.keys.get(key), (*path, key))
            for key, inner in value.items()
            if inner is not None
        }
    if isinstance(value, list | tuple | range) or (form.item and getattr(value, "ndim", 0)):
        return [in_file_form(it, form.item, (*path, index)) for index, it in enumerate(value)]
    is_time = isinstance(value, str | timedelta | SupportsFloat) and not isinstance(value, bool)
    try:
        return as_text(value) if form.is_duration and is_time else _scalar(value)
    except PeerglassError as why:
        raise PeerglassError(f"cannot use the scenario: `{written(path)}`: {why}") from None


def written(path: KeyPath) -> str:
    """Returns a path as Python code: `content[0]["size"]`."""
    inner = (f'["{part}"]' if isinstance(part, str) else f"[{part}]" for part in path[1:])
    return f"{path[0]}{''.join(inner)}"


class Form:
    """What the alternatives of a type allow."""

    def __init__(self, hint: Any) -> None:
        self.is_duration = False
        self.keys: dict[str, Any] = {}
        """The type of each key, if the value can be a table."""
        self.item: Any = None
        """The type of the items, if the value can be a list."""
        self._add(hint)

    def _add(self, hint: Any) -> None:
        origin, arguments = get_origin(hint), get_args(hint)
        if origin in (Union, UnionType, Required, NotRequired):
            for alternative in arguments:
                self._add(alternative)
        elif origin is Sequence:
            self.item = arguments[0]
        elif is_typeddict(hint):
            self.keys |= hint.__annotations__
        elif hint is timedelta:
            self.is_duration = True


form_of = functools.cache(Form)


def _scalar(value: Any) -> Any:
    if isinstance(value, Path):
        return str(value)
    if isinstance(value, timedelta):
        return as_text(value)
    if hasattr(value, "item") and getattr(value, "size", 1) == 1:  # a NumPy scalar
        value = value.item()
    if isinstance(value, float) and not math.isfinite(value):
        raise PeerglassError(f"{value} is not a finite number")
    if isinstance(value, str | int | float | None):
        return value
    if hasattr(value, "__index__") and not hasattr(value, "__len__"):  # a `Peer`
        return operator.index(value)
    hint = ": functions go into invariants=[…] or at_rest=[…]" if callable(value) else ""
    if isinstance(value, type):
        hint = ': a protocol class goes into protocol=…, or for a group into classes={"name": …}'
    raise PeerglassError(f"{value!r} is not a string, number, list or dict{hint}")


def keys_in(text: str) -> dict[str, Any]:
    """Parses a scenario file, and adds the key that the first line of a counterexample implies."""
    implied = {"seeded_ties": False} if _native.is_saved_case(text) else {}
    return implied | tomllib.loads(text)
