"""Updates, and choosing files, from Python."""

from __future__ import annotations

import mmap
import random
import time
from pathlib import Path

import pytest
from peerglass import PeerglassError, files
from test_files import address, local


@pytest.fixture(autouse=True)
def course(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path("course/week").mkdir(parents=True)
    Path("course/week/video").write_bytes(random.Random(1).randbytes(2_500_000))
    for name in "sheet.txt", "week/notes.txt", "key.tmp":
        Path("course", name).write_text(name)


def names(folder: str) -> list[str]:
    found = (path for path in Path(folder).rglob("*") if path.is_file())
    return sorted(path.relative_to(folder).as_posix() for path in found)


def test_an_update_reports_its_changes_and_is_served_without_the_sender() -> None:
    with local("b") as b:
        with local("a") as a:
            b.get(a.share("course").ticket, "copy")
            Path("copy/sheet.txt").write_text("mine")
            Path("course/sheet.txt").write_text("new")
            Path("course/week").rename("course/first")
            share = a.share("course")
            with pytest.raises(files.InvalidInputError, match="choose one"):
                b.get(share.ticket, "copy", update=True, overwrite=True)
            [fetched] = b.get(share.ticket, "copy", update=True)
        assert 0 < fetched.bytes_received < 1000
        assert [it.kind for it in fetched.changes] == ["moved", "moved", "conflict"]
        assert Path(fetched.changes[-1].other or "").read_text() == "mine"
        assert [(it.cid, it.kind, it.problem) for it in b.list()] == [
            (share.cid, "downloaded", None)
        ]
        assert all(it.whole for it in b.verify())
        with local("c", bootstrap=[address(b)]) as c:
            c.get(share.cid, "third")
    assert names("third") == names("course")


def test_a_change_without_a_new_time_is_shared_again_once_a_receiver_has_missed_it() -> None:
    with Path("course/week/video").open("r+b") as file, mmap.mmap(file.fileno(), 0) as video:
        # Only the first write to a page sets the file's times.
        video[:3] = b"old"
        # A recent file is always read again.
        time.sleep(2.1)
        with local("a") as a, local("b", timeout=1) as b:
            share = a.share("course")
            video[:3] = b"new"
            with pytest.raises(PeerglassError):
                b.get(share.ticket, "first")
            b.get(a.share("course").ticket, "second")
    assert Path("second/week/video").read_bytes()[:3] == b"new"


def test_files_are_excluded_listed_and_chosen() -> None:
    with local("a") as a, local("b", bootstrap=[address(a)]) as b:
        share = a.share("course", exclude="*.tmp", code=True)
        assert share.code
        listed = [(it.path, it.bytes) for it in b.contents(share.code)]
        assert listed == [("sheet.txt", 9), ("week/notes.txt", 14), ("week/video", 2_500_000)]
        assert [it.path for it in b.contents(share.ticket, only="v*")] == ["week/video"]
        [fetched] = b.get(share.code, "texts", only=["*.txt"])
        assert (fetched.bytes, names("texts")) == (23, ["sheet.txt", "week/notes.txt"])
        assert fetched.bytes_received < 1000
        assert not b.list()
        with pytest.raises(files.NotFoundError, match=r"key\.tmp"):
            b.get(share.ticket, "none", only="key.tmp")


def test_an_update_with_patterns_leaves_the_other_files_to_a_later_one() -> None:
    with local("a") as a, local("b") as b:
        b.get(a.share("course").ticket, "copy", update=True)
        for name in "sheet.txt", "key.tmp":
            Path("course", name).unlink()
        ticket = a.share("course").ticket
        for only, removed in (["*.txt"], "sheet.txt"), ([], "key.tmp"):
            [fetched] = b.get(ticket, "copy", update=True, only=only)
            assert [(Path(it.path).name, it.kind) for it in fetched.changes] == [
                (removed, "removed")
            ]


def test_an_update_delivers_what_the_sender_still_has_and_later_the_rest() -> None:
    with local("a") as a, local("b", timeout=3) as b:
        b.get(a.share("course").ticket, "copy")
        for name in "sheet.txt", "key.tmp":
            Path("course", name).write_text(f"new {name}")
        ticket = a.share("course").ticket
        Path("course/key.tmp").rename("away")
        with pytest.raises(files.NotFoundError, match=r"copy.key\.tmp is left out"):
            b.get(ticket, "copy", update=True)
        assert Path("copy/sheet.txt").read_text() == "new sheet.txt"
        assert Path("copy/key.tmp").read_text() == "key.tmp"
        Path("away").rename("course/key.tmp")
        [fetched] = b.get(ticket, "copy", update=True)
        assert [it.kind for it in fetched.changes] == ["replaced"]


def test_search_finds_the_files_in_a_listed_folder() -> None:
    with local("a") as a, local("b", bootstrap=[address(a)]) as b:
        b.get(a.share("course", listed=True).ticket + "/key.tmp", "key")
        assert [it.path for it in b.search("course", timeout=2)] == ["course"]
        [found] = b.search("course NOTES", timeout=2)
        assert found.path == "course/week/notes.txt"
        b.get(found.ticket, "notes")
    assert Path("notes").read_text() == "week/notes.txt"
