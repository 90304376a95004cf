"""A broadcast is many separate messages, so a crash can stop it halfway, and the network can
reorder it. Relaying makes it reliable. Order comes from holding a message back until all that must
precede it is delivered: the sender's earlier messages (FIFO), all that the sender had seen
(causal), or all with a smaller number from a sequencer (total).

In `causal`, p0 asks a question, Q, and p1 answers, A. Every copy of Q is slow on its way to the
last peer. Watch its line: A arrives, is held back, and is delivered only after Q. The replay omits
the relayed copies that arrive as duplicates.

In `causal`, which entry of A's vector tells the last peer that it has missed something, and from
whom?
"""

from collections import Counter
from collections.abc import Iterator
from itertools import combinations, groupby, pairwise

import peerglass as pg
from peerglass.course import Bug, Check, Demo, Figure, Module
from peerglass.course._search import Explore
from peerglass.course.broadcast import BestEffort, Causal, Fifo, Reliable, Total
from peerglass.course.lessons._figures import derived
from peerglass.course.lessons._story import Caption, marked, rows, steps, tell
from peerglass.protocol import Invariant


def texts(peer: pg.SeenPeer, *names: str) -> list[str]:
    return [event.text for event in peer.events if event.name in names]


def broadcasts(world: pg.World) -> Counter[str]:
    """Counts the messages with each text. The live controls can send a text again."""
    return Counter(text for peer in world.peers for text in texts(peer, "broadcast"))


def integrity(world: pg.World) -> None:
    """A peer delivers a message at most once, and only if it was broadcast."""
    sent = broadcasts(world)
    for peer in world.peers:
        got = texts(peer, "deliver")
        assert Counter(got) <= sent, f"{peer} delivered {got}"


def validity(world: pg.World) -> None:
    """What a correct peer broadcasts, all correct peers deliver in the end."""
    all_deliver(world, "broadcast")


def agreement(world: pg.World) -> None:
    """What a correct peer delivers, all correct peers deliver in the end."""
    all_deliver(world, "deliver")


def all_deliver(world: pg.World, name: str) -> None:
    correct = [peer for peer in world.peers if peer.up]
    for source in correct:
        for text in texts(source, name):
            for peer in correct:
                assert text in texts(peer, "deliver"), (
                    f"{source} {name}s {text}, but {peer} never delivers it"
                )


def fifo_order(world: pg.World) -> None:
    """A message is delivered after all that its sender had broadcast before."""
    delivered_after(world, "broadcast")


def causal_order(world: pg.World) -> None:
    """A message is delivered after all that its sender had broadcast or delivered before."""
    delivered_after(world, "broadcast", "deliver")


def delivered_after(world: pg.World, *names: str) -> None:
    past: dict[str, set[str]] = {}
    for peer in world.peers:
        known = texts(peer, *names)
        past |= {text: set(known[: known.index(text)]) for text in texts(peer, "broadcast")}
    # Messages with the same text cannot be told apart.
    past |= {text: set() for text, count in broadcasts(world).items() if count > 1}
    for peer in world.peers:
        got = texts(peer, "deliver")
        for place, text in enumerate(got):
            missing = past[text] - set(got[:place])
            assert not missing, f"{peer} delivered {text} before {min(missing)}"


def total_order(world: pg.World) -> None:
    """All peers deliver in the same order."""
    for a, b in combinations(world.peers, 2):
        for x, y in zip(texts(a, "deliver"), texts(b, "deliver"), strict=False):
            assert x == y, f"{a} delivered {x} where {b} delivered {y}"


ORDERS: dict[type, list[Invariant]] = {
    Fifo: [fifo_order],
    Causal: [causal_order],
    Total: [total_order],
}


def group(protocol: type[BestEffort], peers: int, *asks: tuple[int, str, float]) -> pg.Scenario:
    return pg.Scenario(
        protocol,
        title=f"{protocol.__name__} broadcast",
        peers=peers,
        asks=[pg.ask(*ask) for ask in asks],
        invariants=[integrity, *ORDERS.get(protocol, [])],
        at_rest=[validity] if protocol is BestEffort else [validity, agreement],
        model={"permanent_crashes": True},
    )


def with_slow_start(scenario: pg.Scenario) -> pg.Scenario:
    """Delays all that is sent to the last peer in the first 0.25 s."""
    last = {"peers": [scenario["peers"] - 1]}
    return scenario.but(faults=[pg.delay("500 ms", until=0.25) | {"to": last}])


def causal(peers: int = 4) -> pg.Scenario:
    return with_slow_start(group(Causal, peers, (0, "Q", 0.1), (1, "A", 0.3), (0, "OK", 0.9)))


def best_effort(peers: int = 4) -> pg.Scenario:
    return group(BestEffort, peers, (0, "A", 0.1))


def reliable(peers: int = 4) -> pg.Scenario:
    """Only p1 hears from p0, which then crashes."""
    cut = pg.partition([0], range(2, peers))
    return group(Reliable, peers, (0, "A", 0.1)).but(faults=[cut, pg.crash(0, at=0.12)])


