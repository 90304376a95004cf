"""What a peer sends and receives."""

from __future__ import annotations

import asyncio
import logging
from dataclasses import dataclass, field
from typing import Any, Literal, Self, cast

from peerglass import _native
from peerglass._native import PeerglassError
from peerglass._owner import _SIMULATED, _Owner
from peerglass.net._base import _result
from peerglass.net._log import _log, logger
from peerglass.net._payload import _BYTES, Format, _Decodable, encode
from peerglass.net._policy import _check_policy
from peerglass.net._redelivery import Redelivery
from peerglass.net._time import Duration, _seconds

Priority = Literal["urgent", "normal", "bulk"]
State = Literal["queued", "sent", "held", "delivered", "refused", "expired", "cancelled"]
_PENDING = ("queued", "sent", "held")


@dataclass(frozen=True)
class _Content:
    """The fields common to messages, requests and broadcasts."""

    sender: str
    """The sender's authenticated public key."""
    topic: str
    body: bytes
    # Headers take no part in equality and positional patterns, which released programs rely on.
    content_type: str = field(default=_BYTES, kw_only=True, compare=False, repr=False)
    """The media type of the body, as the sender stated it."""
    id: str = field(default="", kw_only=True, compare=False, repr=False)
    """The correlation ID, which is the same at the sender."""


@dataclass(frozen=True)
class Message(_Content, _Decodable):
    """A received message. It stays on disk, and is redelivered after a restart, until accepted."""

    again: bool
    """Whether it was rejected before, or may have been delivered before a restart."""
    _item: _native.NetItem = field(repr=False)
    _owner: _Owner = field(default=_SIMULATED, kw_only=True, compare=False, repr=False)
    priority: Priority = field(default="normal", kw_only=True, compare=False, repr=False)
    rejections: int = field(default=0, kw_only=True, compare=False, repr=False)
    """How often it has been rejected, also before restarts."""
    original_topic: str | None = field(default=None, kw_only=True, compare=False, repr=False)
    """The topic that a dead letter was sent on. `None` for any other message."""
    _can_return: bool = field(default=True, kw_only=True, compare=False, repr=False)

    def accept(self) -> None:
        """Removes the message from the inbox. Call this after it is fully processed."""
        self._owner.check()
        if self._item.accept():
            _log("message accepted", self.id)

    def reject(self, redelivery: Redelivery | None = None) -> None:
        """Leaves the message in the inbox, to be delivered again after a backoff or a restart.

        Later messages overtake it. A job of a work queue frees its slot instead, and waits at its
        publisher for any worker, unless its subscription has `keep_rejected`. Only the first call
        of `accept` or `reject` has an effect.
        """
        self._owner.check()
        _check_policy("redelivery", redelivery, Redelivery)
        if not self._can_return:
            raise PeerglassError(
                f"cannot reject the message on {self.topic!r}, because reading has accepted it: "
                'subscribe with durable="name", and publish without durable=False'
            )
        if self._item.reject((redelivery or Redelivery())._to_native()):
            _log("message rejected", self.id, logging.INFO, rejections=self.rejections + 1)


@dataclass(frozen=True)
class Question(_Content, _Decodable):
    """An incoming request. If it is never answered, the requester is notified."""

    _item: _native.NetItem = field(repr=False)
    _owner: _Owner = field(default=_SIMULATED, kw_only=True, compare=False, repr=False)
    priority: Priority = field(default="normal", kw_only=True, compare=False, repr=False)

    def answer(self, answer: object, *, format: Format | None = None) -> None:
        """Sends the response, encoded as by `Net.send`."""
        if not self._try_answer(answer, format):
            raise PeerglassError(_SETTLED)

    def refuse(self, why: str) -> None:
        """Rejects the request with a reason."""
        if not self._try_refuse(why):
            raise PeerglassError(_SETTLED)

    def _try_answer(self, answer: object, format: Format | None) -> bool:
        self._owner.check()
        if is_first := self._item.answer(*encode(answer, format)):
            _log("request answered", self.id)
        return is_first

    def _try_refuse(self, why: str) -> bool:
        self._owner.check()
        if is_first := self._item.refuse(why):
            _log("request refused", self.id)
        return is_first


_SETTLED = "the request was already answered or refused"


@dataclass(frozen=True)
class Broadcast(_Content, _Decodable):
    """A message to all of the sender's online contacts. It is not stored."""


@dataclass(frozen=True)
class Stranger:
    """An unknown peer that was discovered nearby or has sent a message."""

    key: str
    name: str
    card: str
    """Its contact record, for `Net.add`."""
    has_written: bool
    """Whether it has sent messages. They are delivered once it is added."""
    namesake: str | None
    """The key of a contact of the same name: see `Net.replace`."""


_CLASSES = {
    "Message": (Message, "message received"),
    "Question": (Question, "request received"),
    "Broadcast": (Broadcast, "broadcast received"),
}


