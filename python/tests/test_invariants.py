"""What invariants see and mean, which must be the same in simulations and the model checker."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import numpy as np
import peerglass as pg
import pytest

PERMANENT = {"permanent_crashes": True}


class Sends(pg.Protocol):
    survives = ("kept",)

    def start(self, cx: pg.Context) -> None:
        self.got, self.kept = False, 1

    def on_command(self, command: Any, cx: pg.Context) -> None:
        cx.send(1, command)

    def on_message(self, sender: pg.Peer, message: Any, cx: pg.Context) -> None:
        self.got = True


def arrived(world: pg.World) -> None:
    assert not world.peers[1].up or world.peers[1].state.got, "p1 lacks it"


OLD = pg.Scenario(Sends, peers=2, duration="5 s", asks=pg.ask(0, "x"), at_rest=arrived)
LAB = OLD.but(simulate_at_rest=True)


@pytest.mark.filterwarnings("error::UserWarning")
def test_a_simulation_evaluates_at_rest_invariants_only_on_request() -> None:
    lost = [pg.loss(1.0)]
    assert OLD.simulate(faults=lost).rested is None and OLD.start(faults=lost).finish()
    assert OLD.but(duration="1.001 s").simulate().rested is None
    assert OLD.check(1, kinds=["lost"]).broken
    with pytest.raises(
        pg.InvariantViolated, match=r"^the invariant `arrived` is violated: .* at rest"
    ):
        LAB.simulate(faults=lost)


def test_a_message_that_a_byzantine_peer_holds_back_is_in_flight() -> None:
    holds = {"kind": "byzantine", "behaviour": "delay", "extra": "10 s", "who": {"peers": [0]}}
    with pytest.warns(UserWarning, match="still in flight"):
        assert LAB.simulate(faults=[holds]).rested is False
    assert LAB.but(duration="12 s").simulate(faults=[holds]).rested
    with pytest.raises(pg.InvariantViolated, match="p1 lacks it"):
        LAB.but(model=PERMANENT).simulate(faults=[holds, pg.crash(0, at=2)])


def test_a_peer_that_is_down_prevents_rest_unless_crashes_are_permanent() -> None:
    with pytest.warns(UserWarning, match="p1 is down: restart it"):
        assert LAB.simulate(faults=[pg.crash(1, at=2)]).rested is False
    assert LAB.but(model=PERMANENT).simulate(faults=[pg.crash(1, at=2)]).rested


def test_at_rest_a_crashed_peer_has_only_what_survives() -> None:
    seen: list[dict[str, Any]] = []

    def looks(world: pg.World) -> None:
        seen.extend(vars(peer.state) for peer in world.peers if not peer.up)

    lab = LAB.but(model=PERMANENT, at_rest=looks)
    lab.simulate(faults=[pg.crash(1, at=2)])
    assert seen == [{"kept": 1}]
    assert not lab.check(1, kinds=["crash"])
    assert len(seen) > 1 and all(state == {"kept": 1} for state in seen)


def test_a_run_is_exempt_if_a_peer_crashed_for_good_before_its_ask() -> None:
    def nonsense(world: pg.World) -> None:
        assert world.peers[0].up or world.peers[0].events, "p0 was never asked"

    class Tells(Sends):
        def on_command(self, command: Any, cx: pg.Context) -> None:
            cx.emit("asked")

    lab = LAB.but(protocol=Tells, model=PERMANENT, at_rest=nonsense)
    assert not lab.check(1, kinds=["crash"])
    with pytest.warns(UserWarning, match="never reached a running peer"):
        lab.simulate(faults=[pg.crash(0, at=0.5)])
    assert LAB.but(model=PERMANENT).check(1, kinds=["crash"]).broken, "a later crash counts"


@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize(
    ("tick", "rests"),
    [
        (lambda self, cx: None, True),
        (lambda self, cx: setattr(self, "kept", self.kept % 2 + 1), False),
        (lambda self, cx: cx.send(cx.me, "tick"), False),
        (lambda self, cx: cx.choose([0, 1]) and setattr(self, "kept", 3 - self.kept), False),
    ],
)
def test_both_agree_on_whether_a_periodic_timer_has_an_effect(tick: Any, rests: bool) -> None:
    class Ticks(Sends):
        def start(self, cx: pg.Context) -> None:
            super().start(cx)
            cx.wake_in(0.7, "tick")

        def on_timer(self, timer: Any, cx: pg.Context) -> None:
            tick(self, cx)
            cx.wake_in(0.7, timer)

    lab = LAB.but(protocol=Ticks, at_rest=lambda _: True)
    assert lab.simulate().rested == lab.check(0).rested == rests


def test_an_ask_cannot_end_before_it_has_reached_a_peer() -> None:
    class Early(pg.Protocol):
        def on_command(self, command: int, cx: pg.Context) -> None:
            cx.done(command)

    lab = pg.Scenario(Early, peers=2, asks=[pg.ask(0, 2, at=1), pg.ask(1, 2, at=5)])
    for run in (lab.simulate, lab.check):
        with pytest.raises(pg.PeerglassError, match="ask 2 cannot end before"):
            run()
    honest = lab.but(asks=[pg.ask(0, 1, at=1), pg.ask(0, 1, at=5)])
    assert honest.simulate().history[0].end == 1 and not honest.check(0)


def test_a_result_of_an_invariant_is_a_verdict_or_is_warned_of() -> None:
    lab = OLD.but(laws=lambda _: np.sum([1, 1]) <= 1)
    assert "it returned False" in str(lab.check(0).broken)
    with pytest.raises(pg.InvariantViolated, match="it returned False"):
        lab.simulate()
    assert "two leaders" in str(lab.but(laws=lambda _: (False, "two leaders")).check(0).broken)
    assert not lab.but(laws=lambda _: (True, "two leaders")).check(0)
    with pytest.warns(UserWarning, match="returned a `list`, which counts as holding"):
        lab.but(laws=lambda _: []).check(0)


def test_a_peer_in_an_invariant_compares_as_its_number() -> None:
    def compares(world: pg.World) -> None:
        first, second = world.peers
        assert pg.Peer(1) in world.peers and second in {pg.Peer(1)}
        assert first == 0 and first != second

    assert not OLD.but(laws=compares).check(0)


def test_a_search_without_invariants_says_so() -> None:
    assert "no invariants were given" in str(OLD.but(at_rest=[]).check(0))
    assert "no invariants were given" not in str(OLD.check(0))


def test_the_hint_about_crashed_peers_is_only_for_invariants() -> None:
    class Forgets(Sends):
        def restart(self, cx: pg.Context) -> None:
            raise AttributeError("mine")

    def careless(world: pg.World) -> None:
        assert world.peers[1].state is None or world.peers[1].state.got in (True, False)

    for lab, is_hinted in ((OLD.but(protocol=Forgets), False), (OLD.but(laws=careless), True)):
        with pytest.raises(AttributeError) as raised:
            lab.but(at_rest=[]).check(1, kinds=["crash"])
        assert ("peer.up" in str(raised.value.__notes__)) == is_hinted


def test_built_in_invariants_are_checked_on_request() -> None:
    lab = pg.Scenario.from_file(Path(__file__).parents[2] / "labs/byzantine-leader.toml")
    lab.simulate(capture="off")
    checked = lab.but(builtin_laws=True)
    with pytest.raises(pg.InvariantViolated, match=r"log-matching|state-machine-safety"):
        checked.simulate(capture="off")
    with pytest.raises(pg.InvariantViolated, match=r"log-matching|state-machine-safety"):
        checked.start().finish()
    with pytest.raises(pg.PeerglassError, match="builtin_laws=False"):
        pg.Experiment(checked, measures={})


class Beats(Sends):
    def start(self, cx: pg.Context) -> None:
        super().start(cx)
        cx.wake_in(1)

    def on_timer(self, timer: Any, cx: pg.Context) -> None:
        self.kept += 1
        cx.wake_in(1)


BEATS = OLD.but(protocol=Beats, duration="20 s", progress_within="10 s")


@pytest.mark.filterwarnings("error::UserWarning")
def test_one_property_of_progress_serves_simulation_and_hunt_under_heartbeats() -> None:
    assert BEATS.simulate().rested
    assert not BEATS.hunt(runs=20, max_faults=0)
    with pytest.raises(
        pg.InvariantViolated, match=r"(?s)`arrived` is violated: .*`progress_within`"
    ):
        BEATS.simulate(faults=[pg.loss(1.0)])
    assert "p1 lacks it" in BEATS.hunt(runs=200, kinds=["lost"]).broken


@pytest.mark.parametrize(
    "changes",
    [
        {"progress_within": "19.5 s"},
        {"asks": pg.ask(0, "x", at=11)},
        {"faults": [pg.loss(1.0), pg.crash(0, at=10.5, back=11.5)]},
    ],
)
def test_a_violation_that_is_shorter_than_allowed_is_undecided(changes: Any) -> None:
    with pytest.warns(UserWarning, match="`arrived` has been violated for less than"):
        BEATS.but(faults=[pg.loss(1.0)]).but(changes).simulate()


def test_two_short_violations_of_a_long_run_are_not_one_long_one() -> None:
    def is_well(world: pg.World) -> None:
        assert not (564 < world.now < 571 or world.now > 594)

    with pytest.warns(UserWarning, match="`is_well` has been violated for less than"):
        assert BEATS.but(duration=600, at_rest=[is_well]).simulate().rested is False


def test_the_time_for_progress_must_be_positive() -> None:
    with pytest.raises(pg.PeerglassError, match="`progress_within` is 0: pass a time above 0"):
        BEATS.but(progress_within=0).simulate()
