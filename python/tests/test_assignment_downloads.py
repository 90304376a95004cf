"""Which file of which student is graded, in the downloads that classes really produce."""

from __future__ import annotations

import contextlib
import itertools
import os
import stat
import zipfile
from pathlib import Path

import pytest
from classes import ODD, RIGHT, STARTER, TASK, Files, written, zipped
from peerglass import PeerglassError
from peerglass.assignment import _archives, _choice, _download

VENV = {
    "env/pyvenv.cfg": "",
    "env/bin/activate_this.py": "def quorum(): ...",
    "env/lib/python3.11/site-packages/peerglass/assignment/tasks/ping/solution.py": ODD,
    ".venv/solution.py": ODD,
    "__MACOSX/._solution.py": ODD,
    ".ipynb_checkpoints/solution-checkpoint.py": ODD,
}


def chosen(tmp_path: Path, path: Path) -> dict[str, tuple[str | None, str]]:
    """Returns the source that is graded, if any, and the note, by the name of the row."""
    task, found = written(tmp_path / "task", TASK), {}
    with _archives.Reader() as reader:
        for submission in _download.read(path, reader, [])[0]:
            try:
                with _choice.solution(submission, task) as choice:
                    name, result = (
                        choice.entry.label,
                        (choice.file.read_text(), " ".join(choice.notes)),
                    )
            except PeerglassError as why:
                name, result = submission[0].label, (None, str(why))
            found[name + "+" * (name in found)] = result
    return found


def download(tmp_path: Path, files: Files, form: str = "folder") -> Path:
    inner = {f"submissions/{name}": content for name, content in files.items()}
    inner["__MACOSX/._submissions"] = ""
    outer = {
        "folder": files,
        "wrapped folder": inner,
        "zip in a folder": {"submissions.zip": zipped(files), "notes.txt": ""},
    }
    if form in outer:
        return written(tmp_path / "class", outer[form])
    (tmp_path / "class.zip").write_bytes(zipped(files if form == "zip" else inner))
    return tmp_path / "class.zip"


def named(layout: str, name: str, number: int, files: Files) -> Files:
    """Names a student's files as a system does. Canvas and flat Moodle take no folders."""
    if layout in ("Canvas", "flat Moodle") and any("/" in file for file in files):
        files = {"homework.zip": zipped(files)}
    patterns = {
        "plain": "{name}{number}/{file}",
        "Canvas": "{name}_LATE_{number}_{number}{upload}_{file}",
        "Moodle": "{name} B._{number}_assignsubmission_file/{file}",
        "older Moodle": "{name}_{number}_assignsubmission_file_/{file}",
        "flat Moodle": "{name}_{number}_assignsubmission_file_{file}",
    }
    return {
        patterns[layout].format(name=name, number=number, upload=upload, file=file): content
        for upload, (file, content) in enumerate(files.items())
    }


HANDED_IN: list[tuple[Files, str | None, str]] = [
    ({"solution.py": RIGHT}, RIGHT, ""),
    ({"solution.py": ODD, "report.pdf": "%PDF", "plot.py": "x = 1"}, ODD, ""),
    ({"solution.py": RIGHT} | VENV, RIGHT, ""),
    ({"mine.py": RIGHT, "pyvenv.cfg": "", "bin/a.py": ODD}, RIGHT, "mine.py, because"),
    ({f"ping/{name}": text for name, text in TASK.items()} | {"ping/solution.py": ODD}, ODD, ""),
    ({f"ping/{name}": text for name, text in TASK.items()}, STARTER, "unchanged starter"),
    ({"solution.py": RIGHT, "backup/solution.py": ODD}, RIGHT, "backup/solution.py."),
    ({"solution.py": STARTER, "mine/solution.py": RIGHT}, RIGHT, "mine/solution.py, not"),
    ({"solution.py": ODD, "final.py": RIGHT}, ODD, "final.py."),
    ({"a/solution.py": RIGHT, "b/solution.py": RIGHT.replace("\n", "\r\n")}, RIGHT, ""),
    ({"old/solution.py": ODD, "new/ping/solution.py": RIGHT}, None, "several files"),
    ({"Lösung.PY": RIGHT, "test_mine.py": ODD, "helper.py": ODD}, RIGHT, "Lösung.PY, because"),
    ({"ping/solution.py": RIGHT, "run_1_5_a.csv": "", "run_2_5_a.csv": ""}, RIGHT, ""),
    ({"solution.py.txt": RIGHT}, RIGHT, "because"),
    ({"solution.py": STARTER, "mine.py": RIGHT, "plot.py": "x = 1"}, RIGHT, "mine.py, because"),
    ({"solution.py": STARTER, "plot.py": "x = 1"}, STARTER, "Did not grade"),
    ({"first.py": ODD, "second.py": RIGHT}, None, "several files"),
    ({"a.zip": zipped({"b.ZIP": zipped({"ping\\solution.py": RIGHT})})}, RIGHT, ""),
    ({"solution.py": RIGHT, "figures.zip": "damaged"}, RIGHT, "Skipped a zip"),
    ({"homework.zip": "damaged"}, None, "cannot read"),
    ({"report.pdf": "", "code.tar.gz": ""}, None, "code.tar.gz"),
]


