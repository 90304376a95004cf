"""Peers recover from isolation and restarts, built in and in Python (docs/network.md)."""

import itertools
import random
from pathlib import Path
from typing import Any

import peerglass as pg
import pytest
from generated import seeds
from sizes import sized

BUILT_IN = pg.Scenario(
    peers=12, duration=900, join={"within": 2}, network={"latency": "40 ms", "up": "8 Mbit/s"}
)
PYTHON = BUILT_IN.but(protocol=pg.Swarm)
both = pytest.mark.parametrize("lab", [BUILT_IN, PYTHON], ids=["built-in", "python"])
FILM: Any = {
    "name": "film",
    "size": "8 MiB",
    "publishers": 1,
    "publishers_from": {"peers": [3]},
    "publish_at": 5,
    "resume": True,
}


def started(lab: pg.Scenario) -> pg.Simulation:
    sim = lab.start(1)
    sim.run_for(10)
    return sim


def joins(sim: pg.Simulation, peer: int) -> list[tuple[float, int]]:
    """Finishes the run, and returns when each join of `peer` ended, with its contacts."""
    rows = sim.finish().rows(f"kind == event && type == joined && peer == p{peer}")
    return [(int(row["t_ns"]) / 1e9, row["fields"]["contacts"]) for row in rows]


@both
def test_the_pause_between_failed_joins_doubles_up_to_two_minutes(lab: pg.Scenario) -> None:
    sim = started(lab.but(peers=2))
    sim.inject(pg.loss(1, until=600))
    sim.add_peer()
    ended = joins(sim, 2)
    timeout = ended[0][0] - 10
    failed = [time for time, contacts in ended if not contacts]
    pauses = [later - time - timeout for time, later in itertools.pairwise(failed)]
    assert len(pauses) > 8
    assert pauses == pytest.approx([min(2**n, 120) for n in range(len(pauses))], rel=0.16)
    assert [contacts for _, contacts in ended[len(failed) :]] == [2]


@pytest.mark.parametrize("lab", [BUILT_IN, BUILT_IN.but(protocol=pg.Kademlia), PYTHON])
def test_calls_do_not_wait_for_the_timeout_of_peers_that_are_unreachable(lab: pg.Scenario) -> None:
    sim = started(lab)
    sim.inject(pg.crash(range(6, 12)))
    lookup, put = sim.peers[3].lookup("a"), sim.peers[3].put("b", b"blue")
    assert (sorted(lookup.wait()), put.wait()) == ([0, 1, 2, 4, 5], 5)
    assert sim.now < 10 + pg.Kademlia.timeout
    assert [step["name"] for step in lookup.steps].count("unreachable") == 6


@both
def test_a_call_does_not_wait_for_the_pause(lab: pg.Scenario) -> None:
    sim = started(lab)
    sim.peers[3].put("colour", b"blue").wait()
    sim.inject(pg.loss(1, until=230))
    newcomer = sim.add_peer()
    sim.run_for(231 - sim.now)
    assert newcomer.get("colour").wait() == b"blue"
    assert sim.now < 232


@both
@pytest.mark.parametrize("peer", [0, 7])
def test_a_peer_that_has_lost_all_contacts_joins_again_unasked(lab: pg.Scenario, peer: int) -> None:
    sim = started(lab.but(duration=150))
    sim.inject(pg.partition([peer]))
    for key in "ab":
        with pytest.warns(UserWarning, match="no peer has answered"):
            assert sim.peers[peer].lookup(key).wait() == []
    sim.heal()
    healed = sim.now
    time, contacts = joins(sim, peer)[-1]
    assert healed < time < healed + 20
    assert contacts > 0


@both
@pytest.mark.parametrize("keep_state", [True, False])
def test_the_first_peer_finds_the_network_after_a_restart(
    lab: pg.Scenario, keep_state: bool
) -> None:
    sim = started(lab)
    sim.inject(pg.crash(0, back=11, keep_state=keep_state))
    sim.run_for(2)
    assert len(sim.peers[0].lookup("a").wait()) == 11


