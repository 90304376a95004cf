"""Two generals must attack together, and their messengers may be captured. Acknowledgements do not
help: whoever sends the last message cannot know whether it arrived, so he acts the same either
way, and the other does not. No protocol makes them attack together whatever is lost. The
demonstration `last-ack` shows such a chain twice: complete, and without its last message.

What remains is to make failure unlikely. In `campaign`, p0 sends three copies of each order and
attacks in any case, which fails only if all three are lost. The invariant holds in this run by
luck: try other seeds. Watch the crosses in the space-time diagram: they are the lost messengers.

In which battle of `campaign` did the generals come closest to disaster, and could p0 tell?
"""

import math
from collections import Counter
from collections.abc import Iterator

import peerglass as pg
from peerglass.course import Bug, Check, Demo, Figure, Module, Script
from peerglass.course._build import require_peers
from peerglass.course.lessons._figures import derived
from peerglass.course.lessons._story import Caption, Moment, marked, moments, rows, steps, tell
from peerglass.course.two_generals import General, both_or_neither
from peerglass.keys import Network

TRIALS = 1000
LATENCY = 0.05
"""Of the default network, in seconds."""


def one_battle(acks: int = 0, copies: int = 3) -> pg.Scenario:
    return pg.Scenario(
        General,
        title="Two generals",
        peers=2,
        parameters={"acks": acks, "copies": copies},
        asks=[pg.ask(0, "A", 0.1)],
        at_rest=[both_or_neither],
    )


def campaign(copies: int = 3, loss: float = 0.4, peers: int = 2) -> pg.Scenario:
    """Four battles, with messengers of different speeds."""
    require_peers(peers, 2, "there are two generals")
    asks = [pg.ask(0, battle, 0.1 + 0.4 * turn) for turn, battle in enumerate("ABCD")]
    network: Network = {"loss": loss, "jitter": "200 ms"}
    return one_battle(copies=copies).but(peers=peers, asks=asks, network=network, seed=7)


def last_ack(acks: int = 3, peers: int = 2) -> pg.Scenario:
    """Two battles with one messenger for each message. In the second, the last is captured."""
    require_peers(peers, 2, "there are two generals")
    second = 0.1 + LATENCY * (acks + 3)
    last = second + LATENCY * acks

    def only_the_last_sender_is_alone(world: pg.World) -> None:
        """If a general attacks alone, he is the one who sent the last message."""
        sender, receiver = (world.peers[(acks + it) % 2] for it in (0, 1))
        assert receiver.state.attacks <= sender.state.attacks, f"{receiver} attacks alone"

    return one_battle(acks, copies=1).but(
        title="Two generals: the last acknowledgement is lost",
        peers=peers,
        asks=[pg.ask(0, "A", 0.1), pg.ask(0, "B", round(second, 3))],
        faults=[pg.loss(1.0, at=round(last - 0.01, 3), until=round(last + 2 * LATENCY, 3))],
        at_rest=[only_the_last_sender_is_alone],
    )


def acknowledged(acks: int = 2) -> pg.Scenario:
    return one_battle(acks).but(title="Two generals with acknowledgements")


def both_attack(run: pg.Run) -> None:
    """If no messenger is lost, each general attacks, once."""
    attacks = sorted(row["peer"] for row in run.rows("kind == event && type == attack"))
    assert attacks == [0, 1], f"the generals that attack are {attacks}"


