"""Performs the steps, and tells the oracle what the users have done."""

import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any

from peerglass import PeerglassError, files

from classroom import oracle
from classroom.machine import Machine, mount
from classroom.oracle import Subscription, Tree, Version, Violation, read_tree
from classroom.steps import (
    ANNA,
    CARL,
    FILES,
    FIRST_FILES,
    FOLDERS,
    MATHS,
    PUBLISHERS,
    RECEIVERS,
    Step,
)


class Impossible(Exception):
    """The step needs something that the earlier steps have not provided."""


def run(steps: list[Step], timeout: float) -> tuple[list[str], Violation | None]:
    """Returns the outcome of each step up to the first violation, and that violation.

    A calm period follows the last step. Each lasts at most `timeout` seconds.
    """
    outcomes: list[str] = []
    with tempfile.TemporaryDirectory(dir="/dev/shm") as root, ExitStack() as cleanup:
        # Unmounting the root then removes all disks at once.
        mount("-t", "tmpfs", "tmpfs", root)
        cleanup.callback(subprocess.run, ["umount", "--no-mtab", "--lazy", root], check=True)
        room = Classroom(Path(root), timeout)
        for machine in room.machines.values():
            cleanup.callback(machine.stop, kill=True)
            for disk in machine.disks.values():
                cleanup.push(disk.ballast)
        try:
            for step in [*steps, {"do": "calm"}]:
                outcomes.append(room.take(**step).replace(f"{root}/", ""))
        except Violation as violation:
            return outcomes, violation
    return outcomes, None


