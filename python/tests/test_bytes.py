"""Faults act on whatever has not left its link, and every view reports the bytes that have left.

In each case p0 has data for p1 that keeps one limited link busy for about four seconds, and a fault
begins in the second of them. `crates/sim/tests/queued.rs` checks each arrival of the same cases.
"""

import itertools
import json
import subprocess
import sys
import warnings
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import peerglass as pg
import pytest
from sizes import long_after, long_unless, sampled

START, AT, END = 20, 21.53, 23
LATENCY = 0.005
SIZES = [100, 16_383, 16_384, 65_535, 65_536, 1 << 20, 4 << 20]
PIECES = 16

FAULTS = {
    "none": lambda peer, link: [],
    "crash": lambda peer, link: [pg.crash(peer, at=AT)],
    "freeze": lambda peer, link: [pg.freeze(peer, at=AT, until=END)],
    "partition": lambda peer, link: [pg.partition([peer], at=AT)],
    "total loss": lambda peer, link: [pg.loss(1.0, at=AT, **on_links(peer))],
    "loss": lambda peer, link: [pg.loss(0.3, at=AT, **on_links(peer))],
    "delay": lambda peer, link: [pg.delay("300 ms", at=AT, **on_links(peer))],
    "duplicate": lambda peer, link: [pg.copies(1.0, at=AT, **on_links(peer))],
    "corrupt": lambda peer, link: [pg.corrupt(0.5, at=AT, **on_links(peer))],
    "slow": lambda peer, link: [pg.slow(peer, each="20 ms", at=AT)],
    "throttle": lambda peer, link: [pg.throttle(peer, at=AT, **link)],
}
SILENCING = {"crash", "freeze", "partition", "total loss"}


def on_links(peer: int) -> Any:
    return {"senders": [0]} if peer == 0 else {"receivers": [1]}


class Pieces(pg.Protocol):
    def on_command(self, size: int, cx: pg.Context) -> None:
        for piece in range(PIECES):
            cx.send(1, piece, size=size)

    def on_message(self, sender: pg.Peer, message: int, cx: pg.Context) -> None:
        pass