def fifo(peers: int = 4) -> pg.Scenario:
    return with_slow_start(group(Fifo, peers, (0, "A", 0.1), (0, "B", 0.3)))


def total(peers: int = 4) -> pg.Scenario:
    return with_slow_start(group(Total, peers, (1, "A", 0.1), (peers - 1, "B", 0.3), (0, "C", 0.3)))


def small(protocol: type[BestEffort], *senders: int, crashes: int = 0) -> Check:
    """Returns the search of three peers, of which `senders` broadcast one message each."""
    asks = [(peer, text, 1.0) for peer, text in zip(senders, "AB", strict=False)]
    return Check(lambda peers=3: group(protocol, peers, *asks), max_faults=crashes, kinds=["crash"])


def busy(protocol: type[BestEffort]) -> Explore:
    """Returns the search in which peers broadcast twice. Only the sequencer must not crash."""

    def scenario(peers: int = 4) -> pg.Scenario:
        asks = [(turn // 2 % peers, text, 0.1 * turn) for turn, text in enumerate("ABCDEF", 1)]
        return group(protocol, peers, *asks)

    return Explore(scenario, kinds=[] if protocol is Total else ["crash"], max_faults=2, runs=10)


def relayed(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    n = scenario["peers"]
    yield derived("messages per broadcast", cost(run), n * (n - 1), "n(n-1)")


def direct(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    yield derived("messages per broadcast", cost(run), scenario["peers"] - 1, "n-1")


def cost(run: pg.Run) -> float:
    return run.count("kind == sent && type == Data") / run.count("kind == command")


def captions(run: pg.Run) -> Iterator[Caption]:
    for sent in steps(run, "broadcast")[:1]:
        yield Caption(
            sent.time,
            f"p{sent.peer} broadcasts {sent.fields['text']}. Only the first copy to reach each "
            "peer is drawn.",
        )
    deliveries = steps(run, "deliver")
    yield Caption(deliveries[-1].time, f"p{deliveries[-1].peer} makes the last delivery.", True)
    for held in steps(run, "hold back")[:1]:
        peer, text = held.peer, held.fields["text"]
        yield Caption(held.time, f"p{peer} holds back {text}, whose vector shows a missed message.")
        for missed, released in pairwise(it for it in deliveries if it.peer == peer):
            if released.fields["text"] == text:
                yield Caption(
                    released.time,
                    f"p{peer} held back {text}, whose vector counts {missed.fields['text']}. With "
                    "both received, it delivers them in order. Duplicates are not drawn.",
                    opens=True,
                )


def without_duplicates(run: pg.Run) -> pg.Replay:
    """Keeps the messages that are lost or have an effect, which relayed copies would hide."""
    whole = run.replay()
    causes = {note["cause"] for note in rows(whole, "notes")}
    kept = [
        str(row["record"])
        for row in rows(whole, "messages")
        if row["end_record"] in causes or row["fate"] != "received"
    ]
    return run.replay(filter=f"kind != sent || seq in {{{', '.join(kept)}}}") if kept else whole


def view(run: pg.Run) -> pg.Replay:
    marks = []
    for _, (first, *rest) in groupby(steps(run, "deliver"), lambda it: (it.time, it.peer)):
        together = ", ".join(str(it.fields.get("text")) for it in (first, *rest))
        marks.append(first._replace(fields={"texts": together}))
    replay = marked(without_duplicates(run), "delivers {texts}", marks)
    return tell(replay, captions(run), "space-time")


CAUSAL = small(Causal, 0, 1)
RELIABLE = small(Reliable, 0, crashes=1)
TOTAL = small(Total, 0, 1)

MODULE = Module(
    6,
    "broadcast",
    title="Reliable, FIFO, causal and total-order broadcast",
    paper="Birman, Schiper and Stephenson 1991",
    lesson=__doc__ or "",
    demos=[
        Demo(causal, figures=relayed, check=CAUSAL, view=view),
        Demo(best_effort, figures=direct, check=small(BestEffort, 0, crashes=1), view=view),
        Demo(reliable, figures=relayed, check=RELIABLE, view=view),
        Demo(fifo, figures=relayed, check=small(Fifo, 0, 0), view=view),
        Demo(total, figures=relayed, check=TOTAL, view=view),
    ],
    bugs=[
        Bug(
            "no-relay",
            "receivers do not relay, and the sender crashes halfway",
            change={"protocol": BestEffort},
            search=RELIABLE,
        ),
        Bug(
            "fifo-for-causal",
            "FIFO order is taken for causal order",
            change={"protocol": Fifo},
            search=CAUSAL,
        ),
        Bug(
            "causal-for-total",
            "causal order is taken for total order",
            change={"protocol": Causal},
            search=TOTAL,
        ),
    ],
    searches=[*map(busy, (BestEffort, Reliable, Fifo, Causal, Total))],
)
