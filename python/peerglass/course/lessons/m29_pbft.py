"""With 3f+1 replicas, any two quorums of 2f+1 share a correct one. The primary gives each request a
sequence number. A quorum of prepares shows that no other request has that number in this view. A
quorum of commits shows that enough replicas know this for every later view to hear of it. The
client, which is the last peer, believes f+1 equal replies.

A replica that waits too long for a request asks for the next view, whose primary is the next
replica. It reports all that has prepared, and the new view keeps those numbers.

Watch the three phases of the first request, and `order`: a dashed request is pre-prepared, and a
solid one executed. In `equivocation` the primary p0 tells p1 that number 1 is A, tells the others
that it is B, and falls silent. In `two-view-changes` the first two primaries of seven replicas have
crashed.

In `normal-case`, how many equal replies does the client wait for, and why is one not enough?

In `equivocation`, p1 becomes the primary, and has only ever accepted A as number 1. Which request
does it give that number, and which messages force it to?
"""

from collections.abc import Iterator

import peerglass as pg
from peerglass.course import Bug, Demo, Figure, Hunt, Module, Script
from peerglass.course._build import require_peers
from peerglass.course.lessons._figures import derived
from peerglass.course.lessons._replication import emits, latency, retold
from peerglass.course.lessons._story import Caption, rows, steps, tell
from peerglass.course.pbft import (
    Commit,
    NewView,
    Prepare,
    PrePrepare,
    Replica,
    Reply,
    Request,
    ViewChange,
)


class Client(pg.Protocol):
    """Section 4.1. It stands for several clients, so its requests may overlap, but must differ.

    Its retransmissions reach the primary too, so the backups do not relay them as in the paper.
    """

    timeout = 0.5

    def start(self, cx: pg.Context) -> None:
        self.view = 0
        self.pending: dict[str, int] = {}
        self._replies: dict[tuple[str, int], set[pg.Peer]] = {}

    def on_command(self, command: str, cx: pg.Context) -> None:
        self.pending[command] = cx.ask
        cx.send(self.view % (len(cx.peers) - 1), Request(command))
        cx.wake_in(self.timeout, command)

    def on_timer(self, timer: str, cx: pg.Context) -> None:
        if timer in self.pending:
            why = "it has no result, so the primary may be faulty"
            cx.step("retransmit", says=f"sends {timer} to all replicas", why=why)
            for replica in cx.peers[:-1]:
                cx.send(replica, Request(timer))
            cx.wake_in(4 * self.timeout, timer)

    def on_message(self, sender: pg.Peer, message: Reply, cx: pg.Context) -> None:
        senders = self._replies.setdefault((message.m, message.n), set())
        senders.add(sender)
        if message.m in self.pending and len(senders) > (len(cx.peers) - 2) // 3:
            self.view = message.v  # only a hint: a wrong one costs a timeout
            cx.step("result", says=f"has {len(senders)} equal replies for {message.m}")
            cx.done(self.pending.pop(message.m), message.n)


class Equivocator(pg.Protocol):
    """A primary that gives number 1 to two requests, and supports each where it has sent it.

    The backups in `misled` get the first request. With `None`, it chooses for each backup.
    """

    misled: tuple[int, ...] | None = (1,)
    copies = 1

    def start(self, cx: pg.Context) -> None:
        self.requests: list[str] = []

    def on_message(self, sender: pg.Peer, message: object, cx: pg.Context) -> None:
        if isinstance(message, Request) and message.m not in self.requests:
            self.requests.append(message.m)
            if len(self.requests) == 2:
                for backup in cx.peers[1:-1]:
                    self.mislead(backup, cx)

    def mislead(self, backup: pg.Peer, cx: pg.Context) -> None:
        if self.misled is None:
            m = cx.choose(self.requests)
        else:
            m = self.requests[0 if backup in self.misled else 1]
        cx.step("equivocate", says=f"tells {backup} that number 1 is {m}", why="it is faulty")
        for kind in [PrePrepare, *[Prepare, Commit] * self.copies]:
            cx.send(backup, kind(0, 1, m))


class Agitator(pg.Protocol):
    """A replica that asks for new views without a reason, and does nothing else."""

    def start(self, cx: pg.Context) -> None:
        for replica in cx.peers[:-1]:
            for view in (1, 2):
                cx.send(replica, ViewChange(view, ()))


class Usurper(pg.Protocol):
    """A backup that acts as the primary: of the views of others, and of its own without support."""

    def start(self, cx: pg.Context) -> None:
        for replica in cx.peers[:-1]:
            cx.send(replica, PrePrepare(0, 1, "X"))
            for view, support in ((1, 3), (int(cx.me), 1)):
                cx.send(replica, NewView(view, (ViewChange(view, ()),) * support))


class Reuser(pg.Protocol):
    """A primary that gives number 1 to every request."""

    def on_message(self, sender: pg.Peer, message: object, cx: pg.Context) -> None:
        if isinstance(message, Request):
            for backup in cx.peers[1:-1]:
                cx.send(backup, PrePrepare(0, 1, message.m))


