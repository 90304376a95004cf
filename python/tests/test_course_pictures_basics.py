"""The pictures of modules 2 to 10, 13, 14, 33 and 35 agree with their runs."""

from __future__ import annotations

import re
from functools import cache
from typing import Any

import peerglass as pg
import pytest
from frames import drawn
from peerglass import course
from peerglass.course.lessons._story import VIOLATED, Caption, listed, marked, rows, steps, tell
from peerglass.course.lessons.m08_mutex import NoTieBreak
from peerglass.course.lessons.m33_hole_punching import PAIRS, PUBLIC
from sizes import long_after

MODULES = [course.load(number) for number in (*range(2, 11), 13, 14, 33, 35)]
DEMOS = [
    (module.name, demo.name)
    for module in MODULES
    for demo in module.demos
    if demo.scenario().protocol and demo.view is not pg.Run.replay
]


@cache
def shown(name: str, demo: str | None = None, **changes: Any) -> tuple[pg.Run, pg.Replay]:
    """Runs a demonstration without its figures, which take most of the time."""
    module = course.load(name)
    report = module._demo(demo)._simulate(module.scenario(demo, **changes))
    assert report.run is not None
    return report.run, report.replay()


def labels(replay: pg.Replay, peer: int, **wanted: Any) -> list[str]:
    found = rows(replay, "drawings", kind="label", peer=peer, **wanted)
    return [row["value"]["text"] for row in found]


@pytest.mark.parametrize(("name", "demo"), DEMOS)
def test_a_demonstration_opens_on_a_short_caption_and_narrates(name: str, demo: str) -> None:
    _, replay = shown(name, demo)
    captions = [row["text"] for row in rows(replay, "captions")]
    fewest = 3 if demo == course.load(name).demos[0].name else 2
    assert fewest <= len(captions) <= 6
    assert not [text for text in captions if len(text) > 140]
    assert replay._document["opening"] is not None and replay.still().captions
    assert rows(replay, "notes", kind="decision")
    assert not [note for note in rows(replay, "notes", kind="event") if "reports" in note["text"]]


@pytest.mark.parametrize(("name", "demo"), long_after(4, DEMOS))
def test_a_view_survives_a_students_changes(name: str, demo: str) -> None:
    module = course.load(name)
    scenario = module.scenario(demo, duration="4 s")
    assert scenario.protocol is not None
    deaf = type("Deaf", (scenario.protocol,), {"on_message": lambda *_: None})
    for changed in (
        scenario.but(protocol=deaf),
        scenario.but(faults=[pg.loss(1.0)]),
        scenario.but(seed=3, faults=[pg.copies(0.5), pg.crash(1, at=0.32)]),
    ):
        assert module._demo(demo)._simulate(changed).replay().still().states


def test_a_story_keeps_the_captions_in_its_window() -> None:
    run, _ = shown("rpc")
    told = tell(run.replay(0.3, 1), [Caption(0.5, "in", True), Caption(2, "out", True)])
    assert [row["text"] for row in rows(told, "captions")] == ["in"]
    assert told.still().time == 0.5
    assert not labels(marked(run.replay(), "{missing}", steps(run, "retransmit")), 1)
    assert listed(range(8)) == "p0, p1, p2, p3, p4 and 3 others"


def test_a_violation_replaces_the_caption_of_the_correct_algorithm() -> None:
    _, replay = shown("mutex", protocol=NoTieBreak)
    assert [row["text"] for row in replay.still().captions] == [VIOLATED]
    assert not [row for row in rows(replay, "captions") if "has left" in row["text"]]


def test_the_second_general_attacks_on_the_orders_that_arrive() -> None:
    _, replay = shown("two-generals")
    arrived = {row["label"][-1] for row in rows(replay, "messages", fate="received")}
    assert {text[-1] for text in labels(replay, 1)} == arrived == set("ABCD")


def test_each_call_that_arrives_raises_the_balance_or_is_a_duplicate() -> None:
    run, replay = shown("rpc")
    assert labels(replay, 0, name="balance") == [f"balance {it.result}" for it in run.history]
    assert len(labels(replay, 0)) == run.count("kind == received && type == Call")


def test_the_true_time_lies_in_each_labelled_interval() -> None:
    _, replay = shown("clock-sync")
    for peer in (1, 2):
        last = rows(replay, "drawings", name="clock", peer=peer)[-1]
        read, estimate, bound = map(float, last["value"]["text"].split()[::2])
        assert read == pytest.approx(last["start"] + peer, abs=1e-3)
        assert abs(estimate - last["start"]) <= bound


