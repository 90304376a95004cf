"""Handlers by topic: `Net.on` and `Net.run`."""

from __future__ import annotations

import asyncio
import inspect
import re
import traceback
import warnings
from collections.abc import AsyncIterable, AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Any, TypeVar

from peerglass._native import PeerglassError
from peerglass._world.loop import _Loop
from peerglass.net._base import _Base, _result
from peerglass.net._items import Broadcast, Message, Question, _Stream
from peerglass.net._log import logger
from peerglass.net._payload import Format
from peerglass.net._plugin import _invoke
from peerglass.net._policy import _check_policy
from peerglass.net._redelivery import Redelivery

Handler = Callable[[Any], object]
H = TypeVar("H", bound=Handler)

# The maximum number of requests that one handler serves at a time.
_MAX_CONCURRENT = 64
# The maximum number of characters of an exception that a refusal quotes.
_MAX_REASON = 500
_NO_STREAMS = "a handler cannot yield: return one value, or call `send` for each"
# The wildcards of NATS, MQTT and AMQP. Names such as `c++` and `#general` are not patterns.
_WILDCARD = re.compile(r"\*|(^|[./])[+#>]($|[./])")


@dataclass
class _Route:
    handler: Handler
    format: Format | None
    redelivery: Redelivery | None
    streams: tuple[_Stream, ...] = ()
    """The topic's messages, requests and broadcasts, once the peer has started."""


class _Handlers(_Base):
    def __init__(self) -> None:
        super().__init__()
        self._routes: dict[str, _Route] = {}
        self._start_route: Callable[[_Route], None] | None = None
        self._has_run = False
        self._adapt_handler: Callable[[Handler], Handler] = lambda handler: handler

    def on(
        self, topic: str, *, format: Format | None = None, redelivery: Redelivery | None = None
    ) -> Callable[[H], H]:
        """Returns a decorator that registers the handler of a topic, for `run` to call.

        The handler, a function or coroutine function, gets each `Message`, `Question` and
        `Broadcast` of the topic, including unread ones that arrived earlier. A message is accepted
        when the handler returns. A request is answered with the return value, encoded in `format`,
        or refused with the exception. Items of other topics remain for `async for`.

        With `redelivery`, a message whose handler raises is rejected with that policy.

        The topic is matched exactly. One that looks like a pattern gets a warning or an error.
        """
        if not isinstance(topic, str):
            raise TypeError('`on` takes a topic: write @peer.on("topic")')
        _check_policy("redelivery", redelivery, Redelivery)
        if topic.endswith("*"):
            raise PeerglassError(f"{topic!r}: `on` takes no patterns; see `subscribe`")
        if _WILDCARD.search(topic):
            why = f"{topic!r}: `on` matches topics exactly, not as patterns; see `subscribe`"
            warnings.warn(why, stacklevel=2)

        def register(handler: H) -> H:
            if inspect.isgeneratorfunction(handler) or inspect.isasyncgenfunction(handler):
                raise TypeError(_NO_STREAMS)
            if topic in self._routes:
                raise PeerglassError(f"the topic {topic!r} already has a handler: use only one")
            route = self._routes[topic] = _Route(self._adapt_handler(handler), format, redelivery)
            if self._started is not None:
                self._subscribe()
            if self._start_route is not None:
                self._start_route(route)
            return handler

        return register

    async def run(self) -> None:
        """Runs the handlers registered with `on`, also later ones, until the peer stops.

        A topic's messages are handled one at a time, in order, and its requests concurrently. An
        exception in a handler is logged and affects only its item: a message then stays in the
        inbox, and is redelivered after a restart or as its `redelivery` says. If the peer stops on
        an error, that is raised.
        """
        peer = self._peer
        if self._start_route is not None:
            raise PeerglassError("the handlers are already running: call `run` once")
        self._has_run = True
        tasks: list[asyncio.Task[None]] = []
        async with _task_group() as group:

            def start(route: _Route) -> None:
                messages, requests, broadcasts = route.streams
                for loop in (
                    _handle_all(messages, route.handler, route.redelivery),
                    _answer_all(requests, route.handler, route.format),
                    _handle_all(broadcasts, route.handler),
                ):
                    tasks.append(group.create_task(loop))

            self._start_route = start
            try:
                for route in self._routes.values():
                    start(route)
                await _result(peer.closed)
            finally:
                self._start_route = None
            for task in tasks:
                task.cancel()

    def _warn_if_never_run(self) -> None:
        if self._routes and not self._has_run:
            logger.warning("the handlers of %r never ran: await `run()`", list(self._routes))

    def _subscribe(self) -> None:
        """Keeps the items of the registered topics from `async for`."""
        for topic, route in self._routes.items():
            if not route.streams:
                route.streams = tuple(
                    _Stream(it, self._owner) for it in self._peer.subscribe(topic)
                )


