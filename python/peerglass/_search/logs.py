"""Recognises logging, whose variables and clock readings affect no handler and no invariant.

It follows a value through the bytecode, and in doubt calls it used. Trying other values would not
do: a handler that tests `5 < now < 6` acts the same for almost all of them.
"""

from __future__ import annotations

import dis
import functools
import gc
import inspect
import logging
import pprint
import re
import sys
from collections import ChainMap, deque
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from enum import IntEnum
from io import TextIOWrapper
from itertools import accumulate, pairwise
from pathlib import Path
from types import CodeType, FrameType, FunctionType, MethodType, ModuleType
from typing import Any

from peerglass._scenario.unreached import codes_of
from peerglass._world.frames import is_users_module


class _Fate(IntEnum):
    """What becomes of a value, and of all that is computed from it."""

    USED, RETURNED, LOGGED = range(3)


_NAMING = {*dis.hasname, *dis.haslocal, *dis.hasfree}
_STORES, _CALLS = ("STORE_FAST", "STORE_GLOBAL"), ("CALL", "CALL_KW", "CALL_FUNCTION_EX")
_COMPUTING = ("BINARY", "BUILD", "CALL_INTRINSIC", "CONVERT", "DICT", "EXTENDED", "FORMAT")
_COMPUTING += ("JUMP_FORWARD", "KW_NAMES", "LIST", "LOAD", "PRECALL", "PUSH")
_ON_FIRST_OPERAND = {"BINARY_SUBSCR", "BINARY_SLICE", "[]", "+=", "|="}
"""These select from their first operand or change it, and it may be part of the state."""
_FORMATTERS = {"str", "repr", "int", "round", "len", "format", "join", "dumps", "strftime"}
_FORMATTERS |= {"localtime", "gmtime", "ctime", "fromtimestamp", "timedelta"}
_PRINTERS = (print, pprint.pprint, pprint.pp)
WRITERS = {"append", "appendleft", "extend", "add", "update"}
_METHODS = dict.fromkeys([*dir(str), *dir(dict), "isoformat", "strftime"], _Fate.RETURNED)
_METHODS |= dict.fromkeys(WRITERS, _Fate.LOGGED)
_LEVELS = {"debug", "info", "warning", "error", "exception", "critical", "log"}
_CONTAINERS, _LOGGERS = (list, deque, dict, set), (logging.Logger, logging.LoggerAdapter)
_Scope = ChainMap[str, Any]
"""The locals, the globals that a search watches, and the built-in names."""
_Followed = tuple[tuple[CodeType, str], ...]
"""The variables through which a value has passed."""
_VALUE = object()
"""Stands for the followed value among the arguments of a call."""
_READ: list[int] = []
"""The `id`s of the containers that `noting_read_containers` has found."""


def is_logged(frame: FrameType | None = None) -> bool:
    """Returns whether a frame, by default the caller's, only logs the value that it is reading."""
    frame, fate = frame or sys._getframe().f_back, _Fate.RETURNED
    while frame and fate is _Fate.RETURNED:
        scope = ChainMap(dict(frame.f_locals), frame.f_globals, frame.f_builtins)
        frame, fate = frame.f_back, _fate(frame.f_code, frame.f_lasti, scope)
    return fate is _Fate.LOGGED


def is_log(name: str, value: Any, handlers: list[FunctionType]) -> bool:
    """Returns whether `handlers` only fill or print a container, or count in a number."""
    fates, (owner, _, last) = set[_Fate](), name.rpartition(".")
    for it in handlers:
        own = name if type(it.__globals__.get(owner)) is ModuleType else last
        for code in codes_of(it.__code__):
            fates.update(_fates_of(code, own, ChainMap({}, it.__globals__, it.__builtins__)))
    return isinstance(value, (*_CONTAINERS, int, float)) and fates == {_Fate.LOGGED}


@contextmanager
def noting_read_containers(
    variables: dict[str, Any], handlers: list[FunctionType]
) -> Iterator[None]:
    """Within the block, a value is not logged in a container from which `handlers` may take it."""
    start = len(_READ)
    containers = [it for it in variables.items() if isinstance(it[1], _CONTAINERS)]
    try:
        # One that is emptied into another is a log only until that turns out to be none.
        while read := [
            id(it)
            for name, it in containers
            if id(it) not in _READ and not is_log(name, it, handlers)
        ]:
            _READ.extend(read)
        yield
    finally:
        del _READ[start:]


def _fates_of(code: CodeType, name: str, scope: _Scope, seen: _Followed = ()) -> list[_Fate]:
    """Follows each reading of a variable, such as `lines` or `audit.lines`."""
    *module, last = name.split(".")
    steps = (it for before, it in pairwise(steps_of(code)) if {*module} <= {_name(before)})
    reads = (it.offset for it in steps if _name(it) == last and it.opname not in _STORES)
    variable = code, name
    return [] if variable in seen else [_fate(code, it, scope, (*seen, variable)) for it in reads]


