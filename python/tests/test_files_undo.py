"""The bin, `undo`, held versions and lasting exclusions in `peerglass.files`."""

import shutil
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path
from random import Random

import pytest
from generated import seeds
from peerglass import files
from sizes import sized
from test_files_keep import arrived, local


def write(folder: Path, texts: dict[str, str]) -> Path:
    for name, text in texts.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    return folder


def read(folder: Path) -> dict[str, str]:
    found = (it for it in folder.rglob("*") if it.is_file())
    return {it.relative_to(folder).as_posix(): it.read_text() for it in found}


def held(handle: files.BlockingFiles, words: str) -> None:
    for _ in range(1800):
        [kept] = handle.status().kept
        if kept.state == "waiting" and words in (kept.problem or ""):
            return
        time.sleep(0.05)
    raise AssertionError(handle.status().kept)


@pytest.fixture
def anna(tmp_path: Path) -> Iterator[files.BlockingFiles]:
    with local(tmp_path / "anna") as handle:
        yield handle


@pytest.fixture
def ben(tmp_path: Path) -> Iterator[files.BlockingFiles]:
    with local(tmp_path / "ben", daemon=True) as handle:
        yield handle


@pytest.mark.parametrize("path", ["main.py", "week2/main.py", "week2"])
def test_one_path_is_restored_in_its_place_and_can_be_undone(
    tmp_path: Path, anna: files.BlockingFiles, ben: files.BlockingFiles, path: str
) -> None:
    sent = {"main.py": "project", "week2/main.py": "exercise"}
    ticket, copy = anna.share(write(tmp_path / "course", sent)).ticket, tmp_path / "copy"
    ben.get(ticket, copy)
    mine = read(write(copy, {name: f"my {name}" for name in sent}))
    [fetched] = ben.get(f"{ticket}/{path}", copy, overwrite=True)
    assert fetched.bin == str(tmp_path / ".copy.peerglass-bin" / "1")
    assert read(copy) == mine | {name: sent[name] for name in sent if name.startswith(path)}
    assert [it.kind for it in ben.undo(copy).changes] == ["replaced"]
    assert read(copy) == mine
    assert [(it.path, it.files) for it in ben.clean().bins] == [(str(copy), 1)]
    assert ben.empty_bin(copy).files == 1
    with pytest.raises(files.NotFoundError, match="no bin"):
        ben.undo(copy)


def test_a_retrieve_can_be_undone_and_its_bin_cannot_be_shared(
    tmp_path: Path, ben: files.BlockingFiles
) -> None:
    thesis = write(tmp_path, {"thesis": "stored"}) / "thesis"
    cid = ben.store(thesis).cid
    thesis.write_text("later")
    retrieved = ben.retrieve(cid, thesis, overwrite=True)
    with pytest.raises(files.InvalidInputError, match="never shared"):
        ben.share(retrieved.bin)
    ben.undo(thesis)
    assert thesis.read_text() == "later"


def test_a_kept_copy_takes_only_the_versions_that_are_meant_for_it(
    tmp_path: Path, anna: files.BlockingFiles, ben: files.BlockingFiles
) -> None:
    maths, copy = tmp_path / "maths" / "slides", tmp_path / "copy"
    first = anna.share(write(maths, {"a": "1"}), publish=True)
    ben.follow(first.ticket, "anna")

    def publish(folder: Path, **texts: str) -> files.Share:
        share = anna.share(write(folder, texts), publish=True)
        # The repeated request makes the daemon look at once. Its ticket is outdated.
        ben.get(first.ticket, copy, keep=True)
        return share

    arrived(ben, publish(maths, a="2"))
    assert arrived(ben, publish(maths, a="3")).bin
    assert ben.undo(copy).is_held
    held(ben, "you have undone")
    publish(tmp_path / "physics" / "slides", a="optics")
    held(ben, "another folder")
    (maths / "a").unlink()
    publish(maths)
    held(ben, "lacks 1 of")
    assert read(copy) == {"a": "2"}
    arrived(ben, publish(maths.rename(tmp_path / "slides"), a="4"))
    physics = publish(tmp_path / "physics" / "slides")
    held(ben, "another folder")
    ben.get(first.ticket, copy, keep=True, update=True)
    arrived(ben, physics)
    assert read(copy) == {"a": "optics"}


