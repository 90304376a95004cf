"""Runs a `Protocol` class as a Maelstrom node: `peerglass maelstrom test --bin FILE.py:CLASS`.

A client's request reaches `on_command` as a dict, and `cx.done(cx.ask, fields)` answers it. The
node is an ordinary program that waits in `select`, so it runs in real and in virtual time.
"""

from __future__ import annotations

import contextlib
import heapq
import itertools
import json
import math
import random
import sys
import time
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any, TypeVar, cast

from peerglass import _platform, _source_file, _values, slips, units
from peerglass._native import Context, Peer, PeerglassError
from peerglass.protocol import MESSAGES, Protocol, survivors

__all__ = ["serve"]

T = TypeVar("T")

_SERVICES = ("lin-kv", "seq-kv", "lww-kv", "lin-tso")
_COLLECTIONS: dict[str, Any] = {"tuple": tuple, "set": set, "frozenset": frozenset}


def serve(protocol: type[Protocol]) -> None:
    """Runs `protocol` as a node on standard input and output, until the input ends."""
    slips.refuse(protocol)
    # The protocol's own `print` must not end up among the messages.
    output, sys.stdout = sys.stdout, sys.stderr
    node, stdin, unread = _Node(protocol), _platform.Input(), b""
    while True:
        if (data := stdin.read(node.time_to_next_timer())) is not None:
            if not data:
                return
            *lines, unread = (unread + data).split(b"\n")
            for line in lines:
                node.receive(json.loads(line))
        node.fire_timers()
        # As in the simulator, state is durable before the messages that depend on it leave.
        node.save()
        output.writelines(node.outbox)
        output.flush()
        node.outbox.clear()


class _Node:
    """One peer, and the `cx` of its handlers."""

    def __init__(self, protocol: type[Protocol]) -> None:
        self.me, self.peers, self.ask = Peer(0), tuple[Peer, ...](), 0
        self.outbox: list[str] = []
        self._state = protocol()
        self._survivors = survivors(protocol)
        self._saved = ""
        self._names: list[str] = []
        self._start = time.monotonic()
        self._timers: list[tuple[float, int, Any]] = []
        self._numbers = itertools.count(1)
        self._asks: dict[int, dict[str, Any]] = {}

    @property
    def now(self) -> float:
        return time.monotonic() - self._start

    def send(self, to: Peer | int | str, message: Any, *, size: int = 0) -> None:
        if to in _SERVICES:
            self._write(str(to), {"msg_id": next(self._numbers), **message})
        elif not isinstance(to, str) and 0 <= int(to) < len(self._names):
            body = {"type": type(message).__name__, "value": _encode(message)}
            self._write(self._names[to], body)
        else:
            raise PeerglassError(f"cannot send to {to!r}: name one of `cx.peers`, or a service")

    def wake_in(self, delay: units.Duration, timer: Any = None) -> None:
        heapq.heappush(self._timers, (self.now + units.seconds(delay), next(self._numbers), timer))

    def done(self, ask: int, result: Any = None) -> None:
        if not isinstance(result, dict | None):
            raise PeerglassError(f"the result {result!r} is no dict: pass the reply's fields")
        if request := self._asks.pop(ask, None):
            self._reply(request, result or {})

    def emit(self, name: str, /, **fields: Any) -> None:
        print(f"{self.now:.6f} {name} {fields}", file=sys.stderr)

    step = emit

    def trace(self, operation: int, name: str, /, **fields: Any) -> None:
        self.emit(f"#{operation} {name}", **fields)

    def choose(self, options: Iterable[T]) -> T:
        return random.choice(list(options))

    def random(self) -> float:
        return random.random()

    def receive(self, message: dict[str, Any]) -> None:
        sender, body, cx = message["src"], message["body"], cast("Context", self)
        if sender in self._names:
            self._state.on_message(self._peer(sender), _decode(body["value"]), cx)
        elif sender in _SERVICES:
            self._state.on_message(cast("Any", sender), body, cx)
        elif body["type"] == "init":
            self._begin(body["node_id"], body["node_ids"])
            self._reply(message, {})
        else:
            self.ask = next(self._numbers)
            self._asks[self.ask] = message
            command = {name: value for name, value in body.items() if name != "msg_id"}
            if body["type"] == "topology":
                links = body["topology"].items()
                command["topology"] = {self._peer(a): [*map(self._peer, b)] for a, b in links}
                self.done(self.ask)
            self._state.on_command(command, cx)

    def time_to_next_timer(self) -> float | None:
        return max(self._timers[0][0] - self.now, 1e-6) if self._timers else None

    def fire_timers(self) -> None:
        """Fires those that are due. Any that they set wait, so that input is not starved."""
        due, now = [], self.now + 1e-9
        while self._timers and self._timers[0][0] <= now:
            due.append(heapq.heappop(self._timers)[2])
        for timer in due:
            self._state.on_timer(timer, cast("Context", self))

    def save(self) -> None:
        """Writes the attributes in `survives` to the working directory, if they have changed."""
        if self._names:
            kept = {name: it for name, it in vars(self._state).items() if name in self._survivors}
            if (text := json.dumps(_encode(kept))) != self._saved:
                part = self._file().with_suffix(".part")
                part.write_bytes(text.encode())
                _platform.when_unused(lambda: part.replace(self._file()))
                self._saved = text

    def _begin(self, name: str, names: list[str]) -> None:
        self._names = names
        self.me, self.peers = self._peer(name), tuple(map(self._peer, names))
        self._state.start(cast("Context", self))
        # The file also tells a restart from the first start.
        if self._file().exists():
            vars(self._state).update(_decode(json.loads(self._file().read_bytes())))
            self._state.restart(cast("Context", self))

    def _file(self) -> Path:
        return Path(f"{self._names[self.me]}.state")

    def _peer(self, name: str) -> Peer:
        return Peer(self._names.index(name))

    def _reply(self, request: dict[str, Any], fields: dict[str, Any]) -> None:
        kind, msg_id = request["body"]["type"], request["body"]["msg_id"]
        self._write(request["src"], {"type": f"{kind}_ok", **fields, "in_reply_to": msg_id})

    def _write(self, dest: str, body: dict[str, Any]) -> None:
        message = {"src": self._names[self.me], "dest": dest, "body": body}
        self.outbox.append(json.dumps(message, default=_plain) + "\n")


