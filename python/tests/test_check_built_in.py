"""The model check of every built-in protocol, from Python and from the command line."""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import Any

import peerglass as pg
import pytest
from peerglass import _native
from programs import python
from sizes import sized

pytestmark = pytest.mark.filterwarnings("ignore:.*incomplete")

PROTOCOLS = [name for name in _native.protocol_names() if name != "files"]
OPERATIONS = {"raft": ["propose"], "can": ["lookup"], "mesh": ["broadcast"]}
OPERATIONS |= {name: ["send"] for name in ("mail", "mix")}
OPERATIONS |= {name: [] for name in ("swim", "epidemic", "pow", "choking")}
UNCHECKED = {
    "mail": ["arrival"],
    "mesh": ["once"],
    "mix": ["once"],
    "epidemic": ["all-informed"],
    "can": ["neighbours"],
    "pow": ["common-prefix"],
}


@pytest.fixture(autouse=True)
def folder(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.chdir(tmp_path)


def small(protocol: str, keys: str = "") -> pg.Scenario:
    """Writes a scenario with the fewest peers and one operation of each kind to `small.toml`."""
    peers = 6 if protocol == "mix" else 2
    text = f"title = 'small'\nprotocol = '{protocol}'\npeers = {peers}\nduration = '60 s'\n{keys}\n"
    text += "mix = { mixes = 3, providers = 1 }\n" * (protocol == "mix")
    for number, kind in enumerate(OPERATIONS.get(protocol, ["announce", "find"]), 1):
        text += f"[[workload]]\nkind = '{kind}'\ncount = 1\nfrom = '30 s'\n"
        text += f"who.peers = [{peers - number}]\n"
    Path("small.toml").write_text(text, "utf-8")
    return pg.Scenario.from_file("small.toml")


def command(code: int, *flags: str) -> Any:
    done = python("-m", "peerglass", "check", "small.toml", *flags, "--json", code=code)
    return json.loads(done.stdout) if code != 2 else done.stdout + done.stderr


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_both_entrances_check_it_and_name_the_invariants_that_they_skip(protocol: str) -> None:
    lab = small(protocol)
    events = lab["peers"] + (sized(1, 3) if protocol == "mix" else sized(3, 6))
    found = lab.check(1, events=events)
    assert not found.broken and found.states > 10, found
    skipped = re.findall(r"invariant `(.*?)`", " ".join(found.gaps))
    assert skipped == UNCHECKED.get(protocol, []) and not {*skipped} & {*found.invariants}
    if protocol in sized(["mail", "chord", "can"], PROTOCOLS):
        said = command(0, "--max-faults", "1", "--events", str(events))
        assert (said["states"], said["gaps"]) == (found.states, [*found.gaps])
        assert said["invariants"] == [*found.invariants]


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_a_python_invariant_can_fail_and_its_counterexample_replays(protocol: str) -> None:
    def stays_up(world: Any) -> None:
        assert world.peers[1].up

    lab = small(protocol).but(invariants=[stays_up])
    found = lab.check(1, events=lab["peers"] + 1)
    assert found.broken and "diverges" not in str(found)
    assert lab.recheck(found.save("case.toml")).broken == found.broken


def test_sim_does_not_pass_the_counterexample_of_a_python_invariant() -> None:
    def stays_up(world: Any) -> None:
        assert world.peers[1].up

    case = small("raft").but(invariants=[stays_up]).check(1, events=3).save("case.toml")
    sim = ["-m", "peerglass", "sim", "case.toml"]
    python(*sim)
    done = python(*sim, "--check", code=2)
    assert not done.stdout and "`peerglass recheck SCENARIO.py case.toml`" in done.stderr
    text = case.read_text("utf-8").replace('["stays_up"]', "[]", 1)
    for protocol, code in [("raft", 0), ("Discovery", 2)]:
        case.write_text(text.replace("raft", protocol, 1), "utf-8")
        python(*sim, "--check", code=code)


def test_a_merchant_that_waits_for_no_confirmation_is_cheated() -> None:
    attack = "pow = {{ attack = 'double-spend', confirmations = {} }}"
    small("pow", attack.format(0))
    said = command(4, "--max-faults", "0", "--events", "14")
    assert said["law"] == "no-double-spend" and "diverges" not in str(said["events"])
    python("-m", "peerglass", "sim", said["case"]["file"], "--check", "--out", "run", code=4)
    assert not small("pow", attack.format(6)).check(0, events=14).broken


def test_what_cannot_be_checked_is_refused_with_a_remedy() -> None:
    lab = small("epidemic")
    assert "there are panic" in command(2, "--invariants", "all-informed")
    assert lab.but(peers=32).check(0, events=32).states
    with pytest.raises(pg.PeerglassError, match="at most 32 peers: use fewer"):
        lab.but(peers=33).check(0, events=33)
    with pytest.raises(pg.PeerglassError, match=r"driver that moves its blocks.*kademlia.*hunt"):
        pg.Scenario(peers=2).check()
