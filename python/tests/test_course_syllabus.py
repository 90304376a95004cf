"""The syllabus and the weekly notebooks agree with each other, the modules and the assignments.

nbmake runs the notebooks, which assert what their text claims.
"""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import Any, NamedTuple

import pytest
from peerglass import course
from peerglass.assignment import layout

ROOT = Path(__file__).parents[2]
NOTEBOOKS = sorted((ROOT / "notebooks/course").glob("*.ipynb"))


class Row(NamedTuple):
    notebook: str
    paper: str
    number: int
    module: str
    assignments: list[str]


def syllabus() -> list[Row]:
    page = (ROOT / "docs/course.md").read_text(encoding="utf-8")
    part = page[page.index("## Syllabus") : page.index("## Running a module")]
    rows: list[Row] = []
    for line in re.findall(r"(?m)^\|(.*)\|$", part)[2:]:
        week, _, paper, module, assignments = (cell.strip() for cell in line.split("|"))
        notebook = Path(week.rstrip(")")).name if week else rows[-1].notebook
        number, name = module.split()
        rows.append(Row(notebook, paper, int(number), name.strip("`"), quoted(assignments)))
    return rows


def quoted(text: str) -> list[str]:
    return re.findall(r"`([\w-]+)`", text)


def cells(notebook: Path) -> list[dict[str, Any]]:
    return json.loads(notebook.read_bytes())["cells"]


def text(notebook: Path) -> str:
    return "\n".join("".join(cell["source"]) for cell in cells(notebook))


def test_the_syllabus_lists_every_module_in_order_with_its_paper() -> None:
    listed = [(row.number, row.module, row.paper) for row in syllabus()]
    assert listed == [(it.number, it.name, it.paper) for it in course.modules()]
    assert len(listed) == 35


def test_the_syllabus_sets_every_assignment_once() -> None:
    listed = [name for row in syllabus() for name in row.assignments]
    assert sorted(listed) == [name for name in layout.finished() if name != "blank"]


def test_each_of_twelve_weeks_has_a_notebook() -> None:
    linked = list(dict.fromkeys(row.notebook for row in syllabus()))
    assert linked == [notebook.name for notebook in NOTEBOOKS] and len(linked) == 12


@pytest.mark.parametrize("notebook", NOTEBOOKS, ids=lambda it: it.stem)
def test_a_notebook_has_the_modules_and_assignments_of_its_week(notebook: Path) -> None:
    week, source = [row for row in syllabus() if row.notebook == notebook.name], text(notebook)
    loaded = re.findall(r'(?m)^\w+ = course\.load\("([\w-]+)"\)$', source)
    assert loaded == [row.module for row in week]
    assigned = quoted(source.partition("**Assignment")[2])
    assert assigned == [name for row in week for name in row.assignments]
    assert not any(cell.get("outputs") for cell in cells(notebook))


@pytest.mark.parametrize("notebook", NOTEBOOKS, ids=lambda it: it.stem)
def test_the_exercises_name_demonstrations_and_bugs_that_exist(notebook: Path) -> None:
    """Their calls are in the text, where nothing runs them."""
    source = text(notebook)
    modules = dict(re.findall(r'(?m)^(\w+) = course\.load\("([\w-]+)"\)$', source))
    calls = re.findall(r'`(\w+)\.(run|check|run_bug)\((?:"([\w-]+)")?', source)
    assert calls
    for variable, method, name in calls:
        module = course.load(modules[variable])
        options = module.bugs if method == "run_bug" else module.demos
        assert name in ["", *(option.name for option in options)]
