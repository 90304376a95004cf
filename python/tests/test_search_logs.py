"""What counts as a log, and which other variables outside `self` are a gap.

`test_search_styles.py` has the forms of logging that must cause no gap.
"""

from __future__ import annotations

import re
from pathlib import Path
from types import ModuleType

import pytest
from generated import seeds
from sizes import sized
from test_search_styles import ELECTION, SCENARIO, STYLES, imported

pytestmark = pytest.mark.filterwarnings("ignore:.*incomplete")

USES = """
import time
import peerglass as pg
LOG, SEEN, CALLS, OTHER = [0], {{0: 0}}, {{0: print}}, []

class Journal:
    def info(self, value): self.value = getattr(self, "value", ()), value
    write = add = update = info
    def open(self): return self
    def beat(self, time): BEATS.append(time)

BEATS, JOURNAL = [], Journal()

library = {{"__name__": "library", "LOG": LOG}}
exec("def read(clock): return clock()\\ndef first(): return LOG[0]", library)
exec("TIMES = []\\ndef record(time): TIMES.append(time)", library)
read, first, record = library["read"], library["first"], library["record"]

class Uses(pg.Protocol):
    def error(self, value): self.value = value
    def both(self, line, value): print(line); self.error(value)
    def again(self, value, count=0): self.again(0, value) if value else self.error(count)
    def keep(self, ctx): self.is_late = ctx > 0
    def gauge(self, level, reason): self.is_late = level > 0; print(reason)
    def persist(self, time): wal = JOURNAL.open(); wal.write(time)
    def chosen(self): return self.keep
    def note(self, value): LOG = self.times = []; LOG.append(value > 0)
    def echo(self, value): print(value); return value
    taken = property(lambda self: self.free.pop())
    def renew(self, cx):
        for _ in "a":
            self.value = cx.now
    def on_command(self, command, cx):
        LOG.append(1); SEEN[len(SEEN)] = 1; CALLS[len(CALLS)] = print; OTHER.append(1)
        {}

lab = pg.Scenario(Uses, peers=1, asks=[pg.ask(0, 0)])
"""


