"""Reads and rebuilds the messages of `Kademlia` and `Swarm` for Byzantine peers.

The engine decides what such a peer says, as it does for the built-in protocol. Functions that
return a message return `None` if theirs stays as it is.
"""

from collections.abc import Iterable
from dataclasses import replace

from peerglass._native import Peer
from peerglass._swarm.peer_wire import MESSAGES
from peerglass._warn import warn
from peerglass.kademlia import BITS, Find, Forged, Found, Kademlia, Store, is_malformed
from peerglass.swarm import Block, Offer, Swarm, _Message

Response = tuple[int, list[Peer], bytes | None, list[Peer]]
"""The number of a lookup, and the contacts, value and providers that answer it."""

_JOBS_WITHOUT_PROVIDERS = ("join", "refresh", "lookup", "get", "put", "share")


def has_files(classes: Iterable[type]) -> bool:
    return any(issubclass(protocol, Swarm) for protocol in classes)


def warn_if_unknown(message: object) -> None:
    if not isinstance(message, (Find, Found, Store, _Message, *MESSAGES)):
        warn(
            f"Byzantine peers send `{type(message).__name__}` unchanged, because it is no message "
            "of pg.Kademlia or pg.Swarm: to alter it, give them another class with `classes`"
        )


def query(message: object) -> tuple[int, bytes] | None:
    """Returns the number and the key of a lookup."""
    if not isinstance(message, Find) or is_malformed(message):
        return None
    return _id(message), (message.key % (1 << BITS)).to_bytes(BITS // 8)


def seeks_providers(requester: object, find: Find) -> bool:
    """Returns whether a query is for providers, which only its lookup says.

    The job of a subclass may be. A lookup that has ended ignores every response.
    """
    if not isinstance(requester, Kademlia):
        return True
    lookup = requester.lookups.get(find.lookup)
    return lookup is not None and lookup.job not in _JOBS_WITHOUT_PROVIDERS


def response(message: object) -> Response | None:
    if not isinstance(message, Found):
        return None
    return _id(message), list(message.closer), _bytes(message), list(message.providers)


def with_response(
    found: Found, closer: list[Peer], value: bytes | None, providers: list[Peer]
) -> Found:
    if found.value and value is not None and value != _bytes(found):
        found = replace(found, value=Forged(found.value[0], value))
    return replace(found, closer=tuple(closer), providers=tuple(providers))


def corrupted(message: object) -> Block | None:
    return replace(message, block=None) if isinstance(message, Block) else None


def withheld(message: object) -> Offer | None:
    """Returns an empty offer. The receiver declines it, so neither side waits for a block.

    `Have` stays true, because it is the acknowledgement that frees an uploader's slot.
    """
    if isinstance(message, Offer):
        return replace(message, blocks=())
    return Offer(message.file, ()) if isinstance(message, Block) else None


def _id(message: Find | Found) -> int:
    """Returns the number of the lookup in 64 bits. Packet corruption can make it any integer."""
    return message.lookup % (1 << 64)


def _bytes(found: Found) -> bytes | None:
    """Returns the stored value. That of a subclass may have any type."""
    if not found.value:
        return None
    value: object = found.value[1]
    return value if isinstance(value, bytes) else repr(value).encode()
