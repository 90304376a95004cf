"""Connecting to peers by address, discovering them, and the status of the transports."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Literal, cast

from peerglass import _native
from peerglass.net._base import _Base, _result
from peerglass.net._discovery import Discovery, _discovering
from peerglass.net._items import Unanswered
from peerglass.net._plugin import Status
from peerglass.net._time import Duration, _timeout

if TYPE_CHECKING:
    from peerglass.net._peer import Net

_Kind = Literal[
    "invalid address", "no transport", "unreachable", "not accepted", "key changed", "stopped"
]
_KEY = re.compile(r"[A-Za-z0-9_-]{43}")


class _Default(float):
    """A timeout that the caller did not choose, which a slow transport may extend."""


_TIMEOUT = _Default(10)


class ConnectError(Unanswered):
    """An address or a card could not be connected to."""

    kind: _Kind
    """The category of the failure."""

    def __init__(self, kind: _Kind, why: str) -> None:
        super().__init__("not sent", why)
        self.kind = kind


class _Connect(_Base):
    @property
    def _dialler(self) -> _native.NetDialler:
        return _native.NetDialler(self._peer)

    async def connect(self, to: str, *, timeout: Duration | None = _TIMEOUT) -> str:
        """Connects to a peer, adds it as a contact, and returns its key.

        `to` is `ws://host:port`, `host:port`, a multiaddr, `NAME.onion`, `TRANSPORT://ADDRESS`, a
        card or the key of a contact. The first key that is proved at an address is pinned. The
        default `timeout` is 10 seconds, or 120 for an address of `ble`, `mix` or `tor`. Raises
        `ConnectError`, or for a key its base class `Unanswered`.
        """
        if _KEY.fullmatch(to):
            # An empty topic is answered by the peer itself.
            await cast("Net", self).request(to, "", timeout=timeout, repeatable=True)
            return to
        chosen = None if timeout is _TIMEOUT else _timeout(timeout)
        kind, text = await _result(self._dialler.dial, to, chosen)
        if kind is not None:
            raise ConnectError(kind, text)
        return str(text)

    async def forget(self, address: str) -> bool:
        """Deletes the pin of an address, so that the next key there is trusted.

        Returns whether there was a pin. The contact with the old key stays.
        """
        return bool(await _result(self._dialler.forget, address))

    async def transports(self) -> list[Status]:
        """Returns the status of each transport, including those that could not be started."""
        return [Status(*row) for row in await _result(self._dialler.transports)]

    async def private_card(self) -> str | None:
        """Returns the card with the addresses of the private transports, if there are any.

        No card has both plain and private addresses, and `card` prefers the plain ones.
        """
        card: str | None = await _result(self._dialler.private_card)
        return card

    def limit_contacts(self, max_peers: int) -> None:
        """Adds strangers automatically only while there are fewer contacts than `max_peers`."""
        self._dialler.limit_contacts(max_peers)

    async def discover(self, discovery: Discovery) -> None:
        """Runs `discovery` until this call is cancelled or the peer stops."""
        async with _discovering(discovery, self._dialler) as running:
            await running
