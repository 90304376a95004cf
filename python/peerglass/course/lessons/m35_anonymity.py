"""Encryption hides what is said, but not who talks to whom. A mix collects a batch of messages,
removes one layer of encryption from each, and sends them on in an unrelated order. An eavesdropper
on all links can then only guess within the batch. In a cascade no single mix sees both a sender and
its recipient.

Crowds needs no layers and no waiting, and does not resist such an eavesdropper. Each member passes
a request to a random member with probability p, or else submits it. A collaborator on the path sees
its predecessor, but cannot tell whether that is the initiator. With n members and c collaborators,
the first one's predecessor is the initiator with probability 1 - p(n-c-1)/n.

Both protocols must tolerate messages that the network or an attacker duplicates.

In `mixes`, m1 is the first message of a batch, and K0(m1) is m1 encrypted for p0: follow one
message as it loses its layers and its place. In `crowds`, follow one request from p0 to the web
server, and its response back.

In `mixes`, the first sender's message waits longest at p0. What is it waiting for, and what would
an eavesdropper learn if it left at once?
"""

import math
import random
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from itertools import islice, pairwise, zip_longest
from typing import NamedTuple

import peerglass as pg
from peerglass.course import Bug, Demo, Figure, Hunt, Module, Script
from peerglass.course._search import Explore
from peerglass.course.anonymity import Collaborator, Jondo, Mix, Sealed, User, WebServer
from peerglass.course.lessons._figures import derived
from peerglass.course.lessons._replication import all_return, emits, events, final
from peerglass.course.lessons._story import MOST_MARKS, Caption, moments, steps, tell

PATHS = 3000


def no_mix_sees_both_ends(world: pg.World) -> None:
    """No mix gets an item from a user and sends it to a user."""
    users = [peer for peer in world.peers if isinstance(peer.state, User)]
    for item in events(world, "input"):
        assert not (item.source in users and item.to in users), (
            f"a mix sees that {item.source} writes to {item.to}"
        )


def guesses(world: pg.World) -> list[bool]:
    """An eavesdropper pairs the cascade's i-th input with its i-th output. Which are right?"""
    mixes = [peer for peer in world.peers if isinstance(peer.state, Mix)]
    posts = [(it.to for it in peer.events if it.name == "posted") for peer in world.peers]
    truth = [next(posts[int(it.source)]) for it in mixes[0].events if it.name == "input"]
    outputs = [it.to for it in mixes[-1].events if it.name == "output"]
    return [to == guess for to, guess in zip(truth, outputs, strict=False)]


def unlinkability(world: pg.World) -> None:
    """Pairing inputs and outputs by their order is not significantly better than chance."""
    tries = guesses(world)
    # A random permutation leaves one item in place on average, with a variance of 1.
    batches = len(tries) / world.peers[0].state.batch
    assert sum(tries) <= batches + 5 * math.sqrt(batches), (
        f"an eavesdropper links {sum(tries)} of {len(tries)} messages; chance gives {batches:.0f}"
    )


def all_answered(world: pg.World) -> None:
    """In the end, every response has found its way back to the initiator."""
    waiting = [peer for peer in world.peers[:-1] if peer.up and peer.state.back]
    assert not waiting, f"{waiting} wait for a response"


def all_delivered(run: pg.Run) -> None:
    """Each message reaches its recipient, once."""
    sent = sorted((int(call.call[0]), call.call[1]) for call in run.history)
    rows = run.rows("kind == event && type == delivered")
    got = sorted((row["peer"], row["fields"]["text"]) for row in rows)
    assert got == sent, f"{len(got)} deliveries do not match the {len(sent)} messages"


def replayed(rounds: int = 2) -> pg.Scenario:
    """An attacker repeats every input of the first mix."""
    return mixes(rounds=rounds).but(faults=[pg.copies(1.0, receivers=0)])


def mixes(cascade: int = 2, batch: int = 4, rounds: int = 6) -> pg.Scenario:
    """In each round, every user writes to one user, and no two to the same."""
    users, rng = range(cascade, cascade + batch), random.Random(0)
    asks = [
        pg.ask(user, (pg.Peer(to), f"letter {turn}"), 0.1 + 0.1 * (turn * (batch + 2) + place))
        for turn in range(rounds)
        for place, (user, to) in enumerate(zip(users, rng.sample(users, batch), strict=True))
    ]
    return pg.Scenario(
        User,
        title="A cascade of mixes",
        peers=cascade + batch,
        classes={tuple(range(cascade)): Mix},
        parameters={"mixes": cascade, "batch": batch},
        asks=asks,
        invariants=[no_mix_sees_both_ends],
        at_rest=[unlinkability],
        model={"fifo": True},
    )


