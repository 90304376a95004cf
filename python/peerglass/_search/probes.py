"""Finds inputs of handlers that the model checker's states do not capture.

A state holds the attributes of `self`, with sets in no particular order. A handler that depends on
anything else can do things in a simulation that the search never tries.
"""

from __future__ import annotations

import contextlib
import functools
import gc
import io
import os
import pickle
import random
import sys
from abc import ABCMeta
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from enum import Enum
from itertools import count, groupby, islice, pairwise, product
from operator import eq
from types import CodeType, FunctionType, MethodType, ModuleType, SimpleNamespace
from typing import Any
from weakref import WeakKeyDictionary

from peerglass._native import Context
from peerglass._scenario.unreached import codes_of
from peerglass._search.logs import WRITERS, is_log, noting_read_containers, steps_of
from peerglass._search.result import Result
from peerglass._search.system_inputs import Owner, Tables, unwatched_clocks, watching
from peerglass._world.frames import is_users_module
from peerglass.protocol import Protocol

_CHANNEL = "__peerglass_channel__"
"""The attribute of the grader's stand-in for a class, whose code is in the solution's process."""
_CACHE, _TESTS = type(functools.cache(len)), ("IS_OP", "COMPARE_OP", "CONTAINS_OP")
_CODE, _LOADS = Owner | ModuleType, ("LOAD_ATTR", "LOAD_METHOD")
_MAX_HELD, _MAX_REACHED, _VERSIONS = 200, 50_000, count()
_HEAP_TYPE = 1 << 9
_REFLECTION = {"globals", "eval", "exec", "import_module", "__import__", "modules"}
"""Code with these names can read any variable."""
_HOLDERS = (tuple, list, dict, set, frozenset, deque, property, functools.partial, MethodType)
_HOLDERS += (type(len), type([].__len__))
ATOMS = (int, float, str, bytes)
PLAIN_METACLASSES = (type, ABCMeta)
"""The grader's stand-ins have another, and fetch their attributes from another process."""
_LEFT_BEHIND = WeakKeyDictionary[Any, dict[str, str]]()
"""What handlers have changed, by a protocol's first method. A full set changes no further."""

Classes = Sequence[type[Protocol]]
Snapshot = dict[str, str]


class ReversedSet(set[Any]):
    """A set that iterates in the opposite order. `crates/py/src/data.rs` copies it as a set."""

    def __iter__(self) -> Iterator[Any]:
        yield from reversed(list(super().__iter__()))

    def __repr__(self) -> str:
        return repr(set(self))

    def pop(self) -> Any:
        self.discard(item := next(iter(self)) if self else super().pop())
        return item


def known_refusal(peer: Protocol, attribute: Any) -> str | None:
    """Returns what the checker cannot copy in an attribute, with a remedy, in the usual cases."""
    code = Callable | ModuleType
    held = reachable([attribute], lambda it: [] if isinstance(it, code) else gc.get_referents(it))
    for value in held:
        cannot = "which the checker cannot copy"
        if isinstance(value, Context):
            return f"a `cx`, {cannot}: pass `cx` to methods as an argument, and do not store it"
        if isinstance(value, type(peer)):
            return (
                f"a reference back to the peer, {cannot}: pass the peer to the helper's methods "
                "as an argument, and do not store it"
            )
        # By name, because the grader has a stand-in for the class.
        name = type(value).__name__
        if name == "SimpleQueue" or (name.endswith("Queue") and hasattr(value, "mutex")):
            return f"a {name}, {cannot}: use a list with `heapq`, or a `collections.deque`"
    return None


def shared_state(protocols: Classes) -> Snapshot:
    """Returns a snapshot of the variables outside `self` that the handlers of `protocols` name.

    These are class attributes, globals, closures and defaults, also of the code in `used_by`.
    """
    return _Used(protocols).snapshot()


class _Used:
    """The code that the handlers of some protocols use in their own modules, and its variables."""

    def __init__(self, protocols: Classes) -> None:
        self.owners = used_by(_own_classes(protocols))
        self.modules = {it.__module__ for it in self.owners}
        pairs = [pair for variables in self.owners.values() for pair in variables.items()]
        self.variables, self.values = dict(pairs), [value for _, value in pairs]
        self.functions = [it for it in (*self.owners, *self.values) if type(it) is FunctionType]

    def snapshot(self) -> Snapshot:
        data = (it for it in self.variables.items() if not isinstance(it[1], _CODE))
        return {name: hex(hash(repr(_state_of(value, self.modules)))) for name, value in data}


