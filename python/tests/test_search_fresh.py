"""What fresh peers reveal, exceptions as findings, and the time that passes in a search."""

from __future__ import annotations

import itertools
import pickle
import uuid
from collections import defaultdict
from copy import deepcopy
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import peerglass as pg
import pytest
from generated import seeds
from peerglass.world import World
from programs import python
from sizes import sized

pytestmark = pytest.mark.filterwarnings("ignore:.*incomplete")
both = pytest.mark.parametrize("method", ["check", "hunt"])
NOBODY = object()


class Bank(pg.Protocol):
    def start(self, cx: pg.Context) -> None:
        self.balance = 0

    def on_command(self, amount: int, cx: pg.Context) -> None:
        cx.send(1, amount)

    def on_message(self, sender: pg.Peer, amount: Any, cx: pg.Context) -> None:
        self.balance += amount


def paid_once(world: pg.World) -> None:
    assert world.peers[1].state.balance <= 10, "paid twice"


def bank(protocol: type[Bank], invariant: Any = paid_once) -> pg.Scenario:
    return pg.Scenario(protocol, peers=2, asks=[pg.ask(0, 10)], invariants=[invariant])


def search(method: str, lab: pg.Scenario, *kinds: str) -> pg.Found:
    return lab.check(1, kinds=kinds) if method == "check" else lab.hunt(runs=100, kinds=kinds)


@both
def test_an_invariant_sees_the_peer_s_own_marker(method: str) -> None:
    class Marked(Bank):
        def __init__(self) -> None:
            self.owner = NOBODY

    owned = bank(Marked, lambda world: world.peers[0].state.owner is not NOBODY)
    free = bank(Marked, lambda world: world.peers[0].state.owner is NOBODY)
    assert search(method, owned).broken and not search(method, free).broken


@both
def test_an_invariant_that_changes_a_state_causes_no_gap(method: str) -> None:
    class Sparse(Bank):
        def __init__(self) -> None:
            self.debts = defaultdict[int, int](int)

    assert not search(method, bank(Sparse, lambda world: world.peers[1].state.debts[7] == 0))


@both
def test_a_memory_that_cannot_be_reset_is_a_gap(method: str) -> None:
    def highest() -> Any:
        most = 0
        while True:
            most = max(most, (yield most))

    next(memory := highest())

    def never_falls(world: pg.World) -> bool:
        return memory.send(world.peers[1].state.balance) == world.peers[1].state.balance

    found = search(method, bank(Bank, never_falls))
    assert found.broken is None and "`never_falls` only on fresh peers" in str(found.gaps)


@both
def test_a_timer_sees_changes_of_the_object_that_it_holds(method: str) -> None:
    class Batches(Bank):
        def start(self, cx: pg.Context) -> None:
            self.balance, self.batch = 0, list[int]()
            cx.wake_in(5, self.batch)

        def on_message(self, sender: pg.Peer, amount: int, cx: pg.Context) -> None:
            self.batch.append(amount)

        def on_timer(self, batch: list[int], cx: pg.Context) -> None:
            self.balance = sum(batch)

    assert search(method, bank(Batches), "copied").broken


@both
def test_a_file_that_hides_the_order_of_writes_is_noticed(method: str, tmp_path: Path) -> None:
    class Stores(Bank):
        count = 0

        def on_message(self, sender: pg.Peer, amount: int, cx: pg.Context) -> None:
            (tmp_path / "last").write_text(str(amount))
            self.count += 1
            if self.count == 2:
                cx.wake_in(1)

        def on_timer(self, timer: None, cx: pg.Context) -> None:
            self.balance = int((tmp_path / "last").read_text())

    for amounts in ((10, 20), (20, 10)):
        assert search(method, bank(Stores).but(asks=[pg.ask(0, it) for it in amounts]))


@both
def test_a_list_that_an_invariant_reads_is_no_log(method: str) -> None:
    paid: list[int] = []

    class Notes(Bank):
        def on_message(self, sender: pg.Peer, amount: int, cx: pg.Context) -> None:
            paid.append(amount)

    assert "`paid` changed" in str(search(method, bank(Notes, lambda world: 0 not in paid)).gaps)


