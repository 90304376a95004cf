"""Every kind of CSV output quotes and guards its cells alike. Python's `csv` is the reader."""

from __future__ import annotations

import csv
import io
import itertools
import re
from collections.abc import Callable
from pathlib import Path

import peerglass as pg
import pytest
from peerglass._records.rows import Rows
from peerglass.assignment import _gradebook
from sizes import long_after

STARTS = ["", " ", "\t", "\r", "\n", "\xa0", "'", '"']
BODIES = ["=1+1", "+10% loss", "-1", "@SUM(A1)", "a=b", "é"]
ENDS = ["", ",=2", '",=3,"', "\r\n=4"]
TEXTS = ["".join(parts) for parts in itertools.product(STARTS, BODIES, ENDS)]


def guarded(text: str) -> str:
    return f"'{text}" if re.match(r"['\t\r]|\s*[-=+@]", text) else text


def read(table: str | Path) -> list[dict[str, str]]:
    text = table if isinstance(table, str) else table.read_bytes().decode()
    names, *rows = csv.reader(io.StringIO(text, newline=""), strict=True)
    return [dict(zip(names, row, strict=True)) for row in rows]


class Emits(pg.Protocol):
    def start(self, cx: pg.Context) -> None:
        for text in TEXTS:
            cx.emit(text)


@pytest.mark.parametrize(
    "write",
    [
        lambda run, file: run.export("csv", file, "kind == event"),
        lambda run, file: run.filter("kind == event").to_csv(file),
    ],
    ids=["export", "table"],
)
def test_records(write: Callable[[pg.Run, Path], Path], tmp_path: Path) -> None:
    rows = read(write(pg.Scenario(Emits, peers=1).simulate(), tmp_path / "records.csv"))
    assert [row["name"] for row in rows] == [*map(guarded, TEXTS)]


# An experiment compares every pair of variants, so each has only a part of the texts.
@pytest.mark.parametrize("part", long_after(2, range(13)))
def test_the_runs_of_an_experiment(part: int, tmp_path: Path) -> None:
    variants = dict.fromkeys(TEXTS[part::13], pg.Scenario(pg.Protocol, peers=1))
    found = pg.Experiment(variants, measures={"=debt": lambda run: -1.5}, runs=2).run()
    found.save(tmp_path)
    for rows in (read(tmp_path / "runs.csv"), read(found.runs.to_csv())):
        assert {row["variant"] for row in rows} == {*map(guarded, variants)}
        assert {row["'=debt"] for row in rows} == {"-1.5"}


def test_the_table_of_a_replay() -> None:
    table = pg.Table(Rows(["x", "peer", *TEXTS], [[-0.5, -1, *TEXTS]]))
    texts = {guarded(text): guarded(text) for text in TEXTS}
    assert read(table.to_csv()) == [{"x": "-0.5", "peer": "-1"} | texts]


def test_a_gradebook() -> None:
    rows: list[_gradebook.Row] = [
        {"student": text, "score": -1.0, "max_score": 0.1 + 0.2, "note": text} for text in TEXTS
    ]
    rows[0]["=test"] = 2 / 3
    expected = [
        {"student": it, "score": "-1", "max_score": "0.3", "note": it, "'=test": ""}
        for it in map(guarded, TEXTS)
    ]
    expected[0]["'=test"] = "0.666667"
    assert read(_gradebook.to_csv(rows)) == expected


@pytest.mark.parametrize("columns", [["label"], ["label", "rate", "duplicate", "peers"]])
def test_a_harmless_table_is_written_as_the_csv_module_writes_it(columns: list[str]) -> None:
    rows = [["a b", 1e-07, True, [1, 2]], [None] * 4, ["", 2.0, False, []], ['"\n', 1e22, True, []]]
    rows = [row[: len(columns)] for row in rows]
    expected = io.StringIO()
    csv.writer(expected).writerows([columns, *rows])
    assert pg.Table(Rows(columns, rows)).to_csv() == expected.getvalue()
