"""Open tests: `python -m peerglass assignment grade`, or pytest."""

import peerglass as pg
from peerglass.assignment import points
from peerglass.bittorrent import Neighbour
from population import CAPACITY, cautious, checked, free_rider, require_half_on_average, standard
from solution import Choker


@points(1, "If every peer waits for a gift, no trade begins: try a neighbour that gives nothing.")
def test_a_stranger_gets_a_chance() -> None:
    stranger = Neighbour(
        peer=pg.Peer(1), download_rate=0, upload_rate=0, unchokes_us=False, is_optimistic=True
    )
    choker = Choker(CAPACITY)
    rates = [checked(choker, [stranger]).get(stranger.peer) for _ in range(10)]
    assert any(rates), "the only neighbour got nothing in ten rounds"


@points(2, "Find the neighbours that return what they get, and give them most of the uplink.")
def test_partners_are_found_among_free_riders() -> None:
    require_half_on_average(Choker, 4 * [cautious] + 10 * [free_rider])


@points(2, "A standard peer serves the three that give it most: do not spread the uplink thinly.")
def test_a_mixed_swarm() -> None:
    require_half_on_average(Choker, 2 * [standard] + 3 * [cautious] + 10 * [free_rider])
