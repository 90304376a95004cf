"""The test's end of the channel: a module `solution` whose contents live in another process.

Everything that arrives here is untrusted. The solution may call the functions that a test passed
to it and read the public attributes of the objects that a test passed to it, and nothing else.
"""

from __future__ import annotations

import builtins
import dataclasses
import sys
from collections.abc import Collection
from enum import Enum
from types import CodeType, FrameType, ModuleType, TracebackType
from typing import IO, Any, NoReturn

from peerglass._native import Context
from peerglass.assignment import _proxies
from peerglass.assignment._causes import Cause
from peerglass.assignment._channel import Channel
from peerglass.assignment._failure import FatalError
from peerglass.assignment._proxies import Proxy
from peerglass.assignment._values import TYPES, is_special
from peerglass.protocol import Protocol


class Client(Channel):
    """Calls a solution."""

    has_proxies = True

    def __init__(self, reader: IO[bytes], writer: IO[bytes], shared: Collection[str]) -> None:
        super().__init__(reader, writer, shared)
        self.fatal: FatalError | None = None
        """Why calls ended. The test fails then, even if it caught the exception."""

    def load(self) -> ModuleType:
        """Runs the solution's file, and returns a stand-in for its module."""
        original, classes, names = self.request("load")
        client = self

        class Solution(ModuleType):
            def __getattr__(self, name: str) -> Any:
                if name == "__all__":
                    return _importable(names, sys._getframe(1).f_globals)
                if is_special(name):
                    raise AttributeError(name)
                return client.request("get", original, name)

            def __setattr__(self, name: str, value: Any) -> None:
                client.request("set", original, name, value)

        module = Solution("solution")
        # The engine looks message classes up here before a run starts.
        vars(module).update({name: kind for name, kind in classes.items() if not is_special(name)})
        return module

    def perform(self, operation: str, arguments: tuple[Any, ...]) -> Any:
        match operation, arguments:
            case "cx", (Context() as cx, "_logged_now", _, _):
                return cx._logged_now
            case "cx", (Context() as cx, str(name), values, keywords) if name[0] != "_":
                member = getattr(cx, name)
                is_property = name in ("now", "peers", "neighbours", "ask")
                return member if is_property else member(*values, **keywords)
            case "call", (function, values, keywords) if self._is_offered(function):
                return function(*values, **keywords)
            case "get", (target, str(name)) if self._is_offered(target):
                if name.startswith("_"):
                    raise AttributeError(f"`{name}` is private to the test")
                return getattr(target, name)
            case "describe", (int(number),) if isinstance(self._exported[number], type):
                return _proxies.describe(self._exported[number]) | {"methods": [], "properties": []}
        self.fail("the solution made a request that the grader does not allow")

    def _is_offered(self, value: Any) -> bool:
        return self.is_exported(value) and not isinstance(value, type)

    def is_copied(self, value: Any, wants_copies: bool) -> bool:
        kind = type(value)
        return isinstance(value, Proxy) or dataclasses.is_dataclass(kind) or self.is_shared(kind)

    def refer(self, value: Any) -> list[Any]:
        if isinstance(value, Context):
            return ["context", self.export(value), value.me.number]
        if isinstance(value, ModuleType | FrameType | CodeType | TracebackType):
            # Their public attributes lead to the test's source and variables.
            raise TypeError(f"a test cannot pass a {type(value).__name__} to a solution")
        if not isinstance(value, type):
            return ["handle", self.export(value), type(value).__name__]
        if issubclass(value, Proxy):
            return ["yours", self._subclass(value)]
        is_data = dataclasses.is_dataclass(value) or issubclass(value, Enum | tuple)
        if not is_data and not self.is_shared(value):
            raise TypeError(f"a test cannot pass the class {value.__name__} to a solution")
        return ["class", self.export(value)]

    def _subclass(self, kind: type) -> int:
        """Repeats a test's subclass at the other end, so that the solution sees its overrides."""
        bases = [base for base in kind.__mro__ if self.number_at_owner(base) is not None]
        members: dict[str, Any] = {}
        for base in reversed(kind.__mro__):
            if base in bases:
                members = {name: item for name, item in members.items() if name not in vars(base)}
            elif base is not Protocol:
                members |= {name: item for name, item in vars(base).items() if not is_special(name)}
        methods = [name for name, item in members.items() if _proxies.is_method(item)]
        number = int(self.request("subclass", kind.__name__, bases, members, methods))
        self.bind(number, kind)
        return number

    def report(self, why: Exception) -> tuple[type, str]:
        if isinstance(why, AssertionError):
            # An assertion in a callback of the test: the solution must not catch it.
            self.fail(str(why) or "an assertion of the test failed")
        return next(kind for kind in type(why).__mro__ if kind in TYPES.values()), ""

    def send(self, line: list[Any]) -> None:
        if self.fatal:
            raise self.fatal
        super().send(line)

    def fail(self, explanation: str | None, cause: Cause = Cause.OTHER) -> NoReturn:
        self.fatal = self.fatal or FatalError(explanation or "", cause)
        raise self.fatal


def _importable(names: list[str], importer: dict[str, Any]) -> list[str]:
    """Returns the names for `import *`: none that the test or pytest already gives a meaning."""
    reserved = ("_", "test", "pytest", "setup", "teardown")
    free = set(names) - {*importer, *vars(builtins)}
    return sorted(name for name in free if not name.lower().startswith(reserved))
