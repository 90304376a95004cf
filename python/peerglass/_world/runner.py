"""Runs a world's event loop, also inside another loop, and decides how its test ends."""

from __future__ import annotations

import asyncio
import signal
import threading
import time
import traceback
from collections import defaultdict
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from contextlib import ExitStack, contextmanager
from datetime import datetime
from typing import Any, TypeVar

from peerglass import _native
from peerglass._native import PeerglassError
from peerglass._search.result import add_note
from peerglass._world.checks import awaiting_conditions
from peerglass._world.failures import is_unretrieved, mistakes_in
from peerglass._world.frames import is_users, place
from peerglass._world.inputs import Inputs, outside
from peerglass._world.loop import _Loop
from peerglass._world.process import Process, keep_for_ever, retire
from peerglass._world.resources import Resources
from peerglass._world.unwinding import awaiting

T = TypeVar("T")

_LAST_TURNS = 100
"""The most turns that the loop gets after the test, for exceptions that are on their way."""

_OVERTIME_STEPS = 100
"""How often the overtime checks whether it can end."""

_STILL_RUNNING = (
    "the application was still running {:.3f} s after the end of the test: if it retrieves the "
    "exception later, let the test wait for that"
)

_CLEAN_UP_SECONDS = 3600
"""A clean-up is cancelled after this simulated time. It may wait for a task that has ended."""

_REAL_CLEAN_UP_SECONDS = 60
"""In a world that may use a real thread or socket, this much real time must have passed too."""

_MAX_CANCELLATIONS = 5
"""`close` abandons the tasks that outlast this many. Each nested clean-up may need its own."""

_STUCK = (
    "closing World(seed={}) has abandoned the tasks that outlasted {} cancellations: {}: raise "
    "`asyncio.CancelledError` again where it is caught"
)

_OWN_TASKS = ("shutdown_asyncgens", "shutdown_default_executor")
"""These tasks of the runner end with the generators and with the threads."""


