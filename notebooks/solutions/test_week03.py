"""Solutions for week 3: broadcast and snapshots."""

from types import ModuleType

import peerglass as pg
import pytest
from peerglass import course
from peerglass.course.broadcast import Causal, Data, Fifo, Reliable, Total
from peerglass.course.snapshots import Branch


def test_predictions_of_broadcast(week: ModuleType) -> None:
    chat = week.chat.run
    assert chat.states[3].delivered == ["Q", "A", "OK"]
    assert [row["peer"] for row in chat.rows("kind == step") if row["name"] == "hold back"] == [3]
    question, answer, _ = chat.rows("kind == event && type == deliver && peer == 3")
    assert question["t_ns"] == answer["t_ns"]
    assert [order[0] for order in week.seen.values()] == ["A", "A", "Q", "Q"]
    assert week.broadcast.run("reliable", protocol=week.RelayToNext).verdict == "held"
    assert "agreement" in week.cheap.violation


def test_predictions_of_snapshots(week: ModuleType) -> None:
    assert (week.in_branches, week.in_channels) == (220, 80)
    assert week.both.verdict == "held"


def test_the_attempts_at_broadcast(week: ModuleType) -> None:
    assert week.best_effort == [["A"], ["A"], [], []] and week.relayed == [["A"]] * 4
    assert week.overtaken[3] == ["delete", "post"] and week.in_order == [["post", "delete"]] * 4
    assert week.answer_first[3] == ["A", "Q"] and week.counted[3] == ["Q", "A"]
    assert week.miscounted[3] == ["X", "A", "Q"]
    assert week.talk(Causal, week.remark, week.slow)[3] == ["X", "Q", "A"]
    assert week.diverged[1:3] == [["add 10", "double"], ["double", "add 10"]]
    # The updates are still concurrent, but no longer reach the sequencer together.
    add, double = week.updates
    assert week.talk(Total, [add, double._replace(at=0.11)]) == [["add 10", "double"]] * 4


def test_the_attempts_at_a_snapshot(week: ModuleType) -> None:
    assert week.simultaneous == week.from_payee == (90, 100, 0)
    assert week.skewed == (100, 110, 0) and week.from_payer == (100, 100, 0)
    assert [sum(it) for it in week.endless] == [210, 200]
    assert [sum(week.audit(Branch, {peer: 0.28})) for peer in (0, 1)] == [200, 200]


def assert_total_order_costs_most(
    reliable: float, fifo: float, causal: float, total: float
) -> None:
    assert reliable < fifo <= causal < 1.3 * reliable
    assert total > 2 * reliable


def test_the_charts(week: ModuleType) -> None:
    assert_total_order_costs_most(*week.cost.values())
    assert [*week.in_flight.values()] == [6, 12, 24]


@pytest.mark.long
@pytest.mark.parametrize("seed", range(2, 7))
def test_the_cost_of_order_with_other_seeds(week: ModuleType, seed: int) -> None:
    times = [week.delivery_ms(it, seed) for it in (Reliable, Fifo, Causal, Total)]
    assert_total_order_costs_most(*times)


def test_practice_c_waits_for_two_concurrent_messages(week: ModuleType) -> None:
    asks = [pg.ask(0, "A", 0.1), pg.ask(1, "B", 0.3), pg.ask(0, "D", 0.32), pg.ask(2, "C", 0.5)]
    delivered = week.talk(Causal, asks, pg.delay(1, receivers=3, at=0.25, until=0.45))
    assert delivered[3] == [*"ABDC"] and delivered[0] == [*"ADBC"]


def test_practice_total_order_is_not_fifo(week: ModuleType) -> None:
    asks = [pg.ask(1, "post", 0.1), pg.ask(1, "delete", 0.3)]
    assert week.talk(Total, asks, pg.delay(0.5, senders=1, until=0.2)) == [["delete", "post"]] * 4


def test_practice_agreement_is_not_uniform(week: ModuleType) -> None:
    faults = pg.loss(1, senders=0), pg.crash(0, at=0.12)
    assert week.talk(Reliable, week.single, *faults) == [["A"], [], [], []]


def test_practice_an_unrelated_remark_waits_too(week: ModuleType) -> None:
    asks = [*week.dialogue, pg.ask(2, "X", 0.28)]
    assert [week.talk(it, asks, week.slow)[3][0] for it in (Fifo, Causal)] == ["X", "Q"]


def test_practice_a_branch_records_between_two_markers() -> None:
    payments = (2, 5, 0.1), (0, 7, 0.21), (2, 9, 0.22), (2, 4, 0.3)
    asks = [pg.ask(payer, (pg.Peer(1), amount), at) for payer, amount, at in payments]
    run = pg.Scenario(Branch, peers=3, asks=[*asks, pg.ask(0, "snapshot", 0.2)]).simulate()
    assert (run.states[1].recorded, run.states[1].channels) == (105, {0: 0, 2: 9})


@pytest.mark.parametrize("crashes", [1, 2])
@pytest.mark.parametrize("k", [1, 2, 3])
def test_exercise_1_f_crashes_need_one_more_relay(k: int, crashes: int) -> None:
    """k = f + 1, as long as at least two peers are correct.

    With k <= f, the origin may reach a single peer whose k successors, the origin among them, all
    crash. With f + 1, each correct peer reaches the next correct one, so the message goes round.
    """

    class Mine(Reliable):
        def on_message(self, sender: pg.Peer, message: Data, cx: pg.Context) -> None:
            if message not in self.seen:
                for distance in range(1, k + 1):
                    cx.send((int(cx.me) + distance) % len(cx.peers), message)
                self.receive(message, cx)

    report = course.load("broadcast").check("reliable", protocol=Mine, peers=4, max_faults=crashes)
    if k > crashes:
        assert report.verdict == "held"
    else:
        assert "agreement" in report.violation


def test_exercise_2_a_crash_of_the_sequencer_costs_validity() -> None:
    """The crash of the sequencer, p0. A correct peer submits a text that is never delivered.

    That violates validity, a liveness property. What is delivered still has one order. Replacing
    the sequencer safely needs consensus, the subject of week 10.
    """
    report = course.load("broadcast").check("total", max_faults=1)
    assert "validity" in report.violation and "p0 crashes" in report.violation
    assert "p1 broadcasts B, but p1 never delivers it" in report.violation


def test_exercise_3_the_recorded_state_never_occurred() -> None:
    """No. The snapshot is (95, 65, 60). p0 has 95 only until 0.3 s, and p1 first has 65 at 0.37 s.

    But reordering concurrent events gives a run that passes through the snapshot, and no branch
    can tell the two runs apart. So the total is right. A stable property (one that stays true,
    such as deadlock) that holds in the snapshot also holds in the real run once it is complete.
    """
    balances = set()

    def observe(world: pg.World) -> None:
        balances.add(tuple(peer.state.balance for peer in world.peers if peer.up))

    run = course.load("snapshots").scenario(invariants=[observe]).simulate()
    recorded = tuple(branch.recorded for branch in run.states.values())
    assert recorded == (95, 65, 60) and recorded not in balances
    assert (95, 90, 85) in balances  # when p0 records
