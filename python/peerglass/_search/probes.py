"""Finds inputs of handlers that the model checker's states do not capture.

A state holds the attributes of `self`, with sets in no particular order. A handler that depends on
anything else can do things in a simulation that the search never tries.
"""

from __future__ import annotations

import contextlib
import functools
import gc
import pickle
import random
import re
import sys
from collections.abc import Iterator, Sequence
from enum import Enum
from itertools import groupby, pairwise, product
from operator import eq
from types import BuiltinMethodType, CodeType, FunctionType, MethodType, ModuleType
from typing import Any
from weakref import WeakKeyDictionary

from peerglass._native import Context
from peerglass._scenario.unreached import codes_of
from peerglass._search.logs import is_log, steps_of
from peerglass._search.result import Result
from peerglass._search.system_inputs import Owner, watching
from peerglass._world.frames import is_users_module
from peerglass.protocol import Protocol

_CHANNEL = "__peerglass_channel__"
"""The attribute of the grader's stand-in for a class, whose code is in the solution's process."""
_CACHE, _TESTS = type(functools.cache(len)), ("IS_OP", "COMPARE_OP", "CONTAINS_OP")
_LOADS = ("LOAD_ATTR", "LOAD_METHOD")
_LEFT_BEHIND = WeakKeyDictionary[Any, dict[str, str]]()
"""What searches have changed, by a protocol's first method. A full set changes no further."""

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
    pending, seen = [attribute], set()
    for value in pending:
        if id(value) in seen or callable(value) or isinstance(value, ModuleType):
            continue
        seen.add(id(value))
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
        pending += gc.get_referents(value)
    return None


def shared_state(protocols: Classes) -> Snapshot:
    """Returns a snapshot of the variables outside `self` that the handlers of `protocols` name.

    These are class attributes, globals, closures and defaults, also of the code in `used_by`.
    """
    modules, snapshot = {of.__module__ for of in _own_classes(protocols)}, Snapshot()
    for name, value in _all_variables(protocols).items():
        if not isinstance(value, type | FunctionType | ModuleType):
            # The attributes of a library's objects, such as loggers, are its caches.
            attributes = type(value).__module__ in modules and getattr(value, "__dict__", None)
            snapshot[name] = repr((value, attributes, _hidden_state(value)))
    return snapshot


def _own_classes(protocols: Classes) -> list[type]:
    return [of for protocol in protocols for of in protocol.__mro__ if of not in Protocol.__mro__]


def used_by(classes: Sequence[Owner]) -> dict[Owner, dict[str, Any]]:
    """Returns the variables of `classes`, and of the code in their modules that they use."""
    modules, owners, found = {of.__module__ for of in classes}, [*classes], {}
    for owner in owners:
        for value in found.setdefault(owner, _variables(owner)).values():
            if isinstance(value, Owner) and value.__module__ in modules and value not in owners:
                owners.append(value)
    return found


def _hidden_state(value: Any) -> object:
    if isinstance(value, _CACHE):
        return value.cache_info().currsize
    is_rng = type(value) is random.Random or type(value).__module__.startswith("numpy.random")
    return pickle.dumps(value) if is_rng else None


def may_reach_numpy(protocols: Classes) -> bool:
    """Returns whether handlers import NumPy, or it is loaded and they name code that may use it.

    That is any code outside the standard library and this package that `used_by` does not read.
    """
    owners, packages = used_by(_own_classes(protocols)), set[str]()
    read = set(map(id, owners))
    for owner, variables in owners.items():
        if isinstance(owner, FunctionType):
            packages.update(names(owner.__code__, ("IMPORT_NAME",)))
        packages.update(_module_of(it) for it in variables.values() if id(it) not in read)
    foreign = {it.partition(".")[0] for it in packages if is_users_module(it)}
    return "numpy" in foreign or (bool(foreign) and "numpy" in sys.modules)


def _module_of(value: Any) -> str:
    """Returns the name of the module whose code runs when `value` is used."""
    if isinstance(value, functools.partial):
        return _module_of(value.func)
    if isinstance(value, MethodType | BuiltinMethodType):
        value = value.__self__
    if isinstance(value, ModuleType):
        return value.__name__
    return str((value if isinstance(value, type | FunctionType) else type(value)).__module__)


def outside_inputs(
    old: Snapshot, protocols: Classes, result: Result | None = None, readers: Sequence[Any] = ()
) -> list[str]:
    """Returns a gap for each variable that has changed, unless it is a log without `readers`.

    The wrapper of a library may pass it the time or the `cx` through a global. If peers are run
    again (`replays`), that tests whether they depend on more.
    """
    owners, variables = used_by(_own_classes(protocols)), _all_variables(protocols)
    functions = [it for it in (*owners, *variables.values()) if isinstance(it, FunctionType)]
    now, left = shared_state(protocols), _LEFT_BEHIND.setdefault([*functions, Protocol][0], {})
    classes = "|".join(rf"^{re.escape(it.__name__)}\." for it in owners if isinstance(it, type))
    # A cache may grow, unless handlers keep their state in it.
    is_stateful = result and result.difference and result.probed
    changed = now.items() - old.items()
    left.update(it for it in changed if is_stateful or not isinstance(variables[it[0]], _CACHE))
    return [
        f"`{name}` changed during the search, and is not part of a peer's state: keep state in "
        "`self`, and draw random numbers from `cx`"
        for name, value in now.items()
        if left.get(name) == value
        and not (result and result.replays and _is_time_or_cx(variables[name]))
        and not is_log(re.sub(classes, "", name), variables[name], functions, readers)
    ]


def _all_variables(protocols: Classes) -> dict[str, Any]:
    owners = used_by(_own_classes(protocols))
    return {name: value for variables in owners.values() for name, value in variables.items()}


def markers(protocols: Classes) -> set[type]:
    """Returns the classes of the variables that handlers compare by identity, which copies lose."""
    codes = (code for it in used_by(_own_classes(protocols)) for code in codes_of(it))
    compared = {pair for code in codes for pair in _compared(code)}
    return {object} | {
        type(it)
        for name, it in _all_variables(protocols).items()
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
def system_inputs(protocols: Classes) -> Iterator[set[str]]:
    """Yields a set that gets a gap for each clock and RNG of the system that the block reads."""
    gaps: set[str] = set()
    with watching(used_by(_own_classes(protocols)), gaps), contextlib.ExitStack() as stack:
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
            f"{owner.__name__}.{name}": function_of(value)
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
        keys = (it.argval for first, it in pairs if first.argval == name and it.opname in _LOADS)
        named = ((key, members.get(key, 0)) for key in keys)
        variables |= {f"{name}.{key}": it for key, it in named if not isinstance(it, int | float)}
    variables[f"{owner.__qualname__}.__defaults__"] = (owner.__defaults__, owner.__kwdefaults__)
    return variables


def function_of(member: Any) -> Any:
    """Returns the function behind a property or a static or class method, or else `member`."""
    return member.fget if isinstance(member, property) else getattr(member, "__func__", member)


# Every search asks several times for each function, and disassembling is slow.
@functools.lru_cache(maxsize=1024)
def names(code: CodeType, operations: tuple[str, ...] = ("_GLOBAL", "_NAME")) -> tuple[str, ...]:
    """Returns what `operations` in `code` name: by default globals and modules, not attributes."""
    steps = (it for inner in codes_of(code) for it in steps_of(inner))
    return tuple(it.argval for it in steps if it.opname.endswith(operations))
