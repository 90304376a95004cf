"""The files of an assignment, and which of them students may have."""

from __future__ import annotations

import codecs
import contextlib
import os
from collections.abc import Iterator
from pathlib import Path

from peerglass import _native

TASKS = Path(__file__).resolve().parent / "tasks"
"""The built-in assignment templates. `blank` is the minimal one."""

COURSE = TASKS.parents[1] / "course"
"""The course's protocols, which solve some of the assignments."""

OPEN, HIDDEN = "test_open.py", "hidden/test_hidden.py"
STARTER, REFERENCE = "solution.py", "hidden/reference.py"
EQUIVALENT = "hidden/equivalent.toml"

_BACKUPS = ("~", "#", ".bak", ".backup", ".old", ".orig", ".rej", ".save", ".swp", ".tmp")
"""Endings of the copies that editors and other tools leave behind."""

_COPIED = 0.8
"""A file with this fraction of a hidden file's own lines is a copy, perhaps an older one."""


def of(folder: Path, with_hidden: bool) -> dict[str, Path]:
    """Returns files by relative name: no dot files, backups, caches, zips or environments."""
    found = []
    for parent, folders, names in os.walk(folder):
        here = Path(parent)
        folders[:] = [
            name
            for name in folders
            if not name.startswith((".", "__pycache__"))
            and not name.lower().endswith(_BACKUPS)
            and not (here / name / "pyvenv.cfg").exists()
            and (with_hidden or here / name != folder / "hidden")
        ]
        skipped = (".zip", *_BACKUPS)
        found += [
            here / name for name in names if name[0] != "." and not name.lower().endswith(skipped)
        ]
    # Paths themselves compare without case on Windows.
    found.sort(key=lambda file: file.parts)
    return {file.relative_to(folder).as_posix(): file for file in found if file.is_file()}


def correct(folder: Path) -> list[Path]:
    """Returns the correct solutions other than the reference."""
    return sorted((folder / "hidden/correct").glob("*.py"))


def text(file: Path) -> str:
    """Returns the content of a text file.

    Invalid bytes become U+FFFD, because any file of an assignment is compared with the hidden ones.
    """
    return decode(file.read_bytes())


def decode(data: bytes) -> str:
    """Returns the text of a file's content, with U+FFFD for invalid bytes."""
    decoded = _native.decode(data)
    return data.decode(errors="replace") if decoded is None else decoded


def source(file: Path) -> bytes:
    """Returns a Python file for the interpreter, which handles every encoding but UTF-16."""
    data = file.read_bytes()
    is_wide = data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    return text(file).encode() if is_wide else data


def leak(folder: Path) -> str | None:
    """Returns an error message if an open file is a copy of a solution or the hidden tests."""
    public = _lines(folder / STARTER) | _lines(folder / OPEN)
    others = [file.relative_to(folder).as_posix() for file in correct(folder)]
    secrets = {name: _lines(folder / name) - public for name in (REFERENCE, HIDDEN, *others)}
    for name, file in of(folder, with_hidden=False).items():
        lines = _lines(file)
        for secret, own in secrets.items():
            if own and len(own & lines) >= _COPIED * len(own):
                return (
                    f"{name} holds a copy of {secret}, and students would get it: delete it, or "
                    "move it into hidden/"
                )
    return None


def _lines(file: Path) -> set[str]:
    lines = text(file).splitlines() if file.is_file() else []
    return {line.strip() for line in lines} - {""}


def copy_open(folder: Path, to: Path) -> list[str]:
    """Copies what students may have, and returns the names."""
    files = of(folder, with_hidden=False)
    for name, file in files.items():
        (to / name).parent.mkdir(parents=True, exist_ok=True)
        (to / name).write_bytes(file.read_bytes())
    return list(files)


@contextlib.contextmanager
def creating(path: Path) -> Iterator[None]:
    """Explains a failure to create `path`, such as a name that Windows does not allow."""
    try:
        yield
    except OSError as why:
        raise _native.PeerglassError(
            f"cannot create {path}: {why}; choose another name or folder"
        ) from why


def helpers(folder: Path) -> list[str]:
    """Returns the modules that tests and solutions may both import."""
    names = sorted(file.stem for file in folder.glob("*.py"))
    return [name for name in names if not name.startswith(("test_", "conftest", "solution"))]
