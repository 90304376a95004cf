"""`peerglass.net` without asyncio, for scripts, Django and Flask.

    with net.blocking.open("alice.db") as alice:
        alice.send(alice.add(bobs_card), "hello").delivered(timeout=60)

The classes forward to their namesakes in `peerglass.net`, which run in a background thread. Any
thread may call them. Handlers run in a thread pool, so they may block and call the peer.
"""

from __future__ import annotations

import asyncio
import atexit
import functools
import threading
from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import Any, Concatenate, Generic, ParamSpec, Self, TypeVar, overload

from peerglass.net import _items, _open, _peer, _services
from peerglass.net._handlers import H
from peerglass.net._items import Broadcast, Message, Question, State, Stranger
from peerglass.net._payload import Format
from peerglass.net._redelivery import Redelivery
from peerglass.net._thread import _Closed, _in_thread, _LoopThread
from peerglass.net._time import Duration, _seconds

__all__ = ["Net", "Providers", "Sent", "Server", "Subscriber", "open"]

P = ParamSpec("P")
T = TypeVar("T")


@overload
def _forward(
    method: Callable[Concatenate[Any, P], Coroutine[Any, Any, T]],
) -> Callable[Concatenate[Any, P], T]: ...
@overload
def _forward(method: Callable[Concatenate[Any, P], T]) -> Callable[Concatenate[Any, P], T]: ...
@overload
def _forward(
    method: Callable[Concatenate[Any, P], object], handle: type[T]
) -> Callable[Concatenate[Any, P], T]: ...
def _forward(method: Any, handle: Any = None) -> Any:
    """Returns the blocking form of a method. `handle` is the blocking class of its result."""

    @functools.wraps(method)
    def call(self: _Handle, /, *args: Any, **kwargs: Any) -> Any:
        result = self._thread.call(method, self._inner, *args, **kwargs)
        return result if handle is None else handle(result, self._thread)

    return call


class _Handle:
    def __init__(self, inner: Any, thread: _LoopThread) -> None:
        self._inner, self._thread = inner, thread


class _Source(_Handle, Generic[T]):
    """An iterator that runs from its creation until it is closed."""

    def __init__(self, inner: Any, thread: _LoopThread) -> None:
        super().__init__(inner, thread)
        thread.call(inner.__aenter__)

    def receive(self, timeout: Duration | None = None) -> T:
        """Returns the next item. Raises `TimeoutError`, or `PeerglassError` once it is closed."""

        async def wait() -> T:
            async with asyncio.timeout(_seconds(timeout)):
                with suppress(StopAsyncIteration):
                    return self._take() or await anext(self._inner)
            raise _Closed(f"cannot receive: this `{type(self).__name__}` is closed")

        return self._thread.call(wait)

    def _take(self) -> T | None:
        """Returns an item that is ready. `anext` always yields, so a timeout of zero cancels it."""
        return None

    def close(self) -> None:
        """Closes it, as leaving a `with` block does."""
        if not self._thread.owner.is_forked:
            with suppress(_Closed):
                self._thread.call(self._inner.__aexit__)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> T:
        try:
            return self.receive()
        except _Closed:
            raise StopIteration from None


class Sent(_Handle):
    """An outgoing message that is stored on the local disk."""

    @property
    def id(self) -> str:
        """The message ID."""
        return self._inner.id

    @property
    def state(self) -> State:
        """The state of the delivery."""
        return self._inner.state

    delivered = _forward(_items.Sent.delivered)

    def __repr__(self) -> str:
        return repr(self._inner)


class Server(_Source[Question]):
    """A running service. Its handler answers in the background; without one, iterate over it."""

    set_healthy = _forward(_services.Server.set_healthy)
    drain = _forward(_services.Server.drain)


class Providers(_Source[_services.Change]):
    """An iterator over the arrivals and departures of providers."""


class Subscriber(_Source[Message]):
    """An iterator over the messages of a subscription."""

    def _take(self) -> Message | None:
        return self._inner._stream.take()


