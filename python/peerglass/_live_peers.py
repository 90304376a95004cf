"""The peers of a simulation in progress, as its user and its invariants see them."""

from __future__ import annotations

import weakref
from collections.abc import Iterable
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any, NoReturn, SupportsIndex

from peerglass import _guesses, _native
from peerglass._native import Peer, PeerglassError
from peerglass._outcome import Outcome
from peerglass._warn import warn
from peerglass.faults import crash
from peerglass.protocol import Emission, Event, Protocol, World

if TYPE_CHECKING:
    from peerglass.request import Request
    from peerglass.simulation import Simulation


class State(SimpleNamespace):
    """The fields that a built-in protocol shows, as attributes (docs/stepping.md)."""

    def __getattr__(self, name: str) -> NoReturn:
        shown = ", ".join(vars(self)) or "nothing"
        raise AttributeError(f"this peer shows no field `{name}` now: it shows {shown}")


class Cells(list[str]):
    """The labels of a row of cells, numbered from `first`. `solid` has a flag for each."""

    def __init__(self, labels: list[str], first: int, solid: list[bool]) -> None:
        super().__init__(labels)
        self.first = first
        self.solid = solid


class LivePeer:
    """A peer of a simulation. Its properties follow the simulation as it advances.

    `lookup`, `put`, `get`, `share` and `fetch` are for peers that share files. A peer from
    `add_peer` first completes its join.
    """

    def __init__(self, simulation: Simulation, number: int) -> None:
        self._view = simulation._view
        # A cycle would keep the records of a simulation on disk until the garbage collector runs.
        self._owner = weakref.ref(simulation)
        self.peer = Peer(number)

    if not TYPE_CHECKING:  # A type checker would accept every assignment.

        def __setattr__(self, name: str, value: object) -> None:
            is_initialized = "peer" in vars(self)
            super().__setattr__(name, value)
            if is_initialized and isinstance(self.state, Protocol) and hasattr(self.state, name):
                warn(f"`{name}` of {self.peer} does not reach its protocol: set `.state.{name}`")

    @property
    def up(self) -> bool:
        """Whether the peer is running."""
        return self._view.native.is_up(self.peer.number)

    @property
    def state(self) -> Any:
        """A Python protocol's instance, or a built-in one's `State`. `None` before the start."""
        return self._view.state(self.peer.number)

    @property
    def events(self) -> list[Event]:
        """The events that the peer has emitted."""
        return self._view.events(self.peer.number)

    @property
    def joining(self) -> Request[int]:
        """The join of a peer from `add_peer`. Its result is the number of contacts."""
        return self._simulation._join_of(self.peer.number)

    def lookup(self, key: str | bytes | Peer | LivePeer) -> Request[list[Peer]]:
        """Finds the peers that are closest to `key`, which are those that store its value.

        Another peer stands for its id, and is the first of the result if it is found.
        """
        return self._simulation._request(self, "lookup", key)

    def put(self, key: str | bytes, value: bytes) -> Request[int]:
        """Stores `value` under `key` in the DHT. The result is the number of peers that took it."""
        if not isinstance(value, bytes | bytearray):
            remedy = "pass bytes, such as str(value).encode()"
            raise PeerglassError(f"cannot put the value {value!r}: {remedy}")
        return self._simulation._request(self, "put", key, bytes(value))

    def get(self, key: str | bytes) -> Request[bytes | None]:
        """Finds the newest value of `key` in the DHT. The result is `None` if there is none.

        It fails if no peer answers, unless this peer stores the value itself.
        """
        return self._simulation._request(self, "get", key)

    def share(self, name: str, size: str | int | None = None) -> Request[str]:
        """Shares a file of `size` (`"8 MiB"`, or bytes). The result is `name`, for `fetch`.

        Without `size`, the peer becomes one more seeder of a file that exists.
        """
        if not isinstance(size, str | SupportsIndex | None):
            raise PeerglassError('cannot share: `size` takes "8 MiB" or a whole number of bytes')
        text = size if size is None or isinstance(size, str) else f"{size} B"
        return self._simulation._request(self, "share", name, size=text)

    def fetch(self, name: str) -> Request[None]:
        """Downloads a shared file in its swarm, and then shares it too."""
        return self._simulation._request(self, "fetch", name)

    def leave(self) -> None:
        """Stops the peer at once, with no farewell, as `sim.inject(pg.crash(peer))` does."""
        if not self.up:
            raise PeerglassError(f"{self} cannot leave: it is down, or has not joined yet")
        self._simulation.inject(crash(self.peer))

    @property
    def _simulation(self) -> Simulation:
        if (simulation := self._owner()) is None:
            raise PeerglassError(
                f"the simulation of {self} is gone: keep it, as in sim = ….start()"
            )
        return simulation

    if not TYPE_CHECKING:  # Type checkers would accept every attribute.
        __getattr__ = _guesses.explains_attributes("LivePeer")

    def __index__(self) -> int:
        return self.peer.number

    def __eq__(self, other: object) -> bool:
        """It prints as its `Peer`, so it must also compare as one."""
        return self.peer == other

    def __hash__(self) -> int:
        return hash(self.peer)

    def __repr__(self) -> str:
        return repr(self.peer)


class View:
    """Reads the peers of a simulation. `outcome` is that of its Python protocol, if it has one."""

    def __init__(self, native: _native.Stepper, outcome: Outcome | None) -> None:
        self.native = native
        self._outcome = outcome
        self._timeline: list[Emission] = []
        self._events: dict[int, list[Event]] = {}
        self._is_frozen = False

    def state(self, peer: int) -> Any:
        if self._outcome is not None:
            return self._outcome.objects.get(peer)
        shown = self.native.shown(peer)
        return None if shown is None else state_of(shown)

    def events(self, peer: int) -> list[Event]:
        if self._outcome is None:
            self.timeline()
        elif not self._is_frozen:
            return self.native.told(peer)
        return list(self._events.get(peer, ()))

    def timeline(self) -> list[Emission]:
        """Returns the recorded events of a built-in protocol."""
        for peer, (name, time, fields) in self.native.events(len(self._timeline)):
            event = Event(name, fields)
            self._timeline.append(Emission(time, Peer(peer), event))
            self._events.setdefault(peer, []).append(event)
        return self._timeline

    def freeze(self) -> None:
        """Keeps what is lost when the engine is finished."""
        if self._outcome is not None:
            self._events = {peer: self.events(peer) for peer in range(self.native.peers)}
        self._is_frozen = True


class LiveWorld(World):
    """The `World` of a built-in protocol. Its timeline is built only when it is read."""

    view: View

    @property
    def now(self) -> float:
        return self.view.native.now / 1e9

    @property
    def timeline(self) -> tuple[Emission, ...]:
        return tuple(self.view.timeline())


def state_of(shown: Iterable[tuple[str, float, dict[str, Any]]]) -> State:
    """Returns a peer's state, given the kind, time and payload of each field's state record."""
    state: dict[str, Any] = {}
    for kind, time, fields in shown:
        value = _value(kind, time, fields)
        if kind in ("buckets", "tree"):
            state.setdefault(fields["field"], {})[fields.get("part", "")] = value
        else:
            state[fields["field"]] = value
    return State(**state)


def _value(kind: str, time: float, fields: dict[str, Any]) -> Any:
    """Converts the payload of a state record (docs/reference/records.md)."""
    match kind:
        case "cells":
            return Cells(fields["labels"], fields["first"], fields["solid"])
        case "buckets":
            return fields["peers"]
        case "tree":
            return fields.get("parent"), fields["label"]
        case "countdown":
            return time + fields["left"]
        case _:
            return fields["value"]
