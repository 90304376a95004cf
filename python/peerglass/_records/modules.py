"""Tells the modules of the standard library from a user's modules of the same name."""

from __future__ import annotations

import os
import sys
import traceback

_STANDARD_LIBRARY = os.path.dirname(traceback.__file__) + os.sep


def is_standard(package: str) -> bool:
    """Returns whether a top-level package is in the standard library."""
    if package not in sys.stdlib_module_names:
        return False
    # The user's `mailbox.py` or `wave.py` hides the standard module of that name.
    origin = getattr(getattr(sys.modules.get(package), "__spec__", None), "origin", None) or ""
    return not origin.endswith(".py") or origin.startswith(_STANDARD_LIBRARY + package)
