"""The pytest plugin that an assignment's `conftest.py` imports."""

from __future__ import annotations

from typing import Any

from peerglass.assignment import _files, _imports


def pytest_collection_modifyitems(items: list[Any]) -> None:
    """Adds each test's points to its user properties, which pytest-json-report writes.

    It also warns of imports that would fail in a submission.
    """
    for item in items:
        marks = getattr(getattr(item, "function", None), "__peerglass_marks__", None)
        if marks is not None:
            item.user_properties.append(("points", marks.points))
    for file, config in {it.path: it.config for it in items if it.path.name == _files.OPEN}.items():
        if terminal := config.pluginmanager.get_plugin("terminalreporter"):
            for warning in _imports.warnings(file.parent, file.with_name(_files.STARTER)):
                terminal.write_line(f"warning: {warning}", yellow=True)
