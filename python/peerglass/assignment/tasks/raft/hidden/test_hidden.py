"""Hidden tests: they require only what README.md states."""

import peerglass as pg
from cluster import Cluster
from peerglass.assignment import points, seeds
from solution import Raft


def campaign(cluster: Cluster, candidate: int, voter: int, seconds: int) -> bool:
    """Connects two servers until `candidate` wins, and returns right then.

    The voter restarts too often to reach its own timeout.
    """
    cluster.connect([candidate, voter])
    server = cluster.sim.peers[candidate]
    known = len(server.events)

    def has_won() -> bool:
        return any(event.name == "leader" for event in list(server.events)[known:])

    for _ in range(2 * seconds):
        cluster.restart(voter)
        end = cluster.sim.now + 0.5
        cluster.sim.run_until(lambda sim, end=end: has_won() or sim.now >= end)
        if has_won():
            return True
    return False


@points(1, "A server votes once in a term, and remembers its term, vote and log after a crash.")
def test_servers_restart() -> None:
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
    assert not campaign(cluster, stale, voter, 5), f"p{stale} won without a committed entry"
    cluster.converge()


@points(1, "An entry of an earlier term can be overwritten even if a majority has it (Figure 8).")
def test_old_entries_are_not_committed_by_counting() -> None:
    cluster = Cluster(Raft)
    _, first = cluster.await_leader(cluster.servers)
    second, voter = cluster.others(first)
    cluster.connect()
    cluster.submit(first, "a")
    campaign(cluster, second, voter, 5)
    cluster.connect()
    cluster.submit(second, "b")
    campaign(cluster, first, voter, 8)
    cluster.wait(0.8)
    # This succeeds unless `first` has replicated an entry of its new term.
    campaign(cluster, second, voter, 5)
    cluster.wait(0.1)
    cluster.submit(second, "c")
    cluster.wait(1)
    cluster.converge()


@points(1, "Messages come late or twice: a late request must not shorten a log that matches it.")
def test_an_unreliable_network() -> None:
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
