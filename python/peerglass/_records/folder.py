"""The folder of a stored run.

Views read it long after it was opened. By then the working directory may have changed, or another
simulation may have replaced the files.
"""

from __future__ import annotations

import json
import os
import zlib
from pathlib import Path
from typing import Any

from peerglass import _native
from peerglass._native import PeerglassError
from peerglass._warn import warn

TAIL = 256 << 10
"""The bytes that identify a file: all of a small one, and the Parquet footer of a large one."""


class Folder:
    """A run's files as they were when it was opened."""

    def __init__(self, given: Path) -> None:
        self._given, self._path = given, Path(given).absolute()
        self.recorded = _native.Recorded(self._path)
        self.manifest = _read(self._path / "run.json")
        self.summary = _read(self._path / "summary.json")
        # A real node goes on adding files, but changes none.
        self._files = [*self._path.glob("records/*.parquet")] or [*self._path.glob("summary.json")]
        self._identity = self._identify()

    @property
    def path(self) -> Path:
        """The path as it was given, or the absolute one once that leads elsewhere."""
        if self._identify() != self._identity and (self._path / "run.json").exists():
            warn(self._loss())
        return self._given if Path(self._given).absolute() == self._path else self._path

    def verify(self) -> None:
        """Raises `PeerglassError` unless the records are still there."""
        if self._identify() != self._identity:
            raise PeerglassError(self._loss())

    def read(self, name: str) -> dict[str, Any]:
        """Returns the contents of one of the run's JSON files, or nothing if it is unreadable."""
        self.verify()
        return _read(self._path / name)

    def _identify(self) -> list[tuple[int, int]] | None:
        # Contents count and not times, because repeating a simulation writes the same bytes.
        try:
            return [*map(_size_and_checksum, self._files)]
        except FileNotFoundError:
            return None

    def _loss(self) -> str:
        return (
            f"the records of this run in {self._given} were replaced or deleted: give each "
            "simulation its own `folder`, or call `run.save(…)` before you reuse one"
        )


def _read(file: Path) -> dict[str, Any]:
    try:
        return json.loads(file.read_bytes())
    except (OSError, ValueError):
        # The records of a run that was killed while it wrote its summary are still readable.
        return {}


def _size_and_checksum(file: Path) -> tuple[int, int]:
    with file.open("rb") as source:
        size = source.seek(0, os.SEEK_END)
        source.seek(max(0, size - TAIL))
        return size, zlib.crc32(source.read())
