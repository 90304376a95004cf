"""An asyncio event loop on the virtual clock of a world, which hosts many simulated processes.

A context variable names the process of every task, timer and callback, and asyncio hands it on to
whatever they start. The seed orders the callbacks of different processes, and timers with the same
deadline. The callbacks of one process keep the order that asyncio guarantees.

asyncio has no public way to read its queues, so this module uses some of its private attributes.
"""

from __future__ import annotations

import asyncio
import itertools
import selectors
import sys
import threading
from collections import deque
from collections.abc import AsyncGenerator, Callable, Coroutine, Iterator
from contextvars import Context, ContextVar, copy_context
from random import Random
from typing import Any, cast

from peerglass import _native
from peerglass._world.failures import Failures, is_operational, mistakes_in
from peerglass._world.frames import note_if_deliberate
from peerglass._world.gathering import Gatherable, watch_submission
from peerglass._world.process import Process
from peerglass._world.resources import Resources

# Bounds of one simulation step, in seconds. The minimum keeps a task that never waits from
# stopping the clock, and the maximum keeps Ctrl-C responsive.
_LEAST, _MOST = 1e-6, 60.0

Step = asyncio.Task[Any] | Callable[..., object]


class _Selector(selectors.SelectSelector):
    """A selector that advances the simulation instead of blocking."""

    def __init__(self, loop: _Loop) -> None:
        super().__init__()
        self._loop = loop

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        self._loop.begin_turn(_MOST if timeout is None else timeout)
        return super().select(0)

    def register(self, fileobj: Any, events: int, data: Any = None) -> selectors.SelectorKey:
        self._loop.on_escape("socket")
        return super().register(fileobj, events, data)


class _Task(Gatherable, asyncio.Task[Any]):
    """Task groups iterate over sets of tasks, whose order must not depend on memory addresses."""

    def __init__(self, number: int, coroutine: Any, **options: Any) -> None:
        self._number = number
        super().__init__(coroutine, **options)

    def __hash__(self) -> int:
        return self._number

    def cancel(self, msg: Any = None) -> bool:
        # Cancelling a task that has failed would count as retrieving its exception.
        if self.done() and not is_operational(self._exception):
            return False
        return super().cancel(msg)


class _Future(Gatherable):
    def __init__(self, number: int, loop: _Loop) -> None:
        super().__init__(loop=loop)
        self._number, self.process = number, loop.process

    def __hash__(self) -> int:
        return self._number

    def set_exception(self, exception: Any, /) -> None:
        super().set_exception(exception)
        note_if_deliberate(cast(BaseException, self._exception), sys._getframe(1))
        loop: Any = self.get_loop()
        loop.failures.note(self, self.process, loop.turn)


class _Deadline(float):
    """The time of a timer, with a rank that breaks ties."""

    rank: float

    def __lt__(self, other: float) -> bool:
        if isinstance(other, _Deadline) and self == other:
            return self.rank < other.rank
        return super().__lt__(other)


