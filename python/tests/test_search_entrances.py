"""Both searches, from Python and from the command line, on Raft and on a Python class."""

from __future__ import annotations

import json
import sys
from pathlib import Path
from typing import Any

import peerglass as pg
import pytest
from peerglass import _search_command
from programs import python
from sizes import long_after, sized

pytestmark = pytest.mark.filterwarnings("ignore:.*incomplete")

BANK = """
import peerglass as pg

class Bank(pg.Protocol):
    def start(self, cx):
        self.balance = 0
        print("started")
    def on_command(self, amount, cx):
        cx.send(1, amount)
    def on_message(self, sender, amount, cx):
        self.balance += amount

def paid_once(world):
    assert not world.peers[1].up or world.peers[1].state.balance <= 10, "paid twice"

lab = pg.Scenario(Bank, peers=2, asks=[pg.ask(0, 10)], invariants=[paid_once])
"""
RAFT = Path(__file__).resolve().parents[2] / "labs/leader.toml"


@pytest.fixture(autouse=True)
def folder(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [*sys.path])
    Path("bank.py").write_text(BANK, "utf-8")


def command(code: int, *words: str) -> Any:
    done = python("-m", "peerglass", *words, "--json", code=code)
    return json.loads(done.stdout) if done.stdout else done.stderr


@pytest.mark.parametrize(("method", "limit"), [("check", []), ("hunt", ["--seeds", "1..201"])])
def test_the_commands_search_a_class_as_python_does(method: str, limit: list[str]) -> None:
    lab = _search_command._scenario(Path("bank.py"), "", None)
    options = {"runs": 200} if limit else {}
    found = getattr(lab, method)(max_faults=2, kinds=["copied", "healing-partition"], **options)
    flags = [method, "bank.py", "--max-faults", "2", *limit, "--kinds"]
    said = command(4, *flags, "copied,healing-partition")
    assert (said["says"], said["states"]) == (found.broken, found.states)
    assert lab.recheck(said["case"]["file"]).path == found.path
    said = command(0, *flags, "lost,partition")
    assert (said["invariants"], said["case"]) == (["paid_once"], None)


def test_the_command_fails_on_a_case_that_no_longer_fits() -> None:
    case = command(4, "check", "bank.py")["case"]["file"]
    Path("bank.py").write_text(BANK.replace("paid_once", "renamed").replace("+=", "="), "utf-8")
    assert "no longer fits" in command(1, "recheck", "bank.py", case)["gaps"][0]
    case = command(4, "hunt", str(RAFT), "--seeds", "1..51", "--kinds", "byzantine")["case"]["file"]
    assert "log-matching" in command(4, "recheck", str(RAFT), case)["says"]


def test_the_command_takes_the_number_of_peers_from_the_case() -> None:
    case = command(4, "check", "bank.py", "--peers", "3")["case"]["file"]
    assert "paid twice" in command(4, "recheck", "bank.py", case)["says"]


@pytest.mark.parametrize(
    ("words", "remedy"),
    long_after(
        4,
        [
            ("recheck bank.found.json bank.py", "`peerglass recheck bank.py bank.found.json`"),
            ("check bank.py:paid_once", "An invariant belongs in the Scenario's `invariants`"),
            ("hunt bank.py --byzantine", "`--kinds byzantine`"),
            ("hunt bank.py --check paid_once", "the `invariants` of its Scenario"),
            ("check bank.py --invariants paid_once", "the `invariants` of its Scenario"),
            ("recheck case.toml bank.py:lab", "`peerglass recheck bank.py:lab case.toml`"),
            ("recheck a.hunt-3.toml a.toml", "`peerglass recheck a.toml a.hunt-3.toml`"),
        ],
    ),
)
def test_a_mistaken_command_gets_its_remedy(words: str, remedy: str) -> None:
    said = python("-m", "peerglass", *words.split(), code=2).stderr
    assert remedy in " ".join(said.split()) and "Traceback" not in said


def test_the_default_seeds_count_if_they_are_given() -> None:
    flags = ["--seeds", "0..100", "--seconds", "600", "--kinds", "lost"]
    assert command(0, "hunt", "bank.py", *flags)["runs"] == 100


def test_a_failure_to_save_is_no_violation(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pg.Found, "save", lambda *_: Path("no/file").touch())
    options = {"method": "check", "json": False, "peers": None, "arguments": {}}
    assert _search_command.main([json.dumps(options), "bank.py"]) == 1


BEATS = """
def beat(self, cx):
    for _ in range(100):
        cx.emit("beat")
    cx.wake_in(1)
Bank.start, Bank.on_timer = beat, lambda self, timer, cx: beat(self, cx)
lab = pg.Scenario(Bank, peers=1, at_rest=[lambda world: True])
"""


@pytest.mark.parametrize(
    ("more", "method", "field", "says"),
    [
        (BEATS, "check", "gaps", "never evaluated"),
        (BEATS, "hunt", "duration", "10 s of the scenario's 30 s, because runs were cut at"),
        ("Bank.on_command = lambda self, amount, cx: 1 / 0", "check", "says", "ZeroDivisionError"),
    ],
)
def test_the_json_has_the_whole_verdict(
    more: str, method: str, field: str, says: str, capsys: pytest.CaptureFixture[str]
) -> None:
    Path("bank.py").write_text(BANK + more, "utf-8")
    limits = {"states": 50} if method == "check" else {"seed": 1, "runs": 1}
    options = {"method": method, "json": True, "peers": None, "arguments": limits}
    _search_command.main([json.dumps(options), "bank.py"])
    assert says in str(json.loads(capsys.readouterr().out)[field])


