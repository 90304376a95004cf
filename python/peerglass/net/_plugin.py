"""What custom transports and discoveries share: a life cycle, a status, and supervision."""

from __future__ import annotations

import asyncio
import inspect
import logging
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Any, Literal

from peerglass._native import PeerglassError
from peerglass.net._time import Duration, _seconds

_log = logging.getLogger("peerglass.net")


@dataclass(frozen=True)
class Status:
    """The status of a transport or a discovery."""

    name: str
    state: Literal["up", "down", "unavailable", "stopped"]
    """`down` may pass. `unavailable` means that it failed to start."""
    reason: str | None = None
    """Why it is down or unavailable."""
    anonymity_set: int | None = None
    """The number of peers among which this one hides, if the transport can tell."""


class _Plugin:
    """User code that a peer runs. Subclasses need not call `__init__`."""

    name: str = "custom"
    """The name in logs and statuses. For a transport, also on cards and in `NAME://ADDRESS`."""
    timeout: Duration = 10
    """The seconds after which a call of any method but `run` is cancelled and counts as failed."""

    _state: Literal["up", "down", "unavailable", "stopped"] = "stopped"
    _reason: str | None = None
    _failed_in: str | None = None
    """The method whose failure has marked it as down."""
    _tasks: set[asyncio.Task[Any]] | None = None

    async def start(self) -> None:
        """Acquires resources. Called once, before all other methods."""

    async def run(self) -> None:
        """Does background work, such as receiving. It is cancelled before `stop`."""

    async def stop(self) -> None:
        """Releases resources. Called once, if `start` has succeeded."""

    @property
    def status(self) -> Status:
        """The current status."""
        return Status(self.name, self._state, self._reason)

    def set_down(self, reason: str) -> None:
        """Reports that it cannot be used for now."""
        self._state, self._reason = "down", str(reason)

    def set_up(self) -> None:
        """Reports that it can be used again."""
        self._state, self._reason, self._failed_in = "up", None, None

    async def _call(self, method: str, call: Callable[[], Awaitable[object]]) -> bool:
        """Runs user code, and returns whether it succeeded.

        A failure marks the plugin as down until the same method succeeds.
        """
        timeout = _seconds(self.timeout)
        limit = asyncio.timeout(None if method == "run" else timeout)
        try:
            async with limit:
                await _invoke(call)
        except (Exception, asyncio.CancelledError) as error:
            task = asyncio.current_task()
            if task and task.cancelling():
                raise
            outcome = f"took more than {timeout} s" if limit.expired() else f"raised {error!r}"
            reason = f"{type(self).__name__}.{method} {outcome}"
            # Retransmissions would fill the log with one failure.
            if reason != self._reason:
                _log.error("%r is down: %r", self.name, reason, exc_info=error)
            self._failed_in = "run" if self._failed_in == "run" else method
            self.set_down(reason)
            return False
        if self._failed_in == method:
            self.set_up()
        return True

    def _spawn(self, work: Coroutine[Any, Any, object]) -> None:
        assert self._tasks is not None
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        # A task that is cancelled before its first step leaves its coroutine unawaited.
        task.add_done_callback(lambda _: work.close())

    def _check_unused(self) -> None:
        if self._tasks is not None:
            raise PeerglassError(f"{self.name!r} is in use: give each peer its own instance")

    @asynccontextmanager
    async def _supervised(self) -> AsyncIterator[None]:
        """Starts the plugin, runs it for the duration of the block, and stops it."""
        self._state, self._reason, self._failed_in = "up", None, None
        tasks = self._tasks = set()
        try:
            if not await self._call("start", self.start):
                self._state = "unavailable"
                raise PeerglassError(f"cannot start {self.name!r}: {self._reason}")
            try:
                self._spawn(self._call("run", self.run))
                yield
            finally:
                for task in tasks:
                    task.cancel()
                if tasks:
                    await asyncio.wait(tasks, timeout=_seconds(self.timeout))
                await self._call("stop", self.stop)
        finally:
            self._tasks = None
            if self._state != "unavailable":
                self._state, self._reason = "stopped", None


async def _invoke(method: Callable[..., object], *arguments: object) -> object:
    """Calls a function or a coroutine function."""
    result = method(*arguments)
    return await result if inspect.isawaitable(result) else result
