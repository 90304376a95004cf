"""The length of ids, and the lookup of a peer's id (docs/network.md)."""

from contextlib import nullcontext
from typing import Any

import peerglass as pg
import pytest

BUILT_IN = pg.Scenario(peers=20, duration=30, kademlia={"k": 3})
PYTHON = BUILT_IN.but(protocol=pg.Kademlia)


@pytest.mark.parametrize("lab", [BUILT_IN, PYTHON], ids=["built-in", "python"])
def test_a_lookup_of_a_peer_finds_it_while_it_is_up(lab: pg.Scenario) -> None:
    sim = lab.start(1)
    sim.run_for(12)
    asker, newcomer = sim.peers[3], sim.add_peer()
    newcomer.joining.wait()
    for target in (sim.peers[0], pg.Peer(11), newcomer):
        assert asker.lookup(target).wait()[0] == target
    newcomer.leave()
    assert newcomer not in asker.lookup(newcomer).wait()
    with pytest.raises(pg.PeerglassError, match=r"p21 does not exist.*p0 to p20"):
        asker.lookup(pg.Peer(21))
    wrong: Any = newcomer
    with pytest.raises(pg.PeerglassError, match="cannot get p20: pass text or bytes"):
        asker.get(wrong)
    with pytest.raises(pg.PeerglassError, match=r"or one of sim\.peers"):
        asker.lookup(wrong.peer.number)
    lookups = sim.fork().finish().summary["lookups"]
    assert (lookups["ended"], lookups["exact"]) == (4, 1)


@pytest.mark.parametrize("bits", [1, 4, pytest.param(32, marks=pytest.mark.long), 256])
def test_a_bucket_holds_the_peers_that_share_as_many_bits_of_the_id(bits: int) -> None:
    lab = PYTHON.but(parameters={"id_bits": bits}, lookup=[{"count": 10, "at": 15}])
    with pytest.warns(UserWarning, match="the same id") if 2**bits < 20 else nullcontext():
        run = lab.simulate(faults=pg.crash(0, 1, at=14))
    ids = {peer: f"{state.key:0256b}"[:bits] for peer, state in run.states.items()}
    for peer, state in run.states.items():
        assert state.id_of(state.key) == int(ids[peer], 2)
        placed = {it: shared for shared, bucket in state.buckets.items() for it in bucket}
        assert placed.keys() == set(state.known())
        for other, shared in placed.items():
            assert shared == max(n for n in range(bits + 1) if ids[peer][:n] == ids[other][:n])
    assert (ids[5] in str(run.replay().at(20).state(5))) == (bits < 256)


@pytest.mark.parametrize("bits", [0, 257, 8.0, "8"])
def test_an_impossible_length_is_refused(bits: object) -> None:
    with pytest.raises(pg.PeerglassError, match=r"`id_bits` is .* from 1 to 256"):
        PYTHON.but(parameters={"id_bits": bits}).simulate()


def test_a_peer_points_to_its_state_for_the_routing_table() -> None:
    sim = PYTHON.start(1)
    peer: Any = sim.peers[3]
    with pytest.raises(AttributeError, match=r"no attribute 'known': .* in `\.state`"):
        peer.known()
