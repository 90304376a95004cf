"""Three strategies for `pg.BitTorrent` (docs/bittorrent.md)."""

from collections import Counter
from collections.abc import Mapping

import peerglass as pg
from peerglass.bittorrent import Neighbour
from peerglass.swarm import File

Rates = Mapping[pg.Peer, float]


class FreeRider(pg.BitTorrent):
    """Never uploads, and lives on optimistic unchokes and on seeders."""

    def unchoke(self, interested: list[Neighbour], file: File, cx: pg.Context) -> Rates:
        return {}


class PropShare(pg.BitTorrent):
    """Divides its uplink in proportion to what each neighbour gives (Levin et al., 2008)."""

    capacity = 100_000
    """The bytes a second of its uplink."""

    def unchoke(self, interested: list[Neighbour], file: File, cx: pg.Context) -> Rates:
        total = sum(it.download_rate for it in interested)
        if file.is_complete or not total:
            return super().unchoke(interested, file, cx)
        # A fifth goes to the optimistic unchoke.
        return {
            it.peer: self.capacity * (0.8 * it.download_rate / total + 0.2 * it.is_optimistic)
            for it in interested
        }


class BitTyrant(pg.BitTorrent):
    """Pays each neighbour the least that makes it reciprocate (Piatek et al., 2007)."""

    capacity = 100_000
    """The bytes a second of its uplink."""

    def start(self, cx: pg.Context) -> None:
        super().start(cx)
        self.price: dict[pg.Peer, float] = {}  # the paper's u
        self.gain: dict[pg.Peer, float] = {}  # the paper's d, once measured
        self.streak: Counter[pg.Peer] = Counter()  # reciprocated rounds in a row
        self.paid: dict[pg.Peer, float] = {}
        self.rounds = 0

    def unchoke(self, interested: list[Neighbour], file: File, cx: pg.Context) -> Rates:
        if file.is_complete:
            return super().unchoke(interested, file, cx)
        self.rounds += 1
        worth: dict[pg.Peer, float] = {}
        for it in interested:
            peer, price = it.peer, self.price.get(it.peer, self.capacity / self.slots)
            if peer in self.paid:
                self.streak[peer] = self.streak[peer] + 1 if it.unchokes_us else 0
                price *= 0.9 if self.streak[peer] >= 3 else 1 if it.unchokes_us else 1.2
            if it.unchokes_us and it.download_rate:
                self.gain[peer] = it.download_rate
            # An untried neighbour is taken to upload as fast as it downloads, in equal shares.
            speed = len(file.neighbours[peer]) * self.block_size / (self.rounds * self.period)
            self.price[peer], worth[peer] = price, self.gain.get(peer, speed / self.slots) / price
        self.paid = {}
        for peer in sorted(worth, key=worth.__getitem__, reverse=True):
            if sum(self.paid.values()) + self.price[peer] <= self.capacity:
                self.paid[peer] = self.price[peer]
        return self.paid
