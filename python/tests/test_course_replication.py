"""The figures and promises of modules 17 to 22 and 24, against independent computations."""

from __future__ import annotations

import itertools
import random
import statistics
from collections import Counter
from typing import Any

import peerglass as pg
import pytest
from demos import run_of, sent
from generated import seeds
from peerglass import course, history
from peerglass.course.crdts import PNCounter, Replica
from peerglass.course.lessons import m22_anti_entropy, m24_isolation
from peerglass.course.quorums import Voting


def has_order(calls: list[pg.Call], real_time: bool) -> bool:
    """Tries every order of the operations on a dict."""
    for order in itertools.permutations(calls):
        data: dict[str, int] = {}
        for call in order:
            if call.call[0] == "put":
                data[call.call[1]] = call.call[2]
            elif data.get(call.call[1]) != call.result:
                break
        else:
            pairs = itertools.combinations(order, 2)
            if not any(b.end < a.start and (real_time or a.peer == b.peer) for a, b in pairs):
                return True
    return False


@pytest.mark.parametrize(
    ("demo", "verdicts", "reads"),
    [
        ("linearizable", (True, True), [1, 1, 1]),
        ("sequential", (False, True), [None, 1, 1]),
        ("read-your-writes", (False, False), [None, None, None]),
    ],
)
def test_each_store_is_as_consistent_as_it_promises_and_no_more(
    demo: str, verdicts: tuple[bool, bool], reads: list[int | None]
) -> None:
    calls = run_of("consistency", demo).history
    assert (has_order(calls, real_time=True), has_order(calls, real_time=False)) == verdicts
    assert [call.result for call in calls if call.call[0] == "get"] == reads


def test_three_in_ten_read_quorums_of_two_miss_a_write_to_two_of_five() -> None:
    class Chosen(Voting):
        """The writer's quorum is p0 and p1, and each read takes the next pair."""

        def recipients(self, quorum: int, cx: pg.Context) -> list[pg.Peer]:
            return list(itertools.combinations(cx.peers, quorum))[max(cx.ask - 2, 0)]

    asks = [pg.ask(0, ("write", 1)), *(pg.ask(4, "read", 2 + turn) for turn in range(10))]
    run = run_of(
        "quorums", "voting", protocol=Chosen, asks=asks, parameters={"r": 2, "w": 2}, laws=[]
    )
    assert Counter(call.result for call in run.history[1:]) == {1: 7, None: 3}


@pytest.mark.parametrize(("crashed", "returns"), [((3, 4), True), ((2, 3, 4), False)])
def test_the_register_needs_a_majority(crashed: tuple[int, ...], returns: bool) -> None:
    asks = [pg.ask(0, ("write", 1)), pg.ask(1, "read", 2)]
    calls = run_of("quorums", asks=asks, faults=[pg.crash(*crashed, at=0.5)]).history
    assert [call.result for call in calls] == ([1, 1] if returns else [None, None])


def test_both_readers_return_the_new_value_before_its_write_does() -> None:
    write, first, second = run_of("quorums").history
    assert first.result == second.result == "a" and second.end < write.end


def test_only_the_writer_writes() -> None:
    calls = run_of("quorums", asks=[pg.ask(1, ("write", 1)), pg.ask(2, "read", 2)]).history
    assert [call.result for call in calls] == [history.FAILED, None]


@pytest.mark.parametrize("backups", [1, 4])
def test_a_write_costs_two_messages_and_two_for_each_backup(backups: int) -> None:
    asks = [pg.ask(backups + 1, ("write", 1))]
    run = run_of("primary-backup", peers=backups + 2, asks=asks, faults=[])
    assert sent(run) == {"Write": 1, "Update": backups, "Ack": backups, "Written": 1}


def test_a_write_that_is_repeated_after_a_failover_is_applied_once() -> None:
    run = run_of("primary-backup")
    assert sent(run)["Write"] == 3
    assert [[value for _, value in run.states[peer].log] for peer in (1, 2)] == [["a", "b"]] * 2


def test_the_storage_rejects_the_write_of_a_holder_only_after_a_long_pause() -> None:
    for pause, tokens in ((0.1, [1, 2]), (2, [2])):
        run = run_of("primary-backup", "paused-holder", pause=pause)
        assert [write.token for write in run.states[1].writes] == tokens


@pytest.mark.parametrize("n", [1, 5])
def test_a_chain_takes_n_plus_one_messages_for_a_write_and_two_for_a_read(n: int) -> None:
    asks = [pg.ask(n, ("write", 1)), pg.ask(n, "read", 2)]
    write, read = run_of("chain", peers=n + 1, asks=asks, faults=[]).history
    hops = [(call.end - call.start) / 0.05 for call in (write, read)]
    assert hops == pytest.approx([n + 1, 2]) and read.result == 1


def test_a_chain_recovers_the_updates_that_a_middle_server_took_with_it() -> None:
    run = run_of("chain")
    assert [call.result for call in run.history if call.call == "read"] == ["a", "c"]
    assert [run.states[server].stable for server in (0, 2, 3)] == [3, 3, 3]


