"""Links, arrivals and seeding times of groups, bootstrap peers, and lookups of peers."""

from __future__ import annotations

import math
from itertools import pairwise
from pathlib import Path
from typing import Any

import peerglass as pg
import pytest

SWARMS = pytest.mark.parametrize("protocol", [None, pg.Swarm, pg.BitTorrent])
DHTS = pytest.mark.parametrize("protocol", [None, pg.Kademlia])

FILE = """
peers = 7
duration = 300
network = { up = "1 MB/s", latency = "5 ms" }

[join]
within = 1
bootstrap = [0]

[[group]]
name = "leechers"
range = "1..7"
up = "100 kB/s"
arrivals = { rate = "6 /min", from = "20 s" }
seed_for = "7 s"

[[content]]
name = "film"
size = "100 kB"
publishers = 1
publishers_from = [0]
publish_at = 2
fetchers = 6
fetch_at = 5
order = "sequential"
swarm = true
"""
ARRIVALS = {"rate": "6 /min", "from": 20}


def swarm(protocol: Any, leechers: int, size: str = "100 kB", **settings: Any) -> pg.Scenario:
    """Returns a swarm in which p0 publishes, and the others are a group with these settings."""
    group: Any = {"name": "leechers", "range": f"1..{leechers + 1}", **settings}
    film: Any = {"name": "film", "size": size, "publishers": 1, "publishers_from": [0]}
    film["order"] = "sequential"
    return pg.Scenario(
        protocol=protocol,
        peers=leechers + 1,
        duration=300,
        network={"up": "1 MB/s", "latency": "5 ms"},
        join={"within": 1},
        group=[group],
        content=[film | {"publish_at": 2, "fetchers": leechers, "fetch_at": 5, "swarm": True}],
    )


def times(run: pg.Run, kind: str) -> dict[int, float]:
    """Returns the time of each peer's last record of a kind."""
    return {row["peer"]: int(row["t_ns"]) / 1e9 for row in run.rows(f"kind == {kind}")}


def completions(run: pg.Run) -> dict[int, float]:
    """Returns when each peer completed its last download."""
    return {
        row["peer"]: int(row["t_ns"]) / 1e9
        for row in run.rows("kind == event")
        if row["name"] == "fetched" or row.get("fields", {}).get("result") is True
    }


def seeding_times(run: pg.Run) -> dict[int, float]:
    ends = completions(run)
    return {peer: left - ends[peer] for peer, left in times(run, "down").items()}


def is_exponential(samples: list[float], mean: float) -> bool:
    """The Kolmogorov-Smirnov test, at the 0.1 % level."""
    n, shares = len(samples), sorted(1 - math.exp(-it / mean) for it in samples)
    distance = max(max(it - i / n, (i + 1) / n - it) for i, it in enumerate(shares))
    return distance < 1.95 / math.sqrt(n)


@SWARMS
def test_a_leecher_arrives_downloads_seeds_and_leaves(protocol: Any) -> None:
    keywords = swarm(protocol, 6, up="100 kB/s", arrivals=ARRIVALS, seed_for=7)
    file = pg.Scenario.from_text(FILE)
    run = (file.but(protocol=protocol) if protocol else file).simulate()
    same = keywords.but({"join.bootstrap": [0]}, builtin_laws=True).simulate()
    assert list(run.rows()) == list(same.rows())
    starts = times(run, "command and type == fetch")
    assert times(run, "up") == pytest.approx({0: 0} | starts)
    assert min(starts.values()) > 20
    assert seeding_times(run) == pytest.approx(dict.fromkeys(range(1, 7), 7))
    assert {row["why"] for row in run.rows("kind == down")} == {"leave"}
    assert (run.summary["crashes"], run.summary["down_at_end"]) == (0, 6)
    assert "crash" not in str(run)


def test_a_peer_that_is_down_at_its_departure_has_crashed() -> None:
    run = swarm(None, 3, seed_for=100).simulate(capture="off", faults=[pg.crash(1, at=50)])
    assert (run.summary["crashes"], run.summary["down_at_end"]) == (1, 3)


@SWARMS
@pytest.mark.parametrize("slow", [{"peers": [0], "up": "50 kB/s"}, {"down": "50 kB/s"}], ids=str)
@pytest.mark.parametrize("is_throttled", [False, True])
def test_a_group_has_its_own_links(protocol: Any, slow: Any, is_throttled: bool) -> None:
    groups: Any = [{"name": "both", "count": 2, "up": "2 MB/s", "down": "2 MB/s"}]
    groups.append({"name": "slow", "peers": [1], **slow})
    lab = swarm(protocol, 1, "5 MB").but(group=groups)
    # A throttle in the other direction must leave the group's rate, also when it ends.
    other: Any = {"kind": "throttle", "for": 50, "down" if "up" in slow else "up": "3 MB/s"}
    summary = lab.simulate(capture="off", faults=[other] * is_throttled).summary
    # 5 MB at 50 kB/s, and up to one choking round.
    assert 100 <= summary["contents"][0]["seconds"]["max"] <= 112


