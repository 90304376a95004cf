"""A/A tests: a class or a fault has the same effect on one range of peers as on another."""

import math
from collections.abc import Callable
from statistics import mean, stdev
from typing import Any

import peerglass as pg
import pytest
from generated import seeds
from sizes import long_unless

PUBLIC = [it for it in vars(pg).values() if isinstance(it, type)]
OVERLAYS = [it for it in PUBLIC if issubclass(it, pg.Kademlia)]
SWARMS = [it for it in OVERLAYS if issubclass(it, pg.Swarm)]

RUNS, STUDENT_T = 24, 4.69
"""Equal treatments exceed this t about once in 10,000 comparisons."""

NETWORK: Any = {"up": "1 MB/s", "latency": "50 ms"}

pytestmark = pytest.mark.untraced


def assert_equal_means(measure: Callable[[range, int], float], low: range, high: range) -> None:
    pairs = [(measure(low, seed), measure(high, seed)) for seed in seeds(range(RUNS))]
    assert any(map(any, pairs)), "the scenario measures nothing"
    differences = [first - second for first, second in pairs]
    margin = STUDENT_T * stdev(differences) / math.sqrt(RUNS)
    assert abs(mean(differences)) <= margin, [*map(mean, zip(*pairs, strict=True))]


def swarm(protocol: Any, seeders: int, receivers: int, blocks: int) -> pg.Scenario:
    film: Any = {"name": "film", "size": f"{256 * blocks} KiB", "publish_at": 2, "fetch_at": 4}
    film |= {"publishers": seeders, "publishers_from": [*range(seeders)], "fetchers": receivers}
    parts = {"part_size": 1 << 18, "period": 1.5} if issubclass(protocol, pg.BitTorrent) else {}
    return pg.Scenario(
        protocol,
        peers=seeders + receivers,
        duration=20,
        join={"within": 1},
        network=NETWORK,
        parameters={"block_size": 1 << 18, **parts},
        content=[film],
    )


def treated(lab: pg.Scenario, treatment: str, peers: range, seed: int) -> pg.Run:
    changes: Any = {
        "subclass": {"classes": {peers: type("Unchanged", (lab.protocol,), {})}},
        "throttle": {"faults": [pg.throttle(peers, up="200 kB/s", at=3)]},
        "free-ride": {"faults": [pg.byzantine(peers, behaviour="free-ride", at=3)]},
        "freeze": {"faults": [pg.freeze(peers, at=3, until=20)]},
    }
    return lab.but(**changes[treatment]).simulate(seed, capture="off")


@pytest.mark.parametrize("protocol", long_unless(lambda it: it is pg.Swarm, SWARMS))
def test_a_seeder_uploads_as_much_under_any_number(protocol: Any) -> None:
    def uploaded(peers: range, seed: int) -> float:
        run = treated(swarm(protocol, 2, 1, blocks=1), "subclass", peers, seed)
        return sum(row["bytes"] for row in run.transfers if row["from"] in peers)

    assert_equal_means(uploaded, range(1), range(1, 2))


@pytest.mark.long
@pytest.mark.parametrize("treatment", ["subclass", "throttle", "free-ride"])
@pytest.mark.parametrize("protocol", SWARMS)
def test_a_download_takes_as_long_under_any_number(protocol: Any, treatment: str) -> None:
    def seconds(peers: range, seed: int) -> float:
        run = treated(swarm(protocol, 1, 6, blocks=2), treatment, peers, seed)
        return mean(row["seconds"] for row in run.downloads if row["peer"] in peers)

    assert_equal_means(seconds, range(1, 4), range(4, 7))


@pytest.mark.long
@pytest.mark.parametrize("protocol", OVERLAYS)
def test_frozen_peers_delay_lookups_as_much_under_any_number(protocol: Any) -> None:
    lookups: Any = [{"kind": "lookup", "count": 4, "from": 4, "until": 4.5, "who": [0]}]
    lab = pg.Scenario(
        protocol, peers=7, duration=20, join={"within": 1}, network=NETWORK, workload=lookups
    )

    def seconds(peers: range, seed: int) -> float:
        return treated(lab, "freeze", peers, seed).summary["lookups"]["seconds"]["mean"]

    assert_equal_means(seconds, range(1, 4), range(4, 7))