def figures(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    many = scenario.but(asks=[pg.ask(0, str(trial)) for trial in range(TRIALS)], at_rest=[])
    first, second = many.simulate(capture="off").states.values()
    measured = len(first.attacks ^ second.attacks) / TRIALS
    theory = scenario["network.loss"] ** scenario["parameters.copies"]
    error = 4 * math.sqrt(theory * (1 - theory) / TRIALS)
    name = f"share of {TRIALS:,} battles in which one attacks alone"
    yield derived(name, measured, theory, "p^k", tolerance=error)


def captions(run: pg.Run) -> Iterator[Caption]:
    sent = moments(run, "kind == sent && peer == 0")
    lost = {row["record"] for row in rows(run.replay(), "messages", fate="dropped")}
    copies = Counter(it.fields["battle"] for it in sent)
    losses = Counter(it.fields["battle"] for it in sent if it.seq in lost)
    first = sent[0].fields["battle"]
    yield Caption(sent[0].time, f"p0 orders battle {first}. Any messenger may be captured.")
    attacks = steps(run, "attack")
    for attack in [it for it in attacks if it.peer == 1][:1]:
        yield Caption(attack.time, "One messenger that gets through is enough for p1 to attack.")
    for battle, count in losses.most_common(1):
        yield Caption(
            attacks[-1].time,
            f"p0 lost {count} of {copies[battle]} messengers in battle {battle}. He cannot see "
            "losses, and if all copies are lost, one general attacks alone.",
            opens=True,
        )


def view(run: pg.Run) -> pg.Replay:
    replay = run.replay(filter="kind != command")
    replay = marked(replay, "attacks in {battle}", steps(run, "attack"))
    return tell(replay, captions(run), "space-time")


def lone_attacks(run: pg.Run) -> list[Moment]:
    attacks = steps(run, "attack")
    battles = Counter(it.fields["battle"] for it in attacks)
    return [it for it in attacks if battles[it.fields["battle"]] == 1]


def disagreement(run: pg.Run) -> str | None:
    for alone in lone_attacks(run):
        return (
            f"p{alone.peer} attacks alone in battle {alone.fields['battle']}. He cannot tell that "
            "his last message is lost, so acknowledgements do not make the generals agree."
        )
    return None


def chain_captions(run: pg.Run) -> Iterator[Caption]:
    sent, attacks = moments(run, "kind == sent"), steps(run, "attack")
    yield Caption(sent[0].time, "p0 sends the order. He cannot know whether it arrives.")
    for ack in [it for it in sent if it.fields["number"] == 1][:1]:
        yield Caption(ack.time, "p1 acknowledges it, and now he cannot know whether that arrives.")
    lone = lone_attacks(run)
    for both in [it for it in attacks if it not in lone][1:2]:
        text = f"In battle {both.fields['battle']} every message arrives, and both generals attack."
        yield Caption(both.time, text)
    for alone in lone[:1]:
        yield Caption(
            run.replay().end,
            f"In battle {alone.fields['battle']} the last message is lost. p{alone.peer} sees "
            "no difference, and attacks alone. A longer chain has a last message too.",
            opens=True,
        )


def chain(run: pg.Run) -> pg.Replay:
    """Names each message of a chain where it is sent."""
    replay, sent = run.replay(filter="kind != command"), moments(run, "kind == sent")
    for number, name in enumerate(["order", "ack", "ack of ack", "ack of ack of ack"]):
        replay = marked(replay, name, [it for it in sent if it.fields.get("number") == number])
    replay = marked(replay, "attacks in {battle}", steps(run, "attack"))
    return replay.presented(picture="space-time")


def chain_view(run: pg.Run) -> pg.Replay:
    return tell(chain(run), chain_captions(run), "space-time")


TWO_LOSSES = Check(one_battle, max_faults=2, kinds=["lost"], view=chain)

MODULE = Module(
    2,
    "two-generals",
    title="The two generals",
    paper="Gray 1978",
    lesson=__doc__ or "",
    demos=[
        Demo(campaign, figures=figures, check=TWO_LOSSES, view=view),
        Demo(last_ack, view=chain_view, finding=disagreement),
    ],
    bugs=[
        Bug(
            "acknowledgements",
            "three acknowledgements take the place of the copies, and one loss is enough",
            change={"acks": 3, "copies": 1},
            search=TWO_LOSSES,
        ),
        Bug(
            "one-more-loss",
            "three copies are taken for certainty, but a third messenger is lost too",
            change={"max_faults": 3},
            search=TWO_LOSSES,
        ),
    ],
    searches=[Script(acknowledged, after=[both_attack])],
    cover="last-ack",
)
