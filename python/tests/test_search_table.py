"""Every search, from Python and from the command line, on every kind of protocol."""

from __future__ import annotations

import json
import runpy
import sys
from pathlib import Path
from typing import Any, NamedTuple

import pytest
from programs import python

pytestmark = [pytest.mark.untraced, pytest.mark.filterwarnings("ignore:.*incomplete")]

LABS = """
import peerglass as pg

def files(k):
    stored = {"exponent": 0.0, "items": 10, "size": "16 KiB"}
    workload = {"kind": "publish", "count": 10, "from": 6, "until": 30, "popularity": stored}
    liars = {"kind": "byzantine", "behaviour": "equivocate", "who": {"range": "0..20"}, "at": 5}
    keys = {"peers": 30, "duration": 40, "join": {"within": 4}, "kademlia": {"k": k}}
    return pg.Scenario(workload=[workload], faults=[liars], **keys)

files_wrong, files_right = files(2), files(20)

raft = pg.Scenario(protocol="raft", peers=3, duration=5, join={"within": 0})
goal_wrong, goal_right = raft, raft.but(raft={"pre_vote": True})

def leaders(by_term):
    def one_leader(world):
        states = [it.state for it in world.peers if it.state]
        leading = [it.term for it in states if it.role == "leader"]
        assert len(leading) == len(set(leading))
        assert by_term or sum(it.role != "follower" for it in states) <= 1
    return raft.but(invariants=[one_leader])

raft_wrong, raft_right = leaders(by_term=False), leaders(by_term=True)

class Bank(pg.Protocol):
    is_wrong = False
    def start(self, cx):
        self.balance = 0
    def on_command(self, amount, cx):
        cx.send(1, amount)
    def on_message(self, sender, amount, cx):
        self.balance = self.balance * self.is_wrong + amount

def paid_once(world):
    return world.peers[1].state.balance <= 10

class Table(pg.Kademlia):
    is_wrong = False
    def forget(self, peer):
        self.keys.pop(peer, None) if self.is_wrong else super().forget(peer)

def tables_agree(world):
    for state in (peer.state for peer in world.peers if peer.up):
        assert sorted(sum(state.buckets.values(), [])) == sorted(state.keys)

class Counting:
    is_wrong = False
    def on_have(self, file, sender, have, cx):
        super().on_have(file, sender, have, cx)
        if self.is_wrong:
            file.have.update(have.blocks)

class Swarm(Counting, pg.Swarm): ...
class Torrent(Counting, pg.BitTorrent): ...

def blocks_are_received(world):
    files = [it for peer in world.peers if peer.up for it in peer.state.files.values()]
    return all(file.received or not file.have for file in files if file.operation)

class Asking(pg.Discovery):
    finding, is_wrong = (), False
    def start(self, cx):
        self.items, self.asks = set(), set()
    def announce(self, item, cx):
        self.items.add(item)
        cx.done(cx.ask)
    def find(self, item, cx):
        self.asks.add(cx.ask)
        cx.send(1 - cx.me.number, (cx.ask, item))
    def on_message(self, sender, message, cx):
        if isinstance(message[1], bytes):
            cx.send(sender, (message[0], message[1] in self.items))
        elif message[0] in self.asks or self.is_wrong:
            self.asks.discard(message[0])
            cx.done(message[0], pg.Holders([sender] * message[1]))

def ended_once(world):
    ended = [it.ask for peer in world.peers for it in peer.events if it.name == "done"]
    return len(ended) == len(set(ended))

film = {"name": "film", "size": "16 KiB", "publishers": 1, "fetchers": 1}
shared = {"content": [film | {"publish_at": 2, "fetch_at": 4}], "invariants": blocks_are_received}
searches = [{"kind": "announce", "count": 1, "from": 2}, {"kind": "find", "count": 1, "from": 4}]
for name, (protocol, keys) in {
    "plain": (Bank, {"asks": [pg.ask(0, 10)], "invariants": paid_once}),
    "kademlia": (Table, {"lookup": [{"count": 1, "at": 4}], "invariants": tables_agree}),
    "swarm": (Swarm, shared),
    "torrent": (Torrent, shared),
    "discovery": (Asking, {"workload": searches, "invariants": ended_once}),
}.items():
    lab = pg.Scenario(protocol, peers=2, duration=15, join={"within": 1}, **keys)
    globals()[f"{name}_right"] = lab
    globals()[f"{name}_wrong"] = lab.but(parameters={"is_wrong": True})
"""

CLOCK = ("a handler reads the clock",)
RAFT = (*CLOCK, "a handler draws random numbers", "a handler reads the keys")


class Cell(NamedTuple):
    name: str
    method: str
    options: dict[str, Any]
    says: str
    gaps: tuple[str, ...] = ()
    """How the gaps begin that a search of the correct twin has."""


