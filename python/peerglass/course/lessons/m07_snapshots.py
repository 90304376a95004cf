"""No process can stop the others to count the money in a bank. Chandy and Lamport let each branch
record its balance at a different moment, and still get a state that the bank could have been in.
A branch records when it first sees a marker, and at once sends markers on. Money that arrives
after that, but ahead of the sender's marker, was in the channel.

Watch the markers sweep through the space-time diagram. The cut joins the moments at which the
branches record. No transfer crosses it from after to before.

The recorded balances add up to less than the 300 that the bank owns. Which transfers hold the
rest, and who records them?
"""

from collections.abc import Iterator

import peerglass as pg
from peerglass.course import Bug, Check, Demo, Figure, Module
from peerglass.course._search import Explore
from peerglass.course.lessons._figures import derived
from peerglass.course.lessons._replication import all_return, emits, size
from peerglass.course.lessons._story import Caption, marked, moments, steps, tell
from peerglass.course.snapshots import Branch, conservation, consistent_cut, termination
from peerglass.keys import Latency


def small(peers: int = 2) -> pg.Scenario:
    """p0 starts a snapshot, and each branch pays the next."""
    asks = [pg.ask(0, "snapshot", 0.3)]
    asks += [pg.ask(peer, (pg.Peer((peer + 1) % peers), 10), 0.4) for peer in range(peers)]
    return pg.Scenario(
        Branch,
        title="A snapshot of a bank",
        peers=peers,
        asks=asks,
        invariants=[consistent_cut, conservation],
        at_rest=[termination],
        model={"fifo": True},
    )


def bank(peers: int = 3) -> pg.Scenario:
    """The branches pay each other before, during and after the snapshot."""
    asks = [pg.ask(0, "snapshot", 0.25)]
    for turn in range(3 * peers):
        payee = pg.Peer((turn - 1) % peers)
        asks.append(pg.ask(turn % peers, (payee, 5 * (turn + 1)), 0.1 + 0.2 * turn / peers))
    latency: Latency = {"kind": "uniform", "min": "100 ms", "max": "250 ms"}
    return small(peers).but(asks=asks, network={"latency": latency})


def two_initiators(peers: int = 4, seed: int = 1) -> pg.Scenario:
    scenario = bank(size(seed, 3, peers))
    return scenario.but(
        title="A snapshot with two initiators",
        asks=[*scenario.asks, pg.ask(1, "snapshot", 0.3)],
        at_rest=[termination, all_return, all_paid, emits("record", "send", "receive")],
    )


def all_paid(world: pg.World) -> None:
    """In the end, each balance reflects all transfers."""
    balances = [peer.state.opening_balance for peer in world.peers]
    for call in [it for it in world.history if it.call != "snapshot"]:
        payee, amount = call.call
        balances[int(call.peer)] -= amount
        balances[int(payee)] += amount
    actual = [peer.state.balance for peer in world.peers]
    assert actual == balances, f"the balances are {actual}, not {balances}"


def figures(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    n = scenario["peers"]
    yield derived(
        "markers sent", run.count("kind == sent && type == Marker"), n * (n - 1), "n(n-1)"
    )


class NoChannelState(Branch):
    def record_in_channel(self, sender: pg.Peer, amount: int, cx: pg.Context) -> None:
        pass


def captions(run: pg.Run) -> Iterator[Caption]:
    first, *others = steps(run, "record")
    yield Caption(first.time, f"p{first.peer} records its balance, and sends a marker to all.")
    for other in others[:1]:
        yield Caption(other.time, f"p{other.peer} gets its first marker, and does the same.")
    for caught in steps(run, "record in channel")[:1]:
        yield Caption(caught.time, f"A transfer crosses the cut: p{caught.peer} records it too.")
    branches = run.states.values()
    if all(branch.is_done for branch in branches):
        balances = sum(branch.recorded for branch in branches)
        channels = sum(sum(branch.channels.values()) for branch in branches)
        yield Caption(
            moments(run, "kind == received", "Marker")[-1].time,
            f"A branch records at its first marker: ${balances} in balances. Transfers "
            f"that cross the cut add ${channels}, which makes ${balances + channels}.",
            opens=True,
        )


def view(run: pg.Run) -> pg.Replay:
    replay = marked(run.replay(), "+${amount}", steps(run, "record in channel"))
    return tell(replay, captions(run), "space-time")


MODULE = Module(
    7,
    "snapshots",
    title="Consistent global snapshots",
    paper="Chandy and Lamport 1985",
    lesson=__doc__ or "",
    demos=[Demo(bank, figures=figures, check=Check(small), view=view)],
    bugs=[
        Bug(
            "no-channel-state",
            "branches record their balances, but not the money in transit",
            change={"protocol": NoChannelState},
            search=Check(small),
        ),
        Bug(
            "not-fifo",
            "the channels may reorder a transfer and a marker",
            change={"model.fifo": False},
            search=Check(small),
        ),
    ],
    searches=[Explore(two_initiators, runs=5, seeds=2)],
)
