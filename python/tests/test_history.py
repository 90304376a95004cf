"""Consistency checks of runs, of files, and as invariants."""

import enum
import json
from pathlib import Path
from typing import Any, NamedTuple

import peerglass as pg
import pytest
from peerglass import history
from programs import examples


@pg.message
class Write:
    value: Any


class Register(pg.Protocol):
    """p0 holds the value and sends it to the others, which may read their own copies."""

    reads_locally = False

    def start(self, cx: pg.Context) -> None:
        self.value: Any = None

    def on_command(self, command: Any, cx: pg.Context) -> None:
        if command == "read" and self.reads_locally:
            cx.done(cx.ask, self.value)
        else:
            cx.send(0, (cx.ask, command))

    def on_message(self, sender: pg.Peer, message: Any, cx: pg.Context) -> None:
        ask, command = message
        if isinstance(command, Write):
            self.value = command.value
            if cx.me == 0:
                cx.send(1, message)
        if cx.me == 0:
            cx.done(ask, self.value)


def calls(*rows: tuple[int, Any, Any]) -> list[pg.Call]:
    """Returns asks that happen one after the other, from their peers, commands and results."""
    return [
        pg.Call(number, pg.Peer(peer), command, result, number, number + 0.5)
        for number, (peer, command, result) in enumerate(rows, 1)
    ]


def impossible(replay: pg.Replay) -> list[str]:
    return [row["name"] for row in replay.operations.to_arrow().to_pylist() if row["impossible"]]


def small(*laws: Any, stale: bool, writer: int = 0) -> pg.Scenario:
    asks = [pg.ask(writer, Write((1, "a"))), pg.ask(1, "read")]
    parameters = {"reads_locally": stale}
    return pg.Scenario(Register, peers=2, asks=asks, laws=laws, parameters=parameters)


def test_the_model_checker_finds_a_stale_read_and_its_replay_marks_it() -> None:
    assert not small(history.linearizable(), stale=False).check(1, kinds=["lost"])
    found = small(history.linearizable(), stale=True).check(0)
    assert "✕ ask 2: p1 read() → null" in (found.broken or "")
    assert "invoked" not in str(found)
    assert impossible(found.replay()) == ["ask 2"]
    assert history.check(found.run).anomalies[0].operations == (1, 2)


def test_a_stale_read_is_sequential_unless_the_reader_has_written() -> None:
    for law in (history.sequential(), history.read_your_writes()):
        assert not small(law, stale=True).check(0)
        assert law.__name__ in (small(law, stale=True, writer=1).check(0).broken or "")


def test_a_search_sees_every_order_of_two_asks_and_no_hidden_event() -> None:
    seen: set[tuple[bool, bool]] = set()

    def note(world: pg.World) -> None:
        assert all(event.name == "done" for peer in world.peers for event in peer.events)
        ended = {call.ask: (call.start, call.end) for call in world.history if call.end is not None}
        if len(ended) == 2:
            seen.add((ended[1][1] < ended[2][0], ended[2][1] < ended[1][0]))

    assert not small(note, stale=False).check(0)
    assert seen == {(True, False), (False, True), (False, False)}


def test_an_ask_that_peers_end_differently_is_a_gap() -> None:
    class Everybody(pg.Protocol):
        def on_command(self, command: Any, cx: pg.Context) -> None:
            for peer in cx.peers:
                cx.send(peer, cx.ask)

        def on_message(self, sender: pg.Peer, message: Any, cx: pg.Context) -> None:
            cx.done(message, int(cx.me))

    asks = [pg.ask(0, ("write", 1))]
    with pytest.warns(pg.IncompleteSearchWarning, match="different results"):
        assert pg.Scenario(Everybody, peers=2, asks=asks, laws=[history.linearizable()]).check(0)


