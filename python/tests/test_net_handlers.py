"""Handlers by topic, and logging."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Iterator
from typing import Any

import pytest
from peerglass import PeerglassError, net
from peerglass.world import World


@pytest.fixture
def simulation() -> Iterator[World]:
    with World(seed=3) as world:
        yield world


def pair(world: World) -> tuple[net.Net, net.Net]:
    alice, bob = world.open("alice"), world.open("bob")
    world.run(alice.connect(world.introduce("alice", "bob")))
    return alice, bob


async def deliver(sender: net.Net, to: str, topic: str, *values: Any) -> None:
    for value in values:
        await (await sender.send(to, value, topic=topic)).delivered()


def test_a_message_is_accepted_only_when_its_handler_returns(simulation: World) -> None:
    calls: list[tuple[Any, bool]] = []

    async def worker(peer: net.Net) -> None:
        # The restored messages are there before the handler.
        await asyncio.sleep(5)

        @peer.on("job")
        async def job(message: net.Message) -> None:
            calls.append((message.value, message.again))
            if message.value == "fails" and not message.again:
                raise ValueError
            if message.value == "slow" and not message.again:
                await asyncio.Future()

        await peer.run()

    simulation.start("bob", worker)
    alice = simulation.open("alice")
    bob = simulation.introduce("alice", "bob")
    malformed = net.Payload(b"{", "application/json")
    simulation.run(deliver(alice, bob, "job", malformed, 1, "fails", 2, "slow", 3))
    for _ in range(3):
        simulation.run_for(60)
        simulation.restart("bob")
    first = [(1, False), ("fails", False), (2, False), ("slow", False)]
    assert calls == [*first, ("fails", True), ("slow", True), (3, True)]


def test_a_result_answers_and_an_exception_refuses(simulation: World) -> None:
    alice, bob = pair(simulation)
    bob.on("divide", format="msgpack")(lambda request: request.value[0] / request.value[1])
    bob.on("itself")(lambda request: request.refuse("closed today"))
    bob.on("unencodable")(lambda _: object())

    @bob.on("cancelled")
    async def cancelled(_: net.Question) -> None:
        raise asyncio.CancelledError

    async def test() -> None:
        running = asyncio.create_task(bob.run())
        for topic, body, reason in [
            ("divide", [1, 0], "ZeroDivisionError"),
            ("divide", net.Payload(b"[1,", "application/json"), "invalid JSON payload"),
            ("itself", b"", "closed today"),
            ("unencodable", b"", "cannot send a object"),
            ("cancelled", b"", "task that was cancelled"),
        ]:
            with pytest.raises(net.Unanswered, match=reason) as refused:
                await alice.request(bob.key, topic, body)
            assert refused.value.became == "refused"
        answer = await alice.request(bob.key, "divide", [1, 2])
        assert (answer.value, answer.content_type) == (0.5, "application/msgpack")
        with pytest.raises(PeerglassError, match="already running"):
            await bob.run()
        running.cancel()

    simulation.run(test())
    with pytest.raises(PeerglassError, match="already has a handler"):
        bob.on("divide")(print)


def test_requests_run_concurrently_up_to_a_limit(simulation: World) -> None:
    alice, bob = pair(simulation)
    active = [0]

    @bob.on("wait")
    async def wait(request: net.Question) -> Any:
        active.append(active[-1] + 1)
        await asyncio.sleep(2)
        active.append(active[-1] - 1)
        return request.value

    async def test() -> list[Any]:
        running = asyncio.create_task(bob.run())
        answers = await asyncio.gather(*(alice.request(bob.key, "wait", n) for n in range(70)))
        running.cancel()
        return [answer.value for answer in answers]

    assert simulation.run(test()) == list(range(70))
    assert max(active) == 64


def test_a_late_handler_gets_earlier_items_and_iteration_the_others(simulation: World) -> None:
    alice, bob = pair(simulation)
    handled: list[Any] = []

    async def unrouted() -> net.Message:
        while not isinstance(item := await anext(bob), net.Message):
            pass
        return item

    async def test() -> None:
        running = asyncio.create_task(bob.run())
        # A wait that has timed out must not hold on to the next item.
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(unrouted(), 1)
        await deliver(alice, bob.key, "news", "message")
        await deliver(alice, bob.key, "other", "unrouted")
        await alice.broadcast("news", "broadcast")
        await asyncio.sleep(1)
        bob.on("news")(lambda item: handled.append(item.value))
        assert (await unrouted()).value == "unrouted"
        await asyncio.sleep(1)
        simulation.crash("bob")
        await running

    simulation.run(test())
    assert sorted(handled) == ["broadcast", "message"]


def test_both_ends_log_one_id_and_no_contents(
    simulation: World, caplog: pytest.LogCaptureFixture
) -> None:
    alice, bob = pair(simulation)
    topic, secret = "\x1b[2J", "s3cret"

    @bob.on(topic)
    def handle(item: net.Message | net.Question) -> None:
        if isinstance(item, net.Question):
            raise ValueError(item.value)

    async def test() -> tuple[str, str | None]:
        running = asyncio.create_task(bob.run())
        sent = await alice.send(bob.key, secret, topic=topic)
        with pytest.raises(net.Unanswered, match=secret) as refused:
            await alice.request(bob.key, topic, secret)
        await asyncio.sleep(1)
        running.cancel()
        return sent.id, refused.value.id

    def events(id: str | None) -> list[str]:
        records = (one for one in caplog.records if vars(one).get("correlation_id") == id)
        return sorted(record.getMessage().split(f" id={id}")[0] for record in records)

    assert [events(id) for id in simulation.run(test())] == [[], ["handler failed"]]
    caplog.set_level(logging.DEBUG, "peerglass.net")
    message, request = map(events, simulation.run(test()))
    assert message == [f"message {it}" for it in ("accepted", "delivered", "queued", "received")]
    assert request == ["handler failed", "request failed", "request received", "request refused"]
    text = "".join(record.getMessage() for record in caplog.records)
    assert secret not in text
    assert "\x1b" not in text


def test_handlers_that_never_ran_are_reported(caplog: pytest.LogCaptureFixture) -> None:
    with World() as world:
        bob = world.open("bob")
        bob.on("price")(print)
        world.run(bob.close())
    assert "the handlers of ['price'] never ran: await `run()`" in caplog.text


def test_a_generator_or_a_pattern_is_no_handler(simulation: World) -> None:
    def stream(item: net.Message) -> Iterator[str]:
        yield item.text

    alice, bob = pair(simulation)
    with pytest.raises(TypeError, match="cannot yield"):
        bob.on("chat")(stream)
    with pytest.raises(PeerglassError, match="no patterns"):
        bob.on("chat/*")
    bob.on("chat")(lambda item: stream(item))

    async def send() -> None:
        running = asyncio.create_task(bob.run())
        await alice.send(bob.key, "hello", topic="chat")
        await asyncio.sleep(1)
        running.cancel()

    simulation.run(send())
    kept = simulation.run(anext(simulation.restart("bob")))
    assert isinstance(kept, net.Message) and kept.again
