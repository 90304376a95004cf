"""A chapter's cells, natively. beds/platforms/test_chapters.py runs them in a browser."""

import json
import sys
import warnings
from typing import Any

import pytest
from peerglass.playground._worker import Worker

MUTEX = "from peerglass import course\nmutex = course.load('mutex')"


def run(worker: Worker, number: int, source: str) -> Any:
    above = [f"cell {it}" for it in range(1, number)]
    request = {"name": f"cell {number}", "source": source, "above": above, "shows": True}
    return json.loads(worker.cell(json.dumps(request)))


def test_a_cell_sees_only_what_the_cells_above_assign_now() -> None:
    worker = Worker()
    run(worker, 1, "x = 1\ndef read(): return x")
    assert run(worker, 3, "x = 3\nread()")["text"] == "3"
    assert [run(worker, 2, "x += 1\nread()")["text"] for _ in range(2)] == ["2", "2"]
    run(worker, 1, "# nothing")
    assert run(worker, 4, "read")["summary"].startswith("NameError")


@pytest.mark.parametrize(
    ("source", "cell", "line", "quoted"),
    [("fail()", 1, 2, "1 / 0"), ("pass\nif x", 2, 2, "if x"), ("raise SystemExit", 2, 1, "raise")],
)
def test_an_error_names_its_cell_and_line(source: str, cell: int, line: int, quoted: str) -> None:
    worker = Worker()
    run(worker, 1, "def fail():\n    1 / 0")
    reply = run(worker, 2, source)
    assert reply["place"] == {"file": f"cell {cell}", "line": line}
    assert quoted in reply["text"] and "_cells.py" not in reply["text"]


@pytest.mark.filterwarnings("always")
def test_a_warning_names_its_cell_and_line(monkeypatch: pytest.MonkeyPatch) -> None:
    def show(*details: Any) -> None:
        sys.stderr.write(warnings.formatwarning(*details[:4]))

    # pytest records warnings, where Python prints them.
    monkeypatch.setattr(warnings, "showwarning", show)
    reply = run(Worker(), 1, "import warnings\nwarnings.warn('odd')")
    assert reply["printed"].startswith("cell 1:2: UserWarning: odd")


@pytest.mark.parametrize(
    ("source", "parts"),
    [
        ("", set[str]()),
        ("course.Report", {"text"}),
        ("mutex", {"html"}),
        ("mutex.run()", {"text", "replay", "still"}),
        ("def own(): pass\ncourse.source(own)", {"code"}),
        ("await mutex.nodes()", {"printed"}),
        ("1 / 0\nnodes = await mutex.nodes()\nnodes", {"printed"}),
    ],
)
def test_the_last_value_is_displayed(source: str, parts: set[str]) -> None:
    worker = Worker()
    run(worker, 1, MUTEX)
    reply = run(worker, 2, source)
    assert reply.pop("verdict") == "done"
    assert {key for key, value in reply.items() if value} == {"summary", *parts}
