"""Tools for testing applications and transports. See docs/testing.md.

`assert_eventually` and `measure` use the event loop's clock, so they work on real transports and in
a `World`. `peerglass.net.fixtures` offers these tools as pytest fixtures.
"""

from __future__ import annotations

import asyncio
import inspect
import math
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from types import GeneratorType
from typing import Any, Self

from peerglass._native import PeerglassError
from peerglass._warn import warn
from peerglass._world.loop import _Loop
from peerglass.net import Net, Transport
from peerglass.net._conformance import ConformanceError, check_transport
from peerglass.net._time import Duration, _seconds

__all__ = [
    "ConformanceError",
    "Measurement",
    "MockTransport",
    "assert_eventually",
    "check_transport",
    "measure",
]

_FIRST_INTERVAL = 0.001


async def assert_eventually(condition: Callable[[], Any], *, timeout: Duration = 10) -> Any:
    """Waits until `condition` returns a true value, and returns that.

    `condition` may be asynchronous, and a failed `assert` in it counts as false. It is checked at
    once, and then at growing intervals of up to a hundredth of `timeout`.
    """
    __tracebackhide__ = True
    failure: AssertionError | None = None
    last, interval = "it never returned", _FIRST_INTERVAL
    was_false = False
    timeout = _seconds(timeout)
    deadline = asyncio.timeout(timeout)
    try:
        async with deadline:
            while True:
                try:
                    value = condition()
                    if value := (await value if inspect.isawaitable(value) else value):
                        _warn_if_always_true(value, was_false)
                        return value
                    failure, last = None, f"it last returned {value!r}"
                except AssertionError as why:
                    failure, last = why, f"it last failed with: {why}"
                was_false = True
                await asyncio.sleep(interval)
                interval = max(min(interval * 2, timeout / 100), _FIRST_INTERVAL)
    except TimeoutError:
        if not deadline.expired():
            raise
    raise AssertionError(f"the condition was not met within {timeout} s: {last}") from failure


def _warn_if_always_true(value: object, was_false: bool) -> None:
    match value:
        case GeneratorType():
            why = "a generator, which is always true: use `all(…)`"
        case (False, str()):
            why = "`(False, reason)`, which is true: use `assert holds, reason`"
        # A condition may also wait for a callback to be registered.
        case _ if not was_false and (inspect.isroutine(value) or isinstance(value, partial)):
            why = "a function, which is always true: call it, or compare it with `None`"
        case _:
            return
    warn(f"the condition returned {why}")
    if isinstance(loop := asyncio.get_running_loop(), _Loop):
        loop.failures.gaps.add(f"a condition of `assert_eventually` returned {why}")


@dataclass(frozen=True, repr=False)
class Measurement:
    """The result of `measure`. Times are in seconds."""

    elapsed: float
    """The time from the first send to the last acknowledgement."""
    size: int
    """The size of each message, in bytes."""
    latencies: tuple[float, ...]
    """For each message, the time from `send` to the acknowledgement, in ascending order."""

    @property
    def messages_per_second(self) -> float:
        """The number of messages delivered per second."""
        return len(self.latencies) / self.elapsed

    @property
    def bytes_per_second(self) -> float:
        """The bytes of message bodies delivered per second."""
        return self.messages_per_second * self.size

    def latency(self, quantile: float = 0.5) -> float:
        """Returns a quantile of the latencies (nearest rank), by default the median."""
        if not 0 <= quantile <= 1:
            raise PeerglassError("a quantile is from 0 to 1: the 99th percentile is 0.99")
        return self.latencies[max(math.ceil(quantile * len(self.latencies)), 1) - 1]

    def __repr__(self) -> str:
        rates = f"{self.messages_per_second:.1f} messages/s, {self.bytes_per_second:.0f} bytes/s"
        median, p99 = self.latency() * 1000, self.latency(0.99) * 1000
        return f"<Measurement: {rates}, median {median:.2f} ms, p99 {p99:.2f} ms>"


async def measure(
    sender: Net,
    to: str,
    messages: int = 100,
    *,
    size: int = 100,
    concurrency: int = 1,
    timeout: Duration = 60,
) -> Measurement:
    """Measures the throughput and latency of durable messages to a contact.

    `concurrency` messages of `size` bytes are in flight at a time. They have the topic `load`, and
    the receiver should accept them. Raises if one is not delivered within `timeout` seconds.
    """
    if messages < 1 or concurrency < 1:
        raise PeerglassError("`messages` and `concurrency` must be at least 1")
    now, remaining = asyncio.get_running_loop().time, iter(range(messages))
    latencies: list[float] = []

    async def work() -> None:
        for _ in remaining:
            began = now()
            sent = await sender.send(to, bytes(size), topic="load", expires=timeout)
            await sent.delivered()
            latencies.append(now() - began)

    start = now()
    workers = [asyncio.create_task(work()) for _ in range(min(concurrency, messages))]
    try:
        await asyncio.gather(*workers)
    finally:
        for worker in workers:
            worker.cancel()
    return Measurement(now() - start, size, tuple(sorted(latencies)))


class MockTransport(Transport):
    """An in-process transport that records what is sent, for `net.open(transports=[mock])`.

    `peer` creates the transports of other peers. To simulate events, call the methods of
    `Transport`, such as `received` and `lost`.
    """

    name = "mock"

    def __init__(self) -> None:
        self.sent: list[tuple[str, bytes]] = []
        """The address and the bytes of each frame that was accepted so far."""
        self.failure: str | None = None
        """While this is set, every send fails with it as the reason."""
        self._all: list[MockTransport] = [self]
        self._is_running = False

    @property
    def address(self) -> str:
        """The address at which this transport's peers reach it."""
        return f"mock-{self._all.index(self) + 1}"

    def peer(self) -> Self:
        """Creates a transport for another peer, connected to this one and its other peers."""
        other = type(self)()
        other._all = self._all
        self._all.append(other)
        return other

    async def start(self) -> None:
        self._set_running(True)

    async def stop(self) -> None:
        self._set_running(False)

    async def send(self, address: str, frame: bytes) -> None:
        receiver = next((it for it in self._running() if it.address == address), None)
        if self.failure is not None or receiver is None:
            raise ConnectionError(self.failure or f"no peer at {address}")
        self.sent.append((address, frame))
        receiver.received(self.address, frame)

    def _running(self) -> list[MockTransport]:
        return [mock for mock in self._all if mock._is_running]

    def _set_running(self, is_running: bool) -> None:
        self._is_running = is_running
        running = self._running()
        for mock in running:
            mock.set_neighbors([other.address for other in running if other is not mock])
