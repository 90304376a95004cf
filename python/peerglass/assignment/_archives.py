"""Lists and reads the files of folders and zips that students have written.

No zip is extracted. A file is read by its entry, so its name never becomes a path on this machine.
"""

from __future__ import annotations

import contextlib
import io
import os
import re
import shutil
import stat
import tempfile
import zipfile
import zlib
from collections.abc import Iterator
from pathlib import Path
from typing import IO, NamedTuple

from peerglass._native import PeerglassError

SOURCE_SIZE = 16 << 20
"""Maximum bytes in a Python file."""

TOTAL_SIZE = 1 << 30
"""Maximum bytes in the Python files and inner zips of one submission."""

DEPTH = 3
"""Maximum number of zips around a file of a submission."""

ZIPS, MEMBERS = 100, 200_000
"""Maximum number of zips in a submission, and of the entries in them."""

_ADDED = ("__MACOSX", "__pycache__", "Thumbs.db", "desktop.ini", "site-packages", "node_modules")
"""Names that tools add, besides those with a leading dot."""

_DAMAGED = (OSError, EOFError, ValueError, NotImplementedError, zipfile.BadZipFile, zlib.error)

_ENCRYPTED, _UTF_8 = 0x1, 0x800
"""Flags of a zip's entry."""


class File(NamedTuple):
    """A file on disk or in a zip. The last of a folder's `parts` is empty."""

    parts: tuple[str, ...]
    origin: Path | tuple[zipfile.ZipFile, zipfile.ZipInfo]
    is_link: bool = False
    """Whether it is a link that may lead to another student's file, or to the reference."""

    def __str__(self) -> str:
        return "/".join(self.parts)

    @property
    def is_zip(self) -> bool:
        return self.parts[-1].lower().endswith(".zip")

    @property
    def is_python(self) -> bool:
        # Notepad adds the second ending, and Explorer hides it.
        return self.parts[-1].lower().endswith((".py", ".py.txt"))


def walk(folder: Path) -> list[File]:
    """Returns what is below `folder`, except what tools have added."""
    found: list[File] = []
    folder = folder.resolve()
    for parent, folders, names in os.walk(folder):
        here = Path(parent)
        above = here.relative_to(folder).parts
        folders[:] = [name for name in folders if not _is_added(name)]
        for name in [*folders, *names]:
            path = here / name
            if path.is_symlink():
                is_own = bool(above) and Path(os.path.realpath(path)).is_relative_to(here)
                found.append(File((*above, name), path, is_link=not is_own))
            else:
                found.append(File((*above, name, "") if name in folders else (*above, name), path))
    return _without_added(found)


class Reader(contextlib.ExitStack):
    """Reads files within the limits of one submission. Its zips stay open until it is closed."""

    def __init__(self) -> None:
        super().__init__()
        self._bytes = self._zips = self._members = 0

    def source(self, file: File) -> bytes:
        """Returns the content of a Python file."""
        with self._open(file, SOURCE_SIZE) as opened:
            return opened.read(SOURCE_SIZE)

    def members(self, file: File) -> list[File]:
        """Returns the files in a zip, with the parts that they have there."""
        self._zips += 1
        self._require_few(file)
        with _explained(file):
            archive = self.enter_context(zipfile.ZipFile(_Bounded(self._seekable(file))))
        self._members += len(archive.infolist())
        self._require_few(file)
        return _without_added([_member(file, archive, entry) for entry in archive.infolist()])

    def _require_few(self, file: File) -> None:
        if self._zips > ZIPS or self._members > MEMBERS:
            raise PeerglassError(
                f"with {file}, there are over {ZIPS} zips or {MEMBERS:,} zipped files: unpack it"
            )

    def _seekable(self, file: File) -> io.FileIO:
        if isinstance(file.origin, Path):
            _require_regular(file)
            opened = self.enter_context(file.origin.open("rb"))
        else:
            # Each seek backwards in a compressed entry would decompress it again.
            opened = self.enter_context(tempfile.TemporaryFile())
            with self._open(file, TOTAL_SIZE) as member:
                shutil.copyfileobj(member, opened)
            opened.flush()
        return io.FileIO(opened.fileno(), closefd=False)

    @contextlib.contextmanager
    def _open(self, file: File, most: int) -> Iterator[IO[bytes]]:
        _require_regular(file)
        with _explained(file):
            if isinstance(file.origin, Path):
                self._count(file, file.origin.stat().st_size, most)
                opened = file.origin.open("rb")
            else:
                archive, entry = file.origin
                _require_deflate(file, entry)
                # `zipfile` returns no more than an entry declares.
                self._count(file, entry.file_size, most)
                opened = archive.open(entry)
            with opened:
                yield opened

    def _count(self, file: File, size: int, most: int) -> None:
        if size > most:
            raise PeerglassError(f"{file} is larger than {most >> 20} MB: submit only the code")
        if self._bytes + size > TOTAL_SIZE:
            raise PeerglassError(
                f"with {file}, the submission exceeds {TOTAL_SIZE >> 20} MB: submit only the code"
            )
        self._bytes += size


