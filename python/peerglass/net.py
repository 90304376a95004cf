"""Messages between programs, without a server (asyncio).

    async with peerglass.net.open("alice.db") as alice:
        bob = alice.add(bobs_card)
        sent = await alice.send(bob, "hello")          # on this disk: it goes on after a crash
        await sent.delivered()                         # on Bob's disk
        answer = await alice.request(bob, "weather/1", "Oslo")
        async for item in alice:
            if isinstance(item, Message):
                print(item.text)
                item.accept()                          # only now does it leave the inbox

`alice.card` is one word to paste: whoever has it can write to her. The same code runs on a
simulated network: `peerglass.world`.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from os import PathLike, fspath
from typing import Any, Literal, Self

from peerglass import _native
from peerglass._native import PeerglassError

__all__ = [
    "Broadcast",
    "Message",
    "Net",
    "Person",
    "Question",
    "Sent",
    "Stranger",
    "Unanswered",
    "open",
]

Body = str | bytes


def _bytes(body: Body) -> bytes:
    if not isinstance(body, str | bytes | bytearray | memoryview):
        raise TypeError(
            f"cannot send a {type(body).__name__}: give text or bytes, as json.dumps does"
        )
    return body.encode() if isinstance(body, str) else bytes(body)


async def _result(call: Callable[..., _native.Call], *arguments: Any) -> Any:
    """What a call of the glue leads to, which is told from another thread."""
    loop = asyncio.get_running_loop()
    future: asyncio.Future[Any] = loop.create_future()

    def settle(value: Any, error: BaseException | None) -> None:
        if future.done():
            return
        if error is None:
            future.set_result(value)
        else:
            future.set_exception(error)

    started = call(*arguments, lambda *result: loop.call_soon_threadsafe(settle, *result))
    try:
        return await future
    finally:
        started.cancel()


@dataclass(frozen=True)
class _Said:
    """Something that somebody says."""

    sender: str
    """Their key: proved."""
    topic: str
    body: bytes

    @property
    def text(self) -> str:
        """What it says, as text."""
        return self.body.decode(errors="replace")


@dataclass(frozen=True)
class Message(_Said):
    """A message. It stays on disk until it is accepted, and comes again after a restart."""

    again: bool
    """Whether it may have come before the program was started anew."""
    _item: _native.NetItem = field(repr=False)

    def accept(self) -> None:
        """It is not needed any more. Call this when whatever it leads to is done."""
        self._item.accept()


@dataclass(frozen=True)
class Question(_Said):
    """Somebody asks, and waits. If nobody answers, they are told so."""

    _item: _native.NetItem = field(repr=False)

    def answer(self, answer: Body) -> None:
        """Answers it."""
        self._settle(self._item.answer(_bytes(answer)))

    def refuse(self, why: str) -> None:
        """Says why there is no answer."""
        self._settle(self._item.refuse(why))

    @staticmethod
    def _settle(is_first: bool) -> None:
        if not is_first:
            raise PeerglassError("the question was answered before")


@dataclass(frozen=True)
class Broadcast(_Said):
    """Something that somebody tells everybody who is there. It is kept nowhere."""


@dataclass(frozen=True)
class Stranger:
    """Somebody who is no contact is near, or has written."""

    key: str
    name: str
    card: str
    """To add them by."""
    has_written: bool
    """What they wrote arrives once they are added."""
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
    """Whether they have answered lately."""
    waiting: int
    """Messages that have not arrived."""


class Unanswered(PeerglassError):
    """A question has no answer."""

    became: Literal["not sent", "may have run", "refused"]
    """What became of the question."""

    def __init__(self, became: Literal["not sent", "may have run", "refused"], why: str) -> None:
        super().__init__(why)
        self.became = became


@dataclass(frozen=True)
class Sent:
    """A message that is on this disk, and on its way."""

    _sent: _native.NetSent = field(repr=False)

    @property
    def id(self) -> str:
        """The same in each copy."""
        return self._sent.id()

    @property
    def state(self) -> str:
        """`queued`, `sent`, `held`, `delivered`, `refused`, `expired` or `cancelled`."""
        return self._sent.state()

    async def delivered(self, timeout: float | None = None) -> None:
        """Waits until it is on the receiver's disk. After a `TimeoutError` it is still sent."""
        try:
            async with asyncio.timeout(timeout):
                await _result(self._sent.delivered)
        except TimeoutError:
            failures = await _result(self._sent.dial_failures)
            late = f"the message is not delivered after {timeout} s, and is still being sent"
            raise TimeoutError(late + failures) from None


