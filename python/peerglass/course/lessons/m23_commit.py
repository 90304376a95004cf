"""A transaction must commit at all sites or at none. In two-phase commit the coordinator collects
votes, and then announces its decision. A site that votes yes gives up its right to abort. If the
coordinator then crashes, the site can only ask the others, and wait.

Three-phase commit puts the state `prepared` between waiting and committed. A backup coordinator
can then decide from its own state: commit if it is prepared, and abort if not. This needs timeouts
that are never wrong. In a partition each side takes the other for crashed. In both protocols a
crashed site may restart with its stored role, and must then learn the decision.

Watch the votes, the decision and the roles on the timelines. In `blocking` the coordinator crashes
just after its decision, and all its announcements are lost. In `backup` three-phase commit meets a
crash at the same moment.

In `two-phase`, from which moment may p1 no longer abort alone, and when does it learn the decision?

In `blocking`, all participants are up and can reach each other. For how long do they stay in doubt,
and what would have gone wrong if they had agreed to abort?
"""

from collections.abc import Iterator

import peerglass as pg
from peerglass.course import Bug, Check, Demo, Figure, Hunt, Module, Script
from peerglass.course._search import Explore
from peerglass.course.commit import ThreePhaseCommit
from peerglass.course.lessons._figures import derived
from peerglass.course.lessons._replication import retold
from peerglass.course.lessons._story import Caption, listed, said_of, steps, tell
from peerglass.course.two_phase_commit import FINAL, TwoPhaseCommit


def sites(world: pg.World, role: str) -> list[pg.SeenPeer]:
    return [peer for peer in world.peers if getattr(peer.state, "role", None) == role]


def agreement(world: pg.World) -> None:
    """No site commits while another aborts, even if one of them has crashed since."""
    committed, aborted = sites(world, "committed"), sites(world, "aborted")
    assert not (committed and aborted), f"{committed} committed, and {aborted} aborted"


def validity(world: pg.World) -> None:
    """A site commits only if every participant has voted yes."""
    if committed := sites(world, "committed"):
        for peer in world.peers[1:]:
            votes = [event.yes for event in peer.events if event.name == "vote"]
            assert votes == [True], f"{committed} committed without a yes from {peer}"


def termination(world: pg.World) -> None:
    """In the end, no site that is up remains in doubt."""
    stuck = [peer for peer in world.peers if peer.up and is_in_doubt(peer)]
    assert not stuck, f"{said_of(stuck, 'is', 'are')} blocked"


def is_in_doubt(site: pg.SeenPeer) -> bool:
    has_voted = any(event.name == "vote" for event in site.events)
    return site.state.role not in FINAL and (site.state.role != "initial" or has_voted)


def two_phase(peers: int = 4) -> pg.Scenario:
    return pg.Scenario(
        TwoPhaseCommit,
        title="Two-phase commit",
        peers=peers,
        asks=[pg.ask(0, "commit", 0.1)],
        invariants=[agreement, validity],
        at_rest=[termination],
    )


def three_phase(peers: int = 4) -> pg.Scenario:
    return two_phase(peers).but(
        protocol=ThreePhaseCommit, title="Three-phase commit", model={"permanent_crashes": True}
    )


def blocking(peers: int = 4) -> pg.Scenario:
    """The votes arrive at 0.2 s."""
    faults = [pg.partition([0], at=0.19, until=0.25), pg.crash(0, at=0.21, back=2)]
    return two_phase(peers).but(title="Two-phase commit blocks", faults=faults)


def backup(peers: int = 4) -> pg.Scenario:
    """Only p1 receives the pre-commit."""
    faults = [pg.partition([0], range(2, peers), at=0.19), pg.crash(0, at=0.21)]
    return three_phase(peers).but(
        title="Three-phase commit with backup coordinators", faults=faults
    )


def any_votes(scenario: pg.Scenario) -> pg.Scenario:
    return scenario.but(parameters={"votes": (True, False)})


