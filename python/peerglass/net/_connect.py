"""SKELETON."""

from __future__ import annotations

from peerglass.net._base import _Base

__all__ = []


class _Connect(_Base):
    async def connect(self, to: str, *, timeout: float = 10) -> None:
        """Checks that a peer is reachable now. Raises `Unanswered` otherwise."""
        # An empty topic is answered by the peer itself.
        await self.request(to, "", timeout=timeout, repeatable=True)