def _item(taken: tuple[str, dict[str, Any]], owner: _Owner) -> Any:
    """Builds an item from the class and the fields that the native module gives."""
    kind, fields = taken
    if kind == "Stranger":
        return Stranger(**fields)
    of, event = _CLASSES[kind]
    fields["_owner"] = owner
    # The `__init__` of a frozen dataclass would take longer than the rest of a delivery.
    item: Any = object.__new__(of)
    object.__setattr__(item, "__dict__", fields)
    if logger.isEnabledFor(logging.DEBUG):
        content = {"topic": item.topic, "bytes": len(item.body), "content_type": item.content_type}
        _log(event, item.id, sender=item.sender, **content)
    return item


class _Stream:
    """Iterates over items. Cancelling a wait loses none, and concurrent readers take turns."""

    def __init__(
        self,
        stream: _native.NetStream | _native.NetSubscriber,
        owner: _Owner,
        can_return: bool = True,
    ) -> None:
        self._stream, self._owner, self._can_return = stream, owner, can_return
        self._turn = asyncio.Lock()
        self.readers = 0
        """The number of readers that wait. The next item is theirs."""

    def take(self) -> Any:
        """Returns the next item if one is ready, and otherwise `None`."""
        taken = self._stream.take()
        if taken is None:
            return None
        if not self._can_return:
            taken[1]["_can_return"] = False
        return _item(taken, self._owner)

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Any:
        self._owner.check()
        self.readers += 1
        try:
            async with self._turn:
                while await _result(self._stream.readable):
                    if item := self.take():
                        return item
        finally:
            self.readers -= 1
        raise StopAsyncIteration


@dataclass(frozen=True)
class Person:
    """A contact."""

    key: str
    name: str
    here: bool
    """Whether the contact has responded recently."""
    waiting: int
    """The number of undelivered messages to the contact."""


@dataclass(frozen=True, kw_only=True)
class Drained:
    """The result of `Net.drain`."""

    missed: dict[str, int]
    """How many publications the peer has dropped since its start, by reason. Empty if none.

    `unconfirmed` also has those that a silent subscriber may yet confirm, so it can fall.
    """


class Unanswered(PeerglassError):
    """A request got no response."""

    became: Literal["not sent", "may have run", "refused"]
    """The outcome of the request."""
    id: str | None
    """The ID of the request, unless it failed before it got one."""

    def __init__(
        self,
        became: Literal["not sent", "may have run", "refused"],
        why: str,
        id: str | None = None,
    ) -> None:
        super().__init__(why)
        self.became, self.id = became, id

    def __reduce__(self) -> tuple[Any, ...]:
        # The default calls the class with `args`, which hold only the text.
        return _restore_error, (type(self), self.args), vars(self)


def _restore_error(kind: type[Exception], args: tuple[object, ...]) -> Exception:
    return kind.__new__(kind, *args)


@dataclass(frozen=True, repr=False)
class Sent:
    """An outgoing message that is stored on the local disk."""

    _sent: _native.NetSent = field(repr=False)
    _owner: _Owner = field(default=_SIMULATED, kw_only=True, compare=False, repr=False)
    _logged: set[str] = field(default_factory=set, init=False, compare=False, repr=False)

    @property
    def id(self) -> str:
        """The message ID, which is the same in every retransmission and at the receiver."""
        return self._sent.id()

    @property
    def state(self) -> State:
        """`queued`, `sent`, `held`, `delivered`, `refused`, `expired` or `cancelled`."""
        self._owner.check()
        return cast("State", self._sent.state())

    async def delivered(self, timeout: Duration | None = None) -> None:
        """Waits until the message is on the receiver's disk.

        Raises `TimeoutError` after `timeout` seconds; sending continues.
        """
        self._owner.check()
        timeout = _seconds(timeout)
        try:
            async with asyncio.timeout(timeout if self.state in _PENDING else None):
                await _result(self._sent.delivered)
        except TimeoutError:
            failures = await _result(self._sent.dial_failures)
            late = f"the message is not delivered after {timeout} s, and is still being sent"
            raise TimeoutError(late + failures) from None
        finally:
            self._log_outcome()

    def __repr__(self) -> str:
        return f"<Sent {self.id}: {self._sent.state()}>"

    def _watch(self) -> None:
        """Logs the outcome even if the application never waits for it."""
        if logger.isEnabledFor(logging.INFO):
            loop = asyncio.get_running_loop()
            self._sent.delivered(lambda *_: loop.call_soon_threadsafe(self._log_outcome))

    def _log_outcome(self) -> None:
        state = self.state
        if state not in (*_PENDING, *self._logged):
            self._logged.add(state)
            level = logging.DEBUG if state == "delivered" else logging.INFO
            _log(f"message {state}", self.id, level)
