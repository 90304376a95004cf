"""Finds invariants that are no plain functions of the world, or that cannot fail.

An invariant with a *memory* changes a variable that it also reads, as in "the term never falls".
A search calls it on states of different runs, and once for each, which accuses correct protocols
and misses bugs. One that only counts or collects has no memory in this sense.
"""

from __future__ import annotations

import ast
import dis
import functools
import inspect
import itertools
import sys
import textwrap
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from types import CodeType, FunctionType, MethodType, ModuleType, SimpleNamespace
from typing import Any

from peerglass import _probes
from peerglass._native import PeerglassError

_WRITERS = {"add", "append", "appendleft", "extend", "update", "write"}
_LOADS = ("LOAD_GLOBAL", "LOAD_DEREF", "LOAD_FAST", "LOAD_NAME")
_MAX_PLACES = 10_000

Place = tuple[Callable[[], list[Any]], Callable[[list[Any]], object]]
"""Reads the contents of a variable or a container, and puts them back."""


class Memory:
    """A snapshot of all that some invariants read besides the world."""

    def __init__(self, laws: Iterable[Any]) -> None:
        self._places = [(law, read, write, read()) for law in laws for read, write in _places(law)]
        self._changed: set[str] = set()

    def changed(self) -> list[str]:
        """Returns the names of the invariants whose variables any call has seen changed."""
        places = self._places
        self._changed |= {name_of(law) for law, read, _, old in places if not _is_same(read(), old)}
        return sorted(self._changed)

    def restore(self) -> None:
        for _, read, write, old in self._places:
            if not _is_same(read(), old):
                write(old)


def name_of(law: Any) -> str:
    """Returns the name by which reports call an invariant."""
    return str(getattr(law, "__name__", None) or type(law).__name__)


def _is_same(new: list[Any], old: list[Any]) -> bool:
    return len(new) == len(old) and all(
        a is b or (type(a) in (int, float, str) and type(a) is type(b) and a == b)
        for a, b in zip(new, old, strict=True)
    )


def _places(law: Any) -> Iterator[Place]:
    values: list[Any] = [law]
    for function in _functions(law):
        code, cells = function.__code__, function.__closure__ or ()
        variables = [
            *(_item(function.__globals__, it) for it in _probes.names(code) if _reads(code, it)),
            *(
                _cell(it)
                for name, it in zip(code.co_freevars, cells, strict=True)
                if _reads(code, name)
            ),
        ]
        yield from variables
        values += (value for read, _ in variables for value in read())
        parameters = inspect.signature(function, follow_wrapped=False).parameters.values()
        values += (it.default for it in parameters if _reads(code, it.name))
    seen = set[int]()
    for value in values:
        if id(value) not in seen and len(seen) < _MAX_PLACES:
            seen.add(id(value))
            if place := _contents(value):
                yield place
                values += place[0]()
            else:
                values += _parts(value)


def _item(table: dict[str, Any], name: str) -> Place:
    return (
        lambda: [table[name]] if name in table else [],
        lambda old: table.update({name: old[0]}) if old else table.pop(name),
    )


def _cell(cell: Any) -> Place:
    def read() -> list[Any]:
        with suppress(ValueError):  # not assigned yet
            return [cell.cell_contents]
        return []

    return read, lambda old: old and setattr(cell, "cell_contents", old[0])


def _contents(value: Any) -> Place | None:
    """Returns the place that a container or a user's class is."""

    def pairs(old: list[Any]) -> Iterator[tuple[Any, Any]]:
        return zip(old[::2], old[1::2], strict=True)

    def refill(items: Any) -> None:
        value.clear()
        (value.extend if isinstance(value, list | deque) else value.update)(items)

    if isinstance(value, dict):
        return lambda: [it for pair in value.items() for it in pair], lambda old: refill(
            dict(pairs(old))
        )
    if isinstance(value, list | deque | set):
        return lambda: [*value], refill
    if type(value) is type and _is_users(value):
        return (
            lambda: [it for pair in vars(value).items() if pair[0][:2] != "__" for it in pair],
            lambda old: [setattr(value, name, it) for name, it in pairs(old)],
        )
    return None


