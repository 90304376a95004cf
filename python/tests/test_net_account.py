"""What a closing peer leaves behind, and publications that would vanish without a trace."""

import asyncio
import logging
from collections.abc import Iterator

import pytest
from peerglass import net
from peerglass.world import World


@pytest.fixture
def world() -> Iterator[World]:
    with World(seed=1) as world:
        yield world


@pytest.fixture
def peers(world: World) -> tuple[net.Net, net.Net]:
    shop, oven = world.open("shop"), world.open("oven")
    world.introduce("shop", "oven")
    return shop, oven


@pytest.mark.parametrize("durable", [True, False])
def test_what_has_arrived_is_read_after_close(
    world: World, peers: tuple[net.Net, net.Net], caplog: pytest.LogCaptureFixture, durable: bool
) -> None:
    caplog.set_level(logging.INFO, "peerglass.net")
    shop, oven = peers

    async def main() -> list[int]:
        orders = await oven.subscribe("order")
        for number in range(3):
            await shop.publish("order", number, durable=durable)
        await shop.drain()
        await oven.close()
        return [order.value async for order in orders]

    assert world.run(main()) == [0, 1, 2]
    assert "unread=3" in caplog.text and "missed" not in caplog.text


def test_a_publication_for_a_handler_and_a_stranded_job_are_warnings(
    world: World, peers: tuple[net.Net, net.Net], caplog: pytest.LogCaptureFixture
) -> None:
    shop, oven = peers

    async def main() -> None:
        oven.on("order")(print)
        async with oven.subscribe("job", queue="q", durable="d", prefetch=1):
            assert [await shop.publish(topic, 6) for topic in ("order", "job")] == [0, 1]
            await asyncio.sleep(1)
            await shop.close()

    world.run(main())
    handler, closing = caplog.messages
    assert '"order" has reached no subscriber' in handler and "jobs=1" in closing


@pytest.mark.parametrize(("keeps", "order"), [(False, [1, 2, 0]), (True, [0, 1, 2])])
def test_keep_rejected_keeps_the_order_of_jobs(
    world: World, peers: tuple[net.Net, net.Net], keeps: bool, order: list[int]
) -> None:
    shop, oven = peers

    async def main() -> None:
        jobs = await oven.subscribe("job", queue="q", durable="d", prefetch=1, keep_rejected=keeps)
        for number in range(3):
            await shop.publish("job", number)
        (await anext(jobs)).reject()
        for number in order:
            job = await anext(jobs)
            assert job.value == number
            job.accept()

    world.run(main())


def test_the_exception_of_a_logging_handler_is_reported(
    world: World, peers: tuple[net.Net, net.Net], monkeypatch: pytest.MonkeyPatch
) -> None:
    shop, oven = peers
    world.run(oven.subscribe("order", durable="all"))
    world.crash("oven")
    world.run(shop.publish("order", "rolls"))
    reported = []
    monkeypatch.setattr("sys.unraisablehook", lambda it: reported.append(it.exc_type))
    monkeypatch.setattr(logging.getLogger("peerglass.net"), "filters", [lambda _: 1 / 0])
    world.run(shop.close())
    assert reported == [ZeroDivisionError]


def test_cancel_names_its_argument_if_it_gets_an_id(
    world: World, peers: tuple[net.Net, net.Net]
) -> None:
    shop, oven = peers
    with pytest.raises(TypeError, match="`send` has returned"):
        shop.cancel(world.run(shop.send(oven.key, "hello")).id)