@both
def test_what_a_search_has_left_in_a_variable_accuses_no_protocol(method: str) -> None:
    seen = set[int]()

    class Once(Bank):
        def on_message(self, sender: pg.Peer, amount: int, cx: pg.Context) -> None:
            self.balance += amount * (amount not in seen)
            seen.add(amount)

    lab = bank(Once).but(at_rest=[lambda world: world.peers[1].state.balance == 10])
    for found in (search(method, lab, "copied") for _ in range(2)):
        assert found.broken is None and "`seen` changed" in str(found.gaps), found


@both
def test_a_search_warns_of_what_only_it_can_keep_over_a_crash(method: str) -> None:
    class Keeps(Bank):
        survives, note = ("balance", "note"), 0j

        def on_command(self, amount: int, cx: pg.Context) -> None:
            self.note = 3j

    with pytest.warns(UserWarning, match="`note` in `survives` cannot be serialized"):
        assert not search(method, bank(Keeps), "crash")


@both
def test_the_case_of_an_invariants_exception_needs_that_invariant(method: str) -> None:
    def fragile(world: pg.World) -> None:
        assert {0: True, 10: True}[world.peers[1].state.balance]

    with pytest.raises(KeyError) as raised:
        search(method, bank(Bank, fragile), "copied")
    found = bank(Bank, lambda world: True).recheck(vars(raised.value)["found"])
    assert "no invariant `fragile`" in str(found.gaps)


class Trusts(pg.Protocol):
    """Trusts a reply of any age. A timer fires every `beat`, and counts up to `limit`."""

    beat, limit = 0.0, 0

    def start(self, cx: pg.Context) -> None:
        self.age = self.beats = 0
        if self.beat:
            cx.wake_in(self.beat)

    def on_timer(self, timer: None, cx: pg.Context) -> None:
        self.beats = min(self.beats + 1, self.limit)
        cx.wake_in(self.beat)

    def on_command(self, command: None, cx: pg.Context) -> None:
        cx.send(1, cx.now)

    def on_message(self, sender: pg.Peer, sent: float, cx: pg.Context) -> None:
        if cx.me == 1:
            cx.send(0, sent)
        else:
            self.age = cx.now - sent


def is_fresh(world: pg.World) -> bool:
    return world.peers[0].state.age <= 5


STALE = pg.Scenario(Trusts, peers=2, asks=[pg.ask(0, None)], invariants=[is_fresh])


@pytest.mark.parametrize("beat", [pytest.param(0.1, marks=pytest.mark.long), 1.0])
def test_a_timer_without_an_effect_holds_up_no_delay(beat: float, tmp_path: Path) -> None:
    lab = STALE.but(parameters={"beat": beat})
    found = lab.hunt(runs=200, max_faults=0)
    assert found.broken and not found.gaps and "timer" not in {it["what"] for it in found.path}
    assert lab.recheck(found.save(tmp_path / "case.json")).path == found.path
    assert found.run.count("kind == sent") == 2


@pytest.mark.parametrize("limit", [0, 3])
def test_a_recheck_keeps_a_delay_although_timers_now_fall_into_it(limit: int) -> None:
    found = STALE.hunt(runs=200, max_faults=0)
    assert STALE.but(parameters={"beat": 0.5, "limit": limit}).recheck(found).broken


@pytest.mark.parametrize("seed", seeds(range(sized(8, 40))))
def test_a_delay_repeats_if_an_idle_timer_is_due_together_with_another(seed: int) -> None:
    class Polls(Trusts):
        def start(self, cx: pg.Context) -> None:
            cx.wake_in(1, "poll")
            super().start(cx)

        def on_timer(self, timer: Any, cx: pg.Context) -> None:
            cx.wake_in(1, "poll") if timer else super().on_timer(timer, cx)

    lab = STALE.but(protocol=Polls, parameters={"beat": 1.0, "limit": 10**9})
    found = lab.but(invariants=[lambda it: it.peers[0].state.age < 2]).hunt(
        seed=seed, kinds=["early"]
    )
    assert found.broken and not found.gaps, found


@both
def test_a_confirmation_repeats_no_set_up(method: str, tmp_path: Path) -> None:
    is_ready = False

    class SetsUp(Bank):
        def start(self, cx: pg.Context) -> None:
            nonlocal is_ready
            super().start(cx)
            if not is_ready:
                is_ready = not (tmp_path / "logs").mkdir()

    assert search(method, bank(SetsUp), "copied").broken


