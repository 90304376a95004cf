"""Runs a `Protocol` class on real sockets, unchanged from the simulation."""

from __future__ import annotations

import asyncio
import atexit
import enum
import operator
import os
import re
import shutil
import tempfile
import weakref
from collections.abc import AsyncIterator, Callable, Iterable, Mapping
from pathlib import Path
from typing import Any, Self, TypeVar

from peerglass import _features, _native, _values, slips
from peerglass._native import Peer, PeerglassError
from peerglass._owner import _Owner
from peerglass._scenario import classes
from peerglass.protocol import Event, Protocol, survivors

T = TypeVar("T")

HERE = ("/ip4/127.0.0.1/udp/0/quic-v1", "/ip4/127.0.0.1/tcp/0")
"""The default listen addresses: ephemeral ports on the loopback interface."""

ADDRESS = re.compile(r"\s*/(ip[46]|dns[46]?|dnsaddr)/")
"""The prefix of a node's multiaddr. `/ipfs/…` is ordinary text."""

_STOPPED = "the node has stopped: create a new Node"


class Address(str):
    """A node's multiaddr with its peer ID. Pass it to `Node.meet` on another node."""

    __slots__ = ()


def identity(folder: str | Path) -> str:
    """Returns the peer ID of the node whose data directory is `folder`.

    This gives a node's address before it runs:
    `f"/ip4/192.168.1.5/udp/4001/quic-v1/p2p/{identity('data')}"`.
    """
    _features.require("net", "peerglass.identity", PeerglassError)
    return _native.identity_in(folder)


class Node:
    """A peer that runs a `Protocol` on real sockets inside an `async with` block.

    ```python
    async with pg.Node(PingPong) as a, pg.Node(PingPong) as b:
        await a.ask(b.address)
        print(await anext(a.events()))
    ```

    By default it listens on loopback only. With `lan` it accepts connections from other machines,
    and discovers peers on the LAN that run the same protocol. `listen` sets specific addresses.

    `folder` stores its identity and persistent state; without one, each start has a new identity.
    Nodes with the same `group` of addresses number its members `Peer(0)`, `Peer(1)` and so on, as
    in a simulation. `record` is a folder for its records, which `peerglass.open` reads.

    `parameters` overrides class attributes, as in a `Scenario`. `name` is the protocol's name on
    the wire, by default that of the class: nodes connect only if their names are equal.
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
        parameters: Mapping[str, Any] | None = None,
        name: str | None = None,
    ) -> None:
        _features.require("net", "peerglass.Node", PeerglassError)
        addresses = [listen] if isinstance(listen, str) else list(listen)
        slips.refuse(protocol)
        protocol = classes.configured([protocol], parameters or {})[protocol]
        self._protocol = protocol if name is None else classes.renamed(protocol, name)
        self._folder, self._record = folder, record
        self._listen = addresses
        self._lan, self._group = lan, [group] if isinstance(group, str) else list(group)
        self._remove_folder: Callable[[], None] = lambda: None
        self._native: _native.Node | None = None
        self._events: asyncio.Queue[Event | None] = asyncio.Queue()
        self._met: asyncio.Queue[Peer | None] = asyncio.Queue()
        self._why: BaseException | None = None
        self._has_stopped = False
        self._owner = _Owner(None)

    async def __aenter__(self) -> Self:
        if self._native is not None:
            raise PeerglassError("the node is already running: create a new Node")
        if self._has_stopped:
            raise PeerglassError(_STOPPED)
        loop = asyncio.get_running_loop()
        self._owner = _Owner(os.getpid())
        if self._folder is None:
            self._folder = tempfile.mkdtemp(prefix="peerglass-node-")
            self._remove_folder = weakref.finalize(self, _remove, self._folder, self._owner)
        native = await asyncio.to_thread(self._start, loop)
        self._native = native
        _RUNNING.add(self)
        self._address = Address(await asyncio.to_thread(native.address))
        return self

    def _start(self, loop: asyncio.AbstractEventLoop) -> _native.Node:
        def start(listen: list[str]) -> _native.Node:
            return _native.Node(
                self._protocol,
                survivors(self._protocol),
                self._folder or ".",
                listen,
                self._lan,
                self._group,
                self._record,
                lambda kind, what: loop.call_soon_threadsafe(self._hear, kind, what),
            )

        if self._listen or self._lan:
            return start(self._listen)
        quic, tcp = HERE
        try:
            return start([quic, tcp])
        except PeerglassError as why:
            if getattr(why, "_address", None) != quic:
                raise
        # Some systems lack the socket options that QUIC needs.
        return start([tcp])

    async def __aexit__(self, *_: object) -> None:
        if self._owner.is_forked:
            return
        _RUNNING.discard(self)
        try:
            # The native node holds the lock on the folder until it is dropped. Given its bound
            # method, the worker thread could still refer to it after this call has returned.
            last = [self._running]
            await asyncio.to_thread(lambda: last.pop().stop())
        finally:
            self._native, self._has_stopped = None, True
        self._remove_folder()

    @property
    def _running(self) -> _native.Node:
        if self._has_stopped:
            raise PeerglassError(_STOPPED)
        if self._native is None:
            raise PeerglassError("the node is not started: use `async with pg.Node(…) as node:`")
        self._owner.check()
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
        """The address at which other nodes can reach this one."""
        assert self._has_stopped or self._running
        return self._address

    async def meet(self, address: str) -> Peer:
        """Returns the `Peer` by which this node's protocol refers to the node at `address`."""
        return await asyncio.to_thread(self._running.meet, address)

    async def who(self, peer: Peer) -> Address | None:
        """Returns a peer's address, or `None` if it is unknown."""
        found = await asyncio.to_thread(self._running.who, peer)
        return None if found is None else Address(found)

    async def ask(self, command: Any) -> int:
        """Passes a command to `on_command`, and returns the number of the ask (`cx.ask`).

        Each `Address` in the command is converted to a `Peer`.
        """
        self._check()
        return await asyncio.to_thread(self._running.ask, await self._named(command))

    async def _named(self, value: Any) -> Any:
        """Returns `value` with peers in the place of addresses; without any, `value` itself."""
        parts: Iterable[Any]
        join: Callable[[Any], Any]
        if isinstance(value, enum.Enum):
            return value
        if shape := _values.shape_of(value.__class__):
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
        """Yields each event that the protocol has emitted since the start, once.

        An exception in a handler stops the protocol, and is raised here.
        """
        while (event := await self._next(self._events)) is not None:
            yield event

    async def met(self) -> AsyncIterator[Peer]:
        """Yields each peer that connects and runs the same protocol."""
        while (peer := await self._next(self._met)) is not None:
            yield peer

    async def _next(self, queue: asyncio.Queue[T | None]) -> T | None:
        self._owner.check()
        what = await queue.get()
        if what is None:
            # Leaves the end marker for other consumers.
            queue.put_nowait(None)
            self._check()
        return what

    def _check(self) -> None:
        if self._why is not None:
            raise self._why

    def __repr__(self) -> str:
        return repr(self._native) if self._native else f"<{self._protocol.__name__}, not running>"


def _remove(folder: str, owner: _Owner) -> None:
    if not owner.is_forked:
        shutil.rmtree(folder, ignore_errors=True)


_RUNNING: weakref.WeakSet[Node] = weakref.WeakSet()


@atexit.register
def _stop_all() -> None:
    """Stops all nodes: their threads call handlers, and must end before the interpreter does."""
    for node in list(_RUNNING):
        if node._owner.is_forked:
            # Its destructor takes locks that another thread may have held during the fork.
            _native.leak(node)
        else:
            node._running.stop()
