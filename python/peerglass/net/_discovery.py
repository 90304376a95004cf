"""`Discovery`: the base class of custom peer discovery."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from peerglass import _native
from peerglass.net._base import _result
from peerglass.net._plugin import _Plugin
from peerglass.net._time import _seconds


class Discovery(_Plugin):
    """A source of peers' addresses, such as a registry, DNS or a file.

    Publish this peer in `announce`, and call `found` from `run`. Discovery is not trusted: a peer
    that is found is subject to the policy for strangers. An exception in a method is logged, and
    marks the discovery as down until that method succeeds again.
    """

    private: bool = False
    """Whether it hides this peer from observers. A peer with only private transports needs this."""

    _adapter: _native.NetDiscovery | None = None

    async def announce(self, card: str) -> None:
        """Publishes this peer's card. Called after `start`, and whenever the card changes."""

    def found(self, peer: str) -> None:
        """Reports a card or an address. Raises `PeerglassError` if `peer` is neither."""
        if self._adapter:
            self._adapter.report(peer, True)

    def lost(self, peer: str) -> None:
        """Withdraws what `found` has reported. A contact stays a contact."""
        if self._adapter:
            self._adapter.report(peer, False)

    async def _publish(self, cards: asyncio.Queue[str]) -> None:
        """Announces each card, and repeats an announcement that has failed."""
        card = await cards.get()
        while True:
            if not await self._call("announce", lambda: self.announce(card)):  # noqa: B023
                await asyncio.sleep(_seconds(self.timeout))
            else:
                card = await cards.get()
            while not cards.empty():
                card = cards.get_nowait()


@asynccontextmanager
async def _discovering(
    discovery: Discovery, dialler: _native.NetDialler
) -> AsyncIterator[asyncio.Future[None]]:
    """Runs `discovery` for the duration of the block. Yields a future that ends with the peer."""
    discovery._check_unused()
    loop = asyncio.get_running_loop()
    cards: asyncio.Queue[str] = asyncio.Queue()
    accepted = asyncio.Event()

    def on_card(card: str) -> None:
        accepted.set()
        cards.put_nowait(card)

    adapter = _native.NetDiscovery(
        discovery.private, lambda card: loop.call_soon_threadsafe(on_card, card)
    )
    running = asyncio.ensure_future(_result(dialler.discover, adapter))
    running.add_done_callback(lambda _: accepted.set())
    try:
        # No user code runs before the peer has checked that the discovery is private enough.
        await accepted.wait()
        if running.done():
            running.result()
        discovery._adapter = adapter
        async with discovery._supervised():
            discovery._spawn(discovery._publish(cards))
            yield running
    finally:
        discovery._adapter = None
        running.cancel()
