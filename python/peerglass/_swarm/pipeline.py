"""The blocks that a `Swarm` has in flight, and how many of them its uplink needs.

A block costs two round trips besides its transmission: the offer with its request, and the block
with its acknowledgement. The uplink is idle during those, unless other blocks are in flight.
"""

import math
import statistics
from collections import Counter, deque
from collections.abc import Container
from dataclasses import dataclass

from peerglass._native import Peer

SAMPLES = 16
"""The number of recent transfers from which times and rates are estimated."""
OVERDUE = 4
"""A transfer is overdue after this many times the usual duration."""
MOST_FAILURES = 3
"""After this many failed blocks in a row, a source's reports no longer count as progress."""
LARGEST_WINDOW = 128
"""The most blocks that an uploader adds to its slots."""
GAIN = 1.3
"""Offers are paced this much faster than the measured rate, as in the built-in swarm."""
PROBE_SIZE = 256
"""The bytes to which offers are padded until the uplink is measured."""


@dataclass
class Transfer:
    started: float
    confirmed: float
    """When the other peer last showed that it takes part."""


class Transfers(dict[tuple[Peer, int], Transfer]):
    """The unfinished transfers of one file in one direction, by peer and block, oldest first."""

    def __init__(self) -> None:
        self.durations: deque[float] = deque(maxlen=SAMPLES)

    def begin(self, peer: Peer, block: int, now: float) -> None:
        self[peer, block] = Transfer(now, now)

    def blocks(self, peer: Peer) -> list[int]:
        return [block for other, block in self if other == peer]

    def confirm(self, peer: Peer, blocks: Container[int], now: float) -> None:
        for (other, block), transfer in self.items():
            if other == peer and block in blocks:
                transfer.confirmed = now

    def end(self, peer: Peer, block: int, now: float) -> Transfer | None:
        """Removes and returns a transfer that has succeeded."""
        if transfer := self.pop((peer, block), None):
            self.durations.append(now - transfer.started)
        return transfer

    def unconfirmed(self, since: float) -> list[tuple[Peer, int]]:
        return [key for key, transfer in self.items() if transfer.confirmed <= since]

    def overdue(self, now: float, at_least: float) -> set[tuple[Peer, int]]:
        """Returns the transfers that take far longer than usual, because their peer is slow."""
        usual = statistics.median_high(self.durations) if self.durations else math.inf
        limit = max(OVERDUE * usual, at_least)
        return {key for key, transfer in self.items() if now - transfer.started > limit}


class Requests(Transfers):
    """The blocks that a receiver waits for."""

    def __init__(self) -> None:
        super().__init__()
        self.failures: Counter[Peer] = Counter()
        """How many blocks in a row from each source were corrupt or have never arrived."""

    def is_reliable(self, source: Peer) -> bool:
        return self.failures[source] < MOST_FAILURES


class Uploads(Transfers):
    """The blocks that an uploader has offered, or sent without an acknowledgement so far."""

    def __init__(self) -> None:
        super().__init__()
        self.offers: list[tuple[Peer, int, float]] = []
        """The receiver, first block and time of each unanswered offer."""
        self.offered = -math.inf
        """The time of the latest offer."""
        self.is_paused = False
        """Whether a timer is set for the next offer."""
        self.round_trip = math.inf
        self.starts: deque[float] = deque(maxlen=SAMPLES)  # of acknowledged uploads
        self.rates: deque[float] = deque([0.0], maxlen=SAMPLES)  # in blocks a second
        self.gap = math.inf
        """The seconds between the answers to two offers that left together: a packet pair."""
        self._answer: tuple[Peer, float, float] | None = None  # the latest: offered and answered

    def loads(self) -> Counter[Peer]:
        """Returns the number of offers and uploads of each receiver."""
        return Counter(peer for peer, *_ in (*self, *self.offers))

    def offer(self, peer: Peer, first: int, now: float) -> None:
        self.offers.append((peer, first, now))
        self.offered = now

    def withdraw(self, peers: Container[Peer]) -> None:
        self.offers = [offer for offer in self.offers if offer[0] not in peers]

    def pause(self, now: float) -> float:
        """Returns the seconds until the next offer, at most a round trip.

        Uploads that begin together share the uplink and end together, and then it is idle.
        """
        if not (rate := max(self.rates)):
            return 0
        interval = min(1 / (GAIN * rate), self.round_trip)
        return min(self.offered + interval - now, interval)

    def answered(self, peer: Peer, now: float) -> None:
        if offer := next((it for it in self.offers if it[0] == peer), None):
            self.offers.remove(offer)
            if now >= offer[2]:  # The clock may have been set back.
                self.round_trip = min(self.round_trip, now - offer[2])
            if not self.starts and self._answer and self._answer[:2] == (peer, offer[2]):
                self.gap = max(now - self._answer[2], 1e-9)
            self._answer = peer, offer[2], now

    def acknowledged(self, peer: Peer, blocks: Container[int], now: float) -> None:
        """Takes the `blocks` that `peer` has, and measures the uplink by those that it awaited."""
        for block in self.blocks(peer):
            self[peer, block].confirmed = now
            if block in blocks and (transfer := self.end(peer, block, now)):
                self.starts.append(transfer.started)
                self.rates.append(self._rate(now))

    def _rate(self, now: float) -> float:
        """Returns a lower bound of the uplink's rate, from the uploads that it has completed.

        Less than a round trip is too short to measure, so a window at most doubles in one step.
        """
        left = now - self.round_trip
        latest = enumerate(sorted(self.starts, reverse=True), 1)
        return max(n / max(left - start, self.round_trip, 1e-9) for n, start in latest)

    def spare(self, block_size: int, is_shared: bool) -> int:
        """Returns how many blocks the uplink can send during the two round trips of one.

        A window that is too large delays only other receivers. Unless the uplink `is_shared`, the
        packet pair is therefore evidence enough, and the window need not grow step by step.
        """
        if self.round_trip == math.inf:
            return 0
        probed = 0 if is_shared else PROBE_SIZE / block_size / self.gap
        return min(int(2 * self.round_trip * max(probed, *self.rates)), LARGEST_WINDOW)
