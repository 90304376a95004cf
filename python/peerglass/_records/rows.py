"""The rows of a JSON table, as the source of a `Table`."""

from __future__ import annotations

import copy
import importlib
import json
from collections.abc import Iterator, Sequence
from typing import Any

from peerglass._native import PeerglassError

# Types are declared, because an empty or all-null column has none to infer. The rest is text.
_NAMES: dict[Any, str] = {
    int: "id record end_record peer from to bytes cause hop size uploaded hops requests",
    float: "start end x y key rate target distance seconds",
    bool: "duplicate impossible correct measured planned",
    list[int]: "peers shortlist",
    list[list[int]]: "sides",
}
_TYPES = {name: kind for kind, names in _NAMES.items() for name in names.split()}


class Rows:
    """Rows that PyArrow or Polars, whichever is installed, converts to Arrow on demand."""

    def __init__(self, columns: Sequence[str], rows: list[list[Any]]) -> None:
        self.columns = list(columns)
        self._rows = rows

    def __len__(self) -> int:
        return len(self._rows)

    def head(self, rows: int) -> Rows:
        """Returns the first `rows` rows."""
        return Rows(self.columns, self._rows[:rows])

    def dicts(self) -> list[dict[str, Any]]:
        """Returns each row as a dict."""
        return [dict(zip(self.columns, row, strict=True)) for row in self._rows]

    def tuples(self) -> Iterator[tuple[Any, ...]]:
        """Yields the rows with the values that they have in Arrow."""
        are_typed = [name in _TYPES for name in self.columns]
        for row in self._rows:
            pairs = zip(row, are_typed, strict=True)
            yield tuple(copy.deepcopy(it) if is_typed else _text(it) for it, is_typed in pairs)

    def __arrow_c_stream__(self, requested_schema: object | None = None) -> object:
        for name, convert in (("pyarrow", self._with_pyarrow), ("polars", self._with_polars)):
            try:
                library = importlib.import_module(name)
            except ImportError:
                continue
            return convert(library).__arrow_c_stream__(requested_schema)
        raise PeerglassError("pyarrow is not installed: pip install pyarrow")

    def _with_pyarrow(self, pyarrow: Any) -> Any:
        integers = pyarrow.list_(pyarrow.int64())
        types: dict[Any, Any] = {
            int: pyarrow.int64(),
            float: pyarrow.float64(),
            bool: pyarrow.bool_(),
            str: pyarrow.string(),
            list[int]: integers,
            list[list[int]]: pyarrow.list_(integers),
        }
        schema = pyarrow.schema([(name, types[_TYPES.get(name, str)]) for name in self.columns])
        return pyarrow.table(self._by_column(), schema=schema)

    def _with_polars(self, polars: Any) -> Any:
        schema = {name: _TYPES.get(name, str) for name in self.columns}
        return polars.DataFrame(self._by_column(), schema=schema)

    def _by_column(self) -> dict[str, list[Any]]:
        return {
            name: [row[index] if name in _TYPES else _text(row[index]) for row in self._rows]
            for index, name in enumerate(self.columns)
        }


def _text(value: object) -> str | None:
    return value if value is None or isinstance(value, str) else json.dumps(value)
