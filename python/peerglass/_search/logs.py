"""Recognises logging, whose variables and clock readings affect no handler and no invariant."""

from __future__ import annotations

import dis
import functools
import inspect
import logging
import sys
from collections import ChainMap, deque
from enum import IntEnum
from io import TextIOWrapper
from itertools import accumulate, pairwise
from types import CodeType, FrameType, FunctionType, ModuleType
from typing import Any

from peerglass._scenario.unreached import codes_of
from peerglass._world.frames import is_users_module


class _Fate(IntEnum):
    """What becomes of a value, and of all that is computed from it."""

    USED, RETURNED, LOGGED = range(3)


_NAMING = {*dis.hasname, *dis.haslocal, *dis.hasfree}
_STORES = ("STORE_FAST", "STORE_GLOBAL")
_COMPUTING = ("BINARY", "BUILD", "CALL_INTRINSIC", "CONVERT", "DICT", "EXTENDED", "FORMAT")
_COMPUTING += ("JUMP_FORWARD", "KW_NAMES", "LIST", "LOAD", "PRECALL", "PUSH")
_ON_FIRST_OPERAND = {"BINARY_SUBSCR", "BINARY_SLICE", "[]", "+=", "|="}
"""These select from their first operand or change it, and it may be part of the state."""
_FORMATTERS = {"str", "repr", "int", "round", "len", "format", "join", "dumps", "strftime"}
_FORMATTERS |= {"localtime", "gmtime", "ctime", "fromtimestamp", "timedelta"}
WRITERS = {"append", "appendleft", "extend", "add", "update"}
_METHODS = dict.fromkeys([*dir(str), *dir(dict), "isoformat", "strftime"], _Fate.RETURNED)
_METHODS |= dict.fromkeys(WRITERS, _Fate.LOGGED)
_LEVELS = {"debug", "info", "warning", "error", "exception", "critical", "log"}
_CONTAINERS, _LOGGERS = (list, deque, dict, set), (logging.Logger, logging.LoggerAdapter)
_Scope = ChainMap[str, Any]
"""The locals, the globals that a search watches, and the built-in names."""
_Followed = tuple[tuple[CodeType, str], ...]
"""The variables through which a value has passed."""


def is_logged(frame: FrameType | None = None) -> bool:
    """Returns whether a frame, by default the caller's, only logs the value that it is reading."""
    frame, fate = frame or sys._getframe().f_back, _Fate.RETURNED
    while frame and fate is _Fate.RETURNED:
        scope = ChainMap(dict(frame.f_locals), frame.f_globals, frame.f_builtins)
        frame, fate = frame.f_back, _fate(frame.f_code, frame.f_lasti, scope)
    return fate is _Fate.LOGGED


def is_log(name: str, value: Any, handlers: list[FunctionType]) -> bool:
    """Returns whether `handlers` only fill or print a container."""
    fates, (owner, _, last) = set[_Fate](), name.rpartition(".")
    for it in handlers:
        own = name if type(it.__globals__.get(owner)) is ModuleType else last
        for code in codes_of(it.__code__):
            fates.update(_fates_of(code, own, ChainMap({}, it.__globals__, it.__builtins__)))
    return isinstance(value, _CONTAINERS) and fates == {_Fate.LOGGED}


def _fates_of(code: CodeType, name: str, scope: _Scope, seen: _Followed = ()) -> list[_Fate]:
    """Follows each reading of a variable, such as `lines` or `audit.lines`."""
    *module, last = name.split(".")
    steps = (it for before, it in pairwise(steps_of(code)) if {*module} <= {*_names(before)})
    reads = (it.offset for it in steps if last in _names(it) and it.opname not in _STORES)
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
        # Each step's text in `a[i].b(c)` begins at `a`. Two locals loaded at once share a text.
        is_target = text[::2] == span[::2] and len(_names(steps[start])) < 2
        if at == last + 1 and name == "RETURN_VALUE":
            return _Fate.RETURNED
        if at == last + 1 and name == "STORE_FAST":
            return min(_fates_of(code, step.argval, scope, seen), default=_Fate.LOGGED)
        if name.startswith(("STORE", "POP_TOP")) or None in text:
            is_own = is_target or (code, ".".join(_path(steps[:at], text))) in seen
            is_entry = is_own and name in ("STORE_SUBSCR", "STORE_GLOBAL")
            return _Fate.LOGGED if is_entry else _Fate.USED
        if text[::2] > span[::2] or text[1::2] < span[1::2]:
            continue
        last = at
        if name in ("CALL", "CALL_KW", "CALL_FUNCTION_EX"):
            path = _path(steps[:at], text) or [""]
            fate = _METHODS.get(path[-1], _Fate.USED) if is_target else _in_call(path, scope, seen)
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
    return [word for it in steps if it.positions[::2] == text[::2] for word in _names(it)]


def _in_call(path: list[str], scope: _Scope, seen: _Followed) -> _Fate:
    """Returns what a function, such as `["self", "logger", "info"]`, does with its arguments."""
    look_up: Any = functools.partial(inspect.getattr_static, default=None)
    *owners, function = accumulate([scope.get(path[0]), *path[1:]], look_up)
    function = getattr(function, "__func__", getattr(function, "func", function))
    if _is_output(path, owners, scope) or function is print:
        return _Fate.LOGGED
    if type(function) is FunctionType and is_users_module(function.__module__):
        return _in_helper(function, owners, scope, seen)
    # The method of a literal, as in `" ".join(parts)`, has no owner.
    return _Fate.RETURNED if path[-1] in _FORMATTERS and (function or not owners) else _Fate.USED


def _is_output(path: list[str], owners: list[Any], scope: _Scope) -> bool:
    """Returns whether a path is the method of a logger, a file or a global container."""
    if path[-1] in _LEVELS:
        return any(it is logging or isinstance(it, _LOGGERS) for it in owners)
    if path[-1] == "write" and owners:
        return isinstance(owners[-1], TextIOWrapper) or owners[-1] in (sys.stdout, sys.stderr)
    if path[-1] in WRITERS:  # A handler's global that is no log is a gap of its own.
        return isinstance(scope.get(path[0]), _CONTAINERS) and path[0] not in scope.maps[0]
    return path == ["cx", "step"]


def _in_helper(helper: FunctionType, owners: list[Any], scope: _Scope, seen: _Followed) -> _Fate:
    """Returns the worst fate of any argument of a function, or of a method of the last owner."""
    code, module = helper.__code__, helper.__globals__
    if any(it is code for it, _ in seen):
        return _Fate.USED
    own = dict.fromkeys(code.co_varnames + code.co_freevars) | {"self": [None, *owners][-1]}
    # A search may not watch the containers of a method or another module, so they count as locals.
    maps = (own, module) if module is scope.maps[1] and not owners else (module | own, {})
    scope = ChainMap(*maps, helper.__builtins__)
    names = inspect.signature(helper, follow_wrapped=False).parameters.keys() - {"self", "cx"}
    fates = (it for name in names for it in _fates_of(code, name, scope, seen))
    # A function that ignores them is a log that is switched off.
    return min(fates, default=_Fate.LOGGED if names and not owners else _Fate.USED)


@functools.lru_cache(maxsize=256)
def steps_of(code: CodeType) -> list[Any]:
    return list(dis.get_instructions(code))


def _names(step: dis.Instruction) -> tuple[str, ...]:
    """Returns its variable or attribute. Newer versions of Python load two locals at once."""
    names = step.argval if step.opcode in _NAMING else ()
    return names if isinstance(names, tuple) else (names,)
