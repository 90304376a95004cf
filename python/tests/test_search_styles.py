"""A verdict and a grade do not depend on the style in which a protocol is written.

One election is written in many styles, which differ in how the voter remembers its vote. The wrong
version forgets that vote when the winner thanks it.
"""

from __future__ import annotations

import contextlib
import importlib.util
import itertools
import sys
from pathlib import Path
from types import ModuleType
from typing import NamedTuple

import peerglass as pg
import pytest
from assignments import graded, warm
from generated import seeds
from peerglass.assignment import _failure, _gradebook, layout, reports
from peerglass.assignment.task import Task
from peerglass.world import World
from sizes import long_after, long_unless, sized

pytestmark = pytest.mark.filterwarnings("ignore:.*incomplete")

ELECTION = """
import enum, functools, logging, pathlib
import peerglass as pg
{style.head}

class Election(pg.Protocol):
    {style.member}
    def start(self, cx):
        self.leads = False
        {style.clear}
    def on_command(self, command, cx):
        cx.send(2, "vote")
    def on_message(self, sender, message, cx):
        if message == "yes":
            self.leads = True
            cx.send(sender, "thanks")
        elif message == "thanks":
            if {is_wrong}:
                {style.clear}
        elif {style.is_free}:
            {style.vote}
            cx.send(sender, "yes")
"""
SCENARIO = """
def one_leader(world):
    assert sum(peer.state.leads for peer in world.peers) <= 1, "two leaders"

def some_leader(world):
    assert any(peer.state.leads for peer in world.peers), "no leader"

asks = [pg.ask(0, "stand"), pg.ask(1, "stand")]
lab = pg.Scenario(Election, peers=3, asks=asks, invariants=[one_leader], at_rest=[some_leader])
"""
TESTS = f"""
import peerglass as pg
from peerglass.assignment import points
from solution import Election
{SCENARIO}
@points(1, "Vote once.")
def test_check():
    assert not (found := lab.check(0)), found

@points(1, "Vote once.")
def test_hunt():
    assert not (found := lab.hunt(runs=40, kinds=[])), found
"""


class Style(NamedTuple):
    clear: str = "self.vote = None"
    is_free: str = "self.vote is None"
    vote: str = "self.vote = sender"
    head: str = ""
    member: str = ""
    gaps: str = ""
    """The searches that may give the correct version a gap, or refuse it."""
    is_installed: bool = False


def marker(name: str, head: str, gaps: str = "check") -> Style:
    return Style(f"self.vote = {name}", f"self.vote is {name}", head=head, gaps=gaps)


def stored(place: str, setup: str = "pass", **rest: str) -> Style:
    return Style(f"{setup}; {place} = None", f"{place} is None", f"{place} = sender", **rest)


def logged(call: str, head: str = "", member: str = "") -> Style:
    return Style(vote=f"self.vote = sender; {call}", head=head, member=member)


