"""A value is chosen when a majority of the acceptors has accepted one proposal. Before it proposes,
a proposer asks a majority to promise that they will ignore lower numbers, and to report what they
have accepted. Any two majorities share an acceptor, so the proposer hears of every value that may
have been chosen, and proposes the one with the highest number instead of its own.

p0, p1 and p2 are the acceptors. Watch their timelines: "≥ 4" is a promise, and "(4, A)" an accepted
proposal. In `duel` three proposers preempt each other on a lossy network, and an acceptor crashes.
Safety never depends on timing; progress does.

In `in-turn`, p3 proposes A, and later p4 is asked to propose B. At which moment is A chosen, does
any peer know it then, and which message makes p4 give up B?
"""

from collections import defaultdict
from collections.abc import Iterator
from string import ascii_uppercase

import peerglass as pg
from peerglass._scenario.classes import renamed
from peerglass.course import Bug, Check, Demo, Figure, Hunt, Module, Script
from peerglass.course._search import Explore
from peerglass.course.lessons._figures import derived
from peerglass.course.lessons._replication import emits, on_links, retold, size
from peerglass.course.lessons._story import Caption, listed, said_of, steps, tell
from peerglass.course.paxos import Paxos, Proposal
from peerglass.interception import Action, Intercepted

LATENCY = 0.05


def chosen(world: pg.World) -> set[str]:
    """Returns the values of the proposals that a majority has accepted at any time."""
    voters: defaultdict[Proposal, set[pg.Peer]] = defaultdict(set)
    acceptors = 0
    for peer in world.peers:
        for event in peer.events:
            if event.name == "accept":
                voters[event.n, event.value].add(peer.peer)
                acceptors = peer.state.acceptors
    return {value for (_, value), peers in voters.items() if 2 * len(peers) > acceptors}


def one_value(world: pg.World) -> None:
    """Only a single value is chosen, and a peer learns only a value that is chosen."""
    values = chosen(world)
    assert len(values) <= 1, f"{' and '.join(sorted(values))} are both chosen"
    for peer in world.peers:
        for event in peer.events:
            assert event.name != "learn" or event.value in values, f"{peer}: {event} is not chosen"


def all_learn(world: pg.World) -> None:
    """In the end, every proposer that is up learns the value."""
    stuck = [it for it in world.peers if it.up and it.state.role in ("preparing", "proposing")]
    assert not stuck, f"{said_of(stuck, 'has', 'have')} learned nothing"


def synod(title: str, acceptors: int, proposers: int, gap: float) -> pg.Scenario:
    """The proposers start `gap` seconds apart, each with its own value."""
    values = enumerate(ascii_uppercase[:proposers])
    return pg.Scenario(
        Paxos,
        title=title,
        peers=acceptors + proposers,
        parameters={"acceptors": acceptors},
        asks=[pg.ask(acceptors + i, value, 0.1 + gap * i) for i, value in values],
        invariants=[one_value],
        at_rest=[all_learn],
    )


def in_turn(peers: int = 5) -> pg.Scenario:
    return synod("Paxos with two proposers in turn", peers - 2, 2, gap=0.3)


def duel(peers: int = 6) -> pg.Scenario:
    return synod("Paxos with competing proposers", peers - 3, 3, gap=0.07).but(
        network={"jitter": "60 ms"},
        faults=[pg.loss(0.2, until=2), pg.crash(0, at=0.3, back=0.6)],
    )


def one_attempt(peers: int = 5) -> pg.Scenario:
    """Without retries the states are finite, but a proposer may learn nothing."""
    scenario = synod("Paxos with one attempt for each proposer", peers - 2, 2, gap=0)
    return scenario.but({"parameters.timeout": 0}, at_rest=[])


def two_quorums(peers: int = 5, protocol: type[Paxos] = Paxos) -> pg.Scenario:
    """Each proposer asks only one majority, which leaves the model checker far fewer states."""

    def recipients(self: Paxos, cx: pg.Context) -> tuple[pg.Peer, ...]:
        acceptors, majority = protocol.recipients(self, cx), self.acceptors // 2 + 1
        return acceptors[:majority] if int(cx.me) % 2 else acceptors[-majority:]

    narrowed = renamed(protocol, protocol.__name__, {"recipients": recipients})
    return one_attempt(peers).but(protocol=narrowed, title="Paxos with one quorum each")


def contest(seed: int = 1) -> pg.Scenario:
    """Three or four peers are acceptors. Three of them propose, p0 twice."""
    asks = [pg.ask(peer, value) for peer, value in zip((0, 1, 2, 0), "ABCD", strict=True)]
    return synod("Paxos among its acceptors", size(seed, 3, 4), 0, gap=0).but(asks=asks)


def three_attempts() -> pg.Scenario:
    """Without timers there are few states of a peer, which makes random runs cheap."""
    scenario = synod("Paxos with three proposers", 3, 3, gap=0)
    return scenario.but({"parameters.timeout": 0}, at_rest=[])


def proposed_value(run: pg.Run) -> None:
    """All proposers return the same value, which one of them has proposed."""
    results = {call.result for call in run.history if call.end is not None}
    is_valid = len(results) <= 1 and results <= {call.call for call in run.history}
    assert is_valid, f"the proposers return {results}"


def second_life() -> pg.Scenario:
    """A proposer may restart between two values, and get an old promise again."""
    scenario = synod("Paxos with one acceptor", 1, 1, gap=0)
    return scenario.but(
        {"parameters.timeout": 0}, asks=[pg.ask(1, "A"), pg.ask(1, "B")], at_rest=[]
    )


