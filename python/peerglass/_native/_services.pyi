from collections.abc import Callable

from peerglass._native import Call
from peerglass._native._net import NetPeer

class NetService:
    def __init__(
        self, name: str, version: str, metadata: dict[str, str], life: float, is_public: bool
    ) -> None: ...
    def serve(self, peer: NetPeer, done: Callable[..., object]) -> Call: ...

class NetQuery:
    def __init__(
        self,
        name: str,
        versions: str,
        metadata: dict[str, str],
        keys: list[str] | None,
        trusts_anyone: bool,
    ) -> None: ...
    def find(self, peer: NetPeer) -> NetProviders: ...
    def call(
        self,
        peer: NetPeer,
        body: bytes,
        content_type: str | None,
        options: tuple[float, bool, str, bool],
        done: Callable[..., object],
    ) -> Call: ...

class NetServer:
    def set_healthy(self, is_healthy: bool) -> None: ...
    def next(self, done: Callable[..., object]) -> Call: ...
    def close(self, done: Callable[..., object]) -> Call: ...

class NetProviders:
    def next(self, done: Callable[..., object]) -> Call: ...
    def close(self, done: Callable[..., object]) -> Call: ...

def net_set_retry(peer: NetPeer, policy: tuple[int, float, float] | None) -> None: ...
def net_set_circuit_breaker(peer: NetPeer, policy: tuple[int, float] | None) -> None: ...
