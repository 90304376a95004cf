"""Limits on the time and memory of one test. Windows has only the limit on elapsed time."""

from __future__ import annotations

import contextlib
import mmap
import signal
from collections.abc import Callable, Iterator
from pathlib import Path
from types import FrameType

SECONDS = 10
"""CPU time for the solution, and again for the test. A good solution needs about a second."""

PATIENCE = 6
"""Elapsed time may be this multiple of the CPU time, because the machine may be busy."""

MEMORY = 4 << 30
"""Maximum bytes that a test or a solution may allocate."""

FILE_SIZE = 256 << 20
"""Maximum bytes in a file that a solution writes, its printed output included."""


@contextlib.contextmanager
def deadline(seconds: int, expire: Callable[[FrameType | None], None]) -> Iterator[None]:
    """Calls `expire` with the interrupted frame when time is up, and then every second."""
    if not hasattr(signal, "setitimer"):
        yield
        return
    timers = {
        signal.ITIMER_PROF: (signal.SIGPROF, seconds),
        signal.ITIMER_REAL: (signal.SIGALRM, seconds * PATIENCE),
    }
    before = {}
    for timer, (number, after) in timers.items():
        before[number] = signal.signal(number, lambda _, frame: expire(frame))
        signal.setitimer(timer, after, 1)
    try:
        yield
    finally:
        for timer, (number, _) in timers.items():
            signal.setitimer(timer, 0)
            signal.signal(number, before[number])


def limit_memory() -> None:
    """Limits how far the address space grows. A notebook's kernel may be large already."""
    used = 0
    with contextlib.suppress(OSError):
        used = int(Path("/proc/self/statm").read_text().split()[0]) * mmap.PAGESIZE
    _limit("RLIMIT_AS", used + MEMORY)


def limit_solution(seconds: int) -> None:
    """Sets limits that the kernel enforces, also on a solution that disables `deadline`."""
    limit_memory()
    _limit("RLIMIT_CPU", seconds + 3)
    _limit("RLIMIT_FSIZE", FILE_SIZE)
    _limit("RLIMIT_CORE", 0)


def _limit(name: str, most: int) -> None:
    # ValueError: the limit is lower already, or macOS does not support it.
    with contextlib.suppress(ImportError, ValueError):
        import resource

        resource.setrlimit(getattr(resource, name), (most, most))
