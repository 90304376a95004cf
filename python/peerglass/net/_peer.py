"""The messaging peer, and what it sends and receives."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, Literal, Self

from peerglass import _native
from peerglass._native import PeerglassError
from peerglass.net._base import _result
from peerglass.net._connect import _Connect
from peerglass.net._credits import _Credits
from peerglass.net._gateways import _Gateways
from peerglass.net._services import _Services

__all__ = ["Broadcast", "Message", "Net", "Person", "Question", "Sent", "Stranger", "Unanswered"]

Body = str | bytes


def _bytes(body: Body) -> bytes:
    if not isinstance(body, str | bytes | bytearray | memoryview):
        raise TypeError(
            f"cannot send a {type(body).__name__}: pass text or bytes, as json.dumps does"
        )
    return body.encode() if isinstance(body, str) else bytes(body)


@dataclass(frozen=True)
class _Said:
    """The fields common to all payloads received from a peer."""

    sender: str
    """The sender's authenticated public key."""
    topic: str
    body: bytes

    @property
    def text(self) -> str:
        """The body decoded as UTF-8, with invalid bytes replaced."""
        return self.body.decode(errors="replace")


@dataclass(frozen=True)
class Message(_Said):
    """A received message. It stays on disk, and is redelivered after a restart, until accepted."""

    again: bool
    """Whether it may already have been delivered before a restart."""
    _item: _native.NetItem = field(repr=False)

    def accept(self) -> None:
        """Removes the message from the inbox. Call this after it is fully processed."""
        self._item.accept()


@dataclass(frozen=True)
class Question(_Said):
    """An incoming request. If it is never answered, the requester is notified."""

    _item: _native.NetItem = field(repr=False)

    def answer(self, answer: Body) -> None:
        """Sends the response."""
        self._settle(self._item.answer(_bytes(answer)))

    def refuse(self, why: str) -> None:
        """Rejects the request with a reason."""
        self._settle(self._item.refuse(why))

    @staticmethod
    def _settle(is_first: bool) -> None:
        if not is_first:
            raise PeerglassError("the request was already answered or refused")


@dataclass(frozen=True)
class Broadcast(_Said):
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


_ITEMS: dict[str, type[Message | Question | Broadcast | Stranger]] = {
    of.__name__: of for of in (Message, Question, Broadcast, Stranger)
}


@dataclass(frozen=True)
class Person:
    """A contact."""

    key: str
    name: str
    here: bool
    """Whether the contact has responded recently."""
    waiting: int
    """The number of undelivered messages to the contact."""


class Unanswered(PeerglassError):
    """A request got no response."""

    became: Literal["not sent", "may have run", "refused"]
    """The outcome of the request."""

    def __init__(self, became: Literal["not sent", "may have run", "refused"], why: str) -> None:
        super().__init__(why)
        self.became = became


@dataclass(frozen=True)
class Sent:
    """An outgoing message that is stored on the local disk."""

    _sent: _native.NetSent = field(repr=False)

    @property
    def id(self) -> str:
        """The message ID, which is the same in every retransmission."""
        return self._sent.id()

    @property
    def state(self) -> str:
        """`queued`, `sent`, `held`, `delivered`, `refused`, `expired` or `cancelled`."""
        return self._sent.state()

    async def delivered(self, timeout: float | None = None) -> None:
        """Waits until the message is on the receiver's disk.

        Raises `TimeoutError` after `timeout` seconds; sending continues.
        """
        try:
            async with asyncio.timeout(timeout):
                await _result(self._sent.delivered)
        except TimeoutError:
            failures = await _result(self._sent.dial_failures)
            late = f"the message is not delivered after {timeout} s, and is still being sent"
            raise TimeoutError(late + failures) from None


class Net(_Connect, _Services, _Gateways, _Credits):
    """A messaging peer: an identity, contacts and messages. It runs inside `async with`."""

    def __init__(self, peer: _native.NetPeer | Callable[[], _native.NetPeer]) -> None:
        self._start = peer if callable(peer) else None
        self._started = None if callable(peer) else peer
        self._coming: asyncio.Future[Any] | None = None
        self._turn = asyncio.Lock()

    async def __aenter__(self) -> Self:
        if self._start is None or self._started is not None:
            raise PeerglassError("the peer was already started: call `open` again")
        self._started = await asyncio.to_thread(self._start)
        return self

    async def __aexit__(self, *_: object) -> None:
        await asyncio.to_thread(self._peer.close)

    @property
    def card(self) -> str:
        """This peer's signed contact record. Anyone who has it can send to this peer."""
        return self._peer.card()[0]

    @property
    def key(self) -> str:
        """This peer's public key, which identifies it."""
        return self._peer.card()[1]

    @property
    def addresses(self) -> list[str]:
        """The addresses in the card, at which this peer is reachable from outside the LAN."""
        return self._peer.card()[2]

    def add(self, card: str, *, friend: bool = False) -> str:
        """Adds a contact, and returns its key, by which the other methods identify it.

        Friends act as store-and-forward relays for each other's offline friends.
        """
        return self._peer.add(card, friend)

    def replace(self, who: str, card: str) -> str:
        """Replaces a contact's key with that of `card`, and returns the new key.

        Queued messages go to the owner of `card`: verify out of band that it is the same person.
        """
        return self._peer.replace(who, card)

    def remove(self, who: str) -> None:
        """Removes a contact and the messages queued for it."""
        self._peer.remove(who)

    async def people(self) -> list[Person]:
        """Returns all contacts."""
        return [Person(*person) for person in await _result(self._peer.people)]

    async def send(
        self,
        to: str,
        body: Body,
        *,
        topic: str = "",
        expires: float | None = None,
        key: str | None = None,
    ) -> Sent:
        """Stores a message on disk, and retransmits it until it is delivered or expires.

        `expires` is in seconds. `key` is an idempotency key: calls with the same key send one
        message.
        """
        return Sent(await _result(self._peer.send, to, _bytes(body), topic, expires, key))

    def cancel(self, sent: Sent) -> None:
        """Cancels a message, unless it has been delivered."""
        self._peer.cancel(sent._sent)

    async def request(
        self,
        to: str,
        topic: str,
        body: Body = b"",
        *,
        timeout: float = 10,
        repeatable: bool = False,
    ) -> bytes:
        """Sends a request to an online peer, and returns the response.

        The request runs at most once, unless it is `repeatable` (idempotent). Raises `Unanswered`
        if there is no response in time, with the reason for each failed dial.
        """
        asked = (to, topic, _bytes(body), timeout, repeatable)
        answer: bytes | None
        answer, became, why = await _result(self._peer.request, *asked)
        if answer is None:
            raise Unanswered(became, why)
        return answer

    async def broadcast(self, topic: str, body: Body) -> int:
        """Sends to all online contacts, and returns their number."""
        reached: int = await _result(self._peer.broadcast, topic, _bytes(body))
        return reached

    async def metrics(self) -> str:
        """Returns the peer's metrics in the Prometheus text format."""
        metrics: str = await _result(self._peer.metrics)
        return metrics

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Message | Question | Broadcast | Stranger:
        async with self._turn:
            # Cancellation safety: the next call gets the item that a cancelled one waited for.
            if self._coming is None:
                self._coming = asyncio.ensure_future(_result(self._peer.next))
            item = await asyncio.shield(self._coming)
            self._coming = None
        if item is None:
            raise StopAsyncIteration
        kind, *fields = item
        return _ITEMS[kind](*fields)
