"""Publish and subscribe, in a world and on sockets."""

import asyncio
import logging
import re
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from peerglass import PeerglassError, net
from peerglass.net import blocking
from peerglass.world import World


@pytest.fixture
def world() -> Iterator[World]:
    with World(seed=1) as world:
        yield world


async def values(subscriber: net.Subscriber) -> list[Any]:
    return [message.value async for message in subscriber]


def test_the_worker_of_the_manual_gets_the_job_of_one_that_has_crashed(
    world: World, capsys: pytest.CaptureFixture[str]
) -> None:
    manual = (Path(__file__).parents[2] / "docs/subscriptions.md").read_text(encoding="utf-8")
    exec(re.findall(r"```python\n(.*?)```", manual, re.DOTALL)[1], names := {})
    shop, first = world.open("shop"), world.open("first")
    world.introduce("shop", "first")

    async def main() -> None:
        held = await first.subscribe("order.>", queue="bakers", durable="oven", prefetch=1)
        assert [await shop.publish("order.new", it) for it in ("rolls", "bread")] == [1, 1]
        assert (await anext(held)).value == "rolls"
        world.crash("first")
        world.start("second", names["bake"])
        world.introduce("shop", "second")
        await asyncio.sleep(20)

    world.run(main())
    assert capsys.readouterr().out == "bread \nrolls again\n"


def test_publications_without_the_disk_arrive_in_order_on_sockets(tmp_path: Path) -> None:
    async def main() -> None:
        async with (
            net.open(tmp_path / "a.db", listen="127.0.0.1:0", transports=["websocket"]) as a,
            net.open(tmp_path / "b.db", transports=["websocket"]) as b,
        ):
            a.add(b.card)
            await b.connect(a.card, timeout=60)
            news = await b.subscribe(">", durable="all")
            sent = [
                (f"t{n // 100 % 2}", bytes([n % 256]) * (70_000 if n % 50 == 7 else 9))
                for n in range(3000)
            ]

            async def publish() -> None:
                for topic, body in sent:
                    assert await a.publish(topic, body, durable=False) == 1

            async with asyncio.timeout(120), asyncio.TaskGroup() as tasks:
                tasks.create_task(publish())
                got = [await anext(news) for _ in sent]
            assert [(it.topic, it.body) for it in got] == sent
            with pytest.raises(net.PeerglassError, match="publish without durable=False"):
                got[0].reject()

    asyncio.run(main())


@pytest.mark.parametrize("is_read", [True, False])
def test_closing_warns_only_if_it_discards_publications(
    world: World, caplog: pytest.LogCaptureFixture, is_read: bool
) -> None:
    a, b = world.open("a"), world.open("b")
    world.introduce("a", "b")

    async def main() -> int:
        news = await b.subscribe("t")

        async def read() -> int:
            return len([await anext(news) for _ in range(400 * is_read)])

        reader = asyncio.create_task(read())
        for _ in range(400):
            await a.publish("t", bytes(1000), durable=False)
        await a.close()
        return await reader

    assert world.run(main()) == 400 * is_read
    assert ("closing has discarded" in caplog.text) != is_read


def test_mistakes_with_the_new_options_are_named(world: World) -> None:
    a = world.open("a")

    async def main() -> None:
        for prefetch in (-1, 0, True, 1.5, 2**40):
            with pytest.raises(net.TopicError, match="`prefetch` is"):
                await a.subscribe("t", queue="q", durable="d", prefetch=prefetch)
        with pytest.raises(TypeError, match="only subscriptions have names"):
            await a.publish("t", 1, durable="oven")
        with pytest.raises(net.Unanswered, match="has a body but no topic"):
            await a.request(a.key, "", "pay")

    world.run(main())


