"""Gateways and federation from Python."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from pathlib import Path

import pytest
from peerglass import PeerglassError, net
from peerglass.world import World

Bridge = tuple[World, net.Net, net.Net, net.Net]


@pytest.fixture
def bridge() -> Iterator[Bridge]:
    """Alice on the LAN, bob on WebSocket, and carol as the gateway of both."""
    with World(seed=1, carriers={"lan": 0.004, "websocket": 0.06}) as world:
        alice = world.open("alice", carriers=["lan"])
        bob = world.open("bob", carriers=["websocket"])
        carol = world.open("carol")
        carol.become_gateway()
        alice.use_gateway(world.introduce("alice", "carol"))
        bob.use_gateway(world.introduce("bob", "carol"))
        world.introduce("alice", "bob")
        world.run_for(2)
        yield world, alice, bob, carol


async def next_message(peer: net.Net) -> net.Message:
    async for item in peer:
        if isinstance(item, net.Message):
            return item
    raise AssertionError("the peer has stopped")


def test_routes_come_and_go_with_their_peers_and_their_gateway(bridge: Bridge) -> None:
    world, alice, bob, carol = bridge
    [route] = world.run(alice.routes())
    assert route == net.Route(bob.key, (carol.key,), route.rtt, is_slow=False, is_filtered=False)
    assert 0.06 <= route.rtt <= 0.07
    bob.leave_gateway(carol.key)
    world.run_for(1)
    assert world.run(alice.routes()) == []
    bob.use_gateway(carol.key)
    world.run_for(1)
    assert len(world.run(alice.routes())) == 1
    carol.stop_gateway()
    world.run_for(1)
    assert world.run(alice.routes()) == []


@pytest.mark.long
def test_a_fast_publisher_loses_nothing_in_the_queue_to_its_gateway() -> None:
    """Each subscriber's congestion window outgrows a third of that queue."""
    with World(seed=7, transports={"lan": 0.001, "websocket": 0.02}) as world:
        alice = world.open("alice", group="family.key", transports=["websocket"])
        world.open("hub", group="family.key")
        readers = [world.open(name, group="family.key", transports=["lan"]) for name in "xyz"]
        world.run_for(3)
        world.set_rate("websocket", 100_000_000)

        async def read(peer: net.Net) -> list[int]:
            async with peer.subscribe("picture") as pictures:
                return [(await anext(pictures)).body[0] for _ in range(200)]

        async def main() -> list[list[int]]:
            reading = asyncio.gather(*map(read, readers))
            await asyncio.sleep(5)
            for number in range(200):
                await alice.publish("picture", bytes([number]) * 60_000, durable=False)
            assert (await alice.drain()).missed == {}
            return await reading

        assert world.run(main()) == 3 * [list(range(200))]


def test_a_federation_passes_only_what_is_listed(bridge: Bridge) -> None:
    world, alice, bob, carol = bridge
    outbound = net.Allow(topics=["news/*"], senders=[alice.key], receivers=[bob.key])
    world.run(carol.federate(inside_carriers=["lan"], outbound=outbound))
    world.run_for(1)
    sent = [
        world.run(alice.send(bob.key, "text", topic="news/today")),
        world.run(alice.send(bob.key, "text", topic="payroll")),
        world.run(bob.send(alice.key, "text", topic="news/today")),
    ]
    world.run_for(40)
    assert [one.state for one in sent] == ["delivered", "queued", "queued"]


def test_mistakes_in_a_policy_are_named(bridge: Bridge) -> None:
    world, _, _, carol = bridge
    with pytest.raises(PeerglassError, match='"lna", which this peer does not have'):
        world.run(carol.federate(inside_carriers=["lna"]))
    with pytest.raises(PeerglassError, match="is not a key"):
        world.run(carol.federate(inside_peers=["alice"]))
    with pytest.raises(TypeError, match=r"write \['news'\]"):
        net.Allow(topics="news")


def test_two_peers_that_only_dial_out_meet_at_a_gateway(tmp_path: Path) -> None:
    settings = tmp_path / "carol.toml"
    settings.write_text(
        "carriers = ['websocket']\nwebsocket.listen = '127.0.0.1:0'\ngateway.forward = true"
    )

    async def main() -> str | None:
        async with (
            net.open(settings=settings, strangers="welcome") as carol,
            net.open(tmp_path / "alice.db", carriers=["websocket"]) as alice,
            net.open(tmp_path / "bob.db", carriers=["websocket"]) as bob,
        ):
            for peer, other in (alice, bob), (bob, alice):
                peer.use_gateway(peer.add(carol.card))
                peer.add(other.card)
            await (await alice.send(bob.key, "hello")).delivered()
            return (await next_message(bob)).text

    assert asyncio.run(asyncio.wait_for(main(), 60)) == "hello"