def offered(handle: files.BlockingFiles, folder: Path, *patterns: str) -> set[str]:
    return {it.path for it in handle.contents(handle.share(folder, exclude=patterns).ticket)}


def test_only_a_new_exception_lifts_an_exclusion(tmp_path: Path, anna: files.BlockingFiles) -> None:
    course = write(tmp_path / "course", dict.fromkeys(["w1.pdf", "w9.pdf", "exam.pdf"], "text"))
    usual = ["*.pdf", "!w*.pdf"]
    assert offered(anna, course, *usual) == {"w1.pdf", "w9.pdf"}
    assert offered(anna, course, "w9.pdf") == offered(anna, course, *usual) == {"w1.pdf"}
    renamed = course.rename(tmp_path / "renamed")
    assert offered(anna, renamed) == {"w1.pdf"}
    assert offered(anna, renamed, "!w9.pdf") == {"w1.pdf", "w9.pdf"}
    assert offered(anna, renamed, *usual) == {"w1.pdf", "w9.pdf"}
    assert offered(anna, renamed, "w9.pdf") == {"w1.pdf"}


@pytest.mark.parametrize("shared", ["", "renamed", "renamed/week"])
def test_patterns_follow_a_renamed_folder_whose_path_is_used_again(
    tmp_path: Path, anna: files.BlockingFiles, shared: str
) -> None:
    course = write(tmp_path / "term" / "course", {"week/sheet": "1", "week/key": "2"})
    anna.share(course, exclude="key")
    course.rename(course.with_name("renamed"))
    anna.share(write(course, {"sheet": "3"}))
    assert {it.split("/")[-1] for it in offered(anna, course.parent / shared)} == {"sheet"}


def test_an_excluded_folder_stays_excluded_when_it_moves(
    tmp_path: Path, anna: files.BlockingFiles
) -> None:
    course = write(tmp_path / "term" / "course", {"w/key/a": "1", "sheet.tmp": "2"})
    assert offered(anna, course, "/w/key/", "*.tmp") == set()
    assert len(offered(anna, course.parent, "!*")) == 2
    (course / "w").rename(course / "w [1]")
    (course / "sheet.tmp").rename(course / "sheet")
    assert offered(anna, course) == offered(anna, course, "/w/key/") == {"sheet"}
    assert offered(anna, course, "!key") == {"sheet", "w [1]/key/a"}


def test_an_unshared_publication_leaves_no_block_to_serve(
    tmp_path: Path, anna: files.BlockingFiles
) -> None:
    course = write(tmp_path / "course", {"sheet": "1"})
    cid = anna.share(course, publish=True).cid
    anna.unshare(course)
    anna.share(write(tmp_path / "other", {"notes": "2"}), publish=True)
    anna.close()
    alone = files.open(tmp_path / "anna", listen="/ip4/127.0.0.1/tcp/0", mdns=False, timeout=1)
    with alone as again, pytest.raises(files.NotFoundError):
        again.contents(cid)


@pytest.mark.skipif(not shutil.which("git"), reason="git is not installed")
@pytest.mark.parametrize("seed", seeds(range(sized(1, 10))))
def test_patterns_agree_with_git(tmp_path: Path, anna: files.BlockingFiles, seed: int) -> None:
    names = ["{{name}}/a", "name/a", "{b", "b}", "a.pdf", "c/a.pdf", "c/d/b"]
    lines = ["{{name}}", "{b", "b}", "[{]*", r"\{b", "*.pdf", "/a*", "c/*", "**/d", "!a*", "!{*"]
    course, rng = write(tmp_path / "course", dict.fromkeys(names, "text")), Random(seed)
    subprocess.run(["git", "init", "-q", tmp_path], check=True)
    for _ in range(8):
        saved = "\ufeff" + "".join(f"{line}\r\n" for line in rng.sample(lines, 3))
        (course / ".gitignore").write_bytes(saved.encode())
        command = ["git", "ls-files", "--others", "--exclude-per-directory=.gitignore"]
        expected = subprocess.check_output(command, cwd=course, text=True).split()
        assert offered(anna, course, "!*", *saved.split("\n")[:-1]) == set(expected), saved