FILE = "pathlib.Path(f'vote-{cx.me}')"
LOSSY = "class Box:\n vote = None\n def __getstate__(self): return {}"
CLOSURE = "def box():\n cell = [None]\n return lambda: cell"
CACHED = "@functools.cache\ndef cell(peer): return [None]"
CLOCKS = "import sys, time\nfrom datetime import datetime\ndef stamp(): return time.strftime('%X')"
STAR = "import time\ndef say(*parts, **options): print(time.strftime('%X'), *parts, **options)"
DEBUG = "IS_LOUD = True\ndef debug(*parts):\n if IS_LOUD: print(*parts)"
LEVEL = "def log(level, line):\n if level > 0: print(line)"
ALIASES = "from time import time\nimport datetime\nnow = datetime.datetime.now"
BALLOT = "class Role(enum.Enum): VOTER = 1\n@pg.message\nclass Ballot: n: int\nZERO = Ballot(0)"
RULES = "class Rules: blanks = functools.cached_property(lambda _: [None])\nRULES = Rules()"
PARTS = """
def say(cx, sender):
    line = " ".join([str(cx.now), "for"])
    line += str(sender)
    print(line.ljust(30) if sender else "")
"""
STYLES = {
    "plain": Style(),
    "sentinel": marker("NOBODY", "NOBODY = object()"),
    "sentinel of a class": marker("NOBODY", "class Nobody: pass\nNOBODY = Nobody()"),
    "list as a sentinel": marker("NOBODY", "NOBODY = []"),
    "enum": marker("Vote.NONE", "class Vote(enum.Enum): NONE = 1", gaps=""),
    "slots": Style(member="__slots__ = ('vote', 'leads')"),
    "helper with slots": stored(
        "self.box.vote", "self.box = Box()", head="class Box: __slots__ = ('vote',)"
    ),
    "getstate": stored("self.box.vote", "self.box = Box()", head=LOSSY, gaps="check"),
    "closure": stored("self.box()[0]", "self.box = box()", head=CLOSURE, gaps="check"),
    "class attribute": stored("Votes.of[cx.me]", head="class Votes: of = {}", gaps="check hunt"),
    "state in a cache": stored("cell(cx.me)[0]", head=CACHED, gaps="check hunt"),
    "pure cache": Style(
        is_free="free(self.vote)", head="free = functools.cache(lambda it: it is None)"
    ),
    "file": Style(
        f"{FILE}.write_text('')",
        f"not {FILE}.read_text()",
        f"{FILE}.write_text('x')",
        gaps="check hunt",
    ),
    "set of strings": Style(
        "self.may = {'vote', 'wait', 'sleep'}", "'vote' in self.may", "self.may.remove('vote')"
    ),
    "logger": logged("logging.getLogger('election').warning('for %s', sender)"),
    "print": logged("print(sender)"),
    "log file": logged(f"log = {FILE}.open('a'); print(sender, file=log); log.close()"),
    "log in a list": logged("LOG.append(sender)", head="LOG = []"),
    "alias of append": logged("log(sender)", head="LOG = []; log = LOG.append"),
    "log for each peer": logged("LOG.setdefault(cx.me, []).extend([sender])", head="LOG = {}"),
    "last entry": logged("LAST[cx.me] = sender; print(LAST)", head="LAST = {}"),
    "print with the time": logged("print(f'{time.time():.3f}', sender)", head="import time"),
    "log with the time": logged("LOG.append((time.time(), sender))", head="import time; LOG = []"),
    "print with cx.now": logged("print(f'[{cx.now:.2f}]', sender); cx.step('vote', at=cx.now)"),
    "time in a variable": logged("at = datetime.now(); print(at.isoformat())", head=CLOCKS),
    "time from a helper": logged("sys.stderr.write(f'{stamp()} {sender}')", head=CLOCKS),
    "helper with a star": logged("say(sender)", head=STAR),
    "line in parts": logged("say(cx, sender)", head=PARTS),
    "padded time": logged(
        "print(str(cx.now).rjust(8), time.strftime('%X', time.gmtime()))", CLOCKS
    ),
    "logger in a property": logged(
        "self.log.info('%s', cx.now)", member="log = property(lambda self: logging.getLogger('a'))"
    ),
    "global logger in a property": logged(
        "self.log.info('%s', cx.now)", "LOG = logging.getLogger()", "log = property(lambda _: LOG)"
    ),
    "time for a helper": logged("debug(f'{cx.now:.1f}', sender)", head=DEBUG),
    "time for a method": logged(
        "self.log(f'{cx.now:.1f} {sender}')", DEBUG, "def log(self, line): debug(line)"
    ),
    "alias of print": logged("log(cx.now)", head="log = print"),
    "log that is off": logged("log(cx.now)", head="log = lambda *parts: None"),
    "alias of a clock": logged("print(time(), now())", head=ALIASES),
    "local time": logged("print(time.strftime('%X', time.localtime(time.time())))", CLOCKS),
    "statistics": logged(
        "VOTES[sender] += 1", head="from collections import Counter as C; VOTES = C()"
    ),
    "statistics in a dict": logged("VOTES[sender] = VOTES.get(sender, 0) + 1", head="VOTES = {}"),
    "helper with a level": logged("log(1, cx.now)", head=LEVEL),
    "helper with keywords": logged("log(line=f'{cx.now} {sender}', level=len(message))", LEVEL),
    "method with a level": logged(
        "self.log(logging.INFO, cx.now)", LEVEL, "def log(self, rank, line): log(rank, f'{line}')"
    ),
    "method of a class": logged(
        "Election.log(self, cx.now)",
        member="out = logging.getLogger(); log = lambda self, line: self.out.info(line)",
    ),
    "helper that gets a file": logged(
        "log(sys.stderr, cx.now)", head="import sys\ndef log(file, at): file.write(str(at))"
    ),
    "helper with a file": logged(
        "log(cx.now)", head="def log(line):\n with open('log', 'a') as it: it.write(f'{line}')"
    ),
    "helper with a list": logged("log(cx.now)", head="LOG = []\ndef log(line): LOG.append(line)"),
    "helper with a context": logged(
        "log(cx, cx.now)", head="def log(ctx, line): ctx.step('note', says=line)"
    ),
    "helper that formats": logged("print(at(cx.now))", head="def at(time): return f'{time:.2f}'"),
    "helper that passes a level on": logged(
        "log(20, cx.now)", head="def log(level, line): logging.log(level, '%s', line)"
    ),
    "helper with a clock and a file": logged(
        "log(message)",
        f"{CLOCKS}\ndef log(line):\n with open('log', 'a') as it:\n  it.write(stamp() + line)",
    ),
    "value beside an enum": Style(
        "self.vote, self.role = Ballot(0), Role.VOTER",
        "self.role is Role.VOTER and self.vote == ZERO",
        "self.vote = Ballot(1)",
        head=BALLOT,
    ),
    "shared settings": Style(
        "self.vote, self.settings = None, SETTINGS",
        "self.vote is None and len(vars(SETTINGS)) >= 0",
        head="class Settings: pass\nSETTINGS = Settings()",
    ),
    "cached property": Style(is_free="self.vote in RULES.blanks", head=RULES, gaps="check hunt"),
    "clock in a partial": logged("print(at())", CLOCKS + "\nat = functools.partial(time.time)"),
    "own logger": logged("LOG.info('%s', cx.now)", head="LOG = logging.getLogger('election')"),
    "pretty print": logged("pprint.pprint((cx.now, sender))", head="import pprint"),
    "csv": logged("ROWS.writerow([cx.now])", "import csv, sys; ROWS = csv.writer(sys.stdout)"),
    "numbered lines": logged("global LINE; LINE += 1; print(LINE, sender)", head="LINE = 0"),
    "installed package": Style(is_installed=True),
}


