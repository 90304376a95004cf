"""The exceptions that fail a world's test.

One that ends an application or a callback fails it at once. One in a task or a future fails it
when it can no longer be retrieved: at once if nothing refers to the task, and otherwise at the end.

A handler may raise on purpose, so `Net` catches its exceptions. Those that are always mistakes fail
the test at once. A hunt also compares the others with those of runs without faults.
While a world closes, a clean-up may find its peers gone, so only those mistakes count.
"""

from __future__ import annotations

import asyncio
import gc
import itertools
import sys
import traceback
from collections.abc import Container, Mapping
from typing import TYPE_CHECKING, Any, NamedTuple

from peerglass._native import PeerglassError
from peerglass._search.result import add_note
from peerglass._world.frames import Signature, is_deliberate, leaves, signature
from peerglass._world.process import Process
from peerglass._world.unwinding import pending_exceptions, replaced_exceptions

if TYPE_CHECKING:
    from peerglass._world.loop import _Loop


class _Origin(NamedTuple):
    number: int
    process: Process
    time: float
    turn: int
    """The iteration of the event loop."""
    is_of_stopped_peer: bool


class Failures:
    """Collects the exceptions of one event loop."""

    def __init__(self, loop: _Loop, seed: int) -> None:
        self._loop, self._seed = loop, seed
        self.first: asyncio.Future[BaseException] = asyncio.Future(loop=loop)
        """The exception that ends the current run, and every later one."""
        self._numbers = itertools.count()
        self._is_search_needed = False
        self._lost: list[tuple[_Origin, BaseException]] = []
        self.survived: set[Signature] = set()
        """The exceptions of handlers that have not failed the test."""
        self.expected: Container[Signature] | None = None
        """If it is set, a handler's accidental exception fails the test unless it is in here."""
        self.unexpected: Signature | None = None
        """The exception that has failed the test for that reason."""
        self.gaps: set[str] = set()
        """Why the test may have passed without checking anything."""
        self.overtime = 0.0
        """The most seconds by which a hunt's faults may have set an application back."""

    def fail(self, error: BaseException, process: Process) -> None:
        """Fails the test with an exception that is raised now."""
        if not process.is_killed:
            self._fail(error, f"in {process}", self._loop.time())

    def handler_raised(self, error: Exception, process: Process, rejects: bool) -> None:
        """Judges a handler's exception, which `rejects` its item or else is only logged."""
        if process.is_killed or self.first.done():
            return
        where, now = f"raised by a handler in {process}", self._loop.time()
        if mistakes := mistakes_in(error):
            self._fail(mistakes[0], where, now)
            return
        for it in leaves(error):
            if is_of_stopped_peer(it) or (rejects and (is_deliberate(it) or is_operational(it))):
                continue
            if self.expected is not None and signature(it) not in self.expected:
                self.unexpected = signature(it)
                self._fail(it, f"only with faults, {where}", now)
                return
            self.survived.add(signature(it))

    def fail_in_clean_up(self, error: BaseException, task: Any) -> None:
        """Judges an exception that has ended a task or a generator while the world closes."""
        origin = _origin(task)
        where = f"in a clean-up in {origin.process}" if origin else "in a clean-up"
        self._fail(error, where, self._loop.time())

    def note(self, future: Any, process: Process, turn: int) -> None:
        """Notes where and when a future has got its exception."""
        is_stopped = is_of_stopped_peer(future._exception)
        future._origin = _Origin(next(self._numbers), process, self._loop.time(), turn, is_stopped)
        self._is_search_needed = True

    def note_foreign_future(self) -> None:
        """Notes that some future will not tell when it gets an exception."""
        self._is_search_needed = True

    def fail_if_unwinding(self, tasks: Mapping[asyncio.Task[Any], Process]) -> None:
        """Fails the test with a mistake that the unfinished clean-up of a task holds back."""
        for task, process in tasks.items():
            # As in `_is_cut_short`, the runs without that crash show what follows the clean-up.
            errors = () if process.is_killed_by_hunt else pending_exceptions(task, tasks)
            for mistake in (it for error in errors for it in mistakes_in(error)):
                self._fail(mistake, f"still waiting for a clean-up in {process}", self._loop.time())

    def lose(
        self, future: asyncio.Future[Any], error: BaseException, test: Process, turn: int
    ) -> None:
        """Handles an exception that was never retrieved."""
        unknown = _Origin(-1, test, self._loop.time(), turn, is_of_stopped_peer(error))
        origin = _origin(future) or unknown
        if all(_is_excused(it, origin) for it in leaves(error)):
            return
        # A future that is freed later may owe that to the garbage collector, which has no seed.
        if turn <= origin.turn + 1:
            self._fail_unretrieved(origin, error)
        else:
            self._lost.append((origin, error))

    def fail_if_lost(self) -> None:
        """Fails the test with the earliest exception that `lose` has put aside."""
        if lost := [it for it in self._lost if not _is_cut_short(it[1], it[0])]:
            self._fail_unretrieved(*min(lost, key=lambda it: it[0].number))

    def unretrieved(self) -> list[asyncio.Future[Any]]:
        """Returns the futures that hold an exception which has not been retrieved so far."""
        if not self._is_search_needed:
            return []
        # The loop does not see every future being created, such as that of `gather`.
        futures = [it for it in gc.get_objects() if issubclass(type(it), asyncio.Future)]
        found = [it for it in futures if is_unretrieved(it) and it.get_loop() is self._loop]
        # One of unknown origin may belong to a killed process, which would excuse it.
        found = [it for it in found if _origin(it) or not is_operational(it._exception)]
        self._is_search_needed = bool(found)
        return sorted(found, key=lambda it: (_origin(it) or (-1,))[0])

    def may_be_retrieved_late(self, future: Any) -> bool:
        """Returns whether faults may have kept a running application from retrieving it."""
        origin = _origin(future)
        if not self.overtime or not is_unretrieved(future) or not origin:
            return False
        running = (process for _, process in self._loop.tasks() if process is not self._loop.test)
        return origin.process in running and not _is_excused(future._exception, origin)

    def _fail_unretrieved(self, origin: _Origin, error: BaseException) -> None:
        self._fail(error, f"never retrieved, in {origin.process}", origin.time)

    def _fail(self, error: BaseException, where: str, time: float) -> None:
        errors = [error]
        if self._loop.is_ending:
            # A `finally` may use a variable whose assignment the world has cancelled.
            errors = [it for it in mistakes_in(error) if not isinstance(it, UnboundLocalError)]
        if errors and not self.first.done():
            add_note(errors[0], f"{where} at {time:.3f} s of World(seed={self._seed})")
            self.first.set_result(errors[0])


