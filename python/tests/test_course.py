"""What every module of the course promises."""

from __future__ import annotations

import ast
import asyncio
import json
import warnings
from collections.abc import Callable
from pathlib import Path

import peerglass as pg
import pytest
from peerglass import course
from peerglass._scenario.resolved import Resolved
from peerglass.course.__main__ import main
from sizes import long_unless

PACKAGE = Path(course.__file__).parent
MODULES = course.modules()
each_module = pytest.mark.parametrize("module", MODULES, ids=lambda module: module.name)
QUICK_DEMOS = {
    "epidemics": "pull",
    "failure-detectors": "phi-accrual",
    "incentives": "small-swarm",
    "sybil": "eclipse",
}
"""The default tier runs one demonstration of each module: this one, or else the first."""
QUICK_BUGS = {
    "amnesia",
    "no-tie-break",
    "old-term-commit",
    "own-value",
    "plain-retries",
    "read-at-head",
}
"""In the default tier, test_course_check.py also finds one bug of each module."""


def each(part: str, is_default: Callable[[course.Module, str], bool]) -> pytest.MarkDecorator:
    cases = [(module, it.name) for module in MODULES for it in getattr(module, part)]
    ids = [f"{module.name}-{name}" for module, name in cases]
    return pytest.mark.parametrize(("module", "name"), long_unless(is_default, cases), ids=ids)


def tables(report: course.Report, folder: Path) -> dict[str, list[dict[str, object]]]:
    document = json.loads(report.replay().save(folder / "replay.json").read_bytes())
    return {
        name: [dict(zip(table["columns"], row, strict=True)) for row in table["rows"]]
        for name, table in document["tables"].items()
    }


@pytest.mark.parametrize("file", sorted(PACKAGE.glob("[a-z]*.py")), ids=lambda file: file.stem)
def test_a_protocol_is_one_documented_file_of_under_150_lines(file: Path) -> None:
    text = file.read_text(encoding="utf-8")
    assert len(text.splitlines()) < 150
    assert ast.get_docstring(ast.parse(text))
    assert "fmt:" not in text and "noqa" not in text


@each_module
def test_a_module_has_its_parts_and_its_lesson_ends_with_a_question(module: course.Module) -> None:
    assert course.load(module.number) is course.load(module.name) is module
    assert module.lesson.strip().endswith("?")
    assert len(module.lesson.split()) <= 250
    assert module.title and module.paper and module.demos and module.bugs
    assert module.demos[0].figures
    names = [it.name for it in (*module.demos, *module.bugs)]
    assert len(names) == len(set(names))


@each("demos", lambda module, name: name == QUICK_DEMOS.get(module.name, module.demos[0].name))
def test_a_demonstration_holds_its_invariants_and_meets_its_figures(
    module: course.Module, name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It runs as an empty subclass, which every simulation behind a figure must use too."""
    original, simulated = module.scenario(name), list[type | None]()
    changes = {"protocol": type("Mine", (original.protocol,), {})} if original.protocol else {}
    for_engine = Resolved.for_engine

    def spy(scenario: Resolved, seed: int | None = None) -> object:
        simulated.append(scenario.protocol)
        return for_engine(scenario, seed)

    monkeypatch.setattr(Resolved, "for_engine", spy)
    with warnings.catch_warnings():
        warnings.filterwarnings("error", "cannot measure")
        report = module.run(name, **changes)
    assert original.protocol is None or original.protocol not in simulated
    assert report.verdict == "held", report
    assert report.invariants and all(report.invariants.values()), "an invariant has no docstring"
    assert all(figure.agrees for figure in report.figures), report
    for figure in report.figures:
        assert figure.kind != "published" or is_sourced(figure), figure
    replay = tables(report, tmp_path)
    assert replay["states"] and replay["messages"]


def is_sourced(figure: course.Figure) -> bool:
    """The manual lists the paper, and says that the figure was checked against it."""
    manual = (Path(__file__).parents[2] / "docs/reference/course.md").read_text(encoding="utf-8")
    return f"| {figure.source} | yes" in manual


@each("bugs", lambda _, name: name in QUICK_BUGS)
def test_a_bug_is_found_and_the_same_search_passes_without_it(
    module: course.Module, name: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main([module.name, "--bug", name, "--out", str(tmp_path)]) == 4
    assert "VIOLATED" in capsys.readouterr().out
    assert (tmp_path / f"{module.name}-{name}.html").stat().st_size
    fixed = module.run_bug(name, fixed=True)
    assert fixed.verdict == "held", fixed


@each_module
def test_a_python_protocol_starts_on_sockets_and_takes_its_first_ask(module: course.Module) -> None:
    async def start(asks: tuple[pg.Ask, ...]) -> None:
        async with module.nodes() as nodes:
            for ask in asks:
                assert await nodes[ask.peer].ask(ask.command) == 1
        for node in nodes:
            # The exception of a handler would be raised here.
            async for _ in node.events():
                pass

    scenario = module.scenario()
    if scenario.protocol is None:
        with pytest.raises(pg.PeerglassError, match="built-in protocol"):
            asyncio.run(start(()))
    elif scenario["peers"] <= 7:
        asyncio.run(start(scenario.asks[:1]))
