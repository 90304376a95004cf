"""Recognises logging, whose variables and clock readings affect no handler and no invariant."""

from __future__ import annotations

import dis
import functools
import gc
import inspect
import logging
import sys
from collections import ChainMap, deque
from collections.abc import Iterable
from enum import IntEnum
from io import TextIOWrapper
from itertools import pairwise
from pprint import pprint
from types import CodeType, FrameType, FunctionType, ModuleType
from typing import Any

from peerglass._scenario.unreached import codes_of
from peerglass._world.frames import is_users_module

_MAX_VALUES = 50_000
_REFLECTION = {"globals", "eval", "exec", "import_module", "__import__", "modules"}
"""Code with these names can read any variable."""
_ANY_ATTRIBUTE = {"getattr", "vars", "__dict__"}
_NAMING = {*dis.hasname, *dis.haslocal, *dis.hasfree}
_STORES = ("STORE_FAST", "STORE_GLOBAL")
_COMPUTING = ("BINARY", "BUILD", "CALL_INTRINSIC", "CONVERT", "DICT", "EXTENDED", "FORMAT")
_COMPUTING += ("JUMP_FORWARD", "KW_NAMES", "LIST", "LOAD", "PRECALL", "PUSH")
_FORMATTERS = {"str", "repr", "int", "round", "len", "format", "join", "dumps", "strftime"}
_FORMATTERS |= {"localtime", "gmtime", "ctime", "fromtimestamp", "timedelta"}
_WRITERS = {"append", "appendleft", "extend", "add", "update"}
_LEVELS = {"debug", "info", "warning", "error", "exception", "critical", "log"}
_CONTAINERS, _LOGGERS = (list, deque, dict, set), (logging.Logger, logging.LoggerAdapter)
_Scope = ChainMap[str, Any]
"""The locals, globals and built-in names. The helpers that lead to them are under `_CALLERS`."""
_CALLERS = "<callers>"


class _Fate(IntEnum):
    """What becomes of a value, and of all that is computed from it."""

    USED, RETURNED, LOGGED = range(3)


def is_logged(frame: FrameType | None = None) -> bool:
    """Returns whether a frame, by default the caller's, only logs the value that it is reading."""
    frame, fate = frame or sys._getframe().f_back, _Fate.RETURNED
    while frame and fate is _Fate.RETURNED:
        scope = ChainMap(dict(frame.f_locals), frame.f_globals, frame.f_builtins)
        frame, fate = frame.f_back, _fate(frame.f_code, frame.f_lasti, scope)
    return fate is _Fate.LOGGED


def is_log(name: str, value: Any, handlers: list[FunctionType], invariants: Iterable[Any]) -> bool:
    """Returns whether `handlers` only fill or print a container, and no invariant reads it."""
    fates, last = set[_Fate](), name.split(".")[-1]
    for it in handlers:
        own = last if it.__globals__.get(last) is value else name
        for code in codes_of(it.__code__):
            fates.update(_fates_of(code, own, ChainMap({}, it.__globals__, it.__builtins__)))
    is_written = isinstance(value, _CONTAINERS) and fates == {_Fate.LOGGED}
    return is_written and not _may_read(invariants, name, value)


def _fates_of(code: CodeType, name: str, scope: _Scope, seen: tuple[str, ...] = ()) -> list[_Fate]:
    """Follows each reading of a variable, such as `lines` or `audit.lines`."""
    *module, last = name.split(".")
    steps = (it for before, it in pairwise(steps_of(code)) if {*module} <= {*_names(before)})
    reads = (it for it in steps if last in _names(it) and it.opname not in _STORES)
    return [] if name in seen else [_fate(code, it.offset, scope, (*seen, name)) for it in reads]