@pytest.mark.parametrize("layout", ["plain", "Canvas", "Moodle", "older Moodle", "flat Moodle"])
@pytest.mark.parametrize(
    "form", ["folder", "zip", "wrapped zip", "wrapped folder", "zip in a folder"]
)
def test_each_student_has_one_row_and_the_right_file(
    tmp_path: Path, layout: str, form: str
) -> None:
    files: dict[str, str | bytes] = {".DS_Store": "", "Thumbs.db": ""}
    for number, (own, _, _) in enumerate(HANDED_IN, 100):
        # All have the same name.
        files |= named(layout, "zoë", number, own)
    found = chosen(tmp_path, download(tmp_path, files, form))
    if layout == "plain" and form in ("wrapped folder", "zip in a folder"):
        # That is also what the folder of a class with one student looks like.
        assert found["submissions"][0] is None
        return
    assert len(found) == len(HANDED_IN)
    for number, (name, (source, note)) in enumerate(found.items(), 100):
        _, expected, says = HANDED_IN[number - 100]
        assert str(number) in name and source == expected, name
        assert says in note and bool(says) == bool(note), (name, note)


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ({"a_1_5_solution-1.py": RIGHT}, {"a_1_5_solution-1": RIGHT}),
        (
            {"a_1_9_solution.py": ODD, "a_LATE_1_10_solution-1.py": RIGHT},
            {"a_LATE_1_10_solution-1": RIGHT},
        ),
        (
            {
                "a_1_5_hw.zip": zipped({"solution.py": ODD}),
                "a_1_6_hw-1.zip": zipped({"solution.py": RIGHT}),
            },
            {"a_1_6_hw-1": RIGHT},
        ),
        (
            {"a_1_text.html": "", "b_LATE_2_link.html": ""},
            {"a_1_text": None, "b_LATE_2_link": None},
        ),
        (
            {"anon_Ab3xY_5_solution.py": RIGHT, "LATE_anon_Ab3xY_6_report.pdf": ""},
            {"anon_Ab3xY_5_solution": RIGHT},
        ),
        (
            {"A_1_assignsubmission_file/solution.py": ODD, "A_1_assignsubmission_onlinetext/": ""},
            {"A_1_assignsubmission_file": ODD},
        ),
        (
            {"one/a_1_5_solution.py": ODD, "one/b_2_6_solution.py": ODD}
            | {"two/c_3_7_solution.py": RIGHT, "two/d_4_8_solution.py": RIGHT},
            {"a_1_5_solution": ODD, "b_2_6_solution": ODD}
            | {"c_3_7_solution": RIGHT, "d_4_8_solution": RIGHT},
        ),
        ({"hw_1_2_ada.py": RIGHT, "hw_1_2_ben.py": ODD}, {"hw_1_2_ada": RIGHT, "hw_1_2_ben": ODD}),
        ({"hw_1_2_ada.py": RIGHT, "hw_1_3_ben.py": ODD}, {"hw_1_2_ada": RIGHT, "hw_1_3_ben": ODD}),
        (
            {". Sukarno_1_assignsubmission_file/solution.py": RIGHT, "._. Sukarno": ""},
            {". Sukarno_1_assignsubmission_file": RIGHT},
        ),
        ({"ada.py": RIGHT, "ada.pdf": "", "ben/": ""}, {"ada": RIGHT, "ben": None}),
        ({"ada.py": RIGHT, "ada/solution.py": ODD}, {"ada": ODD, "ada+": RIGHT}),
        ({"ada.zip": zipped({"solution.py": RIGHT}), "ada/solution.py": RIGHT}, {"ada": RIGHT}),
        ({"ada/solution.py": RIGHT, "ada/notes.txt": ""}, {"ada": RIGHT}),
        ({"ada.zip": "damaged"}, {"ada": None}),
    ],
)
@pytest.mark.parametrize("form", ["folder", "zip"])
def test_names_decide_whose_a_file_is(
    tmp_path: Path, files: Files, expected: dict[str, str | None], form: str
) -> None:
    found = chosen(tmp_path, download(tmp_path, files, form))
    assert {name: source for name, (source, _) in found.items()} == expected


