"""The pictures of modules 17 to 29, against facts of their runs that the drawings do not use."""

from __future__ import annotations

import random
from functools import cache
from itertools import groupby, permutations, product
from typing import Any

import peerglass as pg
import pytest
from frames import drawn
from generated import seeds
from peerglass import course, history
from peerglass.course.consistency import Linearizable
from peerglass.course.lessons import m17_consistency, m18_quorums, m24_isolation
from peerglass.course.lessons._replication import latency
from peerglass.course.lessons._story import rows
from sizes import long_after

MODULES = [course.load(number) for number in range(17, 30)]
DEMOS = [(it.name, demo.name) for it in MODULES for demo in it.demos if demo.name != "built-in"]


def shown(name: str, demo: str | None = None, **changes: Any) -> tuple[pg.Run, pg.Replay]:
    module = course.load(name)
    chosen = module._demo(demo)
    run = chosen.play(module.scenario(demo, laws=[], at_rest=[], **changes))
    return run, chosen.view(run)


default = cache(shown)


def labels(replay: pg.Replay, peer: int) -> list[str]:
    return [row["value"]["text"] for row in rows(replay, "drawings", kind="label", peer=peer)]


@pytest.mark.parametrize(("name", "demo"), long_after(8, DEMOS))
def test_a_demonstration_has_captions_and_narrates_its_decisions(name: str, demo: str) -> None:
    _, replay = default(name, demo)
    captions = [row["text"] for row in rows(replay, "captions")]
    assert 3 <= len(captions) <= 6 and max(map(len, captions)) <= 140, captions
    assert replay._document["opening"] is not None and not replay.warnings
    decisions = rows(replay, "notes", kind="decision")
    assert decisions and all(it["text"].startswith(f"p{it['peer']} ") for it in decisions)


@pytest.mark.parametrize("module", long_after(2, MODULES), ids=lambda it: it.name)
def test_a_view_survives_faults_a_bug_and_an_unrelated_class(module: course.Module) -> None:
    class Silent(pg.Protocol):
        height = acceptors = m = 0

        def on_command(self, command: object, cx: pg.Context) -> None: ...

        def on_message(self, sender: pg.Peer, message: object, cx: pg.Context) -> None: ...

    faults = [pg.loss(0.3), pg.copies(0.3), pg.crash(1, at=0.3)]
    for changes in ({"faults": faults}, module.bugs[0].change, {"protocol": Silent}, {"asks": []}):
        _, replay = shown(module.name, duration="5 s", **changes)
        assert replay.still().svg


@pytest.mark.parametrize(
    ("name", "demo"),
    [("commit", "two-phase"), ("generals", "oral-messages"), ("generals", "phase-king")],
)
def test_the_attributes_of_a_subclass_are_shown(name: str, demo: str) -> None:
    base: Any = course.load(name).scenario(demo).protocol

    class Variant(base):
        def start(self, cx: pg.Context) -> None:
            super().start(cx)
            self.extra = "mine"

    assert rows(shown(name, demo, protocol=Variant)[1], "states", field="extra", value="mine")


def assert_linearization(run: pg.Run, replay: pg.Replay) -> None:
    """Executes the requests on a dict in the order of their marks; simultaneous ones in any."""
    marks = rows(replay, "drawings", kind="linearization_point")
    time = {int(row["name"].split()[1]): row["start"] for row in marks}
    assert len(marks) == len(run.history)
    assert all(call.start <= time[call.ask] <= call.end for call in run.history)

    def is_legal(calls: list[pg.Call]) -> bool:
        data: dict[str, object] = {}
        for call in calls:
            match call.call:
                case ("put", key, value) | (("write" as key), value):
                    data[key] = value
                case read if data.get("write" if read == "read" else read[1]) != call.result:
                    return False
        return True

    calls = sorted(run.history, key=lambda call: time[call.ask])
    ties = [permutations(list(tie)) for _, tie in groupby(calls, lambda call: time[call.ask])]
    assert any(is_legal([call for tie in order for call in tie]) for order in product(*ties))


@pytest.mark.parametrize(
    ("name", "demo"),
    [("consistency", "linearizable"), ("quorums", "slow-write"), ("quorums", "voting")],
)
def test_the_marks_of_a_demonstration_are_a_linearization(name: str, demo: str) -> None:
    assert_linearization(*default(name, demo))