def test_what_reaches_no_reader_by_mistake_is_a_warning_and_counted(
    world: World, caplog: pytest.LogCaptureFixture
) -> None:
    a, b = world.open("a"), world.open("b")
    world.open("away")
    to = world.introduce("a", "b")

    async def main() -> None:
        async with b.subscribe("news"):
            assert await a.publish("other", 1) == 0 and not caplog.messages
            await a.send(to, 1, topic="news")
            world.introduce("a", "away")
            world.crash("away")
            assert [await a.publish("other", it) for it in range(3)] == [0, 0, 0]
            assert 'missed_total{reason="unknown"} 3' in await a.metrics()
            assert 'missed_total{reason="misdirected"} 1' in await b.metrics()

    world.run(main())
    sent, published = caplog.messages
    assert "a subscription gets what is published" in sent
    assert "has never stated its subscriptions" in published


def test_a_group_shares_the_work_and_closing_ends_its_loops(world: World) -> None:
    a, b = world.open("a"), world.open("b")
    world.introduce("a", "b")

    async def main() -> None:
        members = [await peer.subscribe("job.*", queue="workers") for peer in (a, b)]
        shares = asyncio.gather(*map(values, members))
        for n in (0, 1, 1, 2, 3):
            assert await a.publish("job.new", n, key=str(n)) == 1
        await asyncio.sleep(1)
        for member in members:
            await member.close()
        assert sorted(await shares) == [[0, 2], [1, 3]]

    world.run(main())


def test_a_subscription_lasts_from_the_call_until_it_is_dropped(world: World) -> None:
    a = world.open("a")

    async def main() -> None:
        own = a.subscribe(">")
        assert await a.publish("t", "first", priority="urgent") == 1
        assert (await anext(own)).priority == "urgent"
        del own
        assert await a.publish("t", "second") == 0

    world.run(main())


def test_a_durable_subscription_gets_what_has_not_expired(world: World) -> None:
    a, b = world.open("a"), world.open("b")
    world.introduce("a", "b")
    world.run(b.subscribe(">", durable="all"))
    world.crash("b")
    world.run(a.publish("t", "brief", expires=timedelta(minutes=1)))
    world.run(a.publish("t", "lasting"))
    world.run(asyncio.sleep(600))
    b = world.open("b")
    resumed = b.subscribe(">", durable="all")
    assert world.run(anext(resumed)).value == "lasting"
    assert 'subscription_open{durable="all"} 1' in world.run(b.metrics())
    assert [world.run(b.unsubscribe("all")) for _ in range(2)] == [True, False]
    assert world.run(values(resumed)) == []


def test_mistakes_name_their_remedy(world: World) -> None:
    a: Any = world.open("a")
    with pytest.raises(net.TopicError, match="whole token") as caught:
        world.run(values(a.subscribe("room*")))
    assert (caught.value.kind, caught.value.subscriber) == ("invalid", None)
    with pytest.raises(TypeError, match="names the subscription"):
        a.subscribe("room", durable=True)
    with pytest.warns(UserWarning, match="`subscribe`"):
        a.on("room.*.heat")
    with pytest.warns(UserWarning, match="match only themselves"):
        a.subscribe("kern.#")
    with pytest.raises(net.TopicError, match="no private transport"):
        world.run(a.publish("t", 1, private=True))


def test_only_a_durable_subscription_can_reject(world: World) -> None:
    a = world.open("a")
    plain, durable = a.subscribe("t"), a.subscribe("t", durable="all")
    world.run(a.publish("t", 1))
    with pytest.raises(PeerglassError, match="durable="):
        world.run(anext(plain)).reject()
    world.run(anext(durable)).reject()
    assert world.run(anext(durable)).rejections == 1


def test_cancelling_the_opening_closes_a_subscription_and_a_read_does_not(world: World) -> None:
    a, _ = world.open("a"), world.open("b")
    world.introduce("a", "b")
    world.crash("b")

    async def main() -> None:
        opened, read = a.subscribe("t", durable="all"), a.subscribe("t")
        for call in (opened, anext(read)):
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(call, 0.1)
        await a.subscribe("t", durable="all")
        await a.publish("t", 1)
        assert (await values(opened), (await anext(read)).value) == ([], 1)

    world.run(main())


