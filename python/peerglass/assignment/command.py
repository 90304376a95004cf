"""`python -m peerglass assignment`."""

from __future__ import annotations

import argparse
import contextlib
import json
import sys
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

from peerglass import _platform
from peerglass._drawing import saving
from peerglass._native import PeerglassError
from peerglass._platform import path_argument
from peerglass.assignment import (
    _archives,
    _choice,
    _download,
    _files,
    _gradebook,
    _imports,
    _mutation,
    _notebook,
    _roster,
    layout,
    reports,
)
from peerglass.assignment._failure import printable
from peerglass.assignment._files import OPEN, STARTER
from peerglass.assignment._verification import verify
from peerglass.assignment.task import BROKEN, PASSED, Outcome, Task, submission


def add(commands: argparse._SubParsersAction[Any]) -> None:
    """Adds the `assignment` command and its subcommands."""
    assignment = commands.add_parser("assignment", help="create, verify, package and grade")
    verbs = assignment.add_subparsers(required=True, metavar="VERB")
    known = ", ".join(layout.finished())

    new = verbs.add_parser("new", help=f"create an assignment in a new folder; templates: {known}")
    new.add_argument("folder", type=path_argument)
    new.add_argument("--like", help="the template to copy")
    new.set_defaults(run=_new)

    checks = verbs.add_parser("verify", help="check the tests against correct and faulty solutions")
    _with_task(checks)
    checks.add_argument("--times", type=int, default=10, help="multiplies the reference's seeds")
    checks.add_argument("--mutants", action="store_true", help="use generated mutants instead")
    checks.set_defaults(run=_verify)

    handout = verbs.add_parser("handout", help="package the files for students")
    _with_task(handout)
    handout.add_argument("-o", "--out", type=path_argument, help="default: NAME.zip")
    handout.set_defaults(run=_handout)

    gradescope = verbs.add_parser("gradescope", help="package an autograder for Gradescope")
    _with_task(gradescope)
    gradescope.add_argument(
        "--wheel", type=path_argument, required=True, help="a Linux wheel of peerglass"
    )
    gradescope.add_argument("-o", "--out", type=path_argument, help="default: NAME-autograder.zip")
    gradescope.set_defaults(run=_gradescope)

    nbgrader = verbs.add_parser("nbgrader", help="write a notebook and the open files for nbgrader")
    _with_task(nbgrader)
    nbgrader.add_argument(
        "-o", "--out", type=path_argument, required=True, help="such as source/ps1"
    )
    nbgrader.set_defaults(run=_nbgrader)

    grade = verbs.add_parser("grade", help="run the assignment's tests against a solution")
    grade.add_argument(
        "solution",
        type=path_argument,
        nargs="?",
        help="default: solution.py of the task; may be a folder or zip",
    )
    grade.add_argument("--task", type=path_argument, default=Path(), help="default: this folder")
    grade.add_argument("--only", metavar="TEST", help="run only this test")
    grade.add_argument("--format", choices=reports.FORMATS, default="text")
    grade.add_argument("-o", "--out", type=path_argument, help="write the results to this file")
    whose = grade.add_mutually_exclusive_group()
    whose.add_argument("--student", help="the student's ID, for per-student questions")
    whose.add_argument(
        "--metadata", type=path_argument, help="read the student's ID from Gradescope's file"
    )
    grade.set_defaults(run=_grade)

    book = verbs.add_parser("gradebook", help="grade a class's submissions into a CSV file")
    book.add_argument(
        "folder",
        type=path_argument,
        help=f"a folder or zip: the download of Canvas or Moodle, or NAME.py or NAME/{STARTER} "
        "for each student",
    )
    book.add_argument("--task", type=path_argument, default=Path(), help="default: this folder")
    book.add_argument("-o", "--out", type=path_argument, help="default: FOLDER.csv")
    book.add_argument(
        "--roster",
        type=path_argument,
        help="Canvas's gradebook export or Moodle's grading worksheet; also writes "
        "OUT-canvas.csv or OUT-moodle.csv, which the system imports",
    )
    book.add_argument("--column", help="the assignment's column, if the roster has several")
    book.set_defaults(run=_grade_class)


def _with_task(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "task", type=path_argument, nargs="?", default=Path(), help="default: this folder"
    )


