"""Keeps the attributes of proxies in sync with their originals.

A test reads a copy of an attribute, and may change it in place (`self.log.append(…)`) or assign
to it. Changes are written back before the solution runs again. A copy is watched until the next
handler call, because comparing it costs time.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from peerglass.assignment._proxies import Proxy, local
from peerglass.assignment._values import Encoder

if TYPE_CHECKING:
    from peerglass.assignment._channel import Channel


class Attributes:
    """The cached attributes of all attached proxies of a channel."""

    def __init__(self, channel: Channel) -> None:
        self._channel = channel
        self._touched: dict[int, Proxy] = {}
        # By proxy and name: the copy that the test got, and its form when it was last in sync.
        self._watched: dict[tuple[int, str], tuple[Proxy, Any, Any]] = {}
        self._is_writing = False

    def attach(self, value: Any) -> None:
        """Gives a detached proxy an original."""
        if isinstance(value, Proxy) and not self._is_attached(value):
            self._channel.bind(int(self._channel.request("attach", value)), value)
            local.__set__(value, {})

    def fetch(self, proxy: Proxy) -> None:
        """Caches copies of all attributes of an attached proxy."""
        if self._is_attached(proxy):
            self._cache(proxy, self._channel.request("attributes", proxy))

    def fetch_one(self, proxy: Proxy, name: str) -> Any:
        """Returns an attribute of the original, and caches it."""
        value = self._channel.request("get", proxy, name)
        if self._is_attached(proxy):
            self._cache(proxy, {name: value})
        return value

    def touch(self, proxy: Proxy) -> None:
        """Notes that the cache of a proxy may differ from its original."""
        if self._is_attached(proxy):
            self._touched[id(proxy)] = proxy

    def write_back(self) -> None:
        """Sends what has changed, and empties the caches."""
        if self._is_writing or not (self._touched or self._watched):
            return
        self._is_writing = True
        try:
            for proxy, name, value in [*self._assigned(), *self._mutated()]:
                self._channel.request("set", proxy, name, value)
        finally:
            self._is_writing = False

    def release(self) -> None:
        """Writes back, and stops watching copies."""
        self.write_back()
        self._watched.clear()

    def _is_attached(self, proxy: Proxy) -> bool:
        return self._channel.number_at_owner(proxy) is not None

    def _cache(self, proxy: Proxy, values: dict[str, Any]) -> None:
        for name, value in values.items():
            self._watched[id(proxy), name] = proxy, value, self._form(value)
        self.touch(proxy)
        local.__get__(proxy).update(values)

    def _assigned(self) -> list[tuple[Proxy, str, Any]]:
        changes = []
        while self._touched:
            _, proxy = self._touched.popitem()
            for name, value in local.__get__(proxy).items():
                watched = self._watched.get((id(proxy), name))
                if watched is None or watched[1] is not value:
                    self._watched[id(proxy), name] = proxy, value, self._form(value)
                    changes.append((proxy, name, value))
            local.__set__(proxy, {})
        return changes

    def _mutated(self) -> list[tuple[Proxy, str, Any]]:
        changes = []
        for (key, name), (proxy, value, before) in self._watched.items():
            if (form := self._form(value)) != before:
                self._watched[key, name] = proxy, value, form
                changes.append((proxy, name, value))
        return changes

    def _form(self, value: Any) -> list[Any]:
        # Within a list, a NaN equals itself.
        return [Encoder(self._channel).encode(value)]