@asynccontextmanager
async def _task_group() -> AsyncIterator[asyncio.TaskGroup]:
    """Raises a failure of the peer once and by itself, though each of its streams reports it."""
    try:
        async with asyncio.TaskGroup() as group:
            yield group
    except ExceptionGroup as errors:
        if all(isinstance(it, PeerglassError) for it in errors.exceptions):
            raise errors.exceptions[0] from None
        raise


async def _handle_all(
    items: AsyncIterable[Message | Broadcast],
    handler: Handler,
    redelivery: Redelivery | None = None,
) -> None:
    async for item in items:
        try:
            await _call(handler, item)
        except Exception as why:
            _log_failure(item, why)
            if redelivery is not None and isinstance(item, Message):
                item.reject(redelivery)
            _tell_world(why, rejects=redelivery is not None)
        else:
            if isinstance(item, Message):
                item.accept()


async def _answer_all(
    questions: AsyncIterable[Question], handler: Handler, format: Format | None = None
) -> None:
    """Answers requests concurrently. Those beyond the limit wait in the peer's bounded queue."""
    slots = asyncio.Semaphore(_MAX_CONCURRENT)
    async with _task_group() as group:
        await slots.acquire()
        async for question in questions:
            task = group.create_task(_answer(handler, question, format))
            task.add_done_callback(lambda _: slots.release())
            await slots.acquire()


async def _answer(handler: Handler, question: Question, format: Format | None = None) -> None:
    """Answers with the handler's result or refuses with its exception, unless it did so itself."""
    try:
        question._try_answer(await _call(handler, question), format)
    except Exception as why:
        _log_failure(question, why)
        reason = f"{type(why).__name__}: {why}"[:_MAX_REASON]
        is_refused = question._try_refuse(reason.encode(errors="replace").decode())
        _tell_world(why, is_refused)
    finally:
        question._item.discard()


async def _call(handler: Handler, item: object) -> object:
    try:
        result = await _invoke(handler, item)
    except asyncio.CancelledError as why:
        task = asyncio.current_task()
        if task is None or task.cancelling():
            raise
        # Unless it becomes an ordinary failure, it ends the topic's loop without a trace.
        raise PeerglassError("the handler awaited a task that was cancelled") from why
    # Its body has not run, so the item must not count as handled.
    if inspect.isgenerator(result) or inspect.isasyncgen(result):
        raise TypeError(_NO_STREAMS)
    return result


def _tell_world(why: Exception, rejects: bool) -> None:
    """Lets a simulated world decide whether a handler's exception fails its test."""
    if not isinstance(loop := asyncio._get_running_loop(), _Loop):
        return
    if loop.is_ending:
        loop.failures.fail(why, loop.process)
    else:
        loop.failures.handler_raised(why, loop.process, rejects)


def _log_failure(item: Message | Question | Broadcast, why: Exception) -> None:
    """Logs the type and the traceback of an exception. Its text may quote the body."""
    logger.error(
        "handler failed id=%s topic=%r error=%s\n%s",
        item.id,
        item.topic,
        type(why).__name__,
        "".join(traceback.format_tb(why.__traceback__)).rstrip(),
        extra={"correlation_id": item.id},
    )
