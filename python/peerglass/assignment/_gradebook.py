"""Grades a folder of submissions into a CSV file, with a row for each student."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from pathlib import Path

from peerglass import _native
from peerglass._native import PeerglassError
from peerglass.assignment import reports
from peerglass.assignment._failure import printable
from peerglass.assignment._files import STARTER
from peerglass.assignment.task import BROKEN, Task

Row = dict[str, str | float]

_FIRST = ("student", "score", "max_score", "note")


def submissions(folder: Path) -> list[Path]:
    """Returns the entries of `folder`, without those that a file manager or Python has added."""
    try:
        entries = sorted(folder.iterdir())
    except OSError as why:
        raise PeerglassError(f"cannot list the submissions in {folder}: {why.strerror}") from why
    is_added = ("__MACOSX", "__pycache__", "Thumbs.db", "desktop.ini").__contains__
    entries = [it for it in entries if not (it.name.startswith(".") or is_added(it.name))]
    if not entries:
        raise PeerglassError(f"{folder} is empty: add NAME.py or NAME/{STARTER} for each student")
    return entries


def grade(task: Task, entries: Sequence[Path]) -> Iterator[Row]:
    """Grades each entry in turn. One that cannot be graded gets no points, and a note."""
    most = sum(test.points for test in task.tests())
    students = [entry.name if entry.is_dir() else entry.stem for entry in entries]
    for student, entry in zip(students, entries, strict=True):
        row: Row = {"student": printable(student), "score": 0, "max_score": most, "note": ""}
        try:
            own = task._for_student(student)
            outcomes = own.grade(_solution(entry))
        except (PeerglassError, OSError) as why:
            yield row | {"note": printable(str(why))}
            continue
        task.is_exposed |= own.is_exposed
        broken = [it.test.name for it in outcomes if it.status == BROKEN]
        notes = [f"The reference solution fails {name} too." for name in broken]
        if students.count(student) > 1:
            notes.append(f"{printable(entry.name)} is one of several entries of this student.")
        if len({it.says for it in outcomes}) == 1:
            # All tests fail alike if the file cannot be imported.
            notes += outcomes[0].says.splitlines()[-1:]
        note = " ".join(filter(None, [*notes, reports._cap_note(outcomes)]))
        scores = {outcome.test.name: outcome.score for outcome in outcomes}
        yield row | {"score": reports.score(outcomes), "note": note} | scores


def _solution(entry: Path) -> Path:
    if entry.is_symlink():
        raise PeerglassError(f"{entry.name} is a link: submit the file itself")
    if not entry.is_dir():
        if entry.suffix != ".py":
            raise PeerglassError(f"{entry.name} is no Python file: unpack it, or remove it")
        return entry
    found = sorted(entry.rglob(STARTER))
    if len(found) != 1:
        raise PeerglassError(f"{entry.name} needs one file named {STARTER}, and has {len(found)}")
    return found[0]


def to_csv(rows: Sequence[Row]) -> str:
    """Returns the rows with a header. A test that a row lacks has an empty cell."""
    names = [*dict.fromkeys([*_FIRST, *(name for row in rows for name in row)])]
    return _native.to_csv([names, *([_rounded(row.get(it, "")) for it in names] for row in rows)])


def _rounded(value: str | float) -> str | float:
    """Rounds points to six significant digits, and drops the `.0` of whole ones."""
    if isinstance(value, str):
        return value
    points = float(f"{value:g}")
    return int(points) if points.is_integer() else points
