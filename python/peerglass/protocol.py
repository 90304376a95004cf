"""User-defined protocols: sans-IO state machines whose handlers react to one peer's events."""

from __future__ import annotations

import dataclasses
import inspect
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from functools import partial, total_ordering
from operator import index
from pathlib import Path
from typing import (
    TYPE_CHECKING,
    Any,
    Literal,
    NamedTuple,
    Self,
    SupportsIndex,
    TypeVar,
    cast,
    dataclass_transform,
    overload,
)

from peerglass import _native, _platform, _values
from peerglass._native import Context, Peer, PeerglassError
from peerglass._scenario import slots
from peerglass._scenario.arguments import peer_number
from peerglass._scenario.iterables import in_order
from peerglass._warn import warn
from peerglass.show import _Marked
from peerglass.units import Duration

if TYPE_CHECKING:
    from collections.abc import Sequence

    from peerglass._outcome import Call, Outcome, Violation
    from peerglass.run import Run

T = TypeVar("T")
Hook = TypeVar("Hook", bound=Callable[[Any], Iterable[SupportsIndex]])

MESSAGES: dict[str, type] = {}
"""The latest message class of each name, including classes that are not module globals."""


Delivery = Literal["stream", "packet"]


@overload
def message(cls: type[T], *, delivery: Delivery | None = None) -> type[T]: ...
@overload
def message(*, delivery: Delivery | None = None) -> Callable[[type[T]], type[T]]: ...
@dataclass_transform(frozen_default=True)
def message(cls: type | None = None, *, delivery: Delivery | None = None) -> Any:
    """Turns a class with annotated fields into a message: a serializable frozen dataclass.

    `@message(delivery="stream")` makes its instances arrive once and in order, unless their
    connection breaks. With `"packet"`, the network can lose, duplicate and reorder them. A subclass
    inherits this. Without `delivery`, a message of 64 KiB or more travels on a stream.

    >>> @message
    ... class Ping:
    ...     n: int
    >>> Ping(3)
    Ping(n=3)
    """
    if delivery not in (None, "stream", "packet") or isinstance(cls, str):
        raise PeerglassError(
            f"invalid delivery {cls if delivery is None else delivery!r}: write "
            '@message(delivery="stream") or @message(delivery="packet")'
        )
    if cls is None:
        return partial(message, delivery=delivery)
    made = cast("Any", dataclasses.dataclass(frozen=True)(cls))
    if delivery is not None:
        made.__peerglass_delivery__ = delivery
    fields = tuple(field.name for field in dataclasses.fields(made))
    parameters = inspect.signature(made).parameters.values()
    positional = tuple(p.name for p in parameters if p.kind is p.POSITIONAL_OR_KEYWORD)
    is_plain = positional == fields and not hasattr(made, "__post_init__")
    codec = None if is_plain else _values.MessageCodec(made, fields)
    made.__peerglass_message__ = _native.Message(made, fields, codec, _values.is_streamed(made))
    MESSAGES[made.__name__] = made
    return made


def messages_of(protocol: type[Protocol]) -> list[_native.Message]:
    """Returns the classes that a protocol's type names on the wire resolve to.

    Only names are sent, and other protocols in this process may use the same ones.
    """
    return _values.visible_to(protocol, MESSAGES.values())


class Protocol:
    """The state machine of one peer. Override the handlers you need; the defaults do nothing.

    A peer's state is the attributes of `self`. A crash loses all except those named in `survives`.
    On recovery, `start` is called, these attributes are restored, and `restart` is called.

    Class attributes are parameters, which a scenario can override. Replays show the attributes of
    `self`, or what a method marked with `@shows` lists.
    """

    survives: tuple[str, ...] = ()

    def __init_subclass__(cls, **options: Any) -> None:
        super().__init_subclass__(**options)
        slots.store_in_dict(cls)

    def start(self, cx: Context) -> None:
        """Called when the peer starts, also after a crash."""

    def restart(self, cx: Context) -> None:
        """Called after a crash, once the attributes in `survives` are restored."""

    def on_message(self, sender: Peer, message: Any, cx: Context) -> None:
        """Called when a message arrives."""

    def on_timer(self, timer: Any, cx: Context) -> None:
        """Called when a timer set with `cx.wake_in` fires. Ignore timers that are obsolete."""

    def on_command(self, command: Any, cx: Context) -> None:
        """Called when the application issues a command."""

    def on_unreachable(self, peer: Peer, cx: Context) -> None:
        """Called when the network reports that a message to `peer` could not be delivered."""


def contacts(method: Hook) -> Hook:
    """Marks the method that returns the peers which this one knows: its links in a topology.

    It is called after every handler while steps are recorded, and must not change the peer.

    >>> class Node(Protocol):
    ...     @contacts
    ...     def ring(self):
    ...         return [self.successor]
    """
    return cast("Hook", _Marked(method, "__peerglass_contacts__", _contacts_hook))


def _contacts_hook(name: str) -> Callable[[object], list[Any]]:
    return lambda peer: _listed(peer, name)


def _listed(peer: object, name: str) -> list[Any]:
    listed = getattr(peer, name)()
    return list(listed) if isinstance(listed, (list, Iterable)) else listed


class Ask(NamedTuple):
    """A command that the application issues to a peer at a given time."""

    peer: int
    command: Any
    at: Duration


def ask(peer: SupportsIndex, command: Any, at: Duration = "1 s") -> Ask:
    """Schedules a command: `on_command(command)` is called on `peer` at the time `at`."""
    return Ask(peer_number(peer), command, at)