def _new(args: argparse.Namespace) -> int:
    folder = layout.new(args.folder, args.like)
    print(f"created {folder}; the task is in README.md. To check its tests, run")
    print(f"  {_platform.program()} assignment verify {_platform.quote(str(folder))}")
    if not args.like and folder.name not in (known := layout.finished()):
        print(f"No template is named `{folder.name}`, so this is the minimal one, `blank`.")
        print(f"`--like` chooses from {', '.join(known)}")
    if leak := _notebook.leak(folder):
        _warn(leak)
    return 0


def _verify(args: argparse.Namespace) -> int:
    wrong = 0
    task = Task(args.task)
    checks = _mutation.verify(task) if args.mutants else verify(task, args.times)
    for name, expected, problem in checks:
        _print(f"✓ {name} {expected}" if problem is None else f"✗ {name}: {problem}")
        wrong += problem is not None
    _warn_if_exposed(task)
    return 1 if wrong else 0


def _handout(args: argparse.Namespace) -> int:
    task = Task(args.task)
    out = args.out or Path(f"{task.folder.name}.zip")
    names = layout.handout(task, out)
    print(f"{out} contains {', '.join(names)}")
    return 0


def _gradescope(args: argparse.Namespace) -> int:
    task = Task(args.task)
    out = args.out or Path(f"{task.folder.name}-autograder.zip")
    print(layout.gradescope(task, out, args.wheel))
    return 0


def _nbgrader(args: argparse.Namespace) -> int:
    task = Task(args.task)
    layout.require_starter(task)
    print(_notebook.write(task, args.out))
    return 0


def _grade(args: argparse.Namespace) -> int:
    # Other errors may quote hidden files, so students are told only about their submission.
    for_student = None
    try:
        with _solution(args) as solution:
            for_student = "The autograder has an error. Tell your teacher."
            outcomes = _outcomes(args, solution)
    except PeerglassError as why:
        if args.format == "gradescope":
            _write(reports.gradescope_error(for_student or str(why)), args)
        raise
    _write(reports.FORMATS[args.format](outcomes), args)
    return 0 if all(outcome.status == PASSED for outcome in outcomes) else 1


@contextlib.contextmanager
def _solution(args: argparse.Namespace) -> Iterator[Path]:
    """Yields the file to grade. It is found in a folder or zip as `gradebook` finds it."""
    path = args.solution or Task(args.task).folder / STARTER
    if not (path.is_dir() or path.suffix.lower() == ".zip"):
        yield submission(path)
        return
    task = Task(args.task).folder
    if path.resolve() == task:
        # A search would take the edited file for the starter, and prefer a backup.
        yield submission(path / STARTER)
        return
    own = _download.single(path if path.is_dir() else submission(path))
    with _choice.solution(own, task) as choice:
        for note in choice.notes:
            _warn(note)
        yield choice.file


def _grade_class(args: argparse.Namespace) -> int:
    # The usual advice, to change to the task's folder, would not suit the other paths.
    if args.task == Path() and not Path(OPEN).is_file():
        raise PeerglassError("this folder holds no assignment: name its folder with --task")
    task = Task(args.task)
    roster = _read_roster(args, task)
    outputs = _outputs(args, task, roster)
    with _archives.Reader() as reader:
        others = [*outputs, args.roster] if roster else outputs
        submissions, stray = _download.read(args.folder, reader, others)
        for name in stray:
            _warn(
                f"skipped {printable(name)}, which is not named like the rest of the download: "
                f"if it is a submission, add it as NAME.py or NAME/{STARTER}"
            )
        book = _gradebook.Gradebook(task, submissions, roster)
        for row in book.grade():
            # After each row, so that an interruption keeps the others.
            # Excel needs the byte order mark.
            _save(outputs[0], "\ufeff" + _gradebook.to_csv(book.rows))
            if roster:
                _save(outputs[1], roster.to_csv(book.grades))
            points = f"{row['score']:g} of {row['max_score']:g}"
            _print(f"{row['student']}: {points} {row['note']}".rstrip())
    _warn_if_exposed(task)
    _print(f"wrote {outputs[0]}")
    if roster:
        _print(f"wrote {outputs[1]}, {_about_import(roster, len(book.grades))}")
    return 0


def _read_roster(args: argparse.Namespace, task: Task) -> _roster.Roster | None:
    if not args.roster:
        if args.column:
            raise PeerglassError("--column names a column of the roster: add --roster")
        return None
    titles = [task.folder.name, *([task.title] if (task.folder / "README.md").exists() else [])]
    roster = _roster.read(args.roster, args.column, titles)
    if roster.warning:
        _warn(roster.warning)
    return roster


