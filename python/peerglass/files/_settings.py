"""The settings file of `peerglass config`."""

from __future__ import annotations

import json
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

from peerglass import _native
from peerglass.files._handle import StrPath


@dataclass(frozen=True)
class Setting:
    """One key of the settings.

    Attributes:
        key: The key, such as `relay`.
        value: The value, as `Settings.set` accepts it.
        line: The line of the file that sets it, or `None` for a default.
        unused: Whether the value has no effect on the network that the file selects.
    """

    key: str
    value: str
    line: int | None
    unused: bool


class Settings:
    """A settings file, by default that of the `peerglass` command. It takes effect only where it
    is passed to `files.open`, and is read again at each use.

    An invalid file, key or value raises `InvalidInputError`. So does reading a `path` that does
    not exist.
    """

    def __init__(self, path: StrPath | None = None) -> None:
        self._file = _native.Settings(path)

    @property
    def path(self) -> Path:
        """The path of the file."""
        return self._file.path()

    def read(self) -> dict[str, Setting]:
        """Returns every setting by its key, defaults included."""
        return {fields["key"]: Setting(**fields) for fields in json.loads(self._file.list())}

    def set(self, key: str, value: str | int | bool | Iterable[str]) -> None:
        """Sets a key, and creates the file if necessary. Comments and other lines stay."""
        self._file.set(key, str(value) if isinstance(value, str | int) else ",".join(value))

    def unset(self, key: str) -> None:
        """Restores the default of a key."""
        self._file.unset(key)


def forget_relay(relay: str, dir: StrPath | None = None) -> None:
    """Forgets the key that is pinned for the relay at `host:port` in a data directory, by default
    that of the `peerglass` command. Raises `NotFoundError` if there is none.
    """
    _native.Settings.forget_relay(dir, relay)