def test_a_clock_that_a_search_has_wrapped_still_works_elsewhere() -> None:
    kept: dict[str, Any] = {"__name__": "late"}

    class Imports(pg.Protocol):
        def start(self, cx: pg.Context) -> None:
            exec("from time import time\nasync def read(world): return time()", kept)
            assert pickle.loads(pickle.dumps(kept["time"]))() > 0

    pg.Scenario(Imports, peers=1).check(0)
    with World(date="2001-01-01") as world:
        assert world.run(kept["read"](world)) < 10**9


def test_a_delay_fires_no_timer_that_has_an_effect() -> None:
    lab = STALE.but(parameters={"beat": 1.0, "limit": 10**9})
    never_late = lab.but(invariants=[lambda world: world.peers[0].state.age < 1])
    assert not never_late.hunt(runs=200, max_faults=0).broken


@both
def test_a_counterexample_crosses_a_process_pool(method: str, tmp_path: Path) -> None:
    found = search(method, bank(Bank), "copied")
    copy = pickle.loads(pickle.dumps(found))
    missed = bank(Bank).check(0, reach="paid", progress=lambda share: None)
    assert str(pickle.loads(pickle.dumps(missed))) == str(missed) and deepcopy(found).run
    assert copy.broken and (str(copy), copy.path) == (str(found), found.path)
    assert copy._repr_svg_() is None and bank(Bank).recheck(copy).run.count("kind == sent")
    with pytest.raises(pg.PeerglassError, match="an unpickled result has no records"):
        copy.replay()


def test_the_name_of_an_invariant_is_refused() -> None:
    with pytest.raises(pg.PeerglassError, match="'paid_once' is no function"):
        pg.Scenario(Bank, peers=2, invariants=["paid_once"]).check()


@both
def test_random_identifiers_hide_no_violation(method: str) -> None:
    class Unique(Bank):
        def on_command(self, amount: int, cx: pg.Context) -> None:
            cx.send(1, (amount, uuid.uuid4().hex))

        def on_message(self, sender: pg.Peer, payment: Any, cx: pg.Context) -> None:
            self.balance += payment[0]

    assert search(method, bank(Unique), "copied").broken
    found = search(method, bank(Unique))
    assert found._result.verdict.value == "incomplete" and (method == "check" or found.runs == 100)
    cause, effect = found.gaps
    assert "uses `uuid.uuid4`" in cause and "called again" in effect


@both
def test_an_exception_may_be_a_frozen_dataclass(method: str) -> None:
    @dataclass(frozen=True)
    class RefusedError(Exception):
        amount: int

    class Refuses(Bank):
        def on_message(self, sender: pg.Peer, amount: int, cx: pg.Context) -> None:
            raise RefusedError(amount)

    with pytest.raises(RefusedError, match="raised in on_message") as raised:
        search(method, bank(Refuses))
    assert vars(raised.value)["found"].path


@both
def test_an_exception_is_shrunk_saved_and_rechecked(method: str, tmp_path: Path) -> None:
    class Fragile(Bank):
        def on_message(self, sender: pg.Peer, amount: int, cx: pg.Context) -> None:
            self.balance = {0: amount}[self.balance * cx.choose([0, 1])]

    with pytest.raises(KeyError) as raised:
        search(method, bank(Fragile), "copied", "lost")
    found = vars(raised.value)["found"]
    assert len(found.path) == 4 and "KeyError: 10" in str(found) and not found.gaps
    with pytest.raises(KeyError):
        bank(Fragile).recheck(found.save(tmp_path / "case.json"))
    assert not bank(Bank, lambda world: True).recheck(tmp_path / "case.json")


@pytest.mark.parametrize("waits", [[60], [3600, 60]])
def test_a_recheck_waits_for_pending_timers(waits: list[int]) -> None:
    class Later(Bank):
        def on_message(self, sender: pg.Peer, amount: int, cx: pg.Context) -> None:
            self.on_timer(0, cx)

        def on_timer(self, step: int, cx: pg.Context) -> None:
            if step < len(waits):
                cx.wake_in(waits[step], step + 1)
            else:
                self.balance += 10

    assert bank(Later).recheck(search("hunt", bank(Bank), "copied")).broken


