"""Hidden tests: they require only what README.md states."""

import peerglass as pg
from cluster import Cluster
from peerglass.assignment import points, seeds
from solution import Raft


def campaign(cluster: Cluster, candidate: int, voters: list[int], seconds: int) -> bool:
    """Connects only these servers until `candidate` wins, and returns right then.

    The voters restart too often to reach their own timeouts.
    """
    cluster.connect([candidate, *voters])
    server = cluster.sim.peers[candidate]
    known = len(server.events)

    def has_won() -> bool:
        return any(event.name == "leader" for event in list(server.events)[known:])

    for _ in range(2 * seconds):
        cluster.restart(*voters)
        end = cluster.sim.now + 0.5
        cluster.sim.run_until(lambda sim, end=end: has_won() or sim.now >= end)
        # The predicate is tested after each event, so without timers the run goes to its end.
        assert cluster.sim.now < end + 15, f"p{candidate} started no election in 15 s"
        if has_won():
            return True
    return False


def delay_until(cluster: Cluster, sender: int, end: float, arrival: float) -> None:
    """Makes what `sender` sends until `end` arrive at the time `arrival`."""
    usual = cluster.sim.intercept

    def intercept(packet: pg.Intercepted) -> pg.Action | None:
        is_late = packet.sender == sender and packet.time < end
        return usual(packet) or (packet.delay(arrival - packet.time) if is_late else None)

    cluster.sim.intercept = intercept


def check_late_and_repeated_votes() -> None:
    cluster = Cluster(Raft, 5)
    cluster.sim.inject(pg.copies(1))
    assert not campaign(cluster, 0, [1], 3), "p0 won with two of five votes, which came twice"

    # When the votes of p1 arrive, p0 has begun another term.
    cluster = Cluster(Raft)
    cluster.connect([0, 1])
    delay_until(cluster, 1, end=2.6, arrival=4.7)
    for _ in range(5):
        cluster.wait(0.5)
        cluster.restart(1)
    cluster.connect()
    cluster.wait(2.5)
    assert not cluster.leaders(), "p0 won with a vote of an earlier term"


def check_late_acknowledgements() -> None:
    cluster = Cluster(Raft, 5)
    term, old = cluster.await_leader(cluster.servers)
    late, *majority = cluster.others(old)
    cluster.connect([old, late])
    arrival = cluster.sim.now + 14
    delay_until(cluster, late, cluster.sim.now + 1, arrival)
    cluster.submit(old, *(f"lost {number}" for number in range(6)))
    cluster.wait(0.6)
    cluster.connect(majority)
    _, new = cluster.await_leader(majority, after=term)
    cluster.submit(new, "a")
    cluster.expect(majority, ["a"])
    cluster.connect([old, *majority])
    cluster.expect([old], ["a"], seconds=15)
    # `old` leads again, with other entries in the places that `late` has acknowledged.
    campaign(cluster, old, majority[:2], 5)
    cluster.connect([old, majority[0]])
    cluster.submit(old, *(f"only for two of five {number}" for number in range(6)))
    cluster.wait(max(arrival - cluster.sim.now, 0) + 1)
    cluster.expect([old], ["a"], seconds=0)


@points(1, "Term, vote and log survive a crash. A vote counts once, and only in its own term.")
def test_servers_restart() -> None:
    check_late_and_repeated_votes()
    for seed in seeds(3):
        # Both p0 and p2 need the vote of p1.
        cluster = Cluster(Raft, seed=seed)
        cluster.connect([0, 1], [1, 2])
        for _ in range(20):
            cluster.wait(0.1)
            cluster.restart(1)

    cluster = Cluster(Raft)
    term, leader = cluster.await_leader(cluster.servers)
    cluster.submit(leader, "a")
    cluster.expect(cluster.servers, ["a"])
    cluster.restart(*cluster.servers)
    _, leader = cluster.await_leader(cluster.servers, after=term)
    cluster.submit(leader, "b")
    cluster.expect(cluster.servers, ["a", "b"])


@points(1, "A candidate that lacks a committed entry must not win, even with a longer log.")
def test_a_stale_server_is_not_elected() -> None:
    cluster = Cluster(Raft)
    term, stale = cluster.await_leader(cluster.servers)
    cluster.connect(majority := cluster.others(stale))
    cluster.submit(stale, "lost 1", "lost 2", "lost 3")
    _, leader = cluster.await_leader(majority, after=term)
    cluster.submit(leader, "a")
    cluster.expect(majority, ["a"])
    (voter,) = set(majority) - {leader}
    assert not campaign(cluster, stale, [voter], 5), f"p{stale} won without a committed entry"
    cluster.converge()


@points(1, "An entry of an earlier term can be overwritten even if a majority has it (Figure 8).")
def test_old_entries_are_not_committed_by_counting() -> None:
    cluster = Cluster(Raft)
    _, first = cluster.await_leader(cluster.servers)
    second, voter = cluster.others(first)
    cluster.connect()
    cluster.submit(first, "a")
    campaign(cluster, second, [voter], 5)
    cluster.connect()
    cluster.submit(second, "b")
    campaign(cluster, first, [voter], 8)
    cluster.wait(0.8)
    # This succeeds unless `first` has replicated an entry of its new term.
    campaign(cluster, second, [voter], 5)
    cluster.wait(0.1)
    cluster.submit(second, "c")
    cluster.wait(1)
    cluster.converge()


@points(1, "A late request must not shorten a matching log, nor a late reply count in a new term.")
def test_an_unreliable_network() -> None:
    check_late_acknowledgements()
    cluster = Cluster(Raft)
    term, leader = cluster.await_leader(cluster.servers)
    follower, spare = cluster.others(leader)
    cluster.connect([leader, follower])
    # Requests with `a` alone arrive after `b` is committed, and after the leader is gone.
    cluster.sim.inject(pg.delay("0.8 s", until=cluster.sim.now + 0.005))
    cluster.submit(leader, "a")
    cluster.wait(0.01)
    cluster.submit(leader, "b")
    cluster.expect([leader], ["a", "b"])
    cluster.connect([follower, spare])
    _, leader = cluster.await_leader([follower, spare], after=term)
    cluster.submit(leader, "c")
    cluster.expect([follower, spare], ["a", "b", "c"])

    cluster.connect(cluster.servers)
    end = cluster.sim.now + 6
    for fault in (pg.loss(0.3, until=end), pg.copies(0.3, until=end)):
        cluster.sim.inject(fault)
    for step in range(12):
        cluster.submit(cluster.leaders()[-1][1], f"command {step}")
        cluster.wait(0.5)
    cluster.converge()
