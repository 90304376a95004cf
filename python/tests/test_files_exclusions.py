"""An excluded entry stays excluded while a teacher rearranges her folder, and no other entry is.

The oracle knows the private files by their contents.
"""

from __future__ import annotations

from pathlib import Path
from random import Random

import pytest
from generated import seeds
from sizes import sized
from test_files import local

SECRET, PUBLIC = "secret", "public!"


class Course:
    def __init__(self, top: Path, rng: Random) -> None:
        self.top, self.rng, self.names = top, rng, map(str, range(10**6))
        for name in "week/main.py", "week/unit/sheet", "other/main.py", "exam-dates.pdf":
            self.save(top / name, PUBLIC)
        for name in "week/exam.pdf", "week/unit/key/main.py":
            self.save(top / name, SECRET)

    def save(self, path: Path, text: str) -> None:
        """Writes a new file in place of the old one, as editors do."""
        path.parent.mkdir(parents=True, exist_ok=True)
        (new := self.top.with_name("new")).write_text(text)
        new.replace(path)

    def files(self, text: str) -> list[Path]:
        return [it for it in self.entries() if it.is_file() and it.read_text() == text]

    def entries(self) -> list[Path]:
        return sorted(self.top.rglob("*"))

    def exam(self) -> Path:
        return self.rng.choice([it for it in self.files(SECRET) if it.suffix == ".pdf"])

    def spend_week(self) -> None:
        if self.rng.random() < 0.2:
            # With a save in the same week, nothing would tell that it is the same file.
            exam = self.exam()
            exam.rename(exam.with_stem(f"test{next(self.names)}x"))
        elif self.rng.random() < 0.2:
            self.move_out()
        else:
            for _ in range(self.rng.randint(1, 4)):
                self.change()

    def move_out(self) -> None:
        """Goes on in a new folder, and leaves the public files at the top behind."""
        (new := self.top.with_name(next(self.names))).mkdir()
        for entry in set(self.top.iterdir()) - set(self.files(PUBLIC)):
            entry.rename(new / entry.name)
        self.top = new
        self.save(new / next(self.names), PUBLIC)

    def change(self) -> None:
        choice = self.rng.choice
        [key] = {it.parent for it in self.files(SECRET) if it.name == "main.py"}
        entries = [it for it in self.entries() if key not in it.parents]
        folder = choice([self.top, *(it for it in entries if it.is_dir() and it != key)])
        entry, name = choice(entries), next(self.names)
        match choice(["save", "save", "add", "move", "move", "rename", "rename all", "archive"]):
            case "save":
                text = choice([SECRET, PUBLIC])
                self.save(choice(self.files(text)), text)
            case "add":
                self.save(*choice([(folder / name, PUBLIC), (key / name, SECRET)]))
            case "move" if not folder.is_relative_to(entry) and not (folder / entry.name).exists():
                entry.rename(folder / entry.name)
            case "rename" if entry.is_dir():
                entry.rename(entry.with_name(name))
            case "archive":
                exam = self.exam()
                self.save(exam, SECRET)
                exam.rename(folder / exam.with_stem(f"{exam.stem}_{name}").name)
                if choice([True, False]):
                    self.save(exam, SECRET)
            case "rename all":
                self.top = self.top.rename(self.top.with_name(name))


@pytest.mark.parametrize("seed", seeds(range(sized(4, 100))))
def test_exactly_the_public_files_are_shared_after_any_moves(seed: int, tmp_path: Path) -> None:
    course = Course(tmp_path / "course", Random(seed))
    patterns = ["/week/exam.pdf", "/week/unit/key/"]
    with local(str(tmp_path / "anna")) as anna:
        for week in range(12):
            share = anna.share(course.top, exclude=[] if week else patterns)
            shared = {course.top / it.path for it in anna.contents(share.ticket)}
            assert {it for it in shared if it.is_file()} == set(course.files(PUBLIC)), week
            course.spend_week()


@pytest.mark.parametrize("seed", seeds(range(sized(2, 100))))
def test_a_file_that_moves_between_shares_is_shared_only_once_it_is_lifted(
    seed: int, tmp_path: Path
) -> None:
    rng, names = Random(seed), (f"n{it}x" for it in range(10**6))
    tops = [tmp_path / "home" / it for it in "abc"]
    lifted: dict[str, Path] = {}

    def files_of(top: Path) -> dict[Path, str]:
        return {it: it.read_text() for it in sorted(top.rglob("*")) if it.is_file()}

    with local(str(tmp_path / "anna")) as anna:

        def check(top: Path, patterns: list[str]) -> None:
            listing = anna.contents(anna.share(top, exclude=patterns).ticket)
            shared = {top / it.path for it in listing}
            for file, text in files_of(top).items():
                # Either result is right for a file that has moved since it was lifted.
                if lifted.get(text, file) == file:
                    assert (file in shared) == (text == PUBLIC or text in lifted), file

        for top in tops:
            # This file stays. A folder that has lost all its entries passes its patterns on.
            top.mkdir(parents=True)
            (top / "stays").write_text(PUBLIC)
            secrets = [top / next(names), top / next(names) / next(names)]
            for secret in secrets:
                secret.parent.mkdir(parents=True, exist_ok=True)
                secret.write_text(secret.name)
                secret.with_name(next(names)).write_text(PUBLIC)
            check(top, [secrets[0].name, f"/{secrets[1].relative_to(top)}"])
        for _ in range(25):
            top = rng.choice(tops)
            entries = sorted(tops[0].parent.glob("*/**/n*"))
            entry = rng.choice(entries)
            folder = rng.choice([*tops, *filter(Path.is_dir, entries)])
            secrets = [it for it, text in files_of(top).items() if text not in (PUBLIC, *lifted)]
            match rng.choice(["move", "move", "move", "share", "share", "lift"]):
                case "move" if not folder.is_relative_to(entry):
                    moved = entry.rename(folder / rng.choice([entry.name, next(names)]))
                    for text in files_of(moved).values() if moved.is_dir() else [moved.read_text()]:
                        if text in lifted:
                            lifted[text] = Path()
                case "lift" if secrets:
                    secret = rng.choice(secrets)
                    lifted[secret.read_text()] = secret
                    check(top, [f"!/{secret.relative_to(top)}"])
                case _:
                    check(top, [])
