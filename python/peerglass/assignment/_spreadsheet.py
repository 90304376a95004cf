"""Reads a CSV file as a learning platform exports it, or as a spreadsheet saves it again."""

from __future__ import annotations

import csv
import io
import re
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from peerglass import _native
from peerglass._native import PeerglassError


class Sheet(NamedTuple):
    """A header, and the rows below it by their line in the file. No row is shorter."""

    file: Path
    header: list[str]
    rows: dict[int, list[str]]

    def column(self, *names: str) -> int | None:
        """Returns the position of the first of these columns that exists, in any case."""
        header = [name.casefold() for name in self.header]
        return next((header.index(it.casefold()) for it in names if it.casefold() in header), None)

    def error(self, line: int, problem: str) -> PeerglassError:
        """Returns the error for a row that the platform cannot have written."""
        return PeerglassError(f"{self.file}, line {line}: {problem}; download the roster again")

    def require_width(self) -> None:
        """Raises an error if a row's cells have moved to the right."""
        for line, row in self.rows.items():
            if any(cell.strip() for cell in row[len(self.header) :]):
                raise self.error(line, "the row has more cells than the header")


def text(file: Path) -> tuple[str, bool]:
    """Returns the content, and whether its encoding is certain."""
    try:
        data = file.read_bytes()
    except OSError as why:
        raise PeerglassError(f"cannot read the roster {file}: {why.strerror}") from why
    if data.startswith((b"PK\x03\x04", b"\xd0\xcf\x11\xe0")):
        raise PeerglassError(f"the roster {file} is a workbook or a zip: save it as CSV UTF-8")
    if (decoded := _native.decode(data)) is not None:
        return decoded, True
    # Excel's plain "CSV" has the code page of Windows.
    return data.decode("cp1252", errors="replace"), False


def readings(file: Path, content: str) -> Iterator[Sheet]:
    """Yields the table for each separator that gives it a header, which may follow a title."""
    # Moodle's worksheet has the whole text of an online submission in one cell.
    csv.field_size_limit(max(len(content), csv.field_size_limit()))
    for separator in ",;\t":
        reader = csv.reader(io.StringIO(content, newline=""), delimiter=separator)
        rows = dict((reader.line_num, row) for row in reader if any(map(str.strip, row)))
        for first, cells in rows.items():
            header = [cell.strip() for cell in cells]
            if sum(map(bool, header)) >= 3:
                while not header[-1]:
                    header.pop()
                padded = {line: row + [""] * (len(header) - len(row)) for line, row in rows.items()}
                yield Sheet(file, header, {line: padded[line] for line in rows if line > first})
                break


def number(cell: str) -> float | None:
    """Parses a number with a decimal point or comma. `1,000` is ambiguous, and gives `None`."""
    whole = r"[0-9]+|[0-9]{1,3}(?:\W[0-9]{3})+"
    found = re.fullmatch(rf"({whole})(?:[.,]([0-9]+))?(E[-+][0-9]{{2}})?", cell.strip())
    if not found or re.fullmatch(r"[1-9][0-9]{0,2}[.,][0-9]{3}", cell.strip()):
        return None
    digits = re.sub(r"\W", "", found[1])
    return float(f"{digits}.{found[2] or 0}{found[3] or ''}")
