"""The figures of modules 23 and 25 to 29, against computations that share no code with them."""

from __future__ import annotations

import itertools
from collections.abc import Sequence
from typing import Any

import peerglass as pg
import pytest
from demos import sent
from generated import seeds
from peerglass import course
from peerglass.course.lessons import m25_ben_or, m27_raft
from peerglass.history import FAILED
from sizes import long_unless


def run_of(name: str, demo: str | None = None, **changes: Any) -> pg.Run:
    """Simulates a demonstration, and checks its invariants only now and then."""
    return course.load(name).scenario(demo, every_event=False, **changes).simulate()


def roles(run: pg.Run, peers: Sequence[int]) -> list[str]:
    return [run.states[peer].role for peer in peers]


@pytest.mark.parametrize("m", [1, 5])
def test_a_commit_takes_4m_messages_in_two_phases_and_6m_in_three(m: int) -> None:
    two, three = (run_of("commit", demo, peers=m + 1) for demo in ("two-phase", "three-phase"))
    assert sent(two) == {"VoteRequest": m, "Vote": m, "Decision": m, "Ack": m}
    assert sent(three) == {"VoteRequest": m, "Vote": m, "Move": m, "Decision": m, "Ack": 2 * m}
    assert set(roles(two, range(m + 1)) + roles(three, range(m + 1))) == {"committed"}


def test_a_crash_can_block_two_phases_but_not_three() -> None:
    commit, crashes = course.load("commit"), {"model": {"permanent_crashes": True}}
    report = commit.check("two-phase", kinds=["crash"], **crashes)
    assert "p1 and p2 are blocked" in report.violation
    assert commit.check("three-phase").verdict == "held"
    assert roles(run_of("commit", "backup"), [1, 2, 3]) == ["committed"] * 3


@pytest.mark.parametrize("acceptors", [1, 4, 7])
def test_paxos_takes_four_messages_per_acceptor_and_two_round_trips(acceptors: int) -> None:
    run = run_of("paxos", peers=acceptors + 2)
    assert sent(run) == dict.fromkeys(["Prepare", "Promise", "Accept", "Accepted"], 2 * acceptors)
    assert [call.result for call in run.history] == ["A", "A"]
    assert [call.end - call.start for call in run.history] == pytest.approx([4 * 0.05] * 2)


@pytest.mark.parametrize(("n", "total"), [(4, 29), (7, 92), (10, 191)])
def test_pbft_takes_the_published_number_of_messages(n: int, total: int) -> None:
    counts = sent(run_of("pbft", peers=n + 1, asks=[pg.ask(n, "A")]))
    phases = {"PrePrepare": n - 1, "Prepare": (n - 1) ** 2, "Commit": n * (n - 1)}
    assert counts == {"Request": 1, **phases, "Reply": n}
    assert counts.total() == total


@pytest.mark.parametrize("misled", [(), (1,), (2,), (1, 3), (1, 2, 3)])
def test_what_two_backups_were_told_keeps_its_number_in_the_next_view(
    misled: tuple[int, ...],
) -> None:
    run = run_of("pbft", "equivocation", parameters={"misled": misled})
    order = ["A", "B"] if len(misled) >= 2 else ["B", "A"]
    assert [(run.states[i].v, run.states[i].executed) for i in (1, 2, 3)] == [(1, order)] * 3
    assert [call.result for call in run.history] == [order.index(m) + 1 for m in "AB"]


def test_a_new_view_fills_a_gap_with_a_no_op() -> None:
    def lose_number_one(packet: Any) -> Any:
        is_lost = packet.type == "PrePrepare" and (packet.message.v, packet.message.n) == (0, 1)
        return packet.drop() if is_lost else None

    run = course.load("pbft").scenario(every_event=False).simulate(intercept=lose_number_one)
    assert [run.states[i].executed for i in range(4)] == [["null", "B", "A"]] * 4


