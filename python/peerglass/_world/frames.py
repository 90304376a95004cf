"""Tells the user's code from that of Python, its tools and this package, also in tracebacks."""

from __future__ import annotations

import dis
import os
import traceback
from types import FrameType
from typing import NamedTuple

from peerglass._records.modules import is_standard

_TOOLS = {
    *("pytest", "_pytest", "pytest_timeout", "pluggy", "xdist", "execnet", "coverage"),
    *("IPython", "ipykernel", "jupyter_client", "zmq", "tornado", "debugpy", "_pydevd_bundle"),
}
"""Like the standard library, these are not under test, and keep the system's clocks and seeds."""
_LOOKUPS = ("__getitem__", "__delitem__", "__missing__", "__getattr__")
_DELIBERATE = "__peerglass_deliberate__"


class Signature(NamedTuple):
    """What two runs have in common if they raise the same exception."""

    kind: type
    line: str
    """The user's innermost line in the traceback, if it has one."""

    def __str__(self) -> str:
        return self.kind.__name__ + (self.line and f" at {self.line}")


def is_system(module: object) -> bool:
    """Returns whether a module's name is of the standard library or a development tool."""
    package = str(module).partition(".")[0]
    return package in _TOOLS or is_standard(package)


def is_users(frame: FrameType) -> bool:
    """Returns whether a frame runs code outside this package and the standard library."""
    return is_users_module(_package(frame))


def is_users_module(module: object) -> bool:
    """Returns the same for the name of a module."""
    return not is_system(module) and str(module).partition(".")[0] != "peerglass"


def is_assertion(frame: FrameType) -> bool:
    """Returns whether a frame is that of `assert_eventually`."""
    return frame.f_code.co_qualname == "assert_eventually"


def _package(frame: FrameType) -> str:
    return str(frame.f_globals.get("__name__")).partition(".")[0]


def place(frame: FrameType, line: int) -> str:
    return f"{os.path.basename(frame.f_code.co_filename)}:{line}"


def leaves(error: BaseException) -> list[BaseException]:
    """Returns the exceptions in a group and its subgroups, or else the exception itself."""
    if isinstance(error, BaseExceptionGroup):
        return [leaf for it in error.exceptions for leaf in leaves(it)]
    return [error]


def signature(error: BaseException) -> Signature:
    """Returns the signature of an exception, or of the first one in a group."""
    error = leaves(error)[0]
    lines = [
        f"{place(frame, line)}, in {frame.f_code.co_name}"
        for frame, line in traceback.walk_tb(error.__traceback__)
        if is_users(frame)
    ]
    return Signature(type(error), lines[-1] if lines else "")


def note_if_deliberate(error: BaseException, setter: FrameType) -> None:
    """Marks an exception that the user's code puts in a future, unless it only passes that on."""
    # The loop is the caller after `call_later(1, future.set_exception, error)`.
    is_scheduled = setter.f_globals.get("__name__") == "asyncio.events"
    if error.__traceback__ is None and (is_users(setter) or is_scheduled):
        vars(error)[_DELIBERATE] = True


def is_deliberate(error: BaseException) -> bool:
    """Returns whether a handler's exception began at a `raise` or `set_exception` of the user's.

    In another package than the handler's, a failed `carts[key]` is as accidental as with a `dict`.
    """
    if _DELIBERATE in vars(error):
        return True
    last = error.__traceback__
    while last and last.tb_next:
        last = last.tb_next
    if last is None or not is_users(last.tb_frame):
        return False
    handler = next(it for it, _ in traceback.walk_tb(error.__traceback__) if is_users(it))
    if last.tb_frame.f_code.co_name in _LOOKUPS and _package(last.tb_frame) != _package(handler):
        return False
    return dis.opname[last.tb_frame.f_code.co_code[last.tb_lasti]] == "RAISE_VARARGS"
