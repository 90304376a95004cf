"""Applications in a simulated world."""

from __future__ import annotations

import asyncio
import runpy
from pathlib import Path

import pytest
from peerglass import PeerglassError, net
from peerglass.world import World


def heard(seed: int) -> list[tuple[float, str]]:
    """What bob hears of twenty messages, and when, though frames are lost and he is killed."""
    texts: list[tuple[float, str]] = []

    async def listen(peer: net.Net) -> None:
        async for item in peer:
            if isinstance(item, net.Message):
                texts.append((world.now, item.text))
                item.accept()

    with World(seed) as world:
        alice, bob = world.open("alice"), world.start("bob", listen)
        bob.add(alice.card)
        to = alice.add(bob.card)
        world.trouble("lan", loss=0.4, doubles=0.2, lasting=3600)
        for number in range(20):
            sent = world.run(alice.send(to, str(number)))
            world.run_for(1)
            if number % 5 == 0:
                world.restart("bob")
        world.run(sent.delivered())
        world.run_for(600)
        world.check()
    return texts


def test_all_arrives_once_and_a_seed_gives_the_same_run() -> None:
    first = heard(1)
    assert sorted(int(text) for _, text in first) == list(range(20))
    assert first == heard(1) != heard(2)


def test_a_partition_holds_messages_back_and_a_slow_carrier_stands_in() -> None:
    with World(carriers={"lan": 0.002, "radio": 2}) as world:
        alice, bob = world.open("alice"), world.open("bob")
        bob.add(alice.card)
        world.partition(["bob"], lasting=300)
        world.trouble("lan", loss=1, lasting=9000)
        sent = world.run(alice.send(alice.add(bob.card), "hello"))
        with pytest.raises(TimeoutError):
            world.run(sent.delivered(timeout=290))
        world.run(sent.delivered())
        assert 302 <= world.now < 900


def test_what_waited_goes_to_a_new_key_once_it_is_accepted() -> None:
    with World() as world:
        alice, old, new = (world.open(name) for name in ["alice", "bob", "bob again"])
        new.add(alice.card)
        sent = world.run(alice.send(alice.add(old.card), "hello"))
        world.crash("bob")
        world.run_for(60)
        assert sent.state != "delivered"
        assert alice.replace(old.key, new.card) == new.key
        world.run(sent.delivered())


def test_what_an_application_raises_ends_the_run_with_its_seed() -> None:
    async def broken(_: net.Net) -> None:
        await asyncio.sleep(5)
        raise KeyError("oops")

    with World(3) as world, pytest.raises(KeyError, match=r"in bob at 5.000 s of World\(seed=3"):
        world.start("bob", broken)
        world.run_for(60)


def test_slips_are_named() -> None:
    with World() as world:
        alice = world.open("alice")
        with pytest.raises(PeerglassError, match="choose from lan"):
            world.trouble("wifi", loss=1, lasting=1)
        with pytest.raises(PeerglassError, match="from 0 to 1"):
            world.trouble("lan", loss=40, lasting=1)
        with pytest.raises(PeerglassError, match="choose from alice"):
            world.crash("alcie")
        with pytest.raises(TimeoutError, match="timed out"):
            world.run(anext(alice), timeout=60)


def test_in_the_example_everybody_greets_everybody(capsys: pytest.CaptureFixture[str]) -> None:
    runpy.run_path(str(Path(__file__).parent.parent / "examples/hello.py"))["simulate"]()
    lines = capsys.readouterr().out.splitlines()
    assert len(lines) == len(set(lines)) == 6
