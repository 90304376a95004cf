"""What was written against release 5675c0d, and what it stored (`released/5675c0d/README.md`)."""

from __future__ import annotations

import asyncio
import importlib
import inspect
import json
import re
import runpy
import shutil
import subprocess
import sys
import tarfile
from pathlib import Path
from typing import Any

import peerglass as pg
import pytest
from prerequisites import require

SAMPLES = Path(__file__).resolve().parents[2] / "released/5675c0d"
API = [
    line.split("\t")
    for line in (SAMPLES / "python-api.txt").read_text().splitlines()
    if ":" in line and not line.startswith("#")
]


def unpack(name: str, folder: Path) -> Path:
    with tarfile.open(SAMPLES / f"{name}.tar.gz") as archive:
        archive.extractall(folder, filter="tar")
    return folder / name


def run_offline(command: list[Any], folder: Path) -> None:
    """Runs a command in a network namespace that has only loopback."""
    offline = ["unshare", "--map-root-user", "--net", "sh", "-c", 'ip link set lo up && "$@"', "-"]
    works = shutil.which("unshare") and subprocess.run([*offline, "true"]).returncode == 0
    require(works, "network namespaces")
    subprocess.run([*offline, *command], cwd=folder, check=True)


def find(name: str) -> Any:
    module, path = name.split(":")
    found: Any = importlib.import_module(module)
    for part in path.split("."):
        found = getattr(found, part)
    return found


def test_every_public_name_takes_its_arguments_as_it_did() -> None:
    assert len(API) > 180
    for kind, name, *signatures in API:
        if kind == "field":
            owner, field = name.rsplit(".", 1)
            classes = find(owner).__mro__
            names = [{*vars(one), *inspect.get_annotations(one)} for one in classes]
            assert field in set().union(*names), name
            continue
        found = find(name)
        assert inspect.iscoroutinefunction(found) == (kind == "async"), name
        if signatures:
            assert_accepts(found, signatures[0], name)


def assert_accepts(function: Any, released: str, name: str) -> None:
    """Every call that fitted the `released` signature still fits and means the same."""
    old = inspect.signature(eval(f"lambda {released[1:-1]}: None")).parameters.values()
    new = inspect.signature(function)
    positions = list(new.parameters)
    for position, parameter in enumerate(old):
        now = new.parameters.get(parameter.name)
        assert now is not None, f"{name} lost `{parameter.name}`"
        assert now.kind in (parameter.kind, now.POSITIONAL_OR_KEYWORD), name
        if parameter.kind < parameter.KEYWORD_ONLY:
            assert positions[position] == parameter.name, name
        if parameter.default not in (parameter.empty, ...):
            assert now.default == parameter.default, f"{name}: the default of `{parameter.name}`"
    required = [one for one in old if one.default is one.empty]
    new.bind(
        *(None for one in required if one.kind <= one.POSITIONAL_OR_KEYWORD),
        **{one.name: None for one in required if one.kind == one.KEYWORD_ONLY},
    )


def test_the_assignment_commands_have_their_flags() -> None:
    sections = (SAMPLES / "cli.txt").read_text().split("\n======== peerglass ")
    sections = [section for section in sections if section.startswith("assignment")]
    assert len(sections) == 6
    for section in sections:
        command, released = section.split("\n", 1)
        ask = [sys.executable, "-m", "peerglass", *command.split()]
        now = subprocess.run(ask, capture_output=True, text=True, check=True).stdout
        assert all(flag in now for flag in re.findall(r"(?<=\s)--?[a-z]+", released)), command


@pytest.mark.parametrize("program", sorted(file.name for file in SAMPLES.glob("programs/*.py")))
def test_programs_run_unchanged(program: str, tmp_path: Path) -> None:
    run_offline([sys.executable, SAMPLES / "programs" / program], tmp_path)


def test_stored_runs_have_all_their_records() -> None:
    runs = [folder for folder in (SAMPLES / "runs").iterdir() if folder.is_dir()]
    assert len(runs) == 17
    for run in runs:
        lines = run.with_suffix(".jsonl").read_text().splitlines()
        assert len(pg.open(run).records) == sum('"seq"' in line for line in lines), run.name


def test_a_stored_experiment_reports(tmp_path: Path) -> None:
    shutil.copy(SAMPLES / "experiments/python/runs.jsonl", tmp_path)
    experiment = pg.Experiment.from_file(SAMPLES / "experiments/alpha.toml")
    with pytest.warns(UserWarning, match="stored runs of version 0.1.0"):
        found = experiment.run(folder=tmp_path, progress=False)
    cells = json.loads((SAMPLES / "experiments/whole.json").read_text())["cells"]
    means = [mean["mean"] for cell in cells for mean in cell["means"]]
    assert list(found.means.to_pandas()["mean"]) == pytest.approx(means)


def test_a_stored_node_has_its_identity_and_state(tmp_path: Path) -> None:
    folder = unpack("ledger", tmp_path)
    ledger = runpy.run_path(str(SAMPLES / "python/ledger.py"))["Ledger"]
    expected = json.loads((SAMPLES / "python/ledger.json").read_text())
    before = len(pg.open(folder / "run").records)

    async def ask() -> tuple[str, pg.Event]:
        async with pg.Node(ledger, folder=folder / "data", record=folder / "run") as node:
            await node.ask("tell")
            return str(node.address), await anext(node.events())

    address, event = asyncio.run(ask())
    assert expected["identity"] in address
    assert (event.entries, event.whole, event.back) == (expected["entries"], True, True)
    assert len(pg.open(folder / "run").records) > before


@pytest.mark.parametrize("year", [2026, 2036])
def test_stored_messages_arrive(year: int, tmp_path: Path) -> None:
    require(shutil.which("faketime"), "faketime")
    clock = ["env", "TZ=UTC", "NO_FAKE_STAT=1", "faketime", "-m", "--exclude-monotonic"]
    script = Path(__file__).with_name("released_mail.py")
    command = [*clock, f"{year}-12-26 06:00:00", sys.executable, script, SAMPLES / "words.txt"]
    run_offline(command, unpack("mail", tmp_path))


@pytest.mark.parametrize(
    ("task", "solution"),
    [(task, "hidden/reference.py") for task in ("ping", "broadcast", "lookup", "own")]
    + [("ping", "solution.py")],
)
def test_stored_assignments_grade_as_they_did(task: str, solution: str, tmp_path: Path) -> None:
    folder = shutil.copytree(SAMPLES / "assignments" / task, tmp_path / task)
    grade = ["-m", "peerglass", "assignment", "grade", solution, "--format", "json-report"]
    subprocess.run([sys.executable, *grade, "-o", "report.json"], cwd=folder)
    tests = json.loads((folder / "report.json").read_text())["tests"]
    released = json.loads((SAMPLES / f"assignments/{task}.json").read_text())["tests"]
    assert [test["nodeid"] for test in tests] == [test["nodeid"] for test in released]
    assert all(test["outcome"] == "passed" for test in tests) == (solution != "solution.py")


def test_told_gives_the_class_with_its_commands_survivors_and_laws() -> None:
    class Keeps(pg.Protocol):
        survives = ("log",)

        def start(self, cx: pg.Context) -> None:
            self.log = 0

    def law(world: pg.World) -> None:
        assert world.peers

    lab = pg.Scenario(Keeps, peers=1, asks=[pg.ask(0, "go")], laws=[law])
    assert lab.told() == (lab.to_toml(), Path("scenario.toml"), (Keeps, ["go"], ["log"], [law]))
    assert pg.Scenario(peers=2).told()[2] is None
