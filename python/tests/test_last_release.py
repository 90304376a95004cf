"""The last release's tests and notebooks pass with today's package, and their peers work together.

`cargo xtask test --long` builds the release's package, and passes its folder in
`PEERGLASS_RELEASED_PACKAGE`.
"""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
import tomllib
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

import pytest
from prerequisites import require
from programs import run_offline
from sizes import LONG, sized

COMMIT = "c7a35ef4"
ROOT = Path(__file__).resolve().parents[2]
OUTDATED: dict[str, dict[str, str]] = tomllib.loads(
    Path(__file__).with_name("last_release.toml").read_text(encoding="utf-8")
)
OUTDATED_SOLUTIONS = OUTDATED.pop("notebooks")
RESOLVED = "pg._scenario.resolved"
MOVED = {
    "peerglass._rows": "peerglass._records.rows",
    "peerglass._file_form": "peerglass._scenario.file_form",
    "peerglass._protocol_keys": "peerglass._scenario.protocol_keys",
    "peerglass._live_picture": "peerglass._live.picture",
    "_memory, _on_demand\n": "_memory, on_demand as _on_demand\n",
    "peerglass import _memory": "peerglass._records import memory as _memory",
    "_world_process, net": "net; import peerglass._world.process as _world_process",
    "peerglass._invariant_probes": "peerglass._search.invariants",
    "_case, _search_command": "_search_command; import peerglass._search.case as _case",
    ", _simulated_hunt\n": "; import peerglass._search.simulated as _simulated_hunt\n",
    "pg.Scenario._for_engine": f"{RESOLVED}.Resolved.for_engine",
    'pg.Scenario, "_for_engine"': f'{RESOLVED}.Resolved, "for_engine"',
    "_case.origin(lab)": f"_case.origin({RESOLVED}.resolve(lab))",
    "applied_to(lab,": f"applied_to({RESOLVED}.resolve(lab),",
    "applied_to(lab.": f"applied_to({RESOLVED}.resolve(lab).",
    '[0]["kademlia.k"]': '[0].source["kademlia.k"]',
    '"LawBroken in "': '"InvariantViolated in "',
    "._answer['again']": "._result.again",
    '._answer.get("says")': '._summary()["says"]',
}
"""Today's spelling of the private names that the release's tests use."""
PYTEST = [sys.executable, "-m", "pytest", "--quiet"]
TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
ADDRESSES = {"websocket": "127.0.0.1:0", "libp2p": "/ip4/127.0.0.1/tcp/0"}

pytestmark = [pytest.mark.untraced, pytest.mark.timeout(3600)]


def released_files() -> list[str]:
    """Returns the release's test files. Without git's history, `sources` says what is missing."""
    command = ["git", "ls-tree", "--name-only", f"{COMMIT}:python/tests"]
    names = shutil.which("git") and subprocess.run(command, cwd=ROOT, capture_output=True).stdout
    files = {name for name in (names or b"").decode().split() if name.startswith("test_")}
    # Today's versions of these do all that the released ones did.
    return sorted(files - {"test_released.py", "test_last_release.py"} | OUTDATED.keys())


