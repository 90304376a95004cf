"""Notices when a protocol reads a clock or an RNG of the system.

Calling a handler twice does not reveal them: `int(time.time())` gives the same result for a whole
search. They cannot be patched either, because of aliases and immutable types. So the bytecode is
read for the instructions that load one, and a trace function notes which of these run. A protocol
that has none is not traced. Wherever tracing cannot tell, the input counts as read.
"""

from __future__ import annotations

import contextlib
import dataclasses
import datetime
import dis
import inspect
import os
import random
import secrets
import sys
import time
import uuid
from collections.abc import Iterator, Mapping
from types import BuiltinFunctionType, CodeType, FrameType, FunctionType, MethodType, ModuleType
from typing import Any

from peerglass._search.logs import logging_in

_CLOCK = "the system clock, which stands still in a search: express timeouts as timers"
_RNG = "the system's RNG, whose values a search does not try: draw random numbers from `cx`"

_CLOCKS = ("time", "monotonic", "perf_counter", "process_time", "thread_time", "clock_gettime")
_SOURCES: list[tuple[Any, str, str]] = [
    (getattr(owner, name), f"{owner.__name__}.{name}", what)
    for what, owner, names in [
        (_CLOCK, time, [name + unit for name in _CLOCKS for unit in ("", "_ns")]),
        (_CLOCK, time, ["localtime", "gmtime", "ctime", "asctime", "strftime"]),
        (_CLOCK, datetime.datetime, ["now", "utcnow", "today"]),
        (_CLOCK, datetime.date, ["today"]),
        (_RNG, os, ["urandom", "getrandom"]),
        (_RNG, random, ["SystemRandom"]),
        (_RNG, secrets, ["choice", "randbelow", "randbits", "token_bytes", "token_hex"]),
        (_RNG, secrets, ["token_urlsafe"]),
        (_RNG, uuid, ["uuid1", "uuid4"]),
    ]
    for name in names
    if hasattr(owner, name)
]

_UNSEEDED = object()
"""Stands for the result of `random.Random()`, which takes its seed from the system."""
_SOURCES.append((_UNSEEDED, "random.Random()", _RNG))

_OTHER_THREAD = {"Thread.start", "ThreadPoolExecutor.submit", "Queue.put"}
"""The functions that pass work to another thread, which is not traced."""
_READS_LOCALS = {"locals", "vars", "eval", "exec"}
_PREFIXES = ("EXTENDED_ARG", "PRECALL", "PUSH_NULL")

Owner = type | FunctionType
Sites = dict[int, set[str]]
"""Gaps, by the offset of the instruction that causes them."""


@contextlib.contextmanager
def watching(owners: Mapping[Owner, Mapping[str, Any]], gaps: set[str]) -> Iterator[None]:
    """Adds a gap for each clock and RNG of the system that a class or function reads in the block.

    `owners` has the attributes of each class, and the globals and closure of each function.
    """
    sites: dict[int, Sites] = {}
    for owner, variables in owners.items():
        if isinstance(owner, FunctionType):
            for code, offset, gap in _sites(owner, owner.__code__, dict(variables)):
                sites.setdefault(id(code), {}).setdefault(offset, set()).add(gap)
    with contextlib.ExitStack() as undo:
        for owner in (it for it in owners if isinstance(it, type)):
            for name, member in list(vars(owner).items()):
                if gap := _gap(owner, owners[owner].get(f"{owner.__name__}.{name}")):
                    setattr(owner, name, _Attribute(member, gap, gaps))
                    undo.callback(setattr, owner, name, member)
            # The generated `__init__` calls the factories, but it may be in another module.
            if dataclasses.is_dataclass(owner) and owner.__init__ not in owners:
                factories = [field.default_factory for field in dataclasses.fields(owner)]
                gaps.update(gap for it in factories if (gap := _gap(owner, it)))
        if sites:
            undo.enter_context(_tracing(sites, gaps))
        yield


def _gap(owner: Owner, value: Any) -> str | None:
    """Returns the gap that `owner` has if it uses `value`."""
    if value is None:
        return None
    # The grader wraps `os.urandom` and the clocks.
    if isinstance(value, FunctionType | MethodType):
        value = inspect.unwrap(value)
    # Built-in methods are equal but not identical, and other values may not compare at all.
    is_method = isinstance(value, BuiltinFunctionType)
    for source, name, what in _SOURCES:
        if source is value or (is_method and source == value):
            return f"`{owner.__qualname__}` uses `{name}`, {what}"
    return None


class _Attribute:
    """Replaces a class attribute such as `clock = time.time`, and notes when it is looked up."""

    def __init__(self, member: Any, gap: str, gaps: set[str]) -> None:
        self._member, self._gap, self._gaps = member, gap, gaps
        # A nested search looks through this, as through a static method.
        self.__func__ = getattr(member, "__func__", member)

    def __get__(self, instance: object, owner: type) -> Any:
        self._gaps.add(self._gap)
        bind = getattr(type(self._member), "__get__", None)
        return bind(self._member, instance, owner) if bind else self._member


