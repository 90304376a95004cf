"""A verdict of `hunt`, `check` or `recheck` is true, or it states its gap."""

from __future__ import annotations

import functools
import importlib
import json
from pathlib import Path
from typing import Any

import peerglass as pg
import pytest
from programs import python
from sizes import sized

pytestmark = pytest.mark.filterwarnings("ignore:.*incomplete")


@pytest.fixture(autouse=True)
def folder(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.syspath_prepend(Path(__file__).with_name("published"))
    monkeypatch.chdir(tmp_path)


class Heartbeat(pg.Protocol):
    """Its sequence number wraps, and the receiver then ignores it."""

    modulus = 256

    def start(self, cx: pg.Context) -> None:
        self.number, self.newest, self.silent = 0, -1, 0
        cx.wake_in(1, "tick")

    def on_timer(self, timer: str, cx: pg.Context) -> None:
        cx.wake_in(1, timer)
        if cx.me == 0:
            cx.send(1, self.number)
            self.number = (self.number + 1) % self.modulus
        else:
            self.silent = min(self.silent + 1, 4)

    def on_message(self, sender: pg.Peer, number: int, cx: pg.Context) -> None:
        if number > self.newest:
            self.newest, self.silent = number, 0


def trusted(world: pg.World) -> None:
    assert world.peers[1].state.silent < 4, "p1 suspects p0"


def rising(world: pg.World) -> None:
    assert world.peers[0].state.number > world.peers[1].state.newest, "the number has wrapped"


@pytest.mark.parametrize(
    "laws", [{"at_rest": [trusted]}, pytest.param({"invariants": [rising]}, marks=pytest.mark.long)]
)
def test_a_run_lasts_as_long_as_its_scenario(laws: dict[str, Any]) -> None:
    lab = pg.Scenario(Heartbeat, peers=2, duration=300, **laws)
    found = lab.hunt(runs=1, max_faults=0)
    assert found.broken and lab.recheck(found.save("bug.json")).broken
    assert "more rounds like" in str(found) and len(str(found).splitlines()) < 40
    shorter = lab.but(duration=250).hunt(runs=5, max_faults=0)
    assert not shorter and "the scenario's 250 s" in str(shorter)


def test_a_round_from_all_to_all_is_no_livelock() -> None:
    class Round(pg.Protocol):
        def start(self, cx: pg.Context) -> None:
            cx.wake_in(1, "round")

        def on_timer(self, timer: str, cx: pg.Context) -> None:
            for peer in range(50):
                cx.send(peer, "hello")

        def on_message(self, sender: pg.Peer, message: str, cx: pg.Context) -> None:
            pass

    found = pg.Scenario(Round, peers=50, duration=2).hunt(runs=1, max_faults=0)
    assert not found.gaps and "the scenario's 2 s" in str(found)


def test_a_duration_that_no_run_reaches_is_a_gap() -> None:
    class Chatty(Heartbeat):
        def on_message(self, sender: pg.Peer, number: int, cx: pg.Context) -> None:
            for _ in range(events):
                cx.emit("beat")

    events, cut_at = sized((5, 201), (1, 1001))
    found = pg.Scenario(Chatty, peers=2, duration=2000).hunt(runs=1, max_faults=0)
    assert found and f"{cut_at} s of the scenario's 2000 s" in found.gaps[0]


def test_the_default_duration_is_reached_too() -> None:
    class Fast(Heartbeat):
        modulus = 1800

        def start(self, cx: pg.Context) -> None:
            self.number, self.newest = 0, -1
            cx.wake_in(0.01)

        def on_timer(self, timer: str, cx: pg.Context) -> None:
            cx.wake_in(0.01)
            if cx.me == 0:
                cx.send(1, self.number)
                self.number = (self.number + 1) % self.modulus

    lab = pg.Scenario(Fast, peers=2, at_rest=[rising], progress_within=1)
    assert lab.hunt(runs=1, max_faults=0).broken


class Hoards(pg.Protocol):
    item, hoards_after = "", 0

    def start(self, cx: pg.Context) -> None:
        self.ticks, self.log = 0, ""
        cx.wake_in(1)

    def on_timer(self, timer: None, cx: pg.Context) -> None:
        self.ticks += 1
        if self.ticks > self.hoards_after:
            self.log += self.item
        cx.wake_in(1)


def test_a_long_run_keeps_to_the_time_and_the_memory() -> None:
    lab = pg.Scenario(Hoards, peers=1, duration=1000)
    assert "raise `seconds`" in lab.hunt(seconds=1e-6, kinds=[]).gaps[0]
    # The limit applies to the number of states times the size of the latest, so few need be large.
    hoard = {"item": "x" * sized(20_000, 1000), "hoards_after": sized(480, 0)}
    assert "or memory" in lab.but(parameters=hoard).hunt(runs=1, kinds=[]).gaps[0]


def test_a_message_storm_is_not_blamed_on_the_duration() -> None:
    class Storm(Hoards):
        def on_timer(self, timer: None, cx: pg.Context) -> None:
            super().on_timer(timer, cx)
            if self.ticks == 500:
                cx.send(0, None)

        def on_message(self, sender: pg.Peer, message: None, cx: pg.Context) -> None:
            cx.send(0, None)

    found = pg.Scenario(Storm, peers=1, duration=1000).hunt(runs=1, kinds=[])
    assert "messages never stop" in found.gaps[0]


@pytest.mark.parametrize("copies", [1, 2])
@pytest.mark.parametrize("tick", [2, 20])
def test_a_message_storm_never_passes_for_a_fix(tick: int, copies: int) -> None:
    class Ready(Hoards):
        is_ready, storm_at = False, None

        def on_timer(self, timer: None, cx: pg.Context) -> None:
            super().on_timer(timer, cx)
            if self.ticks == self.storm_at:
                cx.send(0, None)

        def on_message(self, sender: pg.Peer, message: None, cx: pg.Context) -> None:
            for _ in range(copies):
                cx.send(0, None)

    lab = pg.Scenario(Ready, peers=1, at_rest=[lambda world: world.peers[0].state.is_ready])
    found = lab.hunt(runs=1, kinds=[])
    assert found.broken and not lab.but(parameters={"is_ready": True}).recheck(found)
    stormy = lab.but(parameters={"is_ready": True, "storm_at": tick})
    for again in (stormy.recheck(found), stormy.hunt(runs=1, kinds=[])):
        assert again.gaps and again.broken is None


class Rally(pg.Protocol):
    """Pays after an exchange of `length` messages."""

    length, paid, kind = 0, 0, "ball"

    def on_command(self, command: None, cx: pg.Context) -> None:
        cx.send(1, ("pay", 0))

    def on_message(self, sender: pg.Peer, message: tuple[str, int], cx: pg.Context) -> None:
        if message[1] < self.length:
            cx.send(sender, (self.kind, message[1] + 1))
        else:
            self.paid += 1


def rally(length: int, most: int) -> pg.Scenario:
    return pg.Scenario(
        Rally,
        peers=2,
        duration=60,
        asks=[pg.ask(0, None)],
        invariants=[lambda world: world.peers[1].state.paid <= most],
        parameters={"length": length},
    )


@pytest.mark.parametrize("length", [0, 100, 300, pytest.param(900, marks=pytest.mark.long)])
def test_a_hunt_follows_a_long_exchange_of_a_protocol_without_timers(length: int) -> None:
    assert rally(length, most=0).hunt(runs=1, kinds=[]).broken
    assert not rally(length, most=1).hunt(runs=1, kinds=[])


@pytest.mark.parametrize("length", [2, 600, 1200, 10**9])
def test_a_new_exchange_before_a_bug_never_passes_for_a_fix(length: int) -> None:
    found = rally(0, most=1).hunt(runs=100, kinds=["copied"])
    again = rally(length, most=1).recheck(found)
    assert found.broken and (again.broken if length < 1000 else again)


def test_a_longer_exchange_of_the_old_messages_does_not_pass_for_a_fix() -> None:
    found = rally(0, most=1).hunt(runs=100, kinds=["copied"])
    assert rally(0, most=1).but(parameters={"length": 20, "kind": "pay"}).recheck(found).broken


@pytest.mark.long
def test_shrinking_a_long_run_keeps_to_its_budget() -> None:
    invariants = [lambda world: world.peers[0].state.ticks < 15_000]
    found = pg.Scenario(Hoards, peers=1, duration=20_000, invariants=invariants).hunt(kinds=[])
    assert len(found.path) == 15_001


def test_a_recheck_lasts_until_the_saved_violation() -> None:
    class Chatty(Heartbeat):
        def on_message(self, sender: pg.Peer, number: int, cx: pg.Context) -> None:
            super().on_message(sender, number, cx)
            for _ in range(10):
                cx.emit("beat")

    lab = pg.Scenario(Heartbeat, peers=2, at_rest=[trusted])
    file = lab.but(duration=300).hunt(runs=1, max_faults=0).save("bug.json")
    assert lab.recheck(file).broken and lab.but(duration=250).recheck(file).broken
    assert not lab.but(parameters={"modulus": 10**9}).recheck(file)
    cut = lab.but(protocol=Chatty).recheck(file)
    assert cut.broken is None and "runs were cut" in cut.gaps[0]


def test_rounds_with_other_reports_are_not_folded() -> None:
    class Counts(Hoards):
        def on_timer(self, timer: None, cx: pg.Context) -> None:
            super().on_timer(timer, cx)
            cx.emit("commit" if self.ticks == 25 else "tick")

    invariants = [lambda world: world.peers[0].state.ticks < 50]
    lab = pg.Scenario(Counts, peers=1, duration=60, invariants=invariants)
    text = str(lab.hunt(runs=1, kinds=[]))
    assert "reports commit" in text and "more rounds like" in text


def test_an_ask_comes_at_its_time() -> None:
    class Expires(pg.Protocol):
        def on_command(self, command: None, cx: pg.Context) -> None:
            self.is_late = cx.now > 100

    def in_time(world: pg.World) -> bool:
        return not getattr(world.peers[0].state, "is_late", False)

    lab = pg.Scenario(Expires, peers=1, invariants=[in_time])
    assert "101 s pass" in str(lab.but(asks=[pg.ask(0, None, at=101)]).hunt(runs=1, kinds=[]))
    assert not lab.but(asks=[pg.ask(0, None, at=99)]).hunt(runs=9, kinds=[])


class Replica(pg.Protocol):
    """Retransmits its value until the others have it, or it has no retry left."""

    retries: int | None = None

    def start(self, cx: pg.Context) -> None:
        self.value, self.waiting, self.tries = None, (), 0

    def on_command(self, value: str, cx: pg.Context) -> None:
        self.value, self.waiting = value, (1, 2)
        self.on_timer("retry", cx)

    def on_timer(self, timer: str, cx: pg.Context) -> None:
        if self.waiting and self.tries != self.retries:
            self.tries += self.retries is not None
            for peer in self.waiting:
                cx.send(peer, self.value)
            cx.wake_in(1, timer)

    def on_message(self, sender: pg.Peer, value: str | None, cx: pg.Context) -> None:
        if value is None:
            self.waiting = tuple(it for it in self.waiting if it != sender)
        else:
            self.value = value
            cx.send(sender, None)


def converged(world: pg.World) -> bool:
    return len({peer.state.value for peer in world.peers}) == 1


@pytest.mark.parametrize(("method", "options"), [("hunt", {"runs": 1000}), ("check", {})])
def test_a_partition_that_heals_tells_patience_from_giving_up(method: str, options: Any) -> None:
    right = pg.Scenario(Replica, peers=3, asks=[pg.ask(0, "x")], at_rest=[converged], duration=200)
    wrong = right.but(parameters={"retries": 40})

    def search(lab: pg.Scenario, kind: str) -> pg.Found:
        return getattr(lab, method)(max_faults=1, kinds=[kind], **options)

    passed, found = search(right, "healing-partition"), search(wrong, "healing-partition")
    assert not passed and passed.faults["healing-partition"]
    assert found.broken and wrong.recheck(found).broken and not right.recheck(found)
    assert str(found).count("a partition cuts") == str(found).count("the partition heals") == 1
    assert "are lost for ever" in str(search(right, "partition"))


def test_too_many_peers_for_every_partition_are_a_gap() -> None:
    assert not pg.Scenario(Replica, peers=6).check(1, kinds=["partition"])
    assert "partitions" in pg.Scenario(Replica, peers=7).check(1, kinds=["partition"]).gaps[0]


def test_a_report_names_its_invariants_and_clocks() -> None:
    lab = pg.Scenario(Replica, peers=3, asks=[pg.ask(0, "x")], at_rest=[converged])
    for found in (lab.hunt(runs=5, max_faults=0), lab.check(0)):
        assert found.invariants == ("converged",) and "invariants: converged" in str(found)
        assert "independent" in found.clocks and found.clocks in str(found)
    accused = pg.Scenario(Heartbeat, peers=2, invariants=[trusted]).hunt(runs=100, max_faults=0)
    assert accused.broken and accused.clocks in str(accused)
    assert "idle timers fire: 3 at p1" in str(accused) and "p1.silent 0 -> 3" in str(accused)


def test_a_partial_or_a_callable_object_is_an_invariant() -> None:
    class Never:
        def __call__(self, world: pg.World) -> bool:
            return False

    for invariant in (Never(), functools.partial(Never())):
        lab = pg.Scenario(pg.Protocol, peers=1, invariants=invariant)
        assert "`Never` is violated" in str(lab.hunt(runs=1).broken)
        assert lab.but(invariants=[], at_rest=invariant).check(0).broken
        with pytest.raises(pg.InvariantViolated, match="Never"):
            lab.simulate()


def test_a_lack_of_progress_shows_its_loop() -> None:
    class Counting(Heartbeat):
        modulus = 10**9

    lab = pg.Scenario(Counting, peers=2, at_rest=[lambda world: False])
    assert "events 3 to 11 make no progress" in str(lab.hunt(runs=1, max_faults=0))


def test_a_counterexample_has_no_private_field_of_the_course() -> None:
    from peerglass.course.two_phase_commit import TwoPhaseCommit

    class Own(TwoPhaseCommit):
        def on_command(self, command: Any, cx: pg.Context) -> None:
            super().on_command(command, cx)
            self._own = 1

    def unasked(world: pg.World) -> bool:
        return not hasattr(world.peers[0].state, "_own")

    text = str(pg.Scenario(Own, peers=2, asks=[pg.ask(0, 1)], invariants=[unasked]).check(0))
    assert "_own" in text and "_ask" not in text


OPTIMIZED = """
import peerglass as pg
class Checks:
    def verify(self):
        assert False
lab = pg.Scenario(pg.Protocol, peers=1, invariants=[lambda world, it=Checks(): it.verify()])
print(lab.check().gaps, lab.hunt(runs=1).gaps)
print(lab.but(invariants=[lambda world: False]).check().broken)
"""


def test_without_asserts_a_search_has_a_gap_and_a_simulation_warns() -> None:
    said = python("-O", "-c", OPTIMIZED).stdout
    assert said.count("removes `assert`") == 2 and "returned False" in said
    simulate = OPTIMIZED.partition("print")[0] + "lab.simulate()"
    assert "removes `assert`" in python("-O", "-c", simulate).stderr


class Bank(pg.Protocol):
    def start(self, cx: pg.Context) -> None:
        self.balance = 0

    def on_command(self, amount: int, cx: pg.Context) -> None:
        cx.send(1, ("pay", amount))

    def on_message(self, sender: pg.Peer, message: Any, cx: pg.Context) -> None:
        if message[0] == "pay":
            self.balance += message[1]


class Polite(Bank):
    def on_command(self, amount: int, cx: pg.Context) -> None:
        cx.send(1, ("hello",))
        super().on_command(amount, cx)


class Careful(Bank):
    def on_command(self, amount: int, cx: pg.Context) -> None:
        cx.send(1, ("ready?", amount))

    def on_message(self, sender: pg.Peer, message: Any, cx: pg.Context) -> None:
        if answer := {"ready?": "ready", "ready": "pay"}.get(message[0]):
            cx.send(sender, (answer, message[1]))
        super().on_message(sender, message, cx)


class Batched(Bank):
    def on_command(self, amount: int, cx: pg.Context) -> None:
        cx.wake_in(1, amount)

    def on_timer(self, amount: int, cx: pg.Context) -> None:
        super().on_command(amount, cx)


def paid_once(world: pg.World) -> None:
    assert world.peers[1].state.balance <= 10, "paid twice"


def bank(protocol: type[Bank] = Bank) -> pg.Scenario:
    return pg.Scenario(protocol, peers=2, asks=[pg.ask(0, 10)], invariants=[paid_once])


def as_released(file: Path) -> Path:
    """Removes what version 0.1.3 did not write."""
    saved = json.loads(file.read_text("utf-8"))
    saved["events"] = [{k: v for k, v in it.items() if k != "input"} for it in saved["events"]]
    old = {k: v for k, v in saved.items() if k not in ("sent", "invariant", "replays")}
    file.write_text(json.dumps(old), "utf-8")
    return file


@pytest.mark.parametrize("changed", [Polite, Careful, Batched])
def test_a_bug_that_has_moved_is_found_again(changed: type[Bank]) -> None:
    class Fixed(changed):
        def on_message(self, sender: pg.Peer, message: Any, cx: pg.Context) -> None:
            if not self.balance:
                super().on_message(sender, message, cx)

    file = bank().hunt(runs=500, kinds=["copied"]).save("bug.json")
    assert bank(changed).recheck(file).broken and not bank(Fixed).recheck(file)
    assert bank(changed).recheck(as_released(file)).broken


@pytest.mark.untraced
def test_a_deep_bug_is_found_again_among_new_messages_and_timers() -> None:
    model = importlib.import_module("paxos_simple")
    lab = model.scenario(False)

    class Noisy(lab.protocol):
        def on_command(self, command: Any, cx: pg.Context) -> None:
            for peer in cx.peers:
                cx.send(peer, "hello")
            cx.wake_in(1)
            super().on_command(command, cx)

        def on_timer(self, timer: None, cx: pg.Context) -> None:
            pass

        def on_message(self, sender: pg.Peer, message: Any, cx: pg.Context) -> None:
            if message != "hello":
                super().on_message(sender, message, cx)

    file = lab.hunt(runs=10_000, **model.FAULTS).save("bug.json")
    for form in (Path, as_released):
        again = lab.but(protocol=Noisy).recheck(form(file))
        assert again.broken and again.runs == 1


@pytest.mark.parametrize("kind", ["pay", "transfer"])
def test_a_counterexample_of_other_messages_does_not_pass(kind: str) -> None:
    class Changed(Bank):
        """It answers no payment, so that the saved run cannot go on."""

        def on_command(self, amount: int, cx: pg.Context) -> None:
            cx.send(1, ("hello",))
            cx.send(1, (kind, 0))

    class Returns(Bank):
        def on_message(self, sender: pg.Peer, message: Any, cx: pg.Context) -> None:
            super().on_message(sender, message, cx)
            cx.send(sender, message)

    again = bank(Changed).recheck(bank(Returns).hunt(runs=50, kinds=[]))
    assert again.broken is None and "if it finds nothing, the test" in again.gaps[0]


@pytest.mark.parametrize("lab", [bank(), pg.Scenario(protocol="raft", peers=1, duration=10)])
def test_one_lambda_does_not_stand_for_two(lab: pg.Scenario) -> None:
    holds, fails = lambda world: True, lambda world: False
    file = lab.but(invariants=[holds, fails]).hunt(runs=1).save("bug")
    assert "no invariant `<lambda>`" in lab.but(invariants=[holds]).recheck(file).gaps[0]
    assert not lab.but(invariants=[holds, holds]).recheck(file)


def test_an_event_that_is_compared_with_its_name_warns() -> None:
    with pytest.warns(UserWarning, match="never equals its name"):
        assert "paid" not in [pg.protocol.Event("paid", {})]


def test_a_renamed_invariant_can_be_renamed_in_the_file() -> None:
    file = bank().hunt(runs=500, kinds=["copied"]).save("bug.json")
    renamed = bank().but(invariants=[lambda world: True])
    assert "change `invariant` in the file" in renamed.recheck(file).gaps[0]
    file.write_text(file.read_text("utf-8").replace('"paid_once"', '"<lambda>"'), "utf-8")
    assert not renamed.recheck(file)


@pytest.mark.parametrize(
    ("change", "why"),
    [
        ({"invariants": [lambda world: True]}, "no invariant `paid_once`"),
        ({"asks": []}, "p0 has other asks"),
        ({"asks": [pg.ask(0, 5)]}, "p0 has other asks"),
    ],
)
def test_a_counterexample_of_another_scenario_does_not_pass(change: Any, why: str) -> None:
    again = bank().but(change).recheck(bank().hunt(runs=500, kinds=["copied"]).save("bug.json"))
    assert again and again.broken is None and why in again.gaps[0]


SYNC = """
import sys, peerglass as pg
class Sync(pg.Protocol):
    def start(self, cx):
        self.got = []
    def on_command(self, command, cx):
        for name in {"index", "page", "style", "logo"}:
            cx.send(1, name)
    def on_message(self, sender, name, cx):
        self.got.append(name)
def whole(world):
    return world.peers[1].state.got[:3] != ["index", "logo", "style"]
lab = pg.Scenario(Sync, peers=2, asks=[pg.ask(0, None)], invariants=[whole])
if sys.argv[1] == "1":
    lab.hunt(runs=2000, max_faults=0).save("bug.json")
print(bool(lab.recheck("bug.json").broken))
"""


def test_a_counterexample_does_not_depend_on_the_hash_seed() -> None:
    assert [python("-c", SYNC, it, PYTHONHASHSEED=it).stdout for it in "123"] == ["True\n"] * 3


def test_the_order_of_a_set_on_a_fifo_link_is_a_gap() -> None:
    class Lists(pg.Protocol):
        def start(self, cx: pg.Context) -> None:
            self.names = {"a", "b"}

        def on_command(self, command: None, cx: pg.Context) -> None:
            for name in self.names:
                cx.send(1, name)

    lab = pg.Scenario(Lists, peers=2, asks=[pg.ask(0, None)])
    assert not lab.check(0) and "order of a set" in lab.check(0, fifo=True).gaps[0]
