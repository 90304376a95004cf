"""`intercept=`: a Python function decides what happens to each message (docs/stepping.md)."""

from __future__ import annotations

import random
import traceback
from typing import Any

import peerglass as pg
import pytest
from generated import seeds
from pingpong import Ping, PingPong, Pong

LATENCY = {"latency": {"kind": "constant", "mean": "10 ms"}}
PING = pg.Scenario(
    PingPong, peers=2, duration="1900 ms", network=LATENCY, asks=[pg.ask(0, pg.Peer(1))]
)
RAFT = pg.Scenario(
    protocol="raft",
    peers=3,
    duration="3 s",
    join={"within": "0 s"},
    workload=[{"kind": "propose", "count": 1, "from": "2 s"}],
)
FILM = {"name": "film", "size": "1 KiB", "publishers": 1, "publish_at": "12 s"}
FILES = pg.Scenario(peers=6, duration="15 s", content=[FILM | {"fetchers": 1, "fetch_at": "13 s"}])
WORKLOADS = [{"kind": kind, "count": 2, "from": "12 s"} for kind in ("announce", "find")]
DISCOVERY = ["tracker", "flood", "ring", "walk", "lan", "chord", "kademlia", "recursive"]


def fates(run: pg.Run, name: str) -> list[tuple[str, int]]:
    rows = run.rows(f"kind in {{received, dropped}} && type == {name}")
    return [(row["kind"], int(row["t_ns"])) for row in rows]


def faults(run: pg.Run) -> list[tuple[str, str, str]]:
    rows = list(run.rows())
    own = (row for row in rows if row["kind"] == "fault")
    return [(row["name"], row["why"], rows[row["cause"]]["kind"]) for row in own]


@pytest.mark.parametrize("scenario", [PING, RAFT, FILES], ids=["python", "raft", "files"])
def test_an_interceptor_sees_what_is_sent_and_passing_changes_nothing(scenario: Any) -> None:
    seen: list[pg.Intercepted] = []
    run = scenario.simulate(intercept=seen.append)
    assert list(run.rows()) == list(scenario.simulate().rows())
    assert [(it.sender, it.receiver, it.type, it.size, round(it.time * 1e9)) for it in seen] == [
        (row["peer"], row["other"], row["name"], row["bytes"], int(row["t_ns"]))
        for row in run.rows("kind == sent")
    ]
    assert [list(it.fields) for it in seen] == [
        list(row.get("fields", {})) for row in run.rows("kind == sent")
    ]


@pytest.mark.parametrize(
    ("verdict", "expected", "says"),
    [
        (lambda it: it.drop(), [("dropped", 1_000_000_000)], "dropped"),
        (lambda it: it.delay("50 ms"), [("received", 1_060_000_000)], "delayed by 50ms"),
        (
            lambda it: it.duplicate(),
            [("received", 1_010_000_000), ("received", 1_010_000_001)],
            "duplicated",
        ),
    ],
)
def test_a_verdict_takes_effect_and_is_recorded(verdict: Any, expected: Any, says: str) -> None:
    run = PING.simulate(intercept=lambda it: verdict(it) if it.type == "Ping" else None)
    assert fates(run, "Ping") == expected
    assert faults(run) == [("intercepted", f"Ping to p1 is {says}", "sent")]
    assert [note["action"] for note in run.replay().notes if note["action"]] == says.split()[:1]


def test_a_python_message_is_replaced_by_another_or_by_fields() -> None:
    def forge(packet: pg.Intercepted) -> pg.Action:
        seen.append(packet.message)
        return packet.replace(Ping(7)) if packet.type == "Ping" else packet.replace(n=1)

    seen: list[Any] = []
    run = PING.simulate(intercept=forge)
    assert seen == [Ping(1), Pong(7)] and run.states[0].waiting == {}
    assert [why for _, why, _ in faults(run)] == ["Ping n=7 to p1", "Pong n=1 to p0"]


@pytest.mark.parametrize("size", [1_000, 100_000])
def test_a_replacement_keeps_the_declared_size(size: int) -> None:
    class Padded(pg.Protocol):
        def on_command(self, command: Any, cx: pg.Context) -> None:
            cx.send(command, Ping(1), size=size)

        def on_message(self, sender: pg.Peer, message: Any, cx: pg.Context) -> None:
            self.received = message

    lab = pg.Scenario(Padded, peers=2, duration="9 s", asks=[pg.ask(0, pg.Peer(1))])
    [original] = lab.simulate().rows("kind == received")
    run = lab.simulate(intercept=lambda it: it.replace(n=2))
    [forged] = run.rows("kind == received")
    assert run.states[1].received == Ping(2)
    assert forged["bytes"] == original["bytes"] > size


def test_a_message_to_oneself_is_not_intercepted() -> None:
    run = PING.but(asks=[pg.ask(0, pg.Peer(0))]).simulate(intercept=lambda it: it.drop())
    assert run.states[0].waiting == {} and faults(run) == []


def test_followers_commit_a_command_that_was_forged_by_wire_fields() -> None:
    def forge(packet: pg.Intercepted) -> pg.Action | None:
        entry = packet.wire.get("entry")
        if isinstance(entry, dict) and "command" in entry:
            return packet.replace(entry=[entry | {"command": b"forged!!"}])
        return None

    sim = RAFT.start(intercept=forge)
    sim.run_until("3 s")
    for peer in sim.peers:
        [command] = [event.command for event in peer.events if event.name == "committed"]
        assert (command == b"forged!!") == (peer.state.role == "follower")