def _about_import(roster: _roster.Roster, graded: int) -> str:
    scale = f"scaled to {roster.maximum:g} points" if roster.maximum else "not scaled"
    # The gradebook shows 0 for most of them, which a teacher would expect to be imported.
    rest = "; the others get no grade from it, not even 0" * (graded < len(roster.students))
    return (
        f"to import into {roster.system}: {printable(roster.title)} for {graded} of "
        f"{len(roster.students)} students, {scale}{rest}"
    )


def _outputs(args: argparse.Namespace, task: Task, roster: _roster.Roster | None) -> list[Path]:
    """Returns the path of the gradebook and, with a roster, that of the file to import."""
    source = args.folder.resolve()
    is_zip = source.is_file() and source.suffix.lower() == ".zip"
    out = args.out or (source.with_suffix(".csv") if is_zip else Path(f"{source}.csv"))
    outputs = [out]
    if roster:
        outputs.append(out.parent / f"{out.stem}-{roster.system.lower()}.csv")
    for path in (args.folder, *outputs):
        if path.resolve().is_relative_to(task.folder):
            raise PeerglassError(
                f"{path} is inside the task's folder, which students get: choose another place"
            )
    for path in filter(Path.exists, outputs):
        if any(it and it.exists() and path.samefile(it) for it in (args.folder, args.roster)):
            raise PeerglassError(f"the results would overwrite {path}: choose another name with -o")
    content = out.read_bytes() if out.is_file() and not args.out else b""
    if content and not _gradebook.is_gradebook(content):
        raise PeerglassError(
            f"the results would overwrite {out}, which is no gradebook: choose a name with -o"
        )
    return outputs


def _save(file: Path, text: str) -> None:
    with _files.creating(file):
        saving.write(file, text)


def _outcomes(args: argparse.Namespace, solution: Path) -> list[Outcome]:
    task = Task(args.task, args.student or (args.metadata and _submitted_by(args.metadata)))
    tests = [test for test in task.tests() if args.only is None or test.is_named(args.only)]
    if not tests:
        raise PeerglassError(f"unknown test {args.only}: omit --only to run and list all tests")
    outcomes = task.grade(solution, tests)
    for outcome in outcomes:
        if outcome.status == BROKEN:
            name, says = outcome.test.name, outcome.says
            print(f"error: the reference solution fails {name}: {says}", file=sys.stderr)
    _warn_if_exposed(task)
    if solution.parent == task.folder:
        for warning in _imports.warnings(task.folder, solution):
            _warn(warning)
    if args.format == "gradescope":
        # Students repeat a test in their own folder.
        return outcomes
    return [replace(outcome, command=_command(args)) for outcome in outcomes]


def _command(args: argparse.Namespace) -> str:
    """Returns the command that grades the same solution from the same folder."""
    words = [str(args.solution)] if args.solution else []
    if args.task != Path():
        words += ["--task", str(args.task)]
    for flag, value in (("--student", args.student), ("--metadata", args.metadata)):
        words += [flag, str(value)] if value else []
    return " ".join([_platform.program(), "assignment grade", *map(_platform.quote, words)])


def _write(report: str, args: argparse.Namespace) -> None:
    if args.out is None:
        _print(report.rstrip())
        return
    try:
        args.out.write_text(report, encoding="utf-8", newline="\n")
    except OSError as why:
        raise PeerglassError(f"cannot write the results to {args.out}: {why.strerror}") from why


def _print(text: str) -> None:
    """Prints with plain signs if the output's encoding, such as cp1252, lacks the usual ones."""
    try:
        "✓✗".encode(sys.stdout.encoding)
    except UnicodeEncodeError:
        text = text.replace("✓", "+").replace("✗", "x")
    print(text, flush=True)


def _warn_if_exposed(task: Task) -> None:
    if not task.is_exposed:
        return
    advice = "grade on Linux with Landlock, or as root with that folder at mode 700"
    if _platform.WINDOWS or _platform.MACOS:
        advice = (
            "it limits their time and memory, but not their use of your files or the network. "
            "Grade other people's solutions on Linux with Landlock"
        )
    _warn(f"solutions can read {task.folder / 'hidden'} on this system: {advice}")


def _warn(text: str) -> None:
    print(f"warning: {text}", file=sys.stderr)


def _submitted_by(metadata: Path) -> str:
    """Returns the email address of the first submitter in Gradescope's metadata."""
    try:
        users = json.loads(_files.text(metadata))["users"]
        return str(users[0]["email"])
    except (OSError, ValueError, LookupError, TypeError) as why:
        raise PeerglassError(f"{metadata} does not name the submitter: {why!r}") from why