def _parts(value: Any) -> list[Any]:
    """Returns the values inside one that is no place itself."""
    if isinstance(value, tuple):
        return [*value]
    if isinstance(value, functools.partial):
        return [value.func, value.args, value.keywords]
    if isinstance(value, MethodType):
        return [value.__self__]
    owner = value if isinstance(value, FunctionType) else type(value)
    # The grader's stand-ins have a metaclass, and fetch their attributes from another process.
    is_plain = type(type(value)) is type and not isinstance(value, type | ModuleType)
    if isinstance(value, SimpleNamespace) or (is_plain and _is_users(owner)):
        return [getattr(value, "__dict__", None)]
    return []


def _is_users(code: Any) -> bool:
    package = str(code.__module__).partition(".")[0]
    return package == "__main__" or package not in {"peerglass", *sys.stdlib_module_names}


def _functions(law: Any) -> list[FunctionType]:
    """Returns the user's code behind an invariant, with what that calls in its module."""
    while isinstance(law, functools.partial):
        law = law.func
    first = getattr(law, "__func__", law) if inspect.isroutine(law) else type(law).__call__
    if not isinstance(first, FunctionType):
        return []
    return [it for it in _probes.used_by([first]) if isinstance(it, FunctionType) and _is_users(it)]


@functools.lru_cache(maxsize=4096)
def _reads(code: CodeType, name: str) -> bool:
    """Returns whether `code` does more with a variable than to add to it."""
    instructions = list(dis.get_instructions(code))
    for index, load in enumerate(instructions):
        names = load.argval if isinstance(load.argval, tuple) else (load.argval,)
        if not load.opname.startswith(_LOADS) or name not in names:
            continue
        rest = instructions[index + 1 :]
        end = next(
            it
            for it in rest
            if it.opname.startswith(("STORE", "POP", "RETURN", "RAISE", "RERAISE"))
        )
        is_stored = end.opname in ("STORE_SUBSCR", "STORE_ATTR") or end.argval == name
        if not is_stored and not (isinstance(rest[0].argval, str) and rest[0].argval in _WRITERS):
            return True
    return any(_reads(it, name) for it in code.co_consts if isinstance(it, CodeType))


def refuse_without_asserts(laws: Iterable[Any]) -> None:
    """Raises if `python -O` has removed an `assert` from one of `laws`."""
    for law in laws if sys.flags.optimize else ():
        if any(map(_has_lost_asserts, _functions(law))) or _is_ours(law):
            raise PeerglassError(
                f"the invariant `{name_of(law)}` cannot fail, because -O or PYTHONOPTIMIZE removes "
                "`assert`: run Python without it"
            )


def _is_ours(law: Any) -> bool:
    return isinstance(law, FunctionType) and not _is_users(law) and _has_lost_asserts(law)


def _has_lost_asserts(function: FunctionType) -> bool:
    instructions = list(dis.get_instructions(function))
    # pytest rewrites the asserts of test modules, and they stay.
    if any(str(it.argval).startswith("@py") for it in instructions):
        return False
    try:
        tree = ast.parse(textwrap.dedent(inspect.getsource(function)))
    except (OSError, SyntaxError):
        # Without its source, a function that neither raises nor returns anything has asserted.
        ends = [
            it.opname == "RAISE_VARARGS"
            or (it.opname == "RETURN_CONST" and it.argval is not None)
            or (it.opname == "RETURN_VALUE" and (last.opname, last.argval) != ("LOAD_CONST", None))
            for last, it in itertools.pairwise(instructions)
        ]
        return not any(ends)
    return any(isinstance(it, ast.Assert) for it in ast.walk(tree))
