"""Conflict-free replicated data types: a counter and a set, both state-based.

Shapiro, Preguiça, Baquero and Zawirski, "Conflict-free Replicated Data Types" and "A Comprehensive
Study of Convergent and Commutative Replicated Data Types", 2011.

A replica updates its *payload* without asking anyone, and sends it to the others. The payloads form
a join semilattice: updates only move upwards, and `merge` is the least upper bound. So neither the
order of messages nor duplicates matter, and any later message makes up for a lost one.
"""

import warnings
from typing import Any

import peerglass as pg

Counts = tuple[tuple[int, ...], tuple[int, ...]]
Tagged = frozenset[tuple[str, int, int]]  # an element, and its tag: a replica and a number


@pg.message
class State:
    payload: Any
    updates: frozenset[tuple[int, int]]  # the causal history; only the invariants use it


class Replica(pg.Protocol):
    """Commands are "read", "sync", which sends the payload again, and the type's updates."""

    survives = ("payload", "updates", "count")

    def start(self, cx: pg.Context) -> None:
        self.payload = self.initial(len(cx.peers))
        self.updates: frozenset[tuple[int, int]] = frozenset()
        self.count = 0

    def on_command(self, command: Any, cx: pg.Context) -> None:
        if command not in ("read", "sync"):
            self.count += 1
            self.updates |= {(int(cx.me), self.count)}
            self.payload = self.update(command[0], command[1], int(cx.me))
            says = f"applies {command[0]}({command[1]}) locally, and reads {self.value()}"
            cx.step("update", says=says)
        elif command == "sync":
            cx.step("sync", says="sends its state to all replicas")
        if command != "read":
            for peer in cx.peers:
                if peer != cx.me:
                    cx.send(peer, State(self.payload, self.updates))
        cx.done(cx.ask, self.value())

    def on_message(self, sender: pg.Peer, message: State, cx: pg.Context) -> None:
        before, is_news = self.value(), not message.updates <= self.updates
        self.payload = self.merge(self.payload, message.payload)
        self.updates |= message.updates
        says = f"merges the state of {sender}"
        if self.value() != before:
            cx.step("merge", says=says, why=f"{before} becomes {self.value()}")
        elif is_news:
            cx.step("merge", says=says, why=f"despite new updates, its value stays {before}")

    def initial(self, replicas: int) -> Any:
        raise NotImplementedError(f"{type(self).__name__} lacks the method `initial`: define it")

    def value(self) -> Any:
        raise NotImplementedError(f"{type(self).__name__} lacks the method `value`: define it")

    def update(self, operation: str, argument: Any, me: int) -> Any:
        raise NotImplementedError(f"{type(self).__name__} lacks the method `update`: define it")

    def merge(self, x: Any, y: Any) -> Any:
        raise NotImplementedError(f"{type(self).__name__} lacks the method `merge`: define it")


def _warn_of(operation: str, meaning: str, advice: str) -> None:
    text = f'the unknown update "{operation}" is treated as "{meaning}": {advice}'
    warnings.warn(text, stacklevel=2)


class PNCounter(Replica):
    """("add", n) raises the replica's own entry of P, or of N if n is negative."""

    def initial(self, replicas: int) -> Counts:
        return (0,) * replicas, (0,) * replicas

    def value(self) -> int:
        p, n = self.payload
        return sum(p) - sum(n)

    def update(self, operation: str, argument: int, me: int) -> Counts:
        # A subclass may have updates of its own, and pass them on.
        if operation != "add" and type(self).update is PNCounter.update:
            _warn_of(operation, "add", 'write ("add", n), or ("add", -n) to subtract')
        p, n = map(list, self.payload)
        (p if argument > 0 else n)[me] += abs(argument)
        return tuple(p), tuple(n)

    def merge(self, x: Counts, y: Counts) -> Counts:
        return tuple(map(max, x[0], y[0])), tuple(map(max, x[1], y[1]))

    @pg.shows
    def show(self, show: pg.Show) -> None:
        show.value("value", self.value())
        show.cells("P", self.payload[0])
        show.cells("N", self.payload[1])
        terms = [*self.payload[0], *(-count for count in self.payload[1])]
        total = "".join(f"{term:+}" for term in terms if term)
        show.label("P - N", f"{total} = {self.value()}" if 0 < len(total) < 20 else self.value())
        show.message_label(State, "")


class ORSet(Replica):
    """The observed-remove set. Its payload is the added pairs, and the tombstones among them.

    ("add", e) gives e a unique tag. ("remove", e) removes only the tags that the replica has
    observed, so a concurrent add wins.
    """

    def initial(self, replicas: int) -> tuple[Tagged, Tagged]:
        return frozenset(), frozenset()

    def value(self) -> list[str]:
        added, removed = self.payload
        return sorted({element for element, _, _ in added - removed})

    def update(self, operation: str, argument: str, me: int) -> tuple[Tagged, Tagged]:
        added, removed = self.payload
        if operation == "add":
            return added | {(argument, me, self.count)}, removed
        if operation != "remove" and type(self).update is ORSet.update:
            _warn_of(operation, "remove", 'write ("add", e) or ("remove", e)')
        return added, removed | {pair for pair in added if pair[0] == argument}

    def merge(self, x: tuple[Tagged, Tagged], y: tuple[Tagged, Tagged]) -> tuple[Tagged, Tagged]:
        return x[0] | y[0], x[1] | y[1]

    @pg.shows
    def show(self, show: pg.Show) -> None:
        show.value("value", self.value())
        added, removed = self.payload
        show.label("elements", f"{{{', '.join(_written(added - removed)):.60}}}")
        show.message_label(State, "")
        show.cells("added", _written(added))
        show.cells("removed", _written(removed))


def _written(pairs: Tagged) -> list[str]:
    """Returns the elements with their tags. Updates count from 1, so the number 0 is no tag."""
    return [f"{element} p{peer}.{n}" if n else str(element) for element, peer, n in sorted(pairs)]
