"""Issuing and revoking the access lines of a covert listener."""

from __future__ import annotations

from dataclasses import dataclass
from os import PathLike, fspath

from peerglass import _native
from peerglass.net._time import Duration, _seconds


@dataclass(frozen=True)
class Grant:
    """An access line that was issued and not revoked."""

    name: str
    """The name under which it was issued."""
    expires: float
    """The time until which an unused line is accepted, in seconds since the Unix epoch."""
    is_used: bool
    """Whether a peer has used it. That peer has access until it is revoked."""


class Covert:
    """The access that the covert listener of the peer in `file` grants.

    It works in any process, whether or not the peer runs. The peer must have started once with the
    setting `websocket.covert`.
    """

    def __init__(self, file: str | PathLike[str]) -> None:
        self._state = _native.NetCovert(fspath(file))

    def issue(self, name: str, *, expires: Duration = 7 * 24 * 3600) -> str:
        """Returns a new access line, which its user passes to `connect`.

        It admits the first peer that uses it within `expires` seconds, so pass it on like a
        password. Several lines may have the same name.
        """
        return self._state.issue(name, _seconds(expires))

    def revoke(self, name: str) -> None:
        """Revokes all lines of this name, also on open connections. An unknown name is an error."""
        self._state.revoke(name)

    def grants(self) -> list[Grant]:
        """Returns the lines that are not revoked, sorted by name."""
        return [Grant(*fields) for fields in self._state.grants()]
