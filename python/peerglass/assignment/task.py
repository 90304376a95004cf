"""An assignment in its folder, and the grading of a solution."""

from __future__ import annotations

import ast
import copy
import glob
import importlib.util
import os
import sys
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace
from pathlib import Path

from peerglass import _platform
from peerglass._native import PeerglassError
from peerglass.assignment import _files, marks
from peerglass.assignment._causes import Cause
from peerglass.assignment._failure import printable, undecided, with_values
from peerglass.assignment._files import HIDDEN, OPEN, REFERENCE, STARTER
from peerglass.assignment._jobs import Job, Pool, Result, parallel

PASSED, FAILED, BROKEN = "passed", "failed", "broken"
"""A test is broken if the reference solution fails it in the same way. Only `PASSED` has points."""

GRADE = "python -m peerglass assignment grade"


@dataclass(frozen=True)
class Test:
    """A test that pytest collects. `nodeid` is pytest's id, relative to the task's folder."""

    nodeid: str
    points: float
    lesson: str

    __test__ = False

    @property
    def file(self) -> str:
        """The path of its file, relative to the task's folder."""
        return self.nodeid.partition("::")[0]

    @property
    def name(self) -> str:
        """Its id, without the file if that is one of the two usual ones."""
        return self.nodeid.partition("::")[2] if self.file in (OPEN, HIDDEN) else self.nodeid

    @property
    def is_hidden(self) -> bool:
        """Whether the test is withheld from students."""
        return self.file.startswith("hidden/")

    def is_named(self, name: str) -> bool:
        """Returns whether `name` is its id or its function's name, with or without parameters."""
        function = self.nodeid.partition("[")[0].rpartition("::")[2]
        return name in (self.nodeid, self.name, self.name.partition("[")[0], function)


@dataclass(frozen=True)
class Outcome:
    """The result of a test."""

    test: Test
    status: str
    says: str
    seconds: float
    cap: float | None = None
    """If the failure violates safety, the fraction of all points that the solution can earn."""
    command: str | None = GRADE
    """The command that grades the same solution again, if there is one."""
    ids: tuple[tuple[str, str], ...] = ()
    """Each ID that the test gave to `own_seed`, with the one that was used."""
    cause: Cause = Cause.OTHER
    """The kind of failure."""
    unchecked: tuple[str, ...] = ()
    """The solution's variables outside `self` on which a search that passed may depend."""

    @property
    def name(self) -> str:
        """The name that students see: the names of hidden tests reveal too much."""
        return "a hidden test" if self.test.is_hidden else self.test.name

    @property
    def score(self) -> float:
        """The points earned."""
        return self.test.points if self.status == PASSED else 0

    def for_student(self) -> str:
        """Returns the feedback for a student. For a hidden test it is only fixed advice."""
        if self.status == PASSED:
            return ""
        if self.status == BROKEN:
            return "The reference solution fails this test too. Tell your teacher."
        # The lesson is about a mistake, which an undecided test has not found.
        lines = [undecided(self.cause) or self.test.lesson]
        if self.cap is not None:
            lines.append("The solution violates safety in this test.")
        if not self.test.is_hidden:
            again = f"again: {self.command} --only {_platform.quote(self.test.name)}"
            lines = [self.says, *lines, again if self.command else ""]
        return "\n".join(filter(None, lines))


