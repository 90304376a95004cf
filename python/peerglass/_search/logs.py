"""Recognises logging, whose variables and clock readings affect no handler and no invariant."""

from __future__ import annotations

import dis
import functools
import gc
import sys
from collections import deque
from collections.abc import Iterable
from enum import IntEnum
from types import CodeType, FrameType, FunctionType, ModuleType
from typing import Any

from peerglass._scenario.unreached import codes_of
from peerglass._world.frames import is_users_module

_MAX_VALUES = 50_000
_REFLECTION = {"globals", "eval", "exec", "import_module", "__import__", "modules"}
"""Code with these names can read any variable."""
_ANY_ATTRIBUTE = {"getattr", "vars", "__dict__"}
_NAMING = {*dis.hasname, *dis.haslocal, *dis.hasfree}
_COMPUTING = ("BINARY", "BUILD", "CONVERT", "FORMAT", "LOAD", "PRECALL", "KW_", "PUSH", "EXTENDED")
_FORMATTERS = {"str", "repr", "int", "round", "len", "format", "dumps", "strftime", "isoformat"}
_WRITERS = {"append", "appendleft", "extend", "add", "update"}
_PRINTERS = {"print", "pprint", "debug", "info", "warning", "error", "exception", "critical"}


class _Fate(IntEnum):
    """What becomes of a value, and of all that is computed from it."""

    USED, RETURNED, LOGGED = range(3)


def is_logged(frame: FrameType | None = None) -> bool:
    """Returns whether a frame, by default the caller's, only logs the value that it is reading."""
    frame = frame or sys._getframe().f_back
    while frame and _fate(frame.f_code, frame.f_lasti) is _Fate.RETURNED:
        frame = frame.f_back
    return frame is not None and _fate(frame.f_code, frame.f_lasti) is _Fate.LOGGED


def is_log(name: str, value: Any, handlers: list[FunctionType], invariants: Iterable[Any]) -> bool:
    """Returns whether `handlers` only fill or print a container, and no invariant reads it."""
    codes = (code for it in handlers for code in codes_of(it.__code__))
    fates = {_fate(code, it.offset) for code in codes for it in _steps(code) if name in _names(it)}
    is_written = isinstance(value, list | deque | dict | set) and fates == {_Fate.LOGGED}
    return is_written and not _may_read(invariants, name, value)


@functools.lru_cache(maxsize=4096)
def _fate(code: CodeType, offset: int, variables: int = 3) -> _Fate:
    """Follows the result of an instruction through its statement, and so many local `variables`.

    An instruction takes the value if its source text contains that of the value.
    """
    steps = _steps(code)
    start = max(at for at, it in enumerate(steps) if it.offset <= offset)
    start += steps[start].opname == "PRECALL"
    span, last = steps[start].positions, start
    for at, step in enumerate(steps[start + 1 :] if None not in span else (), start + 1):
        name, text = step.opname, step.positions
        if at == last + 1 and name == "RETURN_VALUE":
            return _Fate.RETURNED
        if at == last + 1 and name == "STORE_FAST" and variables:
            reads = (it for it in steps if step.argval in _names(it) and it.opname != name)
            return min(
                (_fate(code, it.offset, variables - 1) for it in reads), default=_Fate.LOGGED
            )
        if name.startswith(("STORE", "POP_TOP")) or None in text:
            is_entry = name == "STORE_SUBSCR" and text[::2] == span[::2]
            return _Fate.LOGGED if is_entry else _Fate.USED
        if text[::2] <= span[::2] and span[1::2] <= text[1::2]:
            last = at
            if name in ("CALL", "CALL_KW"):
                # The text of each step of `a[i].b(c)` begins at `a`.
                callee = [it for it in steps[:at] if it.positions[::2] == text[::2] and _names(it)]
                if (fate := _fate_in_call(callee, is_target=text[::2] == span[::2])) is not None:
                    return fate
            elif not name.startswith(_COMPUTING):
                break
    return _Fate.USED


def _fate_in_call(callee: list[Any], *, is_target: bool) -> _Fate | None:
    """Returns `None` if the value lives on in the result. It is an argument, or the target."""
    if not callee or (callee[0].argval, len(callee)) == ("self", 2):
        return _Fate.USED
    owner, method = callee[0].argval, callee[-1].argval
    # A global that is no log is a gap of its own.
    is_entry = method in _WRITERS and (is_target or callee[0].opname == "LOAD_GLOBAL")
    is_output = (method == "write" and owner != "self") or (owner, method) == ("cx", "step")
    if is_entry or is_output or method in _PRINTERS:
        return _Fate.LOGGED
    return None if method in _FORMATTERS or (is_target and method == "setdefault") else _Fate.USED


@functools.lru_cache(maxsize=256)
def _steps(code: CodeType) -> list[Any]:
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