def test_arrivals_are_a_poisson_process_in_random_order() -> None:
    groups: Any = [
        {"name": "rare", "count": 2000, "arrivals": {"rate": "2 /s", "from": 20}},
        {"name": "frequent", "range": "0..1000", "arrivals": {"rate": "10 /s", "from": 50}},
    ]
    run = pg.Scenario(pg.Protocol, peers=2000, duration=400, group=groups).simulate()
    ups = times(run, "up")
    for is_frequent, start, rate in [(False, 20, 2), (True, 50, 10)]:
        peers = [peer for peer in ups if (peer < 1000) == is_frequent]
        gaps = [b - a for a, b in pairwise([start, *(ups[peer] for peer in peers)])]
        assert is_exponential(gaps, 1 / rate) and not is_exponential(gaps, 1.4 / rate)
        assert peers != sorted(peers)
    assert run.summary["peers"] == len(ups) < 2000
    assert run.summary["down_at_end"] == 0


@SWARMS
def test_late_arrivals_find_the_seed_after_the_others_have_left(protocol: Any) -> None:
    run = swarm(protocol, 30, arrivals=ARRIVALS, seed_for=0).but(duration=150).simulate()
    ups, summary = times(run, "up"), run.summary
    assert 8 < summary["peers"] == len(ups) == summary["contents"][0]["fetchers"] + 1 < 31
    assert {peer for peer, at in ups.items() if 0 < at < 130} <= set(completions(run))
    assert max(map(abs, seeding_times(run).values())) < 1e-10


def test_a_full_list_of_departed_providers_does_not_hide_the_publisher() -> None:
    lab = swarm(None, 80, "1 kB", arrivals={"rate": "0.2 /s"}, seed_for=2).but(duration=700)
    assert lab.simulate(capture="off").summary["contents"][0]["whole"] == 80


def test_seeding_times_follow_their_distribution(tmp_path: Path) -> None:
    lab = swarm(None, 60, "1 kB", seed_for={"kind": "exponential", "mean": 20})
    samples = list(seeding_times(lab.simulate()).values())
    assert len(samples) == 60 and is_exponential(samples, 20)
    (tmp_path / "stays.csv").write_text("13\n13\n")
    (tmp_path / "lab.toml").write_text(FILE.replace('"7 s"', '{kind="trace", path="stays.csv"}'))
    run = pg.Scenario.from_file(tmp_path / "lab.toml").simulate()
    assert list(seeding_times(run).values()) == pytest.approx([13] * 6)


@SWARMS
@pytest.mark.parametrize("keep_state", [False, True])
def test_a_restart_neither_delays_nor_undoes_a_departure(protocol: Any, keep_state: bool) -> None:
    crashes = {1: 30, 2: 60, 3: 150}  # while seeding, across the departure, and after it
    faults = [
        pg.crash(peer, at=at, back=at + 30, keep_state=keep_state) for peer, at in crashes.items()
    ]
    lookups: Any = {"kind": "lookup", "count": 5, "from": 200, "who": "leechers"}
    run = swarm(protocol, 3, seed_for=60).but(workload=[lookups]).simulate(faults=faults)
    stays = seeding_times(run)
    assert [stays[1], times(run, "down")[2], stays[3]] == pytest.approx([60] * 3)
    assert (run.summary["down_at_end"], run.summary["lookups"]["absent"]) == (3, 5)


@SWARMS
def test_a_peer_leaves_only_after_all_its_downloads(protocol: Any) -> None:
    lab = swarm(protocol, 1, seed_for=3, range="0..2")
    film = lab["content.0"]
    lab = lab.but(content=[film, film | {"name": "sequel", "fetch_at": 50}])
    assert seeding_times(lab.simulate()) == pytest.approx({1: 3})
    assert times(lab.simulate(faults=pg.crash(0, at=40)), "down") == {0: 40}


def test_a_random_crash_takes_peers_that_have_arrived() -> None:
    late: Any = {"name": "late", "range": "0..17", "arrivals": ARRIVALS}
    lab = pg.Scenario(pg.Protocol, peers=20, duration=60, group=[late])
    assert set(times(lab.simulate(faults=pg.crash({"count": 3}, at=10)), "down")) == {17, 18, 19}


@DHTS
@pytest.mark.parametrize(
    "bootstrap",
    [pytest.param([0], marks=pytest.mark.long), pytest.param([5], marks=pytest.mark.long), [3, 9]],
    ids=str,
)
def test_peers_join_through_the_bootstrap_peers(protocol: Any, bootstrap: list[int]) -> None:
    join: Any = {"bootstrap": bootstrap, "contacts": 1}
    sim = pg.Scenario(protocol=protocol, peers=12, duration=15, join=join).start()
    sim.run_until(12)
    sim.add_peer()
    run = sim.finish()
    first = {row["peer"]: row["other"] for row in reversed(list(run.rows("kind == sent")))}
    assert {first[peer] for peer in range(13) if peer not in bootstrap} == set(bootstrap)
    assert {times(run, "up")[peer] for peer in bootstrap} == {0}


