"""Processes share no clock, so "earlier" can only mean "could have influenced". A Lamport clock is
one counter that respects this order: a cause has a smaller time than its effect. The converse
fails, because concurrent events get times too. A vector clock counts the events of each process,
and so tells cause from coincidence.

Watch the Lamport time and the vector at each event. The time jumps when a message comes from a
busier process. The vector then takes over all that the sender knew, also about third parties.

The first event of p2 has a smaller Lamport time than the second event of p0. Did it happen before
it, and which entries of their vectors tell you?
"""

from collections.abc import Iterator
from contextlib import suppress
from itertools import permutations

import peerglass as pg
from peerglass.course import Bug, Check, Demo, Figure, Module, Script
from peerglass.course._search import Explore
from peerglass.course.clocks import (
    Message,
    Process,
    clock_condition,
    less,
    pairs,
    strong_clock_condition,
)
from peerglass.course.lessons._figures import derived
from peerglass.course.lessons._story import Caption, Moment, marked, moments, steps, tell
from peerglass.keys import Network

INVARIANTS = [clock_condition, strong_clock_condition]


def conversation(peers: int = 3, rounds: int = 2) -> pg.Scenario:
    """p0 works alone for a while, and then all processes write to their neighbours."""
    asks = [pg.ask(0, "local", at) for at in (0.1, 0.2, 0.3)] + [pg.ask(peers - 1, "local", 0.15)]
    asks += [
        pg.ask(turn % peers, pg.Peer((turn + 1) % peers), 0.4 + 0.2 * turn)
        for turn in range(peers * rounds)
    ]
    network: Network = {"latency": {"kind": "uniform", "min": "100 ms", "max": "300 ms"}}
    return pg.Scenario(
        Process, title="Both clocks", peers=peers, asks=asks, invariants=INVARIANTS, network=network
    )


def small(peers: int = 3) -> pg.Scenario:
    """Each process sends one message, and p0 has a local event first."""
    asks = [pg.ask(0, "local")]
    asks += [pg.ask(peer, pg.Peer((peer + 1) % peers), 2) for peer in range(peers)]
    return pg.Scenario(
        Process, title="One message each", peers=peers, asks=asks, invariants=INVARIANTS
    )


def two_messages(peers: int = 2) -> pg.Scenario:
    """The second message repeats what the first has told, and may overtake it."""
    asks = [pg.ask(0, pg.Peer(1), 1), pg.ask(0, pg.Peer(1), 2), pg.ask(0, "local", 3)]
    return small(peers).but(title="Two messages", asks=asks)


def gossip(peers: int = 4) -> pg.Scenario:
    return conversation(peers).but(title="A longer conversation")


def all_stamped(run: pg.Run) -> None:
    """Every local event, sending and receipt gets a stamp."""
    events = sum(1 if call.call == "local" else 2 for call in run.history)
    stamps = run.count("kind == event && type == stamp")
    assert stamps == events, f"{events} events have {stamps} stamps"


def figures(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    worlds: list[pg.World] = []
    scenario.but(invariants=[lambda it: worlds.append(it)], every_event=False).simulate()
    every = list(pairs(worlds[-1]))
    causal = sum(before for _, _, before in every)
    by_vector = sum(less(a.vector, b.vector) for a, b, _ in every)
    by_lamport = sum(a.lamport < b.lamport for a, b, _ in every)
    related = "the number with a → b"
    yield derived("pairs of events with V(a) < V(b)", by_vector, causal, related)
    yield derived("pairs of events with L(a) < L(b)", by_lamport, causal, related, relation=">=")


class NoMaximum(Process):
    def merge(self, message: Message) -> None:
        pass


class SenderEntryOnly(Process):
    def on_message(self, sender: pg.Peer, message: Message, cx: pg.Context) -> None:
        vector = tuple(count * (peer == sender) for peer, count in enumerate(message.vector))
        super().on_message(sender, Message(message.lamport, vector, message.event), cx)


def captions(run: pg.Run) -> Iterator[Caption]:
    stamps = steps(run, "stamp")
    yield Caption(stamps[0].time, "An event adds 1 to the Lamport time and to one vector entry.")
    for sent in moments(run, "kind == sent")[:1]:
        stamp = [it.fields for it in stamps if it.peer == sent.peer and it.time <= sent.time][-1]
        yield Caption(
            sent.time,
            f"p{sent.peer}'s message carries the stamp of its sending: {stamp['lamport']} and "
            f"{stamp['vector']}.",
        )
    for got in moments(run, "kind == received")[:1]:
        yield Caption(got.time, f"p{got.peer} takes the maximum with the message, and then ticks.")
    for a, b in [(a.fields, b.fields) for a, b in concurrent(run)]:
        yield Caption(
            stamps[-1].time,
            f"Events show their Lamport time and vector. {a['lamport']} < {b['lamport']}, yet "
            f"{a['vector']} and {b['vector']} are concurrent: neither vector is smaller.",
            opens=True,
        )


def concurrent(run: pg.Run) -> list[tuple[Moment, Moment]]:
    """Returns the first pair of events, if any, that only their Lamport times put in order."""
    # A student's class may record other fields.
    with suppress(LookupError, TypeError, ValueError):
        for a, b in permutations(steps(run, "stamp"), 2):
            is_earlier = a.fields["lamport"] < b.fields["lamport"]
            if is_earlier and not less(a.fields["vector"], b.fields["vector"]):
                return [(a, b)]
    return []


def view(run: pg.Run) -> pg.Replay:
    replay = run.replay(filter="kind != command")
    for pair in concurrent(run):
        replay = marked(replay, "concurrent", pair)
    return tell(replay, captions(run), "space-time")


MODULE = Module(
    5,
    "clocks",
    title="Lamport and vector clocks",
    paper="Lamport 1978; Mattern 1989",
    lesson=__doc__ or "",
    demos=[Demo(conversation, figures=figures, check=Check(small), view=view)],
    bugs=[
        Bug(
            "no-maximum",
            "a receiver ticks, but does not take the maximum with the message's time",
            change={"protocol": NoMaximum},
            search=Check(small),
        ),
        Bug(
            "sender-entry-only",
            "a receiver merges only the sender's own entry of the vector",
            change={"protocol": SenderEntryOnly},
            search=Check(small),
        ),
    ],
    searches=[
        Check(two_messages, max_faults=1, kinds=["crash"]),
        Explore(gossip, kinds=["lost", "crash"], runs=8),
        Script(conversation, after=[all_stamped]),
    ],
)
