"""The state that `BitTorrent` keeps of each connection and each download.

A *part* is what one request asks for: the pair of a block and a position in it.
"""

import math
from collections import Counter, deque
from collections.abc import Iterable, Set
from dataclasses import dataclass, field
from itertools import chain

from peerglass._native import Peer

Part = tuple[int, int]
Holdings = dict[Peer, frozenset[int]]

SHORTEST_PIPELINE, LONGEST_PIPELINE = 2, 64
QUEUE_TIME = 1.0
"""The seconds of data that a pipeline holds. More would delay a choke, which follows the data."""


@dataclass
class Wire:
    """Both directions of the connection to one neighbour."""

    peer: Peer
    met: float
    is_known: bool = False
    """Whether a `Have` has told us its blocks."""
    announced: int = 0
    """How many of the download's `completed` blocks it has been told."""

    rate: float = 0
    """The limit of our upload in bytes a second; 0 while we choke it."""
    queue: deque[tuple[int, int, int]] = field(default_factory=deque[tuple[int, int, int]])
    served: int = 0
    last_sent: float = -math.inf
    alarm: float | None = None
    """The time for which a timer is set, to send the next part."""
    sent: int = 0
    sent_before: int = 0
    """The bytes of this round and of the previous one, like `received`."""

    unchokes_us: bool = False
    requests: dict[Part, tuple[int, float]] = field(default_factory=dict[Part, tuple[int, float]])
    """The number and time of each open request, oldest first."""
    requested: int = 0
    depth: int = SHORTEST_PIPELINE
    received: int = 0
    received_before: int = 0

    def answered(self, part: Part, size: int, now: float) -> None:
        """Counts a part that has arrived, and adapts the pipeline to the time that it took."""
        self.received += size
        if request := self.requests.pop(part, None):
            depth = self.depth + (1 if now - request[1] < QUEUE_TIME else -1)
            self.depth = max(SHORTEST_PIPELINE, min(depth, LONGEST_PIPELINE))

    def end_round(self) -> None:
        self.sent_before, self.received_before = self.sent, self.received
        self.sent = self.received = 0


class Torrent:
    """A peer's connections for one file, and the blocks of which it has only parts."""

    def __init__(self) -> None:
        self.wires: dict[Peer, Wire] = {}
        self.missing: dict[int, set[int]] = {}
        """The positions that have not arrived, of each block that is begun."""
        self.unrequested: dict[Part, None] = {}
        """Those of them that no neighbour is asked for, in the order in which to ask."""
        self.from_seeders: set[int] = set()
        """The blocks that were begun at a seeder."""
        self.completed: list[int] = []
        self.is_endgame = False
        self.optimistic: Peer | None = None
        self.optimistic_age = 0  # in rounds
        self._copies: Counter[int] = Counter()
        self._counted: Holdings = {}

    def copies(self, neighbours: Holdings) -> Counter[int]:
        """Returns how many have each block. Only changes other than by `add` need a new count."""
        if self._counted != neighbours:
            self._copies = Counter(chain.from_iterable(neighbours.values()))
            self._counted = neighbours.copy()
        return self._copies

    def add(self, neighbours: Holdings, peer: Peer, blocks: Iterable[int]) -> None:
        """Adds `blocks` to those of a neighbour."""
        has = neighbours[peer]
        if new := set(blocks) - has:
            neighbours[peer] = more = has | new
            if self._counted.get(peer) is has:
                self._counted[peer] = more
                for block in new:
                    self._copies[block] += 1

    def begin(self, block: int, parts: int) -> None:
        self.missing[block] = set(range(parts))
        self.unrequested |= dict.fromkeys((block, position) for position in range(parts))

    def take(self, has: Set[int]) -> Part | None:
        """Returns an unrequested part of a block that is begun, and in `has`."""
        for part in self.unrequested:
            if part[0] in has:
                del self.unrequested[part]
                return part
        return None

    def duplicate(self, wire: Wire, has: Set[int]) -> Part | None:
        """Returns a part that only other neighbours are asked for."""
        blocks = (block for block in self.missing if block in has)
        parts = ((block, it) for block in blocks for it in sorted(self.missing[block]))
        return next((part for part in parts if part not in wire.requests), None)

    def release(self, wire: Wire) -> None:
        """Voids the requests at a neighbour, so that others are asked for their parts."""
        for block, position in wire.requests:
            if position in self.missing.get(block, ()):
                self.unrequested[block, position] = None
        wire.requests.clear()
