"""Keeps `asyncio.gather` from hiding a mistake, such as a failed `assert`.

`gather` retrieves the exceptions of all its futures. It raises the first and discards the others,
or with `return_exceptions` puts them in a list that many programs ignore. In a world, a mistake
stays unretrieved until the program can have seen it. The same holds for one that
`run_coroutine_threadsafe` copies into a concurrent future, which never reports it.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import sys
from collections.abc import Callable
from types import FrameType
from typing import Any

from peerglass._world.failures import is_unretrieved, mistakes_in
from peerglass._world.unwinding import gather_of

_GatheringFuture: Any = vars(asyncio.tasks)["_GatheringFuture"]
_SUBMIT = asyncio.run_coroutine_threadsafe.__code__


class Gatherable(asyncio.Future[Any]):
    """A future whose mistake `gather` retrieves only in order to raise it, or one like it."""

    def exception(self) -> BaseException | None:
        error, caller = self._exception, sys._getframe(1)
        is_by_asyncio = caller.f_globals.get("__name__") in ("asyncio.tasks", "asyncio.futures")
        if error is None or not is_by_asyncio or not mistakes_in(error):
            return super().exception()
        if isinstance(copy := caller.f_locals.get("concurrent"), _Submitted):
            copy.source = self
            return error
        gather: Any = caller.f_locals.get("outer")
        # The loop does not create this future, so it cannot choose the class.
        if type(gather) is _GatheringFuture:
            gather.__class__ = _Gathering
        first = _earlier_exception(gather)
        is_discarded = first is not None and not mistakes_in(first)
        if is_discarded or caller.f_locals.get("return_exceptions"):
            return error
        return super().exception()


class _Gathering(Gatherable, _GatheringFuture):
    """The future of a `gather` that has met a mistake."""

    def set_result(self, results: Any, /) -> None:
        results = _Results(results)
        results.unretrieved = [*filter(is_unretrieved, self._children)]
        super().set_result(results)


def _retrieving(method: Callable[..., Any]) -> Any:
    def read(results: _Results, *arguments: Any) -> Any:
        while results.unretrieved:
            results.unretrieved.pop().exception()
        return method(results, *arguments)

    return read


class _Results(list[Any]):
    """What `gather` returns. Reading its items retrieves their exceptions, as an `except` does."""

    unretrieved: list[asyncio.Future[Any]]

    __iter__ = _retrieving(list.__iter__)
    __reversed__ = _retrieving(list.__reversed__)
    __getitem__ = _retrieving(list.__getitem__)
    __contains__ = _retrieving(list.__contains__)
    __eq__ = _retrieving(list.__eq__)
    __ne__ = _retrieving(list.__ne__)
    __repr__ = _retrieving(list.__repr__)
    __add__ = _retrieving(list.__add__)
    __radd__ = _retrieving(lambda *_: NotImplemented)
    copy = _retrieving(list.copy)
    count = _retrieving(list.count)
    index = _retrieving(list.index)
    pop = _retrieving(list.pop)


def watch_submission(caller: FrameType) -> None:
    """Replaces the class of the future that `caller` returns, if it submits a coroutine."""
    if caller.f_code is _SUBMIT:
        caller.f_locals["future"].__class__ = _Submitted


class _Submitted(concurrent.futures.Future[Any]):
    """What `run_coroutine_threadsafe` returns. Reading it retrieves its task's exception."""

    source: asyncio.Future[Any] | None = None

    def result(self, timeout: float | None = None) -> Any:
        self.exception(timeout)
        return super().result()

    def exception(self, timeout: float | None = None) -> BaseException | None:
        error = super().exception(timeout)
        if self.source:
            self.source.exception()
        return error

    def _get_snapshot(self) -> Any:
        """`wrap_future` reads a future with this from Python 3.15 on."""
        if self.source:
            self.source.exception()
        return super()._get_snapshot()  # pyright: ignore[reportAttributeAccessIssue]


def _earlier_exception(gather: Any) -> BaseException | None:
    """Returns the exception with which a `gather` has ended, or one around it."""
    if gather is None or gather.done():
        return gather and gather._exception
    return _earlier_exception(gather_of(gather).get("outer"))
