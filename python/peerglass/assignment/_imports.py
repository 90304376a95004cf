"""Finds the modules that a solution imports in a student's folder, and lacks in the teacher's.

A handout has no list of its files, so a module counts as the task's if its tests lead to it.
"""

from __future__ import annotations

import ast
from pathlib import Path

from peerglass.assignment import _files

REMEDY = "only one file is graded, so move your own code into it"


def warnings(folder: Path, solution: Path) -> list[str]:
    """Returns one for each module in `folder` that only `solution` imports."""
    modules: dict[str, list[Path]] = {}
    for name, file in _files.of(folder, with_hidden=True).items():
        if file.suffix == ".py" and name != _files.STARTER:
            modules.setdefault(name.partition("/")[0].removesuffix(".py"), []).append(file)
    used = [name for name in modules if name.startswith(("test_", "conftest", "hidden"))]
    for name in used:
        for file in modules[name]:
            used += _imported(file) & modules.keys() - set(used)
    return [
        f"{solution.name} imports `{name}`, which no test uses. Unless it came with the "
        f"assignment, your submission will fail: {REMEDY}"
        for name in sorted(_imported(solution) & modules.keys() - set(used))
    ]


def _imported(file: Path) -> set[str]:
    try:
        nodes = [*ast.walk(ast.parse(_files.source(file)))]
    except (OSError, SyntaxError, ValueError, RecursionError, MemoryError):
        return set()  # The tests report it.
    names = [alias.name for it in nodes if isinstance(it, ast.Import) for alias in it.names]
    names += [it.module for it in nodes if isinstance(it, ast.ImportFrom) and it.module]
    return {name.partition(".")[0] for name in names}
