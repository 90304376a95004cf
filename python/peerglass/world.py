"""Deterministic simulation testing for `peerglass.net` applications.

The application code is the same as on real transports. asyncio runs on simulated time, so `sleep`
and `timeout` take no real time, and the same seed gives the same run.

>>> async def thanks(peer):
...     async for item in peer:
...         if isinstance(item, net.Stranger):
...             peer.add(item.card)
...         elif isinstance(item, net.Question):
...             item.answer(f"thanks for {item.text}")
>>> with World(seed=7) as world:
...     bob, alice = world.start("bob", thanks), world.open("alice")
...     world.run(alice.request(alice.add(bob.card), "gift", "the fish"))
b'thanks for the fish'
"""

from __future__ import annotations

import asyncio
import selectors
from collections.abc import Awaitable, Callable, Collection, Coroutine, Iterable, Mapping
from typing import Any, Self, TypeVar

from peerglass import _native, net
from peerglass._native import PeerglassError

__all__ = ["World"]

T = TypeVar("T")
Application = Callable[[net.Net], Coroutine[Any, Any, object]]

# Bounds of one simulation step, in seconds. The minimum keeps a task that never waits from
# stopping the clock, and the maximum keeps Ctrl-C responsive.
_LEAST, _MOST = 1e-6, 60.0


class _Selector(selectors.SelectSelector):
    """A selector that advances the simulation instead of blocking."""

    def __init__(self, world: _native.NetWorld) -> None:
        super().__init__()
        self._world = world

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        self._world.advance(_MOST if timeout is None else min(max(timeout, _LEAST), _MOST))
        return super().select(0)


class _Loop(asyncio.SelectorEventLoop):
    def __init__(self, world: _native.NetWorld) -> None:
        super().__init__(_Selector(world))
        self._world = world

    def time(self) -> float:
        return self._world.now()


class World:
    """A simulated network, used in a `with` block. Times are in seconds.

    `carriers` maps the name of each transport to its round-trip time.
    """

    def __init__(self, seed: int = 0, carriers: Mapping[str, float] | None = None) -> None:
        self._seed = seed
        self._carriers = dict(carriers or {"lan": 0.002})
        self._world = _native.NetWorld(seed, list(self._carriers.items()))
        self._runner = asyncio.Runner(loop_factory=lambda: _Loop(self._world))
        self._applications: dict[str, Application | None] = {}
        self._running: dict[str, asyncio.Task[None]] = {}
        self._raised: asyncio.Future[Exception] = self._runner.get_loop().create_future()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._runner.close()

    @property
    def now(self) -> float:
        """The simulated time since the start."""
        return self._world.now()

    def open(self, name: str) -> net.Net:
        """Starts the named peer from its stored state. A running instance is killed first."""
        self._applications.setdefault(name, None)
        self.crash(name)
        return net.Net(self._world.open(name))

    def start(self, name: str, application: Application) -> net.Net:
        """Starts a peer as `open` does, and an application on it. `run` raises its exceptions."""
        self._applications[name] = application
        return self.restart(name)

    def crash(self, name: str) -> None:
        """Kills a peer and its application, as `kill -9` does."""
        self._world.crash(_known("peer", name, self._applications))
        if task := self._running.pop(name, None):
            task.cancel()

    def restart(self, name: str) -> net.Net:
        """Restarts a peer, and runs its application from the beginning."""
        peer = self.open(_known("peer", name, self._applications))
        if application := self._applications[name]:
            hosted = self._host(name, application, peer)
            self._running[name] = self._runner.get_loop().create_task(hosted)
        return peer

    def trouble(
        self, carrier: str, *, lasting: float, loss: float = 0, doubles: float = 0, delay: float = 0
    ) -> None:
        """Injects faults into a transport for the next `lasting` seconds.

        `loss` and `doubles` are the probabilities that a frame is dropped or duplicated. `delay` is
        added latency.
        """
        if not (0 <= loss <= 1 and 0 <= doubles <= 1):
            raise PeerglassError("`loss` and `doubles` are probabilities from 0 to 1: 40 % is 0.4")
        self._world.trouble(
            _known("carrier", carrier, self._carriers), loss, doubles, delay, lasting
        )

    def partition(self, side: Iterable[str], *, lasting: float) -> None:
        """Cuts the peers of `side` off from all others for the next `lasting` seconds."""
        names = [side] if isinstance(side, str) else side
        self._world.partition([_known("peer", name, self._applications) for name in names], lasting)

    def run(self, test: Awaitable[T], *, timeout: float | None = 86_400) -> T:
        """Advances the simulation until `test` completes, and returns its result."""
        return self._runner.run(self._watch(test, timeout))

    def run_for(self, lasting: float) -> None:
        """Advances the simulation by `lasting` seconds."""
        self.run(asyncio.sleep(lasting), timeout=None)

    def check(self) -> None:
        """Raises unless every message reported as delivered is on its receiver's disk."""
        self._world.check()

    async def _host(self, name: str, application: Application, peer: net.Net) -> None:
        try:
            await application(peer)
        except Exception as why:
            # Ignores errors in a killed application's cleanup, which a real one would never run.
            if self._running.get(name) is asyncio.current_task() and not self._raised.done():
                why.add_note(f"in {name} at {self.now:.3f} s of World(seed={self._seed})")
                self._raised.set_result(why)

    async def _watch(self, test: Awaitable[T], timeout: float | None) -> T:
        task = asyncio.ensure_future(test)
        both: list[asyncio.Future[Any]] = [task, self._raised]
        await asyncio.wait(both, timeout=timeout, return_when=asyncio.FIRST_COMPLETED)
        is_late = task.cancel()
        if self._raised.done():
            raise self._raised.result()
        if is_late:
            raise TimeoutError(f"the test timed out after {timeout} s of World(seed={self._seed})")
        return task.result()


def _known(what: str, name: str, names: Collection[str]) -> str:
    if name not in names:
        raise PeerglassError(f"unknown {what} {name!r}: choose from {', '.join(names)}")
    return name
