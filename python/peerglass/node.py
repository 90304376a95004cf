"""Protocols of one's own between real peers: the class that was simulated, on sockets."""

from __future__ import annotations

import asyncio
import atexit
import enum
import operator
import re
import tempfile
import weakref
from collections.abc import AsyncIterator, Callable, Iterable
from pathlib import Path
from typing import Any, Self, TypeVar

from peerglass import _native, slips, values
from peerglass._native import Peer, PeerglassError
from peerglass.protocol import Event, Protocol, survivors

T = TypeVar("T")

HERE = ("/ip4/127.0.0.1/udp/0/quic-v1", "/ip4/127.0.0.1/tcp/0")
"""Any port, for programs on this machine only."""

ADDRESS = re.compile(r"\s*/(ip[46]|dns[46]?|dnsaddr)/")
"""How the address of a node begins. `/ipfs/…` is ordinary text."""

_STOPPED = "this node has stopped: make another one"


class Address(str):
    """Who a node is and where: a text that can be printed here and given to `meet` there."""

    __slots__ = ()


def identity(folder: str | Path) -> str:
    """The id of the node that keeps its data in `folder`. So its address is known before it runs:
    `f"/ip4/192.168.1.5/udp/4001/quic-v1/p2p/{identity('data')}"`.
    """
    return _native.identity_in(folder)


class Node:
    """A peer on real sockets that runs a `Protocol`, as long as the `async with` block does.

    ```python
    async with pg.Node(PingPong) as a, pg.Node(PingPong) as b:
        await a.ask(b.address)
        print(await anext(a.events()))
    ```

    By itself it can be reached from this machine only. With `lan` it listens to others, and those
    on the same network who run the same protocol are met by themselves; for one address, say
    `listen`.

    `folder` keeps its identity and what survives a crash; without one it is another peer each
    time. Nodes with the same `group` of addresses call its members `Peer(0)`, `Peer(1)` and so on,
    as in a simulation. `record` is a folder that takes its records, for `peerglass.open`.
    """

    def __init__(
        self,
        protocol: type[Protocol],
        *,
        folder: str | Path | None = None,
        lan: bool = False,
        listen: str | Iterable[str] = (),
        group: Iterable[str] = (),
        record: str | Path | None = None,
    ) -> None:
        addresses = [listen] if isinstance(listen, str) else list(listen)
        slips.refuse(protocol)
        self._protocol = protocol
        self._folder, self._record = folder, record
        self._listen = addresses or ([] if lan else list(HERE))
        self._lan, self._group = lan, [group] if isinstance(group, str) else list(group)
        self._holder: tempfile.TemporaryDirectory[str] | None = None
        self._native: _native.Node | None = None
        self._events: asyncio.Queue[Event | None] = asyncio.Queue()
        self._met: asyncio.Queue[Peer | None] = asyncio.Queue()
        self._why: BaseException | None = None
        self._has_stopped = False

    async def __aenter__(self) -> Self:
        if self._native is not None:
            raise PeerglassError("this node runs already: make another one")
        if self._has_stopped:
            raise PeerglassError(_STOPPED)
        loop = asyncio.get_running_loop()
        if self._folder is None:
            self._holder = tempfile.TemporaryDirectory(prefix="peerglass-node-")
        native = await asyncio.to_thread(
            _native.Node,
            self._protocol,
            survivors(self._protocol),
            self._folder or (self._holder.name if self._holder else "."),
            self._listen,
            self._lan,
            self._group,
            self._record,
            lambda kind, what: loop.call_soon_threadsafe(self._hear, kind, what),
        )
        self._native = native
        _RUNNING.add(self)
        self._address = Address(await asyncio.to_thread(native.address))
        return self

    async def __aexit__(self, *_: object) -> None:
        _RUNNING.discard(self)
        try:
            await asyncio.to_thread(self._running.stop)
        finally:
            # The native node holds the lock on the folder until it is dropped.
            self._native, self._has_stopped = None, True
        if self._holder is not None:
            self._holder.cleanup()

    @property
    def _running(self) -> _native.Node:
        if self._has_stopped:
            raise PeerglassError(_STOPPED)
        if self._native is None:
            raise PeerglassError("this node does not run yet: `async with pg.Node(…) as node:`")
        return self._native

    def _hear(self, kind: str, what: Any) -> None:
        if kind == "told":
            self._events.put_nowait(what)
        elif kind == "met":
            self._met.put_nowait(what)
        else:
            self._why = what
            self._events.put_nowait(None)
            self._met.put_nowait(None)

    @property
    def address(self) -> Address:
        """Who it is and where, for others."""
        assert self._has_stopped or self._running
        return self._address

    async def meet(self, address: str) -> Peer:
        """The peer at an address, as the protocol on this node names it."""
        return await asyncio.to_thread(self._running.meet, address)

    async def who(self, peer: Peer) -> Address | None:
        """Who a peer is and where, if this node knows."""
        found = await asyncio.to_thread(self._running.who, peer)
        return None if found is None else Address(found)

    async def ask(self, command: Any) -> None:
        """Has the protocol's `on_command` called. An `Address` in it becomes the `Peer`."""
        self._check()
        await asyncio.to_thread(self._running.ask, await self._named(command))

    async def _named(self, value: Any) -> Any:
        """Returns `value` with peers in the place of addresses; without any, `value` itself."""
        parts: Iterable[Any]
        join: Callable[[Any], Any]
        if isinstance(value, enum.Enum):
            return value
        if shape := values.shape_of(value.__class__):
            try:
                parts, join = shape.split(value), shape.join
            except ValueError:
                return value
        elif isinstance(value, str):
            return await self.meet(value.strip()) if ADDRESS.match(value) else value
        elif isinstance(value, dict):
            parts, join = list(value.items()), dict
        elif isinstance(value, list | tuple | set | frozenset):
            parts, join = list(value), type(value)
        else:
            return value
        named = tuple([await self._named(part) for part in parts])
        return value if all(map(operator.is_, named, parts)) else join(named)

    async def events(self) -> AsyncIterator[Event]:
        """What the protocol tells with `cx.emit`, from the start, each once. A handler that raises
        ends the protocol, and its exception comes out here.
        """
        while (event := await self._next(self._events)) is not None:
            yield event

    async def met(self) -> AsyncIterator[Peer]:
        """Each peer that is connected and runs the same protocol: somebody to talk to."""
        while (peer := await self._next(self._met)) is not None:
            yield peer

    async def _next(self, queue: asyncio.Queue[T | None]) -> T | None:
        what = await queue.get()
        if what is None:
            # Whoever comes next hears it too.
            queue.put_nowait(None)
            self._check()
        return what

    def _check(self) -> None:
        if self._why is not None:
            raise self._why

    def __repr__(self) -> str:
        return repr(self._native) if self._native else f"<{self._protocol.__name__}, not running>"


_RUNNING: weakref.WeakSet[Node] = weakref.WeakSet()


@atexit.register
def _stop_all() -> None:
    """Nodes call handlers from threads of their own, which must end before the interpreter does."""
    for node in list(_RUNNING):
        node._running.stop()
