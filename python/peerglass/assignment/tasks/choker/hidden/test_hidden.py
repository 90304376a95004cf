"""Hidden tests: random rounds, misers, and neighbours that change their strategy."""

import random

import peerglass as pg
from peerglass.assignment import points, seeds
from peerglass.bittorrent import Neighbour
from population import Rival, cautious, checked, free_rider, miser, require_half_on_average
from solution import Choker


def neighbours(rng: random.Random) -> list[Neighbour]:
    optimistic, most = rng.randrange(5), rng.choice([0, 1_000, 500_000])
    return [
        Neighbour(
            peer=pg.Peer(peer),
            download_rate=rng.uniform(0, most),
            upload_rate=rng.uniform(0, most),
            unchokes_us=rng.random() < 0.5,
            is_optimistic=place == optimistic,
        )
        for place, peer in enumerate(rng.sample(range(30), rng.choice([0, 1, 3, 20])))
    ]


def changing(before: Rival, after: Rival) -> Rival:
    return lambda interested, number: (before if number < 40 else after)(interested, number)


@points(1, "Neighbours come and go, and none may be optimistic. Keep within any capacity.")
def test_random_rounds() -> None:
    for seed in seeds(1):
        for capacity in (5_000, 1_000_000):
            rng, choker = random.Random(seed), Choker(capacity)
            rounds = [checked(choker, neighbours(rng), capacity) for _ in range(60)]
            assert any(any(rates.values()) for rates in rounds)


@points(2, "It matters how much a neighbour gives, and not only whether it does.")
def test_misers() -> None:
    require_half_on_average(Choker, 4 * [cautious] + 12 * [miser])


@points(2, "A neighbour can change: judge it by recent rounds, and keep trying the others.")
def test_partners_change() -> None:
    rivals = 4 * [changing(cautious, free_rider), changing(free_rider, cautious)] + 3 * [free_rider]
    require_half_on_average(Choker, rivals, rounds=100)
