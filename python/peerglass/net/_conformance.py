"""Runs the conformance suite of `peerglass_net::testing` on Python transports."""

from __future__ import annotations

import time
import types
from collections.abc import Awaitable, Callable, Generator
from contextlib import ExitStack
from typing import Any, cast
from unittest import mock

from peerglass import _native
from peerglass._native import PeerglassError
from peerglass.net._base import _result
from peerglass.net._plugin import _invoke
from peerglass.net._time import Duration, _seconds
from peerglass.net._transport import Transport, _running

Steps = list[tuple[str, float]]


class ConformanceError(PeerglassError, AssertionError):
    """A transport breaks a rule in docs/reference/testing.md. `rule` is the rule's name."""

    rule: str


async def check_transport(
    dialler: Transport,
    listener: Transport,
    *,
    timeout: Duration | None = None,
    address: str | None = None,
) -> None:
    """Checks two unused instances of a transport, of which `dialler` can reach `listener`.

    Both are started and stopped. `timeout` is how long each check waits, in seconds, and `address`
    is the listener's, for a transport that reports none. Raises `ConformanceError`.
    """
    __tracebackhide__ = True
    timeout = _seconds(timeout)
    if dialler is listener:
        raise PeerglassError("the conformance suite needs two instances of the transport")
    steps: Steps = []
    working: set[int] = set()
    with ExitStack() as patches:
        for transport in (dialler, listener):
            for name in ("send", "run"):
                timed = _timed(getattr(transport, name), name, steps)
                patches.enter_context(mock.patch.object(transport, name, timed))
            noting = _noting_success(transport, working)
            patches.enter_context(mock.patch.object(transport, "send", noting))
        async with _running(listener) as second, _running(dialler) as first:
            verdict = await _result(_native.check_transport, first, second, timeout, address)
    if verdict is None and len(working) < 2:
        why = "every call of `send` raises, although its frames arrive: see the log `peerglass.net`"
        verdict = "delivery", f"the transport breaks the rule `delivery`: {why}"
    # Blocking makes other checks time out, so it is the cause to report.
    if verdict := _native.check_blocking(steps) or verdict:
        error = ConformanceError(verdict[1])
        error.rule = verdict[0]
        raise error


def _noting_success(transport: Transport, working: set[int]) -> Callable[..., Awaitable[None]]:
    """Wraps `send`, to add the transport's id to `working` once a call has not raised."""
    send = transport.send

    async def call(address: str, frame: bytes) -> None:
        await send(address, frame)
        working.add(id(transport))

    return call


def _timed(
    method: Callable[..., Awaitable[Any]], name: str, steps: Steps
) -> Callable[..., Awaitable[Any]]:
    """Wraps a coroutine function, to note how long it runs between two suspensions."""

    @types.coroutine
    def drive(inner: Generator[Any, Any, Any]) -> Generator[Any, Any, Any]:
        resume: Callable[[Any], Any] = inner.send
        value: Any = None
        while True:
            start = time.perf_counter()
            try:
                suspension = resume(value)
            except StopIteration as stop:
                return stop.value
            finally:
                steps.append((name, time.perf_counter() - start))
            try:
                resume, value = inner.send, (yield suspension)
            except BaseException as thrown:
                resume, value = cast(Any, inner.throw), thrown

    async def call(*arguments: Any) -> Any:
        return await drive(_invoke(method, *arguments).__await__())

    return call
