"""Jobs that the grader sends to runner processes, and the pool of those processes."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import threading
import weakref
from dataclasses import asdict, dataclass, field

from peerglass.assignment import _limits


@dataclass(frozen=True)
class Job:
    """A test to run against a solution or, without `nodeid`, a request for the list of tests."""

    folder: str
    solution: str | None
    nodeid: str | None
    student: str | None
    times: int

    @property
    def timeout(self) -> int:
        """Seconds after which the job is killed. Its own deadlines come earlier."""
        return (_limits.SECONDS + 5) * _limits.PATIENCE * self.times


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
            runner = _start()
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
            return Result(says=says, key=says)
        finally:
            watchdog.cancel()
        if hasattr(os, "fork"):
            self._idle.append(runner)
        else:
            _close_all([runner])
        return result


def _start() -> subprocess.Popen[bytes]:
    return subprocess.Popen(
        [sys.executable, "-P", "-m", "peerglass.assignment._runner"],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        # Sets of strings then have the same order in every run.
        env={**os.environ, "PYTHONHASHSEED": "0"},
    )


def _close_all(runners: list[subprocess.Popen[bytes]]) -> None:
    for runner in runners:
        runner.communicate()
