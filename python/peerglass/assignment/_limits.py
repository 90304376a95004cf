"""Limits on the work, time and memory of one test.

A grade must not depend on the machine, so a test is limited by its number of handler calls. Time
only stops code that hangs, which means that it makes no progress.

The limits of time and memory have two layers. The first interrupts Python, and so can name the
line. The second ends a process that the first cannot reach, as in a long call of native code.

| system | time | memory |
|---|---|---|
| Linux | an interval timer, then `RLIMIT_CPU` | `RLIMIT_AS` |
| macOS | a thread, then `RLIMIT_CPU` | a thread, then the parent (`attempt.py`) |
| Windows | a thread, then the parent | a thread and a job object |
"""

from __future__ import annotations

import contextlib
import signal
import sys
import threading
import time as _time
from collections.abc import Callable, Iterator
from types import FrameType, SimpleNamespace

from peerglass import _native, _platform
from peerglass._search import Request
from peerglass.assignment import _system
from peerglass.assignment._causes import Cause, Failure

time = SimpleNamespace(monotonic=_time.monotonic, process_time=_time.process_time)
"""The real clocks, which `_entropy` replaces in a solution's process."""

CALLS = 100_000
"""Maximum handler calls in a test."""

SECONDS = 10
"""Maximum CPU time without progress."""

PATIENCE = 6
"""Elapsed time may be this multiple of the CPU time, because the machine may be busy."""

LONGEST = 300
"""Seconds after which a test is killed although it makes progress, as with handlers that sleep."""

MEMORY = 4 << 30
"""Maximum bytes that a test or a solution may allocate."""

FILE_SIZE = 256 << 20
"""Maximum bytes in a file that a solution writes, its printed output included."""

Expire = Callable[[Failure, FrameType | None], None]
"""Gets the explanation of an exceeded limit, and the frame that was running."""


Check = Callable[[], Failure | None]
"""Returns the explanation of an exceeded limit, if there is one."""


def too_long(seconds: int) -> Failure:
    """Explains that time is up."""
    return Failure(f"timed out after {seconds} s", Cause.TIMED_OUT)


def too_large() -> Failure:
    """Explains that memory is used up."""
    return Failure(f"the solution used more than {MEMORY >> 30} GB of memory")


def counted(calls: int) -> Check:
    """Returns a check that at most `calls` more handler calls are made."""
    most = _native.work()[0] + calls
    says = f"too much work: the test needed more than {calls:,} handler calls"
    return lambda: Failure(says, Cause.OVERWORKED) if _native.work()[0] > most else None


def progress() -> object:
    """Returns a value that changes while a test advances.

    The model checker calls a handler only once for all states that share its input. It can visit
    states for longer than `SECONDS` without a call, on a slow machine sooner than on a fast one.
    """
    return _native.work(), Request.steps


def stalled(seconds: int, progress: Callable[[], object], grace: int = 0) -> Check:
    """Returns a check that `progress` keeps changing. `grace` adds seconds that go unreported."""
    last, cpu, elapsed = progress(), time.process_time(), time.monotonic()

    def check() -> Failure | None:
        nonlocal last, cpu, elapsed
        if (now := progress()) != last:
            last, cpu, elapsed = now, time.process_time(), time.monotonic()
        spent = max(time.process_time() - cpu, (time.monotonic() - elapsed) / PATIENCE)
        return too_long(seconds) if spent > seconds + grace else None

    return check


def enforced(check: Check, expire: Expire) -> contextlib.AbstractContextManager[None]:
    """Calls `expire` when `check` fails or memory is used up, and then every second.

    What it raises is raised in the main thread.
    """
    enforce = _by_thread if _platform.WINDOWS or _platform.MACOS else _by_timer
    return enforce(check, expire)


def limit_test() -> None:
    """Limits how far this process grows. A copy of a notebook's kernel may be large already."""
    if _platform.WINDOWS:
        _system.enter_job(_system.memory() + MEMORY)
    elif not _platform.MACOS:
        _system.set_limit("RLIMIT_AS", _system.memory() + MEMORY)


def limit_solution(seconds: int) -> None:
    """Sets limits that the kernel enforces, also on a solution that disables `enforced`.

    A solution that ignores SIGXCPU runs until the parent ends it.
    """
    if _platform.WINDOWS:
        _system.enter_job(_system.memory() + MEMORY, LONGEST * seconds / SECONDS)
        return
    limit_test()
    _system.set_limit("RLIMIT_CPU", LONGEST * seconds // SECONDS)
    renew(seconds)
    _system.set_limit("RLIMIT_FSIZE", FILE_SIZE)
    _system.set_limit("RLIMIT_CORE", 0)
    if _platform.MACOS:
        # Another process would have memory of its own. Linux would count threads too.
        _system.set_limit("RLIMIT_NPROC", 0)


def renew(seconds: int) -> None:
    """Postpones the kernel's signal, which then ends a solution that stays in native code."""
    if not _platform.WINDOWS:
        _system.set_soft_limit("RLIMIT_CPU", int(time.process_time()) + seconds + 3)


@contextlib.contextmanager
def watching(check: Callable[[], bool]) -> Iterator[None]:
    """Calls `check` in a thread: 20 times a second, or once a second while it returns true."""
    is_over = threading.Event()

    def watch() -> None:
        has_acted = False
        while not is_over.wait(1 if has_acted else 0.05):
            has_acted = check()

    thread = threading.Thread(target=watch, daemon=True)
    thread.start()
    try:
        yield
    finally:
        is_over.set()
        thread.join()


@contextlib.contextmanager
def _by_timer(check: Check, expire: Expire) -> Iterator[None]:
    assert sys.platform != "win32"

    def tick(_: int, frame: FrameType | None) -> None:
        if failure := check():
            signal.setitimer(signal.ITIMER_REAL, 1, 1)
            expire(failure, frame)

    before = signal.signal(signal.SIGALRM, tick)
    signal.setitimer(signal.ITIMER_REAL, 0.2, 0.2)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, before)


@contextlib.contextmanager
def _by_thread(check: Check, expire: Expire) -> Iterator[None]:
    most, watched = _system.memory() + MEMORY, threading.get_ident()

    def tick() -> bool:
        if not (failure := check() or (too_large() if _system.memory() > most else None)):
            return False
        try:
            expire(failure, sys._current_frames().get(watched))
        except BaseException as why:
            throw(why)
        return True

    with _interruptible() as throw, watching(tick):
        yield


@contextlib.contextmanager
def _interruptible() -> Iterator[Callable[[BaseException], None]]:
    """Yields a function with which another thread raises an exception in this one, if it can."""
    if threading.current_thread() is not threading.main_thread():
        yield lambda _: None
        return
    pending: list[BaseException] = []
    is_interrupted = False

    def throw(why: BaseException) -> None:
        pending.append(why)
        _system.interrupt_main()

    def handle(number: int, frame: FrameType | None) -> None:
        nonlocal is_interrupted
        if pending:
            raise pending.pop()
        is_interrupted = before is signal.default_int_handler
        if callable(before):
            before(number, frame)

    before = signal.signal(signal.SIGINT, handle)
    try:
        yield throw
    finally:
        signal.signal(signal.SIGINT, before)
        if is_interrupted:
            # pytest catches Ctrl-C, and a notebook would go on with the next test.
            raise KeyboardInterrupt