def test_a_simulation_violates_the_invariant_and_its_stored_run_has_the_same_verdict(
    tmp_path: Path,
) -> None:
    asks = [pg.ask(0, Write((1, "a")), at="1 s"), pg.ask(1, "read", at="3 s")]
    cut = pg.partition([0], [1], at="0.5 s")
    lab = pg.Scenario(Register, peers=2, asks=asks, laws=[history.linearizable()])
    assert history.check(lab.simulate(folder=tmp_path / "good")).valid
    assert history.check(tmp_path / "good").valid
    with pytest.raises(pg.InvariantViolated, match=r'could only have returned \[1,"a"\]') as raised:
        lab.but(parameters={"reads_locally": True}).simulate(faults=[cut])
    assert impossible(raised.value.run.replay()) == ["ask 2"]
    run = lab.but(parameters={"reads_locally": True}, laws=[]).simulate(faults=[cut])
    verdict, stored = history.check(run), history.check(pg.open(run.folder))
    assert verdict.violated and not verdict and verdict.anomalies == stored.anomalies
    assert impossible(run.replay()) == [] and impossible(verdict.replay()) == ["ask 2"]
    assert len(verdict.replay().messages) > 0


def test_files_are_checked_and_errors_name_their_line(tmp_path: Path) -> None:
    file = tmp_path / "history.jsonl"
    events = [("invoke", "push", 1), ("ok", "push", 1), ("invoke", "pop", None), ("ok", "pop", 2)]
    rows = [{"process": 0, "type": kind, "f": f, "value": value} for kind, f, value in events]
    file.write_text("\n".join(map(json.dumps, rows)))
    verdict = history.check(str(file), Stack)
    assert repr(verdict) == "<Verdict: violated, not-linearizable>"
    assert verdict.anomalies[0].operations == (1, 3) and impossible(verdict.replay()) == ["line 3"]
    with pytest.raises(pg.PeerglassError, match="line 1: the model `queue` has enqueue"):
        history.check(file, "queue")
    with pytest.raises(pg.PeerglassError, match="no recorded run"):
        history.check(file, translate=lambda call: call)
    with pytest.raises(pg.PeerglassError, match="cannot read the history"):
        history.check(tmp_path / "missing.edn")


class Stack:
    def __init__(self) -> None:
        self.items: list[Any] = []

    def push(self, item: Any) -> None:
        assert len(self.items) < 2
        self.items.append(item)

    def pop(self) -> Any:
        return self.items.pop()


class Push(NamedTuple):
    item: Any


def test_a_class_is_a_model() -> None:
    pushes = (0, ("push", 1), None), (1, Push(2), None)
    assert history.check(calls(*pushes, (2, "pop", 2)), Stack)
    assert "only have returned 2" in str(history.check(calls(*pushes, (2, "pop", 1)), Stack))
    assert history.check(calls(*pushes, (2, "pop", 1)), Stack, "sequential")
    assert "cannot take effect" in str(history.check(calls(*pushes, (2, Push(3), None)), Stack))
    with pytest.raises(IndexError):
        history.check(calls((0, "pop", 1)), Stack)
    with pytest.raises(pg.PeerglassError, match="Stack has no method `peek`"):
        history.check(calls((0, "peek", 1)), Stack)


def test_a_history_without_concurrency_copies_its_model_once() -> None:
    copies: list[int] = []

    class Log:
        def __init__(self) -> None:
            self.items: list[int] = []

        def __deepcopy__(self, memo: Any) -> "Log":
            copies.append(len(self.items))
            copy = Log()
            copy.items = [*self.items]
            return copy

        def add(self, item: int) -> int:
            self.items.append(item)
            return len(self.items)

    rows = [(0, ("add", item), item + 1) for item in range(50)]
    assert history.check(calls(*rows), Log) and history.check(calls(*rows), Log, "sequential")
    assert "only have returned 51" in str(history.check(calls(*rows, rows[0]), Log))
    assert copies == [0, 0, 0]


def test_sets_and_banks_take_python_values() -> None:
    assert history.check(calls((0, ("add", 2), None), (1, "read", {2})), "set")
    assert history.check(calls((0, ("add", 2), None), (1, "read", set())), "set").violated
    rows = (0, ("transfer", "a", "b", 3), None), (1, "read", {"a": 2, "b": 3})
    assert history.check(calls(*rows), "bank", initial={"a": 5, "b": 0})
    assert history.check(calls(*rows), "bank", initial=6).anomalies[0].name == "wrong-total"


