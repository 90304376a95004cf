"""Reads the source of a frame to tell whether it has caught an exception, or is going to."""

from __future__ import annotations

import ast
import contextlib
import functools
import inspect
import linecache
import sys
from types import FrameType
from typing import Any

from peerglass._world.frames import leaves

_Block = ast.Try | ast.TryStar | ast.With | ast.While
_EXITS = ast.Await | ast.AsyncFor | ast.AsyncWith | ast.Break | ast.Raise | ast.Return


def may_have_caught(frame: FrameType, line: int) -> bool:
    """Returns whether a line is in an `except` clause, or has no source that would tell."""
    if (blocks := _blocks(frame)) is None:
        return True
    clauses = (it for block in blocks for it in getattr(block, "handlers", ()))
    return any(_has_line([it], line) for it in clauses)


def will_catch(frame: FrameType, error: BaseException) -> bool:
    """Returns whether an `except`, `suppress` or `pytest.raises` is around the current line."""
    return any(_stops(it, frame, error) for it in _around(frame))


def will_retry(frame: FrameType, error: BaseException) -> bool:
    """Returns whether a `while` loop catches an exception, and has no other way to end on it."""
    blocks = _around(frame)
    tried = (it for block in blocks if _stops(block, frame, error) for it in block.body)
    guarded = {node for statement in tried for node in ast.walk(statement)}
    loops = ({*ast.walk(it)} for it in blocks if isinstance(it, ast.While))
    return any(
        guarded and guarded < nodes and not any(isinstance(it, _EXITS) for it in nodes - guarded)
        for nodes in loops
    )


def _around(frame: FrameType) -> list[_Block]:
    # A block around the function's definition is not around its call.
    own = (it for it in _blocks(frame) or () if it.lineno >= frame.f_code.co_firstlineno)
    return [it for it in own if _has_line(it.body, frame.f_lineno)]


def _stops(block: _Block, frame: FrameType, error: BaseException) -> bool:
    if isinstance(block, ast.While):
        return False
    if isinstance(block, ast.With):
        catchers = [contextlib.suppress, getattr(sys.modules.get("pytest"), "raises", ...)]
        calls = (it.context_expr for it in block.items if isinstance(it.context_expr, ast.Call))
        kinds = [kind for it in calls if _value(it.func, frame) in catchers for kind in it.args]
        return any(_matches(error, it, frame) for it in kinds)
    raised = leaves(error)[0] if isinstance(block, ast.TryStar) else error
    for clause in block.handlers:
        if clause.type is None or _matches(raised, clause.type, frame):
            return not _raises_again(clause)
    return False


def _raises_again(clause: ast.ExceptHandler) -> bool:
    raised = (it.exc for it in ast.walk(clause) if isinstance(it, ast.Raise))
    return any(it is None or (isinstance(it, ast.Name) and it.id == clause.name) for it in raised)


def _matches(error: BaseException, kinds: ast.expr, frame: FrameType) -> bool:
    try:
        return isinstance(error, _value(kinds, frame))
    except TypeError:
        return False


def _value(expression: ast.expr, frame: FrameType) -> Any:
    """Looks up names, attributes and tuples of them. Anything else might have an effect."""
    match expression:
        case ast.Name(name):
            return (frame.f_builtins | frame.f_globals | dict(frame.f_locals)).get(name)
        case ast.Attribute(owner, name):
            return inspect.getattr_static(_value(owner, frame), name, None)
        case ast.Tuple(items):
            return tuple(_value(it, frame) for it in items)
    return None


def _has_line(nodes: list[Any], line: int) -> bool:
    return nodes[0].lineno <= line <= nodes[-1].end_lineno


def _blocks(frame: FrameType) -> list[_Block] | None:
    return _blocks_in("".join(linecache.getlines(frame.f_code.co_filename, frame.f_globals)))


# A hunt asks for every exception of a handler, in every run.
@functools.lru_cache(maxsize=32)
def _blocks_in(source: str) -> list[_Block] | None:
    try:
        module = ast.parse(source)
    except SyntaxError:
        return None
    return [it for it in ast.walk(module) if isinstance(it, _Block)] if module.body else None