def agreement(world: pg.World) -> None:
    """Correct replicas commit at most one request for each sequence number, in all views."""
    first: dict[int, tuple[pg.SeenPeer, str]] = {}
    for peer in world.peers:
        for event in peer.events:
            if event.name == "commit":
                other, m = first.setdefault(event.n, (peer, event.m))
                assert m == event.m, f"number {event.n} is {m} at {other}, and {event.m} at {peer}"


def all_answered(world: pg.World) -> None:
    """In the end, the client has a result for every request."""
    pending = getattr(world.peers[-1].state, "pending", {})  # it may never have started
    assert not pending, f"{list(pending)} have no result"


def service(title: str, peers: int, *times: float) -> pg.Scenario:
    require_peers(peers, 2, "there is a replica and a client")
    return pg.Scenario(
        Replica,
        title=title,
        peers=peers,
        classes={peers - 1: Client},
        asks=[pg.ask(peers - 1, m, at) for m, at in zip("AB", times, strict=False)],
        invariants=[agreement],
        at_rest=[all_answered],
        model={"permanent_crashes": True},
    )


def normal_case(peers: int = 5) -> pg.Scenario:
    return service("PBFT without faults", peers, 0.1, 0.5)


def equivocation(peers: int = 5) -> pg.Scenario:
    scenario = service("PBFT with an equivocating primary", peers, 0.1, 0.12)
    return scenario.but(classes={0: Equivocator, peers - 1: Client})


def two_view_changes(peers: int = 8) -> pg.Scenario:
    return service("PBFT with two crashed primaries", peers, 0.1).but(
        faults=[pg.crash(0, 1, at=0.05)]
    )


def any_lies(peers: int = 5, copies: int = 1) -> pg.Scenario:
    parameters = {"misled": None, "copies": copies}
    return equivocation(peers).but(parameters=parameters, network={"jitter": "30 ms"})


def split_evenly() -> pg.Scenario:
    """With seven replicas, two majorities may share only the liar."""
    return equivocation(8).but(parameters={"misled": (1, 2, 3)}, every_event=False)


def agitated() -> pg.Scenario:
    scenario = service("PBFT with a backup that asks for new views", 5, 0.1)
    return scenario.but(classes={3: Agitator, 4: Client})


def lone_witness() -> pg.Scenario:
    """Only p1 hears the client. The others have no timer, and must join the f+1 that ask."""
    return service("PBFT with a request that reaches one backup", 5, 0.1).but(
        classes={0: Agitator, 4: Client},
        faults=[pg.loss(1, senders=4, receivers=[2, 3])],
        invariants=[agreement, orderly_views],
        duration="10 s",
    )


def usurped() -> pg.Scenario:
    return normal_case().but(title="PBFT with a false primary", classes={3: Usurper, 4: Client})


def reused() -> pg.Scenario:
    return normal_case().but(title="PBFT with a reused number", classes={0: Reuser, 4: Client})


def lost_replies() -> pg.Scenario:
    scenario = service("PBFT with lost replies", 5, 0.1, 0.12)
    faults = [pg.loss(1, receivers=4, until=0.55)]
    return scenario.but(faults=faults, at_rest=[all_answered, results_agree])


def slow_network(seed: int = 1) -> pg.Scenario:
    """Messages are slower than the timeout. With an even seed, the first primary lies too."""
    scenario = service("PBFT", 5, 0.1, 0.12) if seed % 2 else any_lies()
    return scenario.but(
        title="PBFT on a slow network",
        network=latency("10 ms", "2 s"),
        duration="300 s",
        invariants=[agreement, orderly_views, keeps_prepared],
        at_rest=[all_answered, results_agree],
    )


def orderly_views(world: pg.World) -> None:
    """A replica never returns to a view that it has left, and a quorum asks for each new view."""
    for peer in [it for it in world.peers if isinstance(it.state, Replica)]:
        for sent in [it for it, senders in peer.state.log.items() if peer.peer in senders]:
            assert sent.v <= peer.state.v, f"{peer} is back in view {peer.state.v} after {sent}"
            if isinstance(sent, NewView):
                support = [it.v for it in sent.V].count(sent.v)
                assert support >= peer.state.quorum(), f"{support} ask for view {sent.v} of {peer}"


def keeps_prepared(world: pg.World) -> None:
    """The primary of a new view keeps the numbers that its own announcement carries over."""
    for peer in [it for it in world.peers if isinstance(it.state, Replica)]:
        state = peer.state
        for sent in state.log if state.role == "primary" else ():
            if isinstance(sent, NewView) and sent.v == state.v:
                kept = state.carry_over(sent.V)
                assert kept.items() <= state.accepted.items(), (
                    f"{peer} announces {kept} for view {sent.v}, but has {state.accepted}"
                )


def results_agree(world: pg.World) -> None:
    """The result of a request is the first number under which a correct replica has executed it."""
    orders = [it.state.executed for it in world.peers if isinstance(it.state, Replica)]
    for call in [it for it in world.history if it.end is not None]:
        numbers = {order.index(call.call) + 1 for order in orders if call.call in order}
        assert numbers == {call.result}, f"{call.call} returns {call.result}, not {numbers}"