@pytest.mark.long
def test_a_chain_survives_the_crash_of_any_server() -> None:
    assert course.load("chain").check(seeds=4).verdict == "held"


def test_the_counter_converges_to_the_sum_despite_loss_and_duplicates() -> None:
    [seed] = seeds(range(1, 2))
    rng = random.Random(seed)
    amounts = [rng.randint(-9, 9) for _ in range(15)]
    asks = [pg.ask(rng.randrange(3), ("add", n), 0.1 + i / 50) for i, n in enumerate(amounts)]
    asks += [pg.ask(peer, "sync", 2) for peer in range(3)]
    run = run_of("crdts", asks=asks, faults=[pg.loss(0.5, until=1), pg.copies(0.5)])
    assert [replica.value() for replica in run.states.values()] == [sum(amounts)] * 3


def test_a_concurrent_add_wins_and_an_observed_one_is_removed() -> None:
    assert run_of("crdts", "shopping-cart").states[1].value() == ["milk", "tea"]
    assert run_of("crdts", "shopping-cart", faults=[]).states[1].value() == ["tea"]


def test_a_counter_warns_of_an_update_that_it_takes_for_an_addition() -> None:
    with pytest.warns(UserWarning, match='"remove" is treated as "add"'):
        report = course.load("crdts").run(asks=[pg.ask(0, ("remove", 4), 0.1)])
    assert "merged value" in str(course.load("crdts").run()) and "merged value" not in str(report)


def test_a_set_warns_of_an_update_that_it_takes_for_a_removal() -> None:
    with pytest.warns(UserWarning, match='"Add" is treated as "remove"'):
        course.load("crdts").run("shopping-cart", asks=[pg.ask(0, ("Add", "tea"), 0.1)])


def test_the_name_of_a_class_is_refused_in_place_of_the_class() -> None:
    with pytest.raises(pg.PeerglassError, match="is the text 'ORSet': pass a class"):
        course.load("crdts").check(protocol="ORSet")


def test_a_replica_without_a_value_is_told_which_method_it_lacks() -> None:
    class Mute(Replica):
        initial, update, merge = PNCounter.initial, PNCounter.update, PNCounter.merge

    with pytest.raises(NotImplementedError, match="Mute lacks the method `value`"):
        pg.Scenario(Mute, peers=2, asks=[pg.ask(0, "read")]).simulate()


def test_replicas_that_read_the_same_are_told_apart_by_their_payloads() -> None:
    class Listed(Replica):
        def initial(self, replicas: int) -> Any:
            return ()

        def value(self) -> list[str]:
            return sorted(self.payload)

        def update(self, operation: str, argument: str, me: int) -> Any:
            return (*self.payload, argument)

        def merge(self, x: Any, y: Any) -> Any:
            return tuple(dict.fromkeys(x + y))

    asks = [pg.ask(0, ("add", "a")), pg.ask(1, ("add", "b"))]
    report = course.load("crdts").check(protocol=Listed, asks=asks)
    assert report.title == "Listed"
    violation = report.violation or ""
    assert "payloads are ('a', 'b') and ('b', 'a')" in " ".join(violation.split())


def nodes_compared(height: int, leaves: tuple[int, ...]) -> int:
    """The root, and two children for each proper prefix of a differing leaf's bits."""
    return 1 + 2 * len({f"{leaf:0{height}b}"[:i] for leaf in leaves for i in range(height)})


def test_merkle_trees_compare_only_the_children_of_differing_nodes() -> None:
    scenario = course.load("anti-entropy").scenario()
    [seed] = seeds(range(1, 2))
    for leaves in [(), (700,), tuple(random.Random(seed).sample(range(1024), 10))]:
        measured = m22_anti_entropy.comparisons(scenario, 10, [list(leaves)])
        assert measured == nodes_compared(10, leaves)
    assert nodes_compared(10, (700,)) == 21


def test_ten_random_differences_in_1024_leaves_cost_136_comparisons() -> None:
    every = [nodes_compared(3, leaves) for leaves in itertools.product(range(8), repeat=3)]
    assert m22_anti_entropy.expected(3, 3) == pytest.approx(statistics.fmean(every))
    assert m22_anti_entropy.expected(10, 10) == pytest.approx(136.4, abs=0.05)


def test_write_skew_matches_neither_serial_order() -> None:
    first, second, audit = (call.result for call in run_of("isolation").history)
    # In a serial order, the later doctor would read the leave of the earlier one.
    assert first[0][2] == second[0][2] == []
    assert [items for _, _, items in audit] == [["leave"], ["leave"]]


@pytest.mark.parametrize("demo", ["write-skew", "serializable"])
def test_of_two_concurrent_updates_of_a_key_the_first_committer_wins(demo: str) -> None:
    run = run_of("isolation", demo, asks=m24_isolation.same_key()._asks)
    _, second, audit = (call.result for call in run.history)
    assert second is False and audit[0][2] == [1]