@pytest.mark.parametrize("seed", seeds(range(sized(6, 60))))
def test_a_python_overlay_recovers_from_the_outage_of_any_peer(seed: int) -> None:
    rng = random.Random(seed)
    peer, start = rng.choice([0, rng.randrange(8)]), rng.uniform(0, 6)
    start += peer  # It joins at that second.
    end = start + rng.choice([7, 60])
    faults = [
        pg.partition([peer], at=start, until=end),
        pg.crash(peer, at=start, back=end, keep_state=rng.random() < 0.5),
        pg.freeze(peer, at=start, until=end),
    ]
    join: Any = {"within": 8} | rng.choice([{"bootstrap": [0]}, {"contacts": 1}, {}])
    protocol = rng.choice([pg.Kademlia, pg.Swarm, pg.BitTorrent])
    lab = BUILT_IN.but(protocol=protocol, peers=8, join=join, faults=[rng.choice(faults)])
    sim = lab.start(seed)
    sim.run_for(end + 150)
    assert [len(it.lookup("a").wait()) for it in sim.peers] == [7] * 8


@pytest.mark.filterwarnings("ignore:.*no peer has answered")
def test_failed_contacts_do_not_displace_the_bootstrap_peer() -> None:
    sim = started(PYTHON.but(join={"within": 2, "bootstrap": [0]}, kademlia={"k": 3}))
    sim.inject(pg.partition([11]))
    sim.inject(pg.crash(range(1, 11)))
    for key in "abc":
        sim.peers[11].lookup(key).wait()
        assert 0 in sim.peers[11].state.bootstrap
    sim.heal()
    sim.run_for(150)
    assert sim.peers[11].lookup("a").wait() == [0]


def test_peers_that_join_through_a_stranded_one_form_no_island() -> None:
    # Each peer knows only the previous one, and p3 never gets an answer from p2 before p4 joins.
    join: Any = {"within": 8, "contacts": 1, "random": 0}
    sim = PYTHON.but(peers=8, join=join, faults=[pg.partition([2], at=2.9, until=30)]).start(1)
    sim.run_for(150)
    assert [len(it.lookup("a").wait()) for it in sim.peers] == [7] * 8


@both
def test_a_get_that_no_peer_answers_fails_and_is_counted_so(lab: pg.Scenario) -> None:
    sim = started(lab.but(kademlia={"k": 3}))
    author = sim.peers[0]
    author.put("colour", b"blue").wait()
    holders = author.lookup("colour").wait()
    reader = next(peer for peer in sim.peers[1:] if peer not in holders)
    assert reader.get("shape").wait() is None
    sim.inject(pg.loss(1))
    # With contacts, with failed ones, and without any.
    for _ in range(5):
        request = reader.get("colour")
        with pytest.raises(pg.PeerglassError, match="no peer has answered, so the value may exist"):
            request.wait()
        assert "nobody had the value" not in str(request)
    assert author.get("colour").wait() == b"blue"
    values = sim.finish().summary["values"]
    assert (values["gets"], values["found"], values["unanswered"]) == (7, 1, 5)


@both
def test_a_put_and_a_share_that_no_peer_answers_warn(lab: pg.Scenario) -> None:
    sim = started(lab)
    sim.inject(pg.loss(1))
    with pytest.warns(UserWarning, match=r"put\('a'\) at p1: no other peer has stored"):
        assert sim.peers[1].put("a", b"1").wait() == 0
    with pytest.warns(UserWarning, match="no peer has stored the announcement"):
        assert sim.peers[2].share("film", 1).wait() == "film"


@both
@pytest.mark.parametrize("keep_state", [True, False])
@pytest.mark.parametrize("peer", [pytest.param(0, marks=pytest.mark.long), 7])
@pytest.mark.parametrize("after", [0, 5])
@pytest.mark.filterwarnings("ignore:`resume` has no effect")
def test_a_download_goes_on_with_the_blocks_on_its_disk(
    lab: pg.Scenario, keep_state: bool, peer: int, after: int
) -> None:
    sim = started(lab.but(content=[FILM]))
    request = sim.peers[peer].fetch("film")
    sim.run_for(after)
    back = sim.now + 20
    sim.inject(pg.crash(peer, back=back, keep_state=keep_state))
    request.wait()
    # A block takes 1.05 s, and four have arrived after 5 s.
    missing = 4 if after and keep_state else 8
    assert 0 < sim.now - back - missing * 1.05 < 3
    # One that has ended is not repeated.
    sim.inject(pg.crash(peer, back=sim.now + 1, keep_state=keep_state))
    run = sim.finish()
    assert run.count("kind == command && type == fetch") == 2
    assert run.summary["contents"][0]["seconds"]["max"] > 20


