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
import functools
import math
from collections import Counter
from collections.abc import Awaitable, Callable, Collection, Coroutine, Iterable, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from os import PathLike, fspath
from pathlib import Path
from random import Random
from typing import Any, Self, TypeVar

from peerglass import _native, _search, net
from peerglass._native import PeerglassError
from peerglass._owner import _Owner
from peerglass._scenario.arguments import renamed, time_limit
from peerglass._world.found import WorldFound, plan_of
from peerglass._world.hunt import Choices, Search
from peerglass._world.inputs import WorldWarning
from peerglass._world.process import Process
from peerglass._world.runner import Runner
from peerglass.net._time import Duration, _seconds
from peerglass.progress import Progress, shown
from peerglass.replay import Replay
from peerglass.units import _counted, seconds

__all__ = ["Packet", "World", "WorldFound", "WorldWarning"]

T = TypeVar("T")
Application = Callable[[net.Net], Coroutine[Any, Any, object]]


@dataclass(frozen=True)
class Packet:
    """A frame on a simulated transport, as it would be on the wire.

    `kind` is `HERE` (an announcement), `PART` (encrypted data) or `GOT` (fragments received).
    """

    time: float
    """The simulated time in seconds."""
    sender: str
    receiver: str
    carrier: str
    """The name of the transport."""
    kind: str
    data: bytes


class World:
    """A simulated network, used in a `with` block or closed by `close`. Times are in seconds.

    `transports` maps the name of each transport to its round-trip time. `record=False` saves the
    time and memory that `replay` needs. A notebook displays a world as its replay. Arguments also
    take a `timedelta`, and `carriers` is the older name of `transports`.

    Seeds other than 0 vary the order of simultaneous events. While the world runs, it supplies
    `random`, `time` and `datetime`, and warns of real threads and sockets. With `isolated=False` it
    does neither, and the seed may not repeat a run. Its clocks begin at `date`, such as
    `"2030-01-01"` (in UTC unless it has a zone), and by default at the real time.
    """

    def __init__(
        self,
        seed: int = 0,
        carriers: Mapping[str, Duration] | None = None,
        *,
        transports: Mapping[str, Duration] | None = None,
        record: bool = True,
        isolated: bool = True,
        date: datetime | str | None = None,
    ) -> None:
        self._record = record
        self._seed = seed
        self._transports = _round_trips(renamed("transports", transports, "carriers", carriers))
        self._world = _native.NetWorld(seed, list(self._transports.items()), record)
        self._runner = Runner(self._world, seed, isolated, _date(date, isolated))
        self._runner.loop.is_control = _is_method_of_world
        self._applications: dict[str, Application | None] = {}
        self._own: dict[str, list[str]] = {}
        self._processes: dict[str, Process] = {}
        self._owners: dict[str, _Owner] = {}
        self._crashes: Counter[str] = Counter()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._runner.close(next((it for it in _ if isinstance(it, BaseException)), None))

    def close(self) -> None:
        """Cancels the applications that run. `replay` and `check` remain available.

        Raises the first exception that was never retrieved or assertion that fails in a clean-up,
        or else an error that names the tasks which ignore their cancellation.
        """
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
        transports = renamed("transports", transports, "carriers", carriers)
        chosen = None if transports is None else [self._transport(it) for it in _names(transports)]
        self._applications.setdefault(name, None)
        self.crash(name)
        self._own[name] = self._own.get(name, list(self._transports)) if chosen is None else chosen
        if group is not None:
            self._world.set_group(name, fspath(group))
        peer = net.Net(self._world.open(name, chosen))
        self._owners[name] = peer._owner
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
        self._processes[name] = self._runner.start(name, application, peer)
        return peer

    def introduce(self, one: str, other: str) -> str:
        """Makes two peers add each other as contacts, and returns the key of the second.

        A peer that is down does so when it starts again.
        """
        return self._world.introduce(self._peer(one), self._peer(other))

    def address(self, name: str, carrier: str | None = None) -> str:
        """Returns a peer's address for `connect`, by default on its first transport."""
        return self._world.address(name, self._own_transport(name, carrier))

    def listen(self, name: str, address: str, carrier: str | None = None) -> None:
        """Gives a peer an address. Another peer that had it loses it.

        The default transport is `websocket` for `ws://127.0.0.1:8008`, and otherwise the first.
        """
        if carrier is None and address.startswith(("ws://", "wss://")):
            carrier = "websocket"
        self._world.listen(name, self._own_transport(name, carrier), address)

    def set_rate(self, carrier: str, bytes_per_second: int) -> None:
        """Limits what each peer sends on a transport. Frames queue at the sender."""
        if bytes_per_second < 1:
            raise PeerglassError(f"the rate of {carrier} must be at least 1 byte per second")
        self._world.set_rate(self._transport(carrier), int(bytes_per_second))

    def set_discovery(self, carrier: str, enabled: bool) -> None:
        """Sets whether peers discover each other on a transport, as on a LAN (the default).

        Without discovery it is connection-oriented, like WebSocket: peers dial addresses from cards
        or `connect`, and notice when the other end is down.
        """
        self._world.set_discovery(self._transport(carrier), enabled)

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
        loop = self._runner.loop

        def is_dropped(*fields: Any) -> bool:
            try:
                return bool(condition(Packet(*fields)))
            except Exception as why:
                loop.failures.fail(why, loop.test)
                return False

        self._world.drop_if(is_dropped)

    def crash(self, name: str) -> None:
        """Kills a peer and its application, as `kill -9` does.

        The application's tasks, timers and callbacks end, and no `finally` or `__aexit__` runs. It
        loses its file locks, unflushed writes, SQLite transactions and sockets. A task that crashes
        its own peer stops at its next `await`.
        """
        self._world.crash(self._peer(name))
        self._crashes[name] += 1
        if owner := self._owners.pop(name, None):
            owner.has_stopped = True
        if process := self._processes.pop(name, None):
            self._runner.kill(process)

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
        self._world.trouble(self._transport(carrier), loss, doubles, delay, lasting)

    def partition(self, side: Iterable[str], *, lasting: Duration) -> None:
        """Cuts the peers of `side` off from all others for the next `lasting` seconds."""
        self._world.partition([self._peer(name) for name in _names(side)], _seconds(lasting))

    def run(self, test: Awaitable[T], *, timeout: Duration | None = 86_400) -> T:
        """Advances the simulation until `test` completes, and returns its result.

        It also works inside a running event loop, which waits meanwhile, and is not awaited there.
        """
        return self._runner.run(test, _seconds(timeout))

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

    @classmethod
    def hunt(
        cls,
        test: Callable[[World], object],
        seconds: Duration | None = None,
        seed: int = 1,
        *,
        runs: int | None = None,
        kinds: Iterable[str] = _search.HUNTED_FAULTS,
        max_faults: int = 8,
        max_outage: Duration = 30,
        may_crash: Iterable[str] | None = None,
        transports: Mapping[str, Duration] | None = None,
        progress: Progress | bool | None = None,
    ) -> WorldFound:
        """Runs `test` in new worlds with random seeds and faults, and shrinks the first failure.

        `test` is a function or coroutine function of the world. The search stops after `seconds` or
        `runs`, whichever comes first, and without either after 60 s. With `runs` alone, the result
        is the same on every machine. A run has up to `max_faults` faults of these `kinds`, each of
        which ends within `max_outage` seconds. Crashes hit the peers of `may_crash`, by default all
        that have an application. A search that finds nothing proves nothing.

        A run also fails if a handler raises an exception that it does not raise without faults,
        unless it does so on purpose, to refuse a request or to reject a message.
        """
        choices = Choices(
            _search.kinds(list(_names(kinds)), _search.FAULTS),
            _search.count("max_faults", max_faults, 0),
            time_limit(_seconds(max_outage), "max_outage"),
            None if may_crash is None else list(_names(may_crash)),
        )
        rng = Random(_search.count("seed", seed, 0, bits=64))
        most = math.inf if runs is None else _search.count("runs", runs, 1)
        limit = time_limit(60 if seconds is None and runs is None else _seconds(seconds))
        with shown("searching", progress) as tell:
            search = Search(cls, test, rng, most, limit, tell)
            return WorldFound(search.hunt(_round_trips(transports), choices))

    @classmethod
    def recheck(
        cls,
        test: Callable[[World], object],
        counterexample: WorldFound | str | Path,
        *,
        runs: int = 200,
    ) -> WorldFound:
        """Repeats the failing run of `hunt`, or of a file from `WorldFound.save`.

        A change of the code can move a bug without fixing it. If the run passes, the remaining
        `runs` therefore try the same faults at other points, and other seeds. The result has a gap
        if the faults no longer fit the test.
        """
        search = Search(cls, test, Random(0), _search.count("runs", runs, 1))
        return WorldFound(search.recheck(plan_of(counterexample)))

    def __repr__(self) -> str:
        peers = _counted(len(self._applications), "peer")
        return f"<World: seed {self._seed}, {peers}, at {self.now:g} s>"

    def _repr_html_(self) -> str | None:
        return self.replay()._repr_html_() if self._record and self._applications else None

    def _peer(self, name: str) -> str:
        return _known("peer", name, self._applications)

    def _transport(self, name: str) -> str:
        return _known("transport", name, self._transports)

    def _own_transport(self, name: str, transport: str | None) -> str:
        own = self._own[self._peer(name)]
        return _known(f"transport of {name}", transport or next(iter(own), ""), own)


