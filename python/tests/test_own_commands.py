"""Subclasses of `Kademlia` and `Swarm` take commands of their own beside the built-in calls."""

from typing import Any

import peerglass as pg
import pytest

pytestmark = pytest.mark.filterwarnings("error::UserWarning")


class Counting(pg.Swarm):
    def on_command(self, command: Any, cx: pg.Context) -> None:
        match command:
            case "count":
                cx.done(cx.ask, len(self.values))
            case ("echo", text):
                cx.done(cx.ask, text)
            case _:
                super().on_command(command, cx)


LAB = pg.Scenario(
    Counting,
    peers=5,
    duration=60,
    lookup=[{"count": 2, "at": 15}],
    workload=[{"kind": "lookup", "count": 3, "from": 16}],
    asks=[pg.ask(3, ("echo", "late"), at=50), pg.ask(3, "count", at=19)],
)


def test_own_commands_and_built_in_calls_each_get_their_result() -> None:
    sim = LAB.start()
    sim.run_for(20)
    sim.ask(2, ("echo", "first"))
    assert sim.peers[0].put("k", b"v").wait() == 4
    sim.inject(pg.slow(4, each="1 ms"))
    sim.ask(1, "lookup")
    sim.ask(2, "count", at=40)
    assert sim.peers[1].get("k").wait() == b"v"
    for run in (sim.fork().finish(), sim.finish()):
        assert [(call.peer, call.call, call.result) for call in run.history] == [
            (3, "count", 0),
            (2, ("echo", "first"), "first"),
            (2, "count", 1),
            (3, ("echo", "late"), "late"),
        ]


def test_a_mistyped_command_warns_and_fails() -> None:
    failure = "unknown command 'cuont': handle it in `on_command`"
    with pytest.warns(UserWarning, match=failure):
        run = LAB.but(asks=[pg.ask(2, "cuont", at=41)]).simulate()
    assert [call.result for call in run.history] == [failure]
    sim = LAB.start()
    sim.run_for(20)
    with pytest.warns(UserWarning, match=failure):
        sim.ask(2, "cuont")


@pytest.mark.parametrize(
    "command", [("get", "colour"), ("lookup",), ("put", "colour", (1, b"blue")), ("put", 5, b"xy")]
)
def test_a_built_in_command_in_another_form_warns_and_fails(command: Any) -> None:
    with pytest.warns(UserWarning, match="give its key as an int") as caught:
        run = LAB.but(asks=[pg.ask(2, command, at=41)]).simulate()
    assert [call.result for call in run.history] == [str(caught[0].message)]


def test_a_subclass_can_put_a_value_that_has_no_length() -> None:
    asks = [pg.ask(2, ("put", 5, (1, 7)), at=41), pg.ask(3, ("get", 5), at=45)]
    assert [call.result for call in LAB.but(asks=asks).simulate().history] == [4, (1, 7)]


def test_asks_leave_the_workloads_as_they_are() -> None:
    assert LAB.simulate().summary["lookups"] == LAB.but(asks=[]).simulate().summary["lookups"]


def test_a_class_of_some_peers_takes_them_too() -> None:
    run = LAB.but(protocol=pg.Swarm, classes={3: Counting}).simulate()
    assert [call.result for call in run.history] == [0, "late"]


def test_an_ask_that_cannot_arrive_is_reported() -> None:
    early = LAB.but(asks=[pg.ask(4, "count", at=0)])
    for run in (early.simulate, early.start().finish):
        with pytest.warns(UserWarning, match="'count' has reached no handler"):
            run()
    with pytest.raises(pg.PeerglassError, match=r"`asks\[0\]`"):
        LAB.but(asks=[pg.ask(5, "count")]).simulate()
    with pytest.raises(pg.PeerglassError, match="unless it overrides `on_command`"):
        LAB.but(protocol=pg.Swarm).simulate()
    with pytest.raises(pg.PeerglassError, match="has no kind `ask`"):
        LAB.but({"workload.0.kind": "ask"}).simulate()
    with pytest.raises(pg.PeerglassError, match="need a user-defined Protocol"):
        LAB.but(protocol="files").simulate()
