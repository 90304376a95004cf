"""Raft keeps one log on several servers. Each term has at most one leader, because a server votes
once per term. The leader copies its log to the followers, and commits an entry of its own term once
a majority has it. A server refuses its vote to a candidate whose log is behind its own, so every
later leader has that entry. The committed commands drive a key-value store.

Watch `log`: `t2: x=1` is a put of term 2, and `t2: x?` a get. A cell is dashed until it is
committed. A leader has a row of `nextIndex` and `matchIndex`, with a cell for each follower. In
`partition`, the leader p0 is cut off with p1, and still takes commands. `figure-8` is the run from
the paper in which an entry reaches a majority and is overwritten nevertheless. `random-faults`
draws commands, crashes and partitions from its seed. `built-in` runs the Raft of crates/agree,
which also compacts its log into snapshots.

In `partition`, while they are cut off, p0 is asked to put 2 and p1 to get the value. Why does
neither answer, and what becomes of their entries when the partition heals?
"""

import random
from collections import defaultdict
from collections.abc import Iterator
from itertools import combinations
from typing import Any

import peerglass as pg
from peerglass import history
from peerglass.course import Bug, Check, Demo, Figure, Hunt, Module, Script
from peerglass.course._search import Explore
from peerglass.course.lessons._built_in import compaction_view
from peerglass.course.lessons._figures import derived
from peerglass.course.lessons._replication import emits, latency, on_links, retold
from peerglass.course.lessons._story import Caption, Moment, rows, steps, tell
from peerglass.course.raft_store import Request, Store


def emitted(world: pg.World, name: str) -> Iterator[tuple[pg.SeenPeer, pg.Event]]:
    return ((peer, event) for peer in world.peers for event in peer.events if event.name == name)


def election_safety(world: pg.World) -> None:
    """At most one leader is elected in a term."""
    leaders: dict[int, pg.SeenPeer] = {}
    for peer, event in emitted(world, "elected"):
        other = leaders.setdefault(event.term, peer)
        assert other == peer, f"{other} and {peer} both lead term {event.term}"


def log_matching(world: pg.World) -> None:
    """If two logs have an entry with the same index and term, they are equal up to there."""
    for a, b in combinations([peer for peer in world.peers if peer.up], 2):
        have_parted = False
        for index, (x, y) in enumerate(zip(a.state.log, b.state.log, strict=False)):
            have_parted = have_parted or x != y
            assert not (have_parted and x[0] == y[0]), f"{a} and {b} differ up to index {index}"


def leader_completeness(world: pg.World) -> None:
    """An entry that is committed in a term is in the logs of the leaders of all later terms."""
    for leader in world.peers:
        if leader.up and leader.state.role == "leader":
            term, log = leader.state.term, leader.state.log
            for peer, it in emitted(world, "apply"):
                assert it.term >= term or log[it.index : it.index + 1] == [it.entry], (
                    f"{leader} leads term {term} without entry {it.index}, which {peer} has applied"
                )


def state_machine_safety(world: pg.World) -> None:
    """No two servers apply different entries at the same index."""
    first: dict[int, tuple[pg.SeenPeer, Any]] = {}
    for peer, event in emitted(world, "apply"):
        other, entry = first.setdefault(event.index, (peer, event.entry))
        assert entry == event.entry, f"{other} and {peer} apply different entries {event.index}"


SAFETY = [election_safety, log_matching, leader_completeness, state_machine_safety]
NO_TIMERS = {"parameters": {"timeout": 0}}


def cluster(title: str, peers: int, *asks: tuple[int, Any, float], **keys: Any) -> pg.Scenario:
    """Heartbeats never stop, so the run ends 1.5 s after the last command."""
    linearizable = history.linearizable(
        "kv", translate=lambda call: None if call.call == "campaign" else call
    )
    return pg.Scenario(
        Store,
        title=title,
        peers=peers,
        asks=[pg.ask(*ask) for ask in asks],
        invariants=[*SAFETY, linearizable],
        duration=f"{round(1000 * max(at for _, _, at in asks)) + 1500} ms",
        **keys,
    )


