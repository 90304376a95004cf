"""The messaging peer."""

from __future__ import annotations

import asyncio
import logging
import os
from collections.abc import Callable
from contextlib import suppress
from functools import cached_property
from typing import Self

from peerglass import _native
from peerglass._native import PeerglassError
from peerglass._owner import _Owner
from peerglass.net._base import _result
from peerglass.net._connect import _Connect
from peerglass.net._credits import _Credits
from peerglass.net._gateways import _Gateways
from peerglass.net._items import (
    Broadcast,
    Drained,
    Message,
    Person,
    Priority,
    Question,
    Sent,
    Stranger,
    Unanswered,
    _Stream,
)
from peerglass.net._log import _log
from peerglass.net._payload import Answer, Format, encode
from peerglass.net._services import _Services
from peerglass.net._subscriptions import _Subscriptions
from peerglass.net._time import Duration, _seconds, _timeout, _waiting


class Net(_Connect, _Services, _Subscriptions, _Gateways, _Credits):
    """A messaging peer: an identity, contacts and messages. It runs inside `async with`."""

    def __init__(self, peer: _native.NetPeer | Callable[[], _native.NetPeer]) -> None:
        super().__init__()
        self._owner = _Owner(None)
        self._start = peer if callable(peer) else None
        self._started = None if callable(peer) else peer

    async def __aenter__(self) -> Self:
        if self._start is None or self._started is not None:
            raise PeerglassError("the peer was already started: call `open` again")
        self._started = await asyncio.to_thread(self._start)
        self._owner = _Owner(os.getpid())
        self._subscribe()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def close(self) -> None:
        """Stops the peer, and returns when its file is free. Leaving `async with` calls this.

        Contacts that are online first get up to two seconds to receive what was sent to them, or
        two round trips of the slowest transport, at most 30 seconds. Call `drain` first to wait for
        everything. What is left behind is logged, as a warning if it has publications or jobs. Open
        subscriptions can still be read to their end. In a forked child, it does nothing.
        """
        if self._owner.is_forked:
            return
        self._warn_if_never_run()
        self._owner.has_stopped = True
        await _result(self._peer.close)

    async def drain(self, timeout: Duration | None = None) -> Drained:
        """Waits until everything that was sent or published is delivered, finished or dropped.

        That covers the outbox, the jobs of work queues and publications with `durable=False`, also
        those that other tasks add meanwhile. A message for a contact that is offline waits until it
        expires. What waits only for the expired members of a messaging group counts as
        `unconfirmed` instead. Raises `TimeoutError` after `timeout` seconds; delivery continues.
        """
        seconds = _seconds(timeout)
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                return Drained(missed=await _result(self._peer.drain))
        # The time may have been too short even for the answer of a peer that is drained.
        if (missed := await _result(self._peer.try_drain)) is not None:
            return Drained(missed=missed)
        raise TimeoutError(
            f"messages or jobs still wait after {seconds} s, as for an absent subscriber or a "
            "queue group without a worker: `metrics` names them. Call `drain` again, or close the "
            "peer to leave the stored ones for its next start"
        )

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
        """The addresses in the card, in the form that `connect` takes. The LAN needs none."""
        return self._peer.card()[2]

    def add(self, card: str, *, friend: bool = False) -> str:
        """Adds a contact, and returns its key, by which the other methods identify it.

        Friends act as store-and-forward relays for each other's offline friends. Adding a friend
        again without `friend=True` ends the friendship.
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
        body: object,
        *,
        topic: str = "",
        expires: Duration | None = None,
        key: str | None = None,
        format: Format | None = None,
        priority: Priority = "normal",
        private: bool = False,
        wait: bool | Duration | None = False,
    ) -> Sent:
        """Stores a message on disk, and retransmits it until it is delivered or expires.

        `body` is bytes, text, a Protocol Buffers message, a `Payload`, or any other value, which
        is sent as JSON unless `format` is `msgpack`. `expires` is in seconds. `key` is an
        idempotency key: calls with the same key send one message, so it makes a cancelled call safe
        to repeat. A `private` message takes only transports that hide who talks to whom.

        A full outbox raises `OutboxFull`. `wait=True` or `None` waits for room instead, in the
        order of the calls, and a duration waits that long before the refusal.
        """
        payload = encode(body, format)
        options = (topic, _seconds(expires), key, priority, private)
        queued = await _result(self._peer.send, to, payload, options, _waiting(wait))
        sent = Sent(queued, _owner=self._owner)
        _log("message queued", sent.id, to=to, topic=topic, bytes=len(payload[0]))
        sent._watch()
        return sent

    def cancel(self, sent: Sent) -> None:
        """Cancels a message, unless it has been delivered."""
        if not isinstance(sent, Sent):
            raise TypeError(f"cannot cancel {sent!r}: pass the object that `send` has returned")
        self._peer.cancel(sent._sent)

    async def request(
        self,
        to: str,
        topic: str,
        body: object = b"",
        *,
        timeout: Duration | None = 10,
        repeatable: bool = False,
        format: Format | None = None,
        priority: Priority = "normal",
        private: bool = False,
    ) -> Answer:
        """Sends a request to an online peer, and returns the response: bytes that have a `value`.

        `body` is encoded as by `send`. The request runs at most once, unless it is `repeatable`
        (idempotent). A `private` request and its response take only transports that hide who talks
        to whom. Raises `Unanswered` if there is no response in time, with the reason for each
        failed dial.
        """
        payload = encode(body, format)
        options = (topic, _timeout(timeout), repeatable, priority, private)
        id, answer, failure = await _result(self._peer.request, to, payload, options)
        if failure:
            became, why = failure
            _log("request failed", id, logging.INFO, to=to, topic=topic, outcome=became)
            raise Unanswered(became, why, id)
        data, content_type = answer
        _log("answer received", id, to=to, topic=topic, bytes=len(data))
        return Answer(data, content_type, id)

    async def broadcast(self, topic: str, body: object, *, format: Format | None = None) -> int:
        """Sends to all online contacts, and returns their number. `body` is as for `send`."""
        reached: int = await _result(self._peer.broadcast, topic, encode(body, format))
        _log("broadcast sent", None, topic=topic, reached=reached)
        return reached

    async def metrics(self) -> str:
        """Returns the peer's metrics in the OpenMetrics text format, which Prometheus reads."""
        metrics: str = await _result(self._peer.metrics)
        return metrics

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Message | Question | Broadcast | Stranger:
        item: Message | Question | Broadcast | Stranger = await anext(self._unrouted)
        return item

    @cached_property
    def _unrouted(self) -> _Stream:
        return _Stream(self._peer.unrouted(), self._owner)