class _Loop(asyncio.SelectorEventLoop):
    _ready: deque[Any]
    _scheduled: list[Any]
    _selector: _Selector
    _clock_resolution: float
    _asyncgens: Any
    _transports: Any

    def __init__(self, world: _native.NetWorld, seed: int) -> None:
        self._world: _native.NetWorld | None = world
        # The world cannot be asked while it advances, as in a condition of `drop_if`.
        self._now = world.now()
        self._order = Random(f"order {seed}") if seed else None
        self._thread = threading.get_ident()
        self.test = Process(None)
        self._process = ContextVar[Process]("process")
        # For the loop's own callbacks, which no crash may drop.
        self._own_context = self._context_of(self.test, Context())
        self._tasks: dict[asyncio.Task[Any], Process] = {}
        self._future_numbers = itertools.count()
        self._dying: list[Process] = []
        """The processes that have killed themselves in this turn, and run on until they wait."""
        self.turn = 0
        self.is_ending = False
        """Whether the test is over, so that only a mistake can still fail it."""
        self.on_escape: Callable[[str], None] = lambda what: None
        """Called when the loop is used with a real socket or thread."""
        self.is_control: Callable[[object], bool] = lambda callback: False
        """Tells whether a callback acts on the world from outside, as a restart does."""
        self.before_time: Callable[[], bool] | None = None
        """Called after each turn's callbacks. It returns whether it has changed anything."""
        self.after_time: Callable[[], object] | None = None
        """Called when time has passed, before the next callbacks."""
        super().__init__(_Selector(self))
        self.failures = Failures(self, seed)
        numbers = itertools.count()
        self.set_task_factory(
            lambda loop, coroutine, **options: _Task(next(numbers), coroutine, loop=loop, **options)
        )

    @property
    def process(self) -> Process:
        """The process whose code is running."""
        process = self._process.get(None)
        # `Context().run(...)` hides the variable from a task's own code.
        if not process and asyncio._get_running_loop() is self and (task := asyncio.current_task()):
            process = self._tasks.get(task)
        return process or self.test

    @property
    def peerglass_resources(self) -> Resources | None:
        """Those of the running application. `resources.py` asks any loop for this name."""
        return self.process.resources

    def spawn(self, process: Process, main: Coroutine[Any, Any, None]) -> None:
        self._context_of(process, copy_context()).run(self.create_task, main)

    def kill(self, process: Process) -> None:
        """Ends the tasks, timers and callbacks of a process, without running any of its code."""
        process.kill()
        # This comes first, because a file is flushed when the last callback lets go of it.
        self._release(process)
        if self.process is process:
            self._dying.append(process)
        readers = [it for key in self._selector.get_map().values() for it in key.data if it]
        for handle in (*self._ready, *self._scheduled, *readers):
            if self._owner(handle) is process:
                handle.cancel()
        self._asyncgens -= process.generators
        for task, owner in list(self._tasks.items()):
            if owner is process and not task.done():
                self._kill_task(task, process)

    def tasks(self) -> list[tuple[asyncio.Task[Any], Process]]:
        return [*self._tasks.items()]

    def ready_steps(self) -> Iterator[tuple[Process, Step]]:
        """Yields the tasks and the plain callbacks that are about to run."""
        end = self._now + self._clock_resolution
        timers = self._scheduled if self._scheduled and self._scheduled[0].when() < end else ()
        for handle in (*self._ready, *sorted(it for it in timers if it.when() < end)):
            if not handle.cancelled():
                yield self._owner(handle), _task_of(handle._callback) or handle._callback

    def is_idle(self) -> bool:
        return not self._ready

    def begin_turn(self, timeout: float) -> None:
        """Lets at most `timeout` seconds pass, and orders the callbacks that are then ready."""
        self.turn += 1
        self._thread = threading.get_ident()
        while self._dying:
            self._release(self._dying.pop())
        has_changed = self.before_time and self.before_time()
        self._advance(0 if has_changed else timeout)
        if self.after_time:
            self.after_time()
        if self._order and len(self._ready) > 1:
            self._interleave(self._order)

    def block(self, seconds: float) -> None:
        """Lets time pass in which no callback runs, as `time.sleep` does."""
        end = self._now + seconds
        # The callbacks of other peers that become ready must not die with the sleeping process.
        neutral = self._context_of(self.test, copy_context())
        while self._now < end and not self.is_closed():
            neutral.run(self._advance, end - self._now)

    def time(self) -> float:
        return self._now

    def close(self) -> None:
        super().close()
        # Killed tasks keep the loop alive.
        self._world = None

    def create_future(self) -> asyncio.Future[Any]:
        return _Future(next(self._future_numbers), self)

    def get_debug(self) -> bool:
        # This call is all that a loop sees of `asyncio.Future()`.
        if sys._getframe(1).f_globals.get("__package__") not in ("asyncio", __package__):
            self.failures.note_foreign_future()
        return super().get_debug()

    def create_task(self, coro: Any, **options: Any) -> asyncio.Task[Any]:
        context = options.get("context")
        if context is not None and context.get(self._process, self.test) is not self.process:
            options["context"] = self._context_of(self.process, context.copy())
        task = super().create_task(coro, **options)
        # An eager task has not been through `call_soon`.
        self._adopt(task, self.process)
        return task

    def call_soon(
        self, callback: Any, *args: Any, context: Context | None = None
    ) -> asyncio.Handle:
        handle = self._admit(super().call_soon(callback, *args, context=context))
        # This also finds the tasks that `asyncio.Task(...)` creates.
        if task := _task_of(callback):
            self._adopt(task, self._owner(handle))
        # The `set_exception` of a plain `asyncio.Future()` shows only when it wakes its waiters.
        if args and type(args[0]) is asyncio.Future and args[0]._exception is not None:
            note_if_deliberate(args[0]._exception, sys._getframe(1))
        return handle

    def call_soon_threadsafe(
        self, callback: Any, *args: Any, context: Context | None = None
    ) -> asyncio.Handle:
        if threading.get_ident() != self._thread:
            super().call_soon_threadsafe(self.on_escape, "thread", context=self._own_context)
        else:  # A real thread may read its future only after the world has ended.
            watch_submission(sys._getframe(1))
        return self._admit(super().call_soon_threadsafe(callback, *args, context=context))

    def call_at(
        self, when: float, callback: Any, *args: Any, context: Context | None = None
    ) -> asyncio.TimerHandle:
        if self.is_control(callback):
            # A peer that crashes itself can thus schedule its restart.
            context = self._own_context
        if self._order:
            when = _Deadline(when)
            when.rank = self._order.random()
        return self._admit(super().call_at(when, callback, *args, context=context))

    def run_in_executor(self, executor: Any, func: Any, *args: Any) -> Any:
        self.on_escape("thread")
        return super().run_in_executor(executor, func, *args)

    async def shutdown_default_executor(self, timeout: float | None = None) -> None:
        # The timeout of Python 3.12 would pass in simulated time, before any thread can end.
        await super().shutdown_default_executor()

    def default_exception_handler(self, context: dict[str, Any]) -> None:
        error, handle = context.get("exception"), context.get("handle")
        if error is None:
            super().default_exception_handler(context)
        elif self.is_ending:
            super().default_exception_handler(context)
            self.failures.fail_in_clean_up(error, context.get("task") or context.get("future"))
        elif (future := context.get("future")) is not None:
            self.failures.lose(future, error, self.test, self.turn)
        else:
            self.failures.fail(error, self._owner(handle) if handle else self.process)

    def _asyncgen_firstiter_hook(self, generator: AsyncGenerator[Any, Any]) -> None:
        self.process.generators.add(generator)
        if not self.process.is_killed:
            self._asyncgens.add(generator)

    def _release(self, process: Process) -> None:
        if not process.resources:
            return
        descriptors = {it.fileno() for it in process.resources.sockets} - {-1}
        process.resources.release()
        # A new socket may get the number of a closed one.
        for descriptor in descriptors:
            # Its destructor would warn that it was never closed.
            if transport := self._transports.pop(descriptor, None):
                transport._sock = None
            self.remove_reader(descriptor)
            self.remove_writer(descriptor)

    def _advance(self, most: float) -> None:
        assert self._world is not None
        self._world.advance(min(max(most, _LEAST), _MOST))
        self._now = self._world.now()

    def _interleave(self, order: Random) -> None:
        """Shuffles the processes' turns. The test keeps its place, so it sees what it started."""
        # Another thread may append meanwhile.
        ready = [self._ready.popleft() for _ in range(len(self._ready))]
        ordered = []
        for _, handles in itertools.groupby(ready, self._is_of_test):
            turns: list[Process] = []
            queues: dict[Process, deque[asyncio.Handle]] = {}
            for handle in handles:
                turns.append(self._owner(handle))
                queues.setdefault(turns[-1], deque()).append(handle)
            if len(queues) > 1:
                order.shuffle(turns)
            ordered += [queues[process].popleft() for process in turns]
        self._ready.extendleft(reversed(ordered))

    def _context_of(self, process: Process, context: Context) -> Context:
        context.run(self._process.set, process)
        return context

    def _owner(self, handle: Any) -> Process:
        return handle._context.get(self._process, self.test)

    def _is_of_test(self, handle: Any) -> bool:
        return self._owner(handle) is self.test and handle._context is not self._own_context

    def _admit(self, handle: Any) -> Any:
        """Gives a callback without a process to the running one, and drops that of a killed one."""
        if self._process not in handle._context:
            self._context_of(self.process, handle._context)
        if self._owner(handle).is_killed:
            handle.cancel()
        return handle

    def _adopt(self, task: asyncio.Task[Any], process: Process) -> None:
        if task not in self._tasks:
            self._tasks[task] = process
            task.add_done_callback(self._forget, context=self._own_context)
            if process.is_killed:
                self._kill_task(task, process)

    def _forget(self, task: asyncio.Task[Any]) -> None:
        process = self._tasks.pop(task)
        if task._exception is None:
            return
        if task in process.killed_tasks:
            task.exception()
        else:
            self.failures.note(task, process, self.turn)

    def _kill_task(self, task: asyncio.Task[Any], process: Process) -> None:
        process.killed_tasks.append(task)
        if self.process is process:
            # A process that kills itself cannot be stopped before it waits.
            super().call_soon(_mark_cancelled, task, process, context=self._own_context)
        else:
            _mark_cancelled(task, process)


def _task_of(callback: Any) -> asyncio.Task[Any] | None:
    """Returns the pending task that a callback continues."""
    task = getattr(callback, "__self__", None)
    return task if isinstance(task, asyncio.Task) and not task.done() else None


def _mark_cancelled(task: Any, process: Process) -> None:
    """Cancels a task in the eyes of those that await it, without resuming its coroutine."""
    if not task.done():
        waiter = task._fut_waiter
        if (error := getattr(waiter, "_exception", None)) is not None:
            # The task was about to retrieve it.
            if not mistakes_in(error):
                waiter.exception()
        # A queue that outlives the process must not hand an item to its dead reader.
        elif getattr(waiter, "process", None) is process:
            waiter.cancel()
        asyncio.Future.cancel(task)