@pytest.mark.parametrize("seed", long_after(2, seeds(range(1, 6))))
def test_the_marks_of_random_overlapping_requests_are_a_linearization(seed: int) -> None:
    run = m17_consistency.overwrites(Linearizable).scenario(seed=seed).simulate(seed)
    assert_linearization(run, m17_consistency.view(run))
    rng = random.Random(seed)
    asks = [pg.ask(0, ("write", turn), 0.1 + 0.9 * turn) for turn in range(4)]
    asks += [pg.ask(rng.randrange(4), "read", rng.randrange(1, 40) / 10) for _ in range(8)]
    asks += [pg.ask(1, "read", 7), pg.ask(0, ("write", 4), 9), pg.ask(3, "read", 10)]
    faults = [pg.crash(0, 1, 2, 3, at=6, back=6.5), pg.copies(0.3)]
    register = m18_quorums.small(4).but(asks=asks, faults=faults, network=latency("1 ms", "400 ms"))
    run = register.simulate(seed)
    assert_linearization(run, m18_quorums.view(run))


def test_across_a_partition_one_read_waits_and_the_other_is_stale() -> None:
    run, replay = default("consistency", "cap")
    names = {it["name"] for it in drawn(replay.still(), "group")}
    assert names == {"p0: put(x, B) returns", "p1: get(x) waits", "p2: get(x) returns A"}
    assert history.check(run, "kv", "linearizable").violated
    connected, _ = shown("consistency", "cap", faults=[])
    assert [call.result for call in connected.history[2:]] == ["B", "A"]


def test_a_history_that_is_not_linearizable_has_no_marks() -> None:
    for model, (run, replay) in [
        ("kv", default("consistency", "sequential")),
        ("kv", default("consistency", "read-your-writes")),
        ("register", shown("quorums", "voting", parameters={"r": 1, "w": 1})),
    ]:
        assert history.check(run, model, "linearizable").violated
        assert not rows(replay, "drawings", kind="linearization_point")


def test_two_different_majorities_meet_in_peers_that_have_the_value() -> None:
    frame = default("quorums", "slow-write")[1].still()
    first, second = (set(row["value"]["peers"]) for row in drawn(frame, "group"))
    assert len(first) == len(second) == 3 and first != second
    assert {frame.state(peer)["value"] for peer in first & second} == {"a"}


@pytest.mark.parametrize(
    ("name", "demo", "arrows"),
    [
        ("primary-backup", "failover", {(1, 2)}),
        ("chain", "middle-crash", {(4, 0), (0, 2), (2, 3), (4, 3)}),
    ],
)
def test_the_arrows_avoid_the_crashed_server(name: str, demo: str, arrows: object) -> None:
    run, replay = default(name, demo)
    (crash,) = run.rows("kind == down")
    edges = [row for row in drawn(replay.still(), "edges") if row["peer"] != crash["peer"]]
    assert {(row["peer"], to) for row in edges for to in row["value"]["peers"]} == arrows


def test_each_timeline_of_the_counter_ends_with_the_sum_of_the_updates() -> None:
    run, replay = default("crdts", "counter")
    total = sum(call.call[1] for call in run.history if call.call != "sync")
    assert [int(labels(replay, peer)[-1].split()[-1]) for peer in range(3)] == [total] * 3


def test_the_cart_labels_a_second_addition_of_the_same_element() -> None:
    additions = labels(default("crdts", "shopping-cart")[1], 0)
    assert additions[-3:] == ["{milk p0.1}", "{milk p0.1, milk p0.2}", "{milk p0.2, tea p2.1}"]


def test_the_captions_of_the_cart_tell_the_removal() -> None:
    captions = default("crdts", "shopping-cart")[1]._rows("captions").dicts()
    assert any("p1 applies remove(milk)" in it["text"] for it in captions)


def test_the_highlighted_path_is_where_the_merkle_trees_differ() -> None:
    nodes = drawn(default("anti-entropy", "repair")[1].still(), "graph_node")
    first, second = (
        {it["part"]: it["value"]["label"] for it in nodes if it["name"].endswith(peer)}
        for peer in ("p0", "p1")
    )
    highlighted = {it["part"] for it in nodes if it["value"]["highlighted"]}
    assert highlighted == {"1", "3", "6", "13"}
    assert {node for node in first if first[node] != second[node]} == highlighted | {"key 5"}


def test_the_blocking_run_opens_with_all_participants_in_doubt() -> None:
    frame = default("commit", "blocking")[1].still()
    assert [frame.state(peer)["role"] for peer in range(4)] == ["committed", *["waiting"] * 3]


