"""What counts as a log, and which other variables outside `self` are a gap.

`test_search_styles.py` has the forms of logging that must cause no gap.
"""

from __future__ import annotations

import re
import sys
from collections import Counter
from pathlib import Path
from types import ModuleType

import peerglass as pg
import pytest
from generated import seeds
from sizes import sized
from test_search_styles import ELECTION, SCENARIO, STYLES, imported

pytestmark = pytest.mark.filterwarnings("ignore:.*incomplete")

USES = """
import functools, logging, sys, time
import peerglass as pg
LOG, SEEN, CALLS, OTHER = [0], {{0: 0}}, {{0: print}}, []

class Journal:
    def info(self, value): self.value = getattr(self, "value", ()), value
    write = add = update = join = step = error = info
    def open(self): return self
    def beat(self, time): BEATS.append(time)
    def is_late(self, time=None): print(self); return time > 0

class Audit:
    def first(self): return LOG[0]
    def is_late(self): return time.time() > 0

BEATS, JOURNAL, AUDIT = [], Journal(), Audit()
TABLE, COUNT, NODES = {{"first": lambda: LOG[0]}}, LOG.count, {{0: JOURNAL}}
cached = functools.cache(lambda: LOG[0])

library = {{"__name__": "library", "LOG": LOG}}
exec("def read(clock): return clock()\\ndef first(): return LOG[0]", library)
exec("TIMES = []\\ndef record(time): TIMES.append(time)", library)
exec("def tick(clock): global NOW; NOW = clock()", library)
read, first, record, tick = (library[it] for it in ("read", "first", "record", "tick"))

class Uses(pg.Protocol):
    def error(self, value): self.value = value
    def both(self, line, value): print(line); self.error(value)
    def again(self, value, count=0): self.again(0, value) if value else self.error(count)
    def keep(self, ctx): self.is_late = ctx > 0
    def gauge(self, level, reason): self.is_late = level > 0; print(reason)
    def persist(self, time): wal = JOURNAL.open(); wal.write(time)
    def join(self, time): self.is_late = time > 0
    def alarm(self, level, reason): print(reason); self.error(level > 0)
    def save(self, time): open("file", "w").close(); wal = JOURNAL.open(); wal.write(time)
    def chosen(self): return self.keep
    def note(self, value): BEATS = self.times = []; BEATS.append(value)
    def echo(self, value): print(value); return value
    taken = property(lambda self: self.free.pop())
    journal = property(lambda self: Journal() if self else logging.getLogger())
    def first(self, time, line=0, spare=0): self.error(time > 0); print(line, spare)
    def last(self, line=0, time=0, spare=0): self.error(time > 0); print(line, spare)
    static, given = staticmethod(last), functools.partial(last, Journal(), 0)
    def into(self, out, time): out.write(time)
    def steps(self, ctx, time): ctx.step(time)
    def instead(self, out, time): out = Journal(); out.write(time)
    def either(self, time): out = Journal() if self else sys.stdout; out.write(time)
    def store(self, time):
        with open("file", "w") as it: it.write(str(time))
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
        ("time.time", "self.alarm(time.time(), 'full')"),
        ("time.time", "self.save(time.time())"),
        ("time.time", "self.journal.info(time.time())"),
        ("time.time", "self.first(time.time(), 0)"),
        ("time.time", "self.first(time.time(), 1 if self else 0)"),
        ("time.time", "self.first(line=0, time=time.time())"),
        ("time.time", "self.first(*[time.time()], 0)"),
        ("time.time", "Uses.first(self, time.time())"),
        ("time.time", "self.last(*[0], time.time())"),
        ("time.time", "self.last(time=time.time())"),
        ("time.time", "zero, now = 0, 0; now = time.time(); self.last(zero, now + 1)"),
        ("time.time", "self.static(self, 0, time.time())"),
        ("time.time", "Uses.given(time.time())"),
        ("time.time", "self.into(Journal(), time.time())"),
        ("time.time", "self.into(Journal() or sys.stdout, time.time())"),
        ("time.time", "self.steps(Journal(), time.time())"),
        ("time.time", "self.instead(sys.stdout, time.time())"),
        ("time.time", "self.either(time.time())"),
        ("time.time", "self.store(time.time())"),
        ("time.time", "self.is_late = Journal().is_late(time.time())"),
        ("time.time", "print(self.join(time.time()))"),
        ("time.time", "print(NODES[0].join(time.time()))"),
        ("time.time", "ctx = Journal(); ctx.step = self.join; ctx.step(time.time())"),
        (
            "time.time",
            "self.two = [[1], [2]]; it = self.two[int(time.time()) % 2]; print(it.pop())",
        ),
        ("time.time", "self.days = days = []; days += [time.time() // 86400]"),
        ("time.time", "day = time.time() // 86400; self.days = days = {}; days[day] = 1"),
        ("time.time", "print(tick(time.time))"),
        ("time.time", "self.is_late = AUDIT.is_late()"),
        ("LOG", "self.first = AUDIT.first()"),
        ("LOG", "self.first = TABLE['first']()"),
        ("LOG", "self.first = cached()"),
        ("COUNT", "self.zeros = COUNT(0)"),
        ("CALLS", "result = CALLS[0]()"),
        ("NODES", "NODES[len(NODES)] = JOURNAL; print(NODES[0].info(1))"),
    ],
)
def test_what_a_handler_reads_is_no_log(
    name: str, statement: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    gaps = imported(USES.format(statement), tmp_path / "src", monkeypatch).lab.check(0).gaps
    assert re.search(rf"[`(]{name}[`)]", str(gaps)) and "`OTHER`" not in str(gaps), gaps


def test_without_such_a_statement_they_are_logs(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert not gaps_of("check", USES.format("pass"), tmp_path, monkeypatch)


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
        ("import election\ndef count(of): of.count()", "election.LIMIT, count(election)", True),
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
@pytest.mark.parametrize("key", ["invariants", "at_rest"])
def test_a_variable_is_a_gap_even_if_it_changes_back_or_is_of_another_module(
    key: str, name: str, seed: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    imported("acks, count, received = [], [], 0", tmp_path / "lib", monkeypatch, "store")
    source = OUTSIDE.format(name).replace("invariants=", f"{key}=")
    lab = imported(source, tmp_path / "src", monkeypatch).lab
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


HIDDEN = """
import functools, io, itertools
import peerglass as pg
{head}