def _fate(code: CodeType, offset: int, scope: _Scope, seen: _Followed = ()) -> _Fate:
    """Follows an instruction's result. Another takes it if its source text contains the first's."""
    steps = steps_of(code)
    start = max(at for at, it in enumerate(steps) if it.offset <= offset)
    start += steps[start].opname == "PRECALL"
    span, last = steps[start].positions, start
    for at, step in enumerate(steps[start + 1 :] if None not in span else (), start + 1):
        name, text = step.opname, step.positions
        is_target = text[::2] == span[::2]  # Each step's text in `a[i].b(c)` begins at `a`.
        if at == last + 1 and name == "RETURN_VALUE":
            return _Fate.RETURNED
        if at == last + 1 and name == "STORE_FAST":
            return min(_fates_of(code, step.argval, scope, seen), default=_Fate.LOGGED)
        if name.startswith(("STORE", "POP_TOP")) or None in text:
            is_own = is_target or (code, ".".join(_path(steps[:at], text))) in seen
            is_entry = is_own and name in ("STORE_SUBSCR", "STORE_GLOBAL")
            return _Fate.LOGGED if is_entry else _Fate.USED
        if not _contains(text, span):
            continue
        last = at
        if name in _CALLS:
            path = _path(steps[:at], text) or [""]
            if is_target:
                fate = _METHODS.get(path[-1], _Fate.USED)
            else:
                fate = _in_call(path, _arguments(code, at, span, scope), scope, seen)
            if fate is not _Fate.RETURNED:
                return fate
            span = text
        elif not name.startswith(_COMPUTING + ("COPY", "SWAP") * is_target):
            break
        elif not is_target and {name, step.argrepr} & _ON_FIRST_OPERAND:
            break
    return _Fate.USED


def _path(steps: list[Any], text: dis.Positions) -> list[str]:
    """Returns the names with which a piece of source text begins."""
    return [name for it in steps if it.positions[::2] == text[::2] and (name := _name(it))]


def _contains(text: Any, part: Any) -> bool:
    return None not in text + part and text[::2] <= part[::2] and text[1::2] >= part[1::2]


def _arguments(code: CodeType, at: int, span: dis.Positions, scope: _Scope) -> Any:
    """Returns the positional and keyword arguments of a call, unless a star or jump hides them."""
    steps = (it for it in steps_of(code)[: at + 1] if it.opname not in ("PRECALL", "EXTENDED_ARG"))
    *before, call = steps
    has_keywords = call.opname == "CALL_KW" or before[-1].opname == "KW_NAMES"
    keywords, values = code.co_consts[before.pop().arg] if has_keywords else (), list[Any]()
    while call.opname != "CALL_FUNCTION_EX" and len(values) < call.arg:
        text = before[-1].positions
        values.insert(0, _VALUE if _contains(text, span) else _output(before, scope))
        while before[1:] and _contains(text, before[-1].positions):
            before.pop()
    if _VALUE not in values or before[-1].positions[::2] != call.positions[::2]:
        return None
    count = len(values) - len(keywords)
    return values[:count], dict(zip(keywords, values[count:], strict=True))


def _in_call(path: list[str], arguments: Any, scope: _Scope, seen: _Followed) -> _Fate:
    """Returns what a function, such as `["self", "logger", "info"]`, does with an argument."""
    *owners, callee = accumulate([scope.get(path[0]), *path[1:]], _member)
    function = callee.func if isinstance(callee, functools.partial) else callee
    function = function.__func__ if isinstance(function, MethodType) else function
    if any(function is it for it in _PRINTERS) or _writes(path, owners, scope):
        return _Fate.LOGGED
    if type(function) is FunctionType and is_users_module(function.__module__):
        return _in_helper(function, _bound(callee, arguments), owners, scope, seen)
    # The method of a literal, as in `" ".join(parts)`, has no owner.
    return _Fate.RETURNED if path[-1] in _FORMATTERS and (function or not owners) else _Fate.USED


def _member(owner: Any, name: Any) -> Any:
    """Looks up an attribute. It does not run a property, which may change the state."""
    member = inspect.getattr_static(owner, name, None)
    if type(member) is property and type(getter := member.fget) is FunctionType:
        return _locals(getter, {"self": owner})["return"]
    is_method = type(member) in (FunctionType, staticmethod, classmethod)
    return getattr(owner, name) if is_method else member


def _writes(path: list[str], owners: list[Any], scope: _Scope) -> bool:
    """Returns whether a path is the method by which an output or a global container logs."""
    if path[-1] in WRITERS:
        variable = None if path[0] in scope.maps[0] else scope.get(path[0])
        return isinstance(variable, _CONTAINERS) and id(variable) not in _READ
    owners = owners if path[-1] in _LEVELS else owners[-1:]
    return path == ["cx", "step"] or any(path[-1] in _logging_methods(it) for it in owners)


