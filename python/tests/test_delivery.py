"""Streams and packets: what a message's class or size guarantees, in simulations and searches."""

import warnings
from collections.abc import Callable
from pathlib import Path
from typing import Any

import cloudpickle
import peerglass as pg
import pytest

pytestmark = pytest.mark.filterwarnings("error::UserWarning")


@pg.message
class Plain:
    n: int


@pg.message(delivery="packet")
class Datagram:
    n: int


@pg.message(delivery="stream")
class Segment:
    n: int


@pg.message
class Heir(Segment):
    pass


class Burst(pg.Protocol):
    """Sends numbered messages once. A command is their classes and their size."""

    survives = ("got",)

    def start(self, cx: pg.Context) -> None:
        self.got: list[int] = []

    def on_command(self, command: tuple[list[type], int], cx: pg.Context) -> None:
        for number, kind in enumerate(command[0]):
            cx.send(1, kind(number), size=command[1])

    def on_message(self, sender: pg.Peer, message: Any, cx: pg.Context) -> None:
        self.got.append(message.n)


class Notified(Burst):
    def on_unreachable(self, peer: pg.Peer, cx: pg.Context) -> None:
        cx.emit("closed")


def burst(kinds: list[type], size: int = 0, **keys: Any) -> pg.Scenario:
    return pg.Scenario(Burst, peers=2, asks=[pg.ask(0, (kinds, size))]).but(keys)


def warned(action: Callable[[], Any]) -> tuple[Any, list[str]]:
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        return action(), [str(it.message) for it in caught if it.category is UserWarning]


def in_order(world: pg.World) -> bool:
    got = world.peers[1].state.got
    return got == [*range(len(got))]


# A frame has three bytes for its length.
LARGE, LARGE_FOR_MAX_MIN = (64 << 10) - 3, (16 << 10) - 2
MESSAGES = [
    # class, size, bandwidth, whether it is streamed
    (Plain, LARGE - 1, "queue", False),
    (Plain, LARGE, "queue", True),
    (Plain, LARGE_FOR_MAX_MIN - 1, "max-min", False),
    (Plain, LARGE_FOR_MAX_MIN, "max-min", True),
    (Datagram, 1 << 20, "queue", False),
    (Datagram, 1 << 20, "max-min", False),
    (Segment, 0, "queue", True),
    (Segment, 1 << 17, "max-min", True),
    (Heir, 0, "queue", True),
]
FAULTS = [
    ("loss", {"faults": [pg.loss(0.3)]}),
    ("loss", {"network.loss": 0.3}),
    ("duplication", {"faults": [pg.copies(0.3)]}),
    ("duplication", {"network.duplicate": 0.3}),
    ("reordering", {"network.reorder": {"share": 0.3, "within": 1}}),
]


@pytest.mark.parametrize(("kind", "size", "bandwidth", "is_streamed"), MESSAGES)
def test_faults_reach_only_packets_and_size_alone_spares_none_in_silence(
    kind: type, size: int, bandwidth: str, is_streamed: bool
) -> None:
    def expected(fault: str) -> list[str]:
        return [f"{fault} spares large messages of the type `Plain`"] * (
            is_streamed and kind is Plain
        )

    for fault, keys in FAULTS:
        network = {"bandwidth": bandwidth, "up": "1 Gbit/s"}
        lab = burst([kind] * 30, size, network=network, duration=600).but(keys)
        run, texts = warned(lambda lab=lab: lab.simulate(capture="off"))
        assert (run.states[1].got == [*range(30)]) == is_streamed, keys
        assert [text.partition(",")[0] for text in texts] == expected(fault)
    for fault, kinds in [("loss", ["lost"]), ("duplication", ["copied"]), ("reordering", [])]:
        lab = burst([kind] * 3, size, network={"bandwidth": bandwidth}, laws=[in_order])
        lab = lab.but(model={"fifo": bool(kinds)})
        for search in (lab.check, lambda kinds, lab=lab: lab.hunt(runs=100, kinds=kinds)):
            found, texts = warned(lambda search=search, kinds=kinds: search(kinds=kinds))
            assert bool(found) != is_streamed, (kinds, found)
            assert [text.partition(",")[0] for text in texts] == expected(fault)


