"""Fischer, Lynch and Paterson proved that no deterministic protocol solves consensus if delays are
unbounded and one process may crash: some schedule keeps it undecided for ever. That schedule needs
no crash. It is enough that a process cannot wait for everyone.

Ben-Or escapes with a coin. A process that sees a majority for a value proposes it, and more than t
proposals decide it. A process that sees no proposal flips a coin. Agreement never depends on the
coins, and termination has probability 1.

Watch the bars: each is a round, with the value `x` that the process reports, where that came from,
and what it proposes. In `adversary`, three processes start with 0, 1 and 1, and the network delays
six messages of every round. With the bug `fixed-coin` the protocol is deterministic, and each round
of that schedule ends as it began. A run can only show some of these rounds, so the invariant allows
20.

In `mixed-inputs`, p0 proposes 0 in the first round, and yet the decision is 1. How can that be?

In `adversary`, which process flips the coin in every round, and which result ends the stalemate?
"""

from collections.abc import Iterator

import peerglass as pg
from peerglass.course import Bug, Demo, Figure, Hunt, Module, Script
from peerglass.course._search import Explore
from peerglass.course.ben_or import BenOr
from peerglass.course.lessons._figures import derived
from peerglass.course.lessons._replication import emits, retold, with_majority
from peerglass.course.lessons._story import Caption, moments, said_of, steps, tell
from peerglass.interception import Action, Intercepted

SLOW = {"Report": [(2, 0), (2, 1), (0, 2)], "Proposal": [(2, 0), (0, 1), (0, 2)]}
"""The senders and receivers of the messages that the adversary delays."""


def values(world: pg.World, name: str) -> set[int]:
    return {event.value for peer in world.peers for event in peer.events if event.name == name}


def agreement(world: pg.World) -> None:
    """No two processes decide differently."""
    assert len(values(world, "decide")) <= 1, "both 0 and 1 are decided"


def validity(world: pg.World) -> None:
    """A decided value is the input of some process."""
    assert values(world, "decide") <= values(world, "input"), "the decision was no input"


def termination(world: pg.World) -> None:
    """In the end, every process that is up has decided."""
    stuck = [peer for peer in world.peers if peer.up and peer.state.role != "decided"]
    assert not stuck, f"{said_of(stuck, 'waits', 'wait')} for ever"


def progress(world: pg.World) -> None:
    """No process needs more than 20 rounds. In this schedule, fair coins do once in 2^19 runs."""
    for peer in world.peers:
        assert not peer.up or peer.state.r <= 20, f"{peer} is undecided after 20 rounds"


def consensus(title: str, inputs: list[int]) -> pg.Scenario:
    return pg.Scenario(
        BenOr,
        title=title,
        peers=len(inputs),
        asks=[pg.ask(peer, value, 0.1) for peer, value in enumerate(inputs)],
        invariants=[agreement, validity],
        at_rest=[termination],
        model={"permanent_crashes": True},
    )


def mixed_inputs(peers: int = 5) -> pg.Scenario:
    scenario = consensus("Ben-Or's consensus", [peer % 2 for peer in range(peers)])
    return scenario.but(network={"jitter": "100 ms"}, duration="300 s", seed=7)