def _logging_methods(value: Any) -> set[str]:
    """Returns those of an *output*: a logger, a text file, or a `cx` or the grader's stand-in."""
    if value is logging or isinstance(value, _LOGGERS):
        return _LEVELS
    if isinstance(value, TextIOWrapper) or value is sys.stdout or value is sys.stderr:
        return {"write"}
    if type(value).__module__ == "_csv":  # A writer holds the `write` of its file.
        files = (getattr(it, "__self__", None) for it in gc.get_referents(value))
        return {"writerow", "writerows"} if any(map(_logging_methods, files)) else set()
    is_cx = type(value).__name__ == "Context" and hasattr(type(value), "wake_in")
    return {"step"} if is_cx else set()


def _output(steps: list[Any], scope: _Scope) -> Any:
    """Returns the output that is the result of the last step, or one of its kind, or `None`."""
    look_up: Any = functools.partial(inspect.getattr_static, default=None)
    first, *names = _path(steps, (last := steps[-1]).positions) or [""]
    found = [*accumulate([scope.get(first), *names], look_up)]
    if last.opname not in _CALLS:
        return found[-1] if last.opname.startswith("LOAD") and _logging_methods(found[-1]) else None
    if found[-1] is open or found[-1] is Path.open:  # In another mode, it would keep one line.
        modes = (it.argval for it in steps if _contains(last.positions, it.positions))
        return sys.stdout if "a" in modes else None
    return logging.root if _LEVELS in map(_logging_methods, found) else None


def _locals(function: FunctionType, given: dict[str, Any]) -> dict[str, Any]:
    """Returns what each local, and `"return"`, is known to hold throughout a call, or `None`."""
    code, known = function.__code__, {**given}
    unknown = dict.fromkeys([*code.co_varnames, *code.co_cellvars, *code.co_freevars, "return"])
    scope = ChainMap(known, unknown, function.__globals__, function.__builtins__)
    steps = [it for it in steps_of(code) if it.opname != "BEFORE_WITH" or it.is_jump_target]
    for at, step in enumerate(steps):
        if step.opname in ("STORE_FAST", "STORE_DEREF", "RETURN_VALUE"):
            name = _name(step) or "return"
            value = None if step.is_jump_target else _output(steps[:at], scope)
            known[name] = value if known.get(name, value) is value else None
    return unknown | known


def _bound(callee: Any, arguments: Any) -> dict[str, Any]:
    """Returns the values of its parameters. In doubt, each of them gets the followed value."""
    signature = inspect.signature(callee, follow_wrapped=False)
    # The path of `Lease().renew(now)` is that of `Lease.renew(now)`, whose `self` is an argument.
    arguments = None if "self" in signature.parameters else arguments
    with suppress(TypeError):  # The arguments are unknown or do not fit.
        (bound := signature.bind(*arguments[0], **arguments[1])).apply_defaults()
        starred = [name for name, it in bound.arguments.items() if type(it) in (tuple, dict)]
        return bound.arguments | dict.fromkeys(starred, _VALUE)
    return dict.fromkeys(signature.parameters.keys() - {"self", "cx"}, _VALUE)


def _in_helper(
    helper: FunctionType, given: dict[str, Any], owners: list[Any], scope: _Scope, seen: _Followed
) -> _Fate:
    """Returns what a function, or a method of the last owner, does with the followed value."""
    code, module = helper.__code__, helper.__globals__
    if any(it is code for it, _ in seen):
        return _Fate.USED
    own = _locals(helper, {"self": [None, *owners][-1]} | given)
    # A search may not watch the containers of a method or another module, so they count as locals.
    maps = (own, module) if module is scope.maps[1] and not owners else (module | own, {})
    scope = ChainMap(*maps, helper.__builtins__)
    names = [name for name, it in given.items() if it is _VALUE]
    fates = (it for name in names for it in _fates_of(code, name, scope, seen))
    # A function that ignores it is a log that is switched off.
    return min(fates, default=_Fate.LOGGED if names and not owners else _Fate.USED)


@functools.lru_cache(maxsize=256)
def steps_of(code: CodeType) -> list[Any]:
    """Returns the instructions. Python 3.13 joins two on locals, and these are split again."""
    steps: list[Any] = []
    for step, after in pairwise(list[Any]([*dis.get_instructions(code), None])):
        if len(kinds := re.findall("[A-Z]+_FAST", step.opname)) == 2:
            first, second = step.argval
            steps.append(step._replace(opname=kinds[0], argval=first))
            # The second has no text. It begins where its attribute does, or else after the first.
            line, column = step.positions.end_lineno, (step.positions.end_col_offset or 0) + 1
            if after.opname.startswith(("LOAD_ATTR", "FORMAT", "CONVERT")):
                line, column = after.positions[::2]
            text, at = dis.Positions(line, line, column, column), step.offset + 1
            step = step._replace(opname=kinds[1], argval=second, positions=text, offset=at)
        steps.append(step)
    return steps


def _name(step: dis.Instruction) -> str | None:
    """Returns its variable or attribute."""
    return step.argval if step.opcode in _NAMING else None