@pytest.mark.parametrize(
    "names",
    [
        ["cs_2026_1001_solution", "cs_2026_1002_solution"],
        ["cs_1_1001_solution", "cs_1_1002_solution", "cs_2_1003_solution", "cs_2_1004_solution"],
        ["cs_1_1001_ada", "cs_1_1002_ben", "cs_2_1003_cem"],
        ["ada_2026_10_05", "ada_2026_11_02", "ben_2026_12_01"],
        ["ada_2026_10_05", "ben_2026_11_02"],
    ],
)
@pytest.mark.parametrize("ending", [".py", "/solution.py"])
def test_a_teachers_own_numbers_merge_no_students(
    tmp_path: Path, names: list[str], ending: str
) -> None:
    files = {name + ending: f"{RIGHT}# {name}" for name in names}
    found = chosen(tmp_path, download(tmp_path, files))
    assert found == {name: (f"{RIGHT}# {name}", "") for name in names}


def test_zips_that_were_unpacked_in_place_are_still_from_canvas(tmp_path: Path) -> None:
    files: dict[str, str | bytes] = {}
    for name in ("ada_1_5_hw", "ben_2_6_hw"):
        files |= {f"{name}.zip": zipped({"solution.py": RIGHT}), f"{name}/solution.py": RIGHT}
    submissions, _ = _download.read(download(tmp_path, files), _archives.Reader(), [])
    assert [[entry.author.number for entry in it] for it in submissions] == [["1", "1"], ["2", "2"]]


def test_stray_entries_are_named_and_an_added_solution_is_graded(tmp_path: Path) -> None:
    files = {f"s_{number}_{number}_solution.py": RIGHT for number in range(5)}
    files |= {"notes.txt": "", "empty/": "", "scripts/a.py": "", "submissions.zip": ""}
    files |= {"old/A_1_assignsubmission_file/solution.py": ODD, "mailed.py": RIGHT}
    submissions, stray = _download.read(download(tmp_path, files), _archives.Reader(), [])
    assert stray == ["empty", "notes.txt", "old", "scripts", "submissions.zip"]
    assert len(submissions) == 6 and submissions[0][0].label == "mailed"


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_the_encoding_does_not_decide_which_file_is_graded(tmp_path: Path, encoding: str) -> None:
    files = {"solution.py": STARTER.encode(encoding), "mine.py": RIGHT.encode(encoding), "a.py": ""}
    own = _download.single(written(tmp_path / "ada", files))
    with _choice.solution(own, written(tmp_path / "task", TASK)) as choice:
        assert choice.file.read_text(encoding) == RIGHT


def test_a_name_in_utf_8_needs_no_flag(tmp_path: Path) -> None:
    data = zipped({"zoXX.py": RIGHT}).replace(b"XX", "ë".encode())
    (tmp_path / "class.zip").write_bytes(data)
    assert list(chosen(tmp_path, tmp_path / "class.zip")) == ["zoë"]


def note(tmp_path: Path, data: bytes) -> str | None:
    """Returns why a student's zip is not graded. A classmate is graded in any case."""
    found = chosen(tmp_path, download(tmp_path, {"ada.zip": data, "ben.py": ODD}, "zip"))
    assert found["ben"] == (ODD, "")
    return None if found["ada"][0] else found["ada"][1]


@pytest.mark.parametrize("path", ["../a.py", "x/../../a.py", "..\\a.py", "/a.py", "C:\\a.py"])
def test_a_path_that_leaves_its_folder_is_refused(tmp_path: Path, path: str) -> None:
    data = zipped({"solution.py": RIGHT, path: RIGHT})
    assert "leaves its folder" in str(note(tmp_path, data))
    (tmp_path / "class.zip").write_bytes(data)
    with pytest.raises(PeerglassError, match="leaves its folder"):
        chosen(tmp_path, tmp_path / "class.zip")


