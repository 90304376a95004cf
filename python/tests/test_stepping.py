"""Simulations in progress (docs/stepping.md). `simulate()` and scenario files are the oracles."""

from __future__ import annotations

import _thread
import gc
import itertools
import pickle
import traceback
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import peerglass as pg
import pytest
from pingpong import Ping, PingPong

AT_ONCE = {"within": "0 s"}
RAFT = pg.Scenario(
    protocol="raft",
    peers=5,
    duration="4 s",
    join=AT_ONCE,
    phases={"initialisation": "1 s"},
    workload=[{"kind": "propose", "count": 5}],
)
FILES = pg.Scenario(
    peers=12,
    duration="8 s",
    join={"within": "1 s"},
    network={"loss": 0.02, "duplicate": 0.05, "up": "8 Mbit/s", "bandwidth": "max-min"},
    content=[
        {
            "name": "film",
            "size": "1 MiB",
            "publishers": 1,
            "publishers_from": {"peers": [0]},
            "publish_at": "2 s",
            "fetchers": 2,
            "fetchers_from": {"peers": [1, 2]},
            "fetch_at": "3 s",
        }
    ],
)
PINGS = pg.Scenario(
    PingPong,
    peers=5,
    duration="6 s",
    network={"loss": 0.2},
    asks=[pg.ask(n % 5, pg.Peer((n + 1) % 5), at=1 + n // 5) for n in range(15)],
)
ALL = pytest.mark.parametrize("scenario", [RAFT, FILES, PINGS], ids=["raft", "files", "python"])
NOW = "2123456789 ns"
"""An instant at which nothing else happens."""


def stored(run: pg.Run) -> dict[str, bytes]:
    return {file.name: file.read_bytes() for file in run.folder.iterdir() if file.is_file()}


def same(one: pg.Run, other: pg.Run) -> bool:
    return list(one.rows()) == list(other.rows()) and one.summary == other.summary


def at(scenario: pg.Scenario, time: str | float) -> pg.Simulation:
    sim = scenario.start(seed=1)
    sim.run_until(time)
    return sim


@ALL
def test_stepping_to_the_end_stores_what_simulate_stores(scenario: pg.Scenario) -> None:
    sim, whole = scenario.start(seed=1), scenario.simulate(seed=1)
    stepped = [row for rows in iter(sim.step, []) for row in rows]
    assert stepped == list(whole.rows())
    assert sim.now == sim.duration
    assert stored(sim.finish()) == stored(whole)


@ALL
def test_pauses_and_reads_change_nothing(scenario: pg.Scenario) -> None:
    sim = scenario.but(watch=True).start(seed=1)
    for time in ("999999999 ns", 1, 1.5, 3.25):
        sim.run_until(time)
        assert sim.peers[0].state is not None and isinstance(sim.in_flight, list)
    assert stored(sim.finish()) == stored(scenario.but(watch=True).simulate(seed=1))


@ALL
def test_in_flight_holds_the_messages_that_end_later(scenario: pg.Scenario) -> None:
    sim, seen = scenario.start(seed=1, faults=[pg.copies(0.3, at="1 s")]), []
    for time in (1.004, 2.004, 3.004, 3.3):
        sim.run_until(time)
        seen.append((time, Counter((it.sender, it.receiver, it.type) for it in sim.in_flight)))
    rows = list(sim.finish().rows())
    ends = [row for row in rows if row["kind"] in ("received", "dropped")]
    for time, flying in seen:
        later = [rows[end["cause"]] for end in ends if int(end["t_ns"]) > time * 1e9]
        sent = [row for row in later if int(row["t_ns"]) <= time * 1e9]
        assert flying == Counter((row["peer"], row["other"], row["name"]) for row in sent)
    assert any(flying for _, flying in seen)


def test_a_message_arrives_when_it_is_due_unless_its_receiver_is_paused() -> None:
    sim = at(pg.Scenario(PingPong, peers=2), 1)
    sim.ask(0, pg.Peer(1))
    [ping] = sim.in_flight
    assert (ping.message, ping.fields, repr(ping)) == (Ping(1), {"n": 1}, "<Ping p0 → p1 n=1>")
    paused = sim.fork()
    assert sim.step()[0]["kind"] == "received" and sim.now == ping.due
    paused.inject({"kind": "freeze", "who": {"peers": [1]}, "for": "900 ms"})
    paused.run_until(1.8)
    assert [(it.message, it.due) for it in paused.in_flight] == [(Ping(1), None)]


def test_a_python_peer_has_its_instance_and_events_also_after_the_end() -> None:
    sim = pg.Scenario(PingPong, peers=2).start()
    assert (sim.peers[0].state, sim.peers[0].up) == (None, False)
    sim.ask(0, pg.Peer(1))
    assert isinstance(sim.peers[0].state, PingPong) and sim.peers[0].state.waiting == {1: 1}
    assert sim.run_until(lambda sim: sim.peers[0].events)
    run = sim.finish()
    assert sim.peers[0].events == [pg.Event("answered", {"n": 1, "by": pg.Peer(1)})]
    assert [(call.ask, call.call) for call in run.history] == [(1, 1)]
    assert sim.finish() is run and sim.in_flight == []
    with pytest.raises(pg.PeerglassError, match="is finished"):
        sim.step()


def test_the_state_of_a_built_in_protocol_agrees_with_its_events() -> None:
    sim = RAFT.start(seed=1)
    assert sim.peers[0].state is None
    sim.run_until("4 s")
    [leader] = [peer for peer in sim.peers if peer.state.role == "leader"]
    for peer in sim.peers:
        known = [event for event in peer.events if event.name == "leader"][-1]
        assert (known.peer, known.term) == (leader.peer, peer.state.term)
        committed = [event.index for event in peer.events if event.name == "committed"]
        log = peer.state.log
        assert committed[-1] == log.first + sum(log.solid) - 1
        assert peer is leader or peer.state.election > sim.now
    with pytest.raises(AttributeError, match=r"no field `election` now: it shows .*role"):
        leader.state.election  # noqa: B018


def test_buckets_hold_other_peers() -> None:
    table = at(FILES, 3).peers[5].state.table
    known = [peer for bucket in table.values() for peer in bucket]
    assert 3 <= len(known) == len(set(known)) and 5 not in known


SECOND = {"kind": "exponential", "mean": "1 s"}
WHO = {"who": {"peers": [1]}}
FAULTS: list[dict[str, Any]] = [
    {"kind": "crash", **WHO},
    {"kind": "crash", "who": {"count": 2}, "for": "500 ms", "keep_state": False},
    {"kind": "crash", **WHO, "for": "100 ms", "every": "400 ms", "times": 3},
    {"kind": "freeze", **WHO, "for": "1 s"},
    {"kind": "slow", **WHO, "each": "20 ms"},
    {"kind": "clock", **WHO, "skew": "1 s", "for": "1 s"},
    {"kind": "disk", **WHO, "state": "broken"},
    {"kind": "throttle", **WHO, "up": "10 kbit/s"},
    {"kind": "byzantine", **WHO, "behaviour": "replay", "for": "1 s"},
    {"kind": "byzantine", **WHO, "behaviour": "equivocate"},
    {"kind": "loss", "share": 0.5, "for": "1 s"},
    {"kind": "corrupt", "share": 0.5},
    {"kind": "partition", "sides": [{"peers": [0, 1]}], "for": "1 s"},
    {"kind": "sybil", "count": 2},
]


@pytest.mark.parametrize("fault", FAULTS, ids=lambda fault: fault["kind"])
def test_an_injected_fault_is_the_fault_of_a_scenario(fault: dict[str, Any]) -> None:
    sim = at(RAFT, NOW)
    sim.inject(fault)
    run = sim.finish()
    assert same(run, RAFT.simulate(seed=1, faults=[fault | {"at": NOW}]))
    assert not same(run, RAFT.simulate(seed=1))


@pytest.mark.parametrize(
    ("planned", "injected"),
    [
        ({"churn": {"session": SECOND, "downtime": SECOND}}, pg.crash(0, 1, 2)),
        ({"faults": [pg.crash(1, at=1, back=3)]}, {"kind": "restart", **WHO}),
        (
            {"faults": [{"kind": "slow", **WHO, "each": "5 ms", "at": 1, "until": 3}]},
            {"kind": "slow", **WHO, "each": "9 ms"},
        ),
    ],
    ids=["churn", "restart", "overlap"],
)
def test_an_injected_fault_changes_the_planned_ones(planned: Any, injected: Any) -> None:
    sim = at(RAFT.but(**planned), NOW)
    sim.inject(injected)
    assert same(sim.finish(), RAFT.but(**planned).simulate(1, faults=[injected | {"at": NOW}]))


@pytest.mark.parametrize(
    ("scenario", "kind", "keys"),
    [(RAFT, "propose", {}), (FILES, "lookup", {}), (FILES, "fetch", {"content": "film"})],
)
@pytest.mark.parametrize("later", [None, "3500 ms"])
def test_an_ask_is_a_workload_of_one(scenario: Any, kind: str, keys: Any, later: Any) -> None:
    sim = at(scenario, NOW)
    sim.ask(4, kind, later, **keys)
    workload = {"kind": kind, "count": 1, "from": later or NOW, "who": {"peers": [4]}, **keys}
    planned = scenario["workload"] if scenario is RAFT else []
    assert same(sim.finish(), scenario.but(workload=[*planned, workload]).simulate(seed=1))


def test_an_ask_can_be_about_an_earlier_one() -> None:
    sim = at(pg.Scenario(protocol="chord", peers=8, duration="60 s"), 30)
    sim.ask(1, "announce")
    sim.run_until(40)
    sim.ask(2, "find")
    assert sim.finish().summary["operations"]["find"]["succeeded"] == 1


@pytest.mark.parametrize(
    ("act", "says"),
    [
        (lambda sim: sim.inject(pg.crash(2, at=1)), "would begin at 1.*already"),
        (lambda sim: sim.inject(pg.crash(2, at=9)), "after the scenario's duration"),
        (lambda sim: sim.inject(pg.crash(7)), "peer 7"),
        (lambda sim: sim.inject({"kind": "melt"}), "crash"),
        (lambda sim: sim.inject({"kind": "restart", **WHO, "at": 3}), "is up|not down|no effect"),
        (lambda sim: sim.inject(pg.crash(1)), "at this instant"),
        (lambda sim: sim.inject([pg.crash(2)]), "pass one fault"),
        (lambda sim: sim.ask(1, "vote"), "there are propose"),
        (lambda sim: sim.ask(9, "propose"), "peer 9"),
        (lambda sim: sim.ask(1, 5), "name the kind"),
        (lambda sim: sim.ask(1, "propose", count=3), "`count` is no key"),
        (lambda sim: sim.run_until(1), "choose a time from 2.0 s"),
        (lambda sim: sim.run_until("1 h"), "`duration` of 4.0 s"),
    ],
)
def test_a_refused_call_leaves_the_run_unchanged(act: Any, says: str) -> None:
    scenario = RAFT.but(faults=[pg.crash(1, at=1, back=2)])
    sim = at(scenario, 2)
    with pytest.raises(pg.PeerglassError, match=says):
        act(sim)
    assert sim.actions == [] and stored(sim.finish()) == stored(scenario.simulate(seed=1))


def test_a_refused_python_ask_takes_no_number() -> None:
    sim = pg.Scenario(
        PingPong, peers=2, at_rest=[lambda world: None], simulate_at_rest=True
    ).start()
    with pytest.raises(pg.PeerglassError, match="peer 5"):
        sim.ask(5, pg.Peer(0))
    sim.ask(0, pg.Peer(1))
    run = sim.finish()
    assert [(call.ask, call.call) for call in run.history] == [(1, 1)] and run.rested


def test_a_fixed_order_cannot_be_stepped() -> None:
    ordered = pg.Scenario(
        protocol="raft", peers=2, duration="10 s", order=[{"peer": 0, "what": "up"}]
    )
    assert ordered.simulate().count("kind == up")
    with pytest.raises(pg.PeerglassError, match="cannot be stepped"):
        ordered.start()


def test_publishing_cannot_be_asked() -> None:
    with pytest.raises(pg.PeerglassError, match=r"call sim\.peers\[0\]\.share"):
        at(FILES, 2).ask(3, "publish", content="film")


def test_actions_between_two_events_of_an_instant_are_repeated_exactly() -> None:
    lockstep = PINGS.but(network={"latency": {"kind": "constant", "mean": "10 ms"}})
    runs = []
    for delivered in (1, 4):
        sim = at(lockstep, 1)
        for _ in range(delivered):
            sim.step()
        assert sim.now == 1.01 == sim.in_flight[0].due
        sim.inject(pg.crash(2, back=3))
        sim.ask(3, pg.Peer(2))
        sim.run_until(2.5)
        sim.inject(pg.loss(0.5))
        fork, actions = sim.fork(), pickle.loads(pickle.dumps(sim.actions))
        runs.append(sim.finish())
        assert stored(fork.finish()) == stored(runs[-1])
        again = lockstep.start(seed=1, actions=actions)
        assert [row for rows in iter(again.step, []) for row in rows] == list(runs[-1].rows())
        assert stored(again.finish()) == stored(runs[-1])
    assert runs[0].summary["dropped"] != runs[1].summary["dropped"]


def test_actions_of_another_run_are_refused() -> None:
    sim = at(RAFT, 2)
    sim.inject(pg.crash(2))
    assert "scenario.toml" not in stored(sim.finish())
    for other in (RAFT.start(seed=2, actions=sim.actions), PINGS.start(1, actions=sim.actions)):
        with pytest.raises(pg.PeerglassError, match="still to come"):
            other.inject(pg.crash(1))
        with pytest.raises(pg.PeerglassError, match="does not fit this run"):
            other.finish()
    with pytest.raises(pg.PeerglassError, match="`actions` of another simulation"):
        RAFT.start(actions=[pg.crash(2)])


@ALL
def test_a_fork_and_its_original_do_not_affect_each_other(scenario: pg.Scenario) -> None:
    sim = at(scenario, NOW)
    fork = sim.fork()
    assert fork.now == sim.now and vars(fork.peers[1].state) == vars(sim.peers[1].state)
    fork.inject(pg.crash(1))
    assert same(fork.finish(), scenario.simulate(seed=1, faults=[pg.crash(1, at=NOW)]))
    assert stored(sim.finish()) == stored(scenario.simulate(seed=1))


def test_a_fork_that_would_differ_is_refused() -> None:
    serial = itertools.count()

    class Global(pg.Protocol):
        def start(self, cx: pg.Context) -> None:
            cx.send(0, next(serial))

    with pytest.raises(pg.PeerglassError, match="repeating the run gave other records"):
        at(pg.Scenario(Global, peers=2), 1).fork()


@ALL
def test_a_frame_of_the_replay_is_the_simulation_stopped_then(scenario: pg.Scenario) -> None:
    scenario = scenario.but({"network.duplicate": 0}, faults=[pg.crash(4, at=2, back=3.2)])
    whole, sim = scenario.simulate(seed=1).replay(), scenario.start(seed=1)
    for time in (1.004, 2.004, 3.004, 3.3):
        sim.run_until(time)
        for frame in (whole.at(time), sim.replay().at(time)):
            flying = Counter((it.sender, it.receiver, it.type) for it in sim.in_flight)
            assert Counter((it["from"], it["to"], it["type"]) for it in frame.messages) == flying
            down = {peer for it in frame.faults if it["kind"] == "down" for peer in it["peers"]}
            assert down == {peer.peer for peer in sim.peers if not peer.up}
            assert frame.states
            for row in frame.states:
                assert_is_shown(row, getattr(sim.peers[row["peer"]].state, row["field"]))


def assert_is_shown(row: dict[str, Any], value: Any) -> None:
    match row["kind"]:
        case "cells":
            assert row["value"] == {"first": value.first, "labels": value, "solid": value.solid}
        case "buckets":
            assert row["value"]["peers"] == value[row["part"] or ""]
        case "countdown":
            assert row["value"]["due"] == pytest.approx(value)
        case _:
            assert row["value"] == str(value)


def test_ctrl_c_in_a_handler_pauses_the_simulation_and_a_second_stops_it() -> None:
    presses: list[int] = []

    class Interrupted(PingPong):
        def on_command(self, command: pg.Peer, cx: pg.Context) -> None:
            for _ in range(presses.pop() if presses else 0):
                _thread.interrupt_main()
            super().on_command(command, cx)

    scenario = pg.Scenario(Interrupted, peers=2, asks=[pg.ask(0, pg.Peer(1))])
    sim, stuck = scenario.start(), scenario.start()
    presses.append(1)
    with pytest.raises(KeyboardInterrupt):
        sim.run_until(lambda _: False)
    assert sim.now == 1 and same(sim.finish(), scenario.simulate())
    presses.append(2)
    with pytest.raises(KeyboardInterrupt):
        stuck.run_until(5)
    with pytest.raises(pg.PeerglassError, match="stopped by KeyboardInterrupt"):
        stuck.step()


def test_ctrl_c_stops_a_run_that_would_take_days_and_keeps_its_records() -> None:
    def press(packet: pg.Intercepted) -> None:
        if not pressed:
            pressed.append(_thread.interrupt_main())

    pressed: list[None] = []
    with pytest.raises(KeyboardInterrupt) as stopped:
        RAFT.but(duration="10000 h").simulate(intercept=press)
    assert vars(stopped.value)["run"].count("kind == sent") > 0


def test_an_exception_in_a_predicate_has_its_traceback_and_the_run_can_go_on() -> None:
    sim = RAFT.start(seed=1)
    with pytest.raises(ZeroDivisionError) as raised:
        sim.run_until(lambda sim: sim.now > 1 and 1 / 0)
    assert traceback.extract_tb(raised.tb)[-1].name == "<lambda>" and 1 < sim.now < 1.1
    assert not sim.run_until(lambda _: False) and repr(sim).endswith("seed 1, at 4 s>")
    assert same(sim.finish(), RAFT.simulate(seed=1))


def test_an_exception_in_a_handler_stops_the_run_and_can_be_repeated() -> None:
    scenario = pg.Scenario(PingPong, peers=2)
    sim = at(scenario, 1)
    with pytest.raises((TypeError, pg.PeerglassError)) as first:
        sim.ask(0, "no peer")
    for call in (sim.step, sim.fork):
        with pytest.raises(pg.PeerglassError, match="was stopped by"):
            call()
    assert sim.finish().count("kind == command") == 1
    with pytest.raises(first.type):
        scenario.start(seed=1, actions=sim.actions).finish()


def test_an_invariant_of_a_class_sees_an_injected_crash_at_once() -> None:
    def all_stay_up(world: pg.World) -> None:
        assert all(peer.up or peer.state is None for peer in world.peers)

    sim = at(PINGS.but(laws=[all_stay_up], every_event=True), NOW)
    with pytest.raises(pg.InvariantViolated, match="`all_stay_up` holds") as broken:
        sim.inject(pg.crash(2))
    *_, crash, violation = broken.value.run.rows()
    assert (crash["kind"], violation["name"]) == ("down", "law_broken")
    for replay in (broken.value.run.replay(), sim.replay()):
        assert replay.at(sim.now).notes[-1]["kind"] == "violation"


@pytest.mark.parametrize("capture", ["full", "off"])
def test_an_invariant_of_a_built_in_protocol_sees_a_state_that_lasts_one_round_trip(
    capture: str,
) -> None:
    def no_candidate(world: pg.World) -> bool:
        return all(peer.state.role != "candidate" for peer in world.peers if peer.up)

    rows = RAFT.simulate(seed=1).rows("kind == step")
    first = next(row for row in rows if row.get("fields", {}).get("value") == "candidate")
    with pytest.raises(pg.InvariantViolated, match="`no_candidate` holds") as broken:
        RAFT.but(laws=no_candidate).simulate(seed=1, capture=capture)
    assert broken.value.run.summary["seconds"] == pytest.approx(int(first["t_ns"]) / 1e9)


def test_invariants_that_hold_change_no_record_and_see_every_event() -> None:
    def note(world: pg.World) -> None:
        seen[:] = world.timeline
        assert not seen or seen[-1].time <= world.now

    seen: list[pg.Emission] = []
    shares: list[float] = []
    run = RAFT.but(laws=[note]).simulate(seed=1, progress=shares.append)
    assert stored(run) == stored(RAFT.simulate(seed=1))
    events = [(row["peer"], row["name"]) for row in run.rows("kind == event")]
    assert [(it.peer, it.event.name) for it in seen] == events != []
    assert shares == sorted(shares) and len(shares) > 2 and shares[-1] == 1


def test_invariants_of_a_built_in_protocol_are_never_skipped() -> None:
    def lazy(world: pg.World) -> Any:
        yield

    with pytest.raises(pg.PeerglassError, match="would never run"):
        RAFT.but(laws=[lazy]).simulate()
    with pytest.raises(ZeroDivisionError):
        RAFT.but(laws=[lambda world: 1 / 0]).simulate()
    with pytest.raises(pg.PeerglassError, match="experiment cannot check the `invariants`"):
        pg.Experiment({"raft": RAFT.but(laws=[print])}, measures={"n": "peers"})
    fork = at(RAFT.but(laws=[lambda world: world.now < 1 or world.peers[2].up]), 2).fork()
    with pytest.raises(pg.InvariantViolated):
        fork.inject(pg.crash(2))


def test_an_invariant_that_waits_for_a_time_is_checked_although_nothing_changes() -> None:
    def late(world: pg.World) -> None:
        assert world.now < 4, "it is late"

    with pytest.raises(pg.InvariantViolated, match="it is late"):
        RAFT.but(laws=[late], faults=[pg.crash(*range(5), at=2)]).simulate()


@pytest.mark.filterwarnings("error::pytest.PytestUnraisableExceptionWarning")
def test_any_thread_can_collect_a_simulation_in_progress() -> None:
    def abandon() -> list[pg.Simulation]:
        simulation = RAFT.start()
        simulation.step()
        return [simulation]

    held = abandon()
    with ThreadPoolExecutor(1) as other:
        other.submit(lambda: (held.clear(), gc.collect())).result()
    # The next simulation frees what the other thread has left.
    abandon()