def _own_classes(protocols: Classes) -> list[type]:
    return [of for protocol in protocols for of in protocol.__mro__ if of not in Protocol.__mro__]


def used_by(classes: Sequence[Owner]) -> dict[Owner, dict[str, Any]]:
    """Returns the variables of `classes`, and of the code in their modules that they use."""
    modules, owners, found = {of.__module__ for of in classes}, [*classes], {}
    for owner in owners:
        for value in found.setdefault(owner, _variables(owner)).values():
            code = code_in(value, modules)
            owners += (it for it in code if it.__module__ in modules and it not in owners)
    return found


def code_in(value: Any, modules: set[str]) -> list[Owner]:
    """Returns the classes and functions whose code may run when `value` is used."""
    functions = (it for it in _held(value, modules) if type(it) is FunctionType)
    # A class from `exec` can share the module `builtins` with the types that are written in C.
    bases = (value if isinstance(value, type) else type(value)).__mro__
    return [*(it for it in bases if it.__flags__ & _HEAP_TYPE), *functions]


def _held(value: Any, modules: set[str]) -> list[Any]:
    """Returns `value` and what it holds. A library's objects, such as loggers, hold only caches."""

    def inside(holder: Any) -> Iterator[Any]:
        # The holder's `repr` shows atoms, and a long list of them would use up the limit.
        first = parts(holder, modules.__contains__)[:_MAX_HELD]
        return (it for it in first if type(it) not in ATOMS)

    return [*islice(reachable([value], inside), _MAX_HELD)]


def parts(value: Any, is_own: Callable[[str], bool]) -> list[Any]:
    """Returns the values inside a container, a bound function or an object of an own module."""
    if isinstance(value, _HOLDERS):  # Nothing can be read through a method such as `LOG.append`.
        is_writer = type(value) is type(len) and value.__name__ in WRITERS
        return [] if is_writer else gc.get_referents(value)
    is_plain = type(type(value)) in PLAIN_METACLASSES and not isinstance(value, type | ModuleType)
    is_open = isinstance(value, SimpleNamespace | _CACHE | functools.cached_property)
    if not (is_open or (is_plain and is_own(_module_of(value)))):
        return []
    slots = gc.get_referents(value) if hasattr(type(value), "__slots__") else []
    return [getattr(value, "__dict__", None), tuple(slots)]


def _state_of(value: Any, modules: set[str]) -> object:
    """Returns something whose `repr` changes whenever `value` does."""
    if isinstance(value, _CACHE):
        return value.cache_info().currsize
    if type(value) is random.Random or type(value).__module__.startswith("numpy.random"):
        return pickle.dumps(value)
    held = _held(value, modules)
    # The position of an iterator cannot be read, so it always counts as changed.
    return next(_VERSIONS) if any(map(_is_input, held)) else held


def _is_input(value: Any) -> bool:
    """Returns whether `value` is an iterator. A file is one only if it has something to read."""
    if not isinstance(value, io.IOBase):
        return isinstance(value, Iterator) and not hasattr(value, "write")
    is_read_only = False
    with contextlib.suppress(OSError, ValueError):  # It is closed, or has no position.
        if not value.readable():
            return False
        is_read_only = not value.writable()
        is_memory = isinstance(value, io.StringIO | io.BytesIO)
        size = len(value.getvalue()) if is_memory else os.fstat(value.fileno()).st_size
        # A device has no size, and a compressed file is longer than its size.
        return not 0 < size == value.tell() if is_read_only else value.tell() < size
    return is_read_only


def may_reach_numpy(protocols: Classes) -> bool:
    """Returns whether handlers import NumPy, or it is loaded and they name code that may use it.

    That is any code outside the standard library and this package that `used_by` does not read.
    """
    used = _Used(protocols)
    held = (it for value in used.values for it in _held(value, set()))
    packages = {_module_of(it) for it in held if not (isinstance(it, Owner) and it in used.owners)}
    foreign = {it.partition(".")[0] for it in packages if is_users_module(it)}
    return "numpy" in foreign or (bool(foreign) and "numpy" in sys.modules)


def _module_of(value: Any) -> str:
    if isinstance(value, ModuleType):
        return value.__name__
    return str((value if isinstance(value, Owner) else type(value)).__module__)