def mistakes_in(error: BaseException) -> list[BaseException]:
    """Returns those parts of an exception that no program raises on purpose."""
    parts = (it for raised in (*replaced_exceptions(error), error) for it in leaves(raised))
    pytest = sys.modules.get("pytest")
    kinds = (AssertionError, NameError, *([pytest.fail.Exception] if pytest else []))
    return [it for it in parts if isinstance(it, kinds)]


def is_unretrieved(future: asyncio.Future[Any]) -> bool:
    """Returns whether a future has an exception that was not read, without reading it."""
    return future._log_traceback


def is_operational(error: BaseException | None) -> bool:
    """Returns whether an exception is one that correct programs get, such as a timeout."""
    if isinstance(error, BaseExceptionGroup):
        return all(map(is_operational, error.exceptions))
    return isinstance(error, PeerglassError | TimeoutError)


def is_of_stopped_peer(error: BaseException | None) -> bool:
    """Returns whether an exception comes from a call on a peer that is closed or has crashed."""
    if isinstance(error, BaseExceptionGroup):
        return all(map(is_of_stopped_peer, error.exceptions))
    if not isinstance(error, PeerglassError):
        return False
    owners = (
        getattr(frame.f_locals.get("self"), "_owner", None)
        for frame, _ in traceback.walk_tb(error.__traceback__)
        if str(frame.f_globals.get("__name__")).startswith("peerglass.net.")
        and "self" in frame.f_code.co_varnames
    )
    return any(it and it.has_stopped for it in owners)


def _is_excused(error: BaseException, origin: _Origin) -> bool:
    # asyncio has raised these two out of the run.
    if isinstance(error, KeyboardInterrupt | SystemExit) or _is_cut_short(error, origin):
        return True
    # A killed process might still have retrieved it, and a peer that stops ends all of its calls.
    has_stopped = origin.process.is_killed or origin.is_of_stopped_peer
    return has_stopped and is_operational(error) and not mistakes_in(error)


def _is_cut_short(error: BaseException, origin: _Origin) -> bool:
    """A hunt's crash may precede any `except`. Runs without that crash show whether one follows."""
    return origin.process.is_killed_by_hunt and isinstance(error, Exception)


def _origin(future: asyncio.Future[Any]) -> _Origin | None:
    """Returns what was noted of a future or, for that of `gather`, of its first failed child."""
    noted = [getattr(it, "_origin", None) for it in (future, *getattr(future, "_children", ()))]
    return min(filter(None, noted), default=None)
