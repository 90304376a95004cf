from collections.abc import Callable
from typing import Any

from peerglass._native import Call
from peerglass._native._net import NetPeer

_Options = tuple[float | None, str | None, str, bool, bool, bool, bool]

class NetTopics:
    def __init__(self, peer: NetPeer) -> None: ...
    def subscribe(
        self,
        pattern: str,
        queue: str | None,
        durable: str | None,
        prefetch: int | None,
        keep_rejected: bool,
    ) -> NetSubscriber: ...
    def unsubscribe(self, durable: str, done: Callable[..., object]) -> Call: ...
    def publish(
        self,
        topic: str,
        payload: tuple[bytes, str | None],
        options: _Options,
        wait: tuple[bool, float | None],
        done: Callable[..., object],
    ) -> Call: ...
    def publish_now(
        self,
        topic: str,
        payload: tuple[bytes, str | None],
        options: _Options,
        wait: tuple[bool, float | None],
    ) -> int | None: ...

class NetSubscriber:
    def opened(self, done: Callable[..., object]) -> Call: ...
    def readable(self, done: Callable[..., object]) -> Call: ...
    def take(self) -> tuple[str, dict[str, Any]] | None: ...
    def close(self, done: Callable[..., object]) -> Call: ...