@pytest.mark.parametrize(
    ("name", "statement"),
    [
        ("LOG", "self.first = LOG[0]"),
        ("LOG", "self.first = LOG.index(0)"),
        ("LOG", "LOG and self.error(1)"),
        ("LOG", "self.error(LOG[0])"),
        ("LOG", "print(1); self.first = LOG[0]"),
        ("LOG", "self.first = LOG[0]; print(1)"),
        ("LOG", "if LOG[0]: print(1)"),
        ("LOG", "self.firsts = [it for it in LOG[:1]]"),
        ("LOG", "SEEN[1] = LOG[0]; self.first = SEEN[1]"),
        ("SEEN", "self.first = SEEN.setdefault(1, 1)"),
        ("SEEN", "SEEN[1] = self.any = bool(SEEN)"),
        ("SEEN", "self.any = SEEN[1] = bool(SEEN)"),
        ("SEEN", "SEEN[1], self.any = 1, bool(SEEN)"),
        ("CALLS", "CALLS[0]()"),
        ("LOG", "self.first = first()"),
        ("LOG", "[cx.step('one') for _ in LOG[:1]]"),
        ("LOG", "for it in LOG[:1]: print(it)"),
        ("cx.now", "print(self.renew(cx))"),
        ("cx.now", "self.both('at', cx.now)"),
        ("cx.now", "self.again(cx.now)"),
        ("cx.now", "self.at = self.echo(cx.now)"),
        ("cx.now", "print(self.error(cx.now))"),
        ("cx.now", "print(f'{self.error(cx.now)}')"),
        ("cx.now", "result = self.error(cx.now); print(result)"),
        ("cx.now", "now = cx.now; print(now); self.at = now"),
        ("cx.now", "now = cx.now; print(now); (lambda: self.error(now))()"),
        ("cx.now", "print(now := cx.now); self.at = now"),
        ("cx.now", "print(self.error(1) if cx.now > 5 else 0)"),
        ("cx.now", "self.at = 0; self.at += cx.now"),
        ("cx.now", "cx.emit('vote', at=cx.now)"),
        ("cx.now", "import io; self.disk = io.StringIO(); self.disk.write(str(cx.now))"),
        ("cx.now", "self.at = at = []; at.append(cx.now)"),
        ("cx.now", "self.log = Journal(); self.log.info(cx.now)"),
        ("cx.now", "self.wal = wal = Journal(); wal.write(cx.now)"),
        ("cx.now", "Journal.update(self, cx.now)"),
        ("cx.now", "vars(self).update(at=cx.now)"),
        ("cx.now", "import operator; self.at = operator.add(cx.now, 0)"),
        ("cx.now", "import io; it = io.StringIO(); it.write(str(cx.now)); self.at = it.getvalue()"),
        ("cx.now", "self.wal = Journal(); print(cx.now, file=self.wal)"),
        ("time.time", "self.is_late = read(time.time) > 0"),
        ("cx.now", "self.is_whole = cx.now.is_integer()"),
        ("cx.now", "self.free = [Journal()]; self.taken.update(cx.now)"),
        ("time.time", "self.two = [[], []]; one = self.two[time.time() > 0]; one.append(1)"),
        ("time.time", "self.two = [{}, {}]; one = self.two[time.time() > 0]; one[1] = 1"),
        ("time.time", "self.error(time.time() > 0)"),
        ("time.time", "self.keep(time.time())"),
        ("time.time", "self.chosen()(time.time())"),
        ("time.time", "self.note(time.time())"),
        ("SEEN", "SEEN[0] += 1; self.first = SEEN[0]"),
        ("SEEN", "SEEN[0] = self.first = SEEN[0]"),
        ("SEEN", "self.first = SEEN and 1"),
        ("SEEN", "self.own = {}; self.own[0] = SEEN.get(0, 0) + 1"),
        ("time.time", "record(time.time())"),
        ("time.time", "JOURNAL.beat(time.time())"),
        ("time.time", "self.gauge(time.time(), 'full')"),
        ("time.time", "self.persist(time.time())"),
        ("time.time", "self.times = []; self.times.append(time.time() > 0)"),
        ("time.time", "print(1); self.is_late = time.time() > 0"),
    ],
)
def test_what_a_handler_reads_is_no_log(
    name: str, statement: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    gaps = imported(USES.format(statement), tmp_path / "src", monkeypatch).lab.check(0).gaps
    assert re.search(rf"[`(]{name}[`)]", str(gaps)) and "`OTHER`" not in str(gaps), gaps


READERS = """
ALIAS, LIMIT = LOG, 2
def count(): return len(LOG)
class Audit:
    def count(self): return len(ALIAS)
"""


@pytest.mark.parametrize(
    ("head", "body", "is_read"),
    [
        ("import election", "len(election.LOG)", True),
        ("import election", "len(election.ALIAS)", True),
        ("import election", "election.count()", True),
        ("import election", "getattr(election, 'LOG')", True),
        ("from election import count", "count()", True),
        ("from election import Audit; audit = Audit()", "audit.count()", True),
        ("", "from election import count; count()", True),
        ("import election", "election.LIMIT", False),
    ],
)
def test_a_list_is_no_log_if_an_invariant_of_another_module_reads_it(
    head: str, body: str, is_read: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    source = ELECTION.format(style=STYLES["log in a list"], is_wrong=False) + SCENARIO + READERS
    lab, laws = imported(source, tmp_path / "src", monkeypatch).lab, ModuleType("laws")
    exec(f"{head}\ndef invariant(world): {body}", vars(laws))
    assert ("`LOG` changed" in str(lab.but(invariants=[laws.invariant]).check(0).gaps)) == is_read


OUTSIDE = """
import peerglass as pg
import store
acks, count = [], str

class Collects(pg.Protocol):
    def start(self, cx):
        self.count, self.is_wrong = 0, False
        cx.send(0, int(cx.me)) if cx.me != 0 else {0}.clear()
    def on_message(self, sender, number, cx):
        {0}.append(number)
        store.count.append(count(number))  # An attribute and a global share this log's name.
        store.received += 1
        self.count += 1
        if self.count == 5:
            self.is_wrong = {0} == [2, 5, 4, 1, 3]
            {0}.clear()

lab = pg.Scenario(Collects, peers=6, invariants=[lambda it: not it.peers[0].state.is_wrong])
"""


@pytest.mark.parametrize("seed", seeds(range(sized(2, 40))))
@pytest.mark.parametrize("name", ["acks", "store.acks"])
def test_a_variable_is_a_gap_even_if_it_changes_back_or_is_of_another_module(
    name: str, seed: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    imported("acks, count, received = [], [], 0", tmp_path / "lib", monkeypatch, "store")
    lab = imported(OUTSIDE.format(name), tmp_path / "src", monkeypatch).lab
    found = lab.hunt(runs=3, seed=seed, kinds=[]) if seed else lab.check(0)
    assert found.broken or re.findall("`([^`]*)` changed", str(found.gaps)) == [name], found


def test_a_list_that_its_own_module_reads_is_no_log(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    store = "acks, count, received = [], [], 0\ndef all(): return [*acks]"
    imported(store, tmp_path / "lib", monkeypatch, "store")
    source = OUTSIDE.replace("{0}.clear()", "0").replace("{0} ==", "store.all() ==")
    lab = imported(source.format("store.acks"), tmp_path / "src", monkeypatch).lab
    assert "`store.acks` changed" in str(lab.check(0).gaps)


WRAPPER = """
import peerglass as pg
import library

class Wraps(pg.Protocol):
    def on_command(self, command, cx):
        self.cx, library.now = cx, lambda: cx.now
        self.is_late = library.is_late()

asks, early = [pg.ask(0, 0)], lambda it: not getattr(it.peers[0].state, "is_late", False)
lab = pg.Scenario(Wraps, peers=1, asks=asks, invariants=[early])
"""


def test_a_wrapper_may_replace_the_clock_of_a_library(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    library = "now = float\ndef is_late(): return now() > 10**6"
    imported(library, tmp_path / "lib", monkeypatch, "library")
    assert not imported(WRAPPER, tmp_path / "src", monkeypatch).lab.hunt(runs=20, kinds=[])
