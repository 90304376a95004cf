"""`hunt` of what only the simulator runs: classes with workloads, and built-in protocols under
Python invariants."""

from __future__ import annotations

import itertools
import json
import time
from pathlib import Path
from typing import Any

import peerglass as pg
import pytest
from peerglass import _search_command
from peerglass._scenario.resolved import resolve
from peerglass._search.case import Case, origin
from peerglass.assignment import _safety, safety
from sizes import sized
from test_discovery import BASE, Flooding

pytestmark = pytest.mark.filterwarnings("error::UserWarning", "ignore:.*incomplete")

CONTENT = [
    {
        "name": "film",
        "size": "2 MiB",
        "publishers": 1,
        "publish_at": 11,
        "fetchers": 2,
        "fetch_at": 13,
    }
]
LABS = {
    "raft": pg.Scenario(protocol="raft", peers=3, duration=10),
    "files": pg.Scenario(peers=4, duration=20, lookup=[{"count": 2, "at": 12}]),
    "Kademlia": pg.Scenario(pg.Kademlia, peers=4, duration=20, lookup=[{"count": 2, "at": 12}]),
    "Swarm": pg.Scenario(pg.Swarm, peers=4, duration=20, content=CONTENT),
    "Discovery": BASE.but(protocol=Flooding, peers=6),
}


def stays_up() -> Any:
    """Returns an invariant with a memory, which only a crash violates."""
    started = set[int]()

    def stays_up(world: pg.World) -> None:
        assert all(world.peers[it].up for it in started), "a peer is down"
        started.update(int(peer) for peer in world.peers if peer.up)

    return stays_up


@pytest.mark.parametrize(
    "name",
    [
        pytest.param(it, marks=pytest.mark.long if it in ("Swarm", "Discovery") else ())
        for it in LABS
    ],
)
def test_a_hunt_finds_the_one_fault_that_violates_an_invariant(name: str, tmp_path: Path) -> None:
    lab = LABS[name].but(invariants=[stays_up()])
    lab.simulate(capture="off")
    kept = lab.hunt(runs=3, kinds=["lost", "healing-partition", "slow"])
    assert not kept and kept.runs == 3 and "stays_up" in kept.invariants
    found = lab.hunt(runs=50, kinds=["lost", "crash"])
    assert "a peer is down" in str(found) and [it["kind"] for it in found.path] == ["crash"]
    assert lab.hunt(runs=50, kinds=["lost", "crash"]).path == found.path
    assert found.run.count("kind == down")
    again = lab.recheck(found.save(tmp_path / "case.toml"))
    assert (again.path, again.runs) == (found.path, 1)
    assert str(again).splitlines()[:4] == str(found).splitlines()[:4]
    with pytest.raises(pg.InvariantViolated, match="a peer is down"):
        eval(f"lab.{found._result.again}", {"lab": lab.but(laws=stays_up()), "found": found})


def test_a_case_that_no_longer_fits_does_not_pass(tmp_path: Path) -> None:
    class Asked(pg.Kademlia):
        def on_command(self, command: Any, cx: pg.Context) -> None:
            super().on_command(command, cx)

    def always(world: pg.World) -> None: ...

    lab = pg.Scenario(Asked, peers=2, duration=15, invariants=[lambda world: False])
    file = lab.hunt(runs=1).save(tmp_path / "case.toml")
    fixed = lab.but(invariants=[lambda world: True])
    assert not fixed.recheck(file) and "and 9 with other seeds" in str(fixed.recheck(file))
    assert "no invariant `<lambda>`" in lab.but(invariants=[always]).recheck(file).gaps[0]
    assert "other asks" in fixed.but(asks=[pg.ask(0, ("get", 1), 14)]).recheck(file).gaps[0]
    for other in (LABS["raft"], LABS["files"], LABS["Discovery"]):
        with pytest.raises(pg.PeerglassError, match="is one of Kademlia, and the scenario runs"):
            other.recheck(file)
    with pytest.raises(pg.PeerglassError, match="one of another protocol"):
        pg.Scenario(pg.Protocol, peers=2).recheck(lab.hunt(runs=1))
    for text in ("", "seed = ", "# peerglass-case {}\nseed = 1", "# peerglass-case {\nseed = 1"):
        file.write_text(text, "utf-8")
        with pytest.raises(pg.PeerglassError, match="cannot read the counterexample"):
            fixed.recheck(file)


