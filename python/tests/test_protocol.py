"""Protocols written in Python: simulated, broken, checked."""

from __future__ import annotations

from threading import Lock

import peerglass as pg
import pytest
from displayed import drawn
from pingpong import Ping, PingPong, Pong
from sizes import sized


class Gullible(PingPong):
    """Takes every answer for a new one."""

    def on_message(self, sender: pg.Peer, message: Ping | Pong, cx: pg.Context) -> None:
        if isinstance(message, Pong):
            self.waiting.pop(message.n, None)
            cx.emit("answered", n=message.n)
        else:
            super().on_message(sender, message, cx)


def answered_once(world: pg.World) -> None:
    for peer in world.peers:
        told = [event.n for event in peer.events]
        assert len(told) == len(set(told)), f"{peer} was told twice"


def pings(about: type[pg.Protocol] = PingPong) -> pg.Scenario:
    return pg.Scenario(about, peers=2, asks=[pg.ask(0, pg.Peer(1), at="1 s")], laws=[answered_once])


def test_a_protocol_runs_under_loss_and_is_recorded_like_any_other() -> None:
    run = pings().simulate(seed=8, faults=[pg.loss(0.6)])
    messages = run.messages.to_pandas()
    assert set(messages["name"]) == {"Ping", "Pong"}
    assert (messages["fate"] == "fault").any()
    answered = list(run.rows("kind == event && type == answered"))
    assert [row["fields"]["n"] for row in answered] == [1]


def test_messages_of_other_protocols_may_have_the_same_names() -> None:
    @pg.message
    class Pong:
        text: str

    run = pings().simulate(seed=1)
    assert Pong("x") and set(run.messages.to_pandas()["name"]) == {"Ping", "Pong"}


def test_the_same_seed_gives_the_same_run() -> None:
    def rows(seed: int) -> list[dict[str, object]]:
        return list(pings().simulate(seed=seed, faults=[pg.loss(0.5)]).rows())

    assert rows(3) == rows(3)


def test_retries_hold_in_every_order_of_events() -> None:
    found = pings().check(surprises=2, kinds=["lost", "copied", "early"])
    assert not found, str(found)
    assert found.covered == "all runs with at most 2 faults"


def test_the_checker_finds_the_shortest_run_that_violates_an_invariant() -> None:
    found = pings(Gullible).check()
    assert found and "answered_once" in str(found.broken)
    assert [event["surprise"] for event in found.path if event["surprise"]] == ["copied"]
    assert "p0 gets Pong(n=1) from p1" in str(found)
    assert "Pong" in drawn(found)
    kinds = ["sent", "received", "event"]
    assert [found.run.count(f"kind == {kind}") for kind in kinds] == [2, 3, 2]
    last = found.replay().at(found.replay().end).notes[-1]
    assert last["kind"] == "violation" and "answered_once" in last["text"]
    again = str(found).split("again")[-1].splitlines()[0].strip()
    assert eval(again, {"check": pings(Gullible).check}).path == found.path


def test_a_violated_invariant_ends_a_simulation_and_gives_its_run() -> None:
    with pytest.raises(pg.InvariantViolated, match="p0 was told twice") as broken:
        pings(Gullible).simulate(faults=[pg.copies(1.0)])
    assert broken.value.run.count("kind == event") >= 2
    replay = broken.value.run.replay()
    last = replay.at(replay.end).notes[-1]
    assert last["kind"] == "violation" and "p0 was told twice" in last["text"]


class Counter(pg.Protocol):
    """Counts what it is asked for; the total survives a crash, the rest does not."""

    survives = ("total",)

    def start(self, cx: pg.Context) -> None:
        self.total, self.today = 0, 0

    def on_command(self, command: int, cx: pg.Context) -> None:
        self.total += command
        self.today += command
        cx.emit("counted", total=self.total, today=self.today)


def test_only_what_survives_is_there_after_a_crash() -> None:
    asks = [pg.ask(0, 5, at="1 s"), pg.ask(0, 1, at="9 s")]
    run = pg.Scenario(Counter, peers=1, asks=asks).simulate(
        faults=[pg.crash(0, at="3 s", back="6 s")]
    )
    told = [row["fields"] for row in run.rows("type == counted")]
    assert told == [{"total": 5, "today": 5}, {"total": 6, "today": 1}]


class Undecided(Counter):
    """Says after a crash how far it was."""

    def restart(self, cx: pg.Context) -> None:
        cx.emit("back", total=self.total)


def test_a_peer_goes_on_after_each_crash_where_it_was() -> None:
    crashes = [pg.crash(0, at="3 s", back="4 s"), pg.crash(0, at="6 s", back="7 s")]
    scenario = pg.Scenario(Undecided, peers=1, asks=[pg.ask(0, 5, at="1 s")])
    run = scenario.simulate(faults=crashes)
    assert [row["fields"] for row in run.rows("type == back")] == [{"total": 5}, {"total": 5}]
    assert not scenario.check()


class Faulty(pg.Protocol):
    def on_command(self, command: object, cx: pg.Context) -> None:
        raise ValueError("not thought of")


def test_an_exception_of_a_handler_comes_out_with_its_place_and_seed() -> None:
    scenario = pg.Scenario(Faulty, peers=1, asks=[pg.ask(0, None)])
    with pytest.raises(ValueError, match="not thought of") as raised:
        scenario.simulate(seed=11)
    assert "on_command of p0" in raised.value.__notes__[0]
    assert "seed=11" in raised.value.__notes__[0]


