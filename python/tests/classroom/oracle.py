"""What the users have done, and what must therefore be on their disks.

| rule      | what must hold                                                                    |
|-----------|-----------------------------------------------------------------------------------|
| lost      | What a user wrote, and has not overwritten or deleted, is in a file of their home |
| disclosed | A receiver has only their own contents, and those that a share did not exclude    |
| stale     | After a calm period, a kept copy is current, or its status has a problem          |
| undo      | `undo` straight after an update or overwrite gives back the tree from before      |

Every content is unique, and carries its serial number. The oracle interprets none of the product's
records, and does not know where in a home the bin is.
"""

import re
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from pathlib import Path
from typing import TypeAlias

from peerglass import files

Tree: TypeAlias = dict[str, bytes | None]
"""The contents by relative path. A folder has `None`."""

LABEL = re.compile(rb"<content (\d+): [\w ./]+>")
BLOCK = 1 << 20


class Violation(Exception):
    def __init__(self, rule: str, detail: str) -> None:
        super().__init__(f"{rule}: {detail}")
        self.rule = rule


class Contents:
    """Knows who wrote each content, and whether it was ever offered."""

    def __init__(self) -> None:
        self.all: list[bytes] = []
        self.owned: set[tuple[str, bytes]] = set()
        self.authored: set[tuple[str, str]] = set()
        self.offered: set[str] = set()

    def new(self, user: str, file: str) -> bytes:
        text = f"<content {len(self.all):04}: {file} by {user}>"
        # The store copies very small files, and serves the others in place.
        size = BLOCK + 9000 if file == "video" else 40_000 if file.endswith(".pdf") else 0
        self.all.append(text.encode().ljust(size) + text.encode())
        self.authored.add((user, text))
        return self.all[-1]

    def check_nothing_lost(self, user: str, home: Path) -> None:
        found = read_all(home).values()
        if lost := [label(it) for owner, it in self.owned if owner == user and it not in found]:
            raise Violation("lost", f"{user} no longer has {', '.join(sorted(lost))}")

    def check_nothing_disclosed(self, user: str, folder: Path) -> None:
        for path, content in read_all(folder).items():
            for text in (it[0].decode() for it in LABEL.finditer(content or b"")):
                if text not in self.offered and (user, text) not in self.authored:
                    raise Violation("disclosed", f"{user} has {text} in {path}")


@dataclass(eq=False)
class Version:
    """What one `share` has offered."""

    share: files.Share
    folder: str | None
    """`None` is the mount point of a missing disk, which is not the folder."""
    contents: dict[str, bytes]


@dataclass
class Publisher:
    patterns: dict[str, list[str]] = field(default_factory=dict)
    versions: list[Version] = field(default_factory=list)
    published: list[Version] = field(default_factory=list)
    """The versions that were published since their folder took the name."""

    def select(self, folder: str, tree: Tree, given: list[str], hidden: bool) -> dict[str, bytes]:
        """Saves the new patterns, and returns the files that a share may offer."""
        saved = self.patterns.setdefault(folder, [])
        saved += [it for it in given if it not in saved]
        # An exclusion takes effect when it is repeated, but not against an exception beside it.
        if given and not given[0].startswith("!"):
            saved.remove(given[0])
            saved.insert(saved.index(given[1]) if given[1:] else len(saved), given[0])
        if "!*" in given:
            saved.clear()
        return {
            path: content
            for path, content in tree.items()
            if content and not is_excluded(path, saved) and (hidden or not path.startswith("."))
        }

    def publish(self, version: Version) -> None:
        self.published = [it for it in self.published if it.folder == version.folder] + [version]


def is_excluded(path: str, patterns: list[str]) -> bool:
    """Applies Git's rules to the two forms that are drawn: `/folder/`, and a file's name."""
    if any(f"/{path}".startswith(it) for it in patterns):
        return True
    matching = [it for it in patterns if fnmatchcase(Path(path).name, it.removeprefix("!"))]
    return bool(matching) and not matching[-1].startswith("!")


@dataclass
class Subscription:
    """An accepted `get --keep`."""

    sender: str
    ticket: Version | None
    only: str | None
    reached: Version | None = None
    """The version that the copy had after an earlier calm period."""

    def acceptable(self, publisher: Publisher) -> list[Version]:
        """Returns the versions that count as current."""
        if not publisher.published or (self.ticket and self.ticket not in publisher.published):
            # The copy stays at whichever version it had when the publication ended.
            return publisher.versions
        latest, reached = publisher.published[-1], self.reached
        if reached and reached.contents and reached.folder != latest.folder:
            return [reached] if reached.share.cid == latest.share.cid else []
        return [latest]


@dataclass
class Copy:
    path: Path
    kept: Subscription | None = None
    was_downloaded: bool = False
    was_overwritten: bool = False
    edits: dict[str, int] = field(default_factory=dict)
    """For each path that the user has changed, the number of contents at that time."""

    def outdated(self, tree: Tree, version: Version, publisher: Publisher) -> list[str]:
        """Returns the paths that differ from `version`, although the user is not the cause."""
        assert self.kept
        history = (it.contents for it in publisher.versions if it.folder == version.folder)
        known = {content for it in history for content in it.values()}
        # An overwrite removes nothing, so another share's repository becomes the user's.
        has_other_repository = self.was_overwritten and any(
            path.startswith(".git/") and content not in known for path, content in tree.items()
        )
        wanted = version.contents
        earlier = self.kept.reached.contents if self.kept.reached else {}
        return [
            path
            for path, content in (earlier | wanted).items()
            if tree.get(path) != wanted.get(path)
            and fnmatchcase(path, self.kept.only or "*")
            and not (has_other_repository and path.startswith(".git/"))
            and not self.is_edited(path, since=serial(content) if path in wanted else -1)
        ]

    def is_edited(self, path: str, since: int) -> bool:
        if path.startswith(".git/"):
            # An update treats a repository as one unit.
            return any(it.startswith(".git/") for it in self.edits)
        return any(
            time > since and (Path(path).is_relative_to(it) or Path(it).is_relative_to(path))
            for it, time in self.edits.items()
        )


def check_undone(before: Tree, now: Tree) -> None:
    if paths := differing(before, now):
        old, new = ({it: label(tree[it]) for it in paths if it in tree} for tree in (before, now))
        raise Violation("undo", f"the copy had {old} before, and has {new} now")


def differing(one: Tree, other: Tree) -> list[str]:
    return sorted(it for it in one | other if one.get(it, False) != other.get(it, False))


def read_tree(folder: Path) -> Tree:
    """Reads a folder without the bin and the staging folder, which a whole disk has inside it."""
    return {path: it for path, it in read_all(folder).items() if ".peerglass-" not in path}


def read_all(folder: Path) -> Tree:
    return {
        str(path.relative_to(folder)): path.read_bytes() if path.is_file() else None
        for path in sorted(folder.rglob("*"))
    }


def label(content: bytes | None) -> str:
    if content is None:
        return "a folder"
    return found[0].decode() if (found := LABEL.match(content)) else f"{len(content)} other bytes"


def serial(content: bytes) -> int:
    return int(LABEL.findall(content)[0])
