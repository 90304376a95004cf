"""Runs pytest on an assignment: to list its tests, or to run one of them."""

from __future__ import annotations

import contextlib
import functools
import inspect
import io
import os
import sys
import unittest
from collections.abc import Callable, Iterator
from pathlib import Path
from types import ModuleType
from typing import Any
from unittest import mock

import pytest

from peerglass.assignment import _failure, _files, _safety
from peerglass.assignment._causes import Failure
from peerglass.assignment.marks import marks_of

_SETTINGS = ("pytest.toml", "pytest.ini", ".pytest.ini", "pyproject.toml", "tox.ini", "setup.cfg")


class Session:
    """A pytest plugin that records what happens. A test passes only if nothing else is reported."""

    def __init__(self, folder: Path, nodeid: str | None, explains: bool = False) -> None:
        """Without a `nodeid`, the session only collects. `explains` rewrites assertions."""
        self._folder, self._nodeid, self._explains = folder, nodeid, explains
        self._namespace: _failure.Namespace = {}
        self._has_passed = False
        self._cwd = Path.cwd()
        self.tests: list[tuple[str, float, str]] = []
        """The id, points and lesson of each test."""
        self.failures: list[Failure] = []
        self.printed = ""

    def run(
        self,
        solution: ModuleType | None,
        namespace: _failure.Namespace,
        limited: Callable[[], contextlib.AbstractContextManager[None]] = contextlib.nullcontext,
    ) -> None:
        """Runs pytest within `limited`, with `solution` as the module of that name if given."""
        self._namespace = namespace
        with self._environment(solution), contextlib.redirect_stdout(io.StringIO()):
            with contextlib.redirect_stderr(io.StringIO()) as errors, limited():
                code = pytest.main(self._arguments(), plugins=[self])
        is_done = self._has_passed or self._nodeid is None
        if not self.failures and not (is_done and code == pytest.ExitCode.OK):
            self.fail(f"pytest did not finish the test\n{errors.getvalue()}")

    def fail(self, says: str) -> None:
        """Records a failure that is no exception of the test."""
        self.failures.append(Failure(says))

    def _arguments(self) -> list[str]:
        folder = self._folder
        # Settings of parent folders, or added options, could deselect tests or import the starter.
        settings = next((folder / name for name in _SETTINGS if (folder / name).exists()), None)
        return [
            *("-c", str(settings or os.devnull), "-o", "addopts="),
            *(f"--rootdir={folder}", f"--confcutdir={folder}"),
            *(f"--ignore={folder}/hidden/{name}" for name in ("correct", "wrong")),
            *("-p", "no:cacheprovider", "-p", "no:faulthandler"),
            f"--assert={'rewrite' if self._explains else 'plain'}",
            *("-W", "error::pytest.PytestUnhandledThreadExceptionWarning"),
            *("--capture=sys", "--tb=native"),
            *(["--collect-only"] if self._nodeid is None else []),
            # Relative, because pytest takes a `[` in the folder's path for a test's parameters.
            os.path.join(os.curdir, (self._nodeid or "").partition("::")[0]),
        ]

    @contextlib.contextmanager
    def _environment(self, solution: ModuleType | None) -> Iterator[None]:
        """Restores the interpreter afterwards, because it may be a notebook's."""
        variables = {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTEST_ADDOPTS": ""}
        with (
            contextlib.chdir(self._folder),
            mock.patch.dict(os.environ, variables),
            _own_modules(self._folder, solution),
            mock.patch.object(sys, "path", [str(self._folder), *sys.path]),
            mock.patch.object(sys, "dont_write_bytecode", True),
        ):
            yield

    def pytest_load_initial_conftests(self) -> None:
        # pytest has noted where its argument starts. Tests run in the caller's directory.
        os.chdir(self._cwd)
        if self._explains:
            pytest.register_assert_rewrite(*_files.helpers(self._folder))

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        marked = [(item.nodeid, marks_of(getattr(item, "function", None))) for item in items]
        self.tests = [(nodeid, marks.points, marks.lesson) for nodeid, marks in marked]
        items[:] = [item for item in items if self._nodeid in (None, item.nodeid)]

    def pytest_runtest_call(self, item: pytest.Item) -> None:
        """Fails a test that returns `False` or is never awaited, of which pytest only warns."""
        case = getattr(item, "instance", None)
        is_plain = isinstance(case, unittest.TestCase) and not isinstance(
            case, unittest.IsolatedAsyncioTestCase
        )
        if is_plain and inspect.iscoroutinefunction(getattr(case, item.name, None)):
            self.fail("nothing awaits the test: derive its class from IsolatedAsyncioTestCase")
        if type(item) is not pytest.Function or inspect.iscoroutinefunction(test := item.obj):
            return

        @functools.wraps(test)
        def checked(*arguments: Any, **fixtures: Any) -> object:
            if (result := test(*arguments, **fixtures)) is False:
                self.fail("the test returned False")
            return result

        item.obj = checked

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        if report.skipped:
            self.fail(f"pytest skipped {report.nodeid}")

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self.printed = report.capstdout
        self._has_passed |= report.when == "call" and report.passed
        if report.skipped:
            self.fail("the test was skipped, or marked as an expected failure")

    def pytest_exception_interact(self, call: pytest.CallInfo[Any]) -> None:
        if call.excinfo:
            why = call.excinfo.value
            _safety.note_subtest(why)
            is_wrapped = isinstance(why, pytest.Collector.CollectError)
            cause = (why.__cause__ if is_wrapped else None) or why
            self.failures.append(_failure.of_test(cause, self._namespace, self._folder))

    def pytest_keyboard_interrupt(self, excinfo: pytest.ExceptionInfo[BaseException]) -> None:
        self.failures.append(_failure.of_test(excinfo.value, self._namespace, self._folder))


@contextlib.contextmanager
def _own_modules(folder: Path, solution: ModuleType | None) -> Iterator[None]:
    """Forgets a task's modules afterwards. Libraries stay: NumPy, for one, loads only once."""
    paths = (Path(folder.name, name) for name in _files.of(folder, with_hidden=True))
    names = {"solution", *(part.removesuffix(".py") for path in paths for part in path.parts)}
    before = dict(sys.modules)
    sys.modules.update({"solution": solution} if solution else {})
    try:
        yield
    finally:
        for name in sys.modules.keys() - before.keys():
            if name.partition(".")[0] in names:
                del sys.modules[name]
        sys.modules.update(before)
