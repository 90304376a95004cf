"""The pytest plugin that an assignment's `conftest.py` imports."""

from __future__ import annotations

from typing import Any


def pytest_collection_modifyitems(items: list[Any]) -> None:
    """Adds each test's points to its user properties, which pytest-json-report writes."""
    for item in items:
        marks = getattr(getattr(item, "function", None), "__peerglass_marks__", None)
        if marks is not None:
            item.user_properties.append(("points", marks.points))