def test_a_file_with_nothing_to_check_is_refused(tmp_path: Path) -> None:
    (tmp_path / "history.txt").write_text("0\t:invoke\t:read\tnil\n")
    with pytest.raises(pg.PeerglassError, match="nothing can be checked"):
        history.check(tmp_path / "history.txt", "register")


def test_a_state_that_cannot_be_compared_is_still_searched() -> None:
    class Lazy:
        def __init__(self) -> None:
            self.value = lambda: 1

        def read(self) -> int:
            return self.value()

    assert history.check(calls((0, "read", 1), (0, "read", 2)), Lazy).violated


class Colour(enum.Enum):
    RED = 1


@pytest.mark.parametrize(
    "value", [Colour.RED, 2**70, float("inf"), 0.5, {"a": {1, 2}}, b"x", Write(1), pg.Peer(3)]
)
def test_any_value_can_be_written_and_read(value: Any) -> None:
    assert history.check(calls((0, ("write", value), None), (1, "read", value)))
    assert history.check(calls((0, ("write", value), None), (1, "read", 1))).violated


def test_failed_unknown_initial_and_translated_asks() -> None:
    def reads(result: str, seen: int, **options: Any) -> bool:
        rows = calls((0, ("put", "k", 1), result), (1, ("get", "k"), seen))
        return history.check(rows, "kv", initial=0, **options).valid

    assert reads(history.UNKNOWN, 0) and reads(history.UNKNOWN, 1)
    assert reads(history.FAILED, 0) and not reads(history.FAILED, 1)

    def without_refused(call: pg.Call) -> pg.Call | None:
        return None if call.result == "busy" else call

    assert reads("busy", 0, translate=without_refused) and not reads("busy", 0)


def test_write_skew_is_snapshot_isolation_but_not_serializable() -> None:
    first: list[Any] = [("r", "x", []), ("append", "y", 1)]
    second: list[Any] = [("r", "y", []), ("append", "x", 1)]
    skew = calls((0, ("txn", first), first), (1, second, second), (2, [("append", "x", 2)], False))
    assert history.check(skew, "list-append", "snapshot-isolation")
    (anomaly,) = history.check(skew, "list-append", "serializable").anomalies
    assert (anomaly.name, anomaly.operations) == ("G2-item", (1, 2))


def test_an_undecided_check_never_passes() -> None:
    verdict = history.check(calls((0, "read", None)), steps=0)
    assert verdict.undecided and not verdict and not verdict.violated
    with pytest.raises(pg.PeerglassError, match="undecided"):
        small(history.linearizable(steps=0), stale=False).check(0)


@pytest.mark.parametrize(
    ("model", "options", "expected"),
    [
        ("regster", {}, "choose from register, kv"),
        ("queue", {"consistency": "serializable"}, "choose from linearizable, sequential"),
        ("queue", {"steps": -1}, "a number from 0"),
        (Stack, {"initial": 1}, "__init__"),
    ],
)
def test_wrong_arguments_fail_when_the_invariant_is_made(
    model: Any, options: Any, expected: str
) -> None:
    with pytest.raises(pg.PeerglassError, match=expected):
        history.invariant(model, **options)


def test_a_call_that_is_malformed_is_refused() -> None:
    backwards = pg.Call(7, pg.Peer(0), ("write", 1), None, start=5, end=1)
    with pytest.raises(pg.PeerglassError, match="ask 7 ends at 1, before its start"):
        history.check([backwards])
    with pytest.raises(pg.PeerglassError, match=r"must be a `pg\.Call`"):
        history.check([{"f": "read"}])


def test_an_invariant_says_what_it_promises() -> None:
    assert "at one instant" in history.linearizable().__doc__
    assert "real time" in history.invariant("list-append").__doc__


def test_the_examples_of_the_manual_run() -> None:
    names: dict[str, Any] = {}
    for example in examples("history.md"):
        exec(example, names)
    assert impossible(names["found"].replay()) == ["ask 2"]