@contextlib.contextmanager
def _tracing(sites: dict[int, Sites], gaps: set[str]) -> Iterator[None]:
    """Notes the gaps of the instructions that run. `sites` is keyed by the ids of code objects.

    An earlier trace function, such as that of coverage or a debugger, still gets its events.
    """
    earlier = sys.gettrace()
    possible = {gap for of_code in sites.values() for some in of_code.values() for gap in some}

    def on_call(frame: FrameType, event: Any, argument: Any) -> Any:  # pragma: no cover (a tracer)
        theirs = None
        if earlier is not None:
            current = sys.gettrace()
            theirs = earlier(frame, event, argument)
            if sys.gettrace() is not current:  # coverage installs itself again when it is called
                sys.settrace(current)
        code = frame.f_code
        if code.co_qualname in _OTHER_THREAD:
            gaps.update(possible)
        if id(code) not in sites or possible <= gaps:
            return theirs
        return _trace_frame(frame, sites[id(code)], gaps, theirs)

    # Python 3.12 reports instructions only if some frame has asked for them before `settrace`.
    sys._getframe().f_trace_opcodes = True
    sys._getframe().f_trace_opcodes = False
    sys.settrace(on_call)
    try:
        yield
    finally:
        if sys.gettrace() is not on_call:
            gaps.update(possible)
        sys.settrace(earlier)


def _trace_frame(
    frame: FrameType, sites: Sites, gaps: set[str], theirs: Any
) -> Any:  # pragma: no cover (a tracer)
    """Returns the trace function of a frame, which also calls `theirs`."""
    shares_opcodes = frame.f_trace_opcodes

    def on_event(frame: FrameType, event: str, argument: Any) -> Any:
        nonlocal theirs
        if frame.f_lasti in sites:
            gaps.update(sites[frame.f_lasti])
        if theirs is not None and (event != "opcode" or shares_opcodes):
            theirs = theirs(frame, event, argument) or theirs
        return on_event

    # Python 3.13 needs this order.
    frame.f_trace = on_event
    frame.f_trace_opcodes = True
    return on_event


def _sites(
    owner: FunctionType, code: CodeType, variables: dict[str, Any]
) -> Iterator[tuple[CodeType, int, str]]:
    """Yields the instructions of `code`, and of the code in it, that load a clock or an RNG.

    Giving one a local name, also by an import or a default argument, does not read it yet.
    """
    instructions = [it for it in dis.get_instructions(code) if it.opname not in _PREFIXES]
    aliases = _defaults(owner) if code is owner.__code__ else []
    lists = [name for name, it in variables.items() if type(it) is list and name.isidentifier()]
    for index, value in enumerate(_loaded(code, instructions, variables)):
        if (gap := _gap(owner, value)) and instructions[index] not in logging_in(code, lists):
            after = instructions[index + 1]
            if after.opname == "STORE_FAST" and value is not _UNSEEDED:
                aliases.append((after.argval, gap))
            else:
                yield from ((code, offset, gap) for offset in _offsets(instructions[index]))
    for name, gap in aliases:
        for it in instructions:
            names = it.argval if isinstance(it.argval, tuple) else (it.argval,)
            is_named = name in names and it.opcode in (*dis.haslocal, *dis.hasfree)
            if (is_named and "LOAD" in it.opname) or _READS_LOCALS & {*code.co_names}:
                yield from ((code, offset, gap) for offset in _offsets(it))
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _sites(owner, constant, dict(variables))


def _offsets(instruction: dis.Instruction) -> range:
    """Returns its offset and those of its `EXTENDED_ARG`s, which may be traced in its place."""
    prefixes = ((instruction.arg or 1).bit_length() - 1) // 8
    return range(instruction.offset - 2 * prefixes, instruction.offset + 1, 2)


def _defaults(function: FunctionType) -> list[tuple[str, str]]:
    """Returns each parameter whose default is a clock or an RNG, with its gap."""
    parameters = inspect.signature(function, follow_wrapped=False).parameters.values()
    return [(it.name, gap) for it in parameters if (gap := _gap(function, it.default))]


def _loaded(
    code: CodeType, instructions: list[dis.Instruction], variables: dict[str, Any]
) -> Iterator[Any]:
    """Yields the variable, import or attribute that each instruction loads, or `None`."""
    # A parameter such as `time` hides the module of that name.
    variables |= dict.fromkeys(code.co_varnames)
    value = module = None
    for instruction in instructions:
        operation, name = instruction.opname, instruction.argval
        if operation == "IMPORT_NAME":
            value = module = sys.modules.get(name)
        elif operation == "IMPORT_FROM":
            value = getattr(module, name, None)
        elif operation in ("STORE_FAST", "STORE_DEREF") and isinstance(name, str):
            variables[name], value = value, None
        elif operation in ("LOAD_ATTR", "LOAD_METHOD") and isinstance(value, ModuleType | type):
            member = inspect.getattr_static(value, name, None)
            value = member.__func__ if type(member) is _Attribute else getattr(value, name, None)
        elif operation.startswith(("LOAD_GLOBAL", "LOAD_DEREF", "LOAD_FAST")):
            # Newer versions of Python load two locals with one instruction.
            value = variables.get(name[-1] if isinstance(name, tuple) else name)
        elif operation == "CALL" and instruction.arg == 0 and value is random.Random:
            value = None if {"seed", "setstate"} & {*code.co_names} else _UNSEEDED
        else:
            value = None
        yield value
