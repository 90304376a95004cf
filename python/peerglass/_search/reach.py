"""Decides whether invariants may read a variable, through any module, helper or object."""

from __future__ import annotations

import gc
import sys
from collections.abc import Iterable
from types import FunctionType, ModuleType
from typing import Any

from peerglass._scenario.unreached import codes_of
from peerglass._world.frames import is_users_module

_MAX_VALUES = 50_000
_REFLECTION = {"globals", "eval", "exec", "import_module", "__import__", "modules"}
"""Code with these names can read any variable."""
_ANY_ATTRIBUTE = {"getattr", "vars", "__dict__"}


def may_read(invariants: Iterable[Any], name: str, target: object) -> bool:
    """Returns whether `invariants` lead to `target` or mention its `name`. In doubt, they do."""
    pending, seen, words = [*invariants], dict[int, Any](), set[str]()
    modules: list[ModuleType] = []
    while pending:
        for value in pending:
            if value is target or len(seen) > _MAX_VALUES:
                return True
            if id(value) not in seen:
                seen[id(value)] = value
                if not issubclass(type(value), ModuleType):
                    pending += _referents(value, words)
                elif is_users_module(vars(value).get("__name__")):
                    modules.append(value)
        # A module may be passed around, so any of the functions can name its attributes.
        takes_all = bool(words & _ANY_ATTRIBUTE)
        members = (pair for module in modules for pair in vars(module).items())
        named = (it for key, it in members if key[:2] != "__" and (takes_all or key in words))
        pending = [it for it in named if id(it) not in seen]
    return name in words or bool(words & _REFLECTION)


def _referents(value: Any, words: set[str]) -> list[Any]:
    """Returns the values to which `value` leads, and adds the names in its code to `words`."""
    if type(value) is not FunctionType:
        is_systems = issubclass(type(value), type) and not is_users_module(value.__module__)
        return [] if is_systems else gc.get_referents(value)
    found = [value.__closure__, value.__defaults__, value.__kwdefaults__, vars(value)]
    if is_users_module(value.__globals__.get("__name__")):
        words.update(own := [name for it in codes_of(value.__code__) for name in it.co_names])
        found += map(value.__globals__.get, own)
        # These are for the `import` statements inside the function.
        package = value.__globals__.get("__package__") or ""
        found += map(sys.modules.get, [*own, package, package.partition(".")[0]])
    return found