class Draws(pg.Protocol):
    def on_command(self, command, cx):
        {statement}

lab = pg.Scenario(Draws, peers=1, asks=[pg.ask(0, 0)])
"""
IDS = "iter(range(10**9))"
WRITTEN = "with open('ids', 'w') as it: it.write('1\\n' * 10**5)\n"
LIBRARY = "library = type('Library', (), {'__module__': 'library'})(); library.ids = []\n"
NESTED = f"class Ids: pass\nids = Ids(); ids.names, ids.inner = (), Ids(); ids.inner.all = {IDS}\n"
CACHED = "class Ids: all = functools.cached_property(lambda _: "


@pytest.mark.parametrize("method", ["check", "hunt"])
@pytest.mark.parametrize(
    ("head", "draw"),
    [
        ("ids = itertools.count()", "next(ids)"),
        ("ids = (it for it in range(10**9))", "next(ids)"),
        ("ids = itertools.cycle(range(10**6))", "next(ids)"),
        ("ids = itertools.count().__next__", "ids()"),
        (f"ids = functools.partial(next, {IDS})", "ids()"),
        (f"ids = {{0: {IDS}}}", "next(ids[0])"),
        (f"def ids(it={IDS}): return next(it)", "ids()"),
        ("def ids(): ids.last += 1; return ids.last\nids.last = 0", "ids()"),
        (f"class Ids: __slots__ = ('all',)\nids = Ids(); ids.all = {IDS}", "next(ids.all)"),
        (f"ids = {{{IDS}}}", "next(*ids)"),
        (f"ids = frozenset([{IDS}])", "next(*ids)"),
        (f"import collections; ids = collections.deque([{IDS}])", "next(ids[0])"),
        (f"{NESTED}ids.names = [*range(1000)]", "next(ids.inner.all)"),
        (f"{NESTED}ids.names = {{*range(1000)}}", "next(ids.inner.all)"),
        ("class Ids: __slots__ = ('last',)\nids = Ids(); ids.last = 0", "setattr(ids, 'last', 1)"),
        (f"{WRITTEN}ids = open('ids')", "ids.readline()"),
        (f"{WRITTEN}ids = open('ids', 'r+')", "next(ids, 0)"),
        (f"{WRITTEN}ids = open('ids', 'rb')", "ids.read(1)"),
        ("ids = io.StringIO('1' * 10**5)", "ids.read(1)"),
        (f"{CACHED}[])\nids = Ids()", "ids.all.append(1)"),
        (f"{CACHED}0)\nids = Ids()", "setattr(ids, 'all', ids.all + 1)"),
        (f"ids = itertools.count()\n{CACHED}next(ids))", "Ids().all"),
        (f"{LIBRARY}{CACHED}library.ids)\nids = Ids()", "ids.all.append(1)"),
    ],
)
def test_a_counter_is_a_gap_even_if_its_repr_hides_it(
    head: str, draw: str, method: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    source = HIDDEN.format(head=head, statement=f"self.is_wrong = {draw} == 500_000")
    gaps = gaps_of(method, source, tmp_path, monkeypatch)
    getattr(sys.modules["election"].ids, "close", int)()
    assert re.search(r"`ids[\w.]*` changed", gaps)


@pytest.mark.parametrize(
    ("method", "clock"), [("check", "cx.now"), ("check", "time.time"), ("hunt", "time.time")]
)
@pytest.mark.parametrize(
    "statement",
    [
        "TIMES.append({}); self.is_late = TIMES.pop() > 10**10",
        "note({}); self.is_late = TIMES.pop() > 10**10",
        "LAST.update(at={}); self.is_late = LAST['at'] > 10**10; LAST.clear()",
    ],
)
def test_a_time_is_not_logged_in_a_global_from_which_a_handler_takes_it(
    statement: str, method: str, clock: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    head = "import time\nTIMES, LAST = [], {}\ndef note(at): TIMES.append(at)"
    reading = clock if clock == "cx.now" else f"{clock}()"
    source = HIDDEN.format(head=head, statement=statement.format(reading))
    assert clock in gaps_of(method, source, tmp_path, monkeypatch)


@pytest.mark.parametrize("file", ["open('log', 'w')", "open('log', 'w+')", "io.StringIO()"])
def test_a_global_file_that_is_only_written_is_no_gap(
    file: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    source = HIDDEN.format(head=f"log = {file}", statement="print(command, file=log)")
    gaps = gaps_of("check", source, tmp_path, monkeypatch)
    sys.modules["election"].log.close()
    assert not gaps


def test_nor_is_one_that_was_read_to_its_end(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    head = f"{WRITTEN}file = open('ids'); SETTINGS = dict(file=file, text=file.read())"
    source = HIDDEN.format(head=head, statement="self.first = SETTINGS['text'][0]")
    gaps = gaps_of("check", source, tmp_path, monkeypatch)
    sys.modules["election"].file.close()
    assert not gaps


def test_a_search_does_not_compute_a_cached_property_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    head = f"{CACHED}calls.append(1) or 3)\ncalls, ids = [], Ids(); ids.all"
    source = HIDDEN.format(head=head, statement="self.quorum = ids.all")
    assert not gaps_of("check", source, tmp_path, monkeypatch)
    assert sys.modules["election"].calls == [1]


@pytest.mark.parametrize("method", ["check", "hunt"])
@pytest.mark.parametrize(
    "head", ["class Last: __slots__ = ('cx',)\nlast = Last()", "def last(): pass"]
)
def test_an_earlier_cx_in_a_global_is_a_gap(
    head: str, method: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    statement = (
        "last.cx = cx; cx.wake_in(1)\n    def on_timer(self, timer, cx): self.at = last.cx.now"
    )
    source = HIDDEN.format(head=head, statement=statement)
    assert re.search(r"`last[\w.]*` changed", gaps_of(method, source, tmp_path, monkeypatch))


@pytest.mark.parametrize("method", ["check", "hunt"])
def test_a_log_may_hold_objects_of_a_class_that_no_handler_names(
    method: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    head = "LOG = []\n@pg.message\nclass Put: key: int"
    source = HIDDEN.format(head=head, statement="LOG.append(command)")
    source = source.replace("ask(0, 0)", "ask(0, Put(1))")
    assert not gaps_of(method, source, tmp_path, monkeypatch)


def test_the_gap_of_a_counter_names_a_form_that_is_none() -> None:
    calls, counts = 0, Counter[str]()

    class Counts(pg.Protocol):
        def start(self, cx: pg.Context) -> None:
            nonlocal calls
            calls += 1
            counts["calls"] += 1

    (gap,) = pg.Scenario(Counts, peers=1).check(0).gaps
    assert gap.startswith("`calls` changed") and "a `Counter`" in gap
    assert "no condition or invariant reads it" in gap


@pytest.mark.parametrize("taken", ["OUT.pop()", "NEXT.pop()"])
def test_a_number_is_not_logged_in_a_global_from_which_a_handler_takes_it(
    taken: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    moves = "NEXT.append(OUT.pop()); " * taken.startswith("NEXT")
    statement = f"global N; N += 1; OUT.append(N); {moves}self.is_late = {taken} > 10**6"
    source = HIDDEN.format(head="N, OUT, NEXT = 0, [], []", statement=statement)
    assert "`N` changed" in gaps_of("check", source, tmp_path, monkeypatch)


def test_a_cached_function_is_not_called_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    head = "import os\n@functools.cache\ndef keys(): return [os.urandom(8)]\nkeys()"
    source = HIDDEN.format(head=head, statement="self.key = keys()[0]")
    assert not gaps_of("check", source, tmp_path, monkeypatch)


def test_a_contradiction_with_a_known_cause_has_no_other_remedy(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    source = HIDDEN.format(head="import time", statement="self.until = time.time_ns()")
    gaps = gaps_of("check", source, tmp_path, monkeypatch)
    assert "contradict" in gaps and "`print` or `logging`" in gaps and "all state" not in gaps


def test_an_invariant_that_omits_state_gets_a_hint(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    lab = imported(HIDDEN.format(head="", statement="pass"), tmp_path / "src", monkeypatch).lab
    with pytest.raises(AttributeError, match=r"`peer\.state\.total`"):
        lab.but(invariants=[lambda world: world.peers[0].total]).check(0)


def gaps_of(method: str, source: str, folder: Path, monkeypatch: pytest.MonkeyPatch) -> str:
    lab = imported(source, folder / "src", monkeypatch).lab
    return " ".join((lab.check(0) if method == "check" else lab.hunt(runs=20, kinds=[])).gaps)
