"""`Transport`: the base class of custom transports, and the tasks that feed one with frames."""

from __future__ import annotations

import asyncio
import re
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from typing import Literal

from peerglass import _native
from peerglass._native import PeerglassError
from peerglass.net._base import _result
from peerglass.net._plugin import _Plugin
from peerglass.net._time import Duration, _seconds, _store_seconds

_SMALLEST_FRAME = 1200
# The seconds that a transport gets for the last frames of a peer that has stopped.
_LINGER = 1
_RESERVED = ("lan", "libp2p", "websocket", "ws", "wss")


@dataclass(frozen=True, kw_only=True)
class Capabilities:
    """What a transport offers. Modes and path selection rely on it."""

    tier: Literal["direct", "relayed", "slow"] = "direct"
    """How directly it reaches peers. An earlier tier is always preferred."""
    private: bool = False
    """Whether it hides who talks to whom. The mode `anonymous` requires this."""
    mesh: bool = False
    """Whether peers relay frames without infrastructure. The mode `mesh` requires this."""
    max_frame: int = _SMALLEST_FRAME
    """The size of its largest frame in bytes, at least 1,200. Larger ones are dropped."""
    round_trip: Duration = 0.005
    """The typical round-trip time in seconds."""
    rate: int | None = None
    """The bytes per second that it carries, if it is slow. Frames are paced to that."""

    def __post_init__(self) -> None:
        if self.tier not in ("direct", "relayed", "slow"):
            raise PeerglassError(f"invalid tier {self.tier!r}: use direct, relayed or slow")
        if self.max_frame < _SMALLEST_FRAME:
            raise PeerglassError("`max_frame` is below 1200: split frames inside the transport")
        _check_rate(self.rate)
        _store_seconds(self, "round_trip")


def _check_rate(rate: float | None) -> int | None:
    if rate is not None and not rate >= 1:
        raise PeerglassError(f"invalid rate {rate!r}: use at least 1 byte per second, or None")
    return None if rate is None else int(rate)


class Transport(_Plugin, ABC):
    """A custom transport. It moves frames, and may lose, duplicate and reorder them.

    Implement `send`, and pass incoming frames to `received`. All methods run on the event loop. An
    exception in one is logged, and marks the transport as down until that method succeeds again.
    """

    capabilities: Capabilities = Capabilities()
    max_peers: int | None = None
    """The `max_peers` of `open`, set before `start`. Keep no more connections than this."""

    _link: _native.NetLink | None = None
    _neighbors: tuple[str, ...] = ()

    @abstractmethod
    async def send(self, address: str, frame: bytes) -> None:
        """Sends a frame, dialling `address` if necessary.

        Calls for one address are made one at a time, so waiting here exerts back-pressure. If only
        this address is unreachable, call `lost` instead of raising.
        """

    def received(self, address: str, frame: bytes) -> None:
        """Passes on an incoming frame. `address` is the sender's, as `send` would be given it."""
        if self._link:
            self._link.received(address, bytes(memoryview(frame)))
            self._report_status()

    def set_addresses(self, addresses: Iterable[str]) -> None:
        """Sets the addresses at which this peer is reachable. They appear on its card."""
        if self._link:
            self._link.set_addresses(_as_list(addresses))
            self._report_status()

    def set_neighbors(self, addresses: Iterable[str]) -> None:
        """Sets where this peer announces itself: open connections, or a broadcast address."""
        self._neighbors = tuple(_as_list(addresses))
        if self._link:
            self._link.set_neighbors(list(self._neighbors))
            self._report_status()

    def lost(self, address: str, reason: str | None = None) -> None:
        """Reports an unreachable address. `reason` appears in errors, if a dial has failed."""
        if self._link:
            self._link.lost(address, reason)

    def set_rate(self, rate: float | None) -> None:
        """Changes the bytes per second to which frames are paced. `None` ends pacing."""
        if self._link:
            self._link.set_rate(_check_rate(rate))

    def set_down(self, reason: str) -> None:
        """Reports that the transport cannot be used for now."""
        super().set_down(reason)
        if self._link:
            self._link.set_down(str(reason))

    def set_up(self) -> None:
        """Reports that the transport can be used again."""
        super().set_up()
        self.set_neighbors(self._neighbors)

    def _report_status(self) -> None:
        """Repeats that the transport is down, after a report that the peer takes as recovery."""
        if self._link and self._state == "down":
            self._link.set_down(self._reason or "")

    async def _dispatch(self, link: _native.NetLink) -> None:
        """Gives each address a queue and a task, so that their sends are concurrent."""
        queues: dict[str, deque[bytes]] = {}
        while True:
            for address, frame in await _result(link.next):
                if address not in queues:
                    queues[address] = deque()
                    self._spawn(self._drain(link, address, queues))
                queues[address].append(frame)

    async def _drain(
        self, link: _native.NetLink, address: str, queues: dict[str, deque[bytes]]
    ) -> None:
        queue = queues[address]
        while queue:
            if not await self._call("send", lambda: self.send(address, queue[0])):
                self.lost(address, self._reason)
                break
            queue.popleft()
            link.finished(1)
        link.finished(len(queues.pop(address)))


def _as_list(addresses: Iterable[str]) -> list[str]:
    return [addresses] if isinstance(addresses, str) else list(addresses)


@asynccontextmanager
async def _running(transport: Transport) -> AsyncIterator[_native.NetLink]:
    """Runs `transport` for the duration of the block, and yields its native end."""
    name, can = transport.name, transport.capabilities
    transport._check_unused()
    if name in _RESERVED or not re.fullmatch(r"[A-Za-z0-9_+.-]{1,32}", name):
        raise PeerglassError(
            f"invalid transport name {name!r}: use up to 32 letters, digits and `_+.-`, and none "
            f"of {', '.join(_RESERVED)}"
        )
    round_trip = _seconds(can.round_trip)
    link = _native.NetLink(name, can.tier, can.private, can.mesh, can.max_frame, round_trip)
    link.set_rate(_check_rate(can.rate))
    transport._link, transport._neighbors = link, ()
    try:
        async with transport._supervised():
            transport._spawn(transport._dispatch(link))
            try:
                yield link
            finally:
                with suppress(TimeoutError):
                    await asyncio.wait_for(_result(link.flushed), _LINGER)
    finally:
        transport._link = None
