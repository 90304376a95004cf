"""The assignments of the course: the reference earns all points, and nothing wrong does."""

from __future__ import annotations

import functools
import re
import sys
from pathlib import Path
from types import ModuleType
from unittest import mock

import pytest
from assignments import COURSE, graded
from peerglass.assignment import _files, _runner
from peerglass.assignment._jobs import Pool, Result
from peerglass.assignment.task import FAILED, Task, Test

RUNNERS = Pool()
"""Shared by all tasks, because each new runner imports pytest."""

VIOLATIONS = ("AssertionError in ", "LawBroken in ")
"""Another exception, or a timeout, would not show that a test sees the mistake."""


@functools.cache
def shipped(name: str) -> Task:
    task = Task(_files.TASKS / name)
    task._pool = RUNNERS
    return task


def as_in_a_notebook(task: Task, file: Path, test: Test) -> Result:
    """Runs a test without a process for the solution, which would take most of the time."""
    solution = ModuleType("solution")
    with mock.patch.dict(sys.modules, solution=solution):
        exec(compile(file.read_bytes(), file.name, "exec"), vars(solution))
        return _runner.run(task.job(None, test), solution)


@pytest.mark.parametrize("name", COURSE)
def test_the_reference_earns_the_points_of_the_handout(name: str) -> None:
    task = shipped(name)
    outcomes = task.grade(task.folder / _files.REFERENCE)
    assert not [outcome.says for outcome in outcomes if not outcome.score]
    table = re.findall(r"\| (\d+) \| (\w+) tests", (task.folder / "README.md").read_text())
    assert [(int(points), kind) for points, kind in table] == [
        (sum(it.score for it in outcomes if it.test.is_hidden == (kind == "hidden")), kind)
        for kind in ("open", "hidden")
    ]
    assert _files.leak(task.folder) is None


@pytest.mark.parametrize("name", COURSE)
def test_a_solution_of_another_design_passes(name: str) -> None:
    for test in shipped(name).tests():
        result = as_in_a_notebook(
            shipped(name), Path(__file__).with_name("other_solutions.py"), test
        )
        assert result.has_passed, f"{test.name}: {result.says}"


@pytest.mark.parametrize("name", COURSE)
def test_the_starter_earns_nothing(name: str) -> None:
    task = shipped(name)
    for test in task.tests():
        result = as_in_a_notebook(task, task.folder / _files.STARTER, test)
        assert result.key.startswith(VIOLATIONS), f"{test.name}: {result.says}"


@pytest.mark.parametrize("name", COURSE)
def test_each_wrong_solution_is_caught(name: str) -> None:
    task = shipped(name)
    assert len(task.wrong()) >= 4
    for file, catcher in task.wrong():
        (test,) = [test for test in task.tests() if test.is_named(catcher)]
        result = as_in_a_notebook(task, file, test)
        assert result.key.startswith(VIOLATIONS), f"{file.name}: {result.says}"


@pytest.mark.parametrize(
    ("name", "catcher", "right", "wrong"),
    [
        ("raft", "test_servers_restart", "Vote(_, True) if is_current and", "Vote(_, True) if"),
        ("raft", "test_servers_restart", "voters.add(sender)", "voters.add(9 + len(self.voters))"),
        ("raft", "test_an_unreliable_network", "Appended() if is_current and", "Appended() if"),
        (
            "paxos",
            "test_replies_arrive_late",
            "Accepted(ballot) if ballot == self.ballot",
            "Accepted(ballot) if self.ballot",
        ),
        (
            "quorum-register",
            "test_late_messages",
            "operation.found[sender] = pair",
            "operation.found[sender] = pair; operation.pair and operation.stored.add(sender)",
        ),
        (
            "quorum-register",
            "test_late_messages",
            "self.operations.pop(ask).pair[1]",
            "self.operations.pop(ask) and self.pair[1]",
        ),
    ],
)
def test_a_slip_with_late_or_repeated_messages_is_caught(
    name: str, catcher: str, right: str, wrong: str, tmp_path: Path
) -> None:
    task, file = shipped(name), tmp_path / "slip.py"
    reference = (task.folder / _files.REFERENCE).read_text(encoding="utf-8")
    assert reference.count(right) == 1
    file.write_text(reference.replace(right, wrong), encoding="utf-8")
    (test,) = [test for test in task.tests() if test.is_named(catcher)]
    result = as_in_a_notebook(task, file, test)
    assert result.key.startswith(VIOLATIONS), result.says


@pytest.mark.parametrize(
    "source",
    [
        "from peerglass.course.mutex import RicartAgrawala as Mutex",
        "from peerglass.assignment.tasks.mutex.hidden.reference import Mutex",
    ],
)
def test_a_solution_cannot_import_a_finished_protocol(source: str, tmp_path: Path) -> None:
    outcome = graded(shipped("mutex"), tmp_path, source)
    assert outcome.status == FAILED and "write the protocol yourself" in outcome.says