def test_a_blocking_visitor_gets_what_is_public_until_it_is_full(tmp_path: Path) -> None:
    with blocking.open(
        tmp_path / "a", carriers=["websocket"], listen="127.0.0.1:0", strangers="welcome", waiting=1
    ) as a:
        with blocking.open(tmp_path / "b", carriers=["websocket"]) as b:
            b.connect(a.addresses[0], timeout=None)
            with b.subscribe("news.>", durable="news") as news:
                with pytest.raises(TimeoutError):
                    news.receive(0.01)
                assert a.publish("news.today", "secret") == 0
                assert a.publish("news.today", {"n": 1}, public=True) == 1
                message = news.receive(60)
                assert (message.sender, message.value) == (a.key, {"n": 1})
                for n, wait in enumerate([True, None, 60, None, True]):
                    assert a.publish("news.today", n, public=True, wait=wait) == 1
                assert [news.receive(60).value for _ in range(5)] == [0, 1, 2, 3, 4]
            assert list(news) == []
        assert a.publish("news.today", 2, public=True) == 1
        with pytest.raises(net.TopicError, match="skip_full") as caught:
            a.publish("news.today", 3, public=True)
        assert (caught.value.kind, caught.value.subscriber) == ("full", b.key)
        assert isinstance(caught.value, net.OutboxFull)
        assert a.publish("news.today", 3, public=True, skip_full=True) == 0
        assert a.publish("news.today", 3, public=True, skip_full=True, wait=0.01) == 0


def test_drain_waits_for_jobs_and_the_log_has_every_one_that_expired(
    world: World, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.INFO, "peerglass.net")
    shop, done = world.open("shop"), []

    async def work(peer: net.Net) -> None:
        async for job in peer.subscribe("mail", queue="senders", durable="smtp", prefetch=1):
            await asyncio.sleep(20)
            done.append(job.value)
            job.accept()

    world.start("worker", work)
    world.introduce("shop", "worker")

    async def main() -> net.Drained:
        await asyncio.sleep(5)
        assert (await shop.drain(timeout=0)).missed == {}
        assert await shop.publish("typo", 0) == 0
        for number in range(10):
            await shop.publish("mail", number, expires=30)
        with pytest.raises(TimeoutError, match="still wait after 10"):
            await shop.drain(timeout=10)
        return await shop.drain()

    assert world.run(main()).missed == {"expired": 8, "no_subscriber": 1}
    assert done == [0, 1]
    counts = re.findall(r"reason=expired count=(\d+) topic=\"mail\"", caplog.text)
    assert sum(map(int, counts)) == 8 and "reason=no_subscriber count=1" in caplog.text


def test_drain_without_asyncio_and_a_closing_peer_names_its_backlog(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.INFO, "peerglass.net")
    with net.blocking.open(tmp_path / "a.db", transports=["websocket"]) as peer:
        jobs = peer.subscribe("t", queue="q", durable="d", prefetch=1)
        assert [peer.publish("t", number) for number in range(2)] == [1, 1]
        for _ in range(2):
            with pytest.raises(TimeoutError):
                peer.drain(timeout=0)
            jobs.receive(timeout=60).accept()
        assert peer.drain(timeout=60).missed == {}
        assert [peer.drain(timeout=0).missed for _ in range(50)] == [{}] * 50
        peer.publish("t", 2)
    assert "closing with a backlog: messages=0 jobs=1" in caplog.text


@pytest.mark.parametrize("drains", [True, False])
@pytest.mark.parametrize("rate", [2_000, 10_000_000])
def test_closing_warns_of_each_publication_that_a_slow_link_has_not_taken(
    world: World, caplog: pytest.LogCaptureFixture, rate: int, drains: bool
) -> None:
    world.set_rate("lan", rate)
    sensor, read = world.open("sensor"), []

    async def receive(peer: net.Net) -> None:
        async for message in peer.subscribe("t"):
            read.append(message)

    world.start("base", receive)
    world.introduce("sensor", "base")

    async def main() -> None:
        await asyncio.sleep(10)
        for _ in range(20):
            await sensor.publish("t", bytes(1000), durable=False)
        if drains:
            await sensor.drain()
        await sensor.close()
        await asyncio.sleep(100)

    world.run(main())
    discarded = sum(map(int, re.findall(r"reason=closed count=(\d+)", caplog.text)))
    assert len(read) + discarded == 20
    assert (discarded > 0) == (rate == 2_000 and not drains)
