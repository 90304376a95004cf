"""Divides a folder or zip of submissions by student.

| system | name of a file or folder |
|---|---|
| none | `NAME.py`, `NAME.zip`, `NAME/` |
| Canvas | `NAME[_LATE]_USER_UPLOAD_FILE`; `NAME[_LATE]_USER_text.html` or `link.html` |
| Moodle | `NAME_NUMBER_assignsubmission_PLUGIN/`, or the same with `_FILE` instead of a folder |

For a group, Canvas writes the group's name with one member's ID. Moodle writes the group's name and
ID; older versions write `GROUP-NAME` and the number of each member.
"""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Collection
from itertools import groupby
from pathlib import Path, PurePosixPath
from typing import NamedTuple

from peerglass._native import PeerglassError
from peerglass.assignment import _archives
from peerglass.assignment._archives import File, Reader
from peerglass.assignment._files import STARTER

CANVAS, MOODLE = "Canvas", "Moodle"

_CANVAS = re.compile(
    r"(?:(?P<name>.*?)_|(?=anon_))(?:LATE_|late_)?(?P<user>[0-9]+|anon_[A-Za-z0-9]{5})_"
    r"(?:(?P<upload>[0-9]{1,20})_(?P<file>.+)|(?P<page>(?:text|link)\.html))"
)
_MOODLE = re.compile(
    r"(?P<name>.*?)(?:_(?P<number>[0-9]+))?_+assignsubmission_[a-z]+(?:_(?P<file>.*))?"
)
_REPEATED = re.compile(r"-[0-9]+(?=\.\w+$)")
"""Canvas's suffix for a file name that the student has uploaded before."""


class Author(NamedTuple):
    """A student or group, according to the name of a file or folder."""

    system: str | None
    name: str
    number: str = ""


class Entry(NamedTuple):
    """A file or folder at the top of the download."""

    author: Author
    files: list[File]
    original: str = ""
    """The name that the student gave it. A folder that the student did not name has none."""
    upload: int = 0
    """Canvas's number of the file. Later uploads have higher numbers."""

    @property
    def name(self) -> str:
        return self.files[0].parts[0]

    @property
    def label(self) -> str:
        """Its value in the gradebook's column `student`."""
        return self.name if self.is_folder else PurePosixPath(self.name).stem

    @property
    def is_folder(self) -> bool:
        return len(self.files[0].parts) > 1

    @property
    def has_code(self) -> bool:
        return any(file.is_python or file.is_zip for file in self.files)


Submission = list[Entry]
"""The entries of one author."""


def read(
    path: Path, reader: Reader, others: Collection[Path]
) -> tuple[list[Submission], list[str]]:
    """Returns the submissions, and the names of stray entries. `others` are not part of it."""
    entries = _entries(_unwrapped(_files(path, reader, others), reader, is_zip=path.is_file()))
    if not entries:
        raise PeerglassError(f"{path} is empty: add NAME.py or NAME/{STARTER} for each student")
    stray = _stray(entries)
    by_author: dict[Author, Submission] = {}
    for entry in entries:
        if entry.name not in stray:
            by_author.setdefault(entry.author, []).append(entry)
    return [part for own in by_author.values() for part in _divided(own)], stray


def single(path: Path) -> Submission:
    """Returns one student's folder or zip as a submission."""
    name = path.resolve().name
    inner = [file._replace(parts=(name, *file.parts)) for file in _archives.walk(path)]
    return [_entry([File((name, "") if path.is_dir() else (name,), path), *inner])]


def _files(path: Path, reader: Reader, others: Collection[Path]) -> list[File]:
    if path.is_file():
        if path.suffix.lower() != ".zip":
            raise PeerglassError(f"{path} is no folder and no zip: pass one with all submissions")
        return reader.members(File((str(path),), path))
    try:
        os.listdir(path)
    except OSError as why:
        raise PeerglassError(f"cannot list the submissions in {path}: {why.strerror}") from why
    excluded = {other.resolve() for other in others}
    return [file for file in _archives.walk(path) if file.origin not in excluded]


