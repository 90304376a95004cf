"""`gradebook` gives the marks of `grade`, and Canvas and Moodle accept the file that it writes."""

from __future__ import annotations

import csv
import json
import re
from collections.abc import Callable
from pathlib import Path

import pytest
from assignments import shipped, warm
from classes import (
    ENGLISH,
    GERMAN,
    ODD,
    RIGHT,
    TASK,
    Files,
    Language,
    as_csv,
    canvas_export,
    canvas_import,
    moodle_import,
    moodle_worksheet,
    written,
    zipped,
)
from peerglass import PeerglassError, _command
from peerglass.assignment import (
    _archives,
    _download,
    _files,
    _roster,
    _spreadsheet,
    layout,
    own_seed,
)
from sizes import long_unless, sampled, sized

Command = Callable[..., str]
Rows = list[list[object]]


@pytest.fixture
def assignment(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> Command:
    """Runs the command in this process, in a folder that has the assignment `task`."""
    pool = warm(written(tmp_path / "task", TASK))._pool
    monkeypatch.setattr("peerglass.assignment.task.Pool", lambda: pool)
    monkeypatch.chdir(tmp_path)

    def run(*words: str | Path, codes: tuple[int, ...] = (0,)) -> str:
        task = [] if "--task" in words else ["--task", "task"]
        monkeypatch.setattr("sys.argv", ["peerglass", "assignment", *map(str, words), *task])
        code, printed = _command.main(), "".join(capsys.readouterr())
        assert code in codes, printed
        return printed

    return run


def gradebook(file: str = "class.csv") -> dict[str, dict[str, str]]:
    with open(file, encoding="utf-8-sig", newline="") as opened:
        return {row["student"]: row for row in csv.DictReader(opened)}


SOLUTIONS = [(name, "reference") for name in layout.finished()] + [
    (name, f"wrong/{wrong}")
    for name in layout.finished()
    for wrong in re.findall(
        r"^\[(\w+)\]$", (_files.TASKS / name / "hidden/wrong.toml").read_text(), re.MULTILINE
    )
]


@pytest.mark.untraced
@pytest.mark.timeout(900)  # `broadcast/never_rests` runs into the checker's state limit twice.
@pytest.mark.parametrize(
    ("name", "solution"),
    long_unless(
        lambda name, _: name == "blank",
        sized(
            [("ping", "reference"), *sampled([it for it in SOLUTIONS if "blank" in it], 1)],
            SOLUTIONS,
        ),
    ),
)
def test_a_solution_gets_the_same_marks_from_grade_and_gradebook(
    assignment: Command, name: str, solution: str
) -> None:
    task = shipped(name).folder
    file = task / f"hidden/{solution}.py"
    assignment("grade", file, "--task", task, "--format=json-report", "-o", "a.json", codes=(0, 1))
    report = json.loads(Path("a.json").read_text())
    source = file.read_bytes()
    forms: list[Files] = [
        {"ada.py": source},
        {"lovelaceada_LATE_4711_90210_solution-1.py": source},
        {"Ada Lovelace_17_assignsubmission_file/hw.zip": zipped({"hw/mine.py": source})},
    ]
    Path("class.zip").write_bytes(zipped(forms[SOLUTIONS.index((name, solution)) % 3]))
    assignment("gradebook", "class.zip", "--task", task)
    ((_, score, most, _, *tests),) = [row.values() for row in gradebook().values()]
    assert float(score) == report["score"] and (score == most) == (solution == "reference")
    assert [float(it) for it in tests] == [
        it["user_properties"][1]["score"] for it in report["tests"]
    ]


def test_grade_finds_the_solution_in_a_folder_or_zip(assignment: Command) -> None:
    written(Path(), {"ada/mine.py": RIGHT, "ben.zip": zipped({"a.py": ODD, "b.py": RIGHT})})
    told = assignment("grade", "ada")
    assert "3 of 3 points" in told and "Graded ada/mine.py" in told
    assert "several files" in assignment("grade", "ben.zip", codes=(2,))


def test_grade_takes_the_solution_in_the_tasks_own_folder(assignment: Command) -> None:
    written(Path("task"), {"solution.py": RIGHT, "backup/solution.py": ODD})
    told = assignment("grade", "task")
    assert "3 of 3 points" in told and "starter" not in told


def test_the_note_names_what_stops_an_import(assignment: Command) -> None:
    assignment("gradebook", written(Path("class"), {"ada.py": "print('begun')\nhalf = 1 / 0"}))
    assert "the solution raised ZeroDivisionError" in gradebook()["ada"]["note"]


def test_a_solution_that_the_system_has_not_named_gets_a_note(assignment: Command) -> None:
    files = {"a_1_text.html": "", "b_2_text.html": "", "old/solution.py": ODD, "old.py": RIGHT}
    assignment("gradebook", written(Path("class"), files))
    last = gradebook()["old"]
    assert last["score"] == "3" and "whose it is" in last["note"]
    assert "old.py is one of several entries" in last["note"]


QUESTION = """
import solution
from peerglass.assignment import own_seed

def test_answer():
    assert solution.ANSWER == own_seed("task", solution.STUDENT)
"""


def answer(student: str) -> str:
    return f"STUDENT, ANSWER = {student!r}, {own_seed('task', student)}"


def test_a_name_replaces_only_an_id_of_its_kind(assignment: Command) -> None:
    written(Path("own"), {"test_open.py": QUESTION})
    files = {
        "ada.py": answer("ada@example.org"),
        "ben.py": answer("ada@example.org"),
        "cem@example.org.py": answer("dee@example.org"),
        "s1.py": answer("S1"),
        "s2.py": answer("s1"),
        "t1.py": "STUDENT, ANSWER = 'you@example.org', 0",
        "t2.py": "STUDENT, ANSWER = 'you@example.org', 0",
    }
    assignment("gradebook", written(Path("class"), files), "--task", "own")
    rows = gradebook().values()
    assert [(row["score"], "".join(re.findall("The ([^:]*)", row["note"]))) for row in rows] == [
        ("1", ""),
        ("1", "solution of ada has the ID ada@example.org too."),
        ("0", "solution gives the ID dee@example.org, but failed a test with cem@example.org"),
        ("1", ""),
        ("0", "solution gives the ID s1, but failed a test with s2"),
        ("0", ""),
        ("0", ""),
    ]

    students = [("Ada", 1, "ada@example.org"), ("Ben", 2, "ben@example.org"), ("Cem", 3, "")]
    Path("roster.csv").write_text(as_csv(moodle_worksheet(students, ENGLISH)), "utf-8", newline="")
    files = {
        f"{name}_{number}_assignsubmission_file/solution.py": answer(student)
        for (name, number, _), student in zip(
            students, ["s1", "ada@example.org", "s3"], strict=True
        )
    }
    assignment("gradebook", written(Path("lms"), files), "--task", "own", "--roster", "roster.csv")
    assert moodle_import(Path("lms-moodle.csv").read_bytes(), ENGLISH) == {1: 100, 2: 0, 3: 100}


def test_a_roster_does_not_stop_a_name_from_replacing_an_id(assignment: Command) -> None:
    written(Path("own"), {"test_open.py": QUESTION})
    students = [("Ada", 1, "ada@example.org", ""), ("Ben", 2, "ben@example.org", "")]
    files = {
        "class/001.py": answer("003"),
        "class/Ben_2_9_solution.py": f"STUDENT, ANSWER = 42, {own_seed('task', '42')}",
        "roster.csv": as_csv(canvas_export(students)),
    }
    written(Path(), files)
    assignment("gradebook", "class", "--task", "own", "--roster=roster.csv", "--column=8")
    assert [row["score"] for row in gradebook().values()] == ["0", "1"]


CANVAS = [
    ("Lovelace, Ada", 11, "ada", ""),
    ("Lovelace, Ada", 12, "ada2", "3.00"),
    ("Müller, Zoë", 13, "zoe@example.org", ""),
    ("Excused, Eve", 14, "eve", "EX"),
    ("Absent, Al", 15, "al", "7.50"),
    ("Twice, Tom", 16, "tom", ""),
    ("Unclear, Uma", 17, "uma", ""),
    ("Member, Mia", 18, "mia", ""),
]


def test_canvas_imports_the_grades_and_changes_nothing_else(assignment: Command) -> None:
    files = {
        "lovelaceada_11_901_solution.py": RIGHT,
        "lovelaceada_11_902_report.pdf": "",
        "lovelaceada_LATE_12_903_solution-1.py": ODD,
        "zoe@example.org.py": RIGHT,
        "excusedeve_14_904_solution.py": RIGHT,
        "twicetom_16_905_solution.py": RIGHT,
        "tom.py": RIGHT,
        "unclearuma_17_906_a.py": RIGHT,
        "unclearuma_17_907_b.py": ODD,
        "team_1_18_908_solution.py": RIGHT,
        "gonegus_99_909_solution.py": RIGHT,
        "notes/todo.txt": "",
    }
    written(Path(), {"class.zip": zipped(files), "roster.csv": as_csv(canvas_export(CANVAS))})
    told = assignment("gradebook", "class.zip", "--roster", "roster.csv")
    assert "skipped notes" in told and "Majorities (8) for 4 of 8 students, scaled to 20" in told
    assert "the others get no grade" in told

    # The teacher has changed grades since the export.
    before = {(number, it): "newer" for _, number, _, _ in CANVAS for it in (7, 8)}
    changes = {(11, 8): "20", (12, 8): "6.67", (13, 8): "20", (18, 8): "20"}
    assert canvas_import(Path("class-canvas.csv").read_bytes(), before) == before | changes

    rows = gradebook()
    right = rows["lovelaceada_11_901_solution"]
    assert list(right.items())[1:] == [
        *{"score": "3", "max_score": "3", "note": "", "test_quorum": "1"}.items(),
        ("hidden/test_hidden.py::test_quorum", "2"),
    ]
    notes = {
        "lovelaceada_LATE_12_903_solution-1": "replaces the grade 3.00",
        "excusedeve_14_904_solution": "is excused",
        "Absent, Al (15)": "No submission",
        "twicetom_16_905_solution": "has several submissions",
        "tom": "has several submissions",
        "unclearuma_17_906_a": "several files",
        "team_1_18_908_solution": "Member, Mia: if this is a group",
        "gonegus_99_909_solution": "Not imported",
    }
    assert len(rows) == len(notes) + 2
    assert all(says in rows[name]["note"] for name, says in notes.items()), rows


def test_moodle_imports_the_grade_of_each_member_of_a_group(assignment: Command) -> None:
    students = [(name, number, "") for number, name in enumerate(["Ada", "Ben", "Cem", "Dee"], 1)]
    rows = moodle_worksheet(students, ENGLISH, ["Team_A: 1", "Team_A: 1", "Team B", "Team B"])
    rows[4][7] = "No"
    # Each group's ID is the number of a student in the other group.
    files = {
        "Team A 1_3_assignsubmission_file/solution.py": RIGHT,
        "Team B_1_assignsubmission_file/solution.py": ODD,
        "roster.csv": as_csv(rows),
    }
    written(Path("class"), files)
    for _ in range(2):
        told = assignment("gradebook", "class", "--roster=class/roster.csv", "-o", "class/out.csv")
        assert "Dee has a locked grade" in told and "skipped" not in told
    grades = moodle_import(Path("class/out-moodle.csv").read_bytes(), ENGLISH)
    assert grades == {1: 100, 2: 100, 3: 33.33}


@pytest.mark.long
def test_a_task_without_points_exports_none(assignment: Command) -> None:
    tests = "import solution\nfrom peerglass.assignment import points\n" + "".join(
        f"@points(0, '')\ndef test_{it}(): assert not hasattr(solution, 'BAD'), 'bad {it}'\n"
        for it in "ab"
    )
    files = {"test_open.py": tests, "solution.py": "", "hidden/reference.py": RIGHT}
    written(Path("practice"), files)
    written(Path(), {"class/ada_101_1_solution.py": "BAD = 1"})
    written(Path(), {"roster.csv": "Student,ID,Section,practice (7)\nAda,101,A,\n"})
    told = assignment("gradebook", "class", "--task", "practice", "--roster=roster.csv")
    assert "worth no points" in told and "for 0 of 1" in told


def test_mistakes_of_the_teacher_are_told_before_anything_is_written(assignment: Command) -> None:
    roster = as_csv(canvas_export(CANVAS))
    written(Path(), {"class/Ada_11_assignsubmission_file/solution.py": RIGHT, "class.csv": roster})
    for words, says in {
        "": "which is no gradebook",
        "--roster class.csv": "would overwrite",
        "--roster class.csv -o out.csv": "no submission, such as Ada_11",
        "--roster absent.csv": "cannot read the roster",
        "--column Essay": "add --roster",
    }.items():
        assert says in assignment("gradebook", "class", *words.split(), codes=(2,))
    assert "no folder and no zip" in assignment("gradebook", "class.csv", codes=(2,))
    assert "with --task" in assignment("gradebook", "class", "--task", ".", codes=(2,))
    assert Path("class.csv").read_bytes() == roster.encode() and not Path("out.csv").exists()


@pytest.mark.parametrize(
    ("name", "remedy"),
    [
        ("lovelace.py", "after the student's login"),
        ("Ada_11_assignsubmission_file/solution.py", "pass the roster of Moodle"),
        ("anon_Ab3xY_5_solution.py", "turn off anonymous grading"),
        ("gonegus_99_909_solution.py", "the roster of this course"),
    ],
)
def test_a_roster_that_matches_no_submission_gets_its_remedy(
    assignment: Command, name: str, remedy: str
) -> None:
    written(Path(), {f"class/{name}": RIGHT, "roster.csv": as_csv(canvas_export(CANVAS))})
    assert remedy in assignment("gradebook", "class", "--roster", "roster.csv", codes=(2,))


def read(tmp_path: Path, data: str | bytes, column: str | None = None) -> _roster.Roster:
    file = written(tmp_path, {"roster.csv": data}) / "roster.csv"
    return _roster.read(file, column, ["task", "Majorities"])


def with_commas(rows: Rows) -> Rows:
    return [[re.sub(r"^(\d+)\.(\d+)$", r"\1,\2", str(cell)) for cell in row] for row in rows]


SAVED: dict[str, Callable[[Rows], bytes]] = {
    "as exported": lambda rows: as_csv(rows).replace("\r\n", "\n").encode(),
    "CSV UTF-8": lambda rows: as_csv(rows).encode("utf-8-sig"),
    "semicolons": lambda rows: as_csv(with_commas(rows), ";").encode("utf-8-sig"),
    "code page": lambda rows: as_csv(with_commas(rows), ";").encode("cp1252"),
    "Unicode text": lambda rows: as_csv(rows, "\t").encode("utf-16"),
    "no decimals": lambda rows: re.sub(r"[.,]00\b", "", as_csv(rows, ";")).encode(),
    "title and empty cells": lambda rows: as_csv(
        [["sep=,"], ["Autumn 2026", "", ""], [], *([*row, "", ""] for row in rows), [""] * 12]
    ).encode(),
}


@pytest.mark.parametrize("form", SAVED)
def test_a_roster_may_be_saved_by_a_spreadsheet(tmp_path: Path, form: str) -> None:
    roster = read(tmp_path, SAVED[form](canvas_export(CANVAS)))
    assert roster.students["13"].name == "Müller, Zoë"
    assert bool(roster.warning) == (form == "code page")
    data = roster.to_csv({"13": roster.scaled(2, 3)}).encode()
    assert canvas_import(data, {(13, 8): ""}) == {(13, 8): "13.33"}

    for language in (ENGLISH, GERMAN):
        for students in ([("Zoë", 13, "zoe@example.org")], [("Al", 7, ""), ("Zoë", 13, "")]):
            roster = read(tmp_path, SAVED[form](moodle_worksheet(students, language)))
            data = roster.to_csv({"13": roster.scaled(2, 3)}).encode()
            assert moodle_import(data, language) == {13: 66.67}


@pytest.mark.parametrize("language", [ENGLISH, GERMAN], ids=["English", "German"])
@pytest.mark.parametrize("time", ["-", "Montag, 5. Oktober 2026, 09:00", "05.10.26 9:00"])
@pytest.mark.parametrize("feedback", [[], [""], ["-", "of another plugin"]])
def test_moodle_gets_no_column_of_feedback(
    tmp_path: Path, language: Language, time: str, feedback: list[str]
) -> None:
    header, row = moodle_worksheet([("Ada", 1, "")], language)
    kept = [*header[:-3], "Workflow", header[-3], "Online text", header[-2]]
    cells = [*row[:-3], "In review", row[-3], "1 + 2\n3 + 4", time, *feedback]
    roster = read(tmp_path, as_csv([kept + [header[-1], "Notes"][: len(feedback)], cells]))
    text = roster.to_csv({"1": 50})
    assert text.startswith(as_csv([kept])) and moodle_import(text.encode(), language) == {1: 50}


@pytest.mark.parametrize(
    "header",
    [
        "Student,ID,Section",
        "Student,ID,SIS Login ID,Section",
        "Student,ID,SIS User ID,SIS Login ID,Integration ID,Root Account,Section",
        "LastName,FirstName,ID,SIS User ID,SIS Login ID,Section",
        "ID,student,SIS User ID",
    ],
)
def test_canvas_gets_the_columns_that_it_expects(tmp_path: Path, header: str) -> None:
    row = ["13" if name == "ID" else "x" for name in header.split(",")]
    roster = read(tmp_path, f"{header},Essay (7)\n{','.join(row)},")
    assert canvas_import(roster.to_csv({"13": roster.scaled(2, 3)}).encode(), {(13, 7): ""}) == {
        (13, 7): "2"
    }


@pytest.mark.parametrize("column", ["essay", "Essay (7)", "7"])
def test_an_assignment_is_chosen_by_its_title_or_id(tmp_path: Path, column: str) -> None:
    roster = read(tmp_path, as_csv(canvas_export(CANVAS)), column)
    assert (roster.title, roster.maximum) == ("Essay (7)", 5)


WORKSHEET = as_csv(moodle_worksheet([("Ada", 1, ""), ("Ben", 2, "")], ENGLISH))
EXPORT = as_csv(canvas_export(CANVAS))


@pytest.mark.parametrize(
    ("data", "column", "says"),
    [
        (zipped({"xl/workbook.xml": ""}), None, "save it as CSV"),
        ("First name,Last name,Email address\nAda,Lovelace,a@b.c", None, "is no roster"),
        ("", None, "is no roster"),
        (
            EXPORT.replace("Majorities", "Lab"),
            None,
            r"--column: it has 'Essay \(7\)', 'Lab \(8\)'$",
        ),
        (EXPORT, "Current Score", "no assignments named 'Current Score'.* --column"),
        ("Student,ID,Section\nAda,1,A", None, "has no assignment"),
        (EXPORT.replace(",12,", ",11,"), None, "line 5: another row has the ID 11"),
        (EXPORT.replace(",12,", ",1.2E+17,"), None, "line 5: 'Lovelace, Ada' has '1.2E.17'"),
        (EXPORT.replace('"Absent, Al"', "Absent, Al"), None, "line 8: the row has more cells"),
        (EXPORT.replace("20.00", '"1,000"'), None, "'1,000' as the maximum"),
        (WORKSHEET.replace("Maximum grade", "Scale"), None, "has a scale"),
        (WORKSHEET.replace("(grade)", ""), None, "lacks the column"),
        (WORKSHEET.replace("Participant 2", "Total"), None, "'Total' is no identifier"),
        (WORKSHEET, "Points", "--column"),
    ],
)
def test_an_unusable_roster_names_the_cause(
    tmp_path: Path, data: str | bytes, column: str | None, says: str
) -> None:
    with pytest.raises(PeerglassError, match=says):
        read(tmp_path, data, column)


def test_numbers_have_a_decimal_point_or_comma() -> None:
    cells = [
        "7",
        " 7,5",
        "7.50",
        "1,000.25",
        "1.000,25",
        "1\xa0000,25",
        "0,125",
        "1.000",
        "-",
        "2E+01",
    ]
    expected = [7, 7.5, 7.5, 1000.25, 1000.25, 1000.25, 0.125, None, None, 20]
    assert [_spreadsheet.number(cell) for cell in cells] == expected


@pytest.mark.parametrize("language", [ENGLISH, GERMAN])
@pytest.mark.parametrize(
    ("name", "numbers"),
    [
        ("Zoë O'Neil_1", ["1"]),
        ("ONeil Zoe\u0308_1", ["1"]),
        ("Zo├½ ONeil_1", ["1"]),
        ("Team A-Zoë ONeil_1", ["1"]),
        ("{participant}_2", ["2"]),
        ("李明_2", ["2"]),
        ("Team A_3", ["1", "2"]),
        ("Default group", ["5"]),
        ("Team B_7", []),
        ("Renamed team_1", []),
        ("第一组_2", []),
        ("Zoë O'Neil_9", []),
    ],
)
def test_moodles_number_counts_only_with_the_name(
    tmp_path: Path, language: Language, name: str, numbers: list[str]
) -> None:
    students = [(it, n, "") for n, it in enumerate(["Zoë O'Neil", "李明", "C", "D", "E"], 1)]
    groups = ["Team A", "Team A", "Team B", "Team-B", "Default group"]
    roster = as_csv(moodle_worksheet(students, language, groups))
    name = name.format(participant=language["participant"].strip().replace("/", ""))
    match = matched(tmp_path, roster, f"{name}_assignsubmission_file/solution.py")
    assert [student.number for student in match.students] == numbers


@pytest.mark.parametrize(
    ("name", "numbers"),
    [
        ("lovelaceada_11_12_2026_a.py", ["11"]),
        ("team_11_12_900_a.py", []),
        ("team_1_12_900_a.py", ["12"]),
        ("anon_Ab3xY_900_a.py", []),
        ("0013.py", ["13"]),
    ],
)
def test_canvas_id_is_found_among_other_numbers(
    tmp_path: Path, name: str, numbers: list[str]
) -> None:
    assert [it.number for it in matched(tmp_path, EXPORT, name).students] == numbers


def matched(tmp_path: Path, roster: str, name: str) -> _roster.Match:
    folder = written(tmp_path / "class", {name: RIGHT})
    ((submission,), _) = _download.read(folder, _archives.Reader(), [])
    return read(tmp_path, roster).match(submission)


def test_a_marker_is_no_group(tmp_path: Path) -> None:
    students = [("Ada", 1, ""), ("Ben", 2, ""), ("Cem", 3, "")]
    rows = moodle_worksheet(students, ENGLISH | {"group": "Marker"}, ["Eve", "Ada", "Ada"])
    match = matched(tmp_path, as_csv(rows), "Ada_1_assignsubmission_file/solution.py")
    assert [student.name for student in match.students] == ["Ada"]


def test_a_bare_number_names_the_student_who_gets_the_grade(tmp_path: Path) -> None:
    assert matched(tmp_path, WORKSHEET, "2.py").note == "In Moodle, 2 is Ben."