@pytest.mark.parametrize("transport", ["ideal", "quic"])
@pytest.mark.parametrize(("kind", "size", "bandwidth", "is_streamed"), MESSAGES)
def test_size_alone_lets_no_message_wait_out_an_outage_in_silence(
    kind: type, size: int, bandwidth: str, is_streamed: bool, transport: str
) -> None:
    network = {"bandwidth": bandwidth, "transport": transport, "up": "1 Gbit/s"}
    lab = burst([kind], size, network=network)
    for name, fault in [
        ("a partition", pg.partition([0], until=4)),
        ("a partition", pg.partition([0], [1], one_way=True, until=4)),
        ("loss", pg.loss(1, until=4)),
    ]:
        run, texts = warned(lab.but(faults=[fault]).simulate)
        assert run.states[1].got == [0] * is_streamed
        expected = [f"{name} spares large messages of the type `Plain`"]
        assert [it.partition(",")[0] for it in texts] == expected * (is_streamed and kind is Plain)


@pytest.mark.parametrize(
    "keys",
    [
        {},
        {"faults": [pg.loss(0.3, at=20)]},
        {"faults": [pg.copies(0.3, senders=1)]},
        {"faults": [pg.loss(1)]},
        {"faults": [pg.partition([0], until=15)]},
        {"faults": [pg.partition([1], [0], one_way=True, until=5)]},
        {"network": {"loss": 0.1, "transport": "quic"}},
        {"network.reorder": {"share": 0.3, "within": 1}, "model": {"fifo": True}},
    ],
)
def test_no_warning_if_a_packet_would_fare_no_worse(keys: dict[str, Any]) -> None:
    assert warned(burst([Plain], LARGE).but(keys).simulate)[1] == []


def test_stepping_warns_once_of_an_injected_fault() -> None:
    sim = burst([Plain] * 3, LARGE).start()
    sim.run_for(2)
    sim.inject(pg.loss(0.1))
    with pytest.warns(UserWarning, match="loss spares") as caught:
        sim.ask(0, ([Plain], LARGE))
    assert caught[0].filename == __file__
    sim.ask(0, ([Plain], LARGE))
    sim.finish()


def test_a_packet_overtakes_a_stream_unless_links_are_fifo() -> None:
    lab = burst([Segment, Datagram], 1 << 20, laws=[in_order])
    assert lab.check(0) and lab.hunt(runs=50, kinds=[])
    assert not lab.check(0, fifo=True)
    lab = burst([Segment], 1 << 20, network={"up": "1 Mbit/s"})
    lab = lab.but(asks=[*lab.asks, pg.ask(0, ([Datagram] * 2, 0), at=2)])
    assert lab.simulate().states[1].got == [0, 1, 0]


@pytest.mark.parametrize(
    ("kind", "fault"), [("crash", pg.crash(0, at=2)), ("partition", pg.partition([0], at=2))]
)
def test_a_broken_connection_loses_its_messages_and_reports_that(
    kind: str, fault: Any, tmp_path: Path
) -> None:
    lab = burst([Segment] * 3, 100_000, protocol=Notified)
    run = lab.but(network={"up": "1 Mbit/s"}).simulate(faults=fault)
    assert run.states[1].got == [0] and run.count("kind == event && peer == 1") == 1

    def all_arrive(world: pg.World) -> bool:
        return len(world.peers[1].state.got) != 1

    def loss_is_reported(world: pg.World) -> bool:
        return all_arrive(world) or bool(world.peers[1].events)

    found = lab.but(at_rest=[all_arrive]).hunt(runs=500, kinds=[kind], max_faults=1)
    assert found.broken
    assert lab.but(at_rest=[all_arrive]).recheck(found.save(tmp_path / "bug.json")).broken
    if kind == "partition":
        assert not lab.but(at_rest=[loss_is_reported]).hunt(runs=500, kinds=[kind])