def prepared_twice() -> pg.Scenario:
    return service("PBFT with a number that prepares in two views", 5, 0.1, 0.12)


def three_views(scenario: pg.Scenario) -> pg.Run:
    """A prepares only at p3. View 1 commits B in its place, and view 2 hears of both."""

    def intercept(packet: pg.Intercepted) -> pg.Action | None:
        match packet.message:
            case Request("A"):
                is_late = packet.receiver == 1
            case Prepare(0, _, m):
                is_late = packet.receiver != 3 or m == "B"
            case ViewChange(2):
                is_late = packet.sender == 1
            case message:
                is_late = getattr(message, "v", 0) == 1 and 3 in (packet.sender, packet.receiver)
        return packet.delay(4 - packet.time) if is_late and packet.time < 4 else None

    return scenario.simulate(intercept=intercept)


def view_stays(run: pg.Run) -> None:
    """f faulty replicas cannot depose a correct primary."""
    views = [run.states[replica].v for replica in range(3)]
    assert views == [0, 0, 0], f"the correct replicas are in the views {views}"


def all_executed(run: pg.Run) -> None:
    """Every correct replica executes the request, also one that never got it from the client."""
    idle = [replica for replica in range(1, 4) if not run.states[replica].executed]
    assert not idle, f"the replicas {idle} execute nothing"


def only_requested(run: pg.Run) -> None:
    """Correct replicas execute only what the client has requested."""
    executed = {m for replica in range(3) for m in run.states[replica].executed}
    unknown = executed - {"null", *(call.call for call in run.history)}
    assert not unknown, f"the replicas execute {sorted(unknown)}"


def cost(scenario: pg.Scenario, run: pg.Run) -> Iterator[Figure]:
    n, messages = scenario["peers"] - 1, run.count("kind == sent") / run.count("kind == command")
    yield derived("messages per request", messages, 2 * n * n - n + 1, "2n^2-n+1")


def view(run: pg.Run) -> pg.Replay:
    """Without faults, the first request is enough: the others repeat its picture."""
    if steps(run, "view change", "retransmit", "equivocate"):
        return tell(run.replay(), captions(run), "network")
    whole, results = run.replay(), steps(run, "result")
    is_plain = results and not rows(whole, "faults") and not rows(whole, "notes", kind="violation")
    return tell(run.replay(end=results[0].time) if is_plain else whole, captions(run), "space-time")


def captions(run: pg.Run) -> Iterator[Caption]:
    yield from retold(steps(run, "pre-prepare", "equivocate"), "Pre-prepare: the primary {}.")
    yield from retold(steps(run, "prepared"), "Prepare: a quorum agrees on the number, so {}.")
    yield from retold(steps(run, "committed"), "Commit: a quorum has prepared, so {}.")
    phases = "The primary numbers a request, and quorums of 2f+1 prepare and commit it."
    for result in steps(run, "result")[:1]:
        yield Caption(result.time, f"{phases} The client needs f+1 equal replies.", opens=True)
    text = "A request has waited too long. {}, and reports all that it has prepared."
    yield from retold(steps(run, "view change"), text, opens=True)
    yield from retold(steps(run, "new view"), "{}: what has prepared must keep its number.")


class SmallQuorum(Replica):
    def quorum(self) -> int:
        return self.f + 1


class CountsTwice(Replica):
    def is_quorum(self, senders: list[pg.Peer]) -> bool:
        return len(senders) >= self.quorum()


class DropsPrepared(Replica):
    def carry_over(self, V: tuple[ViewChange, ...]) -> dict[int, str]:
        return {}


MODULE = Module(
    29,
    "pbft",
    title="Practical Byzantine fault tolerance",
    paper="Castro and Liskov 1999",
    views_draw=False,
    lesson=__doc__ or "",
    demos=[
        Demo(normal_case, view=view, figures=cost, check=Hunt(any_lies, seeds=4)),
        Demo(equivocation, view=view, check=Hunt(any_lies, seeds=4)),
        Demo(two_view_changes, view=view),
    ],
    bugs=[
        Bug(
            "small-quorum",
            "f+1 replicas are taken for a quorum",
            change={"protocol": SmallQuorum},
            search=Hunt(any_lies, seeds=4),
        ),
        Bug(
            "counted-twice",
            "messages are counted, not their senders",
            change={"protocol": CountsTwice},
            search=Hunt(lambda peers=5: any_lies(peers, copies=2), seeds=4),
        ),
        Bug(
            "dropped-prepared",
            "a new view ignores the requests that prepared in earlier ones",
            change={"protocol": DropsPrepared},
            search=Script(equivocation),
        ),
    ],
    searches=[
        Script(lost_replies, after=[emits("commit")]),
        Hunt(slow_network, seeds=3),
        Script(split_evenly),
        Script(agitated, after=[view_stays]),
        Script(lone_witness, after=[all_executed]),
        Script(usurped, after=[view_stays, only_requested]),
        Script(reused),
        Script(prepared_twice, play=three_views),
        Script(lambda: two_view_changes().but(every_event=False)),
    ],
)
