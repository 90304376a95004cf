"""Protocols of one's own: what one peer does when something happens to it."""

from __future__ import annotations

import dataclasses
import inspect
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, NamedTuple, TypeVar, dataclass_transform

from peerglass import _native, values
from peerglass._native import Context, Peer, PeerglassError
from peerglass.arguments import peer_number

if TYPE_CHECKING:
    from collections.abc import Sequence

    from peerglass.run import Run

T = TypeVar("T")

MESSAGES: dict[str, type] = {}
"""The newest message class of each name: some stand in no module."""


@dataclass_transform(frozen_default=True)
def message(cls: type[T]) -> type[T]:
    """Makes a class with annotated fields a message: a frozen dataclass that crosses networks.

    >>> @message
    ... class Ping:
    ...     n: int
    >>> Ping(3)
    Ping(n=3)
    """
    made = dataclasses.dataclass(frozen=True)(cls)
    fields = tuple(field.name for field in dataclasses.fields(made))  # type: ignore[arg-type]
    parameters = inspect.signature(made).parameters.values()
    positional = tuple(p.name for p in parameters if p.kind is p.POSITIONAL_OR_KEYWORD)
    is_plain = positional == fields and not hasattr(made, "__post_init__")
    codec = None if is_plain else values.MessageCodec(made, fields)
    made.__peerglass_message__ = _native.Message(made, fields, codec)  # type: ignore[attr-defined]
    MESSAGES[made.__name__] = made
    return made


def messages_of(protocol: type[Protocol]) -> list[_native.Message]:
    """Returns the classes that names on the wire mean to a protocol.

    Only names cross networks, and other protocols of this process may have the same.
    """
    return values.visible_to(protocol, MESSAGES.values())


class Protocol:
    """What one peer does. Write the handlers that are needed; the others do nothing.

    A peer's state is the attributes of `self`. After a crash they are gone, but for those whose
    names stand in `survives`: `start` is called, they are put back, and `restart` is called.
    """

    survives: tuple[str, ...] = ()

    def start(self, cx: Context) -> None:
        """The peer comes up."""

    def restart(self, cx: Context) -> None:
        """The peer is back after a crash, and has what survived it."""

    def on_message(self, sender: Peer, message: Any, cx: Context) -> None:
        """A message arrived."""

    def on_timer(self, timer: Any, cx: Context) -> None:
        """What `cx.wake_in` set came back. One that is no longer wanted does nothing."""

    def on_command(self, command: Any, cx: Context) -> None:
        """The application asks for something."""

    def on_unreachable(self, peer: Peer, cx: Context) -> None:
        """A message could not be delivered, and the network says so."""


class Ask(NamedTuple):
    """Something that an application asks of its peer."""

    peer: int
    command: Any
    at: str | float


def ask(peer: int, command: Any, at: str | float = "1 s") -> Ask:
    """Has the application of a peer ask for something: `on_command(command)` is called."""
    return Ask(peer_number(peer), command, at)


class Event:
    """Something that a peer told its application. Its fields are attributes."""

    def __init__(self, name: str, fields: Mapping[str, Any]) -> None:
        self.name = name
        self.__dict__.update(fields)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Event) and vars(self) == vars(other)

    def __hash__(self) -> int:
        return hash(self.name)

    def __repr__(self) -> str:
        fields = ", ".join(f"{key}={value!r}" for key, value in vars(self).items() if key != "name")
        return f"{self.name}({fields})"


class SeenPeer:
    """A peer as laws see it: its `state` (the protocol's own object), whether it is `up`, and the
    `events` that it told so far.
    """

    def __init__(self, peer: Peer, state: Any, up: bool, events: Sequence[Event]) -> None:
        self.peer = peer
        self.state = state
        self.up = up
        self.events = events

    def __repr__(self) -> str:
        return repr(self.peer)


class World(NamedTuple):
    """Everything that a law may look at."""

    peers: tuple[SeenPeer, ...]


Law = Callable[[World], None]


class LawBroken(AssertionError, PeerglassError):
    """A law does not hold. `run` is the run until then, to look at."""

    run: Run


def survivors(protocol: type[Protocol]) -> list[str]:
    """The names of what survives a crash, if they are names."""
    names = protocol.survives
    if isinstance(names, str) or not all(isinstance(name, str) for name in names):
        raise PeerglassError(
            f"`survives` of {protocol.__name__} is {names!r}: write a tuple of names, "
            'as in survives = ("vote", "log")'
        )
    return list(names)