class Runner:
    """Runs coroutines while a world advances."""

    def __init__(
        self, world: _native.NetWorld, seed: int, is_isolated: bool, date: datetime | None
    ) -> None:
        self._world, self._seed, self._is_isolated = world, seed, is_isolated
        with outside():
            self.loop = _Loop(world, seed)
        self._runner = asyncio.Runner(loop_factory=lambda: self.loop)
        self._runner.get_loop()
        self.inputs = Inputs(self.loop, seed, is_isolated, date)
        self.loop.on_escape = self.inputs.report_escape
        self.killed: list[Process] = []
        self._resources: defaultdict[str, Resources] = defaultdict(Resources)
        self._has_failed = False
        self._overdue = 0
        """How often the time for the clean-up has run out."""

    def start(self, name: str, application: Callable[[T], Awaitable[object]], peer: T) -> Process:
        """Starts an application in a new process."""
        self.inputs.cover(getattr(application, "__globals__", {}))
        process = Process(name, self._resources[name])
        self.loop.spawn(process, _host(self.loop, application, peer))
        return process

    def kill(self, process: Process) -> None:
        self.killed.append(process)
        self.loop.kill(process)

    def run(self, test: Awaitable[T], timeout: float | None) -> T:
        try:
            self._check_idle()
            if asyncio.isfuture(test) and test.get_loop() is not self.loop:
                raise PeerglassError(
                    "the task belongs to another event loop: call `asyncio.gather` or "
                    "`create_task` inside an `async def`, and pass that to `world.run`"
                )
        except PeerglassError:
            if asyncio.iscoroutine(test):
                test.close()
            raise
        if frame := getattr(test, "cr_frame", None):
            self.inputs.cover(frame.f_globals)
        return self._run(self._watch(test, timeout))

    def conclude(self, error: BaseException | None = None) -> None:
        """Raises the first exception that was never retrieved, or adds it to the test's `error`."""
        if self.loop.is_closed() or self._has_failed:
            return
        self._check_idle()
        self.loop.before_time = self.loop.after_time = None
        failures = self.loop.failures
        if suspects := failures.unretrieved():
            self._run(self._settle())
        if error is None and any(map(failures.may_be_retrieved_late, suspects)):
            suspects = self._run(self._overtime(suspects))
        for future in filter(is_unretrieved, suspects):
            why = {"message": "exception was never retrieved", "exception": future.exception()}
            self.loop.call_exception_handler({**why, "future": future})
        failures.fail_if_lost()
        killed = [(task, process) for process in self.killed for task in process.killed_tasks]
        failures.fail_if_unwinding(dict([*killed, *self.loop.tasks()]))
        if not failures.first.done():
            return
        self._has_failed, hidden = True, failures.first.result()
        if error is None:
            raise hidden
        text = "".join(traceback.format_exception(hidden)).rstrip()
        add_note(error, f"\nAn earlier exception may be the cause:\n{text}")

    def close(self, error: BaseException | None = None) -> None:
        """Concludes the test, cancels the tasks that are alive, and lets them finish."""
        if self.loop.is_closed():
            return
        self._check_idle()
        try:
            self.conclude(error)
        except BaseException as hidden:
            error = hidden
            raise
        finally:
            if stuck := self._end_tasks():
                why = _STUCK.format(self._seed, _MAX_CANCELLATIONS, ", ".join(stuck))
                if error is None:
                    raise PeerglassError(why)
                add_note(error, why)
        # After an earlier failure, an assertion in a clean-up is only its consequence.
        if self.loop.failures.first.done() and error is None and not self._has_failed:
            raise self.loop.failures.first.result()

    def _end_tasks(self) -> list[str]:
        """Closes the loop, and describes the tasks that it has had to abandon."""
        self.loop.is_ending = True
        self.loop.before_time = self.loop.after_time = None
        stuck: list[str] = []
        with self._running():
            self.loop.call_later(_CLEAN_UP_SECONDS, self._cancel_again, _real_time())
            try:
                self._runner.close()
            except RuntimeError:
                if self._overdue < _MAX_CANCELLATIONS:
                    raise
                stuck = [_described(*it) for it in self._users_tasks()]
                keep_for_ever(self.loop.tasks())
        with _outer_loop_suspended():
            retire(self.killed)
        return stuck

    def _cancel_again(self, start: float) -> None:
        # Simulated time races ahead while a clean-up waits for something real.
        may_be_real = self.inputs.escapes or not self._is_isolated
        if not may_be_real or _real_time() > start + _REAL_CLEAN_UP_SECONDS:
            tasks = [task for task, _ in self._users_tasks()]
            self._overdue += bool(tasks)
            if tasks and self._overdue >= _MAX_CANCELLATIONS:
                self.loop.stop()
            else:
                for task in tasks:
                    task.cancel()
        self.loop.call_later(_CLEAN_UP_SECONDS, self._cancel_again, start)

    def _users_tasks(self) -> list[tuple[asyncio.Task[Any], Process]]:
        return [
            (task, process)
            for task, process in self.loop.tasks()
            if getattr(task.get_coro(), "__name__", None) not in _OWN_TASKS
        ]

    def _check_idle(self) -> None:
        if self.loop.is_closed():
            raise PeerglassError("the world is closed: create a new one")
        if self.loop.is_running():
            raise PeerglassError(
                "the world is already running: inside it, use `await` and `asyncio.sleep`"
            )

    def _run(self, main: Coroutine[Any, Any, T]) -> T:
        with self._running():
            return self._runner.run(main)

    @contextmanager
    def _running(self) -> Iterator[None]:
        with _outer_loop_suspended(), self.inputs.simulated(), awaiting_conditions():
            self._world.set_running(True)
            try:
                yield
            finally:
                self._world.set_running(False)

    async def _watch(self, test: Awaitable[T], timeout: float | None) -> T:
        task, failure = asyncio.ensure_future(test), self.loop.failures.first
        both: list[asyncio.Future[Any]] = [task, failure]
        try:
            await asyncio.wait(both, timeout=timeout, return_when=asyncio.FIRST_COMPLETED)
        finally:
            # Also after Ctrl-C, so that the next run does not continue this test.
            is_late = task.cancel()
        if failure.done():
            self._has_failed = True
            raise failure.result()
        if is_late:
            raise TimeoutError(f"the test timed out after {timeout} s of World(seed={self._seed})")
        return task.result()

    async def _settle(self) -> None:
        for _ in range(_LAST_TURNS):
            if self.loop.is_idle():
                break
            await asyncio.sleep(0)

    async def _overtime(self, suspects: list[Any]) -> list[Any]:
        """Gives applications the time that faults have cost them, and returns the new suspects."""
        failures, end = self.loop.failures, self.loop.time()
        for _ in range(_OVERTIME_STEPS):
            if failures.first.done() or not any(map(failures.may_be_retrieved_late, suspects)):
                break
            await asyncio.sleep(failures.overtime / _OVERTIME_STEPS)
        for late in filter(failures.may_be_retrieved_late, suspects):
            add_note(late._exception, _STILL_RUNNING.format(self.loop.time() - end))
        await self._settle()
        # An exception from the overtime has had no time to be retrieved.
        unretrieved: list[Any] = failures.unretrieved()
        return [it for it in unretrieved if it in suspects or mistakes_in(it._exception)]


async def _host(loop: _Loop, application: Callable[[T], Awaitable[object]], peer: T) -> None:
    try:
        await application(peer)
    except (asyncio.CancelledError, GeneratorExit, KeyboardInterrupt, SystemExit):
        raise
    except BaseException as error:  # `pytest.fail` raises no `Exception`.
        loop.failures.fail(error, loop.process)


def _described(task: asyncio.Task[Any], process: Process) -> str:
    frames = [frame for _, frame, _ in awaiting(task.get_coro()) if is_users(frame)]
    if not frames:
        return f"a task in {process}"
    return f"`{frames[-1].f_code.co_name}` in {process} ({place(frames[-1], frames[-1].f_lineno)})"


@contextmanager
def _outer_loop_suspended() -> Iterator[None]:
    """Hides this thread's running loop, such as a notebook's, because asyncio allows only one.

    The outer loop is blocked meanwhile, as by any synchronous call, so nothing in it can affect the
    simulation. The functions used are those that asyncio exports for custom event loops.
    """
    with ExitStack() as undo:
        if outer := asyncio._get_running_loop():
            if task := asyncio.current_task(outer):
                asyncio._leave_task(outer, task)
                undo.callback(asyncio._enter_task, outer, task)
            asyncio._set_running_loop(None)
            undo.callback(asyncio._set_running_loop, outer)
            # The outer loop's handler for Ctrl-C would act only once that loop runs again.
            is_main = threading.current_thread() is threading.main_thread()
            if is_main and callable(handler := signal.getsignal(signal.SIGINT)):
                signal.signal(signal.SIGINT, signal.default_int_handler)
                undo.callback(signal.signal, signal.SIGINT, handler)
        yield


def _real_time() -> float:
    with outside():
        return time.monotonic()