class Event:
    """An event that a peer emitted to its application. Its fields are attributes."""

    def __init__(self, name: str, fields: Mapping[str, Any]) -> None:
        self.name = name
        self.__dict__.update(fields)

    if TYPE_CHECKING:

        def __getattr__(self, name: str) -> Any: ...

    def __eq__(self, other: object) -> bool:
        if isinstance(other, str) and other == self.name:
            warn(f"an event never equals its name: write `event.name == {other!r}`")
        return isinstance(other, Event) and vars(self) == vars(other)

    def __hash__(self) -> int:
        return hash(self.name)

    def __repr__(self) -> str:
        fields = ", ".join(f"{key}={value!r}" for key, value in vars(self).items() if key != "name")
        return f"{self.name}({fields})"


@total_ordering
class SeenPeer:
    """A peer as invariants see it.

    `state` is its protocol instance, `up` whether it is running, and `events` what it has emitted
    so far. It prints, compares and converts to a number as its `Peer`.
    """

    def __init__(self, peer: Peer, state: Any, up: bool, events: Sequence[Event]) -> None:
        self.peer = peer
        self.state = state
        self.up = up
        self.events = events

    def __eq__(self, other: object) -> bool:
        return self.peer == other

    def __lt__(self, other: SeenPeer | Peer | int) -> bool:
        return int(self) < index(other)

    def __index__(self) -> int:
        return self.number

    @property
    def number(self) -> int:
        """The peer's number in the run."""
        return self.peer.number

    def __hash__(self) -> int:
        return hash(self.peer)

    def __repr__(self) -> str:
        return repr(self.peer)


class Emission(NamedTuple):
    """An event on a simulation's timeline: when it was emitted, in seconds, and by which peer."""

    time: float
    peer: Peer
    event: Event


class _Peers(NamedTuple):
    peers: tuple[SeenPeer, ...]
    """All peers by their numbers, including those that are down."""


class World(_Peers):
    """The global state that an invariant inspects.

    Only simulations have `now` and `timeline`. The model checker skips an invariant that reads
    them, and reports its search as incomplete.
    """

    # Both are for the engine, which sets the first and reads the second.
    _timed: tuple[float, tuple[Emission, ...]] | None = None
    _has_lacked_times = False
    # The same for the history, which the model checker tracks only if an invariant needs it.
    _asks: Outcome | None = None
    _has_lacked_asks = False

    @property
    def history(self) -> list[Call]:
        """The asks so far with their results, in simulations and in the model checker.

        `start` and `end` are ranks, not times: `a.end < b.start` if `a` ended before `b` began.
        """
        return self._outcome().calls()

    def _outcome(self) -> Outcome:
        if self._asks is None:
            self._has_lacked_asks = True
            raise PeerglassError("`history` needs a user-defined Protocol with `asks`")
        return self._asks

    @property
    def now(self) -> float:
        """The simulation's time, in seconds. Faults of peers' clocks do not affect it."""
        return self._times()[0]

    @property
    def timeline(self) -> tuple[Emission, ...]:
        """The events of all peers so far, in the order in which they were emitted."""
        return self._times()[1]

    def _times(self) -> tuple[float, tuple[Emission, ...]]:
        if self._timed is None:
            self._has_lacked_times = True
            raise PeerglassError("`now` and `timeline` exist only in simulations")
        return self._timed


Invariant = Callable[[World], object]
"""A function that asserts, or returns whether a property holds."""


class InvariantViolated(AssertionError, PeerglassError):
    """An invariant was violated. `run` holds the records up to the violation."""

    run: Run
    _violation: Violation | None = None

    @classmethod
    def _of(cls, violation: Violation, run: Run) -> Self:
        error = cls(str(violation))
        error.run, error._violation = run, violation
        return error

    def __reduce__(self) -> tuple[Any, ...]:
        # A `Run` cannot be pickled. Temporary records are deleted with it, so they are copied.
        state = dict(vars(self))
        if (run := state.pop("run", None)) is None:
            return type(self), self.args, state
        records = run.folder.resolve()
        if run._holder is not None:
            files = filter(Path.is_file, records.rglob("*"))
            records = {file.relative_to(records): file.read_bytes() for file in files}
        return self._restore, (self.args, records), state

    @classmethod
    def _restore(cls, args: tuple[object, ...], records: Path | dict[Path, bytes]) -> Self:
        from peerglass.run import Run

        error, holder = cls(*args), None
        # The folder may be on another machine, and raising here would hang a process pool.
        with suppress(OSError, PeerglassError):
            if isinstance(records, dict):
                holder = _platform.HeldFolder()
                for name, content in records.items():
                    file = holder.name / name
                    file.parent.mkdir(parents=True, exist_ok=True)
                    file.write_bytes(content)
                records = Path(holder.name)
            error.run = Run(records, _holder=holder)
        return error


# The released names. Pickles of 0.1.4 look for `LawBroken` in this module.
Law = Invariant
LawBroken = InvariantViolated


def survivors(protocol: type[Protocol]) -> list[str]:
    """Validates and returns the names of the attributes that survive a crash."""
    names = protocol.survives
    # An iterator would be empty from its second use on.
    if isinstance(names, str | Iterator) or not all(isinstance(name, str) for name in names):
        raise PeerglassError(
            f"`survives` of {protocol.__name__} is {names!r}: write a tuple of names, "
            'as in survives = ("vote", "log")'
        )
    return in_order(names)