def test_only_a_case_of_an_earlier_version_breaks_ties_by_number(tmp_path: Path) -> None:
    lab = pg.Scenario(peers=2, duration=15, invariants=[lambda world: False])
    fixed = lab.but(invariants=[lambda world: True])
    file = lab.hunt(runs=1).save(tmp_path / "case.toml")
    assert pg.Scenario.from_file(file)["seeded_ties"] and not fixed.recheck(file)
    file.write_text(file.read_text("utf-8").replace("seeded_ties = true\n", ""), "utf-8")
    assert pg.Scenario.from_file(file)["seeded_ties"] is False and lab.recheck(file).broken
    assert "an earlier version saved it" in fixed.recheck(file).gaps[0]


@pytest.mark.long
@pytest.mark.parametrize("name", LABS)
def test_an_earlier_case_fits_only_a_protocol_that_still_runs_alike(
    name: str, tmp_path: Path
) -> None:
    lab = LABS[name].but(invariants=[lambda world: False])
    file = lab.hunt(runs=1).save(tmp_path / "case.toml")
    file.write_text(file.read_text("utf-8").replace("seeded_ties = true\n", ""), "utf-8")
    assert lab.recheck(file).broken
    found = lab.but(invariants=[lambda world: True]).recheck(file)
    assert found.decided == (name in ("raft", "Kademlia")), found


def test_a_case_keeps_the_parameters_that_shrinking_has_removed() -> None:
    lab = LABS["files"].but(kademlia={"k": 3})
    case = Case(LABS["files"].but(seed=1).to_toml(), None, origin(resolve(lab)))
    assert "kademlia" not in case.applied_to(resolve(lab), ())[0].to_toml()
    assert case.applied_to(resolve(lab.but(kademlia={"k": 4})), ())[0].source["kademlia.k"] == 4
    assert "may need the default" in case._replace(origin=None).applied_to(resolve(lab), ())[1][0]


def test_the_model_checker_gives_the_keys_and_commands_of_a_simulation() -> None:
    class Notes(pg.Kademlia):
        def on_command(self, command: Any, cx: pg.Context) -> None:
            cx.emit("got", command=repr(command), number=cx.ask, key=self.key)

    def got(world: Any) -> list[list[Any]]:
        return [[(it.command, it.number, it.key) for it in peer.events] for peer in world.peers]

    lab = LABS["Swarm"].but(protocol=Notes, peers=3, seed=7, asks=[pg.ask(1, "own", at=12)])
    sim = lab.start()
    sim.run_until(20)
    expected = got(sim)
    found = lab.check(0, reach=lambda world: got(world) == expected and len(world.history) == 4)
    assert found.reached and sum(map(len, expected)) == 7 and "seed 7" in found.assumed


def test_the_model_checker_refuses_an_ask_before_its_peer_has_joined() -> None:
    class Asked(pg.Kademlia):
        def on_command(self, command: Any, cx: pg.Context) -> None:
            cx.emit("asked" if command == "own" else "joined")

    lab = pg.Scenario(Asked, peers=2, lookup=[{"count": 1, "at": 11}])
    assert lab.but(asks=[pg.ask(1, "own", at=12)]).check(0, reach="asked").reached
    with pytest.raises(pg.PeerglassError, match="'own' reaches no handler"):
        lab.but(asks=[pg.ask(1, "own"), pg.ask(0, "later", at=12)]).check(0, reach="asked")


def test_a_counterexample_of_the_model_checker_keeps_its_seed() -> None:
    lab = pg.Scenario(pg.Kademlia, peers=2, seed=3, duration=20)
    key = lab.simulate(capture="off").states[0].key
    lab = lab.but(invariants=[lambda world: world.peers[0].state.key != key])
    assert not lab.but(seed=4).check(0) and lab.but(seed=4).recheck(lab.check(0)).broken


def test_the_model_checker_evaluates_python_on_a_built_in_protocol() -> None:
    def has_led(world: pg.World) -> bool:
        return any(it.name == "leader" for peer in world.peers for it in peer.events)

    raft = LABS["raft"]
    assert raft.check(0, reach=has_led).path == raft.check(0, reach="leader").path != []
    assert raft.check(0, reach=has_led).reached
    timed = raft.but(invariants=[lambda world: world.now < 0]).check(0, events=4)
    assert timed.broken is None and "reads `world.now`" in timed.gaps[-1]
    with pytest.raises(ZeroDivisionError) as raised:
        raft.but(invariants=[lambda world: 1 / (1 - world.peers[2].state.term) > 0]).check(0)
    assert "p2's timer fires" in raised.value.__notes__[-1]

    def interrupted(world: pg.World) -> None:
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        raft.but(invariants=[interrupted]).check(0)


