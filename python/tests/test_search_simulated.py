"""`hunt` of what only the simulator runs: classes with workloads, and built-in protocols under
Python invariants."""

from __future__ import annotations

import json
import tomllib
from pathlib import Path
from typing import Any

import peerglass as pg
import pytest
from peerglass import _search_command
from peerglass.assignment import _safety, safety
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


@pytest.mark.parametrize("name", LABS)
def test_a_hunt_finds_the_one_fault_that_violates_an_invariant(name: str, tmp_path: Path) -> None:
    lab = LABS[name].but(invariants=[stays_up()])
    lab.simulate(capture="off")
    kept = lab.hunt(runs=3, kinds=["lost", "healing-partition", "slow"])
    assert not kept and kept.runs == 3 and "stays_up" in kept.invariants
    found = lab.hunt(runs=50, kinds=["lost", "crash"])
    assert "a peer is down" in str(found) and [it["kind"] for it in found.path] == ["crash"]
    assert lab.hunt(runs=50, kinds=["lost", "crash"]).path == found.path
    assert found.run.count("kind == down")
    file, fresh = found.save(tmp_path / "case.toml"), lab.but(invariants=[stays_up()])
    if lab.protocol:
        case = fresh.but(tomllib.loads(file.read_text("utf-8")))
    else:
        case = pg.Scenario.from_file(file).but(invariants=[stays_up()])
    with pytest.raises(pg.InvariantViolated, match="a peer is down"):
        case.simulate(capture="off")
    with pytest.raises(pg.InvariantViolated, match="a peer is down"):
        eval(f"lab.{found._answer['again']}", {"lab": lab.but(laws=stays_up()), "found": found})
    with pytest.raises(pg.PeerglassError, match="use `hunt`"):
        lab.check()
    with pytest.raises(pg.PeerglassError, match="is a scenario"):
        lab.recheck(file)


def test_a_built_in_protocol_keeps_its_own_invariants_and_faults() -> None:
    lab = pg.Scenario.from_file(Path(__file__).resolve().parents[2] / "labs/leader.toml")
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
    text = never.hunt(runs=1).save(tmp_path / "case.toml").read_text("utf-8")
    with pytest.raises(pg.InvariantViolated):
        never.but(tomllib.loads(text)).simulate()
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
    for sampled in lab.but(every_event=False), LABS["raft"].but(invariants=[lambda world: True]):
        assert "21 evaluations" in str(sampled.hunt(runs=1))


def test_a_violation_of_safety_keeps_its_cap() -> None:
    lab = LABS["Kademlia"].but(invariants=[safety(0.3)(stays_up())])
    _safety.caps.clear()
    assert not lab.hunt(runs=2, kinds=["lost"]) and not _safety.caps
    assert lab.hunt(runs=50, kinds=["lost", "crash"]).broken and _safety.caps == {0.3}
    _safety.caps.clear()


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
    (file := tmp_path / "fragile.py").write_text(FRAGILE, "utf-8")
    options = {"method": "hunt", "json": True, "peers": None, "arguments": {"seed": 1, "runs": 50}}
    assert _search_command.main([json.dumps(options), str(file)]) == 4
    said = json.loads(capsys.readouterr().out)
    assert "no table" in said["says"] and len(said["events"]) == 2 and "crash" in said["events"][1]
