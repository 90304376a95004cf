"""The figures of modules 1, 12, 13, 15 and 34, against independent computations."""

from __future__ import annotations

import bisect
import itertools
import math
import statistics

import networkx
import numpy
import peerglass as pg
import pytest
from demos import run_of
from peerglass import course
from peerglass.course.lessons import m34_sybil


def overlay(run: pg.Run, at: float | None = None) -> networkx.Graph[str]:
    return networkx.Graph((edge["source"], edge["target"]) for edge in run.topology(at).edges)


def keys(run: pg.Run) -> list[int]:
    return [int(node["key"], 16) for node in run.topology().nodes]


def sent(run: pg.Run, name: str, start: float, end: float) -> list[tuple[str, str]]:
    rows = run.rows(f"kind == sent && type == {name} && time >= {start}s && time < {end}s")
    return [(f"p{row['peer']}", f"p{row['other']}") for row in rows]


@pytest.mark.parametrize("peers", [2, 3, 4, 7])
def test_servers_tolerate_as_many_crashes_as_leave_any_two_quorums_a_common_member(
    peers: int,
) -> None:
    def intersect(size: int) -> bool:
        quorums = itertools.combinations(range(peers), size)
        return all(set(a) & set(b) for a, b in itertools.combinations(quorums, 2))

    (figure,) = course.load("failure-models").run(peers=peers).figures
    smallest = next(size for size in range(1, peers + 1) if intersect(size))
    assert figure.measured == figure.published == peers - smallest


def test_a_paused_leader_keeps_its_title_beside_its_successor() -> None:
    sim = course.load("failure-models").scenario("timing").start()
    sim.run_until("4 s")
    old, new = (peer for peer in sim.peers if peer.state.role == "leader")
    assert old == 0 and old.state.term < new.state.term


def test_plumtree_floods_once_and_then_sends_along_a_tree_of_shortest_paths() -> None:
    run = run_of("peer-sampling")
    graph, tree = overlay(run, 6), networkx.DiGraph(sent(run, "GOSSIP", 8, 10))
    assert len(sent(run, "GOSSIP", 6, 8)) == 2 * graph.number_of_edges() - (len(graph) - 1)
    assert networkx.is_arborescence(tree)
    assert networkx.shortest_path_length(tree, "p0") == networkx.shortest_path_length(graph, "p0")
    assert sent(run, "GRAFT", 10, 16)


def test_cyclon_spreads_the_in_degrees_more_evenly_than_a_random_graph() -> None:
    peers, view = 60, 6
    edges = run_of("peer-sampling", "cyclon", peers=peers, faults=[]).topology().edges
    graph = networkx.DiGraph((edge["source"], edge["target"]) for edge in edges)
    degrees = [degree for _, degree in graph.in_degree]
    assert networkx.is_strongly_connected(graph) and len(graph) == peers
    assert statistics.mean(degrees) == pytest.approx(view, abs=0.5)
    assert statistics.variance(degrees) < view * (1 - view / (peers - 1))


@pytest.mark.parametrize(("peers", "degree", "ttl"), [(12, 4, 7), (9, 2, 7), (20, 6, 2)])
def test_a_flood_covers_the_ball_of_its_ttl(peers: int, degree: int, ttl: int) -> None:
    run = run_of("flooding", peers=peers, parameters={"degree": degree, "ttl": ttl}, at_rest=[])
    lattice = networkx.watts_strogatz_graph(peers, degree, 0)
    hops = networkx.single_source_shortest_path_length(lattice, 0, ttl)
    assert {peer for peer, state in run.states.items() if state.seen} == set(hops)
    assert run.count("kind == sent") == 1 + sum(degree - 1 for it in hops.values() if it < ttl)


def test_a_walker_needs_the_hitting_time_of_its_graph() -> None:
    report = course.load("flooding").run("random-walk")
    assert report.run is not None
    graph = overlay(report.run)
    # The walk is a Markov chain on directed links, which ends on reaching the target.
    links = list(graph.to_directed().edges)
    chain = numpy.array([[b == c and a != d for c, d in links] for a, b in links], dtype=float)
    chain /= chain.sum(axis=1, keepdims=True)
    hitting = 0.0
    for target in graph:
        goes_on = numpy.array([[b != target] for _, b in links])
        hops = numpy.linalg.solve(numpy.eye(len(links)) - chain * goes_on, numpy.ones(len(links)))
        hitting += hops @ [(a != target) / graph.degree[a] for a, _ in links]
    hitting /= len(graph) * (len(graph) - 1)
    assert report.figures[0].published == pytest.approx(hitting, rel=0.01)
    assert report.figures[0].agrees


