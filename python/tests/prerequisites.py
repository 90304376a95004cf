"""Handles tests that need something this machine may lack."""

from __future__ import annotations

import os

import pytest


def require(is_there: object, what: str) -> None:
    """Skips the test if `what` is missing. In CI, where nothing may be skipped, fails it."""
    if not is_there:
        (pytest.fail if os.environ.get("CI") in ("true", "1") else pytest.skip)(f"needs {what}")
