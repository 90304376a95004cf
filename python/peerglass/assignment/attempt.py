"""Runs one test against one solution. This is the trusted process, where the verdict is made.

```text
  grader ──> runner ──fork──> this process <──pipes──> confined process
  (task.py)  (_runner.py)     pytest, tests, engine    solution.py (_host.py)
```

Windows has no `fork`, so there each test gets a new runner, which is this process.
"""

from __future__ import annotations

import contextlib
import json
import os
import subprocess
import sys
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from types import FrameType, ModuleType

from peerglass import _platform
from peerglass.assignment import _entropy, _failure, _files, _limits, _safety, _system
from peerglass.assignment._causes import Failure
from peerglass.assignment._client import Client
from peerglass.assignment._failure import FatalError
from peerglass.assignment._jobs import Job, Result
from peerglass.assignment._session import Session
from peerglass.assignment.marks import ACCOUNT, STUDENT, TIMES, ids, times
from peerglass.protocol import Protocol

SHOWN = 2000
"""Maximum characters that are shown of what a solution prints."""

_INHERITED = (
    "PYTHON",
    "LC_",
    "LANG",
    "LD_LIBRARY_PATH",
    "HOME",
    "USERPROFILE",
    "APPDATA",
    "SYSTEMROOT",
)
"""Prefixes of the variables that a solution's process inherits. Others may hold credentials."""


def attempt(job: Job, scratch: Path, notebook: ModuleType | None = None) -> Result:
    """Runs a job. Its solution is the job's file, else the notebook, else a placeholder."""
    folder, seconds = Path(job.folder), _limits.SECONDS * times()
    session, result = Session(folder, job.nodeid, job.explains), Result()
    namespace = vars(notebook) if notebook else {}
    _safety.caps.clear()
    ids.clear()

    def expire(failure: Failure, frame: FrameType | None) -> None:
        # Recorded first, because a test or a notebook's code may catch the exception.
        session.failures.append(_failure.at_limit(failure, frame, namespace))
        raise FatalError

    # A second more lets the solution's process expire first: it knows the line.
    is_stalled = _limits.stalled(seconds, _limits.progress, grace=1)
    is_overworked = _limits.counted(_limits.CALLS * times())
    # A limit raises at any line, so it must not apply to code that cleans up.
    limited = partial(_limits.enforced, lambda: is_overworked() or is_stalled(), expire)
    try:
        with _entropy.seeded("test"):
            if job.solution is None:
                session.run(notebook or _placeholder(), namespace, limited)
            else:
                with _confined(job, scratch, seconds, session) as client:
                    with limited():
                        result.is_exposed = client.serve() != ["return", False]
                        solution = client.load()
                    session.run(solution, namespace, limited)
                    if not session.failures:
                        with limited():
                            result.unchecked = [*map(str, client.request("unchecked"))]
    except (Exception, FatalError) as why:
        session.failures.append(_failure.of_test(why, namespace, folder))
    if overworked := is_overworked():
        # How far the test got beyond its limit depends on the machine.
        session.failures, session.printed = [overworked], ""
        _safety.caps.clear()
    result.tests, result.has_passed = session.tests, not session.failures
    result.ids = sorted(ids)
    if session.failures:
        first = session.failures[0]
        result.says, result.key, result.cause = first.says, first.key, first.cause
        result.cap = min(_safety.caps, default=None)
        if session.printed:
            result.says += f"\noutput:\n{session.printed[:SHOWN]}"
    return result


def _placeholder() -> ModuleType:
    """Returns a module that has an empty protocol by every name, for listing tests."""

    class Placeholder(ModuleType):
        def __getattr__(self, name: str) -> type:
            if name.startswith("__"):
                raise AttributeError(name)
            return type(name, (Protocol,), {})

    return Placeholder("solution")


@contextlib.contextmanager
def _confined(job: Job, scratch: Path, seconds: int, session: Session) -> Iterator[Client]:
    """Runs the solution's process, and reports its output and exit status to the session."""
    shared, output = _files.helpers(Path(job.folder)), scratch / "tests/output"
    process = _start(job, scratch / "solution", output, seconds)
    assert process.stdin and process.stdout, "both are pipes"
    client = Client(process.stdout, process.stdin, shared)
    is_stalled = _limits.stalled(seconds, _limits.progress, grace=2)
    exceeded: Failure | None = None

    def check() -> bool:
        nonlocal exceeded
        exceeded = exceeded or is_stalled() or _excess(process, output)
        if exceeded:
            process.kill()
        return bool(exceeded)

    try:
        with _limits.watching(check):
            yield client
    finally:
        if client.fatal and not str(client.fatal):
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(5)
        process.kill()
        process.wait()
        if process.returncode in _system.OUT_OF_TIME:
            exceeded = _limits.too_long(seconds)
        with output.open(encoding="utf-8", errors="replace") as printed:
            session.printed += printed.read(SHOWN)
        if client.fatal:
            ended = exceeded or Failure(f"the solution exited with code {process.returncode}")
            session.failures = [client.fatal.failure if str(client.fatal) else ended]
        elif exceeded:
            # The solution had answered its last call already.
            session.failures.append(exceeded)


def _excess(process: subprocess.Popen[bytes], output: Path) -> Failure | None:
    """Explains an exceeded limit that this system's kernel does not enforce, if there is one."""
    # The margin lets the solution's process report first: it knows the line.
    if _platform.MACOS and _system.footprint(process.pid) > 1.25 * _limits.MEMORY:
        return _limits.too_large()
    if _platform.WINDOWS and output.stat().st_size > _limits.FILE_SIZE:
        return Failure(f"the solution printed more than {_limits.FILE_SIZE >> 20} MB")
    return None


def _start(job: Job, home: Path, output: Path, seconds: int) -> subprocess.Popen[bytes]:
    folder = Path(job.folder)
    _files.copy_open(folder, home)
    (home / _files.STARTER).write_bytes(_files.source(Path(str(job.solution))))
    settings = {
        "folder": str(home),
        "seconds": seconds,
        "shared": _files.helpers(folder),
        "denied": [str(folder), str(_files.TASKS), str(_files.COURSE)],
        "secrets": [str(folder / name) for name in (_files.REFERENCE, _files.HIDDEN)],
    }
    variables = {
        name: value
        for name, value in os.environ.items()
        if name.startswith(_INHERITED) or name in (ACCOUNT, STUDENT, TIMES)
    }
    variables |= dict.fromkeys(("TMPDIR", "TMP"), str(home))
    variables["PYTHONIOENCODING"] = "utf-8:backslashreplace"
    command = [sys.executable, "-PBu", "-m", "peerglass.assignment._host", json.dumps(settings)]
    with output.open("wb") as printed:
        pipe = subprocess.PIPE
        return subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=printed, env=variables)
