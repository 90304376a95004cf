"""`retry`: the backoff of `Retry` as a decorator for any function."""

from __future__ import annotations

import asyncio
import functools
import inspect
import time
from collections.abc import Awaitable, Callable
from random import Random
from typing import Any, TypeVar, overload

from peerglass._native import PeerglassError
from peerglass.net._credits import Exhausted
from peerglass.net._items import Unanswered
from peerglass.net._log import logger
from peerglass.net._policy import _check_delays
from peerglass.net._services import CallError, Retry
from peerglass.net._time import Duration, _seconds

F = TypeVar("F", bound=Callable[..., Any])
_Errors = type[Exception] | tuple[type[Exception], ...]


@overload
def retry(function: F, /) -> F: ...
@overload
def retry(
    *,
    attempts: int = ...,
    delay: Duration = ...,
    max_delay: Duration = ...,
    on: _Errors | None = ...,
) -> Callable[[F], F]: ...
def retry(
    function: Any = None,
    /,
    *,
    attempts: int = Retry.attempts,
    delay: Duration = Retry.delay,
    max_delay: Duration = Retry.max_delay,
    on: _Errors | None = None,
) -> Any:
    """Makes a function or coroutine function run again when it raises, with the delays of `Retry`.

    `on` selects the exception classes to retry. The default is all, except an `Unanswered` whose
    request may have run or was refused. The last exception is raised unchanged.
    """
    policy = Retry(attempts, delay, max_delay)
    if not (_seconds(delay) >= 0 and _seconds(max_delay) >= 0):
        raise PeerglassError("invalid `delay` or `max_delay`: pass 0 or more seconds")
    _check_delays(_seconds(delay), _seconds(max_delay))
    if on is not None and not all(map(_is_error_class, on if isinstance(on, tuple) else [on])):
        raise TypeError(f"`on` must be an exception class or a tuple of them, not {on!r}")
    decorate = functools.partial(_decorate, policy, on)
    return decorate if function is None else decorate(function)


def _is_error_class(value: object) -> bool:
    return isinstance(value, type) and issubclass(value, Exception)


def _decorate(policy: Retry, on: _Errors | None, function: Any) -> Callable[..., Any]:
    if not callable(function) or _is_error_class(function):
        raise TypeError("`retry` takes keywords: write @retry(attempts=5, on=OSError)")
    if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
        raise TypeError("`retry` cannot repeat a generator: decorate the function that reads it")

    def call(*args: Any, **kwargs: Any) -> Any:
        return _Attempts(lambda: function(*args, **kwargs), policy, on).run()

    async def call_async(*args: Any, **kwargs: Any) -> Any:
        return await _Attempts(lambda: function(*args, **kwargs), policy, on).run_async()

    return functools.wraps(function)(call_async if inspect.iscoroutinefunction(function) else call)


class _Attempts:
    """The attempts of one call."""

    def __init__(self, attempt: Callable[[], Any], policy: Retry, on: _Errors | None) -> None:
        self._attempt, self._on, self._left = attempt, on, policy.attempts
        self._delay, self._max_delay = _seconds(policy.delay), _seconds(policy.max_delay)

    def run(self) -> Any:
        while True:
            try:
                result = self._attempt()
            except Exception as why:
                time.sleep(self._delay_or_raise(why, None))
            else:
                # A lambda around a coroutine function fails only when its result is awaited.
                return self.run_async(result) if inspect.iscoroutine(result) else result

    async def run_async(self, first: Awaitable[Any] | None = None) -> Any:
        while True:
            try:
                return await (first or self._attempt())
            except Exception as why:
                first = None
                await asyncio.sleep(self._delay_or_raise(why, asyncio.get_running_loop().time()))

    def _delay_or_raise(self, why: Exception, seed: float | None) -> float:
        self._left -= 1
        required = (why.retry_after or 0) if isinstance(why, CallError | Exhausted) else 0
        if self._left <= 0 or required > self._max_delay or not self._is_retried(why):
            raise why
        delay = min(self._delay, self._max_delay)
        self._delay = delay * 2
        logger.info("retrying error=%s attempts_left=%d", type(why).__name__, self._left)
        # A `World` repeats the jitter, because it supplies the loop's time and a missing seed.
        return max(delay * Random(seed).uniform(1, 2), required)

    def _is_retried(self, why: Exception) -> bool:
        if self._on is not None:
            return isinstance(why, self._on)
        return not isinstance(why, Unanswered) or why.became == "not sent"