class Net:
    """An identity, contacts and messages, as long as the `async with` block lasts."""

    def __init__(self, peer: _native.NetPeer | Callable[[], _native.NetPeer]) -> None:
        self._start = peer if callable(peer) else None
        self._started = None if callable(peer) else peer
        self._coming: asyncio.Future[Any] | None = None
        self._turn = asyncio.Lock()

    @property
    def _peer(self) -> _native.NetPeer:
        if self._started is None:
            raise PeerglassError("the peer is not started: `async with open(…) as net`")
        return self._started

    async def __aenter__(self) -> Self:
        if self._start is None or self._started is not None:
            raise PeerglassError("this peer was started before: `open` it anew")
        self._started = await asyncio.to_thread(self._start)
        return self

    async def __aexit__(self, *_: object) -> None:
        await asyncio.to_thread(self._peer.close)

    @property
    def card(self) -> str:
        """This peer's card. Whoever has it can write to it."""
        return self._peer.card()[0]

    @property
    def key(self) -> str:
        """Who this peer is."""
        return self._peer.card()[1]

    @property
    def addresses(self) -> list[str]:
        """Where others can reach this peer beyond the LAN, as it stands on the card."""
        return self._peer.card()[2]

    def add(self, card: str, *, friend: bool = False) -> str:
        """Adds a contact, and gives their key: the name by which all else is asked. Friends hold
        messages for each other's friends who are away.
        """
        return self._peer.add(card, friend)

    def replace(self, who: str, card: str) -> str:
        """Accepts that a contact has a new key, and gives it. What waits for them goes to the owner
        of `card`: make sure by another way that it is the same person.
        """
        return self._peer.replace(who, card)

    def remove(self, who: str) -> None:
        """Removes a contact, and what waits for them."""
        self._peer.remove(who)

    async def people(self) -> list[Person]:
        """All contacts."""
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
        """Sends a message. It is on disk then, and sent until it has arrived or expires (in
        seconds). Under the same `key` it stays one message, however often it is sent.
        """
        return Sent(await _result(self._peer.send, to, _bytes(body), topic, expires, key))

    def cancel(self, sent: Sent) -> None:
        """Gives a message up, unless it has arrived."""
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
        """Asks somebody who is there now. It runs once at most, unless it is `repeatable`. Raises
        `Unanswered` if there is no answer in time, with the reason for each failed dial.
        """
        asked = (to, topic, _bytes(body), timeout, repeatable)
        answer: bytes | None
        answer, became, why = await _result(self._peer.request, *asked)
        if answer is None:
            raise Unanswered(became, why)
        return answer

    async def connect(self, to: str, *, timeout: float = 10) -> None:
        """Looks whether there is a way to somebody now."""
        # An empty topic is answered by the peer itself.
        await self.request(to, "", timeout=timeout, repeatable=True)

    async def broadcast(self, topic: str, body: Body) -> int:
        """Tells all contacts who are there now, and gives how many that were."""
        reached: int = await _result(self._peer.broadcast, topic, _bytes(body))
        return reached

    async def metrics(self) -> str:
        """How the peer stands, as Prometheus reads it."""
        metrics: str = await _result(self._peer.metrics)
        return metrics

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Message | Question | Broadcast | Stranger:
        async with self._turn:
            # Whoever gives up waiting has lost nothing: the next to ask gets what comes.
            if self._coming is None:
                self._coming = asyncio.ensure_future(_result(self._peer.next))
            item = await asyncio.shield(self._coming)
            self._coming = None
        if item is None:
            raise StopAsyncIteration
        kind, *fields = item
        return _ITEMS[kind](*fields)


def open(
    file: str | PathLike[str] | None = None,
    *,
    name: str | None = None,
    carriers: Sequence[str] | None = None,
    strangers: Literal["ask", "welcome", "ignore"] | None = None,
    settings: str | PathLike[str] | None = None,
    log: str | PathLike[str] | None = None,
) -> Net:
    """A peer that keeps its identity and its messages in `file`, or as a file of `settings` says.

    `name` is what others see. `carriers` are `lan`, `libp2p` and `websocket`, in the order in which
    they count; without any it is the LAN. `strangers` who write are told of (`ask`), added
    (`welcome`) or not heard (`ignore`). `log` gets a line of JSON for all that the peer does.
    """
    carriers = [carriers] if isinstance(carriers, str) else carriers
    return Net(
        lambda: _native.open_net(
            None if file is None else fspath(file),
            settings=None if settings is None else fspath(settings),
            name=name,
            carriers=None if carriers is None else list(carriers),
            strangers=strangers,
            log=None if log is None else fspath(log),
        )
    )
