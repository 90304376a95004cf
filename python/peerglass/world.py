"""Deterministic simulation testing for `peerglass.net` applications.

The application code is the same as on real transports. asyncio runs on simulated time, so `sleep`
and `timeout` take no real time, and the same seed gives the same run. See docs/testing.md.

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
from collections.abc import Awaitable, Callable, Collection, Coroutine, Iterable, Mapping
from dataclasses import dataclass
from os import PathLike, fspath
from typing import Any, Self, TypeVar

from peerglass import _native, net
from peerglass._arguments import renamed
from peerglass._native import PeerglassError
from peerglass._world_loop import WorldLoop
from peerglass.net._time import Duration, _seconds
from peerglass.replay import Replay
from peerglass.units import seconds

__all__ = ["Packet", "World"]

T = TypeVar("T")
Application = Callable[[net.Net], Coroutine[Any, Any, object]]


@dataclass(frozen=True)
class Packet:
    """A frame on a simulated transport, as it would be on the wire.

    `kind` is `HERE` (an announcement), `PART` (encrypted data) or `GOT` (fragments received).
    """

    time: float
    sender: str
    receiver: str
    carrier: str
    kind: str
    data: bytes


class World:
    """A simulated network, used in a `with` block or closed by `close`. Times are in seconds.

    `transports` maps the name of each transport to its round-trip time. `record=False` saves the
    time and memory that `replay` needs. A notebook displays a world as its replay. Arguments also
    take a `timedelta`, and `carriers` is the older name of `transports`.
    """

    def __init__(
        self,
        seed: int = 0,
        carriers: Mapping[str, Duration] | None = None,
        *,
        transports: Mapping[str, Duration] | None = None,
        record: bool = True,
    ) -> None:
        carriers = renamed("transports", transports, "carriers", carriers)
        if isinstance(carriers, list | tuple | set) and any(isinstance(it, str) for it in carriers):
            raise TypeError('`transports` maps names to round-trip times, such as {"lan": 0.002}')
        self._record = record
        self._seed = seed
        self._carriers = dict(carriers or {"lan": 0.002})
        round_trips = [(name, _seconds(time)) for name, time in self._carriers.items()]
        self._world = _native.NetWorld(seed, round_trips, record)
        self._runner = WorldLoop(self._world)
        self._applications: dict[str, Application | None] = {}
        self._own: dict[str, list[str]] = {}
        self._running: dict[str, asyncio.Task[None]] = {}
        self._raised: asyncio.Future[Exception] = self._runner.loop.create_future()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Cancels all applications. `replay` and `check` remain available."""
        self._runner.close()

    @property
    def seed(self) -> int:
        """The seed, which determines the run."""
        return self._seed

    @property
    def now(self) -> float:
        """The simulated time since the start."""
        return self._world.now()

    def open(
        self,
        name: str,
        *,
        transports: Iterable[str] | None = None,
        strangers: str | None = None,
        group: str | PathLike[str] | None = None,
        carriers: Iterable[str] | None = None,
    ) -> net.Net:
        """Starts the named peer from its stored state. A running instance is killed first.

        `transports` selects some of the world's. `strangers` and `group` are as in `net.open`,
        but `group` is only a name: no file is read. The peer keeps all three over restarts.
        """
        carriers = renamed("transports", transports, "carriers", carriers)
        chosen = None if carriers is None else [self._carrier(it) for it in _names(carriers)]
        self._applications.setdefault(name, None)
        self.crash(name)
        self._own[name] = self._own.get(name, list(self._carriers)) if chosen is None else chosen
        if group is not None:
            self._world.set_group(name, fspath(group))
        peer = net.Net(self._world.open(name, chosen))
        if strangers is not None:
            self._world.set_strangers(name, strangers)
        return peer

    def start(
        self,
        name: str,
        application: Application,
        *,
        transports: Iterable[str] | None = None,
        strangers: str | None = None,
        group: str | PathLike[str] | None = None,
        carriers: Iterable[str] | None = None,
    ) -> net.Net:
        """Starts a peer as `open` does, and an application on it. `run` raises its exceptions."""
        peer = self.open(
            name, transports=transports, strangers=strangers, group=group, carriers=carriers
        )
        self._applications[name] = application
        self._running[name] = self._runner.loop.create_task(self._host(name, application, peer))
        return peer

    def introduce(self, one: str, other: str) -> str:
        """Makes two peers add each other as contacts, and returns the key of the second."""
        return self._world.introduce(self._peer(one), self._peer(other))

    def address(self, name: str, carrier: str | None = None) -> str:
        """Returns a peer's address for `connect`, by default on its first transport."""
        return self._world.address(name, self._own_carrier(name, carrier))

    def listen(self, name: str, address: str, carrier: str | None = None) -> None:
        """Gives a peer an address. Another peer that had it loses it.

        The default transport is `websocket` for `ws://127.0.0.1:8008`, and otherwise the first.
        """
        if carrier is None and address.startswith(("ws://", "wss://")):
            carrier = "websocket"
        self._world.listen(name, self._own_carrier(name, carrier), address)

    def set_rate(self, carrier: str, bytes_per_second: int) -> None:
        """Limits what each peer sends on a transport. Frames queue at the sender."""
        if bytes_per_second < 1:
            raise PeerglassError(f"the rate of {carrier} must be at least 1 byte per second")
        self._world.set_rate(self._carrier(carrier), int(bytes_per_second))

    def set_discovery(self, carrier: str, enabled: bool) -> None:
        """Sets whether peers discover each other on a transport, as on a LAN (the default).

        Without discovery it is connection-oriented, like WebSocket: peers dial addresses from cards
        or `connect`, and notice when the other end is down.
        """
        self._world.set_discovery(self._carrier(carrier), enabled)

    def cut(self, one: str, other: str) -> None:
        """Drops all frames between two peers, including those in flight, until `heal`."""
        self._world.cut(self._peer(one), self._peer(other))

    def heal(self, one: str, other: str) -> None:
        """Restores a link that `cut` removed."""
        self._world.heal(self._peer(one), self._peer(other))

    def capture(self) -> list[Packet]:
        """Returns a list that receives every frame sent from now on, including lost ones."""
        packets: list[Packet] = []
        self.drop_if(packets.append)
        return packets

    def drop_if(self, condition: Callable[[Packet], object]) -> None:
        """From now on, drops each frame for which `condition` is true. It cannot use the world."""

        def is_dropped(*fields: Any) -> bool:
            try:
                return bool(condition(Packet(*fields)))
            except Exception as why:
                if not self._raised.done():
                    self._raised.set_result(why)
                return False

        self._world.drop_if(is_dropped)

    def crash(self, name: str) -> None:
        """Kills a peer and its application, as `kill -9` does."""
        self._world.crash(self._peer(name))
        if task := self._running.pop(name, None):
            task.cancel()

    def restart(self, name: str) -> net.Net:
        """Restarts a peer, and runs its application from the beginning."""
        application = self._applications[self._peer(name)]
        return self.start(name, application) if application else self.open(name)

    def trouble(
        self,
        carrier: str,
        *,
        lasting: Duration,
        loss: float = 0,
        doubles: float = 0,
        delay: Duration = 0,
    ) -> None:
        """Injects faults into a transport for the next `lasting` seconds.

        `loss` and `doubles` are the probabilities that a frame is dropped or duplicated. `delay` is
        added latency.
        """
        if not (0 <= loss <= 1 and 0 <= doubles <= 1):
            raise PeerglassError("`loss` and `doubles` are probabilities from 0 to 1: 40 % is 0.4")
        delay, lasting = _seconds(delay), _seconds(lasting)
        self._world.trouble(self._carrier(carrier), loss, doubles, delay, lasting)

    def partition(self, side: Iterable[str], *, lasting: Duration) -> None:
        """Cuts the peers of `side` off from all others for the next `lasting` seconds."""
        self._world.partition([self._peer(name) for name in _names(side)], _seconds(lasting))

    def run(self, test: Awaitable[T], *, timeout: Duration | None = 86_400) -> T:
        """Advances the simulation until `test` completes, and returns its result.

        It also works inside a running event loop, which waits meanwhile, and is not awaited there.
        """
        try:
            self._runner.check_idle()
            if asyncio.isfuture(test) and test.get_loop() is not self._runner.loop:
                raise PeerglassError(
                    "the task belongs to another event loop: call `asyncio.gather` or "
                    "`create_task` inside an `async def`, and pass that to `world.run`"
                )
        except PeerglassError:
            if asyncio.iscoroutine(test):
                test.close()
            raise
        return self._runner.run(self._watch(test, _seconds(timeout)))

    def run_for(self, lasting: Duration) -> None:
        """Advances the simulation by `lasting` seconds."""
        self.run(asyncio.sleep(_seconds(lasting)), timeout=None)

    def check(self) -> None:
        """Raises unless every message reported as delivered is on its receiver's disk."""
        self._world.check()

    def replay(
        self,
        start: str | Duration | None = None,
        end: str | Duration | None = None,
        *,
        filter: str | None = None,
    ) -> Replay:
        """Returns the replay of the run so far. The arguments are those of `Run.replay`.

        Only the first 200,000 records are kept; the title says if that has cut the run short.
        """
        if not self._record:
            raise PeerglassError("the world has no replay: create it without `record=False`")
        first, last = (None if time is None else seconds(_seconds(time)) for time in (start, end))
        return Replay(self._world.replay(first, last, filter))

    def __repr__(self) -> str:
        return f"<World: seed {self._seed}, {len(self._applications)} peers, at {self.now:g} s>"

    def _repr_html_(self) -> str | None:
        return self.replay()._repr_html_() if self._record and self._applications else None

    def _peer(self, name: str) -> str:
        return _known("peer", name, self._applications)

    def _carrier(self, name: str) -> str:
        return _known("transport", name, self._carriers)

    def _own_carrier(self, name: str, carrier: str | None) -> str:
        own = self._own[self._peer(name)]
        return _known(f"transport of {name}", carrier or next(iter(own), ""), own)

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
        try:
            await asyncio.wait(both, timeout=timeout, return_when=asyncio.FIRST_COMPLETED)
        finally:
            # Also after Ctrl-C, so that the next run does not continue this test.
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


def _names(names: Iterable[str]) -> Iterable[str]:
    return [names] if isinstance(names, str) else names