@pytest.mark.parametrize(("n", "value"), [(3, 0), (4, 1), (7, 0)])
def test_equal_inputs_are_decided_in_round_one_despite_t_crashes(n: int, value: int) -> None:
    run = run_of("ben-or", "crashes", peers=n, asks=[pg.ask(i, value, 0.1) for i in range(n)])
    correct = [run.states[i] for i in range((n - 1) // 2, n)]
    assert {(it.role, it.r, it.x) for it in correct} == {("decided", 1, value)}


def test_with_a_fixed_coin_every_round_of_the_schedule_begins_alike() -> None:
    reports: dict[int, dict[int, int]] = {}

    def watch(packet: Any) -> Any:
        if packet.type == "Report":
            reports.setdefault(packet.message.r, {})[int(packet.sender)] = packet.message.value
        return m25_ben_or.delay(packet)

    changes = {"protocol": m25_ben_or.FixedCoin, "laws": [], "at_rest": [], "duration": "1 s"}
    run = course.load("ben-or").scenario("adversary", **changes).simulate(intercept=watch)
    assert len(reports) > 5 and all(it == {0: 0, 1: 1, 2: 1} for it in reports.values())
    assert run.count("kind == dropped") == 0


def test_with_a_fair_coin_the_schedule_ends_one_round_after_the_first_1() -> None:
    for seed in seeds(range(1, 6)):
        run = m25_ben_or.scheduled(course.load("ben-or").scenario("adversary", seed=seed))
        flips = run.rows("kind == step && type == flip")
        *zeros, last = (row["fields"]["why"][-1] for row in flips)
        assert set(zeros) <= {"0"} and last == "1"
        assert {run.states[i].r for i in range(3)} == {len(zeros) + 2}


@pytest.mark.parametrize(("n", "m", "total"), [(4, 1, 9), (7, 2, 156)])
def test_oral_messages_decide_as_the_recursion_of_the_paper(n: int, m: int, total: int) -> None:
    said: dict[tuple[tuple[int, ...], int], int] = {}

    def watch(packet: Any) -> None:
        said[packet.message.path, int(packet.receiver)] = packet.message.value

    def om(m: int, path: tuple[int, ...], lieutenants: set[int]) -> dict[int, int]:
        direct = {i: said[path, i] for i in lieutenants}
        if m == 0:
            return direct
        relayed = {j: om(m - 1, (*path, j), lieutenants - {j}) for j in lieutenants}
        votes = {i: [direct[i], *(relayed[j][i] for j in lieutenants - {i})] for i in lieutenants}
        return {i: int(sum(votes[i]) > len(votes[i]) / 2) for i in lieutenants}

    # With so many traitors the lieutenants disagree, which tests more than one common result.
    changes = {"peers": n, "m": m, "traitors": range(n - 1), "laws": [], "at_rest": []}
    for seed in seeds(range(1, 4)):
        run = course.load("generals").scenario(**changes).simulate(seed, intercept=watch)
        assert sent(run) == {"Order": total}
        expected = om(m, (0,), set(range(1, n)))
        assert roles(run, range(1, n)) == [["retreat", "attack"][expected[i]] for i in range(1, n)]


@pytest.mark.parametrize("traitor", long_unless(lambda traitor: traitor == 1, range(4)))
def test_four_generals_withstand_every_lie_and_the_silence_of_one(traitor: int) -> None:
    assert course.load("generals").check(traitors=[traitor]).verdict == "held"
    run = run_of("generals", traitors=[], faults=[pg.crash(traitor, at=0.05)], at_rest=[])
    plans = roles(run, [i for i in range(4) if i != traitor])
    assert plans == ["attack" if traitor else "retreat"] * 3


@pytest.mark.parametrize(("n", "m"), [(4, 1), (7, 2)])
def test_the_phase_king_takes_one_phase_more_than_there_are_traitors(n: int, m: int) -> None:
    run = run_of("generals", "phase-king", peers=n, m=m, traitors=range(m))
    assert sent(run) == {"Value": (m + 1) * (2 * n * n + n)}
    assert [call.end - call.start for call in run.history] == pytest.approx([0.3 * (m + 1)] * n)


def test_the_store_answers_as_the_one_log_that_survives_the_partition() -> None:
    run = run_of("raft")
    answered = [(call.call, call.result) for call in run.history if call.end is not None]
    assert answered[1:] == [(("put", "x", 1), 1), (("put", "x", 3), 3), (("get", "x"), 3)]
    for a, b in itertools.pairwise(run.states[i] for i in range(5)):
        assert (a.log, a.data, a.commit_index) == (b.log, {"x": 3}, 3)


def test_the_written_run_passes_through_the_logs_of_figure_8() -> None:
    simulation = m27_raft.figure_8().start()
    published = {
        1.05: [[1, 2], [1, 2], [1], [1], [1]],
        1.55: [[1, 2], [1, 2], [1], [1], [1, 3]],
        2.45: [[1, 2], [1, 2], [1, 2], [1], [1, 3]],
        3.35: [[1, 2], [1, 3], [1, 3], [1, 3], [1, 3]],
    }
    for time, logs in published.items():
        simulation.run_until(time)
        assert [[term for term, _ in peer.state.log[1:]] for peer in simulation.peers] == logs
    assert simulation.finish().history[-1].result == 3


@pytest.mark.parametrize(("keep_state", "read"), [(True, FAILED), (False, None)])
def test_raft_loses_a_committed_entry_with_one_disk(keep_state: bool, read: object) -> None:
    asks = [pg.ask(0, "campaign", 0.1), pg.ask(0, ("put", "x", 1), 0.4)]
    asks += [pg.ask(2, "campaign", 0.9), pg.ask(2, ("get", "x"), 1.2)]
    faults = [
        pg.partition([2], at=0.35, until=0.8),
        pg.crash(1, at=0.6, back=0.7, keep_state=keep_state),
    ]
    run = run_of("raft", peers=3, asks=asks, faults=faults, parameters={"timeout": 0}, laws=[])
    _, put, _, get = run.history
    assert get.end is not None
    assert (put.result, get.result) == (1, read)


def test_the_store_refuses_an_unknown_command_before_it_enters_the_log() -> None:
    with pytest.raises(ValueError, match=r"cannot do 'hello'.*put.*get.*campaign"):
        run_of("raft", asks=[pg.ask(0, "hello")], laws=[])


@pytest.mark.parametrize(("at", "committed"), [(2.3, 3), (2.45, 0)])
def test_one_more_put_in_figure_8_defeats_p4(at: float, committed: int) -> None:
    paused = course.load("raft").scenario("figure-8").start()
    paused.ask(0, ("put", "x", 4), at=at)
    p0, *_, p4 = paused.finish().states.values()
    assert (p0.commit_index, p4.role) == (committed, "candidate")


def test_a_report_counts_one_peer_and_points_to_its_run() -> None:
    report: Any = course.load("raft").run(peers=1, faults=[], asks=[])
    assert "(1 peer, seed 1)" in report.covered
    with pytest.raises(AttributeError, match=r"are in `\.run`"):
        _ = report.states