class _Bounded(io.BufferedReader):
    """Bounds the directory of a zip, which `zipfile` reads and parses in one piece."""

    def read(self, size: int | None = -1, /) -> bytes:
        if (size or 0) > 2 * SOURCE_SIZE:
            raise zipfile.BadZipFile("it lists too many files")
        return super().read(size)


def _require_regular(file: File) -> None:
    if file.is_link or (isinstance(file.origin, Path) and not file.origin.is_file()):
        raise PeerglassError(f"{file} is a link or a special file: submit the file itself")


def _require_deflate(file: File, entry: zipfile.ZipInfo) -> None:
    if entry.flag_bits & _ENCRYPTED:
        raise PeerglassError(f"{file} is encrypted: unpack its zip with the password")
    # `zipfile` does not bound the memory that the other methods use.
    if entry.compress_type not in (zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED):
        raise PeerglassError(f"{file} is not compressed with Deflate: unpack its zip")


@contextlib.contextmanager
def _explained(file: File) -> Iterator[None]:
    try:
        yield
    except _DAMAGED as why:
        cause = getattr(why, "strerror", None) or why
        raise PeerglassError(f"cannot read {file} ({cause}): get an intact copy") from why


def _member(file: File, archive: zipfile.ZipFile, entry: zipfile.ZipInfo) -> File:
    name = entry.filename
    if not entry.flag_bits & _UTF_8:
        # Many programs write UTF-8 without the flag, and `zipfile` then assumes code page 437.
        with contextlib.suppress(UnicodeError):
            name = name.encode("cp437").decode()
    # PowerShell 5 separates folders with backslashes.
    *folders, last = re.split(r"[/\\]", name)
    if ".." in (*folders, last) or re.match(r"[/\\].|[A-Za-z]:[/\\]", name):
        raise PeerglassError(f"{file} has the path {name!r}, which leaves its folder: zip it again")
    parts = (*(folder for folder in folders if folder not in ("", ".")), last)
    return File(parts, (archive, entry), stat.S_ISLNK(entry.external_attr >> 16))


def _is_added(name: str) -> bool:
    # A student with one name may have a dot as the other, and Moodle's folder begins with it.
    return (name.startswith(".") and not name.startswith(". ")) or name in _ADDED


def _without_added(files: list[File]) -> list[File]:
    """Also drops the scripts of virtual environments. One may be in the working folder itself."""
    environments = {file.parts[:-1] for file in files if file.parts[-1] == "pyvenv.cfg"}
    scripts = {(*folder, name) for folder in environments for name in ("bin", "Scripts")}
    own = [
        file
        for file in files
        if file.parts[0] and not any(map(_is_added, file.parts)) and file.parts[:-1] not in scripts
    ]
    return sorted(own, key=lambda file: file.parts)
