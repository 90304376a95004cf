"""`open`: a peer on real transports."""

from __future__ import annotations

import warnings
from collections.abc import Callable, Iterable, Sequence
from contextlib import AsyncExitStack
from functools import partial
from os import PathLike, fspath
from pathlib import Path
from typing import Any, Literal, Self, Unpack

from peerglass import _native
from peerglass._native import PeerglassError
from peerglass._scenario.arguments import renamed
from peerglass.net._discovery import Discovery, _discovering
from peerglass.net._fork import _resources
from peerglass.net._keys import _as_json, _for_betanet, _Keys, _transport_names, _with_nat_traversal
from peerglass.net._peer import Net
from peerglass.net._transport import Transport, _running


def open(
    file: str | PathLike[str] | None = None,
    *,
    name: str | None = None,
    transports: Sequence[str | Transport] | None = None,
    strangers: Literal["ask", "welcome", "ignore"] | None = None,
    settings: str | PathLike[str] | None = None,
    log: str | PathLike[str] | None = None,
    mode: Literal["hybrid", "direct", "mesh", "anonymous"] | None = None,
    max_peers: int | None = None,
    listen: str | Sequence[str] = (),
    discovery: Discovery | Sequence[Discovery] = (),
    enable_nat_traversal: bool | None = None,
    carriers: Sequence[str | Transport] | None = None,
    **keys: Unpack[_Keys],
) -> Net:
    """Returns a peer that stores its identity and messages in `file`, or as `settings` specifies.

    `settings` is the path of a TOML or YAML file. `name` is the display name. `transports` are
    `lan`, `libp2p`, `websocket`, `ble`, `tor`, `mix` and instances of `Transport`, in order of
    preference. The default is `lan`; the first three in the modes `hybrid` and `direct`; `ble` in
    the mode `mesh`; and `tor` in the mode `anonymous`. `strangers` selects whether unknown
    senders are reported (`ask`), added (`welcome`) or ignored (`ignore`). `log` is a file that gets
    one line of JSON per event. `max_peers` limits connections and automatically added strangers.
    `listen` is `host:port` for `websocket`, or a multiaddr for `libp2p`. `discovery` runs while the
    peer does. Any other key of a settings file may be passed too, a table as a dictionary:
    `tor={"control": "127.0.0.1:9051"}`.

    `group` is the file that `peerglass invite` writes. The peer then talks only to others with
    that invitation, finds them, and adds them all as contacts: see docs/groups.md.

    The transport `anywhere` finds contacts behind NATs through the public IPFS network.
    `bitchat` is an alias of `ble`, and `betanet` of `websocket` with its key `covert` or `access`.
    `enable_nat_traversal` sets `libp2p.upnp`. `carriers` is the older name of `transports`.
    """
    if strangers not in (None, "ask", "welcome", "ignore"):
        raise PeerglassError(f"strangers is {strangers!r}, and has to be ask, welcome or ignore")
    if file is not None:
        _check_file(Path(file))
    argument = "transports" if carriers is None else "carriers"
    transports = renamed("transports", transports, "carriers", carriers)
    listed: list[str | Transport] = _as_list(transports or (), str | Transport, argument)
    names = None if transports is None else _transport_names(listed)
    if "betanet" in listed:
        keys["websocket"] = _for_betanet(keys.get("websocket"), "websocket" not in listed)
    if enable_nat_traversal is not None:
        has_file = settings is not None
        keys["libp2p"] = _with_nat_traversal(keys.get("libp2p"), enable_nat_traversal, has_file)
    named = {"name": name, "strangers": strangers, "mode": mode, "max_peers": max_peers}
    path = None if settings is None else fspath(settings)
    arguments = _as_json({**keys, **named, "carriers": names})
    start = partial(
        _native.open_net,
        None if file is None else fspath(file),
        settings=path,
        log=None if log is None else fspath(log),
        keys=arguments,
        listen=_as_list(listen, str, "listen"),
    )
    custom = [one for one in listed if isinstance(one, Transport)]
    check = partial(_check_mode, custom, path, arguments)
    return _Opened(check, start, custom, _as_list(discovery, Discovery, "discovery"), max_peers)


def _check_file(file: Path) -> None:
    """Explains two likely mistakes. Existing state opens under any name."""
    if file.name == ":memory:" and not file.exists():
        advice = "for a temporary peer, use a `tempfile.TemporaryDirectory()`"
        warnings.warn(f"`:memory:` is an ordinary file name here: {advice}", stacklevel=3)
    if file.suffix.lower() in (".toml", ".yaml", ".yml") and file.is_file():
        with file.open("rb") as opened:
            if opened.read(4) not in (b"", b"redb"):
                raise PeerglassError(f"{file} is a settings file: pass it as `settings=`")


def _as_list(values: Any, kind: Any, argument: str) -> list[Any]:
    """Accepts one value or several. A class in place of its instance gets a clear error."""
    is_one = isinstance(values, kind | type) or not isinstance(values, Iterable)
    items = [values] if is_one else list(values)
    for item in items:
        if not isinstance(item, kind):
            shown = _native.redact(repr(item))
            raise TypeError(f"`{argument}` cannot take {shown}: see `help(peerglass.net.open)`")
    return items


def _check_mode(transports: list[Transport], settings: str | None, keys: str) -> None:
    """Refuses a plain transport before it starts, which could already reveal the peer."""
    names = [one.name for one in transports]
    plain = [one.name for one in transports if not one.capabilities.private]
    if plain and _native.net_is_anonymous(names, settings=settings, keys=keys):
        raise PeerglassError(
            f"cannot start the transport `{plain[0]}`: the mode `anonymous` allows only "
            "private transports: remove this one"
        )


class _Opened(Net):
    """A peer that also starts and stops its custom transports and discoveries."""

    def __init__(
        self,
        check: Callable[[], None],
        start: Callable[..., _native.NetPeer],
        transports: list[Transport],
        discoveries: list[Discovery],
        max_peers: int | None,
    ) -> None:
        links: list[_native.NetLink] = []
        failed: list[tuple[str, str]] = []
        track = partial(_resources.add, self)
        super().__init__(partial(start, links=links, failed=failed, track=track))
        self.__check, self.__links, self.__failed = check, links, failed
        self.__transports, self.__discoveries = transports, discoveries
        self.__max_peers = max_peers
        self.__exits = AsyncExitStack()

    async def __aenter__(self) -> Self:
        if self._started is not None:
            return await super().__aenter__()
        self.__check()
        self.__links.clear()
        self.__failed.clear()
        async with AsyncExitStack() as exits:
            exits.callback(_resources.remove, self)
            for transport in self.__transports:
                await self.__start_transport(transport, exits)
            await super().__aenter__()
            exits.push_async_exit(super().__aexit__)
            for discovery in self.__discoveries:
                await exits.enter_async_context(_discovering(discovery, self._dialler))
            self.__exits = exits.pop_all()
        return self

    async def __aexit__(self, *_: object) -> None:
        if not self._owner.is_forked:
            await self.__exits.aclose()

    async def __start_transport(self, transport: Transport, exits: AsyncExitStack) -> None:
        """Starts a transport. The mode decides later whether a failure is an error."""
        transport.max_peers = self.__max_peers
        try:
            self.__links.append(await exits.enter_async_context(_running(transport)))
        except PeerglassError:
            if transport.status.state != "unavailable":
                raise
            self.__failed.append((transport.name, transport.status.reason or ""))
