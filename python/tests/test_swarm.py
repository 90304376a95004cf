"""`pg.Swarm` is a fair baseline: the built-in swarm is its oracle (docs/network.md)."""

import itertools
import statistics
from collections import Counter
from typing import Any

import peerglass as pg
import pytest
from generated import seeds
from peerglass.swarm import Block, File, Have, Offer, Request
from sizes import sampled, sized

START = 25
RATES = [64, 1_000, 8_000, 100_000, 1_000_000]
"""In kbit/s."""


def swarm(
    protocol: Any, rate: int, latency: int = 40, receivers: int = 4, blocks: int = 16, **keys: Any
) -> pg.Scenario:
    """Returns a swarm that p0 seeds, and that runs for as long as three copies take."""
    film: Any = {"name": "film", "size": f"{blocks} MiB", "swarm": True, "order": "rarest-first"}
    film |= {"publishers": 1, "publishers_from": {"peers": [0]}, "publish_at": 15}
    film |= {"fetchers": receivers, "fetch_at": START}
    return pg.Scenario(
        protocol=protocol,
        peers=receivers + 1,
        duration=START + 20 + 3 * blocks * 2**23 // (1000 * rate),
        network={"up": f"{rate} kbit/s", "latency": f"{latency} ms"},
        content=[film],
    ).but(**keys)


def seconds(lab: pg.Scenario, seed: int = 1) -> float:
    """Returns the duration of the longest download. All must finish."""
    [film] = lab.simulate(seed, capture="off").summary["contents"]
    assert film["whole"] == film["fetchers"]
    return film["seconds"]["max"]


def copies(run: pg.Run) -> Counter[tuple[int, int]]:
    """Counts the blocks that were sent, by receiver and number."""
    rows = run.rows("kind == sent && type == Block")
    return Counter((row["other"], row["fields"]["block"]) for row in rows)


GRID = itertools.product(RATES, [1, 40, 200], sized([1, 3], [1, 3, 12]))


@pytest.mark.untraced
@pytest.mark.parametrize(
    ("rate", "latency", "receivers"),
    [
        pytest.param(*it, marks=pytest.mark.long if it[0] == 64 else ())
        for it in sampled(GRID, 2, per=lambda it: it[0])
    ],
)
def test_it_takes_as_long_as_the_built_in_swarm(rate: int, latency: int, receivers: int) -> None:
    # Single runs of either differ by up to a fifth from seed to seed.
    fixed = [11] if rate == 64 or receivers == 1 else [11, 12, 13]
    built_in, python = (
        statistics.mean(seconds(swarm(it, rate, latency, receivers), seed) for seed in fixed)
        for it in ("files", pg.Swarm)
    )
    assert python > 16 * 2**23 / (1000 * rate)
    assert python == pytest.approx(built_in, rel=0.2)


@pytest.mark.long
@pytest.mark.untraced
@pytest.mark.parametrize("seed", seeds(range(100, 116)))
def test_a_built_in_swarm_finishes_if_a_block_takes_longer_than_its_idle_timeout(seed: int) -> None:
    seconds(swarm("files", 64, latency=200, receivers=12), seed)


def test_a_block_that_takes_longer_than_the_patience_is_awaited_and_sent_once() -> None:
    run = swarm(pg.Swarm, 64, receivers=3, blocks=2, parameters={"slots": 1}).simulate(1)
    assert pg.Swarm.patience < 2**23 / 64_000
    assert run.summary["contents"][0]["whole"] == 3
    assert list(copies(run).values()) == [1] * 6


@pytest.mark.parametrize("link", ["up", pytest.param("down", marks=pytest.mark.long)])
def test_slow_peers_do_not_hold_up_the_others(link: Any) -> None:
    def median(*faults: Any) -> float:
        lab = swarm(pg.Swarm, 8_000, receivers=8, faults=list(faults), duration=START + 80)
        [film] = lab.simulate(1, capture="off").summary["contents"]
        assert film["whole"] >= (8 if link == "up" else 6)
        return film["seconds"]["p50"]

    # One block takes 84 s at this rate.
    assert median(pg.throttle(5, 6, at=START + 4, **{link: "100 kbit/s"})) < 2 * median()