def test_every_event_has_a_vector_that_counts_it() -> None:
    run, replay = shown("clocks")
    for peer in range(3):
        events = run.count(f"peer == {peer} && (kind == command || kind == received)")
        stamps = [text for text in labels(replay, peer) if text != "concurrent"]
        own = [int(text.split("[")[1][:-1].split(",")[peer]) for text in stamps]
        assert own == list(range(1, events + 1))


def test_the_events_that_are_marked_as_concurrent_are_those_of_the_caption() -> None:
    run, replay = shown("clocks")
    marks = rows(replay, "drawings", value={"text": "concurrent"})
    vectors = {(it.peer, it.time): it.fields["vector"] for it in steps(run, "stamp")}
    a, b = (vectors[mark["peer"], mark["start"]] for mark in marks)
    assert any(map(int.__lt__, a, b)) and any(map(int.__gt__, a, b))
    assert all(str(it) in replay.still().captions[0]["text"] for it in (a, b))


def test_the_answer_arrives_first_and_is_delivered_second() -> None:
    _, replay = shown("broadcast")
    arrivals = sorted(rows(replay, "messages", to=3), key=lambda row: row["end"])
    assert [row["label"] for row in arrivals] == ["A [1,1,0,0]", "Q [1,0,0,0]", "OK [2,1,0,0]"]
    assert labels(replay, 3) == ["holds back A", "delivers Q, A", "delivers OK"]


def test_the_transfers_that_cross_the_cut_hold_the_missing_money() -> None:
    run, replay = shown("snapshots")
    cut = {row["peer"]: row["start"] for row in drawn(replay.still(), "cut")}
    crossing = 0
    for row in rows(replay, "messages", type="Transfer"):
        is_sent, is_received = row["start"] < cut[row["from"]], row["end"] < cut[row["to"]]
        assert is_sent or not is_received
        crossing += int(row["label"][1:]) * (is_sent and not is_received)
    assert 0 < crossing == 300 - sum(branch.recorded for branch in run.states.values())


def test_a_node_defers_those_that_enter_after_it() -> None:
    run, replay = shown("mutex")
    order = [int(call.peer) for call in sorted(run.history, key=lambda call: call.end or 0)]
    for place, peer in enumerate(order, 1):
        assert labels(replay, peer, name="defer") == [f"defers p{it}" for it in order[place:]]


def test_identifiers_travel_along_the_arrows_of_the_ring() -> None:
    _, replay = shown("election")
    frame = replay.still()
    arrows = {(row["peer"], *row["value"]["peers"]) for row in drawn(frame, "edges")}
    assert arrows == {(row["from"], row["to"]) for row in rows(replay, "messages")}
    assert {row["label"] for row in frame.messages} == {"elect 3", "elect 4"}
    assert set(frame.state(0)) == {"id", "role", "leader"}


@pytest.mark.parametrize("demo", ["heartbeats", "phi-accrual"])
def test_a_peer_is_suspected_while_its_curve_is_above_the_threshold(demo: str) -> None:
    _, replay = shown("failure-detectors", demo)
    seen = set()
    for period in range(20):
        frame = replay.at(0.2 * period + 0.01)
        limits = {row["name"]: row["value"]["value"] for row in drawn(frame, "threshold")}
        for row in drawn(frame, "plot"):
            is_above = row["value"]["value"] > limits[row["name"]]
            assert is_above == (f"p{row['peer'] + 1}" in frame.state(row["peer"])["suspects"])
            seen.add(is_above)
    assert seen == {True, False}


def test_the_first_copies_span_the_overlay() -> None:
    run, replay = shown("flooding")
    tree = [row for row in drawn(replay.at(replay.end), "edges") if row["name"] == "first copy"]
    assert sorted(peer for row in tree for peer in row["value"]["peers"]) == list(range(1, 12))
    assert all(set(it["value"]["peers"]) <= set(run.states[it["peer"]].neighbours) for it in tree)


@pytest.mark.parametrize("virtual", [1, 10])
def test_each_key_lies_on_one_arc_which_is_its_holders(virtual: int) -> None:
    run, replay = shown("hashing", virtual=virtual)
    frame = replay.at(replay.end)
    turns = {row["name"]: row["value"]["turn"] for row in drawn(frame, "ring_mark")}
    arcs = [
        (it["peer"], it["value"]["start"], it["value"]["end"]) for it in drawn(frame, "ring_arc")
    ]
    for key in range(12):
        turn = turns[f"k{key}"]
        (owner,) = (peer for peer, start, end in arcs if (turn - start) % 1 <= (end - start) % 1)
        assert key in run.states[owner].held