def test_an_invariant_with_a_memory_accuses_no_built_in_protocol() -> None:
    terms: dict[int, int] = {}

    @safety()
    def rising(world: pg.World) -> None:
        for peer in world.peers:
            assert peer.state.term >= terms.get(int(peer), 0)
            terms[int(peer)] = peer.state.term

    _safety.caps.clear()
    found = LABS["raft"].but(invariants=[rising]).check(0, events=5)
    assert found.broken is None and "`rising` remembers" in found.gaps[-1]
    assert not terms and not _safety.caps


def test_a_memory_that_no_search_can_see_accuses_no_built_in_protocol() -> None:
    calls = itertools.count()
    found = LABS["raft"].but(invariants=[lambda world: next(calls) != 3]).check(0, events=5)
    assert found.broken is None and not found.decided and "does not repeat" in found.gaps[-1]


def test_what_earlier_runs_have_left_in_a_variable_accuses_no_class() -> None:
    restarted = set[int]()

    class Notes(pg.Kademlia):
        def restart(self, cx: pg.Context) -> None:
            super().restart(cx)
            assert cx.me.number not in restarted
            restarted.add(cx.me.number)

    found = pg.Scenario(Notes, peers=4, duration=20).hunt(runs=12, kinds=["crash"], max_faults=1)
    assert not found.decided and "fails only once" in found.gaps[0]


def test_a_violation_comes_with_the_variables_that_no_search_can_reset() -> None:
    starts = itertools.count()

    class Counts(pg.Kademlia):
        def restart(self, cx: pg.Context) -> None:
            super().restart(cx)
            self.number = next(starts)

    lab = pg.Scenario(Counts, peers=2, duration=20)
    lab = lab.but(invariants=[lambda it: all(getattr(p.state, "number", 0) < 2 for p in it.peers)])
    assert "`starts` changed" in str(lab.hunt(runs=99, kinds=["crash"], max_faults=1).gaps)


def test_the_system_clock_is_a_gap_of_a_simulated_hunt() -> None:
    class Stamps(pg.Kademlia):
        def start(self, cx: pg.Context) -> None:
            super().start(cx)
            self.since = time.time()

    assert "uses `time.time`" in str(pg.Scenario(Stamps, peers=2, duration=20).hunt(runs=1).gaps)


def test_a_hunt_repeats_a_run_with_faults() -> None:
    seen = []

    class Remembers(pg.Kademlia):
        def start(self, cx: pg.Context) -> None:
            super().start(cx)
            if cx.now > 0 and (cx.me, cx.now) in seen:
                cx.send(0, "again")
            seen.append((cx.me, cx.now))

        def on_message(self, sender: pg.Peer, message: Any, cx: pg.Context) -> None:
            if message != "again":
                super().on_message(sender, message, cx)

    lab = pg.Scenario(Remembers, peers=3, duration=5, join={"within": 0})
    assert "when it is repeated" in str(lab.hunt(runs=12, kinds=["crash"]).gaps)


def test_an_order_that_no_longer_fits_does_not_pass(tmp_path: Path) -> None:
    file = LABS["raft"].check(0, reach="leader").save(tmp_path / "case.toml")
    assert not LABS["raft"].recheck(file)
    file.write_text(file.read_text("utf-8").replace('"timer"', '"crash"'), "utf-8")
    assert "event 5 is impossible" in LABS["raft"].recheck(file).gaps[0]


def test_a_built_in_protocol_keeps_its_own_invariants_and_faults() -> None:
    lab = pg.Scenario.from_file(Path(__file__).resolve().parents[2] / "labs/leader.toml")
    proposals = {"kind": "propose", "rate": "5 /s", "from": 1, "until": 15}
    lab = sized(lab.but(duration=20, workload=[proposals], fault=[], expect=[]), lab)
    own = lab.hunt(runs=50, kinds=["byzantine"])
    found = lab.but(invariants=[lambda world: True]).hunt(runs=50, kinds=["byzantine"])
    assert found.runs == own.runs and {"<lambda>", "log-matching"} < {*found.invariants}
    assert "`log-matching` is violated" in str(found.broken)


def test_at_rest_invariants_are_evaluated_or_a_gap(tmp_path: Path) -> None:
    def has_contacts(world: pg.World) -> bool:
        return all(peer.state.keys for peer in world.peers)

    lab = LABS["Kademlia"].but(at_rest=[has_contacts])
    kept = lab.hunt(runs=3, kinds=["copied"])
    assert not kept and kept.rested
    never = lab.but(at_rest=[lambda world: False])
    assert never.recheck(never.hunt(runs=1).save(tmp_path / "case.toml")).broken
    (gap,) = lab.but(at_rest=[lambda world: True]).hunt(runs=4, kinds=["crash"]).gaps
    assert "of 4 runs, the `at_rest` invariants were not evaluated" in gap