@pytest.mark.parametrize("seed", seeds(range(3)))
def test_blocks_that_a_source_drops_are_requested_again(seed: int) -> None:
    fault = pg.byzantine(0, behaviour="drop", share=0.3, at=START + 1)
    seconds(swarm(pg.Swarm, 8_000, receivers=1, blocks=8, faults=[fault], duration=150), seed)


@pytest.mark.parametrize("behaviour", ["corrupt", "free-ride", "silent"])
def test_a_download_fails_if_its_only_source_sends_nothing_of_use(behaviour: Any) -> None:
    fault = pg.byzantine(0, behaviour=behaviour, at=START + 3)
    lab = swarm(pg.Swarm, 8_000, receivers=3, faults=[fault], duration=START + 200)
    assert lab.simulate(1, capture="off").summary["contents"][0]["failed"] == 3


def test_silent_receivers_lose_their_slots() -> None:
    fault = pg.byzantine(1, 2, 3, behaviour="silent", at=START + 0.5)
    lab = swarm(pg.Swarm, 8_000, blocks=4, faults=[fault], duration=START + 60)
    [file] = lab.simulate(1, capture="off").states[4].files.values()
    assert len(file.have) == 4


def test_a_receiver_that_lost_its_disk_frees_its_slot() -> None:
    # Its acknowledgement is lost, so the seeder still waits for one.
    faults = [
        pg.loss(1, at=START + 1, until=START + 1.9),
        pg.crash(1, at=START + 2, back=START + 3, keep_state=False),
    ]
    lab = swarm(pg.Swarm, 8_000, receivers=1, blocks=1, faults=faults, duration=START + 12)
    lab = lab.but({"content.0.size": "900 kB"})
    [file] = lab.simulate(1, capture="off").states[0].files.values()
    assert (file.sent[0], file.serving) == (1, {})


class OwnUploads(pg.Swarm):
    """Replaces `serve` and `on_request`, with the fields of `File` that version 0.1.3 has."""

    def serve(self, file: File, cx: pg.Context) -> None:
        for peer, has in file.neighbours.items():
            is_free = len(file.serving) < self.slots and peer not in file.serving
            if is_free and file.have - has and peer not in file.declined:
                file.serving[peer] = None
                cx.send(peer, Offer(file.key, tuple(sorted(file.have - has))))

    def on_request(self, file: File, sender: pg.Peer, block: int | None, cx: pg.Context) -> None:
        if block is None:
            file.serving.pop(sender, None)
            file.declined.add(sender)
        else:
            file.serving[sender] = block
            cx.send(sender, Block(file.key, block), size=self.block_size)


class OwnDownloads(pg.Swarm):
    """Replaces `on_offer` likewise, and resumes from what a crash has kept."""

    def on_offer(self, file: File, sender: pg.Peer, blocks: Any, cx: pg.Context) -> None:
        taken = file.have | {block for block, _ in file.coming.values()}
        block = next((it for it in blocks if it not in taken), None)
        if block is not None:
            file.coming[sender] = block, cx.now
        cx.send(sender, Request(file.key, block))

    def restart(self, cx: pg.Context) -> None:
        self.kept = [(len(it.have), it.received, [*it.neighbours]) for it in self.files.values()]
        super().restart(cx)


def test_a_peer_that_ignores_requests_ties_up_few_blocks() -> None:
    deaf = type("Deaf", (pg.Swarm,), {"on_request": lambda *_: None})
    lab = swarm(pg.Swarm, 8_000, receivers=2, classes={1: deaf})
    run = lab.simulate(1)
    assert run.summary["contents"][0]["whole"] == 2
    assert run.count(f"kind == sent && type == Offer && peer == 1 && time < {START + 10}s") <= 4


