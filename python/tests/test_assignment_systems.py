"""The grader on Windows and macOS. Linux runs their code paths, with stand-ins for system calls."""

from __future__ import annotations

import signal
import struct
import sys
import time
import weakref
import zipfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from types import ModuleType
from unittest import mock

import peerglass as pg
import pytest
from assignments import ECHO, append
from peerglass import PeerglassError, _native, _platform
from peerglass.assignment import (
    _gradebook,
    _limits,
    _notebook,
    _runner,
    _session,
    _system,
    command,
    layout,
)
from peerglass.assignment._causes import Cause, Failure
from peerglass.assignment._jobs import Job, Result
from peerglass.assignment.attempt import attempt
from peerglass.assignment.task import FAILED, Outcome, Task, Test

TEST = "test_open.py::test_what_is_said_comes_back"
GROWS = "self.data = b'x' * (600 << 20); __import__('time').sleep(999)"


def in_kernel(folder: Path, does: str) -> Result:
    """Grades a notebook's cell without a fork."""
    notebook = ModuleType("__main__")
    exec(ECHO.format(does), vars(notebook))
    with mock.patch.object(_platform, "MACOS", True):
        return _runner.run(Job(str(folder), None, TEST, None, 1), notebook)


def submitted(folder: Path, does: str) -> Result:
    """Grades a file, with this process as the test's."""
    (folder / "solution.py").write_text(ECHO.format(does))
    job = Job(str(folder), str(folder / "solution.py"), TEST, None, 1)
    with _runner.environment(job) as scratch:
        return attempt(job, scratch)


@pytest.mark.parametrize(
    ("limit", "value", "does", "says"),
    [
        ("SECONDS", 2, "while sender == sender: pass", "timed out after 2 s"),
        ("MEMORY", 500 << 20, GROWS, "GB of memory"),
    ],
    ids=["time", "memory"],
)
def test_a_cell_is_stopped_at_its_line_and_the_kernel_goes_on(
    blank: Path, limit: str, value: int, does: str, says: str
) -> None:
    with mock.patch.object(_limits, limit, value):
        result = in_kernel(blank, does)
    assert not result.has_passed and f"{says}\nin on_message, line 6" in result.says
    assert signal.getsignal(signal.SIGINT) is signal.default_int_handler
    assert in_kernel(blank, "cx.send(sender, message)").has_passed


@pytest.mark.parametrize("grade", [in_kernel, submitted])
def test_a_test_is_limited_by_its_handler_calls(blank: Path, grade: Callable[..., Result]) -> None:
    echo, before = "cx.send(sender, message)", _native.work()[0]
    assert in_kernel(blank, echo).has_passed
    needed = _native.work()[0] - before
    with mock.patch.object(_limits, "CALLS", needed):
        assert grade(blank, echo).has_passed
        says = f"too much work: the test needed more than {needed} handler calls"
        assert grade(blank, "cx.send(cx.me, message)").says == says
    with mock.patch.object(_limits, "CALLS", needed - 1):
        assert grade(blank, echo).says.startswith("too much work")


@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
@pytest.mark.parametrize("is_macos", [False, True], ids=["timer", "thread"])
def test_an_expiry_that_python_discards_still_fails_the_test(
    blank: Path, monkeypatch: pytest.MonkeyPatch, is_macos: bool
) -> None:
    # The limit is exceeded only once, while a finalizer sleeps. The solution then answers.
    notebook, expiries = ModuleType("__main__"), list[Failure]()

    def hang() -> None:
        expiries.append(_limits.too_long(10))
        while True:  # A signal just before one long sleep would not end it.
            time.sleep(0.01)

    vars(notebook).update(hang=hang, finalize=weakref.finalize)
    exec(ECHO.format("finalize(set(), hang); cx.send(sender, message)"), vars(notebook))
    monkeypatch.setattr(_limits, "stalled", lambda *_, **__: lambda: expiries and expiries.pop())
    monkeypatch.setattr(_platform, "MACOS", is_macos)
    result = _runner.run(Job(str(blank), None, TEST, None, 1), notebook)
    assert not result.has_passed and result.says.startswith("timed out")


@pytest.mark.parametrize("grade", [in_kernel, submitted])
def test_a_limit_does_not_interrupt_the_clean_up(
    blank: Path, monkeypatch: pytest.MonkeyPatch, grade: Callable[..., Result]
) -> None:
    expiries, own_modules = list[Failure](), _session._own_modules

    @contextmanager
    def slow_to_forget(*arguments: object) -> Iterator[None]:
        with own_modules(*arguments):
            yield
            expiries.append(_limits.too_long(10))
            time.sleep(0.5)  # Limits are checked at least five times a second.

    def stalled(*_: object, grace: int) -> _limits.Check:
        # The other check only kills the solution's process, and raises nothing.
        return lambda: expiries.pop() if expiries and grace == 1 else None

    monkeypatch.setattr(_limits, "stalled", stalled)
    monkeypatch.setattr(_session, "_own_modules", slow_to_forget)
    assert grade(blank, "cx.send(sender, message)").has_passed


def test_time_is_counted_only_since_the_last_progress(monkeypatch: pytest.MonkeyPatch) -> None:
    cpu = calls = 0
    clock = mock.Mock(process_time=lambda: cpu, monotonic=lambda: 2 * cpu)
    monkeypatch.setattr(_limits, "time", clock)
    check = _limits.stalled(10, lambda: calls)
    for _ in range(100):
        cpu, calls = cpu + 9, calls + 1
        assert not check()
    cpu += 10
    assert not check()
    cpu += 1
    assert check() == Failure("timed out after 10 s", Cause.TIMED_OUT)