def untimed(title: str, peers: int, *asks: tuple[int, Any, float], **keys: Any) -> pg.Scenario:
    """Only commands start elections. That and FIFO links leave the model checker few states."""
    return cluster(title, peers, *asks, model={"fifo": True}, **NO_TIMERS, **keys)


def partition(peers: int = 5) -> pg.Scenario:
    return cluster(
        "A key-value store on Raft, through a partition",
        peers,
        (0, "campaign", 0.1),
        (0, ("put", "x", 1), 0.4),
        (0, ("put", "x", 2), 1.0),
        (1, ("get", "x"), 1.2),
        (peers - 1, ("put", "x", 3), 2.4),
        (1, ("get", "x"), 3.5),
        faults=[pg.partition([0, 1], at=0.9, until=3)],
    )


def figure_8() -> pg.Scenario:
    """The servers S1 to S5 are p0 to p4. One that restarts needs two attempts for a new term."""
    return untimed(
        "Figure 8 of the Raft paper",
        5,
        (1, "campaign", 0.1),
        (1, ("put", "x", 1), 0.4),
        # (a) p0 leads term 2, and replicates entry 2 only to p1.
        (0, "campaign", 0.6),
        (0, ("put", "x", 2), 0.9),
        # (b) p0 crashes. p4 leads term 3, and appends another entry 2.
        (4, "campaign", 1.2),
        (4, ("put", "x", 3), 1.5),
        # (c) p4 crashes. p0 leads term 4, and its entry 2 reaches a majority.
        (0, "campaign", 1.8),
        (0, "campaign", 2.0),
        # (d) p0 crashes. p4 leads term 5, and overwrites that entry.
        (4, "campaign", 2.7),
        (4, "campaign", 2.9),
        (4, ("get", "x"), 3.4),
        faults=[
            pg.partition([0, 1], at=0.85, until=1.1),
            pg.crash(0, at=1.1, back=1.7),
            pg.partition([4], at=1.29, until=1.6),
            pg.crash(4, at=1.6, back=2.6),
            pg.partition([3], at=2.09, until=2.5),
            pg.crash(0, at=2.5),
        ],
    )


def random_faults(peers: int = 3, seed: int = 1, commands: int = 12) -> pg.Scenario:
    rng, end = random.Random(seed), 1 + commands / 4
    asks = [
        (rng.randrange(peers), rng.choice([("put", "x", i), ("get", "x")]), 1 + i / 4)
        for i in range(commands)
    ]
    cut, down = (round(rng.uniform(1, end - 1), 2) for _ in range(2))
    faults = [
        pg.loss(0.05),
        pg.copies(0.05),
        pg.partition([rng.randrange(peers)], at=cut, until=cut + 1),
        pg.crash(rng.randrange(peers), at=down, back=down + 0.5),
    ]
    keys = {"faults": faults, "network": {"jitter": "40 ms"}, "seed": seed}
    return cluster("Raft under random faults", peers, *asks, **keys)


def built_in(peers: int = 5) -> pg.Scenario:
    """p0 is cut off for so long that it needs a snapshot to catch up."""
    return pg.Scenario(
        "The built-in Raft, with log compaction",
        protocol="raft",
        peers=peers,
        duration="8 s",
        join={"within": "0 s"},
        raft={"heartbeat": "200 ms", "snapshot": 5},
        workload=[{"kind": "propose", "every": "300 ms", "from": "1.5 s", "until": "7 s"}],
        faults=[pg.partition([0], at=2, until=6)],
    )


def two_candidates(peers: int = 3) -> pg.Scenario:
    asks = (0, "campaign", 0.1), (1, "campaign", 0.1)
    return untimed("Two candidates", peers, *asks).but(invariants=SAFETY)


def successor(peers: int = 3) -> pg.Scenario:
    asks = (0, "campaign", 0.1), (0, ("put", "x", 1), 0.4), (1, "campaign", 0.7)
    return untimed("A write and a second election", peers, *asks).but(invariants=SAFETY)


def deposed(peers: int = 3) -> pg.Scenario:
    """p0 does not hear of its successor."""
    asks = (0, "campaign", 0.1), (1, "campaign", 0.5), (1, ("put", "x", 1), 0.8)
    faults = [pg.partition([0], at=0.4)]
    return untimed("A deposed leader", peers, *asks, (0, ("get", "x"), 1.1), faults=faults)