def crowds(n: int = 20, c: int = 2, p: float = 0.75, paths: int = 4) -> pg.Scenario:
    """p0 initiates all requests, and the last c members collaborate."""
    return pg.Scenario(
        Jondo,
        title="Crowds",
        peers=n + 1,
        classes={tuple(range(n - c, n)): Collaborator, n: WebServer},
        parameters={"p_forward": p},
        asks=[pg.ask(0, f"/page/{path}", 0.1 + path) for path in range(paths)],
        at_rest=[all_answered],
    )


def small_crowd() -> pg.Scenario:
    return crowds(3, 1, 0.5, 2).but(at_rest=[all_answered, all_return])


def long_paths(run: pg.Run) -> None:
    """Some requests are forwarded again, so a predecessor need not be the initiator."""
    hops = run.count("kind == sent && type == Request")
    assert hops > 2 * len(run.history), "the first jondo submits every request"


def linked(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    b, rounds = scenario["parameters.batch"], 100
    asks = mixes(scenario["parameters.mixes"], b, rounds).asks
    tries = guesses(final(scenario.but(asks=asks), run))
    share, error = sum(tries) / len(tries), 4 / b / math.sqrt(rounds)
    yield derived(
        "share of messages that an eavesdropper links by their order",
        share,
        1 / b,
        "1/batch",
        tolerance=error,
    )


def exposure(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    n, p = scenario["peers"] - 1, scenario["parameters.p_forward"]
    c = sum(isinstance(state, Collaborator) for state in run.states.values())
    first: dict[str, pg.Peer] = {}
    for _, _, event in final(scenario.but(asks=crowds(n, c, p, PATHS).asks), run).timeline:
        if event.name == "observed":
            first.setdefault(event.url, event.predecessor)
    published = 1 - p * (n - c - 1) / n
    yield Figure(
        "share of paths on which the first collaborator's predecessor is the initiator",
        sum(peer == 0 for peer in first.values()) / len(first),
        published,
        "1 - p(n-c-1)/n",
        tolerance=4 * math.sqrt(published * (1 - published) / len(first)),
        source="Reiter and Rubin 1998",
    )


class KeepsOrder(Mix):
    def output_order(self) -> list[tuple[pg.Peer, Sealed]]:
        return self.items


def captions(run: pg.Run) -> Iterator[Caption]:
    first = steps(run, "posted")[0]
    yield Caption(
        first.time, f"p{first.peer} adds a layer for each mix. K0(m) is m encrypted for p0."
    )
    for item in steps(run, "input")[:1]:
        yield Caption(item.time, f"The mix p{item.peer} removes a layer, and collects a batch.")
    for flush in steps(run, "flush")[:1]:
        yield Caption(flush.time, f"The batch leaves in the order {flush.fields['order']}.")
    for read in steps(run, "delivered")[:1]:
        yield Caption(
            read.time,
            "Each mix removes its layer and reorders the batch. An eavesdropper cannot look inside "
            "the layers, and so cannot follow a message.",
            opens=True,
        )


class Batch(NamedTuple):
    """The messages that the first mix collects together, as far as they have come."""

    number: int
    start: float
    calls: list[pg.Call]
    orders: list[list[int]]
    """The indices of the calls on each link, from the link to the first mix on."""


def collected(run: pg.Run, cascade: list[int]) -> Iterator[Batch]:
    """The links are FIFO, so each mix gets the batches, and each user's messages, in order."""
    history, size = run.history, run.states[cascade[0]].batch
    posts = {peer: iter([it for it in history if it.peer == peer]) for peer in run.states}
    inputs = [it for it in steps(run, "input") if it.peer == cascade[0]]
    flushes = steps(run, "flush")
    by_mix = [[it.fields["order"] for it in flushes if it.peer == mix] for mix in cascade]
    for index, first in enumerate(range(0, len(inputs), size)):
        senders = (it.fields["source"]["peer"] for it in inputs[first : first + size])
        calls = [call for sender in senders for call in islice(posts[sender], 1)]
        orders = [list(range(len(calls)))]
        for order in (it[index] for it in by_mix if index < len(it)):
            orders.append([orders[-1][place - 1] for place in order])
        yield Batch(index + 1, inputs[first].time if index else 0, calls, orders)


def draw_batch(show: pg.Show, batch: Batch, cascade: list[int]) -> None:
    """Draws a batch on each link, which no single mix knows, and highlights its first message."""
    graph = f"batch {batch.number}, in its order on each link"
    texts = [f"{call.call[1]!s:.12}" for call in batch.calls]
    if len(set(texts)) == 1 < len(texts):  # as in each scripted round: none could be followed
        texts = [f"m{place}" for place in range(1, len(texts) + 1)]

    def node(name: str, label: str, item: int | None = None) -> None:
        show.graph_node(graph, name, label, highlighted=item == 0)

    for item, call in enumerate(batch.calls):
        node(f"from {item}", str(call.peer), item)
    for link, order in enumerate(batch.orders):
        for item in order:
            keys = [*cascade[link:], int(batch.calls[item].call[0])]
            layers = "".join(f"K{peer}(" for peer in keys)
            node(f"{link}.{item}", f"{layers}{texts[item]}{')' * len(keys)}", item)
    reached = cascade[: len(batch.orders)]
    for mix in reached:
        node(f"mix {mix}", f"mix p{mix}")
    for item in batch.orders[-1]:
        path = [f"from {item}"]
        path += [
            name for link, mix in enumerate(reached) for name in (f"{link}.{item}", f"mix {mix}")
        ]
        if len(batch.orders) > len(cascade):
            node(f"to {item}", f"p{int(batch.calls[item].call[0])}", item)
            path += [f"{len(cascade)}.{item}", f"to {item}"]
        for source, target in pairwise(path):
            show.graph_edge(graph, source, target, highlighted=item == 0)


def with_cascade(run: pg.Run) -> pg.Replay:
    """Places the mixes in a row, and adds the paths of the latest batch."""
    replay = run.replay()
    cascade = sorted(peer for peer, state in run.states.items() if isinstance(state, Mix))
    for mix in cascade:
        replay = replay.with_drawing(partial(pg.Show.place, column=mix), peer=mix)
    # With a student's changes, a batch may lack a step, or be too large to draw.
    with suppress(LookupError, TypeError, ValueError, pg.PeerglassError):
        drawn = [*collected(run, cascade)][:MOST_MARKS]
        for batch, end in zip_longest(drawn, [it.start for it in drawn[1:]]):
            draw = partial(draw_batch, batch=batch, cascade=cascade)
            replay = replay.with_drawing(draw, batch.start, end)
    return replay


def view(run: pg.Run) -> pg.Replay:
    return tell(with_cascade(run), captions(run))


def crowds_captions(run: pg.Run) -> Iterator[Caption]:
    first, submit = moments(run, "kind == sent")[0], steps(run, "submit")[0]
    yield Caption(first.time, f"p{first.peer} passes its request to a random jondo.")
    yield Caption(
        submit.time,
        f"Each jondo flips a biased coin to forward or submit. p{submit.peer} submits, and the "
        "server cannot tell who began the path.",
        opens=True,
    )
    for sent in moments(run, "kind == sent", "Response")[:1]:
        yield Caption(sent.time, "The response retraces the path.")


def crowds_view(run: pg.Run) -> pg.Replay:
    return tell(run.replay(), crowds_captions(run), "network")


BATCHES = Hunt(mixes, seeds=2, after=[all_delivered], view=with_cascade)

MODULE = Module(
    35,
    "anonymity",
    title="Anonymity: mixes and Crowds",
    paper="Chaum 1981; Reiter and Rubin 1998",
    lesson=__doc__ or "",
    demos=[
        Demo(mixes, figures=linked, check=BATCHES, view=view),
        Demo(crowds, figures=exposure, check=Hunt(crowds, seeds=3), view=crowds_view),
    ],
    bugs=[
        Bug(
            "keeps-order",
            "the mixes decrypt and batch, but send in the order of arrival",
            change={"classes": {(0, 1): KeepsOrder}},
            search=BATCHES,
        ),
        Bug(
            "single-mix",
            "the cascade has only one mix, which must then be trusted",
            change={"cascade": 1},
            search=BATCHES,
        ),
    ],
    searches=[
        Script(replayed, after=[all_delivered, emits("input", "output")]),
        Script(lambda: crowds(6, 3, paths=10), after=[long_paths, emits("observed")]),
        Explore(small_crowd, kinds=["copied"], max_faults=2, runs=10),
    ],
)