@pytest.mark.parametrize("emits", [pytest.param(False, marks=pytest.mark.long), True])
def test_a_recheck_does_not_wait_for_a_day_of_heartbeats(emits: bool) -> None:
    class Beats(Bank):
        def on_command(self, amount: int, cx: pg.Context) -> None:
            cx.send(1, amount)
            cx.wake_in("100 ms", "beat")
            cx.wake_in("24 h", "republish")

        def on_message(self, sender: pg.Peer, amount: int, cx: pg.Context) -> None:
            self.balance = amount

        def on_timer(self, timer: str, cx: pg.Context) -> None:
            cx.wake_in("100 ms", timer)
            if emits:
                cx.emit("beat")

    lab = bank(Beats).but(duration="5 s")
    found = lab.recheck(search("hunt", bank(Bank), "copied"))
    assert not found and not found._result.cuts, found


@pytest.mark.parametrize(("seed", "lease"), [*zip(seeds(range(2)), itertools.cycle([5, 0.1]))])
def test_time_passes_while_a_message_is_in_flight(seed: int, lease: float, tmp_path: Path) -> None:
    class Leases(Bank):
        def on_command(self, amount: int, cx: pg.Context) -> None:
            cx.send(1, cx.now)

        def on_message(self, sender: pg.Peer, sent: float, cx: pg.Context) -> None:
            self.balance = 20 * (cx.now > sent + lease)

    found = bank(Leases).hunt(runs=5000, seed=seed, kinds=[])
    assert found.broken and " s pass" in str(found)
    assert bank(Leases).recheck(found.save(tmp_path / "case.json")).path == found.path


BASKET = """
import peerglass as pg

class Basket(pg.Protocol):
    def start(self, cx):
        self.fruit, self.got = {"apple", "pear", "plum", "fig"}, []
    def on_command(self, command, cx):
        for name in self.fruit:
            cx.send(1, name)
    def on_message(self, sender, name, cx):
        self.got.append(name)

laws = [lambda world: world.peers[1].state.got != ["fig", "plum", "apple"]]
print(pg.Scenario(Basket, peers=2, asks=[pg.ask(0, 0)], invariants=laws).hunt(runs=999, kinds=[]))
"""


def test_a_hunt_is_the_same_under_every_hash_seed() -> None:
    (report,) = {python("-c", BASKET, PYTHONHASHSEED=it).stdout for it in "123"}
    assert "is violated" in report


@pytest.mark.parametrize("seed", seeds(range(10)))
def test_a_short_hunt_copies_the_only_message(seed: int) -> None:
    class Durable(Bank):
        survives = ("balance",)

    found = bank(Durable).hunt(runs=20, seed=seed)
    assert found.broken and bank(Durable).hunt(runs=found.runs, seed=seed).path == found.path


class Briefly(Bank):
    """Has a log that is out of order until its timer fires."""

    def start(self, cx: pg.Context) -> None:
        self.log, self.debts = [1, 2], defaultdict[int, int](int)

    def on_message(self, sender: pg.Peer, amount: int, cx: pg.Context) -> None:
        self.log = [2, 1]
        cx.wake_in("1 ms")

    def on_timer(self, timer: None, cx: pg.Context) -> None:
        self.log = [1, 2]


def sorts(world: pg.World) -> None:
    for peer in world.peers:
        getattr(peer.state, "log", []).sort()


def ordered(world: pg.World) -> None:
    assert all(getattr(peer.state, "log", []) != [2, 1] for peer in world.peers)


def test_an_invariant_that_sorts_after_every_event_hides_nothing() -> None:
    with pytest.raises(pg.InvariantViolated, match="ordered"):
        bank(Briefly).but(invariants=[sorts, ordered], every_event=True).simulate()


def test_an_invariant_that_sorts_a_replayed_peer_leaves_the_search_undecided() -> None:
    class Uncopied(Briefly):
        def __init__(self) -> None:
            self.me = self

    found = search("hunt", bank(Uncopied).but(invariants=[sorts, ordered]))
    assert not found.decided and "an invariant changes the state" in str(found.gaps)
    assert not search("hunt", bank(Uncopied, lambda world: not world.peers[0].state.debts[0]))
