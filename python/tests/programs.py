"""Runs Python in a subprocess, and finds the examples of the manual."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

from prerequisites import require

COVERAGE = "COVERAGE_PROCESS_CONFIG"
"""The variable that makes a subprocess record coverage."""


def python(
    *arguments: str | Path, code: int = 0, **variables: str
) -> subprocess.CompletedProcess[str]:
    """Runs the interpreter with more environment variables, and checks its exit code."""
    command, environment = [sys.executable, *arguments], os.environ | variables
    done = subprocess.run(command, env=environment, capture_output=True, errors="replace")
    assert done.returncode == code, done.stdout + done.stderr
    return done


def run_offline(command: list[Any], folder: Path) -> None:
    """Runs a command in a network namespace that has only loopback."""
    # A killed process leaves libfaketime's semaphore, and the next with its id then fails.
    script = 'ip link set lo up && mount -t tmpfs tmpfs /dev/shm && "$@"'
    offline = ["unshare", "--map-root-user", "--net", "--mount", "sh", "-c", script, "-"]
    works = shutil.which("unshare") and subprocess.run([*offline, "true"]).returncode == 0
    require(works, "network namespaces")
    subprocess.run([*offline, *command], cwd=folder, check=True)


def examples(page: str) -> list[str]:
    """Returns the Python blocks of a page in `docs/`."""
    text = (Path(__file__).parents[2] / "docs" / page).read_text(encoding="utf-8")
    return re.findall(r"```python\n(.*?)```", text, re.DOTALL)
