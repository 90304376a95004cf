"""Simulated messages and timers, and what an interceptor can do to a message (docs/stepping.md)."""

from __future__ import annotations

import copy
import dataclasses
from collections.abc import Callable
from functools import cached_property
from typing import Any, NamedTuple, NoReturn

from peerglass import _native
from peerglass._native import Peer, PeerglassError
from peerglass.units import Duration, nanoseconds, seconds

LONGEST_DELAY = 2**62
"""In nanoseconds: the virtual clock has 64 bits."""

Key = tuple[int, int, int, int]
"""A pending event: its time in nanoseconds, its peer, its source, and the source's counter."""

RETURNS = (
    "return None to pass the message, or packet.drop(), packet.delay(time), packet.duplicate() or "
    "packet.replace(…)"
)


class Action(NamedTuple):
    """Something that was done to a simulation. `Scenario.start` repeats a list of these.

    `kind` is `inject`, `ask`, `add_peer`, `request`, `heal`, `fire`, `deliver_in_flight`,
    `drop_in_flight`, `delay_in_flight` or `duplicate_in_flight`, `position` is the number of events
    before it, and `fingerprint` a hash of their records. Or `kind` is an interceptor's `drop`,
    `delay`, `duplicate` or `replace`, and `position` is the number of the message.
    """

    kind: str
    position: int
    time_ns: int
    """The simulated time in nanoseconds."""
    value: Any = None
    fingerprint: int | None = None


class _Fields(dict[str, Any]):
    """A packet's fields. Assigning to one would not change the message."""

    def __setitem__(self, name: str, value: Any) -> NoReturn:
        raise PeerglassError(f"a packet is read-only: return packet.replace({name}={value!r})")

    def __reduce__(self) -> tuple[Any, ...]:
        """A copy is an ordinary dict."""
        return dict, (dict(self),)


class Packet:
    """A copy of a message between two simulated peers."""

    def __init__(self, native: _native.Packet) -> None:
        self._native = native

    @property
    def sender(self) -> Peer:
        """The peer that sent the message."""
        return self._native.sender

    @property
    def receiver(self) -> Peer:
        """The peer that the message is for."""
        return self._native.receiver

    @property
    def type(self) -> str:
        """The message's name in the records: `APPEND`, or the name of its Python class."""
        return self._native.name

    @property
    def size(self) -> int:
        """The size on the wire, in bytes."""
        return self._native.size

    @cached_property
    def fields(self) -> dict[str, Any]:
        """The message's fields: those of its dataclass, or else those in the records."""
        if self._native.is_python and dataclasses.is_dataclass(message := self.message):
            names = [it.name for it in dataclasses.fields(message)]
            return _Fields({name: getattr(message, name) for name in names})
        return _Fields(self._native.fields())

    @cached_property
    def message(self) -> Any:
        """A Python protocol's message object, or the bytes of a built-in protocol's message."""
        return self._native.message()

    @property
    def wire(self) -> dict[str, Any]:
        """The fields that `replace` can change. A built-in protocol's are its protobuf fields."""
        return self.fields if self._native.is_python else _Fields(self._native.wire())

    def __repr__(self) -> str:
        fields = "".join(f" {name}={value!r}" for name, value in self.fields.items())
        return f"<{self.type} {self.sender} → {self.receiver}{fields}>"


class InFlight(Packet):
    """A message that was sent, and neither delivered nor dropped.

    `due` is when it reaches the receiver or its downlink, in seconds. It is `None` while that
    depends on other transfers, or on a paused receiver, and so is `record`, the number of its
    `sent` record.
    """

    def __init__(
        self,
        native: _native.Packet,
        due_ns: int | None,
        _key: Key | None = None,
        _record: int | None = None,
    ) -> None:
        super().__init__(native)
        self.due = None if due_ns is None else due_ns / 1e9
        self.record = _record
        self._key = _key


class Timer:
    """A timer that `peer` has set, and that fires at `due`, in seconds.

    `name` is its name in the records. That of a Python protocol is its value as text.
    """

    def __init__(self, key: Key, name: str, fields: dict[str, Any]) -> None:
        self.peer = Peer(key[1])
        self.due = key[0] / 1e9
        self.name = str(fields.get("value", name)) if name == "timer" else name
        self._key = key

    def __repr__(self) -> str:
        return f"<Timer {self.name} of {self.peer}, due at {self.due:g} s>"


class Intercepted(Packet):
    """A message that is about to leave its sender at `time`, in seconds.

    An interceptor returns the result of one of its methods, or `None` to pass the message.
    """

    def __init__(self, native: _native.Packet, number: int, time_ns: int) -> None:
        super().__init__(native)
        self.time = time_ns / 1e9
        self._position = number, time_ns
        self._is_decided = False

    def drop(self) -> Action:
        """Loses the message."""
        return self._action("drop")

    def delay(self, time: Duration) -> Action:
        """Adds `time` (`"50 ms"`, or seconds) to the message's latency."""
        return self._action("delay", _delay_ns(time))

    def duplicate(self) -> Action:
        """Delivers the message twice."""
        return self._action("duplicate")

    def replace(self, *message: Any, **changes: Any) -> Action:
        """Sends another `message` instead, or this one with some of its `wire` fields changed."""
        if len(message) + bool(changes) != 1:
            raise PeerglassError("`replace` takes either one message, or fields as keywords")
        value = message[0] if message else self._changed(changes)
        self._native.check_replacement(value)
        return self._action("replace", copy.deepcopy(value))

    def _changed(self, changes: dict[str, Any]) -> Any:
        if not self._native.is_python:
            return self._native.rewritten(changes)
        if not hasattr(self.message, "__dataclass_fields__"):
            raise PeerglassError(f"{self.message!r} is no dataclass: pass a whole new message")
        return dataclasses.replace(self.message, **changes)

    def _action(self, kind: str, value: Any = None) -> Action:
        self._is_decided = True
        return Action(kind, *self._position, value)

    def _ask(self, intercept: Interceptor) -> Action | None:
        """Returns the interceptor's verdict on this message."""
        name = getattr(intercept, "__name__", intercept)
        try:
            verdict: object = intercept(self)
        except Exception as error:
            error.add_note(f"raised in the interceptor `{name}`, for {self!r} at {self.time} s")
            raise
        if isinstance(verdict, Action) and verdict[1:3] == self._position:
            return verdict
        if verdict is not None:
            raise PeerglassError(f"the interceptor `{name}` returned {verdict!r}: {RETURNS}")
        if self._is_decided:
            raise PeerglassError(f"the interceptor `{name}` did not return its verdict: {RETURNS}")
        return None


def _delay_ns(time: Duration) -> int:
    if not 0 <= seconds(time) <= LONGEST_DELAY / 1e9:
        raise PeerglassError(f"cannot delay a message by {time}: choose 0 s to 146 years")
    return nanoseconds(time)


Interceptor = Callable[[Intercepted], Action | None]
