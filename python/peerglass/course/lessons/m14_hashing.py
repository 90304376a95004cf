"""The obvious way to spread keys over n machines is the hash modulo n. But when one machine joins,
n/(n+1) of all keys change their owner. Consistent hashing puts machines and keys on a circle, and
gives each key to the next machine. A newcomer takes only its own share, 1/(n+1) on average.

Random arcs are uneven: with one point each, the busiest of n machines has H(n) times the mean load,
or 5.19 times among 100. With v virtual nodes each, loads deviate by about 1/√v. Rendezvous hashing
needs no circle and is even, but computes n hashes for each key.

In `ring`, watch the circle while two machines join. Each virtual node of a newcomer takes over the
arc before it, and only the keys on those arcs move.

In `ring`, from how many machines does the first newcomer get its keys, and how many could it be at
most with `virtual=1`?
"""

import math
import statistics
from collections import Counter
from collections.abc import Callable, Iterator

import peerglass as pg
from peerglass.course import Bug, Check, Demo, Figure, Module, Script
from peerglass.course._build import require_peers
from peerglass.course.hashing import ConsistentHashing, Members, RendezvousHashing, circle, point
from peerglass.course.lessons._figures import derived
from peerglass.course.lessons._replication import emits, events
from peerglass.course.lessons._story import Caption, listed, moments, steps, tell

TRIALS = 100
KEYS = 2000


def monotonicity(world: pg.World) -> None:
    """When a machine joins, keys move only to that machine."""
    for move in events(world, "moved"):
        assert move.to == move.newcomer, f"p{move.newcomer} joins, and {move.keys} go to p{move.to}"


def fully_replicated(world: pg.World) -> None:
    """In the end, each key is on as many different machines as it has copies."""
    first = world.peers[0].state
    for key in range(first.keys):
        holders = [peer for peer in world.peers if peer.up and key in peer.state.held]
        assert len(holders) == first.copies, f"key {key} is on {holders}"


def at_owners(world: pg.World) -> None:
    """In the end, each member holds the keys that it owns among all that have joined."""
    states = [peer.state for peer in world.peers if peer.up]
    members = tuple(sorted({machine for state in states for machine in state.members}))
    for state in states:
        owned = {key for key in range(state.keys) if state.me in state.owners(key, members)}
        assert state.held == owned, f"p{state.me} holds {state.held}, and owns {owned}"


def ring(peers: int = 5, founders: int = 3, virtual: int = 10, copies: int = 1) -> pg.Scenario:
    require_peers(peers, founders, f"`founders` is {founders}")
    if founders < 1:
        raise pg.PeerglassError("no peer holds the keys at first: pass more `peers` or `founders`")
    return pg.Scenario(
        ConsistentHashing,
        title="Consistent hashing",
        peers=peers,
        parameters={"founders": founders, "virtual": virtual, "copies": copies},
        asks=[pg.ask(peer, "join", 0.3 * (peer - founders + 1)) for peer in range(founders, peers)],
        invariants=[monotonicity],
        at_rest=[fully_replicated, at_owners],
    )


def rendezvous(peers: int = 5, founders: int = 3, copies: int = 1) -> pg.Scenario:
    scenario = ring(peers, founders, copies=copies)
    return scenario.but(protocol=RendezvousHashing, title="Rendezvous hashing")


def one_join(peers: int = 4, copies: int = 2) -> pg.Scenario:
    return ring(peers, peers - 1, copies=copies)


class Modulo(ConsistentHashing):
    def ranking(self, key: int, members: Members) -> list[int]:
        first = int(point("key", key) * 2**48) % len(members)
        return [*members[first:], *members[:first]]


class SameMachine(ConsistentHashing):
    def owners(self, key: int, members: Members) -> list[int]:
        return self.ranking(key, members)[: self.copies]


def clusters(n: int, count: int) -> list[Members]:
    """Returns sets of n machines with different names, and so with independent hashes."""
    return [tuple(range(n * trial, n * (trial + 1))) for trial in range(count)]


def moved(scheme: ConsistentHashing, n: int) -> float:
    """Returns the share of keys whose first owner changes when one machine joins n others."""
    return statistics.fmean(
        scheme.owners(key, members[:-1])[0] != scheme.owners(key, members)[0]
        for members in clusters(n + 1, 10 * TRIALS)
        for key in members[:1]
    )


