"""Grading in a notebook: the last line of a cell that nbgrader grades."""

from __future__ import annotations

import sys
from pathlib import Path

from peerglass._native import PeerglassError
from peerglass.assignment import _notebook, reports
from peerglass.assignment.task import Task


def grade(folder: str | Path, *, hidden: bool = False) -> float:
    """Runs the tests of an assignment against the classes of this notebook, prints the feedback,
    and returns the points. As the last line of a graded cell it is the cell's score:

    ```python
    grade("ping")
    ```

    `hidden` runs the hidden tests instead of the open ones, for a cell that students do not see.
    A notebook's code is not confined: see docs/assignments.md.
    """
    task = Task(folder)
    # Imports pytest, which a solution's process has no need for.
    from peerglass.assignment import _runner

    tests = [test for test in task.tests() if test.is_hidden == hidden]
    if not tests:
        kind = "hidden" if hidden else "open"
        raise PeerglassError(f"{task.folder} has no {kind} tests: pass the teacher's folder")
    solution = sys.modules["__main__"]
    outcomes = task.judge(
        tests, lambda test: _runner.run(task.job(None, test), solution), threads=1
    )
    print(reports.text(outcomes))
    if leak := _notebook.leak(task.folder):
        print(f"warning: {leak}")
    return float(reports.score(outcomes))