def crashes(peers: int = 5) -> pg.Scenario:
    """As many processes crash as N > 2t allows."""
    faults = [pg.crash(peer, at=0.15 + 0.1 * peer) for peer in range((peers - 1) // 2)]
    return mixed_inputs(peers).but(title="Ben-Or's consensus with t crashes", faults=faults)


def any_inputs(peers: int = 4, seed: int = 1) -> pg.Scenario:
    """The number of inputs that are 1 goes from none to all, seed by seed."""
    ones = seed % (peers + 1)
    scenario = consensus("Ben-Or's consensus on any inputs", [1] * ones + [0] * (peers - ones))
    return scenario.but(network={"jitter": "300 ms"}, duration="300 s", every_event=False)


def any_order(seed: int = 1) -> pg.Scenario:
    scenario = consensus("Ben-Or's consensus in any order", [0, 1, seed % 2])
    return scenario.but(at_rest=[with_majority(termination)])


def second_input(seed: int = 1) -> pg.Scenario:
    """All get one value, and then the other. A single process that switched would be outvoted."""
    first = seed % 2

    def first_input_kept(world: pg.World) -> None:
        """If all first inputs are equal, no later command changes the decision."""
        assert values(world, "decide") <= {first}, f"the second input {1 - first} is decided"

    scenario = consensus("Ben-Or's consensus with a second input", [first] * 3)
    asks = [*scenario.asks, *(pg.ask(peer, 1 - first, 0.11) for peer in range(3))]
    return scenario.but(asks=asks, invariants=[agreement, first_input_kept])


def adversary() -> pg.Scenario:
    scenario = consensus("Ben-Or's consensus against a scheduler", [0, 1, 1])
    return scenario.but(invariants=[agreement, validity, progress], seed=2)


def delay(packet: Intercepted) -> Action | None:
    return packet.delay("40 ms") if (packet.sender, packet.receiver) in SLOW[packet.type] else None


def scheduled(scenario: pg.Scenario) -> pg.Run:
    return scenario.simulate(intercept=delay)


def rounds(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    equal = scenario.but(asks=[pg.ask(peer, 1, 0.1) for peer in range(scenario["peers"])])
    states = equal.simulate().states
    last = max(states[peer].r for peer in range(scenario["peers"]))
    yield derived("rounds if all inputs are equal", last, 1)
    # All coins of a round fit with a probability of at least 2^-n, and the next round decides.
    own, most = max(state.r for state in run.states.values()), 1 + 10 * 2 ** scenario["peers"]
    source = "exceeded with a probability below 1/20,000"
    yield derived("rounds of this run", own, most, "1 + 10 * 2^n", relation="<=", source=source)


def view(run: pg.Run) -> pg.Replay:
    return tell(run.replay(), captions(run), "lanes")


def captions(run: pg.Run) -> Iterator[Caption]:
    proposals = [it for it in steps(run, "propose") if it.fields["value"] in (0, 1)]
    yield from retold(steps(run, "begin"), "{}. Each process waits for only N-t reports.")
    yield from retold(steps(run, "flip"), "{} for its next value, as it sees no value proposed.")
    yield from retold(proposals, "{}: more than half of all processes have reported it.")
    decisions = steps(run, "decided")
    yield from retold(decisions, "{}. With more than t proposals, all others see at least one.")
    n = len(run.peers)
    t = (n - 1) // 2
    yield Caption(
        moments(run, "kind == received")[-1].time,
        f"Propose a value if the first {n - t} reports all have it. Adopt any proposed "
        f"value, or flip a coin. Decide if {t + 1} propose it.",
        opens=True,
    )


class FixedCoin(BenOr):
    def coin(self, cx: pg.Context) -> int:
        return 0


class Hasty(BenOr):
    def may_decide(self, proposals: int) -> bool:
        return proposals > 0


MODULE = Module(
    25,
    "ben-or",
    title="FLP and randomized consensus",
    paper="Fischer, Lynch and Paterson 1985; Ben-Or 1983",
    views_draw=False,
    lesson=__doc__ or "",
    demos=[
        Demo(mixed_inputs, view=view, figures=rounds, check=Hunt(mixed_inputs, seeds=3)),
        Demo(crashes, view=view, check=Hunt(crashes, seeds=3)),
        Demo(adversary, view=view, play=scheduled, check=Hunt(adversary, play=scheduled)),
    ],
    bugs=[
        Bug(
            "fixed-coin",
            "the coin always says 0, so one schedule never lets a process decide",
            change={"protocol": FixedCoin},
            search=Script(adversary, play=scheduled),
        ),
        Bug(
            "hasty-decision",
            "one proposal is taken for a decision",
            change={"protocol": Hasty},
            search=Hunt(lambda peers=3: mixed_inputs(peers), seeds=10),
        ),
    ],
    searches=[
        Hunt(crashes, seeds=3),
        Hunt(any_inputs, seeds=10, after=[emits("decide")]),
        Explore(any_order, kinds=["crash"], max_faults=1, runs=20, seeds=2),
        Explore(second_input, runs=5, seeds=2),
    ],
)
