"""The members of a swarm that a peer knows of, but has no room for among its neighbours."""

from collections.abc import Iterable
from itertools import islice

from peerglass._native import Peer

CAPACITY = 1000


class Reserve:
    """Addresses that replace unreachable neighbours, and that a peer names to newcomers."""

    def __init__(self) -> None:
        self.peers: dict[Peer, None] = {}
        """The oldest is first."""
        self.source: Peer | None = None
        """The latest peer that reported an upload and had blocks that we lack."""

    def add(self, peers: Iterable[Peer]) -> None:
        self.peers |= dict.fromkeys(peers)
        self.remove([*islice(self.peers, max(0, len(self.peers) - CAPACITY))])

    def remove(self, peers: Iterable[Peer]) -> None:
        for peer in peers:
            self.peers.pop(peer, None)