def test_a_search_that_calls_no_handler_is_progress(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_native, "work", lambda: (0, 0))
    before = _limits.progress()
    assert _limits.progress() == before
    assert pg.Scenario(pg.Protocol, peers=12).check(12, kinds=["crash"]).states > 4000
    assert _limits.progress() != before


def test_a_gradebook_notes_a_test_that_ran_out_of_time() -> None:
    test = Test("test_open.py::test_slow", 1, "")
    outcomes = [Outcome(test, FAILED, it, 0, cause=it) for it in (Cause.TIMED_OUT, Cause.OTHER)]
    assert "Out of time in test_slow: grade again" in _gradebook._about_tests(outcomes)[0]


def test_ctrl_c_still_interrupts_a_cell(blank: Path) -> None:
    does = "import signal; signal.raise_signal(signal.SIGINT)"
    with pytest.raises(KeyboardInterrupt):
        in_kernel(blank, does)
    assert "raised KeyboardInterrupt" in in_kernel(blank, "raise KeyboardInterrupt").says


def test_a_kernel_keeps_libraries_and_forgets_the_task(
    blank: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "some_library.py").touch()
    (blank / "some_helper.py").touch()
    monkeypatch.syspath_prepend(tmp_path)
    append(blank / "test_open.py", "import some_helper, some_library")
    assert in_kernel(blank, "cx.send(sender, message)").has_passed
    assert sys.modules.pop("some_library")
    assert not {"some_helper", "solution", "test_open"} & sys.modules.keys()


def test_the_parent_ends_a_solution_that_is_too_large_on_macos(
    blank: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def usage(_pid: int, _version: int, buffer: bytearray) -> None:
        struct.pack_into("Q", buffer, 72, 2 * _limits.MEMORY)

    monkeypatch.setattr(_platform, "MACOS", True)
    monkeypatch.setattr(_system, "_library", lambda: mock.Mock(proc_pid_rusage=usage))
    assert submitted(blank, "while True: pass").says == "the solution used more than 4 GB of memory"


def test_the_parent_ends_a_solution_that_prints_too_much_on_windows(
    blank: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_platform, "WINDOWS", True)
    monkeypatch.setattr(_limits, "FILE_SIZE", 1 << 20)
    result = submitted(blank, "print('x' * (2 << 20)); __import__('time').sleep(999)")
    assert result.says.startswith("the solution printed more than 1 MB")


def test_a_limit_that_is_noticed_after_the_last_call_fails_the_test(
    blank: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    @contextmanager
    def at_the_end(check: Callable[[], bool]) -> Iterator[None]:
        yield
        check()

    monkeypatch.setattr(_limits, "watching", at_the_end)
    monkeypatch.setattr(_platform, "WINDOWS", True)
    monkeypatch.setattr(_limits, "FILE_SIZE", 1 << 20)
    result = submitted(blank, "print('x' * (2 << 20)); cx.send(sender, message)")
    assert not result.has_passed and result.says.startswith("the solution printed more than")


@pytest.fixture
def kernel32(monkeypatch: pytest.MonkeyPatch) -> mock.Mock:
    monkeypatch.setattr(_platform, "WINDOWS", True)
    monkeypatch.setattr(_system, "_kernel32", calls := mock.Mock(return_value=4))
    return calls


def test_the_job_of_a_solution_limits_time_memory_and_processes(kernel32: mock.Mock) -> None:
    _limits.limit_solution(10)
    calls = {call.args[0]: call.args for call in kernel32.call_args_list}
    assert list(calls)[-2:] == ["AssignProcessToJobObject", "CloseHandle"]
    # The offsets are those of 64-bit Windows.
    limits = calls["SetInformationJobObject"][3]
    ticks, flags, processes, memory = struct.unpack("<q8xI20xI68xQ24x", limits)
    assert (flags, processes) == (0x50A, 1) and ticks >= 13e7 and memory >= _limits.MEMORY


def test_no_test_runs_without_its_job(blank: Path, kernel32: mock.Mock) -> None:
    kernel32.side_effect = _system._refusal("access is denied")
    result = _runner._run_limited(Job(str(blank), None, None, None, 1))
    assert not result.has_passed and "cannot limit the time and memory" in result.says


def test_the_warning_says_what_is_not_confined(
    blank: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(_platform, "MACOS", True)
    command._warn_if_exposed(mock.Mock(folder=blank, is_exposed=True))
    assert "not their use of your files or the network" in capsys.readouterr().err


def test_an_autograder_that_is_packed_on_windows_is_for_linux(blank: Path, tmp_path: Path) -> None:
    task, out = Task(blank), tmp_path / "grader.zip"
    for system in ("win_amd64", "macosx_11_0_arm64"):
        (wheel := tmp_path / f"peerglass-1-cp311-abi3-{system}.whl").touch()
        with pytest.raises(PeerglassError, match="Gradescope runs Linux"):
            layout.gradescope(task, out, wheel)
    (wheel := tmp_path / "peerglass-1-cp311-abi3-manylinux2014_x86_64.whl").touch()
    with mock.patch.object(sys, "platform", "win32"):
        layout.gradescope(task, out, wheel)
    with zipfile.ZipFile(out) as archive:
        script = archive.getinfo("run_autograder")
        assert (script.create_system, script.external_attr >> 16) == (3, 0o755)


@pytest.mark.untraced
def test_a_path_that_cannot_be_created_is_explained(blank: Path, tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    task = Task(blank)
    for create in (lambda _, path: layout.new(path), layout.handout, _notebook.write):
        with pytest.raises(PeerglassError, match=r"cannot create .* choose another name"):
            create(task, tmp_path / "file/below")