def test_kademlias_contacts_are_peers_on_the_wire() -> None:
    def lie(packet: pg.Intercepted) -> pg.Action | None:
        return packet.replace(closer=[pg.Peer(0), 1]) if "closer" in packet.wire else None

    sim = FILES.start(intercept=lie)
    sim.run_until(lambda sim: any("closer" in it.wire for it in sim.in_flight))
    [answer, *_] = [it for it in sim.in_flight if "closer" in it.wire]
    assert answer.wire["closer"] == answer.fields["closer"] == [pg.Peer(0), pg.Peer(1)]
    assert sim.finish().count("kind == fault") > 1


@pytest.mark.parametrize("protocol", [*DISCOVERY, "cyclon", "plumtree", "swim", "raft", "mail"])
def test_every_message_survives_being_rewritten_with_its_own_fields(protocol: str) -> None:
    def rewrite(packet: pg.Intercepted) -> pg.Action:
        verdict = packet.replace(**packet.wire) if packet.wire else packet.replace(packet.message)
        words.append(packet.type)
        return verdict

    words: list[str] = []
    workload = {"raft": [], "swim": [], "mail": [{"kind": "send", "count": 2, "from": "12 s"}]}
    scenario = pg.Scenario(
        protocol=protocol, peers=5, duration="14 s", workload=workload.get(protocol, WORKLOADS)
    )
    rows = list(scenario.simulate(intercept=rewrite).rows())
    copies = [
        row for row in rows if row["kind"] == "sent" and rows[row["cause"]]["kind"] == "fault"
    ]
    assert [row["name"] for row in copies] == words != []
    for row in copies:
        original = rows[rows[row["cause"]]["cause"]].get("fields", {})
        if protocol == "kademlia" and "peer" in original.get("target", {}):
            # The documented exception: on the wire, this target is only a name.
            original = original | {"target": {"key": row["fields"]["target"]["key"]}}
        assert row.get("fields", {}) == original


def test_verdicts_are_kept_so_that_a_random_interceptor_can_be_repeated() -> None:
    def fickle(packet: pg.Intercepted) -> pg.Action | None:
        times.append(packet.time)
        verdicts = [packet.drop, packet.duplicate, lambda: packet.replace(term=9), lambda: None]
        return rng.choice(verdicts)()

    [seed] = seeds(range(1, 2))
    rng, times = random.Random(seed), []
    sim = RAFT.start(intercept=fickle)
    sim.run_until("2 s")
    asked = len(times)
    fork = sim.fork()
    assert len(times) == asked and fork.actions == sim.actions
    fork.finish()
    assert min(times[asked:]) > 2
    run = sim.finish()
    assert list(RAFT.start(actions=sim.actions).finish().rows()) == list(run.rows())
    with pytest.raises(pg.PeerglassError, match="does not fit this run"):
        RAFT.start(seed=2, actions=sim.actions).finish()


def test_an_interceptor_can_be_set_later_and_read_the_state_but_not_advance() -> None:
    def mute_leaders(packet: pg.Intercepted) -> pg.Action | None:
        return packet.drop() if sim.peers[packet.sender].state.role == "leader" else None

    sim = RAFT.start()
    sim.run_until("1 s")
    term = sim.peers[0].state.term
    sim.intercept = mute_leaders
    sim.run_until("2 s")
    assert sim.peers[0].state.term > term
    sim.intercept = lambda _: sim.step()
    with pytest.raises(pg.PeerglassError, match="in the middle of an event"):
        sim.run_until("3 s")


def test_an_exception_stops_the_run_with_the_users_traceback() -> None:
    def faulty(packet: pg.Intercepted) -> None:
        calls.append(packet.time)
        raise KeyError("mine")

    calls: list[float] = []
    sim = RAFT.start(intercept=faulty)
    with pytest.raises(KeyError, match="mine") as raised:
        sim.finish()
    assert traceback.extract_tb(raised.tb)[-1].name == "faulty" and calls == [sim.now]
    assert "interceptor `faulty`, for <REQUEST_VOTE" in raised.value.__notes__[0]
    with pytest.raises(pg.PeerglassError, match="stopped by KeyError"):
        sim.step()


@pytest.mark.parametrize(
    ("scenario", "intercept", "says"),
    [
        (PING, "drop", "pass a function"),
        (PING, lambda it: False, r"returned False: return None .*drop.*delay.*duplicate.*replace"),
        (PING, lambda it: it.drop, "returned <bound method"),
        (PING, lambda it: it.drop() and None, "did not return its verdict"),
        (PING, lambda it: it.delay(-1), "cannot delay"),
        (PING, lambda it: it.replace(), "either one message, or fields"),
        (PING, lambda it: it.replace(object()), "the replacement"),
        (RAFT, lambda it: it.replace(b"\xff"), "receiver would reject"),
        (RAFT, lambda it: it.replace("VOTE"), "pass bytes"),
        (RAFT, lambda it: it.replace(granted=True), "no wire field `granted`: there are kind"),
        (RAFT, lambda it: it.replace(commit=3), "REQUEST_VOTE has no use for"),
        (RAFT, lambda it: it.replace(term=-1), "takes an unsigned"),
        (RAFT, lambda it: it.replace(kind="PING"), "one of REQUEST_VOTE, VOTE"),
        (FILES, lambda it: None if it.wire else it.replace(b""), "has no bytes in the simulator"),
    ],
)
def test_a_wrong_verdict_says_what_is_right(scenario: Any, intercept: Any, says: str) -> None:
    with pytest.raises((pg.PeerglassError, TypeError), match=says):
        scenario.simulate(intercept=intercept)