@dataclass
class Case:
    fault: str
    size: int
    peer: int
    """The peer of the fault. Its link is the limited one: p0's uplink, or p1's downlink."""
    bandwidth: str
    protocol: str

    @property
    def rate(self) -> int:
        """In bytes a second. A download is one file, and needs room for its lookups."""
        return self.size * PIECES // 4 if self.protocol == "pieces" else max(self.size // 4, 4000)

    def link(self, rate: int) -> dict[str, str]:
        return {("up", "down")[self.peer]: f"{8 * rate} bit/s"}

    def simulate(self) -> pg.Run:
        content = {"name": "f", "size": f"{self.size} B", "publishers": 1, "publish_at": 12}
        content |= {"publishers_from": {"peers": [0]}, "fetchers": 1, "fetch_at": START}
        keys = {
            "pieces": {
                "protocol": Pieces,
                "graph": [(0, 1)],
                "asks": [pg.ask(0, self.size, at=START)],
            },
            "python swarm": {"protocol": pg.Swarm, "content": [content]},
            "rust swarm": {"content": [content]},
        }[self.protocol]
        network = {"latency": "5 ms", "bandwidth": self.bandwidth} | self.link(self.rate)
        faults = FAULTS[self.fault](self.peer, self.link(self.rate // 4))
        with warnings.catch_warnings():
            # Streams are spared from some of these faults.
            warnings.simplefilter("ignore", UserWarning)
            keys |= {"peers": 2, "duration": END, "network": network, "watch": True}
            return pg.Scenario(faults=faults, **keys).simulate(1)

    def capacity(self, until: float) -> float:
        """The bytes that the limited link can carry between START and `until`."""
        share = {"throttle": 0.25, "crash": 0, "freeze": 0}.get(self.fault, 1)
        return self.rate * (min(until, AT) - START + share * max(until - AT, 0))


CASES = itertools.product(
    FAULTS, SIZES, [0, 1], ["queue", "max-min"], ["pieces", "python swarm", "rust swarm"]
)


def uploaded(run: pg.Run, at: float) -> int:
    """Returns the bytes on the edges from p0. A peer that is down has no contacts."""
    return sum(edge["bytes"] for edge in run.topology(at).edges if edge["source"] == "p0")


def played(run: pg.Run) -> int:
    """Returns the bytes of p0 in the document that the player reads."""
    replay = run.replay()
    sent = [row for row in replay._rows("messages").dicts() if not row["duplicate"]]
    rows = sent + replay._rows("corrections").dicts()
    return sum(row["bytes"] for row in rows if row["from"] == 0)


@pytest.mark.parametrize(
    "case",
    long_unless(
        lambda case: case.size in (100, 65_536, 1 << 20),
        sampled(itertools.starmap(Case, CASES), 3, per=lambda case: (case.fault, case.protocol)),
    ),
    ids=str,
)
def test_faults_and_counts_agree_with_arithmetic(case: Case) -> None:
    run = case.simulate()
    messages = [row for row in run.messages if row["from"] == 0 and row["t_ns"] >= START * 1e9]
    arrived = [row for row in messages if row["arrived_ns"] is not None]

    if case.fault in SILENCING:
        assert all(row["arrived_ns"] <= (AT + LATENCY) * 1e9 for row in arrived)
    for row in arrived:
        carried = sum(it["bytes"] for it in arrived if it["arrived_ns"] <= row["arrived_ns"])
        assert carried <= case.capacity(row["arrived_ns"] / 1e9) + case.rate * LATENCY

    by_peer = [row["bytes_sent"] for row in run.peers]
    assert sum(by_peer) == sum(it["bytes"] for it in run.summary["messages"].values())
    assert max(by_peer) == run.summary["watched"]["bytes_sent"]["max"]
    assert (run.topology().bytes, played(run)) == (sum(by_peer), by_peer[0])
    assert uploaded(run, END) in ({0, by_peer[0]} if case.fault == "crash" else {by_peer[0]})

    if case.peer == 0:
        before = uploaded(run, START - 0.5)
        for time in (START + 0.5, AT - 0.01, 22, END):
            most = before + case.capacity(time) + case.rate * 0.05
            assert uploaded(run, time) <= most
        if case.protocol == "pieces" and case.fault in {"none", "crash", "freeze", "throttle"}:
            assert by_peer[0] == pytest.approx(case.capacity(END), abs=2)


def test_a_replay_that_lacks_messages_has_no_count() -> None:
    run = Case("crash", 1 << 20, 0, "queue", "rust swarm").simulate()
    assert "corrections" in run.replay(AT)._document["tables"]
    for replay in (run.replay(filter="type == WANT"), run.replay(operation="p1:kad#1")):
        assert "corrections" not in replay._document["tables"]


@pytest.mark.parametrize("size", long_after(1, [16_384, 1 << 20]))
def test_the_command_counts_the_same_bytes_in_every_group(size: int, tmp_path: Path) -> None:
    case = Case("crash", size, 0, "queue", "pieces")
    folder = case.simulate().save(tmp_path / "run")
    for by in ("kind", "type", "peer", "pair", "70ms", "500ms"):
        command = [sys.executable, "-m", "peerglass", "inspect", folder, "--by", by, "--json"]
        output = subprocess.run(command, capture_output=True, check=True).stdout
        groups = [group["bytes"] for group in json.loads(output)["groups"].values()]
        assert sum(groups) == pytest.approx(case.capacity(END), abs=2)
    assert max(groups) <= case.rate * 0.5 + 1


@pytest.mark.parametrize("link", ["up", "down"])
def test_a_message_that_waits_in_a_link_can_be_dropped_delayed_copied_and_delivered(
    link: str,
) -> None:
    network = {link: "8000 bit/s", "latency": "5 ms"}
    sim = pg.Scenario(Pieces, peers=2, duration=60, network=network).start(seed=1)
    sim.ask(0, 1000)
    sim.run_for(0.5)
    waiting = sorted(sim.in_flight, key=lambda it: it.message)
    sim.drop(waiting[0])
    sim.delay(waiting[1], 20)
    sim.duplicate(waiting[2])
    sim.deliver(waiting[3])
    run = sim.finish()
    arrivals = [round(int(row["t_ns"]) / 1e9, 1) for row in run.rows("kind == received")]
    assert arrivals == [0.5, 2.5, 2.5, *(second + 0.5 for second in range(3, 15)), 21.5]


@pytest.mark.parametrize("link", ["up", "down"])
def test_on_a_fifo_link_only_the_first_waiting_message_can_be_delivered(link: str) -> None:
    network = {link: "8000 bit/s", "latency": "5 ms"}
    lab = pg.Scenario(Pieces, peers=2, duration=60, network=network, model={"fifo": True})
    sim = lab.start(seed=1)
    sim.ask(0, 1000)
    sim.run_for(0.5)
    first, second, *_ = sorted(sim.in_flight, key=lambda it: it.message)
    with pytest.raises(pg.PeerglassError):
        sim.deliver(second)
    sim.deliver(first)
    assert sorted(it.message for it in sim.in_flight) == list(range(1, PIECES))


@pytest.mark.parametrize("size", [49_997, 60_000, 10**7])  # the first has 50,000 on the wire
@pytest.mark.parametrize("end", [1, 1.003, 1.05, 1.49, 1.5, 1.501])
def test_the_count_is_exact_at_the_end_of_a_run(size: int, end: float) -> None:
    keys: Any = {"network": {"up": "8 Mbit/s"}, "asks": [pg.ask(0, size, at=1)]}
    run = pg.Scenario(Pieces, peers=2, duration=end, **keys).simulate()
    assert run.summary["messages"]["value"]["bytes"] == pytest.approx(1e6 * (end - 1), abs=2)


def test_a_later_throttle_replaces_an_earlier_one_in_both_directions() -> None:
    faults = [pg.throttle(0, up="8000 bit/s", at=0.5), pg.throttle(0, down="8 Mbit/s", at=0.6)]
    lab = pg.Scenario(Pieces, peers=2, duration=3, asks=[pg.ask(0, 1000, at=1)])
    unlimited, first, both = (
        lab.simulate(faults=faults[:count]).summary["messages"]["value"]["bytes"]
        for count in range(3)
    )
    assert first == pytest.approx(2000, abs=2) and both == unlimited > first
