"""A traitor can tell each general something else, and no one can prove what it said. With oral
messages, each lieutenant passes on what it has heard, for m rounds, and takes majorities from the
inside out. That needs n > 3m generals and exponentially many messages. With three generals, a
lieutenant cannot tell a lying commander from a lying colleague.

The phase king needs only polynomially many messages. In each of m+1 phases, a general keeps a
value that nearly all support, and otherwise follows that phase's king. One king is loyal. After its
phase all agree, and no later king can part them.

Watch the orders on the arrows, and the majority that one lieutenant takes. In `heard`, 1 is attack,
0 is retreat, and the entry (0, 2) is what p2 says that p0 said. In `oral-messages`, the commander
p0 is the traitor. `seven-generals` has two traitors.

In `oral-messages`, what does the commander tell each lieutenant, and which of them acts against the
order that it got?
"""

import random
from collections.abc import Iterator, Sequence
from functools import partial
from math import perm

import peerglass as pg
from peerglass.course import Bug, Check, Demo, Figure, Hunt, Module
from peerglass.course._search import Explore
from peerglass.course.generals import PhaseKing
from peerglass.course.lessons._figures import derived
from peerglass.course.lessons._replication import emits, requests, retold
from peerglass.course.lessons._story import Caption, Moment, steps, tell
from peerglass.course.oral_messages import (
    ATTACK,
    RETREAT,
    UNDECIDED,
    General,
    OralMessages,
    Order,
    _plan,
)


class Traitor(General):
    def say(self, value: int, cx: pg.Context) -> int:
        return cx.choose([RETREAT, ATTACK])


class Liar(Traitor, OralMessages):
    def _show_orders(self, show: pg.Show) -> None:
        super()._show_orders(show)
        show.graph_node("orders", self._me, f"{self._me}, traitor", highlighted=True)


class FalseKing(Traitor, PhaseKing):
    pass


class Forger(Liar):
    """Also sends orders in the names of others, and along paths that do not exist."""

    def on_command(self, command: int, cx: pg.Context) -> None:
        me = int(cx.me)
        forged = [(0,), *((0, other) for other in self._others)]
        too_long = [(0, other, me) for other in self._others]
        for path in [*forged, (me,), (0, me, me), *too_long, ()]:
            for lieutenant in self._others:
                cx.send(lieutenant, Order(path, RETREAT))
        super().on_command(command, cx)


class Waverer(FalseKing):
    def say(self, value: int, cx: pg.Context) -> int:
        return cx.choose([RETREAT, ATTACK, UNDECIDED])


def loyal(world: pg.World) -> list[pg.SeenPeer]:
    return [peer for peer in world.peers if peer.up and not isinstance(peer.state, Traitor)]


def agreement(world: pg.World) -> None:
    """Condition A: all loyal generals decide on the same plan."""
    attack, retreat = (
        [peer for peer in loyal(world) if peer.state.role == role] for role in ("attack", "retreat")
    )
    assert not (attack and retreat), f"{attack} attack, and {retreat} retreat"


def validity(world: pg.World) -> None:
    """IC2: if all loyal generals that have an input have the same one, that is the plan."""
    generals = loyal(world)
    inputs = {it.value for peer in generals for it in peer.events if it.name == "input"}
    for peer in generals:
        value = ATTACK if peer.state.role == "attack" else RETREAT
        assert not inputs or value in inputs, f"{peer} decides to {peer.state.role}"


def termination(world: pg.World) -> None:
    """In the end, every loyal general has decided."""
    for peer in loyal(world):
        assert peer.state.role != "undecided", f"{peer} never decides"


def army(title: str, inputs: Sequence[int | None], traitors: Sequence[int], m: int) -> pg.Scenario:
    is_oral = None in inputs
    return pg.Scenario(
        OralMessages if is_oral else PhaseKing,
        title=title,
        peers=len(inputs),
        parameters={"m": m},
        classes={peer: Liar if is_oral else FalseKing for peer in traitors},
        asks=[pg.ask(peer, value, 0.1) for peer, value in enumerate(inputs)],
        invariants=[agreement],
        at_rest=[termination, validity],
        model={"permanent_crashes": True},
    )


def oral_messages(peers: int = 4, traitors: Sequence[int] = (0,), m: int = 1) -> pg.Scenario:
    return army(f"Oral messages, OM({m})", [ATTACK, *[None] * (peers - 1)], traitors, m)


def seven_generals(peers: int = 7, traitors: Sequence[int] = (0, 3), m: int = 2) -> pg.Scenario:
    return oral_messages(peers, traitors, m)


def phase_king(peers: int = 4, traitors: Sequence[int] = (0,), m: int = 1) -> pg.Scenario:
    return army("The phase king", [peer % 2 for peer in range(peers)], traitors, m)


def every_lie(peers: int = 4, traitors: Sequence[int] = (2,)) -> pg.Scenario:
    """The model checker has no common clock. A silent traitor is one that says retreat."""
    return oral_messages(peers, traitors).but({"parameters.round_time": 0})


def forgery() -> pg.Scenario:
    return every_lie().but(title="A traitor forges orders", classes={1: Forger})


