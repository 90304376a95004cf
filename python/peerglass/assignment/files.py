"""The files of an assignment, and which of them students may have."""

from __future__ import annotations

import os
from pathlib import Path

TASKS = Path(__file__).resolve().parent / "tasks"
"""Finished assignments, and `blank`, which is the smallest one."""

OPEN, HIDDEN = "test_open.py", "hidden/test_hidden.py"
STARTER, REFERENCE = "solution.py", "hidden/reference.py"


def of(folder: Path, with_hidden: bool) -> dict[str, Path]:
    """Returns files by relative name, without dot files, caches, zips and virtual environments."""
    found = []
    for parent, folders, names in os.walk(folder):
        here = Path(parent)
        folders[:] = [
            name
            for name in folders
            if not name.startswith((".", "__pycache__"))
            and not (here / name / "pyvenv.cfg").exists()
            and (with_hidden or here / name != folder / "hidden")
        ]
        found += [here / name for name in names if name[0] != "." and not name.endswith(".zip")]
    return {file.relative_to(folder).as_posix(): file for file in sorted(found) if file.is_file()}


def copy_open(folder: Path, to: Path) -> list[str]:
    """Copies what students may have, and returns the names."""
    files = of(folder, with_hidden=False)
    for name, file in files.items():
        (to / name).parent.mkdir(parents=True, exist_ok=True)
        (to / name).write_bytes(file.read_bytes())
    return list(files)


def helpers(folder: Path) -> list[str]:
    """Returns the modules that tests and solutions may both import."""
    names = sorted(file.stem for file in folder.glob("*.py"))
    return [name for name in names if not name.startswith(("test_", "conftest", "solution"))]