class Task:
    """An assignment in its folder."""

    def __init__(self, folder: str | Path, student: str | None = None) -> None:
        """`student` is the ID of the student being graded, for `own_seed`."""
        self.folder = Path(folder).resolve()
        if not (self.folder / OPEN).is_file():
            raise PeerglassError(
                f"{self.folder} holds no assignment: there is no {OPEN}. {_where(Path(folder))}"
            )
        if importlib.util.find_spec("pytest") is None:
            raise PeerglassError(
                f"assignments need pytest: run `python -m pip install pytest` with {sys.executable}"
            )
        self.is_exposed = False
        """Whether a solution that was graded could have read the hidden files."""
        self._student = student or os.environ.get(marks.STUDENT)
        self._account: str | None = None
        self._pool = Pool()
        self._tests: list[Test] = []

    def _for_student(self, student: str | None, account: str | None) -> Task:
        """Returns the task with this student's questions. It shares the runner processes."""
        task = copy.copy(self)
        task._student, task._account, task._tests = student, account, []
        return task

    @property
    def title(self) -> str:
        """The first heading of its README.md."""
        return _files.text(self.folder / "README.md").partition("\n")[0].lstrip("# ").strip()

    def tests(self) -> list[Test]:
        """Returns all tests that pytest collects in the folder, the open ones first."""
        self._tests = self._tests or self._collect()
        return list(self._tests)

    def _collect(self) -> list[Test]:
        # Test files import `solution`. The list must not depend on a submission, so it is made
        # with the reference. Students have none: they get a placeholder, or their own file.
        reference = self.folder / REFERENCE
        problems = []
        for solution in (reference, None) if reference.is_file() else (None, self.folder / STARTER):
            result = self._pool.run(self.job(solution, None))
            if result.has_passed:
                tests = [Test(*test) for test in result.tests]
                return sorted(tests, key=lambda test: (test.is_hidden, test.name == test.nodeid))
            problems.append(printable(result.says.strip()))
        raise PeerglassError(f"cannot collect the tests of {self.folder}: {problems[0]}")

    def wrong(self) -> list[tuple[Path, str]]:
        """Returns each wrong solution with the test that must catch it, its `CAUGHT_BY`."""
        return [
            (file, _caught_by(file)) for file in sorted((self.folder / "hidden/wrong").glob("*.py"))
        ]

    def job(self, solution: Path | None, test: Test | None, times: int | None = None) -> Job:
        """Returns the job that runs a test, on `times` as many seeds."""
        file, nodeid = str(solution) if solution else None, test.nodeid if test else None
        times = times or marks.times()
        return Job(str(self.folder), file, nodeid, self._student, times, account=self._account)

    def run(self, solution: Path, test: Test, times: int | None = None) -> Result:
        """Runs one test against a solution's file."""
        result = self._pool.run(self.job(solution, test, times))
        result.says = printable(result.says.strip())
        self.is_exposed |= result.is_exposed
        return result

    def grade(self, solution: str | Path, tests: Iterable[Test] | None = None) -> list[Outcome]:
        """Runs tests against a solution's file, each with a new process for the solution."""
        file = submission(Path(solution))
        chosen = self.tests() if tests is None else list(tests)

        def explain(test: Test) -> Result:
            return self._pool.run(replace(self.job(file, test), explains=True))

        return self.judge(chosen, lambda test: self.run(file, test), os.cpu_count() or 1, explain)

    def judge(
        self,
        tests: list[Test],
        run: Callable[[Test], Result],
        threads: int,
        explain: Callable[[Test], Result] | None = None,
    ) -> list[Outcome]:
        """Runs tests, and compares each failure with the reference's result.

        `explain` repeats a test that failed at a bare `assert`, to get the values. Rewriting all
        assertions from the start would append those to the teacher's messages too.
        """

        def timed(test: Test) -> tuple[Result, float]:
            began = time.monotonic()
            result = run(test)
            if explain and result.cause.is_bare and (again := explain(test)).key == result.key:
                result.says = with_values(result.says, result.cause, again.says)
            return result, round(time.monotonic() - began, 3)

        # The phases do not overlap. Where the sandbox is weak, a solution then cannot show in an
        # open test what it saw in a hidden one, nor read the running reference's copy.
        results: dict[Test, tuple[Result, float]] = {}
        for is_hidden in (False, True):
            phase = [test for test in tests if test.is_hidden == is_hidden]
            each = parallel(timed, phase, threads) if threads > 1 else map(timed, phase)
            results.update(zip(phase, each, strict=True))
        return list(parallel(lambda test: self._outcome(test, *results[test]), tests, threads))

    def _outcome(self, test: Test, result: Result, seconds: float) -> Outcome:
        ids = tuple((given, used) for given, used in result.ids)
        if result.has_passed:
            unchecked = tuple(sorted(result.unchecked))
            return Outcome(test, PASSED, "", seconds, ids=ids, unchecked=unchecked)
        if (reference := self.folder / REFERENCE).is_file():
            expected = self.run(reference, test)
            if not expected.has_passed and expected.key == result.key:
                return Outcome(test, BROKEN, expected.says, seconds, cause=expected.cause)
        says = printable(result.says.strip())
        return Outcome(test, FAILED, says, seconds, result.cap, ids=ids, cause=result.cause)


def _where(folder: Path) -> str:
    """Says how to get to an assignment from a folder that holds none."""
    found = sorted(glob.glob(f"*/{OPEN}", root_dir=folder))
    if not found:
        return f"Change to its folder, or create one: `{_platform.program()} assignment new ping`"
    commands = (f"`cd {_platform.quote(str((folder / file).parent))}`" for file in found)
    return f"Change to its folder first: {' or '.join(commands)}"


def submission(file: Path) -> Path:
    """Returns the absolute path of a submitted file, or raises an error for its author."""
    if not file.is_file():
        found = sorted(path.name for path in file.parent.glob("*"))[:20]
        others = f"; its folder has {printable(', '.join(found))}" if found else ""
        raise PeerglassError(f"there is no solution {file}: check the file's name{others}")
    if not file.resolve().is_relative_to(file.parent.resolve()):
        # It could point at the reference.
        raise PeerglassError(f"{file} is a link out of its folder: submit the file itself")
    return file.resolve()


def _caught_by(file: Path) -> str:
    for node in ast.parse(_files.source(file), str(file)).body:
        if isinstance(node, ast.Assign) and getattr(node.targets[0], "id", "") == "CAUGHT_BY":
            return str(ast.literal_eval(node.value))
    raise PeerglassError(f'{file} does not name the test that must fail: add CAUGHT_BY = "test_…"')