CELLS = [
    Cell("files", "hunt", {"runs": 12, "kinds": ["lost"]}, "`values`"),
    # The built-in protocols that the model checker takes have no known bug, so it gets a goal.
    Cell("goal", "check", {"max_faults": 0, "events": 6, "reach": "leader"}, "leader", RAFT),
    Cell("raft", "hunt", {"runs": 8, "kinds": ["crash"]}, "`one_leader`"),
    Cell("raft", "check", {"max_faults": 1, "events": 7, "kinds": ["early"]}, "`one_leader`", RAFT),
    Cell("plain", "hunt", {"runs": 100, "kinds": ["copied"]}, "`paid_once`"),
    Cell("plain", "check", {"max_faults": 1, "kinds": ["copied"]}, "`paid_once`"),
    Cell("kademlia", "hunt", {"runs": 20, "kinds": ["lost"]}, "`tables_agree`"),
    Cell("kademlia", "check", {"max_faults": 1, "events": 10, "kinds": ["lost"]}, "`tables_agree`"),
    *(
        cell
        for name in ("swarm", "torrent")
        for cell in (
            Cell(name, "hunt", {"runs": 3, "kinds": ["lost"]}, "`blocks_are_received`"),
            Cell(name, "check", {"max_faults": 0, "events": 11}, "`blocks_are_received`", CLOCK),
        )
    ),
    Cell("discovery", "hunt", {"runs": 30, "kinds": ["copied"]}, "`ended_once`"),
    Cell("discovery", "check", {"max_faults": 1, "kinds": ["copied"]}, "`ended_once`"),
]

Verdict = tuple[str | None, list[str]]
"""What is violated or reached, and the gaps."""


class InPython:
    def __init__(self) -> None:
        self._labs = runpy.run_path("labs.py")

    def search(self, name: str, cell: Cell) -> Verdict:
        found = getattr(self._labs[name], cell.method)(**cell.options)
        if found.broken or found.reached:
            assert found.run.count("kind == up") and cell.says in str(found)
            assert self._labs[name].recheck(found).broken or found.reached
            found.save("case.txt")
        return found._summary()["says"], [*found.gaps]

    def recheck(self, name: str) -> Verdict:
        found = self._labs[name].recheck("case.txt")
        assert bool(found) == bool(found.broken or found.gaps) and str(found)
        return found.broken, [*found.gaps]


class OnCommandLine:
    def search(self, name: str, cell: Cell) -> Verdict:
        flags = ["--out", "case.txt"] if name.endswith("wrong") else []
        for key, value in cell.options.items():
            if key == "runs":
                key, value = "seeds", f"1..{value + 1}"
            flags += [
                f"--{key.replace('_', '-')}",
                ",".join(value) if key == "kinds" else str(value),
            ]
        codes = (0, 3) if "reach" in cell.options else (4, 0)
        return self._run(codes[name.endswith("right")], cell.method, f"labs.py:{name}", *flags)

    def recheck(self, name: str) -> Verdict:
        code = 4 if name.endswith("wrong") and name != "goal_wrong" else 0
        return self._run(code, "recheck", f"labs.py:{name}", "case.txt")

    def _run(self, code: int, *words: str) -> Verdict:
        said = json.loads(python("-m", "peerglass", *words, "--json", code=code).stdout)
        return said["says"], said["gaps"]


@pytest.fixture(autouse=True)
def folder(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [*sys.path])
    Path("labs.py").write_text(LABS, "utf-8")


def case(cell: Cell, entrance: type) -> Any:
    """The command calls the same searches as Python, so the default tier gives it one cell."""
    name = f"{cell.name}-{cell.method}"
    if entrance is InPython:
        is_long = name in (
            "raft-hunt",
            "kademlia-hunt",
            "swarm-check",
            "torrent-check",
            "torrent-hunt",
        )
    else:
        is_long = name != "goal-check"
    marks = pytest.mark.long if is_long else ()
    return pytest.param(cell, entrance, id=f"{name}-{entrance.__name__}", marks=marks)


@pytest.mark.parametrize(
    ("cell", "entrance"), [case(cell, it) for cell in CELLS for it in (InPython, OnCommandLine)]
)
def test_a_search_finds_the_bug_and_passes_its_twin(cell: Cell, entrance: Any) -> None:
    user, wrong, right = entrance(), f"{cell.name}_wrong", f"{cell.name}_right"
    assert cell.says in user.search(wrong, cell)[0]
    says, gaps = user.search(right, cell)
    assert says is None and len(gaps) == len(cell.gaps), gaps
    assert all(gap.startswith(start) for gap, start in zip(gaps, cell.gaps, strict=True))
    if "reach" in cell.options:
        assert user.recheck(wrong) == (None, [])
    else:
        assert cell.says in user.recheck(wrong)[0]
        assert user.recheck(right) == (None, [])
