"""What users do after installing a wheel. `journeys.py` starts these tests."""

import hashlib
import json
import os
import random
import shutil
from collections.abc import Callable
from pathlib import Path
from zipfile import ZipFile

import pytest
import store_tests
from systems import RECORDS, System, release_file, wait_for, wheel
from tools import NOTICES, ROOT, STEM, VERSION

NAMES = os.environ["PEERGLASS_TARGETS"].split()
# Each system meets the first one.
PAIRS = sorted({pair for name in NAMES for pair in [(name, NAMES[0]), (NAMES[0], name)]})

on_windows = pytest.mark.parametrize(
    "system", [name for name in NAMES if "windows" in name], indirect=True
)

Machines = Callable[[str], System]


@pytest.fixture(params=NAMES)
def system(request: pytest.FixtureRequest, machines: Machines) -> System:
    return machines(request.param)


def digests(folder: Path, pattern: str = "*") -> dict[str, str]:
    files = [file for file in folder.rglob(pattern) if file.is_file()]
    assert files, f"{folder} has no {pattern}"
    return {
        file.relative_to(folder).as_posix(): hashlib.sha256(file.read_bytes()).hexdigest()
        for file in files
    }


def records(run: Path) -> dict[str, str]:
    return digests(run, "*.parquet")


def test_the_wheel_has_the_command_and_the_examples(system: System) -> None:
    assert VERSION in system.run("peerglass", "--version")
    system.run("peerglass", "sim", "missing.toml", code=2)
    system.run("python", "-m", "peerglass", "examples", "mine")
    assert digests(system.cwd / "mine/labs", "*.toml") == digests(ROOT / "labs", "*.toml")
    assert (system.cwd / "mine/notebooks/1-first-look.ipynb").exists()


@pytest.mark.parametrize("name", NAMES)
def test_the_wheel_has_the_licences(name: str) -> None:
    with ZipFile(wheel(name)) as archive:
        for file in (NOTICES, *ROOT.glob("LICENSE-*")):
            assert archive.read(f"{STEM}.dist-info/licenses/{file.name}") == file.read_bytes()


@pytest.mark.parametrize("system", [name for name in NAMES if name != "source"], indirect=True)
def test_the_program_in_the_archive_simulates_as_the_wheel_does(system: System) -> None:
    name = f"{STEM}-{system.name}"
    shutil.unpack_archive(release_file(system.name, f"{name}.*"), system.cwd)
    assert (system.cwd / name / NOTICES.name).read_bytes() == NOTICES.read_bytes()
    [program] = (system.cwd / name).glob("peerglass*")
    system.run(program, "sim", "scenario.toml", "--out", "archive")
    system.run("peerglass", "sim", "scenario.toml", "--out", "wheel")
    assert records(system.cwd / "archive") == records(system.cwd / "wheel")


def test_the_demo_leaves_a_replay(system: System) -> None:
    (system.cwd / "gift.bin").write_bytes(random.randbytes(1_000_000))
    system.run("peerglass", "demo", "gift.bin", "--peers", "30")
    assert "<html" in (system.cwd / "peerglass-demo/replay.html").read_text("utf-8")


def test_a_seed_gives_the_same_records_on_every_system(machines: Machines) -> None:
    results = {}
    RECORDS.mkdir()
    for name in NAMES:
        system = machines(name)
        system.run("peerglass", "sim", "scenario.toml", "--seed", "7", "--out", "run")
        results[name] = records(system.cwd / "run")
        results[name] |= json.loads(system.run("python", "seeded.py"))
        # The workflows compare these across machines.
        (RECORDS / f"{name}.json").write_text(json.dumps(results[name], sort_keys=True))
    assert results == dict.fromkeys(NAMES, results[NAMES[0]])


def test_a_course_module_finds_its_planted_bug(system: System) -> None:
    assert "VIOLATED" in system.run("python", "-m", "peerglass.course", "mutex", "--bug", code=4)
    assert "<html" in (system.cwd / "mutex-no-tie-break.html").read_text("utf-8")


def test_an_assignment_gets_full_marks_once_it_is_solved(system: System) -> None:
    assert "課題 [1]" in system.run("peerglass", "assignment", "new", "課題 [1]/ping")
    system.cwd /= "課題 [1]/ping"
    assert "10 of 10" not in system.run("peerglass", "assignment", "grade", code=1)
    shutil.copyfile(system.cwd / "hidden/reference.py", system.cwd / "solution.py")
    assert "10 of 10" in system.run("peerglass", "assignment", "grade")