class Classroom:
    def __init__(self, root: Path, timeout: float) -> None:
        self.timeout = timeout
        users = enumerate(PUBLISHERS + RECEIVERS, 4001)
        self.machines = {user: Machine(root / user, port) for port, user in users}
        self.contents = oracle.Contents()
        self.publishers = {user: oracle.Publisher() for user in PUBLISHERS}
        self.copies = {
            (user, it): oracle.Copy(self._path(user, it)) for user in RECEIVERS for it in FOLDERS
        }
        self.followed: set[tuple[str, str]] = set()
        self.throttled: set[str] = set()
        for user in PUBLISHERS:
            for folder in FOLDERS:
                for file in FIRST_FILES:
                    self.write(user, folder, file)

    def take(self, do: str, **arguments: Any) -> str:
        """Takes a step, and returns its outcome. The rules also hold if a command fails."""
        try:
            outcome = getattr(self, do)(**arguments) or "done"
        except Impossible as why:
            outcome = f"skipped: {why}"
        except PeerglassError as why:
            outcome = f"failed: {str(why).splitlines()[0]}"
        # The publishers' homes and the block stores are large, so they are read less often.
        for user in self.machines if do == "calm" else RECEIVERS:
            machine = self.machines[user]
            with machine.frozen():
                self.contents.check_nothing_lost(user, machine.home)
                if user in RECEIVERS:
                    searched = machine.root if do == "calm" else machine.home
                    self.contents.check_nothing_disclosed(user, searched)
        return outcome

    # Edits

    def write(self, user: str = CARL, folder: str = MATHS, file: str = "main.py") -> None:
        self._save(user, folder, file, self.contents.new(user, file))

    def lend(
        self,
        sender: str = ANNA,
        folder: str = MATHS,
        receiver: str = CARL,
        copy: str = MATHS,
        file: str = "main.py",
    ) -> None:
        """The receiver writes a file, and gives the sender a copy by other means."""
        content = self.contents.new(receiver, file)
        self._save(receiver, copy, file, content)
        self._save(sender, folder, file, content)

    def delete(self, user: str = CARL, folder: str = MATHS, file: str = "main.py") -> None:
        with self._editing(user, folder, file) as top:
            if not (top / file).exists():
                raise Impossible("the file is missing")
            self._remove(user, top / file)

    def empty(self, user: str = CARL, folder: str = MATHS) -> None:
        for file in FILES:
            with suppress(Impossible):
                self.delete(user, folder, file)

    def rename(
        self, user: str = CARL, folder: str = MATHS, file: str = "main.py", to: str = "notes"
    ) -> None:
        with self._editing(user, folder, file, to) as top:
            if not (top / file).is_file() or (top / to).exists() or not (top / to).parent.is_dir():
                raise Impossible("the file is missing, or the new name is not free")
            (top / file).rename(top / to)

    def _save(self, user: str, folder: str, file: str, content: bytes) -> None:
        if self.machines[user].disks[folder].is_full:
            raise Impossible("the disk is full")
        with self._editing(user, folder, file) as top:
            path = top / file
            if path.is_file():
                # Writing in place keeps the inode and often the size, so it is hard to notice.
                self.contents.owned.discard((user, path.read_bytes()))
            else:
                self._remove(user, path.parent if path.parent.is_file() else path)
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content)
            self.contents.owned.add((user, content))

    def _remove(self, user: str, path: Path) -> None:
        if path.is_dir():
            self.contents.owned -= {(user, it) for it in oracle.read_all(path).values()}
            shutil.rmtree(path)
        elif path.exists():
            self.contents.owned.discard((user, path.read_bytes()))
            path.unlink()

    @contextmanager
    def _editing(self, user: str, folder: str, *names: str) -> Iterator[Path]:
        """Yields the folder that the user sees, which can be an unfinished download."""
        machine, top = self.machines[user], self._path(user, folder)
        if not machine.disks[folder].is_plugged:
            raise Impossible("the disk is missing")
        with machine.frozen():
            if not top.exists() and top.with_suffix(".part").is_dir():
                top = top.with_suffix(".part")
            paths = [top / it for it in names]
            if any(it.is_file() and it.read_bytes() not in self.contents.all for it in paths):
                raise Impossible("the file is still arriving")
            yield top
        self._note_edits(user, folder, names)

    def _note_edits(self, user: str, folder: str, names: Sequence[str]) -> None:
        if copy := self.copies.get((user, folder)):
            copy.edits |= dict.fromkeys(names, len(self.contents.all))

    # Commands

    def share(
        self,
        sender: str = ANNA,
        folder: str = MATHS,
        exclude: Sequence[str] = (),
        publish: bool = True,
        hidden: bool = True,
        times: bool = False,
    ) -> None:
        machine, publisher = self.machines[sender], self.publishers[sender]
        path = self._path(sender, folder)
        machine.start()
        with machine.open() as handle:
            share = handle.share(path, exclude=exclude, publish=publish, hidden=hidden, times=times)
        offered = publisher.select(folder, read_tree(path), list(exclude), hidden)
        self.contents.offered.update(map(oracle.label, offered.values()))
        version = Version(share, folder if machine.disks[folder].is_plugged else None, offered)
        publisher.versions.append(version)
        if publish:
            publisher.publish(version)

    def unshare(self, user: str = CARL, folder: str = MATHS) -> None:
        path = self._path(user, folder)
        with self.machines[user].open() as handle:
            handle.unshare(path)
        if publisher := self.publishers.get(user):
            publisher.published = [it for it in publisher.published if it.share.path != str(path)]
        else:
            self.copies[user, folder].kept = None

    def get(
        self,
        sender: str = ANNA,
        folder: str = MATHS,
        receiver: str = CARL,
        copy: str = MATHS,
        age: int = 0,
        file: str | None = None,
        kill_ms: int | None = None,
        undo: bool = False,
        moved: bool = False,
        **options: Any,
    ) -> str | None:
        """Downloads the version of `age` shares ago, or one `file` of it.

        A copy that is `moved` has another name during the download.
        """
        machine, model = self.machines[receiver], self.copies[receiver, copy]
        version = self._version(sender, folder, age)
        source = version.share.ticket + (f"/{file}" if file else "")
        if file and not model.path.is_dir():
            raise Impossible("there is no folder for the file")
        kept = model.kept
        if kept and kept.reached and (kept.sender, kept.reached.folder) != (sender, version.folder):
            # The user gives the copy another origin.
            kept.reached = None
        before = self._tree(receiver, copy)
        model.was_overwritten |= bool(options.get("overwrite"))
        try:
            if kill_ms is not None:
                return machine.crash_during_get(kill_ms / 1000, source, model.path, options)
            with machine.open() as handle, self._renamed(model, moved) as path:
                handle.get(source, path, **options)
        finally:
            changed = oracle.differing(before, self._tree(receiver, copy))
            if kept or file:
                # The user has chosen these files over those of the kept version.
                self._note_edits(receiver, copy, changed)
        # A first download is undone only if it has displaced something, and one file is no copy.
        has_displaced = not before.keys().isdisjoint(changed)
        is_update = bool(model.was_downloaded and before and changed)
        can_undo = (is_update and has_displaced) if file else (is_update or has_displaced)
        model.was_downloaded |= not file and machine.disks[copy].is_plugged
        may_replace = options.get("update") or options.get("overwrite")
        # In a kept copy, the last operation may be the daemon's.
        if undo and may_replace and can_undo and not kept:
            return self._check_undo(receiver, copy, before)
        return None

    @contextmanager
    def _renamed(self, copy: oracle.Copy, is_wanted: bool) -> Iterator[Path]:
        """Yields the path of a copy. A daemon may be writing to one that is kept."""
        if not is_wanted or copy.kept or not copy.path.is_dir() or copy.path.is_mount():
            yield copy.path
            return
        other = copy.path.rename(copy.path.with_name("renamed"))
        try:
            yield other
        finally:
            other.rename(copy.path)

    def keep(
        self,
        sender: str = ANNA,
        folder: str = MATHS,
        receiver: str = CARL,
        copy: str = MATHS,
        age: int = 0,
        ticket: bool = False,
        **options: Any,
    ) -> None:
        """Follows the sender, and keeps the published name or else a `ticket`."""
        machine, model = self.machines[receiver], self.copies[receiver, copy]
        version = self._version(sender, folder, age)
        machine.start()
        with machine.open() as handle:
            if (receiver, sender) not in self.followed:
                handle.follow(version.share.ticket, sender)
                self.followed.add((receiver, sender))
            source = version.share.ticket if ticket else f"{sender}/{Path(folder).name}"
            handle.get(source, model.path, keep=True, **options)
        model.was_overwritten |= bool(options.get("overwrite"))
        model.kept = Subscription(sender, version if ticket else None, options.get("only"))

    def undo(self, receiver: str = CARL, copy: str = MATHS) -> None:
        with self.machines[receiver].open() as handle:
            handle.undo(self._path(receiver, copy))
        model = self.copies[receiver, copy]
        model.was_downloaded = False
        if model.kept:
            model.kept.reached = None

    def undo_next_version(self, receiver: str = CARL, copy: str = MATHS) -> str:
        """Undoes exactly one update by the daemon, and checks that a restart does not redo it."""
        self.calm()
        kept = self.copies[receiver, copy].kept
        if not kept or self._problems(receiver, copy) or not (old := kept.reached):
            raise Impossible("no current copy is kept")
        if not old.folder or old not in self.publishers[kept.sender].published[-1:]:
            raise Impossible("the folder is not published")
        before = self._tree(receiver, copy)
        # A restart in the middle of the update would make two operations of it.
        self.stop(receiver)
        self.write(kept.sender, old.folder)
        self.share(kept.sender, old.folder)
        self.calm()
        if kept.reached is old or not before:
            raise Impossible("no update has happened")
        outcome = self._check_undo(receiver, copy, before)
        self.calm()
        oracle.check_undone(before, self._tree(receiver, copy))
        return outcome

    def _check_undo(self, receiver: str, copy: str, before: Tree) -> str:
        try:
            self.undo(receiver, copy)
        except PeerglassError as why:
            if self.machines[receiver].disks[copy].is_full:
                raise
            raise Violation("undo", str(why)) from why
        oracle.check_undone(before, self._tree(receiver, copy))
        return "undone"

    def _version(self, sender: str, folder: str, age: int) -> Version:
        path = str(self._path(sender, folder))
        versions = [it for it in self.publishers[sender].versions if it.share.path == path]
        if not versions:
            raise Impossible("the folder was never shared")
        return versions[-1 - age :][0]

    # Faults

    def stop(self, user: str = CARL) -> None:
        self.machines[user].stop()

    def kill(self, user: str = CARL) -> None:
        self.machines[user].stop(kill=True)

    def wait(self, ms: int = 500) -> None:
        """Varies how far the daemons have come at the next step."""
        time.sleep(ms / 1000)

    def throttle(self, user: str = ANNA) -> None:
        """Slows a sender down, so that the next steps meet unfinished downloads."""
        self.throttled.add(user)
        with self.machines[user].open() as handle:
            handle.set_rate_limits(up=300_000, down=None)

    def fill(self, user: str = CARL, folder: str = MATHS, free_kib: int = 0) -> None:
        with self.machines[user].frozen():
            self.machines[user].disks[folder].fill(free_kib << 10)

    def unplug(self, user: str = CARL, folder: str = MATHS) -> None:
        self.machines[user].disks[folder].unplug()

    # The calm period

    def calm(self, restart: bool = True) -> str:
        """Ends all faults, and waits for each kept copy. A `restart` makes its daemon poll."""
        kept = [key for key, copy in self.copies.items() if copy.kept]
        try:
            self._end_faults({user for user, _ in kept}, restart)
            deadline = time.monotonic() + self.timeout
            for key in kept:
                while why := self._why_stale(*key):
                    if time.monotonic() > deadline:
                        raise Violation("stale", f"{'/'.join(key)} {why}")
                    time.sleep(0.1)
            return "; ".join("; ".join(self._problems(*key)) or "current" for key in kept)
        except PeerglassError as why:
            raise Violation("stale", f"a daemon does not answer: {why}") from why

    def _end_faults(self, followers: set[str], restart: bool) -> None:
        for user, machine in self.machines.items():
            if restart and user in followers:
                self.kill(user)
            for folder, disk in machine.disks.items():
                with machine.frozen():
                    if not disk.is_plugged and any(disk.path.iterdir()):
                        # Mounting over a download is like putting a backup in its place.
                        self._note_edits(user, folder, FILES)
                    disk.restore()
            if user in followers or (user in PUBLISHERS and self.publishers[user].versions):
                machine.start()
        while self.throttled:
            with self.machines[self.throttled.pop()].open() as handle:
                handle.set_rate_limits(up=None, down=None)

    def _why_stale(self, receiver: str, copy: str) -> str | None:
        model, states = self.copies[receiver, copy], self._states(receiver, copy)
        assert model.kept
        publisher = self.publishers[model.kept.sender]
        if any(it.problem for it in states):
            return None
        if states and not model.kept.ticket and not publisher.published:
            # No version is current.
            return None
        if [it.state for it in states] == ["missing"] and not self._tree(receiver, copy):
            return None
        if [it.state for it in states] != ["complete"]:
            return f"is not complete, and has no problem: {states}"
        versions = [it for it in model.kept.acceptable(publisher) if it.share.cid == states[0].cid]
        if not versions:
            return f"does not have the current version of its folder: {states}"
        if paths := model.outdated(self._tree(receiver, copy), versions[-1], publisher):
            return f"is reported as complete, but differs in {paths}: {states}"
        model.kept.reached = versions[-1]
        return None

    def _problems(self, receiver: str, copy: str) -> list[str]:
        return [it.problem for it in self._states(receiver, copy) if it.problem]

    def _states(self, receiver: str, copy: str) -> list[files.Kept]:
        with self.machines[receiver].open() as handle:
            return [
                it for it in handle.status().kept if Path(it.path) == self._path(receiver, copy)
            ]

    def _tree(self, user: str, folder: str) -> Tree:
        with self.machines[user].frozen():
            return read_tree(self._path(user, folder))

    def _path(self, user: str, folder: str) -> Path:
        return self.machines[user].home / folder
