"""Finds the solution among the files that a student has handed in.

1. Copies of the starter do not count, if another file could be the solution.
2. Of several files named `solution.py`, a later upload to Canvas replaces an earlier one, and a
   file replaces those in the folders below it.
3. Without that name, it is the only other Python file, or the only one that defines a class or
   function of the starter.

Files with the same content count as one. If several remain, none is graded: trying each would let
a student submit many attempts at the hidden tests.
"""

from __future__ import annotations

import contextlib
import hashlib
import re
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import NamedTuple

from peerglass import _platform
from peerglass._native import PeerglassError
from peerglass.assignment import _archives, _files
from peerglass.assignment._archives import File, Reader
from peerglass.assignment._download import Entry, Submission
from peerglass.assignment._failure import printable
from peerglass.assignment._files import STARTER

_DEFINITION = re.compile(r"^(?:class|def) +(\w+)", re.MULTILINE)


class Choice(NamedTuple):
    """A copy of the solution, the entry that has it, and what the teacher should know."""

    file: Path
    entry: Entry
    notes: list[str]


class _Candidate(NamedTuple):
    entry: Entry
    file: File
    path: tuple[str, ...]
    """Its place among the student's files, by the names that the student gave them."""
    digest: object = None
    """Equal for files with the same text."""
    has_definitions: bool = False


@contextlib.contextmanager
def solution(submission: Submission, task: Path) -> Iterator[Choice]:
    """Yields the solution, or raises an error that says why there is none."""
    with _platform.temporary_folder() as folder:
        problems: list[str] = []
        with Reader() as reader:
            found = [it for entry in submission for it in _unpacked(entry, reader, problems)]
            problems = [f"Skipped a zip: {problem}." for problem in dict.fromkeys(problems)]
            try:
                chosen, notes = _choose(found, task, reader)
                # A new reader, so that the file does not count twice towards the limits.
                source = Reader().source(chosen.file)
            except PeerglassError as why:
                raise PeerglassError(printable(" ".join([*problems[:3], str(why)]))) from why
        (copy := Path(folder) / STARTER).write_bytes(source)
        yield Choice(copy, chosen.entry, [printable(note) for note in [*notes, *problems[:3]]])


def _unpacked(entry: Entry, reader: Reader, problems: list[str]) -> Iterator[_Candidate]:
    """Yields the files of an entry, with each zip replaced by its members."""
    top = (entry.original,) if entry.original else ()
    pending = [(file, (*top, *file.parts[1:]) or file.parts, 0) for file in entry.files]
    for file, path, depth in pending:
        if not file.is_zip:
            yield _Candidate(entry, file, path)
        elif depth == _archives.DEPTH:
            problems.append(f"{file} is inside {depth} other zips: unpack them")
        else:
            try:
                members = reader.members(file)
            except PeerglassError as why:
                problems.append(str(why))
                continue
            for member in members:
                inner = member._replace(parts=(*file.parts, *member.parts))
                pending.append((inner, (*path, *member.parts), depth + 1))


def _choose(found: list[_Candidate], task: Path, reader: Reader) -> tuple[_Candidate, list[str]]:
    starter = _files.text(task / STARTER) if (task / STARTER).is_file() else ""
    handed_out = {Path(name).name for name in _files.of(task, with_hidden=False)} - {STARTER}
    if not (code := [it for it in found if _may_be_solution(it, handed_out)]):
        raise _without_code(found)
    code = [_examined(it, starter, reader) for it in code]
    unchanged = _digest(starter)
    named = [it for it in code if it.path[-1] == STARTER]
    if edited := [it for it in named if it.digest != unchanged]:
        best = _only(_not_replaced(edited))
        rivals = [it for it in code if it.path[-1] == STARTER or it.has_definitions]
        others = [it for it in rivals if it.digest != best.digest]
        return best, [f"Graded {best.file}, not {_listed(others)}."] if others else []
    renamed = [it for it in code if it.digest != unchanged]
    likely = [it for it in renamed if it.has_definitions]
    if not likely and len(renamed) < len(code):
        best = next(it for it in code if it.digest == unchanged)
        rest = f" Did not grade {_listed(renamed)}." if renamed else ""
        return best, [f"{best.file} is the unchanged starter.{rest}"]
    best = _only(likely or renamed)
    return best, [f"Graded {best.file}, because there is no edited {STARTER}."]


def _may_be_solution(candidate: _Candidate, handed_out: set[str]) -> bool:
    *folders, name = candidate.path
    # `assignment new` gives anyone the hidden solutions of an included assignment.
    is_the_tasks = name in handed_out or name.startswith("test_") or "hidden" in folders
    return name == STARTER or (candidate.file.is_python and not is_the_tasks)


def _examined(candidate: _Candidate, starter: str, reader: Reader) -> _Candidate:
    try:
        source = _files.decode(reader.source(candidate.file))
    except PeerglassError:
        # It may be the solution. If it is chosen, reading it again reports the cause.
        return candidate._replace(digest=object(), has_definitions=True)
    shared = set(_DEFINITION.findall(starter)) & set(_DEFINITION.findall(source))
    return candidate._replace(digest=_digest(source), has_definitions=bool(shared))


def _digest(source: str) -> bytes:
    return hashlib.sha256(source.replace("\r\n", "\n").strip().encode()).digest()


def _not_replaced(candidates: list[_Candidate]) -> list[_Candidate]:
    latest: dict[tuple[str, ...], int] = {}
    for it in candidates:
        latest[it.path[:-1]] = max(latest.get(it.path[:-1], 0), it.entry.upload)
    return [
        it
        for it in candidates
        if it.entry.upload == latest[it.path[:-1]]
        and not any(it.path[:depth] in latest for depth in range(len(it.path) - 1))
    ]


def _only(candidates: list[_Candidate]) -> _Candidate:
    if len({it.digest for it in candidates}) > 1:
        raise PeerglassError(
            f"several files could be the solution ({_listed(candidates)}): remove all but one"
        )
    return candidates[0]


def _without_code(found: list[_Candidate]) -> PeerglassError:
    files = [it for it in found if it.path[-1]]
    if links := [it for it in files if it.file.is_link]:
        return PeerglassError(f"{links[0].file} is a link: submit the file itself")
    among = f" among {_listed(files)}" if files else ""
    return PeerglassError(f"there is no solution{among}: add {STARTER}, or a zip that has it")


def _listed(candidates: Iterable[_Candidate]) -> str:
    names = [str(it.file) for it in candidates]
    return ", ".join(names[:5]) + (f" and {len(names) - 5} more" if names[5:] else "")
