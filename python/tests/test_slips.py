"""What beginners do, and what the checker makes of states that are not plain."""

from __future__ import annotations

import copy
import pickle
from collections import Counter, defaultdict, deque
from dataclasses import dataclass
from enum import Enum
from typing import Any

import peerglass as pg
import pytest
from peerglass.world import World
from pingpong import PingPong

ASKS = [pg.ask(0, pg.Peer(1))]


class Mood(Enum):
    CALM = 1
    BUSY = 2


@dataclass
class Question:
    peer: pg.Peer
    tries: int = 0


class Rich(pg.Protocol):
    """Holds what students hold, and tells how often it was asked."""

    def start(self, cx: pg.Context) -> None:
        self.asked: defaultdict[pg.Peer, int] = defaultdict(int)
        self.counted: Counter[str] = Counter()
        self.last: deque[Question] = deque(maxlen=2)
        self.mood = Mood.CALM

    def on_command(self, command: pg.Peer, cx: pg.Context) -> None:
        self.asked[command] += 1
        self.counted["asked"] += 1
        self.last.append(Question(command))
        self.last[-1].tries += 1
        self.mood = Mood.BUSY
        cx.emit("asked", name=self.asked[command], tries=self.last[-1].tries)


def test_states_of_any_class_are_the_same_under_the_checker() -> None:
    def as_it_should_be(world: pg.World) -> None:
        state = world.peers[0].state
        if world.peers[0].events:
            told = [event.name for event in world.peers[0].events]
            assert told == list(range(1, len(told) + 1)), told
            assert state.mood is Mood.BUSY and isinstance(state.asked, defaultdict)
            assert state.last.maxlen == 2 and state.last[-1] == Question(pg.Peer(1), 1)

    lab = pg.Scenario(Rich, peers=2, asks=ASKS * 3, laws=[as_it_should_be])
    found = lab.check(kinds=())
    assert not found and found.complete, found
    lab.simulate(progress=False)


class Twins(pg.Protocol):
    def start(self, cx: pg.Context) -> None:
        self.one: list[int] = []
        self.other = self.one


def test_one_thing_under_two_names_is_refused_where_it_would_become_two() -> None:
    with pytest.raises(pg.PeerglassError, match="referenced from two places"):
        pg.Scenario(Twins, peers=1).check()


class Coin(pg.Protocol):
    def on_command(self, command: object, cx: pg.Context) -> None:
        cx.emit("tails" if cx.random() < 0.5 else "heads")


class Late(pg.Protocol):
    def start(self, cx: pg.Context) -> None:
        cx.wake_in("10 s")

    def on_timer(self, timer: object, cx: pg.Context) -> None:
        if cx.now > 5:
            cx.emit("late")


def nothing_is_told(world: pg.World) -> bool:
    return not any(peer.events for peer in world.peers)


def never_tails(world: pg.World) -> bool:
    return all(event.name != "tails" for event in world.peers[0].events)


def test_the_checker_throws_both_ways_and_looks_at_the_clock() -> None:
    found = pg.Scenario(Coin, peers=2, asks=ASKS, laws=[never_tails]).check()
    assert "returned False" in str(found)
    assert pg.Scenario(Late, peers=1, laws=[nothing_is_told]).check()
    with pytest.warns(pg.IncompleteSearchWarning, match="random numbers"):
        sampled = pg.Scenario(Coin, peers=2, asks=ASKS).check(kinds=())
    assert sampled and not sampled.complete and "some runs" in str(sampled)


class Restless(pg.Protocol):
    def on_command(self, command: pg.Peer, cx: pg.Context) -> None:
        cx.send(command, "again")

    def on_message(self, sender: pg.Peer, message: str, cx: pg.Context) -> None:
        cx.send(sender, message)


def test_invariants_that_were_never_tried_are_named() -> None:
    lab = pg.Scenario(Restless, peers=2, asks=ASKS, at_rest=[nothing_is_told])
    found = lab.check(kinds=())
    assert found and not found.rested and "never evaluated" in str(found)


def test_a_peer_that_there_is_not_gives_no_all_clear() -> None:
    lab = pg.Scenario(Restless, peers=2).but(asks=pg.ask(0, pg.Peer(2)))
    with pytest.raises(pg.PeerglassError, match="p2: the peers are p0 to p1"):
        lab.check()


def test_what_a_crash_does_is_said() -> None:
    def is_answered(world: pg.World) -> None:
        assert world.peers[0].events

    lab = pg.Scenario(PingPong, peers=2, asks=ASKS)
    assert "is lost: p0 is down" in str(lab.but(at_rest=is_answered).check(1))
    with pytest.raises(AttributeError, match="keeps only `survives`"):
        lab.but(laws=lambda world: world.peers[0].state.sent < 5).check(1)
    assert lab.but(faults=pg.crash(1, at=0.5)).simulate().count("type == answered") == 0


def test_a_message_that_loss_prevents_counts_as_none() -> None:
    lab = pg.Scenario(PingPong, peers=2, asks=ASKS)
    measures, sweep = {"pongs": "messages.Pong.sent"}, {"network.loss": [0.0, 1.0]}
    found = pg.Experiment({"a": lab}, measures=measures, sweep=sweep, runs=2).run()
    assert found.means.to_arrow()["mean"].to_pylist() == [1, 0]


def test_a_number_is_not_sent_as_so_many_zeros() -> None:
    with World() as world:
        alice, bob = world.open("alice"), world.open("bob")
        world.run(alice.send(world.introduce("alice", "bob"), 5, topic="news"))
        item = world.run(anext(bob))
    assert (item.body, item.value) == (b"5", 5)