def test_write_skew_opens_on_a_cycle_of_two_anti_dependencies() -> None:
    edges = [
        it["value"] for it in drawn(default("isolation", "write-skew")[1].still(), "graph_edge")
    ]
    assert {(it["source"], it["label"], it["target"]) for it in edges if it["highlighted"]} == {
        ("T1", "T1 reads bob without T2's write (rw)", "T2"),
        ("T2", "T2 reads ann without T1's write (rw)", "T1"),
    }


@pytest.mark.parametrize("seed", seeds(range(1, 9)))
def test_a_cycle_is_highlighted_exactly_if_the_checker_finds_one(seed: int) -> None:
    run = m24_isolation.mixed(m24_isolation.write_skew).scenario(seed).simulate(seed)
    edges = rows(m24_isolation.view(run), "drawings", kind="graph_edge")
    has_cycle = any(row["value"]["highlighted"] for row in edges)
    assert has_cycle == history.check(run, "list-append", "serializable").violated


def test_the_bars_of_ben_or_have_the_reported_values_and_every_coin() -> None:
    run, replay = default("ben-or", "mixed-inputs")
    reports = run.rows("kind == sent && type == Report")
    sent = {(it["peer"], f"round {it['fields']['r']}"): it["fields"]["value"] for it in reports}
    bars = [it for it in rows(replay, "drawings", kind="interval") if it["name"] != "decision"]
    for bar in bars:
        assert int(bar["value"]["label"].split(",")[0][-1]) == sent[bar["peer"], bar["name"]]
    coins = len({(it["peer"], it["name"]) for it in bars if "coin" in it["value"]["label"]})
    assert coins == run.count("kind == step && type == flip") > 0


def test_an_acceptor_keeps_the_chosen_value_through_both_proposals() -> None:
    assert labels(default("paxos", "in-turn")[1], 0) == ["≥ 4", "(4, A)", "≥ 5", "(5, A)"]


def test_raft_opens_on_logs_with_different_commands() -> None:
    frame = default("raft", "partition")[1].still()
    assert frame.state(0)["log"]["labels"] == ["t1: x=1", "t1: x=2", "t1: x?"]
    assert frame.state(4)["log"]["labels"] == ["t1: x=1", "t2: x=3"]


def test_a_raft_leader_shows_how_far_each_follower_has_its_log() -> None:
    frame = default("raft", "partition")[1].still()
    assert frame.state(2)["matchIndex"]["labels"] == ["0", "0", "", "2", "2"]
    assert frame.state(2)["nextIndex"]["labels"] == ["2", "2", "", "3", "3"]
    assert [peer for peer in range(5) if "nextIndex" in frame.state(peer)] == [0, 2]


def test_figure_8_narrates_votes_elections_and_commits() -> None:
    told = [row["text"] for row in rows(default("raft", "figure-8")[1], "notes", kind="decision")]
    assert {"p2 votes for p4 in term 5", "p4 becomes leader of term 5"} <= set(told)
    assert "p2 discards its conflicting entries from 2 on" in told
    assert {it.split()[-1] for it in told if "commits entry 2" in it} == {"x=3"}


def test_figure_8_has_a_caption_when_the_doomed_entry_reaches_a_majority() -> None:
    replay = default("raft", "figure-8")[1]
    (caption,) = (it for it in rows(replay, "captions") if "earlier term" in it["text"])
    frame = replay.at(caption["start"])
    assert [it for it in range(5) if "t2: x=2" in frame.state(it)["log"]["labels"]] == [0, 1, 2]


def test_the_arrows_between_the_generals_are_the_orders_sent() -> None:
    run, replay = default("generals", "oral-messages")
    edges = [it["value"] for it in drawn(replay.still(), "graph_edge") if it["name"] == "orders"]
    assert {(it["source"], it["target"], it["label"]) for it in edges} == {
        (f"p{it['peer']}", f"p{it['other']}", ["retreat", "attack"][it["fields"]["value"]])
        for it in run.rows("kind == sent")
    }
    nodes = drawn(replay.still(), "graph_node")
    assert [it["part"] for it in nodes if it["value"]["highlighted"]] == ["p0"]


def test_pbft_marks_three_phases_and_an_equivocation_shows_in_the_logs() -> None:
    assert labels(default("pbft", "normal-case")[1], 1)[:3] == ["1 = A", "prepared", "committed"]
    frame = default("pbft", "equivocation")[1].still()
    assert [frame.state(peer)["order"]["labels"] for peer in (1, 2, 3)] == [["A"], ["B"], ["B"]]