def test_a_bootstrap_peer_can_crash_before_its_turn_to_join() -> None:
    lab = pg.Scenario(peers=12, duration=15, join={"bootstrap": [11], "within": 12})
    assert times(lab.but(faults=[pg.crash(11, at=1)]).simulate(), "down") == {11: 1}
    with pytest.raises(pg.PeerglassError, match="peer 10 "):
        lab.but(faults=[pg.crash([10, 11], at=1)]).simulate()


@DHTS
def test_peers_look_each_other_up(protocol: Any) -> None:
    pair: Any = {"kind": "lookup-peer", "count": 8, "from": 20, "until": 30, "who": [3, 17]}
    sim = pg.Scenario(protocol=protocol, peers=20, duration=40, workload=[pair]).start()
    run = sim.finish()
    assert (run.summary["lookups"]["ended"], run.summary["lookups"]["exact"]) == (8, 1)
    for peer, other in [(3, 17), (17, 3)]:
        if protocol:
            found = [it.result[0][0] for it in sim.peers[peer].events if it.name == "done"]
        else:
            found = [it.closest[0] for it in sim.peers[peer].events if it.name == "nodes"]
        assert set(found) == {pg.Peer(other)}


@pytest.mark.parametrize(
    ("old", "new", "error"),
    [
        ("seed_for", "seed_fro", ":15:.*did you mean `seed_for`"),
        ('"7 s"', "-1", ":15:"),
        ('"7 s"', '{ kind = "exponential", mean = 0 }', ":15:.*above zero"),
        ('"7 s"', '{ kind = "exponential" }', ":15:.*mean"),
        ('"7 s"', '{ kind = "trace", path = "none.csv" }', "none.csv"),
        ("6 /min", "0 /min", ":14:.*above zero"),
        ("20 s", "300 s", ":14:.*lower `from`"),
        ("100 kB/s", "0 kB/s", ":13:.*no rate"),
        ("bootstrap = [0]", "bootstrap = [7]", ":8:.*no peer 7"),
        ("bootstrap = [0]", "bootstrap = { count = 0 }", ":8:.*selects no peer"),
        ("bootstrap = [0]", 'bootstrap = "publishers"', ":8:.*name peers or a group"),
        ("swarm = true", '[[workload]]\nkind = "lookup-peer"\ncount = 1\nwho = [1]', "least two"),
    ],
)
def test_an_invalid_key_is_refused(old: str, new: str, error: str) -> None:
    with pytest.raises(pg.PeerglassError, match=error):
        pg.Scenario.from_text(FILE.replace(old, new)).simulate()


@pytest.mark.parametrize("seed_for", [0, {"kind": "trace", "path": "stays.csv"}], ids=str)
@pytest.mark.parametrize("bootstrap", [[2], "all", {"count": 2}], ids=str)
def test_a_saved_scenario_repeats_its_run(seed_for: Any, bootstrap: Any, tmp_path: Path) -> None:
    (tmp_path / "stays.csv").write_text("13\n40\n")
    lab = pg.Scenario.from_text(FILE, tmp_path / "lab.toml")
    lab = lab.but({"group.0.seed_for": seed_for, "join.bootstrap": bootstrap})
    lab = lab.but({"content.0.resume": True, "network.transport": "quic"})
    run = lab.but(workload=[{"kind": "lookup-peer", "count": 3}]).simulate(folder=tmp_path / "run")
    saved = pg.Scenario.from_file(run.folder / "scenario.toml")
    assert saved["content.0.resume"] and list(saved.simulate().rows()) == list(run.rows())


def test_each_key_changes_the_hash_by_which_experiments_reuse_runs() -> None:
    lab = pg.Scenario.from_text(FILE)
    changes = {"group.0.up": None, "group.0.down": "1 MB/s", "group.0.arrivals": None}
    changes |= {"group.0.seed_for": None, "join.bootstrap": None}
    labs = [lab, *(lab.but({key: value}) for key, value in changes.items())]
    assert len({it.simulate(capture="off").header["scenario_hash"] for it in labs}) == 6


@pytest.mark.filterwarnings("error::UserWarning")
def test_a_built_in_swarm_without_an_order_warns() -> None:
    pg.Scenario.from_text(FILE).start()
    lab = pg.Scenario.from_text(FILE.replace('order = "sequential"', ""))
    lab.but(protocol=pg.Swarm).start()
    with pytest.warns(UserWarning, match="`swarm` has no effect on fetchers that begin together"):
        lab.start()


def test_seeding_without_downloads_warns() -> None:
    with pytest.warns(UserWarning, match="`seed_for` has no effect"):
        swarm(None, 2, seed_for=0).but(content=None).simulate()