def stray_commands(peers: int = 4, seed: int = 1) -> pg.Scenario:
    """The command is repeated, and reaches a participant too. With an odd seed, all vote yes."""
    scenario = two_phase(peers).but(asks=[pg.ask(peer, "commit") for peer in (0, 0, 1)])
    return scenario if seed % 2 else any_votes(scenario)


def recovery(peers: int = 4) -> pg.Scenario:
    """A site that crashes restarts, and must learn the decision."""
    return three_phase(peers).but(model={"permanent_crashes": False})


def long_outage(seed: int = 1) -> pg.Scenario:
    """A site is down from the votes until the others have decided, which is rare in random runs."""
    faults = [pg.crash(seed % 2, at=0.22, back=2)]
    return recovery(3).but(title="Three-phase commit with a long outage", faults=faults)


def all_commit(run: pg.Run) -> None:
    """If all vote yes and nothing fails, all sites commit."""
    roles = [state.role for state in run.states.values()]
    assert set(roles) == {"committed"}, f"the sites are {roles}"


def per_transaction(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    each = 6 if scenario.protocol and issubclass(scenario.protocol, ThreePhaseCommit) else 4
    theory = each * (scenario["peers"] - 1)
    yield derived("messages for m participants", run.count("kind == sent"), theory, f"{each}m")


def view(run: pg.Run) -> pg.Replay:
    return tell(run.replay(), captions(run), "space-time")


def captions(run: pg.Run) -> Iterator[Caption]:
    yield from retold(steps(run, "request votes"), "Phase 1: the coordinator {}.")
    yield from retold(steps(run, "voted"), "{}. After a yes, a site may no longer abort alone.")
    yield from retold(steps(run, "move"), "Before any site decides, {}.")
    yield from retold(steps(run, "take over"), "After a timeout, {}.")
    decisions, learned = steps(run, *FINAL), steps(run, "learn")
    yield from retold(decisions, "{}, and announces it.", opens=True)
    for step in decisions[:1] if learned else ():
        text = f"The coordinator p{step.peer} has {step.name}, as {step.fields['why']}"
        others = listed(sorted({it.peer for it in learned}))
        yield Caption(learned[-1].time, f"{text}. The decision reaches {others}.", opens=True)
    text = "{}: it has voted yes, so it can only ask the other sites for the decision, and wait."
    yield from retold(steps(run, "blocked"), text, opens=True)


class AbortsOnTimeout(TwoPhaseCommit):
    def in_doubt(self, cx: pg.Context) -> None:
        cx.step("aborted", says="aborts on its own", why="it has waited long enough")
        self.role = "aborted"


TWO = Check(lambda peers=3: any_votes(two_phase(peers)), max_faults=1)
THREE = Check(lambda peers=3: any_votes(three_phase(peers)), max_faults=2, kinds=["crash"])

MODULE = Module(
    23,
    "commit",
    title="Two-phase and three-phase commit",
    paper="Gray 1978; Skeen 1981",
    views_draw=False,
    lesson=__doc__ or "",
    demos=[
        Demo(two_phase, view=view, figures=per_transaction, check=TWO),
        Demo(blocking, view=view, check=TWO),
        Demo(three_phase, view=view, figures=per_transaction, check=THREE),
        Demo(backup, view=view, check=THREE),
    ],
    bugs=[
        Bug(
            "abort-on-timeout",
            "a participant that has voted yes aborts when no decision comes",
            change={"protocol": AbortsOnTimeout},
            search=TWO,
        ),
        Bug(
            "partition",
            "three-phase commit runs on a network that can be partitioned",
            change={"faults": [pg.partition([0, 1], at=0.19)]},
            search=Script(backup),
        ),
    ],
    searches=[
        Script(two_phase, after=[all_commit]),
        Explore(stray_commands, kinds=["lost", "copied", "crash", "early"], runs=100, seeds=2),
        Script(three_phase, after=[all_commit]),
        Hunt(long_outage, seeds=2),
        Explore(recovery, kinds=["crash"], max_faults=1, runs=40),
    ],
)