def test_an_exception_of_a_handler_says_which_clock_gives_its_time() -> None:
    fast = pg.clock(0, skew=60)
    scenario = pg.Scenario(Faulty, peers=1, asks=[pg.ask(0, None, 1)], faults=[fast])
    with pytest.raises(ValueError, match="not thought of") as raised:
        scenario.simulate()
    assert "at 61.000000000 s on its clock" in raised.value.__notes__[0]


class Divider(pg.Protocol):
    """Cannot do without what the first command brings."""

    def start(self, cx: pg.Context) -> None:
        self.by = 0

    def on_command(self, command: int, cx: pg.Context) -> None:
        cx.send(cx.me, command)

    def on_message(self, sender: pg.Peer, message: int, cx: pg.Context) -> None:
        if message == 0:
            cx.emit("share", of=1 / self.by)
        self.by = message


def test_the_checker_tells_what_led_to_an_exception() -> None:
    scenario = pg.Scenario(Divider, peers=1, asks=[pg.ask(0, 5), pg.ask(0, 0)])
    assert list(scenario.simulate().rows("type == share")), "in their order all is well"
    with pytest.raises(ZeroDivisionError) as raised:
        scenario.check()
    place, run = raised.value.__notes__
    assert place == "raised in on_message(p0, 0, cx) of p0"
    assert run.splitlines()[:3] == [
        "after",
        "  1  p0 comes up",
        "  2  p0 gets the request 5                    sends 5 to p0",
    ]


def test_an_invariant_may_do_to_a_state_what_it_likes() -> None:
    def forgets(world: pg.World) -> None:
        for peer in world.peers:
            peer.state.waiting.clear()

    asks = [pg.ask(0, pg.Peer(1), at="1 s")]
    plain, looked_at = (
        pg.Scenario(PingPong, peers=2, asks=asks, laws=laws).simulate(seed=8, faults=[pg.loss(0.6)])
        for laws in ([], [forgets])
    )
    assert list(plain.rows("kind == sent")) == list(looked_at.rows("kind == sent"))
    assert plain.count("kind == event") == 1


class Locked(pg.Protocol):
    def start(self, cx: pg.Context) -> None:
        self.lock = Lock()


def test_state_without_a_form_is_refused_by_its_name() -> None:
    with pytest.raises(pg.PeerglassError, match=r"`lock` of p0 holds <unlocked"):
        pg.Scenario(Locked, peers=1).check()


PAXOS_PEERS = sized(4, 5)


class Paxos(pg.Protocol):
    """Two proposers and their acceptors agree on one value: the classic, without a leader."""

    survives = ("promised", "accepted")

    def start(self, cx: pg.Context) -> None:
        self.promised, self.accepted = 0, (0, None)
        self.ballot, self.value = 0, None
        self.promises: dict[pg.Peer, tuple[int, object]] = {}
        self.votes: set[pg.Peer] = set()

    def on_command(self, command: str, cx: pg.Context) -> None:
        self.ballot, self.value = cx.me.number + 1, command
        for acceptor in range(2, PAXOS_PEERS):
            cx.send(pg.Peer(acceptor), ("prepare", self.ballot))

    def on_message(self, sender: pg.Peer, message: tuple, cx: pg.Context) -> None:
        match message:
            case ("prepare", ballot) if ballot > self.promised:
                self.promised = ballot
                cx.send(sender, ("promise", ballot, *self.accepted))
            case ("promise", ballot, number, value) if ballot == self.ballot:
                self.promises[sender] = (number, value)
                if len(self.promises) == 2:
                    highest = max(self.promises.values(), key=lambda known: known[0])
                    self.value = highest[1] if highest[0] else self.value
                    for acceptor in range(2, PAXOS_PEERS):
                        cx.send(pg.Peer(acceptor), ("accept", ballot, self.value))
            case ("accept", ballot, value) if ballot >= self.promised:
                self.promised, self.accepted = ballot, (ballot, value)
                cx.send(sender, ("accepted", ballot))
            case ("accepted", ballot) if ballot == self.ballot:
                self.votes.add(sender)
                if len(self.votes) == 2:
                    cx.emit("decided", value=self.value)


class Forgetful(Paxos):
    """Does not tell what it has accepted."""

    def on_message(self, sender: pg.Peer, message: tuple, cx: pg.Context) -> None:
        if message[0] == "prepare":
            self.accepted = (0, None)
        super().on_message(sender, message, cx)


def one_decision(world: pg.World) -> None:
    decided = {event.value for peer in world.peers for event in peer.events}
    assert len(decided) <= 1, f"decided: {sorted(decided)}"


def agreement(about: type[pg.Protocol]) -> pg.Scenario:
    asks = [pg.ask(0, "left"), pg.ask(1, "right")]
    return pg.Scenario(about, peers=PAXOS_PEERS, asks=asks, laws=[one_decision])


def test_paxos_agrees_in_every_order_of_its_messages() -> None:
    found = agreement(Paxos).check(surprises=0)
    assert not found, str(found)
    assert found.complete or found.covered == "all runs with no fault"
    assert found.states > sized(100, 10_000)


def test_a_paxos_that_forgets_is_caught_without_any_fault() -> None:
    found = agreement(Forgetful).check(surprises=0)
    assert found and "one_decision" in str(found.broken)
    assert not any(event["surprise"] for event in found.path)
