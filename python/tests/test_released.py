"""What was written against each release, and what it stored (`released/*/README.md`)."""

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
from programs import python, run_offline

SECOND, THIRD = RELEASES = [
    Path(__file__).resolve().parents[2] / "released" / commit for commit in ("5675c0d", "4be2d850")
]
each_release = pytest.mark.parametrize("samples", RELEASES, ids=lambda samples: samples.name)


def each_sample(pattern: str) -> pytest.MarkDecorator:
    found = sorted(path for samples in RELEASES for path in samples.glob(pattern))
    return pytest.mark.parametrize("sample", found, ids=lambda path: "/".join(path.parts[-3:]))


def unpack(samples: Path, name: str, folder: Path) -> Path:
    with tarfile.open(samples / f"{name}.tar.gz") as archive:
        # Python has extraction filters since 3.11.4, and Debian 12 has 3.11.2.
        archive.extraction_filter = getattr(tarfile, "tar_filter", None)
        archive.extractall(folder)
    return folder / name


def find(name: str) -> Any:
    module, path = name.split(":")
    found: Any = importlib.import_module(module)
    for part in path.split("."):
        found = getattr(found, part)
    return found


@each_release
def test_every_public_name_takes_its_arguments_as_it_did(samples: Path) -> None:
    lines = (samples / "python-api.txt").read_text().splitlines()
    api = [line.split("\t") for line in lines if ":" in line and not line.startswith("#")]
    assert len(api) > 180
    for kind, name, *signatures in api:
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


@pytest.mark.untraced
def test_the_commands_in_python_have_their_flags_and_defaults() -> None:
    text = (THIRD / "cli.txt").read_text().replace("= peerglass ", "= python -m peerglass ")
    sections = text.split("\n======== python -m ")
    sections = [one for one in sections if re.match(r"peerglass( assignment \w|\.course)", one)]
    assert len(sections) == 7
    for section in sections:
        command, released = section.split("\n", 1)
        now = python("-m", *command.split()).stdout
        assert all(flag in now for flag in re.findall(r"(?<=\s)--?[a-z]+", released)), command
        assert all(default in now for default in re.findall(r"default: .*", released)), command


@each_sample("programs/*.py")
def test_programs_run_unchanged(sample: Path, tmp_path: Path) -> None:
    run_offline([sys.executable, sample], tmp_path)


def test_stored_runs_have_all_their_records() -> None:
    runs = [run for samples in RELEASES for run in (samples / "runs").iterdir() if run.is_dir()]
    assert len(runs) == 17 + 9
    for run in runs:
        lines = run.with_suffix(".jsonl").read_text().splitlines()
        assert len(pg.open(run).records) == sum('"seq"' in line for line in lines), run.name


def test_a_stored_experiment_reports(tmp_path: Path) -> None:
    shutil.copy(SECOND / "experiments/python/runs.jsonl", tmp_path)
    experiment = pg.Experiment.from_file(SECOND / "experiments/alpha.toml")
    with pytest.warns(UserWarning, match="stored runs of version 0.1.0"):
        found = experiment.run(folder=tmp_path, progress=False)
    cells = json.loads((SECOND / "experiments/whole.json").read_text())["cells"]
    means = [mean["mean"] for cell in cells for mean in cell["means"]]
    assert list(found.means.to_pandas()["mean"]) == pytest.approx(means)


def test_a_stored_node_has_its_identity_and_state(tmp_path: Path) -> None:
    folder = unpack(SECOND, "ledger", tmp_path)
    ledger = runpy.run_path(str(SECOND / "python/ledger.py"))["Ledger"]
    expected = json.loads((SECOND / "python/ledger.json").read_text())
    before = len(pg.open(folder / "run").records)

    async def ask() -> tuple[str, pg.Event]:
        async with pg.Node(ledger, folder=folder / "data", record=folder / "run") as node:
            await node.ask("tell")
            return str(node.address), await anext(node.events())

    address, event = asyncio.run(ask())
    assert expected["identity"] in address
    assert (event.entries, event.whole, event.back) == (expected["entries"], True, True)
    assert len(pg.open(folder / "run").records) > before


def test_a_stored_node_keeps_the_types_of_its_state(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    folder = unpack(THIRD, "mail", tmp_path) / "keeper"
    monkeypatch.syspath_prepend(THIRD / "python")
    keeper = importlib.import_module("register").Keeper

    async def ask() -> pg.Event:
        async with pg.Node(keeper, folder=folder) as node:
            await node.ask("tell")
            return await anext(node.events())

    assert asyncio.run(ask()).whole


@pytest.mark.parametrize(
    ("samples", "case", "day"),
    [
        (SECOND, "messages", "2026-12-26"),
        (SECOND, "messages", "2036-12-26"),
        *((THIRD, case, "2026-12-27") for case in ("shop", "bundles", "private_transports")),
    ],
    ids=lambda value: getattr(value, "name", value),
)
def test_stored_messages_arrive(samples: Path, case: str, day: str, tmp_path: Path) -> None:
    require(shutil.which("faketime"), "faketime")
    clock = ["env", "TZ=UTC", "NO_FAKE_STAT=1", "faketime", "-m", "--exclude-monotonic"]
    script = [sys.executable, Path(__file__).with_name("released_mail.py"), case]
    command = [*clock, f"{day} 06:00:00", *script, samples / "words.txt"]
    run_offline(command, unpack(samples, "mail", tmp_path))


def graded(task: Path, solution: str, scratch: Path) -> list[dict[str, Any]]:
    folder = shutil.copytree(task, scratch / task.name)
    grade = ["-m", "peerglass", "assignment", "grade", solution, "--format", "json-report"]
    subprocess.run([sys.executable, *grade, "-o", "report.json"], cwd=folder)
    tests = json.loads((folder / "report.json").read_text())["tests"]
    if (report := task.with_suffix(".json")).exists():
        released = json.loads(report.read_text())["tests"]
        assert [test["nodeid"] for test in tests] == [test["nodeid"] for test in released]
    return tests


@each_sample("assignments/*/")
@pytest.mark.untraced
def test_stored_assignments_pass_their_references(sample: Path, tmp_path: Path) -> None:
    assert {test["outcome"] for test in graded(sample, "hidden/reference.py", tmp_path)} == {
        "passed"
    }


@pytest.mark.untraced
def test_a_stored_assignment_fails_its_starter(tmp_path: Path) -> None:
    tests = graded(SECOND / "assignments/ping", "solution.py", tmp_path)
    assert any(test["outcome"] != "passed" for test in tests)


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
