"""Erasure coding with repair.

Rodrigues and Liskov, "High Availability in DHTs: Erasure Coding vs. Replication", 2005; Reed and
Solomon, "Polynomial Codes over Certain Finite Fields", 1960.

The k bytes of a block are the values at 0 … k - 1 of a polynomial of degree below k, modulo the
prime 257. Fragment i is its value at i, and any k values determine it. So n fragments take n/k
times the space, and survive the loss of any n - k. Replication is the case k = 1.
"""

from typing import Any

import peerglass as pg

PRIME = 257


def evaluate(points: dict[int, int], x: int) -> int:
    """Lagrange interpolation: returns the value at x of the polynomial through `points`."""
    if x in points:
        return points[x]
    total = 0
    for i, value in points.items():
        numerator, denominator = value, 1
        for j in points.keys() - {i}:
            numerator, denominator = numerator * (x - j), denominator * (i - j)
        total += numerator * pow(denominator, -1, PRIME)
    return total % PRIME


def decode(fragments: dict[int, int], k: int) -> bytes:
    """Returns the block from any k of its fragments."""
    points = dict(list(fragments.items())[:k])
    return bytes(evaluate(points, x) for x in range(k))


@pg.message
class Store:
    index: int
    value: int


@pg.message
class Fetch:
    ask: int


@pg.message
class Fragment:
    ask: int
    index: int
    value: int


class Holder(pg.Protocol):
    survives = ("fragment",)

    def start(self, cx: pg.Context) -> None:
        self.fragment: Store | None = None

    def on_message(self, sender: pg.Peer, message: Store | Fetch, cx: pg.Context) -> None:
        if isinstance(message, Store):
            cx.step("keep", says=f"stores fragment {message.index}")
            self.fragment = message
        elif self.fragment is not None:
            cx.send(sender, Fragment(message.ask, self.fragment.index, self.fragment.value))

    @pg.shows
    def show(self, show: pg.Show) -> None:
        show.role("role", "spare" if self.fragment is None else "holder")
        if self.fragment is not None:
            show.value("fragment", f"f({self.fragment.index}) = {self.fragment.value}")


class Owner(pg.Protocol):
    """p0 stores one block by ("put", k bytes), and keeps no copy.

    "get" returns the block, or None if too few holders answer. "repair" also replaces the others.
    """

    k, n = 3, 5
    timeout = 0.2
    _setup_commands = ("put",)  # so the live controls do not offer a second one

    def start(self, cx: pg.Context) -> None:
        self.holders: dict[int, pg.Peer] = {}
        self.spares = list(cx.peers[1:])
        self.answers: dict[int, dict[int, int]] = {}

    def on_command(self, command: Any, cx: pg.Context) -> None:
        if command in ("get", "repair"):
            self.answers[cx.ask] = {}
            for holder in self.holders.values():
                cx.send(holder, Fetch(cx.ask))
            cx.wake_in(self.timeout, (command, cx.ask))
        elif len(command[1]) != self.k or self.holders:
            raise ValueError(f"cannot put {command[1]!r}: put one block of {self.k} bytes, once")
        else:
            cx.step("encode", says=f"encodes {command[1]!r} as {self.n} fragments")
            cx.emit("put", block=command[1])
            self.place(command[1], list(range(self.n)), cx)
            cx.done(cx.ask)

    def on_message(self, sender: pg.Peer, message: Fragment, cx: pg.Context) -> None:
        if message.ask in self.answers:
            self.answers[message.ask][message.index] = message.value

    def on_timer(self, timer: tuple[str, int], cx: pg.Context) -> None:
        command, ask = timer
        fragments = self.answers.pop(ask)
        block = decode(fragments, self.k) if len(fragments) >= self.k else None
        says = "cannot decode the block" if block is None else "decodes the block"
        cx.step("decode", says=says, why=f"the fragments {sorted(fragments)} give {block!r}")
        cx.emit("decoded", block=block, fragments=len(fragments))
        if command == "repair" and block is not None:
            self.repair(block, [index for index in range(self.n) if index not in fragments], cx)
        cx.done(ask, block)

    def repair(self, block: bytes, missing: list[int], cx: pg.Context) -> None:
        """The cost of coding: to replace one fragment, the owner had to download k."""
        self.place(block, missing, cx)

    def place(self, block: bytes, indices: list[int], cx: pg.Context) -> None:
        for index in indices[: len(self.spares)]:
            self.holders[index] = self.spares.pop(0)
            cx.step("place", says=f"computes fragment {index} for {self.holders[index]}")
            cx.send(self.holders[index], Store(index, evaluate(dict(enumerate(block)), index)))

    @pg.shows
    def show(self, show: pg.Show) -> None:
        show.cells("holders", self.holders.values())
        show.edges("holder", self.holders.values())
        show.message_label(Store, "store f({index}) = {value}")
        show.message_label(Fragment, "f({index}) = {value}")
        show.message_label(Fetch, "")