def superseded(seed: int = 1) -> pg.Scenario:
    """p0 accepts the chosen B without its first phase, and only p0 can report it to p5.

    p0 alone is asked to accept the earlier A. With an even seed, that request arrives after B.
    """
    faults = [
        on_links([3], [1, 2], pg.loss(1, at=0.19, until=1)),
        on_links([3], [0], pg.delay(0.01 if seed % 2 else 0.35, at=0.19, until=0.21)),
        on_links([3], [0], pg.loss(1, at=0.61, until=1)),
        on_links([4], [0], pg.loss(1, until=0.49)),
        on_links([4], [1], pg.loss(1, at=0.49, until=1)),
        on_links([5], [2], pg.loss(1, until=1)),
    ]
    return synod("Paxos with a superseded proposal", 3, 3, gap=0.3).but(faults=faults)


def unpromised() -> pg.Scenario:
    """p1 accepts the chosen B before any promise. p7 must prefer that to the A of p0."""
    faults = [
        on_links([5], [1], pg.loss(1, until=1)),
        on_links([5], range(2, 5), pg.loss(1, at=0.19, until=1)),
        on_links([6], [1], pg.loss(1, until=0.49)),
        on_links([5, 6], [0], pg.loss(1, at=0.3, until=1)),
        on_links([6], [2], pg.loss(1, at=0.49, until=1)),
        on_links([7], [3, 4], pg.loss(1, until=1)),
    ]
    return synod("Paxos with a missed first phase", 5, 3, gap=0.3).but(faults=faults)


def late_answer() -> pg.Scenario:
    return synod("Paxos with an answer to an earlier attempt", 3, 1, gap=0)


def one_acceptor_each(scenario: pg.Scenario) -> pg.Run:
    """The first proposal reaches only p0, whose answer is slow. The next two reach only p1."""
    numbers: list[int] = []

    def intercept(packet: Intercepted) -> Action | None:
        if packet.type == "Accepted" and packet.sender == 0 and len(numbers) == 1:
            return packet.delay("1.1 s")
        if packet.type != "Accept":
            return None
        numbers[:] = sorted({*numbers, packet.message.n})
        is_lost = len(numbers) <= 3 and packet.receiver != min(len(numbers) - 1, 1)
        return packet.drop() if is_lost else None

    return scenario.simulate(intercept=intercept)


def cost(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    calls, acceptors = list(run.history), scenario["parameters.acceptors"]
    messages = run.count("kind == sent") / len(calls) / acceptors
    yield derived("messages per proposal and acceptor", messages, 4)
    if (end := calls[0].end) is not None:
        trips = (end - calls[0].start) / (2 * LATENCY)
        yield derived("round trips until the proposer learns", trips, 2, tolerance=0.01)


def view(run: pg.Run) -> pg.Replay:
    """The timelines have room for the labels of two attempts."""
    picture = "space-time" if len(steps(run, "prepare")) <= 2 else "network"
    return tell(run.replay(), captions(run), picture)


def captions(run: pg.Run) -> Iterator[Caption]:
    yield from retold(steps(run, "prepare"), "Phase 1: {}, and so to ignore all lower numbers.")
    yield from retold(steps(run, "propose"), "Phase 2: with the promises of a majority, {}.")
    voters: defaultdict[int, set[int]] = defaultdict(set)
    for step in steps(run, "accept"):
        peers = voters[step.fields["n"]]
        peers.add(step.peer)
        if 2 * len(peers) > run.states[step.peer].acceptors:
            text = f"{step.fields['value']} is chosen: {listed(sorted(peers))} have accepted it."
            yield Caption(step.time, f"{text} The proposer does not know that yet.")
            break
    yield from retold(steps(run, "learned"), "{}.", opens=True)
    text = "The promises report an accepted proposal, which a majority may have chosen. So {}."
    yield from retold(steps(run, "adopt"), text, opens=True)
    yield from retold(steps(run, "learned")[1:], "{}.")


class OwnValue(Paxos):
    def pick_value(self, cx: pg.Context) -> str:
        return self.value


class BrokenPromise(Paxos):
    def may_accept(self, n: int) -> bool:
        return True


class Forgetful(Paxos):
    survives = ("n",)


MODULE = Module(
    26,
    "paxos",
    title="Paxos",
    paper="Lamport 1998 and 2001",
    views_draw=False,
    lesson=__doc__ or "",
    demos=[
        Demo(in_turn, view=view, figures=cost, check=Check(one_attempt)),
        Demo(duel, view=view, check=Hunt(duel)),
    ],
    bugs=[
        Bug(
            "own-value",
            "a proposer keeps its own value although a promise reports another",
            change={"protocol": OwnValue},
            search=Check(two_quorums),
        ),
        Bug(
            "broken-promise",
            "an acceptor accepts a number below the one that it has promised",
            change={"protocol": BrokenPromise},
            search=Check(two_quorums),
        ),
        Bug(
            "forgetful-acceptor",
            "an acceptor forgets its promise and its proposal in a crash",
            change={"protocol": Forgetful},
            search=Check(two_quorums, max_faults=1, kinds=["crash"]),
        ),
    ],
    searches=[
        Script(in_turn, after=[emits("learn"), proposed_value]),
        Explore(contest, kinds=["lost", "copied", "crash", "early"], runs=25, seeds=2),
        Explore(three_attempts, kinds=["lost", "copied"], runs=400),
        Check(two_quorums, max_faults=1, kinds=["copied"]),
        Check(second_life, max_faults=2, kinds=["crash", "copied"]),
        Script(late_answer, play=one_acceptor_each),
        Hunt(superseded, seeds=2),
        Script(unpromised),
    ],
)