@pytest.fixture(scope="module")
def sources(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The release's files. Its package is among them, but not on the path."""
    folder = tmp_path_factory.mktemp(COMMIT)
    export = ["git", "archive", "-o", folder / "sources.tar", COMMIT]
    is_there = shutil.which("git") and subprocess.run(export, cwd=ROOT).returncode == 0
    require(is_there, f"the commit {COMMIT} in git's history: run `git fetch --unshallow`")
    subprocess.run(["tar", "-xf", "sources.tar"], cwd=folder, check=True)
    for file in folder.glob("python/tests/*.py"):
        for old, new in MOVED.items():
            file.write_text(file.read_text("utf-8").replace(old, new), "utf-8")
    return folder


def failures(report: Path) -> set[str]:
    """Returns the tests that have failed in a run of pytest, which must have come to its end."""
    run, codes = json.loads(report.read_text()), pytest.ExitCode
    assert run["exitcode"] in (codes.OK, codes.TESTS_FAILED, codes.NO_TESTS_COLLECTED)
    return {it["nodeid"] for it in run["tests"] if it["outcome"] in ("failed", "error")}


@pytest.mark.long
@pytest.mark.parametrize("file", sized(["test_guesses.py"], released_files()))
def test_its_tests_pass_unless_they_are_listed(file: str, sources: Path, tmp_path: Path) -> None:
    report = tmp_path / "report.json"
    options = ["-m", "not bed", "--json-report", f"--json-report-file={report}"]
    # They run at their small size, with today's programs.
    variables = {name: value for name, value in os.environ.items() if name != "PEERGLASS_LONG"}
    variables["CARGO_TARGET_DIR"] = str(TARGET)
    command = [*PYTEST, *options, f"--basetemp={tmp_path / 't'}", f"python/tests/{file}"]
    subprocess.run(command, cwd=sources, env=variables)
    assert {it.split("::", 1)[1] for it in failures(report)} == set(OUTDATED.get(file, ()))


@pytest.mark.long
def test_its_notebooks_run(sources: Path, tmp_path: Path) -> None:
    report = tmp_path / "report.json"
    # The solutions run the notebooks of the course.
    chosen = sized(["solutions/test_week01.py"], ["--nbmake", "--ignore=course", "."])
    command = [*PYTEST, "--json-report", f"--json-report-file={report}", *chosen]
    with suppress(subprocess.CalledProcessError):
        run_offline(command, sources / "notebooks")
    failed = {it.rsplit("solutions/", 1)[-1] for it in failures(report)}
    assert failed == sized(set(), set(OUTDATED_SOLUTIONS))


@pytest.fixture(scope="module")
def package() -> Path:
    """A folder that has the release's package."""
    folder = os.environ.get("PEERGLASS_RELEASED_PACKAGE", "")
    require(folder, "the last release's package, which `cargo xtask test --long` builds")
    return Path(folder).resolve()


class Peer:
    """A process of `versions_peer.py`. Without a `package`, it has today's."""

    def __init__(
        self, stack: ExitStack, file: Path, transport: str, package: Path | None, *group: Path
    ) -> None:
        script = Path(__file__).with_name("versions_peer.py")
        command = [sys.executable, script, file, transport, ADDRESSES[transport], *group]
        variables = os.environ | ({"PYTHONPATH": str(package)} if package else {})
        pipe = subprocess.PIPE
        self.process = subprocess.Popen(command, env=variables, stdin=pipe, stdout=pipe, text=True)
        stack.enter_context(self.process)
        stack.callback(self.process.kill)
        module, self.card = self.result()
        assert package is None or Path(module).is_relative_to(package)

    def start(self, *call: object) -> None:
        print(json.dumps(call), file=self.process.stdin, flush=True)

    def result(self) -> Any:
        assert self.process.stdout
        return json.loads(self.process.stdout.readline())

    def call(self, *call: object) -> Any:
        self.start(*call)
        return self.result()

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def subscribe_to(self, publisher: Peer) -> None:
        publisher.call("add", self.card)
        self.call("connect", publisher.card)
        self.call("subscribe")


@pytest.fixture
def stack() -> Iterator[ExitStack]:
    with ExitStack() as stack:
        yield stack


def assert_every_kind_arrives(publisher: Peer, subscriber: Peer) -> None:
    for kind in ("stored", "transient", "job"):
        for lengths in ([100] * 300, [5_000] * 50, [250_000] * 8):
            subscriber.start("read", kind, len(lengths))
            sent = publisher.call("publish", kind, lengths)
            assert subscriber.result() == sent, (kind, lengths[0])
    publisher.call("await_jobs")


if LONG:

    @pytest.mark.parametrize("transport", ADDRESSES)
    def test_peers_of_both_versions_exchange_publications_and_jobs(
        transport: str, package: Path, stack: ExitStack, tmp_path: Path
    ) -> None:
        for name, packages in {"from": (package, None), "to": (None, package)}.items():
            publisher = Peer(stack, tmp_path / f"{name}-publisher", transport, packages[0])
            subscriber = Peer(stack, tmp_path / f"{name}-subscriber", transport, packages[1])
            subscriber.subscribe_to(publisher)
            assert_every_kind_arrives(publisher, subscriber)
            publisher.call("publish_brief_job")
            assert subscriber.call("reject_until_dead") == "dead: brief"
            publisher.call("await_jobs")

    @pytest.mark.parametrize("first", ["publisher", "subscriber"])
    def test_a_rolling_upgrade_loses_no_pending_job_or_publication(
        first: str, package: Path, stack: ExitStack, tmp_path: Path
    ) -> None:
        def start(upgraded: set[str]) -> list[Peer]:
            publisher, subscriber = (
                Peer(stack, tmp_path / name, "websocket", None if name in upgraded else package)
                for name in ("publisher", "subscriber")
            )
            subscriber.subscribe_to(publisher)
            return [publisher, subscriber]

        publisher, subscriber = start(set())
        for upgraded in ({first}, {"publisher", "subscriber"}):
            # Four jobs are at the worker, which has read two, and the others wait.
            jobs = publisher.call("publish", "job", [100, 20_000] * 10)
            subscriber.call("read", "job", 2, False)
            subscriber.kill()
            stored = publisher.call("publish", "stored", [20_000] * 10)
            publisher.kill()
            publisher, subscriber = start(upgraded)
            assert sorted(subscriber.call("read", "job", len(jobs))) == sorted(jobs)
            assert subscriber.call("read", "stored", len(stored)) == stored
            assert_every_kind_arrives(publisher, subscriber)

    @pytest.mark.parametrize(
        "upgraded", ["hub", "publisher", "subscriber", "hub publisher", "publisher subscriber"]
    )
    def test_members_of_both_versions_form_a_group_and_stay_in_it_when_all_upgrade(
        upgraded: str, package: Path, stack: ExitStack, tmp_path: Path
    ) -> None:
        key = tmp_path / "family.key"
        subprocess.run([sys.executable, "-m", "peerglass", "invite", key], check=True)

        def start(upgraded: str) -> list[Peer]:
            hub, publisher, subscriber = (
                Peer(stack, tmp_path / it, "websocket", None if it in upgraded else package, key)
                for it in ("hub", "publisher", "subscriber")
            )
            subscriber.call("connect", hub.card)
            subscriber.call("subscribe")
            publisher.call("connect", hub.card)
            return [hub, publisher, subscriber]

        hub, publisher, subscriber = start(upgraded)
        assert_every_kind_arrives(publisher, subscriber)
        subscriber.kill()
        stored = publisher.call("publish", "stored", [20_000] * 10)
        hub.kill()
        publisher.kill()
        hub, publisher, subscriber = start("hub publisher subscriber")
        assert subscriber.call("read", "stored", len(stored)) == stored
        assert_every_kind_arrives(publisher, subscriber)