@both
@pytest.mark.parametrize("keep_state", [pytest.param(True, marks=pytest.mark.long), False])
@pytest.mark.parametrize("resume", [False, True])
def test_only_with_the_key_does_a_swarm_outlast_churn(
    lab: pg.Scenario, keep_state: bool, resume: bool
) -> None:
    film = FILM | {"fetchers": 11, "fetch_at": 10, "swarm": True, "order": "rarest-first"}
    churn: Any = {
        "who": "fetchers",
        "from": 11,
        "until": 60,
        "start": "fresh",
        "keep_state": keep_state,
        "session": {"kind": "exponential", "mean": 15},
        "downtime": {"kind": "constant", "value": 3},
    }
    lab = lab.but(duration=200, content=[film | {"resume": resume}], churn=churn)
    summary = lab.simulate(1, capture="off").summary["contents"][0]
    assert (summary["whole"] == 11, summary["failed"] == 0) == (resume, resume)


@both
def test_downloads_go_on_when_only_the_publisher_has_kept_its_disk(lab: pg.Scenario) -> None:
    film = FILM | {"size": "2 MiB", "fetchers": 11, "fetch_at": 10, "swarm": True}
    faults = [pg.crash("fetchers", at=10.5, back=12, keep_state=False)]
    run = lab.but(duration=100, content=[film], faults=faults).simulate(1, capture="off")
    assert run.summary["contents"][0]["whole"] == 11


@both
def test_a_resumed_download_is_under_way_and_other_contents_are_lost(lab: pg.Scenario) -> None:
    film = FILM | {"fetchers": 1, "fetchers_from": {"peers": [5]}, "fetch_at": 10}
    contents = [film | {"name": "other", "resume": False}, film]
    # The fetches are issued to a frozen peer, which crashes before it handles them.
    faults = [pg.freeze(5, at=9, until=12), pg.crash(5, at=11, back=13)]
    run = lab.but(duration=16, content=contents, faults=faults).simulate(1)
    assert [(it["failed"], it["under_way"]) for it in run.summary["contents"]] == [(1, 0), (0, 1)]
    assert run.count("kind == command && type == fetch") == 1


def test_the_key_is_checked_and_kept_in_files(tmp_path: Path) -> None:
    film = FILM | {"fetchers": 2, "fetch_at": 10}
    lab = BUILT_IN.but(duration=40, content=[film], faults=[pg.crash("fetchers", at=12, back=13)])
    (tmp_path / "lab.toml").write_text(lab.to_toml())
    run = pg.Scenario.from_file(tmp_path / "lab.toml").simulate(1)
    assert run.summary["contents"][0]["whole"] == 2
    with pytest.raises(pg.PeerglassError, match="expected a boolean"):
        lab.but(content=[film | {"resume": "yes"}]).simulate()
    with pytest.raises(pg.PeerglassError, match="differ in `resume`"):
        lab.but(content=[film, film | {"resume": False}]).simulate()
    with pytest.warns(UserWarning, match="`resume` has no effect"):
        BUILT_IN.but(duration=10, content=[FILM]).simulate()


@pytest.mark.filterwarnings("error::UserWarning")
def test_a_stepped_run_may_fetch_a_content_that_has_no_fetchers() -> None:
    film: Any = FILM | {"swarm": True, "reshare": True, "order": "rarest-first"}
    BUILT_IN.but(duration=10, content=[film]).start()
    with pytest.warns(UserWarning, match="`fetch_at` has no effect"):
        BUILT_IN.but(duration=10, content=[film | {"fetch_at": 9}]).start()
