"""A swarm in which one peer uses your choker. Do not change this file."""

import random
from collections.abc import Callable
from statistics import mean
from typing import Any

import peerglass as pg
from peerglass.assignment import safety, seeds
from peerglass.bittorrent import Neighbour
from peerglass.swarm import File

Rates = dict[pg.Peer, float]
Rival = Callable[[list[Neighbour], int], Rates]
"""Gets the neighbours and the number of the round, and returns whom it uploads to."""

CAPACITY = 20_000
GRADED_ROUNDS = 20
ROUNDS = 60 + GRADED_ROUNDS
"""A strategy gets 60 rounds to converge. In rounds 21 to 40, a sound PropShare still averages only
0.49 to 0.64 of its capacity, so luck would decide whether it reaches the required 0.5."""
SWARMS = 4
"""A grade depends on the mean of this many swarms, because a good strategy can be unlucky."""
OWN_BLOCKS = 100
"""Each peer begins with more blocks of its own than it can upload, so all stay interested."""


def standard(interested: list[Neighbour], _round: int) -> Rates:
    """Serves the three that give most, and one other."""
    ranked = sorted(interested, key=lambda it: (not it.is_optimistic, -it.download_rate))
    return {it.peer: CAPACITY / 4 for it in ranked[:4]}


def cautious(interested: list[Neighbour], _round: int) -> Rates:
    """Returns what it gets, up to a third of its uplink, and so never gives first."""
    ranked = sorted(interested, key=lambda it: -it.download_rate)
    return {it.peer: min(it.download_rate, CAPACITY / 3) for it in ranked[:3]}


def miser(interested: list[Neighbour], _round: int) -> Rates:
    """Answers any upload with a trickle."""
    return {it.peer: CAPACITY / 100 for it in interested if it.download_rate}


def free_rider(_interested: list[Neighbour], _round: int) -> Rates:
    """Never uploads."""
    return {}


def checked(choker: Any, interested: list[Neighbour], capacity: float = CAPACITY) -> Rates:
    """Calls a choker, and checks that it divides at most `capacity` among `interested`."""
    rates = choker.unchoke([*interested])
    assert isinstance(rates, dict), f"`unchoke` returned {rates!r}: return a dict"
    peers = [it.peer for it in interested]
    with safety():
        for peer, rate in rates.items():
            assert peer in peers, f"{peer!r} was unchoked, but only {peers} are interested"
            assert rate >= 0, f"{peer} got the rate {rate}: give at least 0"
        total = sum(rates.values())
        assert total < capacity + 1, f"the rates add up to {total:.0f}, of at most {capacity}"
    return rates


def download(choker: Any, rivals: list[Rival], seed: int = 1, rounds: int = ROUNDS) -> float:
    """Returns the download rate of a choker's class in the last rounds, divided by its capacity."""
    own, received = choker(CAPACITY), list[float]()

    def graded(interested: list[Neighbour], _round: int) -> Rates:
        received.append(sum(it.download_rate for it in interested))
        return checked(own, interested)

    strategies = [graded, *rivals]
    random.Random(seed).shuffle(strategies)
    _swarm(strategies, rounds).simulate(seed, capture="off")
    return mean(received[-GRADED_ROUNDS:]) / CAPACITY


def require_half(share: float) -> None:
    """Checks a result of `download`."""
    assert share >= 0.5, f"it downloads at {share:.1%} of its capacity: 50% are required"


def require_half_on_average(choker: Any, rivals: list[Rival], rounds: int = ROUNDS) -> None:
    """Checks the mean result of `download`."""
    for seed in seeds(1):
        share = 0.0
        for swarm in range(SWARMS):
            share += download(choker, rivals, SWARMS * seed - swarm, rounds) / SWARMS
            if share >= 0.5:  # The remaining swarms can only add to it.
                break
        require_half(share)


def _swarm(strategies: list[Rival], rounds: int) -> pg.Scenario:
    peers, period = len(strategies), pg.BitTorrent.period

    class Trader(pg.BitTorrent):
        patience = 3600.0

        def on_command(self, command: Any, cx: pg.Context) -> None:
            """Begins to trade in the place of joining the DHT. A seeder would reward anybody."""
            file = self.open(0, peers * OWN_BLOCKS * self.block_size, cx)
            file.have.update(range(cx.me, file.count, peers))
            super().on_command(("fetch", file.key, file.size), cx)

        def on_timer(self, timer: Any, cx: pg.Context) -> None:
            """Skips the announcements to choked neighbours, which would be most of the work."""
            if timer != ("announce", 0):
                super().on_timer(timer, cx)

        def search(self, file: File, cx: pg.Context) -> None:
            self.meet(file, tuple(map(pg.Peer, range(cx.me))), cx)

        def unchoke(self, interested: list[Neighbour], file: File, cx: pg.Context) -> Rates:
            return strategies[cx.me](interested, int(cx.now / period))

    return pg.Scenario(Trader, peers=peers, duration=(rounds + 1) * period, join={"within": period})