def imported(
    source: str, folder: Path, monkeypatch: pytest.MonkeyPatch, name: str = "election"
) -> ModuleType:
    folder.mkdir(parents=True)
    (folder / f"{name}.py").write_text(source, "utf-8")
    spec = importlib.util.spec_from_file_location(name, folder / f"{name}.py")
    assert spec and spec.loader
    monkeypatch.setitem(sys.modules, name, module := importlib.util.module_from_spec(spec))
    monkeypatch.chdir(folder)
    spec.loader.exec_module(module)
    return module


def is_default(name: str, is_wrong: bool) -> bool:
    """A log can give the correct version a gap. For the wrong one, a few logs stand for all."""
    is_logged = STYLES[name].vote.startswith(logged("").vote)
    return not (is_wrong and is_logged) or name in ("log in a list", "print with the time")


@pytest.mark.parametrize("seed", seeds(range(sized(1, 10))))
@pytest.mark.parametrize("method", ["check", "hunt"])
@pytest.mark.parametrize(
    ("name", "is_wrong"), long_unless(is_default, itertools.product(STYLES, [False, True]))
)
def test_the_verdict_is_the_true_one_or_a_gap(
    name: str,
    is_wrong: bool,
    method: str,
    seed: int,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    source = ELECTION.format(style=STYLES[name], is_wrong=is_wrong) + SCENARIO
    folder = "site-packages" if STYLES[name].is_installed or seed % 2 else "src"
    lab = imported(source, tmp_path / folder, monkeypatch).lab
    try:
        found = lab.check(0) if method == "check" else lab.hunt(runs=60, seed=seed, kinds=[])
    except pg.PeerglassError:
        assert method == "check" and name == "closure"
        return
    if is_wrong:
        assert "two leaders" in str(found.broken), found
        assert lab.recheck(found.save(tmp_path / "case.json")).broken == found.broken
    else:
        assert found.broken is None and (not found or method in STYLES[name].gaps), found


MAILBOX = """
import asyncio, time
import peerglass as pg
LAST = {}

class Counts(pg.Protocol):
    def start(self, cx): self.count = 0
    def on_command(self, command, cx): self.count += 1

def never_falls(world):
    for number, peer in enumerate(world.peers):
        assert peer.state.count >= LAST.get(number, 0)
        LAST[number] = peer.state.count

lab = pg.Scenario(Counts, peers=2, asks=[pg.ask(0, 1), pg.ask(1, 1)], invariants=[never_falls])

async def lease_expires(world):
    end = time.monotonic() + 3000
    await asyncio.sleep(3600)
    assert time.monotonic() > end
"""


@pytest.mark.parametrize("name", ["inbox", "mailbox"])
def test_a_file_may_have_the_name_of_a_standard_module(
    name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    module = imported(MAILBOX, tmp_path / "src", monkeypatch, name)
    assert not module.lab.hunt(runs=20, max_faults=0)
    assert not World.hunt(module.lease_expires, runs=1, max_faults=0)


BANK = """
import peerglass as pg
class Slots: __slots__ = ("balance", "seen")
class Base(pg.Protocol):
    def start(self, cx): self.balance, self.seen = 0, set()
    def on_command(self, amount, cx): cx.send(1, amount)
    def on_message(self, sender, amount, cx):
        self.balance += amount * (amount not in self.seen)
        self.seen.add(amount)
{}
    survives = {}
def once(world):
    balance, *_ = (getattr(world.peers[1].state, name) for name in Bank.survives)
    assert balance <= 10
lab = pg.Scenario(Bank, peers=2, asks=[pg.ask(0, 10, 1), pg.ask(0, 10, 5)], invariants=[once])
"""
DURABLE = {
    "plain": "class Bank(Base):",
    "slots": "class Bank(Base):\n    __slots__ = ('balance', 'seen')",
    "inherited slots": "class Bank(Slots, Base):",
    "property": "class Bank(Base):\n"
    "    seen = property(lambda it: it._seen, lambda it, new: setattr(it, '_seen', new))",
}


@pytest.mark.parametrize("is_wrong", [False, True])
@pytest.mark.parametrize("name", DURABLE)
def test_every_engine_keeps_the_same_over_a_crash(
    name: str, is_wrong: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    source = BANK.format(DURABLE[name], ("balance",) if is_wrong else ("balance", "seen"))
    lab = imported(source, tmp_path / "src", monkeypatch).lab
    with pytest.raises(pg.InvariantViolated) if is_wrong else contextlib.nullcontext():
        lab.simulate(faults=[pg.crash(1, at=2, back=3)])
    for found in (lab.check(1), lab.hunt(runs=100, kinds=["crash"])):
        assert bool(found.broken) == is_wrong, found
        assert found.decided and not found.gaps


def test_an_invariant_that_sorts_in_place_hides_nothing_from_the_next() -> None:
    class Logs(pg.Protocol):
        def start(self, cx: pg.Context) -> None:
            self.log = [2, 1]

    def sorts(world: pg.World) -> None:
        for peer in world.peers:
            getattr(peer.state, "log", []).sort()

    def ordered(world: pg.World) -> None:
        assert all(getattr(peer.state, "log", []) != [2, 1] for peer in world.peers)

    lab = pg.Scenario(Logs, peers=2, invariants=[sorts, ordered])
    assert lab.check(0).broken and lab.hunt(runs=10, max_faults=0).broken
    with pytest.raises(pg.InvariantViolated, match="ordered"):
        lab.simulate()


def test_a_second_search_does_not_pass_on_what_the_first_has_left(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    start = "def start(self, cx, seen=set()): self.balance, self.seen = 0, seen"
    source = BANK.format(f"class Bank(Base):\n    {start}", ("balance",))
    lab = imported(source, tmp_path / "src", monkeypatch).lab
    for found in (lab.hunt(runs=30), lab.hunt(runs=30), lab.check(1)):
        assert "`Bank.start.__defaults__` changed" in str(found.gaps), found


def test_nor_on_what_it_has_left_in_a_cache(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    cache = "import functools\nstore = functools.cache(lambda peer: set())"
    start = "def start(self, cx): self.balance, self.seen = 0, store(int(cx.me))"
    source = BANK.format(f"{cache}\nclass Bank(Base):\n    {start}", ("balance",))
    lab = imported(source, tmp_path / "src", monkeypatch).lab
    for found in (lab.check(1), lab.check(1), lab.hunt(runs=30)):
        assert "`store` changed" in str(found.gaps), found


@pytest.mark.long
def test_the_grader_keeps_a_property_over_a_crash(tmp_path: Path) -> None:
    folder = layout.new(tmp_path / "blank")
    (folder / "hidden/reference.py").unlink()
    (folder / "test_open.py").write_text(
        "import peerglass as pg\nfrom solution import Bank\n"
        + BANK[BANK.index("def once") :]
        + "def test_it():\n    found = lab.check(1, kinds=['crash'])\n    assert not found, found"
    )
    (folder / "hidden/test_hidden.py").unlink()
    task = warm(folder)
    assert graded(task, tmp_path, BANK.format(DURABLE["property"], ("balance", "seen"))).score
    wrong = BANK.format(DURABLE["property"].replace("seen", "balance"), ("balance",))
    says = graded(task, tmp_path, wrong).says
    assert "assert 20 <= 10" in says and says.count("p1 crashes") == 1


DRAWS = """
import random
import peerglass as pg
class Draws(pg.Protocol):
    def on_command(self, command, cx):
        cx.wake_in(1 + random.random())
        self.is_wrong = random.random() < {}
"""


@pytest.mark.long
@pytest.mark.parametrize(
    ("search", "chance", "says"),
    [("check(0)", 0.002, "only one sequence"), ("hunt(runs=20)", 0, ""), ("hunt()", 0.05, "viol")],
)
def test_the_grader_treats_the_global_rng_as_any_search_does(
    search: str, chance: float, says: str, tmp_path: Path
) -> None:
    folder = layout.new(tmp_path / "blank")
    (folder / "hidden/reference.py").unlink()
    (folder / "hidden/test_hidden.py").unlink()
    (folder / "test_open.py").write_text(f"""
import peerglass as pg
from solution import Draws
def right(world): assert not getattr(world.peers[0].state, "is_wrong", False), "wrong"
def test_it():
    lab = pg.Scenario(Draws, peers=1, asks=[pg.ask(0, 0)], invariants=[right])
    assert not (found := lab.{search}), found
""")
    outcome = graded(warm(folder), tmp_path, DRAWS.format(chance))
    assert says in outcome.says and bool(says) == bool(outcome.says), outcome.says


RARE = """
import peerglass as pg
NOBODY, ORDER = object(), [2, 5, 4, 1, 3]  # The sample of confirmed runs lacks this order.
class Empty: pass
@pg.message
class Frozen: pass
EMPTY, FROZEN = Empty(), Frozen()
names = type(pg)("names")
names.NONE = Empty()

class Collects(pg.Protocol):
    def start(self, cx):
        self.acks, self.vote, self.is_wrong = [], {vote}, False
        cx.send(0, int(cx.me)) if cx.me != 0 else cx.wake_in(1, {timer})
    def on_message(self, sender, number, cx):
        self.acks.append(number)
    def on_timer(self, timer, cx):
        self.is_wrong = {is_wrong}

lab = pg.Scenario(Collects, peers=6, invariants=[lambda it: not it.peers[0].state.is_wrong])
"""


@pytest.mark.parametrize(
    ("vote", "timer", "is_wrong", "gap"),
    long_after(
        3,
        [
            ("None", "self.acks", "timer == ORDER", "a timer holds"),
            ("NOBODY", "None", "self.acks == ORDER and self.vote is NOBODY", "`object()`"),
            ("EMPTY", "None", "self.acks == ORDER and self.vote is EMPTY", "a marker"),
            ("EMPTY", "None", "self.acks == ORDER and self.vote == EMPTY", "a marker"),
            ("EMPTY", "None", "self.acks == ORDER and EMPTY is self.vote", "a marker"),
            ("EMPTY", "None", "self.acks == ORDER and self.vote in (EMPTY, None)", "a marker"),
            ("EMPTY", "None", "self.acks == ORDER and [0, self.vote] == [0, EMPTY]", "a marker"),
            ("names.NONE", "None", "self.acks == ORDER and self.vote is names.NONE", "a marker"),
            ("FROZEN", "None", "self.acks == ORDER and self.vote is FROZEN", "a marker"),
            ("None", "NOBODY", "self.acks == ORDER and timer is NOBODY", "`object()`"),
        ],
    ),
)
def test_a_copy_hides_no_bug_that_needs_one_order_in_120(
    vote: str, timer: str, is_wrong: str, gap: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    source = RARE.format(vote=vote, timer=timer, is_wrong=is_wrong)
    found = imported(source, tmp_path / "src", monkeypatch).lab.check(0)
    assert found.broken or gap in str(found.gaps), found


@pytest.fixture(scope="module")
def task(tmp_path_factory: pytest.TempPathFactory) -> Task:
    folder = layout.new(tmp_path_factory.mktemp("tasks") / "site-packages/election", "blank")
    (folder / "hidden/test_hidden.py").unlink()
    (folder / "test_open.py").write_text(TESTS, "utf-8")
    for file in ("solution.py", "hidden/reference.py"):
        (folder / file).write_text(ELECTION.format(style=Style(), is_wrong=False), "utf-8")
    # The sandbox lets a solution import only from the interpreter's folders and from the task.
    (folder / "voting").mkdir()
    for is_wrong in (False, True):
        source = ELECTION.format(style=Style(), is_wrong=is_wrong)
        (folder / f"voting/version{is_wrong:d}.py").write_text(source, "utf-8")
    return warm(folder)


def submission(style: Style, is_wrong: bool) -> str:
    if style.is_installed:
        return f"from voting.version{is_wrong:d} import Election"
    return ELECTION.format(style=style, is_wrong=is_wrong)


@pytest.mark.untraced
@pytest.mark.long
@pytest.mark.parametrize("name", STYLES)
def test_the_grade_is_the_same_or_says_why_not(name: str, task: Task, tmp_path: Path) -> None:
    for test in range(2):
        right, wrong = (
            graded(task, tmp_path, submission(STYLES[name], it), test) for it in (False, True)
        )
        assert "two leaders" in wrong.says or _failure.undecided(wrong.cause), wrong.says
        assert not right.says or (STYLES[name].gaps and _failure.undecided(right.cause)), right.says


FIRST = """
import peerglass as pg
LIMIT, COUNT, LOG, WON, MEMO, HUGE = 1, 0, [], [], {{}}, 10**5000
class Election(pg.Protocol):
    def start(self, cx): self.leads = False
    def on_command(self, command, cx): cx.send(2, "vote")
    def on_message(self, sender, message, cx):
        global COUNT
        {}
def configure(limit): global LIMIT; LIMIT = limit
"""


@pytest.mark.untraced
@pytest.mark.parametrize(
    ("statement", "name"),
    [
        ("WON or WON.append(1)", "WON"),
        ("self.majority = MEMO.setdefault(3, 2)", "MEMO"),
        ("Election.calls = getattr(Election, 'calls', 0) + 1", "Election.calls"),
        ("LOG.append(cx.now); len(LOG) % 100 or print(LOG)", "LOG"),
        ("self.is_small = 1 < HUGE", ""),  # Its `repr` raises.
        ("COUNT += 1; self.is_late = COUNT > 10**6", "COUNT"),
        ("COUNT += 1; LOG.append((cx.now, message)); print(COUNT); self.limit = LIMIT", ""),
    ],
)
def test_the_globals_of_a_solution_get_a_note_and_cost_no_points(
    statement: str, name: str, tmp_path: Path
) -> None:
    folder = layout.new(tmp_path / "blank")
    (folder / "hidden/reference.py").unlink()
    (folder / "hidden/test_hidden.py").unlink()
    (folder / "test_open.py").write_text("""
import peerglass as pg
from solution import Election, configure
def test_it():
    lab = pg.Scenario(Election, peers=3, asks=[pg.ask(0, 0), pg.ask(1, 0)])
    lab.simulate()
    configure(2)
    assert not (found := lab.check(0)), found
""")
    outcome = graded(warm(folder), tmp_path, FIRST.format(statement))
    assert not outcome.says, outcome.says
    assert outcome.unchecked == ((name,) if name else ())
    assert (f"`{name}`" in str(_gradebook._about_tests([outcome]))) == bool(name)
    for report in (reports.text([outcome]), reports.gradescope([outcome])):
        assert ("outside `self`" in report) == bool(name)
