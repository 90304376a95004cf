"""Rejected messages, dead letters, sends that wait for room, and calls that are never read."""

import asyncio
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from peerglass import PeerglassError, net
from peerglass.world import World
from sizes import sized

Pair = tuple[World, net.Net, net.Net]


@pytest.fixture
def pair() -> Iterator[Pair]:
    with World(seed=1) as world:
        a, b = world.open("a"), world.open("b")
        world.introduce("a", "b")
        yield world, a, b


def test_only_a_handler_that_opts_in_gets_a_message_again(pair: Pair) -> None:
    world, a, b = pair
    calls: dict[str, list[float]] = {}
    dead: list[net.Message] = []

    @b.on("plain")
    @b.on("jobs", redelivery=net.Redelivery(delay=10, dead_letter="dead", attempts=3))
    def fail(item: Any) -> None:
        calls.setdefault(item.text, []).append(asyncio.get_running_loop().time())
        if item.text == "accepted":
            item.accept()
        if item.text != "postponed":
            raise OSError
        if not item.again:
            item.reject()

    async def test() -> None:
        b.on("dead")(dead.append)
        running = asyncio.create_task(b.run())
        for text in "bad", "accepted", "postponed":
            await a.send(b.key, text, topic="jobs")
        await (await a.send(b.key, "plain", topic="plain")).delivered()
        await a.broadcast("jobs", "cast")
        await asyncio.sleep(3600)
        await b.close()
        await running

    world.run(test())
    delays = {text: [round(at - times[0]) for at in times[1:]] for text, times in calls.items()}
    assert delays == {"bad": [10, 30], "postponed": [1], "accepted": [], "plain": [], "cast": []}
    [it] = dead
    assert (it.sender, it.original_topic, it.value, it.rejections) == (a.key, "jobs", "bad", 3)


@pytest.mark.parametrize(
    ("options", "why"),
    [
        ({"attempts": 3}, "both or neither"),
        ({"dead_letter": "dead"}, "both or neither"),
        ({"dead_letter": "dead", "attempts": 0}, "invalid `attempts`"),
        ({"delay": -1}, "the delay"),
        ({"max_delay": float("nan")}, "the maximum delay"),
    ],
)
def test_an_invalid_policy_fails_before_any_message(options: Any, why: str, pair: Pair) -> None:
    with pytest.raises(PeerglassError, match=why):
        net.Redelivery(**options)
    with pytest.raises(TypeError, match="Redelivery"):
        pair[1].on("jobs", redelivery=options)


def test_waiting_sends_keep_their_order_and_can_be_cancelled(pair: Pair) -> None:
    world, a, b = pair
    world.crash("b")

    async def test() -> None:
        queued = [await a.send(b.key, "filler") for _ in range(1000)]
        for wait in False, 0, 1, timedelta(minutes=1):
            with pytest.raises(net.OutboxFull, match="wait already"):
                await a.send(b.key, "refused", wait=wait)
        waits = enumerate([True, True, None, True])
        sends = [asyncio.create_task(a.send(b.key, n, wait=wait)) for n, wait in waits]
        await asyncio.sleep(60)
        sends.pop(1).cancel()
        await asyncio.sleep(1)
        for sent in queued:
            a.cancel(sent)
        await asyncio.gather(*sends)

    async def read(peer: Any) -> list[int]:
        return [(await anext(peer)).value for _ in range(3)]

    world.run(test())
    assert world.run(read(world.open("b"))) == [0, 2, 3]


def test_drain_passes_on_a_call_that_arrives_after_a_cancelled_read(pair: Pair) -> None:
    world, caller, worker = pair

    async def test() -> bytes:
        server = await worker.serve("job", "1.0.0")
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(anext(server), 1)
        call = asyncio.create_task(caller.call("job", "1"))
        await asyncio.sleep(3)
        await server.drain()
        async with worker.serve("job", "1.1.0", lambda _: "successor"):
            return await call

    assert world.run(test()) == b"successor"


def test_blocking_peers_wait_for_room_and_keep_dead_letters_on_disk(tmp_path: Path) -> None:
    def open(name: str, **settings: Any) -> net.blocking.Net:
        return net.blocking.open(tmp_path / name, carriers=["websocket"], **settings)

    def read(peer: Any) -> list[tuple[int, str, str, int]]:
        items = [peer.receive(timeout=60) for _ in range(10)]
        return sorted((it.value, it.topic, it.original_topic, it.rejections) for it in items)

    policy = net.Redelivery(delay=timedelta(milliseconds=1), dead_letter="dead", attempts=2)
    expected = [(n, "dead", "jobs", 2) for n in range(10)]
    with ThreadPoolExecutor() as pool, open("a", waiting=1) as a:
        with open("b", listen="127.0.0.1:0") as b:
            b.add(a.card)
            b.on("jobs", redelivery=policy)(lambda _: 1 / 0)
            running = pool.submit(b.run)
            to = a.connect(b.card, timeout=60)
            sent = list(pool.map(lambda n: a.send(to, n, topic="jobs", wait=60), range(10)))
            for it in sent:
                it.delivered(timeout=60)
            assert read(b) == expected
        running.result()
        a.send(to, "fills the outbox")
        with pytest.raises(PeerglassError, match="wait already"):
            a.send(to, "refused", wait=0.01)
    with open("b") as b:
        assert read(b) == expected


def test_a_delay_above_the_maximum_is_refused() -> None:
    with pytest.raises(PeerglassError, match="`max_delay` only 300 s"):
        net.Redelivery(delay=timedelta(hours=1))


@pytest.mark.parametrize("closes", [False, True])
def test_the_seed_decides_the_order_in_which_handlers_end(closes: bool) -> None:
    async def run(a: net.Net, b: net.Net) -> tuple[str, ...]:
        ended: list[str] = []

        async def handle(message: net.Message) -> None:
            try:
                await (b.close() if closes and message.topic == "z" else asyncio.sleep(99))
                ended.append("closed")
            finally:
                ended.append(message.topic)

        for topic in "xyz":
            b.on(topic)(handle)
            await a.send(b.key, b"", topic=topic)
        await asyncio.gather(asyncio.wait_for(b.run(), 10), return_exceptions=True)
        return tuple(ended)

    orders = set()
    for _ in range(sized(6, 20)):
        with World(seed=1) as world:
            a, b = world.open("a"), world.open("b")
            world.introduce("a", "b")
            orders.add(world.run(run(a, b)))
    (order,) = orders
    assert set("xyz") <= set(order)