def outside_inputs(
    old: Snapshot, protocols: Classes, result: Result | None = None, readers: Sequence[Any] = ()
) -> list[str]:
    """Returns a gap for each of the `changed_inputs`."""
    return [
        f"`{name}` changed while handlers ran, is not part of a peer's state, and may be read: "
        "keep state in `self`, and draw random numbers from `cx`; a statistic can go in a list or "
        "a `Counter` if it is only printed, and no condition or invariant reads it"
        for name in changed_inputs(old, protocols, result, readers)
    ]


def changed_inputs(
    old: Snapshot, protocols: Classes, result: Result | None = None, readers: Sequence[Any] = ()
) -> list[str]:
    """Returns each variable that has changed, unless it is a log without `readers`.

    The wrapper of a library may pass it the time or the `cx` through a global. If peers are run
    again (`replays`), that tests whether they depend on more.
    """
    is_stateful = bool(result and result.difference and result.probed)
    used, left = _Used(protocols), note_changes(old, protocols, is_stateful)
    with noting_read_containers(used.variables, used.functions):
        return [
            name
            for name, value in used.variables.items()
            if name in left
            and not (result and result.replays and _is_time_or_cx(value))
            and (not is_log(name, value, used.functions) or _may_read(readers, name, value))
        ]


def note_changes(old: Snapshot, protocols: Classes, is_stateful: bool = False) -> set[str]:
    """Notes the changes since `old`, and returns the variables that are as handlers left them."""
    used = _Used(protocols)
    now, left = used.snapshot(), _LEFT_BEHIND.setdefault([*used.functions, Protocol][0], {})
    # A cache may grow, unless handlers keep their state in it.
    caches = {name for name, it in used.variables.items() if isinstance(it, _CACHE)}
    left.update(it for it in now.items() - old.items() if is_stateful or it[0] not in caches)
    return {name for name, _ in now.items() & left.items()}


def _may_read(invariants: Iterable[Any], name: str, target: object) -> bool:
    """Returns whether `invariants` lead to `target` or mention its `name`. In doubt, they do."""
    words = {name.split(".")[-1], *_REFLECTION}
    for at, it in enumerate(reachable(invariants, _referents)):
        is_named = type(it) is CodeType and not words.isdisjoint(it.co_names)
        is_module = type(it) is ModuleType and is_users_module(it.__name__)
        if it is target or is_named or is_module or at > _MAX_REACHED:
            return True
    return False


def _referents(value: Any) -> list[Any]:
    if isinstance(value, _CODE) and not is_users_module(_module_of(value)):
        return [getattr(value, "__closure__", None)]  # It may wrap a user's function.
    if type(value) is FunctionType:
        return [*_variables(value).values(), *codes_of(value)]
    return gc.get_referents(value)


def reachable(roots: Iterable[Any], parts: Callable[[Any], Iterable[Any]]) -> Iterator[Any]:
    """Yields `roots`, their `parts` and so on: each once, and the nearest first."""
    pending, seen = [*roots], set[int]()
    for value in pending:
        if id(value) not in seen:
            seen.add(id(value))
            yield value
            pending += parts(value)


def markers(protocols: Classes) -> set[type]:
    """Returns the classes of the variables that handlers compare by identity, which copies lose."""
    used = _Used(protocols)
    compared = {pair for it in used.owners for code in codes_of(it) for pair in _compared(code)}
    return {object} | {
        type(it)
        for name, it in used.variables.items()
        for test in _TESTS[: None if type(it).__eq__ is object.__eq__ else 1]
        if (name.split(".")[-1], test) in compared and not isinstance(it, Enum)
    }


def _compared(code: CodeType) -> Iterator[tuple[str, str]]:
    """Yields each operation with its operands, or if it looks into containers, its line's names."""
    for _, line in groupby(pairwise(steps_of(code)), lambda it: it[1].positions.lineno):
        whole = [pair for pair in line if pair[1].opname not in _LOADS]
        is_built = any(it.opname.startswith("BUILD") for _, it in whole)
        for (it, _), (_, test) in product(whole, whole):
            is_deep = test.opname == "CONTAINS_OP" or (is_built and test.opname == "COMPARE_OP")
            if is_deep or any(map(eq, it.positions[2:], test.positions[2:])):
                yield str(it.argval), test.opname


