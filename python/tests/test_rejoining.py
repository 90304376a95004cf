"""Every built-in overlay recovers after any peer was cut off, wiped or delayed."""

import random
from typing import Any

import peerglass as pg
import pytest
from generated import seeds
from sizes import sized

DISCOVERY = [
    "tracker",
    "flood",
    "ring",
    "walk",
    "lan",
    "chord",
    "kademlia",
    "recursive",
    "cyclon",
    "plumtree",
]
FAULTS = ["crash", "wipe", "cut", "freeze", "delay"]
SEEDS = seeds(range(sized(10, 200)))
PEERS = 14


def recovery_time(protocol: str) -> int:
    """Returns the seconds allowed. Kademlia refreshes its table only every ten minutes."""
    return {"swim": 60, "kademlia": 900, "files": 900}.get(protocol, 300)


def disturbed(protocol: str, seed: int) -> tuple[pg.Scenario, int, float]:
    """Returns a scenario with one fault, the affected peer, and the deadline for recovery."""
    rng = random.Random(seed)
    # The first peers matter most, and so do the ten seconds in which the others join.
    peer = rng.choice([0, rng.randrange(3), rng.randrange(PEERS)])
    joined = 10 * peer / (PEERS - 1)
    start = round(joined + rng.uniform(0.01, rng.choice([1, 5, 100])), 3)
    end = round(start + rng.choice([3, 20, 300]), 3)
    fault = {
        "crash": pg.crash(peer, at=start, back=end),
        "wipe": pg.crash(peer, at=start, back=end, keep_state=False),
        "cut": pg.partition([peer], at=rng.choice([0, start]), until=end),
        "freeze": pg.freeze(peer, at=start, until=end),
        "delay": pg.delay(rng.choice([2, 40]), at=start, until=end, receivers=[peer]),
    }[FAULTS[seed % len(FAULTS)]]
    join: Any = rng.choice([{"bootstrap": [0]}, {"contacts": 1}, {"contacts": 1, "random": 0}, {}])
    calm = recovery_time(protocol)
    if protocol in ("tracker", "lan"):
        join = {}
    lab = pg.Scenario(
        protocol=protocol, peers=PEERS, duration=end + calm + 20, join=join, faults=[fault]
    )
    return lab, peer, end + calm


def found(lab: pg.Scenario, seed: int, peer: int, at: float) -> float:
    """Returns the success rate of searches from `at` on, many of them by or for `peer`."""
    # Even without faults, Plumtree can miss a peer until the holder announces again.
    pause = 280 if lab["protocol"] == "plumtree" else 40
    lab = lab.but(duration=at + pause + 40)
    workload: Any = [
        {"kind": kind, "count": count, "from": at + after, "until": at + after + 10, "who": who}
        for kind, count, after in [("announce", 10, 0), ("find", 20, pause)]
        for who in ("all", [peer])
    ]
    if lab["protocol"] == "cyclon":
        # By default, a search misses now and then even in a perfect overlay.
        lab = lab.but(cyclon={"quorum": 4, "tries": 8})
    return lab.but(workload=workload).simulate(seed, capture="off").summary["measures"]["found"]


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("protocol", DISCOVERY)
def test_all_items_are_found_again(protocol: str, seed: int) -> None:
    lab, peer, recovered = disturbed(protocol, seed)
    assert found(lab, seed, peer, recovered) == 1, lab.to_toml()


@pytest.mark.parametrize("seed", SEEDS)
def test_all_members_of_swim_know_each_other_again(seed: int) -> None:
    lab, *_ = disturbed("swim", seed)
    summary = lab.simulate(seed, capture="off").summary
    assert summary["measures"]["right_views"] == PEERS, lab.to_toml()


@pytest.mark.parametrize("seed", SEEDS)
def test_lookups_in_file_sharing_are_exact_again(seed: int) -> None:
    lab, _, recovered = disturbed("files", seed)
    lookups = looking_up(lab, seed, recovered)["lookups"]
    assert (lookups["ended"], lookups["exact"]) == (40, 1), lab.to_toml()


# No node takes over the zone of one that has lost its disk.
@pytest.mark.parametrize("seed", [it for it in SEEDS if FAULTS[it % len(FAULTS)] != "wipe"])
def test_lookups_in_can_succeed_again(seed: int) -> None:
    lab, _, recovered = disturbed("can", seed)
    assert looking_up(lab, seed, recovered)["operations"]["lookup"]["succeeded"] == 40, (
        lab.to_toml()
    )


def test_a_first_peer_that_is_wiped_before_others_join_creates_the_network_again() -> None:
    faults = [pg.crash(0, at=0.1, back=5, keep_state=False)]
    lab = pg.Scenario(protocol="can", peers=5, duration=120, faults=faults)
    assert looking_up(lab, 1, 100)["operations"]["lookup"]["succeeded"] == 40


def looking_up(lab: pg.Scenario, seed: int, at: float) -> Any:
    workload: Any = [{"kind": "lookup", "count": 40, "from": at, "until": at + 10}]
    return lab.but(workload=workload).simulate(seed, capture="off").summary


