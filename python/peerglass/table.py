"""Columnar tables, exported through the Arrow C stream interface."""

from __future__ import annotations

import html
import importlib
import itertools
import json
import math
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Any, NoReturn, overload

from peerglass import _native
from peerglass._drawing import saving
from peerglass._native import PeerglassError
from peerglass._records.rows import Rows

if TYPE_CHECKING:
    import pandas
    import polars
    import pyarrow

SHOWN = 10
PAGE = 1024
"""The most rows that are converted before the first of them is returned."""


class Table:
    """A columnar table that pandas, Polars, PyArrow and DuckDB read without copying.

    Iterating gives each row as a dict. Only `to_pandas()`, `to_polars()` and `to_arrow()` need a
    library. `polars.DataFrame(table)` and `duckdb.sql("from table")` also work.
    """

    def __init__(self, native: _native.Table | Rows) -> None:
        self._native = native

    def __len__(self) -> int:
        return len(self._native)

    def __iter__(self) -> Iterator[dict[str, Any]]:
        columns = self.columns
        return (dict(zip(columns, row, strict=True)) for row in self._tuples())

    if not TYPE_CHECKING:

        def __getitem__(self, key: object) -> NoReturn:
            raise TypeError(
                "a Table has no subscripts: use list(table.head(n)) for rows, and "
                "[row[name] for row in table] or table.to_pandas() for columns"
            )

    def _tuples(self) -> Iterator[tuple[Any, ...]]:
        if isinstance(self._native, Rows):
            return self._native.tuples()
        native = self._native
        pages = (native.tuples(start, PAGE) for start in range(0, len(self), PAGE))
        return itertools.chain.from_iterable(pages)

    @property
    def columns(self) -> list[str]:
        """The names of the columns."""
        return self._native.columns

    def head(self, rows: int = 5) -> Table:
        """Returns the first `rows` rows."""
        return Table(self._native.head(max(rows, 0)))

    def __arrow_c_stream__(self, requested_schema: object | None = None) -> object:
        return self._native.__arrow_c_stream__(requested_schema)

    def to_arrow(self) -> pyarrow.Table:
        """Converts to a PyArrow table."""
        return _library("pyarrow").table(self._native)

    def to_pandas(self, *, copy: bool = True) -> pandas.DataFrame:
        """Converts to a pandas dataframe: with NumPy dtypes, or Arrow-backed if not `copy`."""
        arrow_dtype = _library("pandas").ArrowDtype
        types = None if copy else arrow_dtype
        frame: pandas.DataFrame = self.to_arrow().to_pandas(types_mapper=types)
        return frame

    def to_polars(self) -> polars.DataFrame:
        """Converts to a Polars dataframe."""
        frame: polars.DataFrame = _library("polars").DataFrame(self._native)
        return frame

    @overload
    def to_csv(self, file: None = None) -> str: ...
    @overload
    def to_csv(self, file: str | Path) -> Path: ...
    def to_csv(self, file: str | Path | None = None) -> str | Path:
        """Returns the table as CSV with a header, or writes that to `file` and returns the path.

        A missing value is empty, bytes are hexadecimal, and a list is JSON. A text that a
        spreadsheet would run as a formula gets a leading apostrophe.
        """
        rows = ([*map(_plain, row)] for row in self._tuples())
        text = _native.to_csv(itertools.chain([self.columns], rows))
        return text if file is None else saving.write(file, text)

    @overload
    def to_json(self, file: None = None) -> str: ...
    @overload
    def to_json(self, file: str | Path) -> Path: ...
    def to_json(self, file: str | Path | None = None) -> str | Path:
        """Returns the rows as a JSON array, or writes that to `file` and returns the path.

        Bytes are hexadecimal, and a number that is not finite is `null`.
        """
        rows = (json.dumps({name: _plain(it) for name, it in row.items()}) for row in self)
        text = "[" + ",\n".join(rows) + "]\n"
        return text if file is None else saving.write(file, text)

    def __reduce__(self) -> NoReturn:
        raise TypeError("cannot pickle a Table: pass table.to_arrow() or .to_pandas()")

    def __repr__(self) -> str:
        return f"<Table: {len(self):,} rows of {', '.join(self.columns)}>"

    def _repr_html_(self) -> str:
        cells = "".join(
            "<tr>" + "".join(f"<td>{_cell(row[name])}</td>" for name in self.columns) + "</tr>"
            for row in self.head(SHOWN)
        )
        names = "".join(f"<th>{html.escape(name)}</th>" for name in self.columns)
        return f"<table><tr>{names}</tr>{cells}</table><p>{len(self):,} rows</p>"


def _plain(value: object) -> object:
    if isinstance(value, bytes):
        return value.hex()
    return None if isinstance(value, float) and not math.isfinite(value) else value


def _cell(value: object) -> str:
    text = "" if value is None else str(value)
    return html.escape(text if len(text) <= 60 else text[:59] + "…")


def _library(name: str) -> Any:
    try:
        return importlib.import_module(name)
    except ImportError as why:
        raise PeerglassError(f"{name} is not installed: pip install {name}") from why
