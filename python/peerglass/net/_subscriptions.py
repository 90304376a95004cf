"""Publish and subscribe, with wildcards, queue groups and durable subscriptions."""

from __future__ import annotations

import asyncio
import logging
import re
import warnings
from collections.abc import Generator
from functools import cached_property
from typing import Any, Literal, Self

from peerglass import _native
from peerglass._native import OutboxFull, PeerglassError
from peerglass._owner import _Owner
from peerglass.net._base import _Base, _result
from peerglass.net._items import Message, Priority, _restore_error, _Stream
from peerglass.net._log import _log, logger
from peerglass.net._payload import Format, encode
from peerglass.net._time import Duration, _seconds, _waiting

Cause = Literal["invalid", "full", "stopped"]

_MAX_STREAK = 256

# The wildcards of AMQP and MQTT.
_FOREIGN_WILDCARD = re.compile(r"(^|[./])[#+]($|[./])")


class TopicError(PeerglassError):
    """Publishing or subscribing has failed. Unless the peer has stopped, nothing has changed."""

    kind: Cause
    """The cause."""
    subscriber: str | None
    """The key of the peer for which a publication has found no room."""

    def __init__(self, why: str, kind: Cause, subscriber: str | None = None) -> None:
        super().__init__(why)
        self.kind, self.subscriber = kind, subscriber

    def __reduce__(self) -> tuple[Any, ...]:
        return _restore_error, (type(self), self.args), vars(self)


class _TopicFull(TopicError, OutboxFull):
    """Lets one `except OutboxFull` serve both `send` and `publish`."""


class Subscriber:
    """An async iterator over the messages of a subscription, as `Net.subscribe` returns it."""

    def __init__(self, native: _native.NetSubscriber, owner: _Owner, is_durable: bool) -> None:
        self._native, self._owner = native, owner
        self._stream = _Stream(native, owner, can_return=is_durable)
        self._has_opened = False
        self._streak = 0

    async def close(self) -> None:
        """Closes the subscription, as leaving `async with` or dropping the last reference does.

        A durable one goes on collecting messages until `Net.unsubscribe`. Any other ends, and its
        unread messages are discarded.
        """
        if not self._owner.is_forked:
            await _result(self._native.close)

    def __await__(self) -> Generator[Any, None, Self]:
        return self.__aenter__().__await__()

    async def __aenter__(self) -> Self:
        try:
            await self._open()
        except asyncio.CancelledError:
            # The traceback would keep it open, and the caller has no handle to close.
            await self.close()
            raise
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Message:
        if not self._has_opened:
            await self._open()
        self._owner.check()
        # A message that is ready needs no turn of the event loop, but other tasks need some.
        self._streak = (self._streak + 1) % _MAX_STREAK
        message = self._streak and not self._stream.readers and self._stream.take()
        return message or await anext(self._stream)

    async def _open(self) -> None:
        self._owner.check()
        if failure := await _result(self._native.opened):
            raise TopicError(*failure)
        self._has_opened = True


class _Subscriptions(_Base):
    @cached_property
    def _publisher(self) -> _native.NetTopics:
        return _native.NetTopics(self._peer)

    def subscribe(
        self,
        pattern: str,
        *,
        queue: str | None = None,
        durable: str | None = None,
        prefetch: int | None = None,
        keep_rejected: bool = False,
    ) -> Subscriber:
        """Subscribes to what this peer and its contacts publish on matching topics.

        Dots separate the tokens of `pattern`; `*` matches one token, and a final `>` one or more.
        The members of a `queue` group share its messages. A subscription with a `durable` name
        also gets what is published while it is closed or offline, and keeps each message until
        `accept`. Only its messages can be rejected.

        With `prefetch`, a durable member of a group holds at most that many unaccepted messages,
        and the others wait for whichever member is free. Delivery is then at least once. With
        `keep_rejected`, a rejected job waits in its slot instead of at its publisher, so that
        `prefetch=1` keeps the order.

        `await` and `async with` wait until the contacts that are online know of the subscription.
        They and `async for` raise `TopicError` if it is refused.
        """
        if isinstance(durable, bool):
            raise TypeError('`durable` names the subscription: write durable="billing"')
        if prefetch is not None and (type(prefetch) is not int or not 0 <= prefetch < 2**32):
            raise TopicError(f"`prefetch` is {prefetch!r}: pass a number of jobs", "invalid")
        native = _native.NetTopics(self._peer).subscribe(
            pattern, queue, durable, prefetch, keep_rejected
        )
        if _FOREIGN_WILDCARD.search(pattern):
            why = f"{pattern!r}: `#` and `+` match only themselves; use `>` and `*` between dots"
            warnings.warn(why, stacklevel=2)
        return Subscriber(native, self._owner, durable is not None)

    async def unsubscribe(self, durable: str) -> bool:
        """Ends a durable subscription and discards its messages. Returns whether it existed."""
        existed: bool = await _result(_native.NetTopics(self._peer).unsubscribe, durable)
        return existed

    async def publish(
        self,
        topic: str,
        body: object,
        *,
        expires: Duration | None = None,
        key: str | None = None,
        format: Format | None = None,
        priority: Priority = "normal",
        private: bool = False,
        wait: bool | Duration | None = False,
        public: bool = False,
        skip_full: bool = False,
        durable: bool = True,
    ) -> int:
        """Stores a message for each matching subscription and group, and returns their number.

        Subscribers that only `strangers="welcome"` has admitted get it if it is `public`. If there
        is no room for one subscriber, none gets it and a `TopicError` that is also an `OutboxFull`
        is raised, unless `skip_full` leaves that one out. With `wait`, either happens only after
        waiting for room. The other arguments are those of `send`. A cancelled call may have
        published: repeat it with the same `key`.

        With `durable=False` it is much faster: sent in order and at most once, without the disk,
        to the subscriptions that are open and online. It waits while one of them is behind, unless
        `skip_full` leaves out a slow one. It may return the number of an earlier publication.
        """
        if not isinstance(durable, bool):
            raise TypeError(
                "`durable` of `publish` is True or False: only subscriptions have names"
            )
        options = (_seconds(expires), key, priority, private, public, skip_full, durable)
        arguments = (topic, encode(body, format), options, _waiting(wait))
        self._owner.check()
        topics = self._publisher
        copies, failure = None if durable else topics.publish_now(*arguments), None
        if copies is None:
            copies, failure = await _result(topics.publish, *arguments)
        if failure:
            why, kind, subscriber = failure
            raise (_TopicFull if kind == "full" else TopicError)(why, kind, subscriber)
        if logger.isEnabledFor(logging.DEBUG):
            _log("published", None, topic=topic, copies=copies)
        return copies