def longer_but_older() -> pg.Scenario:
    """p0 appends two entries alone, and campaigns after p1 has committed one in a later term."""
    first = (0, "campaign", 0.1), (0, ("put", "x", 1), 0.5), (0, ("put", "x", 2), 0.6)
    second = (1, "campaign", 0.6), (1, ("put", "x", 3), 0.9)
    third = (0, "campaign", 1.3), (0, "campaign", 1.5)
    faults = [pg.partition([0], at=0.4, until=1.2)]
    return untimed("A longer but older log", 3, *first, *second, *third, faults=faults)


def one_behind() -> pg.Scenario:
    """p2 misses the second entry of a term, and campaigns."""
    asks = (0, "campaign", 0.1), (0, ("put", "x", 1), 0.4), (0, ("put", "x", 2), 0.7)
    faults = [pg.partition([2], at=0.6, until=0.9)]
    return untimed("A log that is one entry behind", 3, *asks, (2, "campaign", 1), faults=faults)


def overtaken() -> pg.Scenario:
    """The request with one entry arrives after that with two has committed both."""
    asks = (0, "campaign", 0.1), (0, ("put", "x", 1), 0.4), (0, ("put", "x", 2), 0.5)
    faults = [pg.delay(0.5, at=0.39, until=0.41)]
    return cluster("A late request", 3, *asks, (1, "campaign", 1), faults=faults, **NO_TIMERS)


def late_votes() -> pg.Scenario:
    """p0 gets the votes of term 1 in term 2, which p1 has won."""
    asks = (0, "campaign", 0.1), (0, "campaign", 0.3), (1, "campaign", 0.4)
    faults = [on_links([1, 2], [0], pg.delay(1)), on_links([0], [1, 2], pg.loss(1, at=0.2))]
    return untimed("Votes of an earlier term", 3, *asks, faults=faults)


def one_voter_each() -> pg.Scenario:
    """p4 wins two terms. In each, another server votes for p0, and the vote is duplicated."""
    asks = [(peer, "campaign", at) for at in (0.1, 0.6) for peer in (0, 4)]
    faults = [pg.partition([0, 1], until=0.5), pg.partition([0, 2], at=0.5), pg.copies(1)]
    return cluster("Two of five votes", 5, *asks, faults=faults, **NO_TIMERS)


def leads_again(seed: int = 1) -> pg.Scenario:
    """What p1 acknowledges in term 1 must not count in term 3. With an even seed, it comes then."""
    return untimed(
        "A server leads twice",
        5,
        # Only p1 gets these two entries.
        (0, "campaign", 0.1),
        (0, ("put", "x", 1), 0.4),
        (0, ("put", "x", 2), 0.45),
        # One entry replaces both at p0.
        (2, "campaign", 0.6),
        (2, ("put", "x", 3), 1),
        # Only p2 gets the new entry 2, so p3 can win without it.
        (0, "campaign", 1.3),
        (0, ("put", "x", 4), 1.7),
        (3, "campaign", 2.2),
        faults=[
            on_links([0], [2, 3, 4], pg.loss(1, at=0.35, until=0.9)),
            on_links([0, 2], [1], pg.loss(1, at=0.55)),
            on_links([0], [3, 4], pg.loss(1, at=1.6)),
            on_links([1], [0], pg.delay(0.01 if seed % 2 else 1.5, at=0.35)),
        ],
    )


def failover(peers: int = 3) -> pg.Scenario:
    """Only timeouts start elections. The servers restart in turn, and so does any leader."""
    asks: list[tuple[int, Any, float]] = [(0, ("get", "x"), 0.1)]
    asks += [(peer, ("put", "x", peer), 2 + peer / 10) for peer in range(peers)]
    faults = [pg.crash(peer, at=3 + 2 * peer, back=4.5 + 2 * peer) for peer in range(peers)]
    last = 4.5 + 2 * peers
    asks += [(peer, ("get", "x"), last + peer / 10) for peer in range(peers)]
    return cluster("Each server restarts in turn", peers, *asks, faults=faults, every_event=False)


