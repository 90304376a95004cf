"""What the parts of `Net` share: the native peer, and awaiting its calls."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any

from peerglass import _native
from peerglass._native import PeerglassError


class _Base:
    _started: _native.NetPeer | None

    @property
    def _peer(self) -> _native.NetPeer:
        if self._started is None:
            raise PeerglassError("the peer is not started: use `async with open(…) as net`")
        return self._started


async def _result(call: Callable[..., _native.Call], *arguments: Any) -> Any:
    """Awaits a native call, which passes its result to a callback from another thread."""
    loop = asyncio.get_running_loop()
    future: asyncio.Future[Any] = loop.create_future()

    def settle(value: Any, error: BaseException | None) -> None:
        if future.done():
            return
        if error is None:
            future.set_result(value)
        else:
            future.set_exception(error)

    started = call(*arguments, lambda *result: loop.call_soon_threadsafe(settle, *result))
    try:
        return await future
    finally:
        started.cancel()
