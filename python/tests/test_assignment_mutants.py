"""`verify --mutants`: what it generates, what it reports, and that our assignments pass it."""

from __future__ import annotations

import os
from pathlib import Path

import pytest
from assignments import append, run
from peerglass import PeerglassError
from peerglass.assignment import _files, _mutants, _mutation, layout
from peerglass.assignment.task import Task
from sizes import LONG, long_unless, sampled

VOTES = '''
class Votes:
    """Counts votes."""

    survives = ("term", "vote")

    def start(self, cx):
        self.term, self.voters = 0, set()

    def on_message(self, sender, term: int | None, cx):
        self.term, self.voters = max(self.term, term + 1), set()
        self.voters.add(sender)
        size = len(self.voters)
        print(size > 0)
        if size >= 2 and term:
            cx.emit("won")
'''


def test_each_kind_of_mistake_is_generated_once() -> None:
    assert [mutant.name.partition(": ")[2] for mutant in _mutants.generate(VOTES)] == [
        "'term' does not survive",
        "'vote' does not survive",
        "`self.term = max(self.term, term + 1)` deleted",
        "`self.voters = set()` deleted",
        "`max(self.term, term + 1)` -> `self.term`",
        "`max(self.term, term + 1)` -> `term + 1`",
        "`term + 1` -> `term`",
        "`self.voters.add(sender)` deleted",
        "`self.voters` counts `sender` repeatedly",
        "`size >= 2 and term` always true",
        "`size >= 2 and term` without `size >= 2`",
        "`size >= 2 and term` without `term`",
        "`size >= 2` -> `size > 2`",
        "`cx.emit('won')` deleted",
    ]


def test_names_survive_reformatting_and_unrelated_edits() -> None:
    edited = "# é\ndef other(x):\n    return x\n" + VOTES.replace("(sender)", "(\nsender,\n)")
    before, after = (
        [mutant.name for mutant in _mutants.generate(source)] for source in (VOTES, edited.encode())
    )
    assert after == ["other: `return x` deleted", *before]


@pytest.mark.parametrize(
    ("start", "step", "counted"),
    [
        ("set()", "votes.add(peer)", 2),
        ("set()", "votes |= {peer}", 2),
        ("{}", "votes[peer] = 'é'", 2),
        ("{1, 2, 3}", "votes.discard(peer)", 1),
    ],
)
def test_a_collection_becomes_a_counter(start: str, step: str, counted: int) -> None:
    source = f"def f():\n votes = {start}\n for peer in (1, 1): {step}\n return len(votes)"
    (mutant,) = [it for it in _mutants.generate(source) if it.name.endswith("repeatedly")]
    exec(mutant.source, names := {})
    assert names["f"]() == counted


SOLUTION = """
calls = []

def smallest_above(limit):
    number = 0
    while number <= limit:
        number += 1
    return max(number, 0)

def is_first_call():
    calls.append(None)
    return len(calls) < 2
"""

TESTS = """
from peerglass.assignment import points
from solution import is_first_call, smallest_above

def test_above():
    assert smallest_above(2.5) == 3 and is_first_call()

def test_in_a_process_of_its_own():
    assert is_first_call() and not is_first_call()

@points(0, "")
def test_without_points():
    assert smallest_above(2) == 3
"""

MISTAKE = '"smallest_above: `number <= limit` -> `number < limit`"'
EQUIVALENT = '"smallest_above: `max(number, 0)` -> `number`"'


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    (tmp_path / "hidden/correct").mkdir(parents=True)
    (tmp_path / "hidden/reference.py").write_text(SOLUTION)
    (tmp_path / "test_open.py").write_text(TESTS)
    return tmp_path


def problems(folder: Path) -> list[str]:
    return [check.problem for check in _mutation.verify(Task(folder)) if check.problem]


def test_a_survivor_needs_a_test_or_a_reason(folder: Path) -> None:
    told = run("verify", folder, "--mutants", code=1)
    assert told.endswith(f'["reference.py"]\n{MISTAKE} = ""\n{EQUIVALENT} = ""\n')

    append(folder / "test_open.py", "def test_equal(): assert smallest_above(2) == 3")
    reasons = f'["reference.py"]\r\n{EQUIVALENT} = "It only counts up."'
    (folder / "hidden/equivalent.toml").write_text(reasons, encoding="utf-16")
    told = run("verify", folder, "--mutants")
    assert "8 mutants: 6 fail a test, 1 run out of time, 1 are listed" in told


def test_stale_reasons_and_a_failing_solution_are_reported(folder: Path) -> None:
    (folder / "hidden/reference.py").write_text("def smallest_above(limit): return 3")
    (folder / "hidden/correct/wrong.py").write_text("def smallest_above(limit): return 2")
    (folder / "test_open.py").write_text(
        "import solution\ndef test_it(): assert solution.smallest_above(2) == 3"
    )
    (folder / "hidden/equivalent.toml").write_text('["reference.py"]\nold = "x"\n["gone.py"]')
    assert problems(folder) == [
        "there is no hidden/gone.py: delete its table",
        'reference.py has no mutant "old": delete it',
        "it fails test_open.py::test_it: `grade` shows why",
    ]
    assert "✗ correct/wrong.py: test_it" in run("verify", folder, "--times", "1", code=1)


@pytest.mark.parametrize("text", ['["reference.py"]\na = " "', 'a = "b"', "["])
def test_a_reason_cannot_be_left_out(folder: Path, text: str) -> None:
    (folder / "hidden/equivalent.toml").write_text(text)
    with pytest.raises(PeerglassError, match=r"equivalent\.toml"):
        problems(folder)


@pytest.mark.parametrize(
    "obstacle", long_unless(lambda obstacle: obstacle == "conftest", ["no fork", "conftest"])
)
def test_the_grader_takes_over_where_mutants_cannot_be_forked(
    folder: Path, monkeypatch: pytest.MonkeyPatch, obstacle: str
) -> None:
    for name in ("solution.py", "hidden/reference.py"):
        (folder / name).write_text("def is_large(n): return n > 9")
    (folder / "test_open.py").write_text("from conftest import *\ndef test_it(): assert large(20)")
    (folder / "conftest.py").write_text("from solution import is_large as large")
    if obstacle == "no fork":
        monkeypatch.delattr(os, "fork", raising=False)
    (problem,) = problems(folder)
    assert problem.startswith("1 of 2 mutants") and "`n > 9` -> `n >= 9`" in problem


@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    "name", long_unless(lambda name: name in ("blank", "vector-clocks"), layout.finished())
)
@pytest.mark.untraced
def test_no_mutant_of_an_included_assignment_survives(name: str) -> None:
    folder = layout.TASKS / name
    if LONG:
        told = run("verify", folder, "--mutants")
        assert told.count("✓") >= (1 if name == "blank" else 3)
        return
    file = folder / _files.REFERENCE
    reasons = _mutation._reasons(folder / _files.EQUIVALENT).get(file.name, {})
    mutants = [it.name for it in _mutants.generate(_files.source(file)) if it.name not in reasons]
    assert mutants
    reasons |= dict.fromkeys({*mutants} - {*sampled(mutants, 2)}, "It is not in the sample.")
    checks = _mutation._checks(Task(folder), file.name, file, reasons)
    assert [check.problem for check in checks] == [None]
