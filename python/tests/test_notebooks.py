"""The notebooks' pictures show what their text claims.

nbmake runs all six in a kernel. Those with experiments assert their claims themselves, so
that they run only once.
"""

from __future__ import annotations

import json
import re
import sys
from itertools import pairwise
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest
from displayed import drawn, words

NOTEBOOKS = Path(__file__).parents[2] / "notebooks"


@pytest.fixture
def notebook(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Any:
    """Runs the cells of the notebook with the given number, except those that open sockets."""
    (file,) = NOTEBOOKS.glob(f"{request.param}-*.ipynb")
    module = ModuleType("notebook")
    monkeypatch.setitem(sys.modules, "notebook", module)
    for cell in json.loads(file.read_bytes())["cells"]:
        source = "".join(cell["source"])
        if cell["cell_type"] == "code" and "pg.Node" not in source:
            exec(compile(source, file, "exec", dont_inherit=True), vars(module))
    return module


def test_notebooks_are_stored_without_outputs() -> None:
    books = [json.loads(file.read_bytes()) for file in NOTEBOOKS.glob("*.ipynb")]
    assert len(books) == 6
    assert not any(cell.get("outputs") for book in books for cell in book["cells"])


@pytest.mark.parametrize("notebook", [1], indirect=True)
def test_the_lookup_converges_on_its_marked_target(notebook: Any) -> None:
    (operation,) = notebook.lookup.operations.to_arrow().to_pylist()
    assert operation["call"].startswith("find node")
    distances = list(notebook.closer["distance"])
    assert len(distances) >= 4 and all(a > b for a, b in pairwise(distances))
    assert {"◆ key", "hop 3"} <= set(words(drawn(notebook.lookup)))

    begin, *_, done = notebook.run.operation(notebook.name).steps
    target = int(begin["fields"]["target"]["key"], 16)
    nodes = notebook.run.topology().nodes
    closest = min(nodes, key=lambda node: int(node["key"], 16) ^ target)
    assert closest["id"] == f"p{done['fields']['shortlist']['peers'][0]}"
    assert operation["target"] == pytest.approx(target / 2**256, abs=1e-4)


@pytest.mark.parametrize("notebook", [3], indirect=True)
def test_the_leader_changes_and_the_logs_diverge_and_converge(notebook: Any) -> None:
    old, new = notebook.split.state(notebook.old), notebook.split.state(notebook.new)
    assert notebook.new not in notebook.minority
    assert old["role"] == new["role"] == "leader" and int(old["term"]) < int(new["term"])
    assert old["log"]["labels"] == [old["term"]] * 5
    assert old["log"]["solid"] == [True] * 3 + [False] * 2
    assert new["log"]["labels"] == [old["term"]] * 3 + [new["term"]] * 3
    assert all(new["log"]["solid"])
    assert words(drawn(notebook.split)).count("leader") >= 2

    healed = [notebook.healed.state(peer) for peer in range(5)]
    assert [state["log"] for state in healed] == [new["log"]] * 5
    assert [peer for peer in range(5) if healed[peer]["role"] == "leader"] == [notebook.new]


@pytest.mark.parametrize("notebook", [4], indirect=True)
def test_the_lossy_run_loses_pings_and_pongs_and_still_ends(notebook: Any) -> None:
    shown = "\n".join(words(drawn(notebook.run.sequence())))
    lost = re.findall(r"(Ping|Pong) .*lost", shown)
    assert set(lost) == {"Ping", "Pong"} and len(lost) == notebook.run.count("kind == dropped")
    assert shown.count("got no response within 1 s") == len(lost)
    assert [call.result for call in notebook.run.history] == ["pong"]
    assert [message.type for message in notebook.sim.in_flight] == ["Pong"]


@pytest.mark.parametrize("notebook", [5], indirect=True)
def test_the_counterexample_shows_the_duplicate_pong(notebook: Any) -> None:
    assert "p0 receives Pong from p1 again (duplicate)" in words(drawn(notebook.found))
    assert "told_once" in " ".join(words(drawn(notebook.counterexample)))
    assert not notebook.verdict