def nested(depth: int) -> bytes:
    return zipped({"a.zip": nested(depth - 1)} if depth > 1 else {"solution.py": RIGHT})


@pytest.mark.parametrize("excess", [0, 1])
def test_each_limit_holds_and_is_named(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, excess: int
) -> None:
    def check(data: bytes, says: str) -> None:
        found = note(tmp_path, data)
        assert says in str(found) if excess else found is None

    check(zipped({"solution.py": "#" * (_archives.SOURCE_SIZE + excess)}), "larger than 16 MB")
    check(nested(_archives.DEPTH + excess), "inside 3 other zips")
    others = {f"{number}.zip": zipped({}) for number in range(_archives.ZIPS - 2 + excess)}
    check(zipped(others | {"z.zip": nested(1)}), "over 100 zips")
    monkeypatch.setattr(_archives, "MEMBERS", 10)
    check(zipped({"solution.py": RIGHT} | dict.fromkeys("abcdefghij"[1 - excess :], "")), "10 zip")
    data = zipped({"a.zip": (inner := zipped({"solution.py": RIGHT, "a": os.urandom(999)}))})
    monkeypatch.setattr(_archives, "TOTAL_SIZE", len(data) + len(inner) - excess)
    assert ("submission exceeds" in str(note(tmp_path, data))) == bool(excess)


def test_a_zip_with_a_huge_directory_is_not_parsed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_archives, "SOURCE_SIZE", 500)
    data = zipped({"solution.py": RIGHT, "a" * 1000: ""})
    assert "lists too many files" in str(note(tmp_path, data))


def test_a_zip_that_cannot_be_trusted_says_why(tmp_path: Path) -> None:
    stored = zipped({"solution.py": RIGHT}, zipfile.ZIP_STORED)
    flags = stored.index(b"PK\x01\x02") + 8
    assert "encrypted" in str(note(tmp_path, stored[:flags] + b"\x01" + stored[flags + 1 :]))
    assert "CRC" in str(note(tmp_path, stored.replace(b"// 2", b"// 3")))
    assert "Deflate" in str(note(tmp_path, zipped({"solution.py": RIGHT}, zipfile.ZIP_BZIP2)))
    with zipfile.ZipFile(tmp_path / "link.zip", "w") as archive:
        link = zipfile.ZipInfo("solution.py")
        link.external_attr = stat.S_IFLNK << 16
        archive.writestr(link, "../task/hidden/reference.py")
        archive.writestr("old/solution.py", ODD)
    assert "is a link" in str(note(tmp_path, (tmp_path / "link.zip").read_bytes()))


def test_a_damaged_byte_gives_the_same_solution_or_a_note(tmp_path: Path) -> None:
    task, data = written(tmp_path / "task", TASK), zipped({"solution.py": RIGHT})
    for position, bits in itertools.product(range(len(data)), (0x01, 0xFF)):
        damaged = bytearray(data)
        damaged[position] ^= bits
        (tmp_path / "ada.zip").write_bytes(damaged)
        with (
            contextlib.suppress(PeerglassError),
            _choice.solution(_download.single(tmp_path / "ada.zip"), task) as choice,
        ):
            assert choice.file.read_text() == RIGHT


def test_a_link_may_not_leave_the_students_folder(tmp_path: Path) -> None:
    folder = download(tmp_path, {"ada/v2.py": RIGHT, "ben/": ""})
    links = {"ada/solution.py": "v2.py", "ben/solution.py": "../ada/v2.py"}
    for name, target in (links | {"cem.py": "ada/v2.py", "dee": "ada", "eve.zip": "a"}).items():
        (folder / name).symlink_to(target)
    found = chosen(tmp_path, folder)
    assert found.pop("ada") == (RIGHT, "") and len(found) == 4
    assert all(source is None and "is a link" in says for source, says in found.values())


@pytest.mark.parametrize(
    ("name", "says"), [("absent", "cannot list"), ("empty", "is empty"), ("a.py", "no folder")]
)
def test_a_download_that_is_none_is_an_error(tmp_path: Path, name: str, says: str) -> None:
    with pytest.raises(PeerglassError, match=says):
        chosen(tmp_path, written(tmp_path, {"empty/.DS_Store": "", "a.py": ""}) / name)