def test_a_brief_violation_is_found_or_the_report_says_that_it_samples() -> None:
    class Brief(pg.Kademlia):
        is_bad = False

        def start(self, cx: pg.Context) -> None:
            super().start(cx)
            cx.wake_in(3.01, "flip")
            cx.wake_in(3.02, "flip")

        def on_timer(self, timer: Any, cx: pg.Context) -> None:
            if timer == "flip":
                self.is_bad = not self.is_bad
            else:
                super().on_timer(timer, cx)

    def is_good(world: pg.World) -> bool:
        return not any(peer.up and peer.state.is_bad for peer in world.peers)

    lab = LABS["Kademlia"].but(protocol=Brief, invariants=[is_good])
    assert lab.hunt(runs=1).broken
    assert "21 evaluations" in str(lab.but(every_event=False).hunt(runs=1))
    seen: list[float] = []
    raft = LABS["raft"].but(peers=9, invariants=[lambda world, note=seen.append: note(world.now)])
    assert "21 evaluations" not in str(raft.hunt(runs=1)) and len(seen) > 21


def test_a_violation_of_safety_keeps_its_cap() -> None:
    lab = LABS["Kademlia"].but(invariants=[safety(0.3)(stays_up())])
    _safety.caps.clear()
    assert not lab.hunt(runs=2, kinds=["lost"]) and not _safety.caps
    assert lab.hunt(runs=50, kinds=["lost", "crash"]).broken and _safety.caps == {0.3}
    _safety.caps.clear()


@pytest.mark.parametrize("name", ["plain", "Kademlia"])
def test_a_search_neither_invents_a_cap_nor_loses_an_earlier_one(name: str) -> None:
    lab = LABS.get(name, pg.Scenario(pg.Protocol, peers=2)).but(peers=2)
    lab = lab.but(invariants=[safety(0.3)(stays_up())])
    _safety.caps.clear()
    with pytest.raises(pg.InvariantViolated):
        lab.simulate(faults=pg.crash(0, at=15), capture="off")
    assert lab.hunt(runs=2, kinds=["lost"]).broken is None and _safety.caps == {0.3}
    _safety.caps.clear()


def test_an_unfounded_accusation_leaves_no_cap() -> None:
    class Once(pg.Protocol):
        count = 0

        def on_command(self, command: None, cx: pg.Context) -> None:
            self.count = 1

    counts = [0, 0]

    @safety()
    def rising(world: pg.World) -> None:
        assert all(peer.state.count >= counts[int(peer)] for peer in world.peers)
        counts[:] = [peer.state.count for peer in world.peers]

    _safety.caps.clear()
    asks = [pg.ask(0, None), pg.ask(1, None)]
    found = pg.Scenario(Once, peers=2, asks=asks, invariants=[rising]).check(0)
    assert found.broken is None and found.gaps and not _safety.caps


def test_the_note_of_an_exception_names_the_call_that_raises_it_again() -> None:
    class Fragile(pg.Kademlia):
        def restart(self, cx: pg.Context) -> None:
            raise KeyError("no table")

    lab = LABS["Kademlia"].but(protocol=Fragile, invariants=[lambda world: True])
    crash = pg.crash(1, at=15) | {"for": "1 s"}
    for call in (lambda: lab.hunt(runs=50), lambda: lab.simulate(faults=crash)):
        with pytest.raises(KeyError) as raised:
            call()
        (note,) = [it for it in raised.value.__notes__ if "again" in it]
        with pytest.raises(KeyError) as repeated:
            eval(f"lab.{note.partition('; ')[2].removesuffix(' raises it again')}", {"lab": lab})
        assert repeated.value.__notes__[0].partition(";")[0] == note.partition(";")[0]


FRAGILE = """
import peerglass as pg

class Fragile(pg.Kademlia):
    def restart(self, cx):
        raise KeyError("no table")

scenario = pg.Scenario(Fragile, peers=4, duration=20)
"""


def test_the_command_reports_an_exception_with_its_fault(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.chdir(tmp_path)
    (file := tmp_path / "fragile.py").write_text(FRAGILE, "utf-8")
    options = {"method": "hunt", "json": True, "peers": None, "arguments": {"seed": 1, "runs": 50}}
    assert _search_command.main([json.dumps(options), str(file)]) == 4
    said = json.loads(capsys.readouterr().out)
    assert "no table" in said["says"] and len(said["events"]) == 2 and "crash" in said["events"][1]
