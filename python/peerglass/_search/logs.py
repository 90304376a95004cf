"""Recognises logging, whose variables and clock readings affect no handler and no invariant."""

from __future__ import annotations

import dis
import gc
import re
import sys
from collections import deque
from collections.abc import Collection, Iterable, Iterator
from types import CodeType, FunctionType, ModuleType
from typing import Any

from peerglass._scenario.unreached import codes_of
from peerglass._world.frames import is_users_module

_MAX_VALUES = 50_000
_REFLECTION = {"globals", "eval", "exec", "import_module", "__import__", "modules"}
"""Code with these names can read any variable."""
_ANY_ATTRIBUTE = {"getattr", "vars", "__dict__"}
_NAMING = {*dis.hasname, *dis.haslocal, *dis.hasfree}
_SIGNS = {"CALL": "()", "STORE_SUBSCR": "=", "COPY": "?", "POP_JUMP": "?", "JUMP_IF": "?"}
_PRINTS = r"(?!self \w+ \()(\w+ )*(print|debug|info|warning|error|exception|critical) \(\) "
_WRITES = r"(\w+ )*({}) (setdefault \(\) )*((append|extend|add|update) \(\)|=) "
"""These match the `_word`s of `log.info(x)`, and of `LOG[peer].append(x)` or `LOG[peer] = []`."""


def is_log(name: str, value: Any, handlers: list[FunctionType], invariants: Iterable[Any]) -> bool:
    """Returns whether `handlers` only change or print a variable, and no invariant reads it."""
    codes = [code for it in handlers for code in codes_of(it.__code__)]
    uses = sum(_name(it) == name for code in codes for it in dis.get_instructions(code))
    logged = sum(_name(it) == name for code in codes for it in logging_in(code, [name]))
    is_written = isinstance(value, list | deque | dict | set) and 0 < uses == logged
    return is_written and not _may_read(invariants, name, value)


def logging_in(code: CodeType, logs: Collection[str]) -> Iterator[dis.Instruction]:
    """Yields the instructions of the statements that print, or that change one of `logs`."""
    steps: Iterable[Any] = dis.get_instructions(code)
    placed = [it for it in steps if None not in it.positions]
    chains: dict[tuple[int, int], list[Any]] = {}
    for it in placed:  # The text of each step of `a[i].b(c)` begins at `a`.
        chains.setdefault(it.positions[::2], []).append(it)
    pattern = re.compile(f"{_PRINTS}|{_WRITES.format('|'.join(logs))}")
    for start, chain in chains.items():
        if pattern.fullmatch("".join(map(_word, chain))):
            end = max(it.positions[1::2] for it in chain)
            yield from (it for it in placed if start <= it.positions[::2] < end)


def _word(step: dis.Instruction) -> str:
    signs = (sign for start, sign in _SIGNS.items() if step.opname.startswith(start))
    return f"{word} " if (word := next(signs, _name(step))) else ""


def _name(step: dis.Instruction) -> str | None:
    return step.argval if step.opcode in _NAMING else None


def _may_read(invariants: Iterable[Any], name: str, target: object) -> bool:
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