def _fate(code: CodeType, offset: int, scope: _Scope, seen: tuple[str, ...] = ()) -> _Fate:
    """Follows an instruction's result. Another takes it if its source text contains the first's."""
    steps = steps_of(code)
    start = max(at for at, it in enumerate(steps) if it.offset <= offset)
    start += steps[start].opname == "PRECALL"
    span, last = steps[start].positions, start
    # A container that a time has selected may be part of the state.
    is_global = bool(seen) and seen[0] not in code.co_varnames
    for at, step in enumerate(steps[start + 1 :] if None not in span else (), start + 1):
        name, text = step.opname, step.positions
        # The text of each step of `a[i].b(c)` or `a += b` begins at `a`.
        is_target = text[::2] == span[::2]
        if at == last + 1 and name == "RETURN_VALUE":
            return _Fate.RETURNED
        if at == last + 1 and name == "STORE_FAST":
            return min(_fates_of(code, step.argval, scope, seen), default=_Fate.LOGGED)
        if name.startswith(("STORE", "POP_TOP")) or None in text:
            is_own = is_global and (is_target or ".".join(_path(steps[:at], text)) == seen[0])
            is_entry = is_own and name in ("STORE_SUBSCR", "STORE_GLOBAL")
            return _Fate.LOGGED if is_entry else _Fate.USED
        if text[::2] > span[::2] or text[1::2] < span[1::2]:
            continue
        last = at
        if name in ("CALL", "CALL_KW", "CALL_FUNCTION_EX"):
            path = _path(steps[:at], text) or [""]
            is_filled = is_target and is_global and path[-1] in _WRITERS
            if is_filled or (not is_target and _logs(path, code, scope)):
                return _Fate.LOGGED
            if not (path[0] and (is_target or path[-1] in _FORMATTERS)):
                break
            span = text
        elif not name.startswith(_COMPUTING + ("COPY", "SWAP") * (is_global and is_target)):
            break
    return _Fate.USED


def _path(steps: list[Any], text: dis.Positions) -> list[str]:
    """Returns the names with which a piece of source text begins."""
    return [word for it in steps if it.positions[::2] == text[::2] for word in _names(it)]


def _logs(path: list[str], code: CodeType, scope: _Scope) -> bool:
    """Returns whether a function, such as `["self", "logger", "info"]`, logs its arguments."""
    # Only the name of a logging method justifies running a property.
    look_up = getattr if path[-1] in (*_LEVELS, "write") else inspect.getattr_static
    found = [scope.get(path[0])]
    for name in path[1:]:
        found.append(look_up(found[-1], name, None))
    *owners, function = found
    if path[-1] in _LEVELS and any(it is logging or isinstance(it, _LOGGERS) for it in owners):
        return True
    if path[-1] == "write" and owners:
        is_file = isinstance(owners[-1], TextIOWrapper) or owners[-1] in (sys.stdout, sys.stderr)
        opens = (it.opname == "LOAD_GLOBAL" and it.argval == "open" for it in steps_of(code))
        return is_file or (owners == [None] and any(opens))  # That local has no value yet.
    if path[-1] in _WRITERS:  # A handler's global that is no log is a gap of its own.
        return isinstance(found[0], _CONTAINERS) and path[0] not in scope.maps[0]
    function = getattr(function, "__func__", getattr(function, "func", function))
    is_known = path in (["cx", "step"], ["ctx", "step"]) or function in (print, pprint)
    return is_known or (type(function) is FunctionType and _only_logs(function, owners, scope))


def _only_logs(helper: FunctionType, owners: list[Any], scope: _Scope) -> bool:
    """Returns whether a user's function, or a method of the last owner, logs all its arguments."""
    code, callers = helper.__code__, scope.get(_CALLERS, ())
    # A search may not watch the containers of a method or another module, so they count as locals.
    is_watched = helper.__globals__ is scope.maps[1] and not (callers or owners)
    own = {} if is_watched else {**helper.__globals__}
    own |= dict.fromkeys(code.co_varnames) | {"self": [None, *owners][-1]}
    scope = ChainMap(own | {_CALLERS: (*callers, helper)}, helper.__globals__, helper.__builtins__)
    stores = any(it.opname in ("STORE_ATTR", "STORE_SUBSCR") for it in steps_of(code))
    no_data = {"self", "cx"} if stores else {"self", "cx", "ctx", "level"}
    names = inspect.signature(helper, follow_wrapped=False).parameters.keys() - no_data
    fates = {fate for it in names if helper not in callers for fate in _fates_of(code, it, scope)}
    # A function that ignores them is a log that is switched off. A method may be overridden.
    return fates == {_Fate.LOGGED} or (bool(names) and not (fates or owners or callers))


@functools.lru_cache(maxsize=256)
def steps_of(code: CodeType) -> list[Any]:
    return list(dis.get_instructions(code))


def _names(step: dis.Instruction) -> tuple[str, ...]:
    """Returns its variable or attribute. Newer versions of Python load two locals at once."""
    names = step.argval if step.opcode in _NAMING else ()
    return names if isinstance(names, tuple) else (names,)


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