@pytest.mark.parametrize("seed", seeds(range(sized(1, 20))))
@pytest.mark.parametrize("protocol", DISCOVERY)
def test_the_sides_of_a_long_partition_merge(protocol: str, seed: int) -> None:
    faults = [pg.partition(range(0, PEERS, 2), at=60, until=600)]
    lab = pg.Scenario(protocol=protocol, peers=PEERS, duration=600, faults=faults)
    assert found(lab, seed, 0, 600 + recovery_time(protocol)) == 1


CROWD = 80
OUTAGES: dict[str, Any] = {
    "cut": ({"bootstrap": [0]}, pg.partition([0], until=15)),
    "crash": ({"bootstrap": [0]}, pg.crash(0, at=0.01, back=15)),
    "halves": ({"bootstrap": [0, 1], "contacts": 1}, pg.partition(range(0, CROWD, 2), until=30)),
}


@pytest.mark.parametrize("seed", seeds(range(sized(1, 20))))
@pytest.mark.parametrize("outage", OUTAGES)
@pytest.mark.parametrize("protocol", ["flood", "plumtree", "cyclon"])
def test_a_crowd_that_waits_for_a_bootstrap_peer_forms_one_overlay(
    protocol: str, outage: str, seed: int
) -> None:
    # The crowd is larger than that peer's view, so its members displace each other there.
    join, fault = OUTAGES[outage]
    lab = pg.Scenario(protocol=protocol, peers=CROWD, duration=300, join=join, watch=True)
    summary = lab.but(faults=[fault]).simulate(seed, capture="off").summary
    assert summary["watched"]["graph"]["parts"] == 1


@pytest.mark.parametrize("seed", seeds(range(1, sized(2, 21))))
def test_two_kademlia_networks_with_full_buckets_merge_everywhere(seed: int) -> None:
    join, fault = OUTAGES["halves"]
    lab = pg.Scenario(protocol="kademlia", peers=CROWD, duration=60, join=join, faults=[fault])
    assert found(lab, seed, 0, 2 * recovery_time("kademlia")) == 1


@pytest.mark.parametrize("within", [0, 20])
@pytest.mark.parametrize("keep_state", [True, False])
def test_swim_recovers_after_all_its_members_have_restarted(keep_state: bool, within: int) -> None:
    crash: Any = {"kind": "crash", "at": 30, "for": 30, "within": within, "keep_state": keep_state}
    lab = pg.Scenario(protocol="swim", peers=6, duration=140, fault=[crash])
    assert lab.simulate(capture="off").summary["measures"]["right_views"] == 6


@pytest.mark.parametrize("seed", seeds(range(sized(1, 20))))
@pytest.mark.parametrize("outages", [{25: 45}, {25: 49}, {25: 40, 50: 65}, {25: 35, 42: 62}])
def test_a_swarm_survives_outages_of_its_publisher_within_the_timeout(
    outages: dict[int, int], seed: int
) -> None:
    film: Any = {"name": "film", "size": "2 MiB", "publishers": 1, "publishers_from": [0]}
    film |= {"publish_at": 15, "fetchers": 9, "fetch_at": 20}
    lab = pg.Scenario(
        peers=10,
        duration=400,
        network={"up": "100 kB/s"},
        content=[film | {"swarm": True, "order": "rarest-first"}],
        faults=[pg.crash(0, at=at, back=back) for at, back in outages.items()],
    )
    assert {it["result"] for it in lab.simulate(seed, capture="off").downloads} == {"complete"}


def test_a_swarm_that_waits_at_a_slow_publisher_finds_a_fast_one_that_returns() -> None:
    film: Any = {"name": "film", "size": "50 MiB", "publishers": 2, "publishers_from": [0, 1]}
    film |= {"publish_at": 15, "fetchers": 4, "fetch_at": 20}
    lab = pg.Scenario(
        peers=6,
        duration=120,
        network={"up": "20 MB/s"},
        content=[film | {"swarm": True, "order": "rarest-first"}],
        faults=[pg.throttle(0, up="300 kB/s"), pg.partition([1], at=12, until=45)],
    )
    # The slow publisher alone needs 175 s.
    assert lab.simulate(capture="off").summary["contents"][0]["whole"] == 4


@pytest.mark.parametrize("since", [0, 30])
@pytest.mark.parametrize("protocol", DISCOVERY)
def test_every_operation_ends_although_no_peer_answers(protocol: str, since: int) -> None:
    workload: Any = [
        {"kind": kind, "count": 20, "from": 30, "until": 130} for kind in ("announce", "find")
    ]
    faults = [pg.loss(1, at=since)]
    lab = pg.Scenario(protocol=protocol, peers=6, duration=200, faults=faults, workload=workload)
    operations = lab.simulate(capture="off").summary["operations"]
    assert [operations[kind]["under_way"] for kind in ("announce", "find")] == [0, 0]


@pytest.mark.parametrize("protocol", ["tracker", "cyclon", "plumtree"])
def test_an_item_whose_announcement_failed_is_announced_later(protocol: str) -> None:
    workload: Any = [
        {"kind": "announce", "count": 1, "from": 100, "until": 101, "who": [3]},
        {"kind": "find", "count": 5, "from": 400, "until": 410, "who": [4]},
    ]
    faults = [pg.partition([3], until=200)]
    lab = pg.Scenario(protocol=protocol, peers=6, duration=450, faults=faults, workload=workload)
    summary = lab.simulate(capture="off").summary
    assert (summary["operations"]["announce"]["failed"], summary["measures"]["found"]) == (1, 1)