class Keeper(pg.Protocol):
    def start(self, cx: pg.Context) -> None:
        self.cx = cx

    def on_command(self, command: pg.Peer, cx: pg.Context) -> None:
        self.cx.send(command, "hello")


class Greedy(pg.Protocol):
    def on_command(self, command: list[int], cx: pg.Context) -> None:
        command.append(1)
        cx.emit("had", count=len(command))


def test_what_a_handler_keeps_or_changes_does_not_reach_others() -> None:
    with pytest.raises(pg.PeerglassError, match="this `cx` has expired"):
        pg.Scenario(Keeper, peers=2, asks=ASKS).simulate(progress=False)
    lab = pg.Scenario(Greedy, peers=1, asks=[pg.ask(0, [])])
    for _ in range(2):
        told = list(lab.simulate(progress=False).rows("type == had"))
        assert [row["fields"] for row in told] == [{"count": 1}]


def _class(**members: Any) -> type[pg.Protocol]:
    return type("Student", (pg.Protocol,), members)


def _async(self: object, command: object, cx: object) -> Any:
    yield command


@pytest.mark.parametrize(
    ("members", "says"),
    [
        ({"on_comand": lambda *_: None}, "did you mean `on_command`"),
        ({"onMessage": lambda *_: None}, "did you mean `on_message`"),
        ({"Start": lambda *_: None}, "did you mean `start`"),
        ({"on_command": _async}, "has a `yield`"),
        ({"seen": []}, "all peers would share `seen`"),
        ({"survives": ("sen",), "start": lambda self, cx: cx.send(0, self.seen)}, "`seen`"),
        ({"survives": ("vots",), "start": lambda self, cx: setattr(self, "vote", 1)}, "`vote`"),
    ],
)
def test_slips_after_which_nothing_would_happen_are_named(
    members: dict[str, Any], says: str
) -> None:
    with pytest.raises(pg.PeerglassError, match=says):
        pg.Scenario(_class(**members), peers=1)


def test_functions_of_ones_own_are_no_slips() -> None:
    own = {"on_timeout": lambda *_: None, "FINGERS": [1, 2], "__slots__": ()}
    pg.Scenario(_class(**own), peers=1)


def test_one_thing_stands_for_a_list_of_one_and_mistakes_are_named() -> None:
    lab = pg.Scenario(Coin, peers=2, asks=ASKS[0], faults=pg.loss(0.5), laws=never_tails)
    assert lab["fault"][0]["share"] == 0.5
    for mistake, says in [
        (lambda: pg.Scenario(Coin(), peers=2), "pass the class"),
        (lambda: lab.check(kinds="copies"), "did you mean `copied`"),
        (lambda: pg.Scenario(Coin, peers=2, law=[never_tails]).check(), r"invariants=\[…\]"),
        (lambda: lab.simulate(faults=pg.crash(1, at="2 s", back="1 s")), "before it begins"),
    ]:
        with pytest.raises(pg.PeerglassError, match=says):
            mistake()


def test_peers_are_copied_and_cross_to_other_processes() -> None:
    peer = pg.Peer(3)
    assert copy.deepcopy(peer) == peer == pickle.loads(pickle.dumps(peer))


@pytest.mark.parametrize(
    "parameters",
    [
        "self, message, cx",
        "self, sender, message, cx, more",
        "self, cx, sender, message",
        "self, sender, message, *, cx",
    ],
)
def test_a_handler_with_a_wrong_signature_is_refused(parameters: str) -> None:
    wrong = type("Wrong", (pg.Protocol,), {"on_message": eval(f"lambda {parameters}: None")})
    with pytest.raises(pg.PeerglassError, match=r"`def on_message\(self, sender, message, cx\)`"):
        pg.Scenario(wrong, peers=2)


@pytest.mark.parametrize("parameters", ["me, a, b, c", "*all", "self, a, b, cx, more=1"])
def test_a_handler_that_can_be_called_is_accepted(parameters: str) -> None:
    right = type("Right", (pg.Protocol,), {"on_message": eval(f"lambda {parameters}: None")})
    assert pg.Scenario(right, peers=2).protocol is right


def test_on_start_is_named_unless_the_class_calls_it() -> None:
    class Prefixed(pg.Protocol):
        def on_start(self, cx: pg.Context) -> None:
            cx.emit("started")

    class Calls(Prefixed):
        def on_command(self, command: Any, cx: pg.Context) -> None:
            self.on_start(cx)

    with pytest.raises(pg.PeerglassError, match="`on_start` is never called: did you mean `start`"):
        pg.Scenario(Prefixed, peers=2)
    assert pg.Scenario(Calls, peers=2, asks=ASKS).simulate().count("type == started") == 1


def test_a_private_name_survives_under_its_real_name() -> None:
    class Voter(pg.Protocol):
        survives = ("__vote",)

        def start(self, cx: pg.Context) -> None:
            self.__vote = None

    with pytest.raises(pg.PeerglassError, match=r"renames.*`_Voter__vote`"):
        pg.Scenario(Voter, peers=1)


@pytest.mark.parametrize("end", ["", "return False", "assert world", "helper()", "return world.ok"])
def test_an_invariant_that_cannot_fail_gets_a_warning(
    end: str, recwarn: pytest.WarningsRecorder
) -> None:
    exec(f"def holds(world):\n if world.peers: return True\n {end}", names := {})
    pg.Scenario(pg.Protocol, peers=1, invariants=[names["holds"]]).check(0)
    assert any("True or None" in str(it.message) for it in recwarn) == (not end)
