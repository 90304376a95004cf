"""Columnar tables, exported through the Arrow C stream interface."""

from __future__ import annotations

import html
import importlib
from typing import TYPE_CHECKING, Any, NoReturn

from peerglass import _native
from peerglass._native import PeerglassError

if TYPE_CHECKING:
    import pandas
    import polars
    import pyarrow

    from peerglass._rows import Rows

SHOWN = 10


class Table:
    """A columnar table that pandas, Polars, PyArrow and DuckDB read without copying.

    Only `to_pandas()`, `to_polars()` and `to_arrow()` need the corresponding library.
    `polars.DataFrame(table)` and `duckdb.sql("from table")` also work.
    """

    def __init__(self, native: _native.Table | Rows) -> None:
        self._native = native

    def __len__(self) -> int:
        return len(self._native)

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

    def __reduce__(self) -> NoReturn:
        raise TypeError("cannot pickle a Table: pass table.to_arrow() or .to_pandas()")

    def __repr__(self) -> str:
        return f"<Table: {len(self):,} rows of {', '.join(self.columns)}>"

    def _repr_html_(self) -> str:
        try:
            head = self.head(SHOWN).to_arrow().to_pylist()
        except PeerglassError:
            return f"<p>{html.escape(repr(self))}</p>"
        cells = "".join(
            "<tr>" + "".join(f"<td>{_cell(row[name])}</td>" for name in self.columns) + "</tr>"
            for row in head
        )
        names = "".join(f"<th>{html.escape(name)}</th>" for name in self.columns)
        return f"<table><tr>{names}</tr>{cells}</table><p>{len(self):,} rows</p>"


def _cell(value: object) -> str:
    text = "" if value is None else str(value)
    return html.escape(text if len(text) <= 60 else text[:59] + "…")


def _library(name: str) -> Any:
    try:
        return importlib.import_module(name)
    except ImportError as why:
        raise PeerglassError(f"{name} is not installed: pip install {name}") from why
