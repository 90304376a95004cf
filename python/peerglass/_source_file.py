"""Imports the Python file that a command names."""

from __future__ import annotations

import importlib.util
import sys
from pathlib import Path
from types import ModuleType

from peerglass._native import PeerglassError


def load(file: Path, name: str) -> ModuleType:
    """Runs `file` as the module `name`. As a script can, it may import the files beside it."""
    spec = importlib.util.spec_from_file_location(name, file)
    if not (spec and spec.loader and file.is_file()):
        raise PeerglassError(f"cannot read {file}: name a Python file")
    sys.path.insert(0, str(file.parent))
    module = sys.modules[name] = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module
