"""A violation of safety caps the score, in every format. Other failures cost only their points."""

from __future__ import annotations

import json
import sys
from pathlib import Path
from types import ModuleType

import pytest
from assignments import ECHO, graded, warm
from peerglass import PeerglassError
from peerglass.assignment import _files, grade, layout, reports, safety
from peerglass.assignment.task import FAILED, PASSED, Outcome, Task, Test

IN_THREAD = """import threading
    def check(): assert ok()
    thread = threading.Thread(target=check); thread.start(); thread.join()"""

OPEN = """
from peerglass.assignment import points

@points(4, "")
def test_open(): pass
"""

HIDDEN = """
import peerglass as pg
from peerglass.assignment import points, safety
from solution import Echo

@safety()
def at_most_once(world):
    return len(world.peers[0].events) <= 1

def at_least_once(world):
    assert world.peers[0].events

class Caller(Echo):
    def on_command(self, command, cx): cx.send(cx.me, command)

@points(5, "")
def test_hidden(): pass

def test_once():
    lab = pg.Scenario(Caller, peers=1, asks=pg.ask(0, 1), laws=at_most_once, at_rest=at_least_once)
    found = lab.check(surprises=0)
    assert not found, found
"""

ONCE, TWICE = "cx.emit('got')", "cx.emit('got'); cx.emit('got')"
NOTE = "Safety is violated, so the score is at most 50 % of all points."


@pytest.fixture(scope="module")
def task(tmp_path_factory: pytest.TempPathFactory) -> Task:
    folder = layout.new(tmp_path_factory.mktemp("safety") / "blank")
    (folder / "test_open.py").write_text(OPEN)
    (folder / "hidden/test_hidden.py").write_text(HIDDEN)
    (folder / "hidden/reference.py").write_text(ECHO.format(ONCE))
    return warm(folder)


@pytest.mark.parametrize(("does", "score"), [("pass", 9), ("assert False", 9), (TWICE, 5)])
def test_only_a_violation_of_safety_caps_the_score(
    task: Task, tmp_path: Path, does: str, score: int
) -> None:
    (tmp_path / "solution.py").write_text(ECHO.format(does))
    outcomes, is_capped = task.grade(tmp_path / "solution.py"), score == 5
    text = reports.text(outcomes)
    assert text.endswith(f"{score} of 10 points")
    assert (NOTE in text) == ("violates safety in this test" in text) == is_capped
    gradescope = json.loads(reports.gradescope(outcomes))
    assert (gradescope["score"], gradescope.get("output")) == (score, NOTE if is_capped else None)
    report = json.loads(reports.json_report(outcomes))
    assert (report["score"], report["cap"]) == (score, 0.5 if is_capped else None)
    assert ({"cap": 0.5} in report["tests"][-1]["user_properties"]) == is_capped


def test_the_cells_of_a_notebook_add_up_to_the_capped_score(
    task: Task, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setitem(sys.modules, "__main__", ModuleType("__main__"))
    exec(ECHO.format(TWICE), vars(sys.modules["__main__"]))
    assert (grade(task.folder), grade(task.folder, hidden=True)) == (4, 1)
    assert capsys.readouterr().out.endswith(f"{NOTE}\n1 of 6 points\n")


def test_a_violation_in_an_open_test_also_caps_the_hidden_cell() -> None:
    outcomes = [
        Outcome(Test("test_open.py::test_a", 1, ""), FAILED, "", 0, cap=0.5),
        Outcome(Test("test_open.py::test_b", 4, ""), PASSED, "", 0),
        Outcome(Test("hidden/test_hidden.py::test_c", 5, ""), PASSED, "", 0),
    ]
    assert reports.cell(outcomes[:2], False)[1] + reports.cell(outcomes, True)[1] == 5


def test_a_block_sets_its_own_cap_unless_the_reference_fails_it_too(tmp_path: Path) -> None:
    folder = layout.new(tmp_path / "blank")
    (folder / "test_open.py").write_text(
        "import solution\nfrom peerglass.assignment import safety\n"
        "def test_block():\n    with safety(cap=0.25): assert not hasattr(solution, 'BAD'), 'bad'\n"
        "@safety(cap=0)\ndef test_broken(): assert False, 'always'\n"
    )
    (tmp_path / "bad.py").write_text(ECHO.format("cx.send(sender, message)") + "BAD = 1")
    assert reports.score(warm(folder).grade(tmp_path / "bad.py")) == 0.75


@pytest.mark.parametrize("cap", [-0.01, 1.01, print])
def test_a_cap_is_a_fraction(cap: float) -> None:
    with pytest.raises(PeerglassError, match=r"write `safety\(\)`"):
        safety(cap)


@pytest.mark.parametrize(
    ("body", "cap"),
    [
        ("with safety(): ok() or pytest.fail('bad')", 0.5),
        ("with safety(), subtests.test(): assert ok(), 'bad'", 0.5),
        ("return ok()", None),
        pytest.param(IN_THREAD, None, marks=pytest.mark.long, id="thread"),
    ],
)
def test_a_test_can_fail_without_raising_an_assertion(
    body: str, cap: float | None, tmp_path: Path
) -> None:
    folder = layout.new(tmp_path / "blank")
    (folder / "test_open.py").write_text(
        "import pytest, solution\nfrom peerglass.assignment import safety\n"
        f"def ok(): return not hasattr(solution, 'BAD')\ndef test_it(subtests):\n    {body}\n"
    )
    outcome = graded(warm(folder), tmp_path, "BAD = 1")
    assert (outcome.status, outcome.cap) == (FAILED, cap)


@pytest.mark.long
def test_a_test_that_nothing_awaits_has_no_points(tmp_path: Path) -> None:
    folder = layout.new(tmp_path / "blank")
    source = "import unittest\nclass TestIt(unittest.TestCase):\n    async def test_it(self): pass"
    (folder / "test_open.py").write_text(source)
    outcome = graded(warm(folder), tmp_path, "")
    assert not outcome.score and "nothing awaits" in outcome.says


FAILS_ONCE = """
GHOSTS = iter(["ghost"])
class Register(Register):
    def on_command(self, command, cx):
        if command == ("read",) and (ghost := next(GHOSTS, None)):
            return cx.done(cx.ask, ghost)
        super().on_command(command, cx)
"""


@pytest.mark.long
@pytest.mark.filterwarnings("ignore:.*incomplete")
def test_an_undecided_hunt_fails_the_quorum_register(monkeypatch: pytest.MonkeyPatch) -> None:
    def load(name: str, file: str, more: str = "") -> ModuleType:
        monkeypatch.setitem(sys.modules, name, module := ModuleType(name))
        exec((_files.TASKS / "quorum-register" / file).read_text() + more, vars(module))
        return module

    load("operations", "operations.py")
    load("solution", "hidden/reference.py")
    load("hidden", "hidden/test_hidden.py").hunt(1)
    load("solution", "hidden/reference.py", FAILS_ONCE)
    with pytest.raises(AssertionError, match=r"(?s)no violation found.*ghost"):
        load("hidden", "hidden/test_hidden.py").hunt(1)