def test_rendezvous_hashing_has_no_circle() -> None:
    assert not rows(shown("hashing", "rendezvous")[1], "drawings")


def nat(frame: pg.Frame, host: int) -> str:
    (box,) = (it for it in drawn(frame, "graph_node") if it["part"] == f"NAT {host}")
    return box["value"]["label"]


def test_a_packet_passes_a_nat_exactly_if_its_hole_is_drawn() -> None:
    _, replay = shown("hole-punching")
    for row in rows(replay, "messages", to=1) + rows(replay, "messages", to=2):
        sender = PUBLIC[row["from"]] if row["from"] else "the server"
        assert (sender in nat(replay.at(row["end"]), row["to"])) == (row["fate"] == "received")


def test_the_opening_has_the_dropped_probe_and_the_one_in_flight() -> None:
    edges = [it["value"] for it in drawn(shown("hole-punching")[1].still(), "graph_edge")]
    named = {(it["source"], it["label"], it["highlighted"]) for it in edges if it["label"]}
    assert named == {("NAT 1", "Probe dropped", False), ("NAT 2", "Probe", True)}


@pytest.mark.parametrize(("a", "b"), PAIRS)
def test_the_drawn_ports_match_exactly_if_the_session_is_direct(a: str, b: str) -> None:
    run, replay = shown("hole-punching", **{"nat.0.kind": a, "nat.1.kind": b}, laws=())
    hole = r"port (\d+) is open to [^;]*\d:(\d+)"
    (first,), (second,) = (re.findall(hole, nat(replay.at(replay.end), it)) for it in (1, 2))
    assert (first == second[::-1]) == (run.states[1].sessions[2] == "direct")


def test_each_link_of_the_cascade_has_the_batch_in_its_order_with_one_layer_less() -> None:
    run, replay = shown("anonymity")
    names = {it["part"]: it["value"]["label"] for it in drawn(replay.still(), "graph_node")}
    for item, call in enumerate(run.history[:4]):
        to, _ = call.call
        inner = f"K{int(to)}(m{item + 1})"
        path = [names[part.format(item)] for part in ("from {}", "0.{}", "1.{}", "2.{}", "to {}")]
        assert path == [str(call.peer), f"K0(K1({inner}))", f"K1({inner})", inner, str(to)]
    last = [label.partition("(")[0] for part, label in names.items() if part.startswith("2.")]
    assert last == [f"K{it.peer}" for it in steps(run, "delivered")[:4]]


def test_the_users_of_the_mixes_read_one_text_in_each_round() -> None:
    texts = [it.fields["text"] for it in steps(shown("anonymity")[0], "delivered")]
    assert texts == [f"letter {turn}" for turn in range(6) for _ in range(4)]


@pytest.mark.parametrize("acks", range(1, 5))
def test_the_sender_of_the_lost_last_message_attacks_alone(acks: int) -> None:
    run, replay = shown("two-generals", "last-ack", acks=acks)
    assert [row["label"] for row in rows(replay, "messages", fate="dropped")] == [f"B #{acks}"]
    assert [run.states[(acks + it) % 2].attacks for it in (0, 1)] == [{"A", "B"}, {"A"}]
    assert f"p{acks % 2} sees no difference" in replay.still().captions[0]["text"]


def test_ntp_labels_both_clocks_and_trusts_the_faster_exchange() -> None:
    run, replay = shown("clock-sync", "ntp")
    stamps = [it for it in rows(replay, "drawings", kind="label") if "=" in it["value"]["text"]]
    assert [it["value"]["text"][:2] for it in stamps] == ["T1", "T2", "T3", "T4"] * 2
    for it in stamps:
        assert float(it["value"]["text"][5:]) == pytest.approx(it["start"] + it["peer"])
    assert [call.result for call in run.history] == [-1.1, -1.0]


def test_ntp_keeps_its_bound_among_lost_duplicated_and_reordered_messages() -> None:
    scenario = course.load("clock-sync").scenario("ntp", peers=3, network={"jitter": "900 ms"})
    asks = [pg.ask(1 + turn % 2, "poll", 0.1 + turn / 10) for turn in range(60)]
    faults = [*scenario["fault"], pg.loss(0.2), pg.copies(0.5)]
    run = scenario.but(asks=asks, faults=faults).simulate()
    assert len(steps(run, "sample")) == sum(call.end is not None for call in run.history)
    assert [len(run.states[peer].samples) for peer in (1, 2)] == [8, 8]
