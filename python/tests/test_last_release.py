"""The Python tests and notebooks of the last release pass with today's package."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest
from prerequisites import require
from programs import run_offline
from sizes import sized

COMMIT = "9b4473cb"
ROOT = Path(__file__).resolve().parents[2]
OUTDATED: dict[str, dict[str, str]] = tomllib.loads(
    Path(__file__).with_name("last_release.toml").read_text(encoding="utf-8")
)
PYTEST = [sys.executable, "-m", "pytest", "--quiet"]

pytestmark = [pytest.mark.untraced, pytest.mark.timeout(3600)]


def released_files() -> list[str]:
    """Returns the release's test files. Without git's history, `sources` says what is missing."""
    command = ["git", "ls-tree", "--name-only", f"{COMMIT}:python/tests"]
    names = shutil.which("git") and subprocess.run(command, cwd=ROOT, capture_output=True).stdout
    files = {name for name in (names or b"").decode().split() if name.startswith("test_")}
    # Today's versions of these do all that the released ones did.
    return sorted(files - {"test_released.py", "test_last_release.py"} | OUTDATED.keys())


@pytest.fixture(scope="module")
def sources(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The release's files. Its package is among them, but not on the path."""
    folder = tmp_path_factory.mktemp(COMMIT)
    export = ["git", "archive", "-o", folder / "sources.tar", COMMIT]
    is_there = shutil.which("git") and subprocess.run(export, cwd=ROOT).returncode == 0
    require(is_there, f"the commit {COMMIT} in git's history: run `git fetch --unshallow`")
    subprocess.run(["tar", "-xf", "sources.tar"], cwd=folder, check=True)
    return folder


@pytest.mark.parametrize("file", sized(["test_guesses.py"], released_files()))
def test_its_tests_pass_unless_they_are_listed(file: str, sources: Path, tmp_path: Path) -> None:
    report = tmp_path / "report.json"
    options = ["-m", "not bed", "--json-report", f"--json-report-file={report}"]
    # They run at their small size, with today's programs.
    variables = {name: value for name, value in os.environ.items() if name != "PEERGLASS_LONG"}
    variables["CARGO_TARGET_DIR"] = str(ROOT / os.environ.get("CARGO_TARGET_DIR", "target"))
    command = [*PYTEST, *options, f"--basetemp={tmp_path / 't'}", f"python/tests/{file}"]
    code = subprocess.run(command, cwd=sources, env=variables).returncode
    codes = pytest.ExitCode
    assert code in (codes.OK, codes.TESTS_FAILED, codes.NO_TESTS_COLLECTED)
    tests = json.loads(report.read_text())["tests"]
    failed = {
        it["nodeid"].split("::", 1)[1] for it in tests if it["outcome"] in ("failed", "error")
    }
    assert failed == set(OUTDATED.get(file, ()))


def test_its_notebooks_run(sources: Path) -> None:
    # The solutions run the notebooks of the course.
    chosen = sized(["solutions/test_week01.py"], ["--nbmake", "--ignore=course", "."])
    run_offline([*PYTEST, *chosen], sources / "notebooks")