@pytest.mark.parametrize("pair", PAIRS, ids="-to-".join)
def test_a_shared_folder_arrives(machines: Machines, pair: tuple[str, str]) -> None:
    sender, receiver = map(machines, pair)
    gift = sender.cwd / "gift"
    (gift / "week 1").mkdir(parents=True)
    (gift / "week 1/講義.txt").write_bytes(b"one\r\ntwo\n\x1a")
    (gift / "video.bin").write_bytes(random.randbytes(3_000_000))
    with sender.start("peerglass", "share", "gift", "--json") as share:
        receiver.run("peerglass", "get", wait_for(share, "ticket"), "-o", "copy")
    assert digests(receiver.cwd / "copy") == digests(gift)


def test_the_daemon_serves_a_file_until_it_is_stopped(system: System) -> None:
    (system.cwd / "gift.bin").write_bytes(content := random.randbytes(100_000))
    with system.start("peerglass", "share", "--keep", "gift.bin", "--json") as share:
        ticket = wait_for(share, "ticket")
        # The daemon must not keep this pipe open. Wine passes standard error to every process.
        share.stdout.read()
        assert share.wait() == 0
    try:
        assert json.loads(system.run("peerglass", "status", "--json"))["background"]
        system.run("peerglass", "get", ticket, "-o", "copy.bin", "--data-dir", "other")
        assert (system.cwd / "copy.bin").read_bytes() == content
    finally:
        system.run("peerglass", "stop")
    system.run("peerglass", "status", code=3)


def test_python_programs_exchange_a_message_and_a_file(system: System) -> None:
    assert system.run("python", "messaging.py").split() == ["hello", "gift"]


@pytest.mark.parametrize("pair", PAIRS, ids="-to-".join)
def test_a_chat_message_arrives(machines: Machines, pair: tuple[str, str]) -> None:
    alice, bob = map(machines, pair)
    with (
        alice.start("peerglass", "chat", "--name", "alice", "--json") as writer,
        bob.start("peerglass", "chat", "--name", "bob", "--json") as reader,
    ):
        while wait_for(writer, "who") != "bob":
            pass
        print("DM bob café?", file=writer.stdin, flush=True)
        assert wait_for(reader, "text") == "café?"
        for chat in (writer, reader):
            chat.communicate("QUIT\n")
            assert chat.returncode == 0


@pytest.mark.parametrize(("node", "code"), [("Echo", 0), ("Wrong", 1)])
def test_maelstrom_judges_a_python_node(system: System, node: str, code: int) -> None:
    flags = ["-w", "echo", "--node-count", "1", "--time-limit", "2", "--node-timeout", "120"]
    report = system.run(
        "peerglass", "maelstrom", "test", *flags, "--bin", f"echo.py:{node}", code=code
    )
    assert ("something else" in report) == (node == "Wrong")


@on_windows
def test_a_node_runs_in_the_active_environment_and_select_is_explained(system: System) -> None:
    (system.cwd / "node.py").write_text("import peerglass, select; select.select([0], [], [])")
    flags = ["-w", "echo", "--node-count", "1", "--node-timeout", "120", "--bin", "python"]
    report = system.run("peerglass", "maelstrom", "test", *flags, "--", "node.py", code=1)
    assert "works only on sockets" in report


@on_windows
def test_paths_are_read_as_users_of_windows_type_them(system: System) -> None:
    def error(*arguments: str) -> str:
        with system.start("peerglass", *arguments) as process:
            return process.communicate()[1]

    (system.cwd / "gift/sub").mkdir(parents=True)
    (system.cwd / "gift/sub/a.txt").write_text("new")
    (system.cwd / "old.txt").write_text("old")
    (system.cwd / "old.txt").chmod(0o444)
    assert "wildcards" in error("share", r"gift\*.jpg")
    assert "closing quote" in error("share", r'.\gift"')
    with system.start("peerglass", "share", "gift", "--json") as share:
        get = ["get", wait_for(share, "ticket"), r"sub\a.txt", "--data-dir", "other"]
        assert "attrib -r" in error(*get, "-o", "old.txt", "--overwrite")
        system.run("python", "at_home.py", *get, "-o", "~\\Videos\\")
    assert (system.cwd / "Videos/a.txt").read_text() == "new"


if store_tests.TARGET in NAMES:
    # The limit includes the build.
    @pytest.mark.timeout(1800)
    def test_the_store_follows_the_rules_of_windows(machines: Machines) -> None:
        system = machines(store_tests.TARGET)
        system.env = system.env | {"PROPTEST_CASES": "8"}
        # Its 1,200 long names take too long under Wine.
        skip = ["--skip", "a_sharded_directory_fills"] if system.emulator else []
        output = "".join(system.run(program, *skip) for program in store_tests.build())
        # These fail unless the system enforces the rules.
        assert "test windows::rules::" in output