def test_python_checks_raft_as_the_command_does() -> None:
    lab = pg.Scenario.from_file(RAFT).but(peers=3, faults=[], workload=[])
    found = lab.check(1, kinds=["healing-partition"], events=6)
    Path("three.toml").write_text(lab.to_toml(), "utf-8")
    flags = ["--max-faults", "1", "--kinds", "healing-partition", "--events", "6"]
    said = command(0, "check", "three.toml", *flags)
    assert (said["states"], said["gaps"]) == (found.states, [*found.gaps])
    assert said["invariants"] == [*found.invariants] and "election-safety" in str(found)
    assert found.broken is None and found.states > lab.check(0, events=6).states
    elected = lab.check(0, reach="leader")
    assert elected.reached and "reports leader" in str(elected) and elected.path
    assert elected.run.count("type == leader") == 1
    assert pg.Scenario.from_file(elected.save("elected.toml"))["order"] == elected.path


def test_python_hunts_raft_as_the_command_does() -> None:
    lab = pg.Scenario.from_file(RAFT)
    kept = lab.hunt(runs=2, kinds=["crash", "healing-partition"])
    assert not kept and kept.runs == 2 and "same rate" in str(kept)
    found = lab.hunt(runs=50, kinds=["byzantine"])
    said = command(4, "hunt", str(RAFT), "--seeds", "1..51", "--kinds", "byzantine")
    assert said["seeds"] == found.runs and found.broken
    assert pg.Scenario.from_file(said["case"]["file"])["fault"] == found.path
    with pytest.raises(pg.InvariantViolated):
        pg.Scenario.from_file(found.save("case.toml")).but(builtin_laws=True).simulate()
    assert found.run.count("kind == sent")


def test_a_crash_keeps_the_disk_unless_that_is_among_the_faults() -> None:
    lab = pg.Scenario.from_file(RAFT)
    proposals = {"kind": "propose", "rate": "5 /s", "from": 1, "until": 15}
    lab = sized(lab.but(duration=20, workload=[proposals], fault=[], expect=[]), lab)
    found = lab.hunt(runs=300, kinds=["crash", "disk"])
    assert found.broken and not lab.hunt(runs=max(found.runs, 30), kinds=["crash"])


def test_what_a_search_cannot_do_is_refused() -> None:
    raft = pg.Scenario(protocol="raft", peers=3)
    with pytest.raises(pg.PeerglassError, match=r"cannot be compared.*hunt"):
        pg.Scenario(peers=3, invariants=[lambda world: True]).check()
    with pytest.raises(pg.PeerglassError, match="built-in protocol injects"):
        raft.check(kinds=["freeze"])
    with pytest.raises(pg.PeerglassError, match="choose from lost"):
        raft.check(kinds=[pg.loss(0.1)])  # pyright: ignore[reportArgumentType]
    with pytest.raises(pg.PeerglassError, match="is Python"):
        pg.Scenario.from_file("bank.py")
    assert "with Python" in command(2, "sim", "bank.py")
    for flag in ("--keep-going", "--shrink=9"):
        assert "does not apply" in command(2, "hunt", flag, "bank.py")


IN_MAIN = "del lab\nif __name__ == '__main__':\n    pg.Scenario(Bank, peers=2, invariants=[bool])"


@pytest.mark.parametrize(
    ("more", "target", "code", "says"),
    [
        ("", "bank.py", 4, "case     bank.found.json"),
        ("", "bank.py:Bank", 0, "no invariants were given"),
        ("def scenario(): return pg.Scenario(protocol='raft')", "bank.py", 0, "log-matching"),
        ("other = lab", "bank.py", 2, "choose one, as in bank.py:lab"),
        ("del lab, Bank", "bank.py", 2, "defines no Scenario"),
        ("", "bank.py:Bank", 0, "so Bank gets no asks"),
        ("del lab", "bank.py", 0, "so Bank gets no asks and no invariants: add `scenario"),
        (IN_MAIN, "bank.py", 2, "outside any function or `if`"),
        ("Bank.on_command = lambda *_: exit()", "bank.py", 2, "calls `sys.exit`: use `assert`"),
        ("def f(:", "bank.py", 2, "SyntaxError"),
        ("", "bank.py:nothing", 2, "defines no `nothing`"),
        ("scenario = 1", "bank.py", 2, "gives a value of type int"),
        ("", "missing.py", 2, "cannot read missing.py"),
        ("1 / 0", "bank.py", 2, "ZeroDivisionError"),
        ("Bank.on_command = lambda self, amount, cx: 1 / 0", "bank.py", 4, "ZeroDivisionError"),
        ("Bank.on_command = lambda self, amount, cx: cx.send(9, 1)", "bank.py", 4, "p9"),
        ("raise SystemExit", "bank.py", 2, "calls `sys.exit`"),
        ("raise KeyboardInterrupt", "bank.py", 130, "interrupted"),
        ("open('bank.found.json', 'w').close()", "bank.py", 4, "was not saved"),
    ],
)
def test_a_file_names_its_scenario(
    more: str, target: str, code: int, says: str, capsys: pytest.CaptureFixture[str]
) -> None:
    Path("bank.py").write_text(BANK + more, "utf-8")
    options = {"method": "check", "json": False, "peers": 2, "arguments": {"states": 500}}
    assert _search_command.main([json.dumps(options), target]) == code
    assert says in "".join(capsys.readouterr())
