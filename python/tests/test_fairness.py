"""A/A tests: a class or a fault has the same effect on one range of peers as on another."""

import itertools
import math
from collections.abc import Callable
from functools import cache
from statistics import mean, stdev
from typing import Any

import peerglass as pg
import pytest
from generated import seeds
from peerglass import _native
from sizes import long_unless

PUBLIC = [it for it in vars(pg).values() if isinstance(it, type)]
OVERLAYS = [it for it in PUBLIC if issubclass(it, pg.Kademlia)]
SWARMS = [it for it in OVERLAYS if issubclass(it, pg.Swarm)]
REGISTRY = ["files", *_native.protocol_names()]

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


class Uploader(pg.Protocol):
    def start(self, cx: pg.Context) -> None:
        self.arrivals: list[int] = []

    def on_command(self, size: int, cx: pg.Context) -> None:
        cx.send(cx.peers[0], "file", size=size)

    def on_message(self, sender: int, message: str, cx: pg.Context) -> None:
        self.arrivals.append(sender)


@pytest.mark.parametrize("sizes", [[200_000], [200_000, 100_000]], ids=["cold", "warm"])
@pytest.mark.parametrize("transport", ["ideal", "quic"])
def test_simultaneous_streams_arrive_as_early_under_any_number(
    transport: str, sizes: list[int]
) -> None:
    asks = [pg.ask(peer, it, at=1 + 4 * n) for n, it in enumerate(sizes) for peer in range(1, 5)]
    network: Any = {"transport": transport, "down": "1 MB/s", "latency": "50 ms"}
    lab = pg.Scenario(Uploader, peers=5, duration=10, network=network, asks=asks)

    def is_first(peers: range, seed: int) -> float:
        return lab.simulate(seed, capture="off").states[0].arrivals[-4] in peers

    assert_equal_means(is_first, range(1, 2), range(4, 5))


@pytest.mark.parametrize(
    ("kind", "who"),
    long_unless(
        lambda kind, who: (kind == "up") == (who == "all"),
        itertools.product(["down", "up"], ["all", range(6), [0, 1, 2, 3, 4, 5]]),
    ),
    ids=str,
)
def test_a_gradual_fault_strikes_as_early_under_any_number(kind: str, who: Any) -> None:
    faults: Any = [
        {"kind": fault, "who": who, "at": at, "within": 6}
        for fault, at in [("crash", 1), ("restart", 10)]
    ]
    lab = pg.Scenario(Uploader, peers=6, duration=20, fault=faults)

    def seconds(peers: range, seed: int) -> float:
        rows = lab.simulate(seed).filter(f"kind == {kind} && time > 500ms")
        return mean(row["t_ns"] for row in rows if row["peer"] in peers)

    assert_equal_means(seconds, range(3), range(3, 6))


def requests(kind: str, at: float, count: int = 6, who: range = range(4, 10)) -> dict[str, Any]:
    return {"kind": kind, "count": count, "from": at, "until": at + 2, "who": who}


FILM = {"name": "film", "size": "600 KiB", "publishers": 2, "publish_at": 4, "swarm": True}
SEARCHES = {"workload": [requests("announce", 4), requests("copy", 6), requests("find", 8)]}
ACTIVITY: dict[str, Any] = {
    **dict.fromkeys(["tracker", "flood", "ring", "walk", "lan", "chord"], SEARCHES),
    **dict.fromkeys(["kademlia", "recursive", "plumtree"], SEARCHES),
    "cyclon": SEARCHES | {"cyclon": {"period": 2}},
    "files": {"content": [FILM | {"fetchers": 8, "fetch_at": 6, "order": "rarest-first"}]},
    "swim": {},
    "raft": {"workload": [requests("propose", 4)], "duration": 6},
    "mail": {"workload": [requests("send", 4)]},
    "mesh": {"workload": [requests("send", 6), requests("broadcast", 8)]},
    "mix": {"workload": [requests("send", 3)], "mix": {"mixes": 3, "providers": 1}, "duration": 5},
    "epidemic": {"epidemic": {"mode": "push-pull"}},
    "can": {"workload": [requests("lookup", 6)]},
    "pow": {"pow": {"interval": 1}},
    "choking": {"choking": {"pieces": 10}, "duration": 40},
}
"""The keys that keep each protocol of the registry busy. Only p0 to p3 have fixed roles."""


def built_in(protocol: Any) -> pg.Scenario:
    # By default, peers join in the order of their numbers, and age is a real advantage.
    group: Any = [{"name": "late", "range": "4..10", "arrivals": {"rate": "10 /s", "from": 1}}]
    lab = pg.Scenario(protocol=protocol, peers=10, duration=12, join={"within": 1}, network=NETWORK)
    return lab.but(group=group, **ACTIVITY[protocol])


@pytest.mark.parametrize("protocol", long_unless(lambda it: it == "pow", REGISTRY))
def test_a_built_in_protocol_serves_throttled_peers_alike_under_any_number(protocol: str) -> None:
    @cache
    def delays(peers: range, seed: int) -> list[float]:
        throttled = built_in(protocol).but(faults=[pg.throttle(peers, down="1 MB/s", at=3)])
        received = (row for row in throttled.simulate(seed).messages if row["to"] in peers)
        return [row["arrived_ns"] - row["t_ns"] for row in received if row["fate"] == "arrived"]

    ranges = range(4, 7), range(7, 10)
    assert_equal_means(lambda peers, seed: len(delays(peers, seed)), *ranges)
    assert_equal_means(lambda peers, seed: mean(delays(peers, seed) or [0]), *ranges)


@pytest.mark.long
def test_bootstrap_peers_are_asked_as_often_under_any_number() -> None:
    lab = pg.Scenario(
        protocol="swim", peers=20, duration=1, join={"within": 1, "bootstrap": range(4)}
    )

    def joins(peers: range, seed: int) -> float:
        return sum(row["from"] >= 4 and row["to"] in peers for row in lab.simulate(seed).messages)

    assert_equal_means(joins, range(2), range(2, 4))


@pytest.mark.long
def test_a_tracker_names_a_holder_as_often_under_any_number() -> None:
    # Peers that start together announce again together, and the tracker names only one.
    workload: Any = [requests("announce", 1, 1), requests("copy", 2, 30)]
    workload += [requests("find", 7, who=range(1, 4))]
    lab = pg.Scenario(
        protocol="tracker", peers=10, duration=10, join={"within": 0}, workload=workload
    )
    lab = lab.but(network={"latency": "50 ms"}, tracker={"holders": 1, "refresh": 5})

    def found(peers: range, seed: int) -> float:
        return lab.but(faults=[pg.crash(peers, at=6)]).simulate(seed).summary["measures"]["found"]

    assert_equal_means(found, range(4, 7), range(7, 10))
