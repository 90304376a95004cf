"""Jobs that the grader sends to runner processes, and the pool of those processes."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
import threading
import weakref
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, dataclass, field
from typing import NamedTuple, TypeVar

from peerglass import _platform
from peerglass._native import PeerglassError
from peerglass.assignment import _limits
from peerglass.assignment._causes import Cause, Failure

T = TypeVar("T")
R = TypeVar("R")

_PYTHON_OPTION = re.compile(r"PYTHON(?!.*(PATH|HOME|USER|DIR|CACHE|BYTECODE|UTF8|ENCODING)).*")
"""A variable that could change a grade, such as `PYTHONOPTIMIZE`. Those that find files stay."""

_MAIN = """
try:
    from peerglass.assignment.{} import main
    main()
except KeyboardInterrupt:
    pass
"""
"""Ctrl-C reaches every runner, and often during its imports."""


@dataclass(frozen=True)
class Job:
    """A test to run against a solution or, without `nodeid`, a request for the list of tests."""

    folder: str
    solution: str | None
    nodeid: str | None
    student: str | None
    times: int
    explains: bool = False
    """Whether pytest rewrites assertions, so that they show their values."""
    account: str | None = None
    """Names that may be the student's ID, one on each line."""

    @property
    def timeout(self) -> int:
        """Seconds after which the job is killed. Its own deadlines come earlier."""
        return _limits.LONGEST * self.times


@dataclass
class Result:
    """The result of a job. The default is a failure."""

    has_passed: bool = False
    says: str = ""
    key: str = ""
    """Equal for two failures of the same kind at the same place."""
    is_exposed: bool = False
    """Whether the solution's process could have read hidden files."""
    tests: list[tuple[str, float, str]] = field(default_factory=list)
    cap: float | None = None
    """If the failure violates safety, the fraction of all points that the solution can earn."""
    ids: list[tuple[str, str]] = field(default_factory=list)
    """Each ID that the test gave to `own_seed`, with the one that was used."""
    cause: Cause = Cause.OTHER
    unchecked: list[str] = field(default_factory=list)
    """The solution's variables outside `self` on which a search that passed may depend."""

    def __post_init__(self) -> None:
        self.cause = Cause(self.cause)  # It arrives as JSON.

    @classmethod
    def of(cls, failure: Failure) -> Result:
        return cls(says=failure.says, key=failure.key, cause=failure.cause)


class Verdict(NamedTuple):
    """The first test that a mutant fails, if any, and whether it ran out of time there."""

    failure: str | None
    is_stopped: bool = False


class Pool:
    """Runner processes that are reused, because importing pytest costs more than most tests."""

    def __init__(self) -> None:
        self._idle: list[subprocess.Popen[bytes]] = []
        weakref.finalize(self, _close_all, self._idle)

    def run(self, job: Job) -> Result:
        """Runs a job. Several threads may call this at once."""
        try:
            runner = self._idle.pop()
        except IndexError:
            runner = _start("_runner")
        assert runner.stdin and runner.stdout, "both are pipes"
        watchdog = threading.Timer(job.timeout + 30, runner.kill)
        watchdog.daemon = True
        watchdog.start()
        try:
            runner.stdin.write(json.dumps(asdict(job)).encode() + b"\n")
            runner.stdin.flush()
            result = Result(**json.loads(runner.stdout.readline()))
        except (OSError, ValueError):
            _close_all([runner])
            says = f"the test's process exited with code {runner.returncode}"
            return Result.of(Failure(says))
        finally:
            watchdog.cancel()
        if hasattr(os, "fork"):
            self._idle.append(runner)
        else:
            _close_all([runner])
        return result


def parallel(work: Callable[[T], R], items: Iterable[T], threads: int | None = None) -> Iterator[R]:
    """Yields the results in order, with a thread per core by default. Ctrl-C drops what is left."""
    pool = ThreadPoolExecutor(threads or os.cpu_count() or 1)
    try:
        yield from map(_platform.result, [pool.submit(work, item) for item in items])
    finally:
        pool.shutdown(cancel_futures=True)


def trials(job: Job, sources: list[str]) -> list[Verdict]:
    """Returns the verdicts of `_trials.py`, or none if it cannot run the job's assignment."""
    if not hasattr(os, "fork"):
        return []
    with _start("_trials") as process:
        lines, _ = process.communicate(json.dumps([asdict(job), sources]).encode())
    verdicts = [Verdict(*json.loads(line)) for line in lines.splitlines()]
    if verdicts and not verdicts[0].failure and len(verdicts) < len(sources):
        raise PeerglassError(f"the process that tests mutants of {job.folder} ended early")
    return verdicts


def _start(module: str) -> subprocess.Popen[bytes]:
    own = {name: it for name, it in os.environ.items() if not _PYTHON_OPTION.fullmatch(name)}
    return subprocess.Popen(
        [sys.executable, "-P", "-c", _MAIN.format(module)],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        # Sets of strings then have the same order in every run.
        env={**own, "PYTHONHASHSEED": "0"},
    )


def _close_all(runners: list[subprocess.Popen[bytes]]) -> None:
    for runner in runners:
        runner.communicate()