def _unwrapped(files: list[File], reader: Reader, is_zip: bool) -> list[File]:
    """Replaces each folder or zip that holds a class, not one student, by its content."""
    entries = _entries(files)
    if any(entry.author.system for entry in entries):
        return files
    with_code = sum(entry.has_code for entry in entries)
    found: list[File] = []
    for entry in entries:
        is_alone = entry.has_code and with_code == 1
        inner = [it._replace(parts=it.parts[1:]) for it in entry.files if any(it.parts[1:])]
        if is_alone and not entry.is_folder:
            # Its row reports why it cannot be read.
            with contextlib.suppress(PeerglassError):
                inner = reader.members(entry.files[0])
        found += inner if _is_class(_entries(inner), is_alone, is_zip) else entry.files
    return sorted(found, key=lambda file: file.parts)


def _is_class(entries: list[Entry], is_alone: bool, is_zip: bool) -> bool:
    if any(entry.name == STARTER for entry in entries):
        return False
    if is_alone and is_zip and len(entries) > 1:
        return True
    authors = {entry.author for entry in entries if entry.has_code}
    named = sum(bool(author.system) for author in authors)
    return named >= (1 if is_alone else 2) and 2 * named >= len(authors)


def _entries(files: list[File]) -> list[Entry]:
    entries = [_entry(list(own)) for _, own in groupby(files, key=lambda file: file.parts[0])]
    if _only_resemble_canvas([entry for entry in entries if entry.author.system == CANVAS]):
        return [_plain(it.files) if it.author.system == CANVAS else it for it in entries]
    return entries


def _only_resemble_canvas(entries: list[Entry]) -> bool:
    """Recognises a teacher's own numbering, which would merge several students into one."""
    # By label, because a teacher may have unpacked each zip beside itself.
    if not (code := {entry.label: entry for entry in entries if entry.has_code}.values()):
        return False
    authors = {entry.author for entry in code}
    # Canvas numbers each file anew, unlike `hw_1_2_ada.py` and `hw_1_2_ben.py`.
    if 2 * len({(entry.author, entry.upload) for entry in code}) <= len(code):
        return True
    # A user has one name, unlike the year in `ada_2026_10_05.py` and `ben_2026_11_02.py`.
    if 2 * len({author.number for author in authors}) <= len(authors):
        return True
    names = {entry.author.name for entry in entries}
    # Anonymous submissions have no name.
    if len(authors) == len(code) or len(names) > 1 or "" in names:
        return False
    # With one name, `cs_1_1001_ping.py` and `cs_1_1002_ping.py` are more likely two students.
    # Canvas would have added a suffix to the second.
    files = {(entry.author, entry.name.rpartition(f"{entry.upload}_")[2]) for entry in code}
    is_handed_in = any(it.original == STARTER or it.files[0].is_zip for it in code)
    return 2 * len(files) <= len(code) or not is_handed_in


def _entry(files: list[File]) -> Entry:
    name = files[0].parts[0]
    if found := _MOODLE.fullmatch(name):
        author = Author(MOODLE, found["name"], found["number"] or "")
        return Entry(author, files, found["file"] or "")
    if found := _CANVAS.fullmatch(name):
        author = Author(CANVAS, "" if "anon" in found["user"] else found["name"], found["user"])
        original = _REPEATED.sub("", found["file"] or found["page"])
        return Entry(author, files, original, int(found["upload"] or 0))
    return _plain(files)


def _plain(files: list[File]) -> Entry:
    entry = Entry(Author(None, ""), files)
    original = "" if entry.is_folder else STARTER if files[0].is_python else entry.name
    return Entry(Author(None, entry.label), files, original)


def _stray(entries: list[Entry]) -> list[str]:
    """Returns what else is in a system's download, except solutions that a teacher has added."""
    others = [entry for entry in entries if not entry.author.system]
    if len(entries) - len(others) < max(sum(entry.has_code for entry in others), 1):
        return []

    def is_solution(entry: Entry) -> bool:
        paths = [file.parts for file in entry.files if file.parts[-1] == STARTER]
        is_download = any(_MOODLE.fullmatch(part) for path in paths for part in path)
        return entry.original == STARTER or (bool(paths) and not is_download)

    return [entry.name for entry in others if not is_solution(entry)]


def _divided(entries: Submission) -> list[Submission]:
    """`ada.py` and `ada/` each get a row. `ada.pdf` and `ada.zip` join the first."""
    own = [entry for entry in entries if entry.is_folder or entry.original == STARTER]
    if entries[0].author.system or len(own) < 2:
        return [entries]
    return [[entry for entry in entries if entry not in own[1:]], *([entry] for entry in own[1:])]
