"""Applications in a simulated world."""

from __future__ import annotations

import asyncio
import runpy
import signal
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


def test_a_partition_holds_messages_back_and_a_slow_transport_stands_in() -> None:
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


def test_peers_have_their_own_transports_and_policies_also_after_a_restart() -> None:
    with World(carriers={"lan": 0.002, "websocket": 0.05}) as world:
        world.set_discovery("websocket", False)
        alice = world.open("alice", carriers=["websocket"])
        world.open("bob", strangers="welcome")
        world.listen("bob", "ws://127.0.0.1:8008")
        bob, packets = world.restart("bob"), world.capture()
        key = world.run(alice.connect("ws://127.0.0.1:8008"))
        assert key == bob.key == world.run(alice.connect(world.address("bob", "websocket")))
        world.run(world.run(alice.send(key, "hello")).delivered(), timeout=5)
        assert {packet.carrier for packet in packets} == {"websocket"}
        assert world.run(alice.broadcast("news", "one")) == 1
        world.crash("bob")
        assert world.run(alice.broadcast("news", "two")) == 0
        with pytest.raises(PeerglassError, match="transport of alice 'lan': choose from websocket"):
            world.address("alice", "lan")


def test_cuts_and_filters_hold_messages_back() -> None:
    with World() as world:
        alice, _ = world.open("alice"), world.open("bob")
        world.cut("alice", "bob")
        sent = world.run(alice.send(world.introduce("alice", "bob"), "hello"))
        world.run_for(100)
        assert sent.state != "delivered"
        kinds = {"PART"}
        world.drop_if(lambda packet: packet.kind in kinds)
        world.heal("alice", "bob")
        world.run_for(100)
        assert sent.state != "delivered"
        kinds.clear()
        world.run(sent.delivered(), timeout=600)
        world.drop_if(lambda packet: 1 / 0)
        with pytest.raises(ZeroDivisionError):
            world.run_for(100)


def test_a_closed_peer_says_goodbye() -> None:
    with World() as world:
        alice, bob = world.open("alice"), world.open("bob")
        world.introduce("alice", "bob")
        world.run_for(10)
        assert world.run(alice.broadcast("news", "one")) == 1
        world.run(bob.__aexit__(None, None, None))
        world.run_for(1)
        assert world.run(alice.broadcast("news", "two")) == 0


def test_inside_a_running_loop_the_run_is_the_same() -> None:
    async def cell() -> list[tuple[float, str]]:
        loop, task = asyncio.get_running_loop(), asyncio.current_task()
        other = asyncio.create_task(asyncio.sleep(0, "still works"))
        texts = heard(1)
        assert (asyncio.get_running_loop(), asyncio.current_task()) == (loop, task)
        assert await other == "still works"
        return texts

    assert asyncio.run(cell()) == heard(1)


def test_a_call_on_the_wrong_loop_raises_instead_of_hanging() -> None:
    async def cell() -> None:
        with World() as world:
            alice = world.open("alice")
            with pytest.raises(PeerglassError, match=r"pass the call to `world.run"):
                await alice.people()
            with pytest.raises(PeerglassError, match="another event loop"):
                world.run(asyncio.get_running_loop().create_future())

            async def nested() -> None:
                world.run_for(1)

            with pytest.raises(PeerglassError, match="already running"):
                world.run(nested())
        with pytest.raises(PeerglassError, match="closed"):
            world.run_for(1)

    asyncio.run(cell())


@pytest.mark.parametrize("is_nested", [False, True])
def test_ctrl_c_ends_a_run_and_the_world_goes_on(is_nested: bool) -> None:
    ticks: list[float] = []

    async def forever() -> None:
        while True:
            await asyncio.sleep(1)
            ticks.append(len(ticks))
            if len(ticks) == 3:
                signal.raise_signal(signal.SIGINT)

    def interrupt() -> None:
        handler = signal.getsignal(signal.SIGINT)
        with World() as world:
            world.open("alice")
            with pytest.raises(KeyboardInterrupt):
                world.run(forever(), timeout=1000)
            assert world.now < 5
            world.run_for(10)
        assert len(ticks) == 3
        assert signal.getsignal(signal.SIGINT) == handler

    async def cell() -> None:
        interrupt()

    asyncio.run(cell()) if is_nested else interrupt()


def test_a_run_opens_in_the_replay(tmp_path: Path) -> None:
    with World(5) as world:
        alice, _ = world.open("alice"), world.open("bob")
        world.cut("alice", "bob")
        sent = world.run(alice.send(world.introduce("alice", "bob"), "top secret"))
        world.run_for(10)
        world.heal("alice", "bob")
        world.run(sent.delivered())
    replay = world.replay()
    assert replay.title == "World with seed 5"
    assert replay.at(5).state(0)["sent to"]["solid"] == [False]
    assert replay.at(replay.end).state(0)["sent to"]["solid"] == [True]
    assert "alice" in replay.at(5).svg
    page = replay.save(tmp_path / "run.html").read_text(encoding="utf-8")
    assert "partition" in page and "top secret" not in page
    assert "<iframe" in (world._repr_html_() or "")
    assert len(world.replay(10).messages) < len(replay.messages)
    with World(record=False) as world, pytest.raises(PeerglassError, match="record=False"):
        world.replay()


def test_transports_without_round_trip_times_are_refused() -> None:
    with pytest.raises(TypeError, match="round-trip times"):
        World(carriers=["lan"])  # type: ignore


def test_introduce_does_not_overtake_an_earlier_remove() -> None:
    with World() as world:
        alice, bob = world.open("alice"), world.open("bob")
        alice.remove(world.introduce("alice", "bob"))
        world.introduce("alice", "bob")
        assert [person.key for person in world.run(alice.people())] == [bob.key]