class Net(_Source[Message | Question | Broadcast | Stranger]):
    """A running peer, as `open` returns it."""

    def __init__(self, inner: _peer.Net) -> None:
        inner._adapt_handler = _in_thread
        self._closing = threading.RLock()
        thread = _LoopThread()
        try:
            super().__init__(inner, thread)
        except BaseException:
            thread.stop()
            raise
        atexit.register(self.close)

    def close(self) -> None:
        """Stops the peer, and returns when its file is free. The program's exit does the same."""
        if self._thread.owner.is_forked:
            return
        self._thread.check_caller()
        with self._closing:
            try:
                super().close()
            finally:
                self._thread.stop()
                atexit.unregister(self.close)

    def _take(self) -> Any:
        return self._inner._unrouted.take()

    @property
    def card(self) -> str:
        """This peer's signed contact record."""
        return self._inner.card

    @property
    def key(self) -> str:
        """This peer's public key."""
        return self._inner.key

    @property
    def addresses(self) -> list[str]:
        """The addresses in the card."""
        return self._inner.addresses

    def on(
        self, topic: str, *, format: Format | None = None, redelivery: Redelivery | None = None
    ) -> Callable[[H], H]:
        """Returns a decorator that registers the handler of a topic, for `run` to call."""
        register = self._inner.on(topic, format=format, redelivery=redelivery)
        return functools.partial(self._thread.call, register)

    def cancel(self, sent: Sent) -> None:
        """Cancels a message, unless it has been delivered."""
        self._thread.call(self._inner.cancel, sent._inner if isinstance(sent, Sent) else sent)

    send = _forward(_peer.Net.send, Sent)
    serve = _forward(_peer.Net.serve, Server)
    find = _forward(_peer.Net.find, Providers)
    subscribe = _forward(_peer.Net.subscribe, Subscriber)
    unsubscribe = _forward(_peer.Net.unsubscribe)
    publish = _forward(_peer.Net.publish)
    verify = staticmethod(_peer.Net.verify)
    add = _forward(_peer.Net.add)
    replace = _forward(_peer.Net.replace)
    remove = _forward(_peer.Net.remove)
    people = _forward(_peer.Net.people)
    request = _forward(_peer.Net.request)
    broadcast = _forward(_peer.Net.broadcast)
    drain = _forward(_peer.Net.drain)
    metrics = _forward(_peer.Net.metrics)
    run = _forward(_peer.Net.run)
    connect = _forward(_peer.Net.connect)
    forget = _forward(_peer.Net.forget)
    transports = _forward(_peer.Net.transports)
    private_card = _forward(_peer.Net.private_card)
    limit_contacts = _forward(_peer.Net.limit_contacts)
    discover = _forward(_peer.Net.discover)
    call = _forward(_peer.Net.call)
    set_retry = _forward(_peer.Net.set_retry)
    set_circuit_breaker = _forward(_peer.Net.set_circuit_breaker)
    become_gateway = _forward(_peer.Net.become_gateway)
    federate = _forward(_peer.Net.federate)
    stop_gateway = _forward(_peer.Net.stop_gateway)
    use_gateway = _forward(_peer.Net.use_gateway)
    leave_gateway = _forward(_peer.Net.leave_gateway)
    routes = _forward(_peer.Net.routes)
    set_allowance = _forward(_peer.Net.set_allowance)
    remove_allowance = _forward(_peer.Net.remove_allowance)
    balance = _forward(_peer.Net.balance)
    charge = _forward(_peer.Net.charge)
    grant = _forward(_peer.Net.grant)
    issue_ticket = _forward(_peer.Net.issue_ticket)
    check_ticket = _forward(_peer.Net.check_ticket)
    accept_ticket = _forward(_peer.Net.accept_ticket)
    redeem_ticket = _forward(_peer.Net.redeem_ticket)
    export = _forward(_peer.Net.export)
    import_ = _forward(_peer.Net.import_)
    encrypt = _forward(_peer.Net.encrypt)
    decrypt = _forward(_peer.Net.decrypt)
    sign = _forward(_peer.Net.sign)


def _starting(create: Callable[P, _peer.Net]) -> Callable[P, Net]:
    @functools.wraps(create, assigned=("__qualname__",))
    def open(*args: P.args, **kwargs: P.kwargs) -> Net:
        """Starts a peer and returns it. The arguments are those of `peerglass.net.open`."""
        return Net(create(*args, **kwargs))

    return open


open = _starting(_open.open)