@pytest.mark.parametrize("random", [0.0, 0.2])
def test_the_metrics_of_a_small_world_are_those_of_networkx(random: float) -> None:
    run = run_of("flooding", "small-world", random=random)
    graph, measured = overlay(run), run.summary["watched"]["graph"]
    assert measured["clustering"] == pytest.approx(networkx.average_clustering(graph))
    assert measured["path"] == pytest.approx(networkx.average_shortest_path_length(graph))
    assert measured["clustering"] > 4 * networkx.density(graph)
    assert (networkx.diameter(graph) <= 7) == (random > 0)


def test_without_successor_lists_two_crashes_leave_two_rings() -> None:
    run = run_of("dht", parameters={"r": 1}, laws=[])
    graph = networkx.DiGraph((it, int(run.states[it].successors[0])) for it in (0, 1, 3, 4, 6, 7))
    assert sorted(map(sorted, networkx.simple_cycles(graph))) == [[0, 1, 6, 7], [3, 4]]


def test_chord_takes_the_hops_of_a_ring_with_perfect_fingers() -> None:
    run = run_of("dht", "chord", **{"workload.1.count": 100})
    ids, size = keys(run), 2**256
    ring = sorted(ids)

    def successor(key: int) -> int:
        return ring[bisect.bisect_left(ring, key % size) % len(ring)]

    def hops(node: int, key: int) -> int:
        if node == successor(key) or (node, key) in held:
            return 0
        fingers = {successor(node + 2**i) for i in range(230, 256)} - {node}
        before = [it for it in fingers if (it - node) % size < (key - node) % size]
        return 1 + hops(max(before, key=lambda it: (it - node) % size), key) if before else 1

    def item(row: dict[str, dict[str, dict[str, str]]]) -> int:
        return int(row["fields"]["thing"]["key"], 16)

    held = {(ids[it["peer"]], item(it)) for it in run.rows("kind == command && type == announce")}
    finds = [(row["peer"], item(row)) for row in run.rows("kind == command && type == find")]
    ideal = [hops(ids[peer], key) for peer, key in finds]
    assert run.summary["measures"]["hops"] == pytest.approx(statistics.mean(ideal))


def test_kademlia_finds_the_smallest_xor() -> None:
    run = run_of("dht", "kademlia")
    ids = keys(run)
    asked = run.rows("kind == command && type == find_node")
    for ask, result in zip(asked, run.rows("kind == event && type == nodes"), strict=True):
        target = int(ask["fields"]["target"]["key"], 16)
        _, closest = min((key ^ target, it) for it, key in enumerate(ids) if it != ask["peer"])
        assert result["fields"]["closest"]["peers"][0] == closest


def test_random_sybils_own_the_share_of_the_key_space_that_brute_force_gives(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(m34_sybil, "IDENTITIES", 1080)
    (figure,) = course.load("sybil").run(seed=5).figures
    at_once = {"join.within": "0 s", "fault.0.at": "0 s", "fault.0.within": "0 s"}
    large = m34_sybil.sybil(720, 360).but(at_once, content=[], duration="1 ms")
    ids = numpy.array([key >> 200 for key in keys(large.simulate(5))])
    nearest = numpy.argpartition(ids ^ numpy.arange(0, 2**56, 2**44)[:, None], 2)[:, :2]
    assert figure.measured == pytest.approx((nearest >= 720).all(axis=1).mean())
    assert figure.published == pytest.approx(math.comb(360, 2) / math.comb(1080, 2), abs=0.001)


def test_an_eclipse_takes_exactly_k_identities_and_a_larger_k_defeats_it() -> None:
    sybil = course.load("sybil")
    assert sybil.run("eclipse", attackers=8).verdict == "violated"
    assert sybil.run("eclipse", attackers=8, k=12).figures[0].measured == 4


def test_the_built_in_raft_catches_a_server_up_with_a_snapshot() -> None:
    assert "p0" in {to for _, to in sent(run_of("raft", "built-in"), "SNAPSHOT", 6, 8)}