def test_the_checker_cuts_a_stream_off_at_its_sender_s_crash() -> None:
    def never_closed(world: pg.World) -> bool:
        return not world.peers[1].events

    lab = burst([Segment] * 3, protocol=Notified, laws=[never_closed])
    found = lab.check(1, kinds=["crash"])
    assert [it["what"] for it in found.path[-3:]] == ["crash", "cut_off", "unreachable"]
    assert found.path[-2]["value"] == Segment(2) and lab.recheck(found).broken


class Resending(Burst):
    def on_unreachable(self, peer: pg.Peer, cx: pg.Context) -> None:
        if cx.me == 0:
            cx.send(1, Segment(0))


@pytest.mark.parametrize("fifo", [False, True])
@pytest.mark.parametrize("protocol", [Burst, Notified])
@pytest.mark.parametrize("kinds", [[Segment] * 3, [Datagram, Segment, Segment]])
def test_a_restarted_receiver_gets_nothing_of_a_broken_stream(
    kinds: list[type], protocol: type[Burst], fifo: bool
) -> None:
    class Restarted(protocol):
        def restart(self, cx: pg.Context) -> None:
            self.got.append(-1)

    def outcomes(search: Callable[[pg.Scenario], Any]) -> set[tuple[int, ...]]:
        """Returns what arrives of a burst that had begun to arrive before the restart."""
        seen = set[tuple[int, ...]]()

        def collect(world: pg.World) -> None:
            seen.add(tuple(getattr(world.peers[1].state, "got", ())))

        search(lab.but(invariants=[collect]))
        return {it for it in seen if it and it[0] != -1}

    def simulate(lab: pg.Scenario) -> None:
        for at in (1.5, 2.2, 3, 4):
            for down in (0.001, 0.5):
                crash = pg.crash(1, at=at, back=at + down)
                lab.but(network={"up": "1 Mbit/s"}, every_event=True).simulate(faults=crash)

    lab = burst(kinds, 100_000, protocol=Restarted, model={"fifo": fifo})
    checked = outcomes(lambda it: it.check(1, kinds=["crash"]))
    assert outcomes(lambda it: it.hunt(runs=1000, kinds=["crash"], max_faults=1)) == checked
    assert {(0, -1), (0, 1, -1)} <= outcomes(simulate) <= checked
    later = {number for it in checked if -1 in it for number in it[it.index(-1) + 1 :]}
    assert later == ({0} if Datagram in kinds and not fifo else set())


def test_a_packet_ahead_of_a_broken_stream_can_still_arrive() -> None:
    class Forgetful(Notified):
        survives = ()

    def is_late(world: pg.World) -> bool:
        sender, receiver = world.peers
        return bool(sender.events) and receiver.up and receiver.state.got == [0]

    lab = burst([Datagram, Segment], protocol=Forgetful, model={"fifo": True})
    lab = lab.but(invariants=[lambda world: not is_late(world)])
    # The sender learns of the refused stream, although the packet was not refused before it.
    for found in (lab.check(1, kinds=["crash"]), lab.hunt(runs=500, kinds=["crash"])):
        assert found.broken and lab.recheck(found).path == found.path


def test_a_stream_that_is_sent_again_for_ever_does_not_keep_its_receiver_down() -> None:
    lab = burst([Segment] * 2, protocol=Resending, at_rest=[lambda world: world.peers[1].up])
    assert not lab.check(1, kinds=["crash"]) and not lab.hunt(runs=200, kinds=["crash"])


def test_a_declaration_reaches_worker_processes() -> None:
    source = "@pg.message(delivery='stream')\nclass Far:\n n: int"
    exec(source, scope := {"pg": pg, "__name__": "__main__"})
    far = cloudpickle.loads(cloudpickle.dumps(scope["Far"].__peerglass_message__))
    assert far.__reduce__()[1][-1] is True


@pytest.mark.parametrize("arguments", [{"delivery": "tcp"}, {"cls": "stream"}])
def test_another_delivery_is_refused(arguments: dict[str, Any]) -> None:
    with pytest.raises(pg.PeerglassError, match='delivery="stream"'):
        pg.message(**arguments)
