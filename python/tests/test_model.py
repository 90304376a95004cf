"""FIFO links and permanent crashes, shown by the algorithms that depend on them."""

from __future__ import annotations

from typing import Any

import peerglass as pg
import pytest
from generated import seeds

MONEY = 100


class Snapshot(pg.Protocol):
    """Bank accounts, and the snapshot algorithm of Chandy and Lamport (1985)."""

    def start(self, cx: pg.Context) -> None:
        self.balance = MONEY
        self.recorded: int | None = None
        self.open: list[pg.Peer] = []

    def on_command(self, command: Any, cx: pg.Context) -> None:
        if command == "snapshot":
            self.record(cx)
        else:
            self.balance -= 10
            cx.send(command, 10)

    def record(self, cx: pg.Context) -> None:
        if self.recorded is None:
            self.recorded = self.balance
            self.open = [peer for peer in cx.peers if peer != cx.me]
            for peer in self.open:
                cx.send(peer, "marker")

    def on_message(self, sender: pg.Peer, message: Any, cx: pg.Context) -> None:
        if message == "marker":
            self.record(cx)
            self.open.remove(sender)
            return
        self.balance += message
        if self.recorded is not None and sender in self.open:
            self.recorded += message


def conserved(world: pg.World) -> None:
    states = [peer.state for peer in world.peers]
    if all(state and state.recorded is not None and not state.open for state in states):
        assert sum(state.recorded for state in states) == MONEY * len(states)


def bank(peers: int, transfers: int, **keys: Any) -> pg.Scenario:
    asks = [
        pg.ask(n % peers, pg.Peer((n + 1) % peers), at=f"{1000 + n} ms") for n in range(transfers)
    ]
    asks.append(pg.ask(0, "snapshot", at=f"{1000 + transfers // 2} ms"))
    return pg.Scenario(Snapshot, peers=peers, asks=asks, laws=[conserved], **keys)


def test_snapshots_are_consistent_only_on_fifo_links() -> None:
    found = bank(2, 2).check(0)
    assert found.broken and "links reorder messages" in str(found)
    # Two peers start; a transfer, the snapshot, and both markers.
    assert len(found.path) == 2 + 4
    right = bank(3, 3).check(0, fifo=True)
    assert not right, right
    assert right.assumed == "links are FIFO; crashed peers restart" and right.assumed in str(right)


def test_the_scenarios_model_applies_unless_check_overrides_it() -> None:
    scenario = bank(2, 2, model={"fifo": True})
    assert not scenario.check(0)
    found = scenario.check(0, fifo=False)
    assert found.broken and "fifo=False)" in str(found)


def test_simulated_snapshots_are_consistent_only_on_fifo_links() -> None:
    def violations(scenario: pg.Scenario, chosen: range) -> int:
        count = 0
        for seed in chosen:
            try:
                run = scenario.simulate(seed, capture="off")
            except pg.InvariantViolated:
                count += 1
            else:
                assert run.summary["messages"]["marker"]["delivered"] == 4 * 3
        return count

    jittery = bank(4, 40, network={"jitter": "100 ms"})
    assert violations(jittery, range(10)) > 5
    assert violations(jittery.but({"model.fifo": True}), seeds(range(10))) == 0


class Stubborn(pg.Protocol):
    """A broadcast that the sender repeats after a crash, and that nobody relays."""

    survives = ("delivered",)
    relays = False

    def start(self, cx: pg.Context) -> None:
        self.delivered = False

    def restart(self, cx: pg.Context) -> None:
        if self.delivered and cx.me == cx.peers[0]:
            self.spread(cx)
        elif not self.delivered:
            cx.send(cx.peers[0], "again")

    def on_command(self, command: Any, cx: pg.Context) -> None:
        self.spread(cx)

    def spread(self, cx: pg.Context) -> None:
        self.delivered = True
        for peer in cx.peers:
            if peer != cx.me:
                cx.send(peer, "news")

    def on_message(self, sender: pg.Peer, message: Any, cx: pg.Context) -> None:
        if message == "again":
            if self.delivered:
                cx.send(sender, "news")
        elif self.relays and not self.delivered:
            self.spread(cx)
        else:
            self.delivered = True


def agreement(world: pg.World) -> None:
    assert len({peer.state.delivered for peer in world.peers if peer.up}) <= 1


BROADCAST = pg.Scenario(Stubborn, peers=3, asks=[pg.ask(0, "news")], at_rest=[agreement])


@pytest.mark.parametrize("fifo", [False, True])
def test_a_broadcast_without_relays_fails_only_if_its_sender_never_returns(fifo: bool) -> None:
    recovering = BROADCAST.check(2, kinds=["crash"], fifo=fifo)
    assert not recovering, recovering
    found = BROADCAST.check(2, kinds=["crash"], fifo=fifo, permanent_crashes=True)
    assert found.broken and "crashes are permanent" in found.assumed
    assert [event["surprise"] for event in found.path if event["surprise"]] == ["crash"]
    assert "is lost with its sender" in str(found) and "permanent_crashes=True" in str(found)
    assert (found.run.count("kind == dropped"), found.run.count("kind == received")) == (1, 1)
    relaying = BROADCAST.but(parameters={"relays": True})
    right = relaying.check(2, kinds=["crash"], fifo=fifo, permanent_crashes=True)
    assert not right, right


def test_a_simulation_with_permanent_crashes_refuses_a_restart() -> None:
    scenario = BROADCAST.but(model={"permanent_crashes": True}, at_rest=[])
    assert scenario.simulate(faults=[pg.crash(0, at="2 s")]).summary["down_at_end"] == 1
    with pytest.raises(pg.PeerglassError, match="peers would restart"):
        scenario.simulate(faults=[pg.crash(0, at="2 s", back="3 s")])


def test_assumptions_must_be_known_booleans() -> None:
    text: Any = "no"
    with pytest.raises(pg.PeerglassError, match="`fifo` is 'no': pass True or False"):
        BROADCAST.check(fifo=text)
    with pytest.raises(pg.PeerglassError, match="unknown field `fif`"):
        BROADCAST.but(model={"fif": True}).check()
