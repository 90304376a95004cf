"""Makes the texts of a page importable, in place of installed modules of the same names."""

from __future__ import annotations

import importlib
import importlib.util
import sys
import traceback
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from importlib.machinery import ModuleSpec
from pathlib import Path
from types import FrameType, ModuleType
from typing import Any

from peerglass import _platform
from peerglass._native import PeerglassError
from peerglass.course import Module

Place = dict[str, Any]
"""The `file` and the `line` that the editor marks."""


@dataclass(frozen=True)
class File:
    """A file of a page. `module` is its name in an import, if it has one."""

    name: str
    text: str
    module: str | None = None
    editable: bool = True


class Places:
    """Finds the reader's lines in a stack. `editable` has the name to show for each path."""

    def __init__(self, editable: dict[str, str]) -> None:
        self._editable = editable

    def place_of(self, why: BaseException) -> Place | None:
        """Returns the editable line that raised `why`, or its cause."""
        if isinstance(why, SyntaxError) and why.filename in self._editable:
            return {"file": self._editable[why.filename], "line": why.lineno}
        inner = self.place_of(why.__cause__) if why.__cause__ else None
        return inner or self.place_in(reversed(list(traceback.walk_tb(why.__traceback__))))

    def place_in(self, stack: Iterable[tuple[FrameType, int]]) -> Place | None:
        """Returns the first editable line of `stack`."""
        for frame, line in stack:
            if name := self._editable.get(frame.f_code.co_filename):
                # The jump of a loop may have no line.
                return {"file": name, "line": line or frame.f_code.co_firstlineno}
        return None

    def explain(self, why: BaseException) -> str:
        """Returns the traceback of `why` within these files."""
        error = traceback.TracebackException.from_exception(why)
        error.stack[:] = [frame for frame in error.stack if frame.filename in self._editable]
        return self.named("".join(error.format(chain=False)))

    def named(self, text: str) -> str:
        """Replaces the paths in a traceback or a warning by the names that the reader knows."""
        for path, name in self._editable.items():
            text = text.replace(path, name)
        return text


class Sources(Places):
    """An import hook for `files`, which is active until it is closed."""

    def __init__(self, files: Sequence[File]) -> None:
        # A new folder each time, so that no cache of lines or bytecode is stale.
        self._holder = _platform.temporary_folder()
        self.folder = Path(self._holder.name).resolve()
        for file in files:
            (self.folder / file.name).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / file.name).write_bytes(file.text.encode(errors="replace"))
        self._files = files
        self._paths = {it.module: self.folder / it.name for it in files if it.module}
        super().__init__({str(self.folder / it.name): it.name for it in files if it.editable})
        self._installed = {name: _replace(name, None) for name in self._paths}
        sys.meta_path.insert(0, self)

    def find_spec(self, fullname: str, path: object, target: object = None) -> ModuleSpec | None:
        file = self._paths.get(fullname)
        return file and importlib.util.spec_from_file_location(fullname, file)

    def close(self) -> None:
        sys.meta_path.remove(self)
        for name, module in self._installed.items():
            _replace(name, module)
        self._holder.cleanup()

    def course_module(self) -> Module:
        """Imports the lesson, which is the last file."""
        lesson = self._files[-1]
        module = getattr(importlib.import_module(str(lesson.module)), "MODULE", None)
        if not isinstance(module, Module):
            raise PeerglassError(f"{lesson.name} has no module: add `MODULE = course.Module(…)`")
        return module

    def as_python(self, names: Collection[str]) -> str:
        """Returns a program that puts these files in place of the installed modules."""
        program = ""
        for file in (it for it in self._files if it.name in names and it.module):
            text = file.text.replace("\\", "\\\\").replace("'''", r"\'\'\'").removesuffix("\n")
            program += f"# Your version of {file.name}.\nsource = '''\\\n{text}\n'''\n"
            program += f"exec(source, vars(importlib.import_module({file.module!r})))\n\n"
        return program and f"import importlib\n\n{program}"


def _replace(name: str, module: ModuleType | None) -> ModuleType | None:
    """Sets or removes a module, also as an attribute of its package. Returns the previous one."""
    package, _, child = name.rpartition(".")
    attributes = vars(sys.modules[package]) if package in sys.modules else {}
    attributes.pop(child, None)
    previous = sys.modules.pop(name, None)
    if module is not None:
        attributes[child] = sys.modules[name] = module
    return previous