def _is_time_or_cx(value: Any) -> bool:
    """Returns whether `value` is a time or a `cx`, or a container of just one."""
    items = value.values() if isinstance(value, dict) else value
    if not isinstance(value, dict | list):
        items = getattr(value, "__dict__", {"": value}).values()
    return len(items) == 1 and all(isinstance(it, float | Context) for it in items)


@contextlib.contextmanager
def system_inputs(protocols: Classes, allows_globals: bool = False) -> Iterator[set[str]]:
    """Yields a set that gets a gap for each clock and RNG of the system that the block reads.

    With `allows_globals`, a time is logged even in a global container that handlers read.
    """
    gaps, used, tables = set[str](), _Used(protocols), Tables()
    for owner, variables in used.owners.items():
        for name, value in variables.items():
            first, _, key = name.partition(".")
            if type(module := getattr(owner, "__globals__", {}).get(first)) is ModuleType:
                tables.append((module, {key: value}))
            tables += ((it, it) for it in _held(value, used.modules) if type(it) is dict)
    with watching(used.owners, tables, gaps), contextlib.ExitStack() as stack:
        for name, value in _Used(protocols).variables.items():  # Now they hold the wrappers.
            gaps.update(unwatched_clocks(name, _held(value, used.modules)))
        if not allows_globals:
            stack.enter_context(noting_read_containers(used.variables, used.functions))
        if request := remote(protocols):
            request("watch", [it for it in _own_classes(protocols) if _CHANNEL in vars(it)])
            stack.callback(lambda: gaps.update(map(str, request("unwatch"))))
        yield gaps


def our_private_names(protocols: Classes) -> set[str]:
    """Returns the private attributes that the classes of this package among `protocols` set."""
    bases = {of for it in protocols for of in it.__mro__ if of.__module__.startswith("peerglass.")}
    codes = (code for of in bases for it in vars(of).values() for code in codes_of(it))
    return {name for code in codes for name in names(code, ("STORE_ATTR",)) if name[0] == "_"}


def remote(protocols: Classes) -> Any:
    """Returns the function that makes a request of the solution's process, if they run there."""
    channels = (vars(of).get(_CHANNEL) for of in _own_classes(protocols))
    return next((it.request for it in channels if it is not None), None)


def _variables(owner: type | FunctionType) -> dict[str, Any]:
    if isinstance(owner, type):
        attributes = {} if issubclass(owner, Enum) else vars(owner)
        return {
            f"{owner.__name__}.{name}": getattr(value, "__func__", value)
            for name, value in attributes.items()
            if not name.startswith("__") or isinstance(value, FunctionType)
        }
    code, module = owner.__code__, owner.__globals__
    variables = {name: module[name] for name in names(code) if name in module}
    for name, cell in zip(code.co_freevars, owner.__closure__ or (), strict=True):
        with contextlib.suppress(ValueError):  # not assigned yet
            variables[name] = cell.cell_contents
    for name, of in [*variables.items()]:  # A number in another module is mostly a statistic.
        members = vars(of) if type(of) is ModuleType and is_users_module(of.__name__) else {}
        pairs = (pair for it in codes_of(code) if members for pair in pairwise(steps_of(it)))
        keys = [it.argval for first, it in pairs if first.argval == name and it.opname in _LOADS]
        named = ((key, members.get(key, 0)) for key in keys)
        variables |= {f"{name}.{key}": it for key, it in named if not isinstance(it, int | float)}
        if sum(key in members for key in keys) == names(code).count(name) > 0:
            del variables[name]  # The code cannot reach its other attributes.
    # The module of an `import` statement may not be loaded yet, so an empty one stands for it.
    variables |= {f"import {it}": ModuleType(it) for it in names(code, ("IMPORT_NAME",))}
    variables |= {f"{owner.__name__}.{key}": it for key, it in vars(owner).items()}
    variables[f"{owner.__qualname__}.__defaults__"] = (owner.__defaults__, owner.__kwdefaults__)
    return variables


# Every search asks several times for each function, and disassembling is slow.
@functools.lru_cache(maxsize=1024)
def names(code: CodeType, operations: tuple[str, ...] = ("_GLOBAL", "_NAME")) -> tuple[str, ...]:
    """Returns what `operations` in `code` name: by default globals and modules, not attributes."""
    steps = (it for inner in codes_of(code) for it in steps_of(inner))
    return tuple(it.argval for it in steps if it.opname.endswith(operations))