@pytest.mark.parametrize("skew", [-20, 20])
def test_a_clock_that_jumps_during_an_offer_stops_no_upload(skew: int) -> None:
    fault = pg.clock(0, skew=f"{skew} s", at=START + 0.1)
    assert seconds(swarm(pg.Swarm, 8_000, receivers=1, faults=[fault])) < 20


@pytest.mark.parametrize("protocol", [OwnUploads, OwnDownloads])
def test_a_subclass_can_replace_either_side(protocol: Any) -> None:
    assert seconds(swarm(protocol, 8_000, blocks=4, duration=60)) < 20


def test_a_restart_sees_the_files_of_before_the_crash() -> None:
    fault = pg.crash(1, at=START + 2.6, back=START + 4)
    lab = swarm(OwnDownloads, 8_000, receivers=1, blocks=4, faults=[fault])
    assert lab.simulate(1, capture="off").states[1].kept == [(2, {0: 2}, [0])]
    assert "files" in pg.Swarm.survives


def test_a_subclass_of_a_message_adds_its_fields_after_those_of_version_0_1_3() -> None:
    @pg.message
    class SignedBlock(Block):
        signature: bytes

    @pg.message
    class RatedHave(Have):
        rating: int = 0

    assert SignedBlock(1, 2, b"mine").signature == b"mine"
    assert RatedHave(1, frozenset(), False, (), 5).rating == 5


def crowd(protocol: Any, **keys: Any) -> pg.Scenario:
    """Returns a swarm with three times as many receivers as a peer has neighbours."""
    parameters = {"max_neighbours": 4, "k": 3, "block_size": 1 << 20}
    parameters |= {"part_size": 1 << 19} if protocol is pg.BitTorrent else {}
    return swarm(protocol, 8_000, 40, 12, 2, duration=300, parameters=parameters).but(**keys)


@pytest.mark.parametrize("protocol", [pg.Swarm, pg.BitTorrent])
@pytest.mark.parametrize("seed", seeds(range(sized(1, 9))))
def test_all_finish_with_a_bounded_set_of_neighbours(protocol: Any, seed: int) -> None:
    faults = [
        [],
        [pg.loss(0.1, at=START, until=START + 40)],
        [pg.crash(range(1, 7), at=START + 2, back=START + 15)],
    ][seed % 3]
    lab = crowd(protocol, faults=faults).but({"content.0.resume": True})
    run = lab.simulate(seed, capture="off")
    assert run.summary["contents"][0]["whole"] == 12
    files = [file for peer in run.states.values() for file in peer.files.values()]
    assert max(len(file.neighbours) for file in files) <= 4


@pytest.mark.long
@pytest.mark.parametrize("seed", seeds(range(3)))
def test_the_only_uploader_serves_more_clients_than_it_has_neighbours(seed: int) -> None:
    client = type("Client", (pg.Swarm,), {"whom_to_serve": lambda *_: None, "patience": 12})
    assert seconds(crowd(client, classes={0: pg.Swarm}), seed) > 2 * client.patience


@pytest.mark.parametrize("bound", [0, 2.5, "8"])
def test_an_invalid_bound_on_the_neighbours_is_refused(bound: Any) -> None:
    with pytest.raises(pg.PeerglassError, match=r"`max_neighbours` is .*: give a whole number"):
        swarm(pg.Swarm, 8_000, parameters={"max_neighbours": bound}).simulate()


@pytest.mark.parametrize("protocol", [pg.Swarm, pg.BitTorrent])
@pytest.mark.parametrize("cut_at", [0, 14, 15.1], ids=["joining", "joined", "announcing"])
def test_a_file_that_was_shared_while_cut_off_is_announced_later(
    protocol: Any, cut_at: float
) -> None:
    [film] = swarm(protocol, 8_000, blocks=1)["content"]
    lab = swarm(protocol, 8_000, peers=12, duration=100, parameters={"k": 3}).but(
        join={"bootstrap": [1]},
        content=[film | {"fetch_at": 70}],
        faults=[pg.partition([0], at=cut_at, until=35)],
    )
    [film] = lab.simulate(1, capture="off").summary["contents"]
    assert (film["mean_replicas"], film["whole"]) == (0, 4)