def loads(members: Members, virtual: int) -> list[float]:
    """Returns each machine's part of the circle, as a multiple of the mean."""
    nodes, arcs = circle(members, virtual), dict.fromkeys(members, 0.0)
    for index, (end, machine) in enumerate(nodes):
        arcs[machine] += (end - nodes[index - 1][0]) % 1 * len(members)
    return list(arcs.values())


def deviation(scheme: ConsistentHashing, members: Members) -> float:
    """Returns the standard deviation of the machines' numbers of keys, relative to their mean."""
    counts = Counter(scheme.owners(key, members)[0] for key in range(KEYS))
    return statistics.pstdev(counts[machine] * len(members) / KEYS for machine in members)


def movement(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    n = scenario["parameters.founders"]
    error = 4 * math.sqrt(n / (10 * TRIALS)) / (n + 1)
    share, by_modulo = moved(run.states[0], n), moved(Modulo(), n)
    yield derived("share of keys that a join moves", share, 1 / (n + 1), "1/(n+1)", tolerance=error)
    yield derived("that share with hash mod n", by_modulo, n / (n + 1), "n/(n+1)", tolerance=error)


def balance(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    yield from movement(scenario, run)
    largest = statistics.fmean(max(loads(members, 1)) for members in clusters(100, TRIALS))
    harmonic = sum(1 / k for k in range(1, 101))
    error = 4 * math.pi / math.sqrt(6 * TRIALS)  # the largest arc has a Gumbel distribution
    yield derived(
        "largest of 100 random arcs, in mean arcs", largest, harmonic, "H(n)", tolerance=error
    )
    v, n = scenario["parameters.virtual"], 20
    spread = (deviation(run.states[0], members) ** 2 for members in clusters(n, 5))
    measured, name = math.sqrt(statistics.fmean(spread)), f"deviation of the loads of {n} machines"
    exact = math.sqrt((n - 1) / (n * v + 1) + (n - 1) / KEYS)
    yield derived(name, measured, exact, "√((n-1)/(nv+1) + (n-1)/keys)", tolerance=0.35 * exact)


def spread_out(run: pg.Run) -> None:
    """Each machine that has joined is the first owner of some of 500 keys."""
    members = tuple(run.states)
    idle = set(members) - {run.states[0].owners(key, members)[0] for key in range(500)}
    assert not idle, f"the machines {sorted(idle)} get no key"


def two_joins(scenario: Callable[..., pg.Scenario]) -> Script:
    after = [spread_out, emits("moved")]
    return Script(lambda: scenario(5, 3, copies=2), after=after)


def captions(run: pg.Run) -> Iterator[Caption]:
    rule = "Every machine computes the owner of a key from the list of members."
    if type(run.states[0]).ranking is ConsistentHashing.ranking:
        rule = "A key belongs to the machine with the next virtual node clockwise."
    yield Caption(0, rule)
    for turn, join in enumerate(steps(run, "announce")[:2]):
        yield Caption(join.time, f"p{join.peer} joins. {rule}")
        sent = moments(run, f"kind == sent && other == {join.peer}", "Keys")
        for arrived in moments(run, f"kind == received && peer == {join.peer}", "Keys")[-1:]:
            count = sum(len(it.fields["keys"]) for it in sent)
            yield Caption(
                (sent[-1].time + arrived.time) / 2,
                f"{rule} The newcomer p{join.peer} takes {count} of {run.states[0].keys} keys, "
                f"from {listed(sorted({it.peer for it in sent}))}.",
                opens=turn == 0,
            )


def view(run: pg.Run) -> pg.Replay:
    return tell(run.replay(), captions(run), "network")


MODULE = Module(
    14,
    "hashing",
    title="Consistent hashing and rendezvous hashing",
    paper="Karger et al. 1997; Thaler and Ravishankar 1998",
    views_draw=False,
    lesson=__doc__ or "",
    demos=[
        Demo(ring, figures=balance, check=Check(one_join), view=view),
        Demo(
            rendezvous,
            figures=movement,
            view=view,
            check=Check(lambda peers=4: rendezvous(peers, peers - 1, copies=2)),
        ),
    ],
    bugs=[
        Bug(
            "modulo",
            "the owner of a key is its hash modulo the number of machines",
            change={"protocol": Modulo},
            search=Check(one_join),
        ),
        Bug(
            "same-machine",
            "copies go to the next virtual nodes, even if those are on one machine",
            change={"protocol": SameMachine},
            search=Check(one_join),
        ),
    ],
    searches=[two_joins(ring), two_joins(rendezvous)],
)