def silent_traitor(seed: int = 1) -> pg.Scenario:
    scenario = oral_messages(traitors=[seed % 4])
    return scenario.but(title="A silent traitor", faults=[pg.partition([seed % 4])])


def two_traitors() -> pg.Scenario:
    """It takes no `peers`, as fewer than seven could not withstand them."""
    return seven_generals()


def any_king(seed: int = 1) -> pg.Scenario:
    """Each of the two kings is the traitor in turn. The first seeds have equal inputs."""
    equal = {1: [RETREAT] * 4, 2: [ATTACK] * 4, 3: [ATTACK] * 4, 4: [RETREAT] * 4}
    inputs = equal.get(seed) or random.Random(seed).choices([RETREAT, ATTACK], k=4)
    scenario = army("The phase king with any inputs", inputs, [], 1)
    return scenario.but(classes={seed % 2: Waverer}, every_event=False)


def orders(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    n, m = scenario["peers"], scenario["parameters.m"]
    theory = sum(perm(n - 1, k) for k in range(1, m + 2))
    formula = "(n-1) + (n-1)(n-2) + ... in m+1 terms"
    source = "from Lamport, Shostak and Pease 1982, section 3"
    yield derived("messages", run.count("kind == sent"), theory, formula, source=source)


def phases(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    rounds = run.count("kind == timer") / scenario["peers"]
    yield derived("phases of three rounds", rounds / 3, scenario["parameters.m"] + 1, "m+1")


def view(run: pg.Run) -> pg.Replay:
    replay = run.replay()
    for step in lieutenants(run)[:1]:
        replay = replay.with_drawing(partial(tally, step, run.states[step.peer]), start=step.time)
    return tell(replay, captions(run), "graph")


def loyal_decisions(run: pg.Run) -> list[Moment]:
    found = steps(run, "attack", "retreat")
    return [it for it in found if not isinstance(run.states.get(it.peer), Traitor)]


def lieutenants(run: pg.Run) -> list[Moment]:
    """Returns the decisions of the loyal lieutenants, first those against the order received."""
    received = {
        peer: _plan(state.heard[0,])
        for peer, state in run.states.items()
        if peer != 0 and isinstance(state, OralMessages) and state.role != "undecided"
    }
    found = [it for it in loyal_decisions(run) if it.peer in received]
    return sorted(found, key=lambda it: it.name == received[it.peer])


def tally(decision: Moment, state: OralMessages, show: pg.Show) -> None:
    graph = f"the majority at p{decision.peer}"
    show.graph_node(graph, "decision", f"p{decision.peer} decides to {decision.name}")
    for path, vote in zip([(0,), *state.paths(1)], state.votes((0,)), strict=False):
        show.graph_edge(graph, f"p{path[-1]}", "decision", _plan(vote), highlighted=vote != ATTACK)


def captions(run: pg.Run) -> Iterator[Caption]:
    told = steps(run, "order")
    yield from retold(told, "The commander {}. A traitor may tell the others something else.")
    yield from retold([it for it in told if it.peer != 0], "The lieutenants relay the orders: {}.")
    yield outcome(run, "p0 commands. Each lieutenant relays its order, and follows the majority.")


def king_view(run: pg.Run) -> pg.Replay:
    return tell(run.replay(), king_captions(run), "space-time")


def king_captions(run: pg.Run) -> Iterator[Caption]:
    yield Caption(
        requests(run)[0].start,
        "In a phase, all exchange V twice (2 is undecided). Then its king sends V.",
    )
    yield from retold(steps(run, "follow")[::-1], "{}, as no value has n-m votes.")
    yield outcome(run, "After the phase of a loyal king, no later king can change the value.")


def outcome(run: pg.Run, rule: str) -> Caption:
    decisions = loyal_decisions(run)
    plans = {it.name for it in decisions}
    result = f"all {min(plans)}" if len(plans) == 1 else "disagree"
    return Caption(decisions[-1].time, f"{rule} The loyal generals {result}.", opens=True)


class TooFewPhases(PhaseKing):
    def phases(self) -> int:
        return self.m


INPUTS = emits("input")

MODULE = Module(
    28,
    "generals",
    title="The Byzantine generals",
    paper="Lamport, Shostak and Pease 1982; Berman, Garay and Perry 1989",
    lesson=__doc__ or "",
    demos=[
        Demo(oral_messages, view=view, figures=orders, check=Check(every_lie)),
        Demo(seven_generals, view=view, figures=orders, check=Hunt(seven_generals)),
        Demo(phase_king, view=king_view, figures=phases, check=Hunt(phase_king)),
    ],
    bugs=[
        Bug(
            "three-generals",
            "there are only 3m generals",
            change={"peers": 3},
            search=Check(every_lie),
        ),
        Bug(
            "too-few-phases",
            "there are only m phases, so every king may be a traitor",
            change={"protocol": TooFewPhases},
            search=Hunt(phase_king, seeds=8),
        ),
    ],
    searches=[
        Check(lambda peers=4: every_lie(peers, traitors=[0])),
        Explore(forgery, runs=30),
        Hunt(silent_traitor, seeds=4, after=[INPUTS]),
        Hunt(two_traitors, seeds=2),
        Hunt(any_king, after=[INPUTS]),
    ],
)
