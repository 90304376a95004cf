"""Grades a class: a row for each student, and the grades that Canvas or Moodle imports."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence

from peerglass import _native
from peerglass._native import PeerglassError
from peerglass.assignment import _choice, reports
from peerglass.assignment._causes import Cause
from peerglass.assignment._download import MOODLE, Author, Entry, Submission
from peerglass.assignment._failure import printable
from peerglass.assignment._roster import Match, Roster
from peerglass.assignment._spreadsheet import number
from peerglass.assignment.task import BROKEN, PASSED, Outcome, Task

Row = dict[str, str | float]

_FIRST = ("student", "score", "max_score", "note")


class Gradebook:
    """The submissions of a class, and their results so far."""

    def __init__(self, task: Task, submissions: list[Submission], roster: Roster | None) -> None:
        self.rows: list[Row] = []
        self.grades: dict[str, float] = {}
        """The grades to import, by the students' numbers in the roster."""
        self._task = task
        self._submissions = submissions
        self._roster = roster
        self._matches = [roster.match(it) if roster else Match([]) for it in submissions]
        self._authors = Counter(submission[0].author for submission in submissions)
        self._is_download = 2 * sum(bool(it.system) for it in self._authors) > len(self._authors)
        self._matched = Counter(it.number for match in self._matches for it in match.students)
        self._first_with_id: dict[str, Author] = {}
        if roster and not self._matched:
            raise _unmatched(submissions[0][0], roster)

    def grade(self) -> Iterator[Row]:
        """Adds and yields the row of each submission, and then those of students without one."""
        for submission, match in zip(self._submissions, self._matches, strict=True):
            yield self._graded(submission, match)
        for student in self._roster.students.values() if self._roster else ():
            if student.number not in self._matched:
                yield self._add(f"{student.name} ({student.number})", ["No submission."])

    def _graded(self, submission: Submission, match: Match) -> Row:
        """A submission that cannot be graded gets no points, and a note."""
        author = submission[0].author
        task = self._task_for(author, match)
        try:
            with _choice.solution(submission, task.folder) as choice:
                outcomes = task.grade(choice.file)
        except (PeerglassError, OSError) as why:
            return self._add(submission[0].label, [str(why)])
        self._task.is_exposed |= task.is_exposed
        notes = [*choice.notes, *_about_tests(outcomes), *self._about_ids(author, match, outcomes)]
        if self._authors[author] > 1:
            notes.append(f"{choice.entry.name} is one of several entries of this student.")
        if self._is_download and not (author.system or self._roster):
            notes.append("This is not named like the rest of the download: check whose it is.")
        notes += self._enter(match, outcomes)
        return self._add(choice.entry.label, notes, outcomes)

    def _task_for(self, author: Author, match: Match) -> Task:
        """Returns the task with what is known about the student's ID for `own_seed`."""
        if not author.system and "@" in author.name:
            return self._task._for_student(author.name, None)
        names = [student.email for student in match.students if not match.is_group]
        names.append(None if author.system else author.name)
        return self._task._for_student(None, "\n".join(filter(None, names)))

    def _about_ids(self, author: Author, match: Match, outcomes: list[Outcome]) -> Iterator[str]:
        failed = {pair for it in outcomes if it.status != PASSED for pair in it.ids}
        for given, used in sorted(failed):
            if given != used:
                yield (
                    f"The solution gives the ID {given}, but failed a test with {used}: if both "
                    "are this student's, take the score from `grade`."
                )
        if match.is_group and author.system == MOODLE:
            # Moodle may have a copy of the submission for each member.
            return
        # Without points, it only means that both have kept the starter's ID.
        for used in sorted({used for it in outcomes if it.status == PASSED for _, used in it.ids}):
            if (first := self._first_with_id.setdefault(used, author)) != author:
                yield f"The solution of {first.name or first.number} has the ID {used} too."

    def _enter(self, match: Match, outcomes: list[Outcome]) -> list[str]:
        """Enters the score for the submission's students, and returns the notes about that."""
        if not (roster := self._roster):
            return []
        if not match.students:
            return ["Not imported: this matches no single student or group.", match.note]
        if not reports.worth(outcomes):
            return ["Not imported: the tests are worth no points.", match.note]
        notes = [match.note]
        grade = roster.scaled(reports.score(outcomes), reports.worth(outcomes))
        for student in match.students:
            is_repeated = self._matched[student.number] > 1
            if why := "has several submissions" if is_repeated else roster.obstacle(student):
                notes.append(f"Not imported: {student.name} {why}.")
                continue
            self.grades[student.number] = grade
            if (before := roster.grade(student)) and number(before) != grade:
                notes.append(f"The import replaces the grade {before} of {student.name}.")
        return notes

    def _add(self, student: str, notes: list[str], outcomes: Sequence[Outcome] = ()) -> Row:
        tests = [outcome.test for outcome in outcomes] or self._task.tests()
        row: Row = {
            "student": printable(student),
            "score": reports.score(outcomes),
            "max_score": sum(test.points for test in tests),
            "note": printable(" ".join(filter(None, notes))),
        }
        for outcome in outcomes:
            # Open tests come first, so a hidden test of the same name gets its full id.
            test = outcome.test
            row[test.nodeid if test.name in row else test.name] = outcome.score
        self.rows.append(row)
        return row


def _unmatched(entry: Entry, roster: Roster) -> PeerglassError:
    """Explains why nothing matches the roster, by the example of one entry."""
    system = entry.author.system
    if not system:
        remedy = "name each file or folder after the student's login, ID or email address"
    elif system != roster.system:
        remedy = f"the download is from {system}, so pass the roster of {system}"
    elif entry.author.number.startswith("anon_"):
        remedy = "turn off anonymous grading, and download the submissions again"
    else:
        remedy = "pass the roster of this course and assignment"
    return PeerglassError(
        f"no submission, such as {printable(entry.name)}, matches a student in this roster of "
        f"{roster.system}: {remedy}"
    )


def _about_tests(outcomes: list[Outcome]) -> list[str]:
    broken = [it.test.name for it in outcomes if it.status == BROKEN]
    notes = [f"The reference solution fails {name} too." for name in broken]
    # Only this limit depends on the machine.
    if late := [it.test.name for it in outcomes if it.cause is Cause.TIMED_OUT]:
        notes.append(f"Out of time in {', '.join(late)}: grade again if the machine was busy.")
    if names := sorted({f"`{name}`" for it in outcomes for name in it.unchecked}):
        notes.append(
            f"A search passed without covering {', '.join(names)}, which handlers change and may "
            "read: check that the protocol keeps no state there."
        )
    if len({it.says for it in outcomes}) == 1:
        # All tests fail alike if the file cannot be imported.
        notes += outcomes[0].says.splitlines()[:1]
    return [*notes, reports._cap_note(outcomes)]


def is_gradebook(content: bytes) -> bool:
    """Returns whether a file has the header of `to_csv`, even after a spreadsheet has saved it."""
    return b"max_score" in content.partition(b"\n")[0].replace(b"\0", b"")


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