def all_succeed(run: pg.Run) -> None:
    """A command succeeds if all servers are up and have had time to elect a leader.

    The first command is too early for that, but is answered too.
    """
    first, *others = run.history
    assert first.end is not None, f"{first.call!r} at {first.peer} is not even refused"
    for call in others:
        assert has_succeeded(call), f"{call.call!r} at {call.peer} fails or never returns"


def has_succeeded(call: pg.Call) -> bool:
    return call.end is not None and call.result != history.FAILED


def none_succeeds(run: pg.Run) -> str | None:
    """A server refuses a command if it knows no leader, and a deposed leader never answers."""
    commands = [call for call in run.history if call.call != "campaign"]
    is_stalled = commands and not any(map(has_succeeded, commands))
    return f"none of {len(commands)} commands succeeded" if is_stalled else None


def contested(seed: int = 1) -> pg.Scenario:
    """Three to five servers campaign and take writes in turn, each time in another partition."""
    rng, peers = random.Random(seed), 3 + seed % 3
    asks: list[tuple[int, Any, float]] = []
    faults = [pg.copies(0.2)]
    for turn in range(8):
        leader, at = rng.randrange(peers), 0.1 + turn / 2
        asks += [(leader, "campaign", at), (leader, "campaign", at + 0.1)]
        asks += [(leader, ("put", "x", 2 * turn + i), at + 0.2 + 0.12 * i) for i in range(2)]
        others = [peer for peer in range(peers) if peer != leader]
        size, cut = rng.choice([(peers // 2, 0), (peers // 2 - 1, 0), (0, 0.19), (0, 0.31)])
        side = [leader, *rng.sample(others, size)]
        faults.append(pg.partition(side, at=at + cut, until=at + 0.49))
    keys = {"faults": faults, "network": latency("1 ms", "45 ms"), **NO_TIMERS}
    return cluster("Contested elections", peers, *asks, **keys).but(
        invariants=SAFETY, every_event=False
    )


def restarts() -> pg.Scenario:
    """Each server campaigns, and takes a write in whatever role it then has."""
    asks = [(peer, it, 0.1) for peer in (0, 1, 2, 0) for it in ("campaign", ("put", "x", peer))]
    return cluster("Elections and writes", 3, *asks, **NO_TIMERS).but(invariants=SAFETY)


def backtracking(seed: int = 1) -> pg.Scenario:
    """p0 misses two terms. With an odd seed, its log is then longer than the leader's."""
    asks = [(0, ("put", "x", turn), 0.45 + turn / 50) for turn in range(4 * (seed % 2))]
    asks += [(1, ("put", "x", 4), 0.8), (1, ("put", "x", 5), 0.85), (2, ("put", "x", 6), 2.5)]
    campaigns = (0, "campaign", 0.1), (1, "campaign", 0.6), (2, "campaign", 1.2)
    scenario = cluster("A log is repaired", 3, *campaigns, *asks)
    keys = {"faults": [pg.partition([0], at=0.4, until=1.6)], "every_event": False}
    return scenario.but(keys, at_rest=[caught_up], progress_within="1 s", duration="5 s")


def caught_up(world: pg.World) -> None:
    """In the end, all servers have the same log, and have committed it."""
    for peer in world.peers:
        assert peer.state.log == world.peers[0].state.log, f"the logs of p0 and {peer} differ"
        assert peer.state.commit_index == len(peer.state.log) - 1, f"{peer} does not commit"


def cost(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    n, asks = scenario["peers"], [pg.ask(0, "campaign", 0.1), pg.ask(0, ("put", "x", 1), 0.5)]
    quiet = scenario.but({"parameters.timeout": 0}, asks=asks, faults=[]).simulate()
    _, put = (row["seq"] for row in quiet.rows("kind == command"))
    votes = quiet.count("kind == sent && (type == RequestVote || type == Vote)")
    yield derived("messages of an uncontested election", votes, 2 * (n - 1), "2(n-1)")
    appends = quiet.count(f"kind == sent && seq > {put}")
    yield derived("messages to commit an entry", appends, 2 * (n - 1), "2(n-1)")


def view(run: pg.Run) -> pg.Replay:
    return tell(run.replay(), captions(run), "network")


def captions(run: pg.Run) -> Iterator[Caption]:
    leaders, commits = steps(run, "lead"), steps(run, "commit")
    yield from retold(leaders, "{} with the votes of a majority.")
    yield from retold(commits, "{}: a majority has it, so its cell turns solid.", opens=True)
    yield from retold(leaders[1:], "{}. No voter has a log that is ahead of its own.")
    for loss in steps(run, "truncate")[:1]:
        leader = [it for it in leaders if it.seq < loss.seq][-1]
        since = [it for it in commits if leader.seq < it.seq < loss.seq]
        text = f". Its log will replace the conflicting dashed entries of p{loss.peer}."
        yield from retold(since or [leader], "With a majority, {}" + text, opens=True)
        yield from retold([loss], "{}, and copies the leader's.")
        yield from replicated_in_vain(run.replay(), loss)


def replicated_in_vain(replay: pg.Replay, loss: Moment) -> Iterator[Caption]:
    """Finds when a majority has an entry that is discarded at `loss`, as in Figure 8 (c)."""
    kept = set(enumerate(replay.at(loss.time).state(loss.peer)["log"]["labels"], 1))
    logs: defaultdict[int, set[tuple[int, str]]] = defaultdict(set)
    for row in [it for it in rows(replay, "states", field="log") if it["start"] < loss.time]:
        logs[row["peer"]] = set(enumerate(row["value"]["labels"], 1))
        for entry in sorted(logs[loss.peer] - kept):
            if 2 * sum(entry in log for log in logs.values()) > len(replay.peers):
                rule = "the leader must not commit an entry of an earlier term by counting replicas"
                yield Caption(row["start"], f"A majority has entry {entry[0]}, but {rule}.")
                return


class NoLogCheck(Store):
    def is_up_to_date(self, last: tuple[int, int]) -> bool:
        return True


class CountsOldTerms(Store):
    def may_commit(self, n: int) -> bool:
        return True


class ForgetsVote(Store):
    survives = ("term", "log")


class LocalReads(Store):
    def propose(self, request: Request, cx: pg.Context) -> None:
        if request.command[0] == "get":
            cx.done(request.ask, self.data.get(request.command[1]))
        else:
            super().propose(request, cx)


RANDOM = Hunt(random_faults, seeds=8, stall=none_succeeds)

MODULE = Module(
    27,
    "raft",
    title="Raft, and a key-value store",
    paper="Ongaro and Ousterhout 2014",
    views_draw=False,
    lesson=__doc__ or "",
    demos=[
        Demo(partition, view=view, figures=cost, stall=none_succeeds, check=RANDOM),
        Demo(figure_8, view=view, stall=none_succeeds),
        Demo(random_faults, view=view, stall=none_succeeds, check=RANDOM),
        Demo(built_in, view=compaction_view, check=Hunt(built_in)),
    ],
    bugs=[
        Bug(
            "no-log-check",
            "a server votes for a candidate whose log is behind its own",
            change={"protocol": NoLogCheck},
            search=Check(successor),
        ),
        Bug(
            "old-term-commit",
            "a leader commits an entry of an earlier term by counting its replicas",
            change={"protocol": CountsOldTerms},
            search=Script(figure_8, stall=none_succeeds),
        ),
        Bug(
            "vote-not-saved",
            "a server forgets its vote in a crash",
            change={"protocol": ForgetsVote},
            search=Check(two_candidates, max_faults=1, kinds=["crash"]),
        ),
        Bug(
            "local-reads",
            "a leader answers reads from its own state, although it may have been deposed",
            change={"protocol": LocalReads},
            search=Script(deposed, stall=none_succeeds),
        ),
    ],
    searches=[
        Script(longer_but_older, stall=none_succeeds),
        Script(one_behind),
        Script(overtaken),
        Script(late_votes),
        Script(one_voter_each),
        Hunt(leads_again, seeds=2, stall=none_succeeds),
        Script(failover, after=[all_succeed, emits("elected", "apply")]),
        Hunt(backtracking, seeds=2, stall=none_succeeds),
        Hunt(contested, seeds=12, stall=lambda run: None),
        Explore(restarts, kinds=["lost", "copied", "crash"], runs=40),
    ],
)