def _plain(value: Any) -> Any:
    """Converts what a client or service gets, and JSON lacks."""
    return int(value) if isinstance(value, Peer) else list(value)


def _encode(value: Any) -> Any:
    """Returns a message between peers as JSON. An object has one key, which names its type."""
    cls = type(value)
    if cls in (type(None), bool, int, str) or (cls is float and math.isfinite(value)):
        return value
    if cls is list:
        return [_encode(item) for item in value]
    if cls is dict:
        return {"dict": [[_encode(key), _encode(item)] for key, item in value.items()]}
    if cls in _COLLECTIONS.values():
        return {cls.__name__: [_encode(item) for item in value]}
    if cls is Peer:
        return {"Peer": int(value)}
    if cls in (bytes, float):
        return {cls.__name__: value.hex()}
    if shape := _values.shape_of(cls):
        is_message = MESSAGES.get(cls.__name__) is cls
        name = f"@{cls.__name__}" if is_message else f"{cls.__module__}:{cls.__qualname__}"
        return {name: [_encode(part) for part in shape.split(value)]}
    raise PeerglassError(
        f"cannot send the type {cls.__name__}: use plain values or a `@message` class"
    )


def _decode(value: Any) -> Any:
    if not isinstance(value, dict):
        return [_decode(item) for item in value] if isinstance(value, list) else value
    [(name, parts)] = value.items()
    built_in: dict[str, Callable[[Any], Any]] = {"dict": dict, "Peer": Peer, **_COLLECTIONS}
    built_in |= {"bytes": bytes.fromhex, "float": float.fromhex}
    if name in built_in:
        return built_in[name](_decode(parts))
    # Every node runs the same program, so the class has been imported here too.
    module, _, path = name.partition(":")
    cls: Any = sys.modules[module] if path else MESSAGES[name.removeprefix("@")]
    for attribute in path.split(".") if path else ():
        cls = getattr(cls, attribute)
    return cast("Any", _values.shape_of(cls)).join(tuple(_decode(parts)))


def _load(file: Path, name: str) -> type[Protocol]:
    with contextlib.redirect_stdout(sys.stderr):
        module = _source_file.load(file, "__node__")
    if not hasattr(module, name):
        raise PeerglassError(f"{file} defines no `{name}`: name a subclass of `Protocol`")
    return getattr(module, name)


if __name__ == "__main__":
    serve(_load(Path(sys.argv[1]), sys.argv[2]))
