"""Assignments packed for students, Gradescope and nbgrader."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import zipfile
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest
from assignments import ECHO, run
from peerglass import PeerglassError
from peerglass.assignment import _limits, grade
from peerglass.assignment._verification import verify
from peerglass.assignment.task import Task
from sizes import sized

WHEEL = "peerglass-1-cp311-abi3-linux_x86_64.whl"


def test_the_handout_has_nothing_hidden_and_no_solution(blank: Path, tmp_path: Path) -> None:
    (blank / "env").mkdir()
    (blank / "env/pyvenv.cfg").touch()
    run("handout", blank, "-o", tmp_path / "students.zip")
    assert zipfile.ZipFile(tmp_path / "students.zip").namelist() == [
        f"blank/{name}" for name in ("README.md", "conftest.py", "solution.py", "test_open.py")
    ]
    (blank / "solution.py").write_bytes((blank / "hidden/reference.py").read_bytes())
    assert "passes all open tests" in run("handout", blank, "-o", tmp_path / "x.zip", code=2)


@pytest.fixture
def autograder(blank: Path, tmp_path: Path) -> Path:
    """Gradescope's `/autograder`, with the scripts' paths moved into it."""
    if sys.platform == "win32":
        pytest.skip("the scripts are for Linux")
    root, packed = tmp_path / "autograder", tmp_path / "grader.zip"
    (tmp_path / WHEEL).write_bytes(b"a wheel")
    run("gradescope", blank, "--wheel", tmp_path / WHEEL, "-o", packed)
    with zipfile.ZipFile(packed) as archive:
        assert archive.getinfo("run_autograder").external_attr >> 16 == 0o755
        archive.extractall(root / "source")
    for script in (root / "source/run_autograder", root / "source/setup.sh"):
        text = script.read_text().replace("/autograder", str(root))
        script.write_text(text.replace("/opt/peerglass", f"{root}/venv"))
    for folder in ("submission", "bin"):
        (root / folder).mkdir()
    (root / "submission_metadata.json").write_text('{"users": [{"email": "mia@example.org"}]}')
    program(root / "bin/python3", f'exec "{sys.executable}" "$@"')
    return root


def program(file: Path, body: str) -> None:
    file.write_text(f"#!/bin/sh\n{body}\n")
    file.chmod(0o755)


def script(root: Path, name: str) -> None:
    variables = os.environ | {"PATH": f"{root}/bin:{os.environ['PATH']}"}
    subprocess.run(["bash", root / "source" / name], env=variables, check=True)


def results(root: Path) -> Any:
    script(root, "run_autograder")
    return json.loads((root / "results/results.json").read_text())


def test_gradescope_is_told_points_and_lessons_and_nothing_hidden(autograder: Path) -> None:
    (autograder / "submission/solution.py").write_text(ECHO.format("cx.send(sender, 'hello')"))
    told = results(autograder)
    assert told["score"] == 1
    assert [test["status"] for test in told["tests"]] == ["passed", "failed"]
    assert told["tests"][1]["output"] == "Echo every message, not only the first."
    assert "all_that_is_said" not in str(told)


def test_gradescope_always_gets_results(autograder: Path) -> None:
    (autograder / "submission/other.py").touch()
    told = results(autograder)
    assert told["score"] == 0 and "solution.py: check the file's name" in told["output"]
    assert "its folder has other.py" in told["output"]

    (autograder / "submission/solution.py").touch()
    (autograder / "source/assignment/hidden/test_hidden.py").write_text("a secret")
    told = results(autograder)
    assert told["score"] == 0 and "autograder has an error" in told["output"]
    assert "secret" not in str(told)

    program(autograder / "bin/python3", "exit 1")
    assert results(autograder) == {
        "score": 0,
        "output": "The autograder did not finish. Tell your teacher.",
    }


@pytest.mark.parametrize(("is_old", "python"), [(True, "python3.11"), (False, "python3")])
def test_the_setup_installs_into_a_python_that_is_new_enough(
    autograder: Path, is_old: bool, python: str
) -> None:
    (autograder / "venv/bin").mkdir(parents=True)
    log = f'echo "${{0##*/}} $*" >>"{autograder}/log"'
    for name in ("bin/apt-get", "bin/python3.11", "venv/bin/python"):
        program(autograder / name, log)
    program(autograder / "bin/python3", f'[ "$1" = -c ] && exit {int(is_old)}; {log}')
    script(autograder, "setup.sh")
    assert (autograder / "log").read_text().splitlines()[1:4] == [
        f"apt-get install -y {python} {python}-venv",
        f"{python} -m venv {autograder}/venv",
        f"python -m pip install --no-cache-dir {autograder}/source/{WHEEL}",
    ]


def run_cell(monkeypatch: pytest.MonkeyPatch, source: str) -> None:
    monkeypatch.setitem(sys.modules, "__main__", ModuleType("__main__"))
    exec(source, vars(sys.modules["__main__"]))


CELLS = [
    ("cx.send(sender, message)", 1, "✓"),
    ("cx.send(sender, Pnig())", 0, "the solution raised NameError"),
    ("print('so far')", 0, "output:\n    so far"),
    pytest.param(
        *("os._exit(0)", 0, "Python exited with code 0"),
        marks=pytest.mark.skipif(sys.platform != "linux", reason="would end the kernel"),
    ),
    ("sys.exit(0)", 0, "the solution raised SystemExit"),
    ("raise KeyboardInterrupt", 0, "the solution raised KeyboardInterrupt"),
    ("import pytest; pytest.skip()", 0, "skipped"),
]


@pytest.mark.parametrize(("does", "score", "says"), sized(CELLS[::3], CELLS))
@pytest.mark.untraced
def test_a_cell_of_a_notebook_is_graded(
    blank: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    does: str,
    score: int,
    says: str,
) -> None:
    run_cell(monkeypatch, ECHO.format(does))
    assert grade(blank) == score
    printed = capsys.readouterr()
    # nbgrader gives no points to a cell that writes to stderr.
    assert says in printed.out and not printed.err


def test_a_cell_that_catches_its_timeout_earns_nothing(
    blank: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(_limits, "SECONDS", 2)
    lines = [
        "try:",
        "    while True: pass",
        "except BaseException:",
        "    cx.send(sender, message)",
    ]
    run_cell(monkeypatch, ECHO.format("\n        ".join(lines)))
    assert grade(blank) == 0
    assert "timed out after 2 s" in capsys.readouterr().out


def test_a_cell_is_graded_on_a_system_without_fork(
    blank: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delattr(os, "fork", raising=False)
    for does, score in (("cx.send(sender, message)", 1), ("sys.exit(0)", 0)):
        run_cell(monkeypatch, ECHO.format(does))
        assert grade(blank) == score
    assert "solution" not in sys.modules


def test_the_folder_for_nbgrader_has_nothing_hidden(
    blank: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    source = tmp_path / "source/ps1"
    run("nbgrader", blank, "-o", source)
    assert not [file for file in source.rglob("*") if "hidden" in str(file.relative_to(source))]
    cells = json.loads((source / "blank.ipynb").read_text())["cells"]
    assert [cell["metadata"]["nbgrader"].get("points") for cell in cells[-2:]] == [1, 1]
    begin, call, end = cells[-1]["source"].splitlines()
    assert (begin, end) == ("### BEGIN HIDDEN TESTS", "### END HIDDEN TESTS")
    monkeypatch.chdir(source)
    run_cell(monkeypatch, ECHO.format("cx.send(sender, 'hello')"))
    assert [eval(line, {"grade": grade}) for line in (cells[-2]["source"], call)] == [1, 0]
    with pytest.raises(PeerglassError, match="has no hidden tests"):
        grade("blank", hidden=True)


def test_a_task_in_the_source_folder_of_nbgrader_is_reported(tmp_path: Path) -> None:
    (tmp_path / "nbgrader_config.py").touch()
    task = tmp_path / "source/ps1/own"
    assert "warning: nbgrader would release" in run("new", task)
    assert "nbgrader would release" in str(next(verify(Task(task))).problem)
    assert "would release" in run("nbgrader", task, "-o", tmp_path / "source/ps2", code=2)