def _round_trips(transports: Mapping[str, Duration] | None) -> dict[str, float]:
    is_list = isinstance(transports, list | tuple | set)
    if is_list and any(isinstance(it, str) for it in transports or ()):
        raise TypeError('`transports` maps names to round-trip times, such as {"lan": 0.002}')
    return {name: _seconds(time) for name, time in dict(transports or {"lan": 0.002}).items()}


def _date(date: datetime | str | None, is_isolated: bool) -> datetime | None:
    if date is None:
        return None
    if not is_isolated:
        raise PeerglassError("with `isolated=False` the clocks are real: remove that, or `date`")
    try:
        date = datetime.fromisoformat(str(date))
    except ValueError:
        raise PeerglassError(f'`date` is {date!r}: pass a datetime, or "2030-01-01"') from None
    return date if date.tzinfo else date.replace(tzinfo=UTC)


def _known(what: str, name: str, names: Collection[str]) -> str:
    if name not in names:
        raise PeerglassError(f"unknown {what} {name!r}: choose from {', '.join(names)}")
    return name


def _names(names: Iterable[str]) -> Iterable[str]:
    return [names] if isinstance(names, str) else names


def _is_method_of_world(callback: object) -> bool:
    while isinstance(callback, functools.partial):
        callback = callback.func
    return isinstance(getattr(callback, "__self__", None), World)
