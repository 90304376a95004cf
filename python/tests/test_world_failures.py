"""The exceptions that fail a world's test."""

from __future__ import annotations

import asyncio
import contextlib
from pathlib import Path
from typing import Any

import pytest
from peerglass import net
from peerglass.world import World
from test_net_testing import run_pytest
from worlds import DELIVERIES, STARTS, deliver, dropped, forever, held, in_group


@pytest.mark.parametrize("is_crashed", [False, True])
@pytest.mark.parametrize("start", STARTS)
def test_an_exception_that_is_not_retrieved_fails_the_test(start: str, is_crashed: bool) -> None:
    async def audit() -> None:
        await asyncio.sleep(1)
        raise KeyError("the stock")

    with pytest.raises((KeyError, ExceptionGroup)) as raised, World(3) as world:
        world.start("bob", lambda _: STARTS[start](audit))
        world.run_for(10)
        if is_crashed:
            world.crash("bob")
    assert "the stock" in repr(raised.value)
    assert "in bob at 1." in raised.value.__notes__[0] and "seed=3" in raised.value.__notes__[0]


@pytest.mark.parametrize(
    "mistake",
    [
        lambda loop: loop.call_later(1, pytest.fail, "planted"),
        lambda loop: loop.create_future().set_exception(pytest.fail.Exception("planted")),
        lambda loop: pytest.fail("planted"),
    ],
)
def test_a_failure_that_cannot_be_retrieved_ends_the_run_at_once(mistake: Any) -> None:
    async def application(_: net.Net) -> None:
        mistake(asyncio.get_running_loop())

    with World() as world:
        world.start("bob", application)
        with pytest.raises(pytest.fail.Exception, match="planted"):
            world.run_for(100)
        assert world.now < 2


async def fails() -> None:
    raise KeyError("the stock")


def test_an_exception_that_is_retrieved_late_is_no_failure() -> None:
    async def start() -> asyncio.Task[None]:
        return asyncio.create_task(fails())

    async def application(_: net.Net) -> None:
        asyncio.get_running_loop().set_exception_handler(
            lambda _, why: seen.append(why["exception"])
        )
        await dropped(fails)

    seen: list[BaseException] = []
    with World() as world:
        task = world.run(start())
        world.run_for(100)
        with pytest.raises(KeyError):
            world.run(task)
        world.start("bob", application)
        world.run_for(1)
    assert len(seen) == 1


@pytest.mark.parametrize("turns", range(12))
def test_an_exception_that_is_on_its_way_when_the_test_ends_is_no_failure(turns: int) -> None:
    async def application(_: net.Net) -> None:
        while True:
            done, _pending = await asyncio.wait([asyncio.create_task(fails())])
            assert done.pop().exception()

    async def test() -> None:
        for _ in range(turns):
            await asyncio.sleep(0)

    with World() as world:
        world.start("bob", application)
        world.run(test())


def test_the_errors_that_a_crash_causes_or_cuts_short_are_no_failures() -> None:
    async def application(peer: net.Net) -> None:
        await held(asyncio.create_task(peer.request(bob.key, "topic", timeout=1)))

    with World() as world:
        bob = world.open("bob")
        world.start("alice", application)
        world.run(dropped(lambda: in_group(bob.run)))
        world.run_for(5)
        world.crash("alice")
        world.crash("bob")
        world.run_for(5)


def test_a_failed_test_shows_the_exception_that_may_have_caused_it() -> None:
    with pytest.raises(TimeoutError, match=r"(?s)may be the cause.*the stock"), World() as world:
        world.start("bob", lambda _: STARTS["held task"](fails))
        world.run(forever(), timeout=10)


def test_the_fixture_fails_the_test_itself(tmp_path: Path) -> None:
    tests = """
import asyncio

async def audit():
    assert False, "the stock is negative"

async def shop(peer):
    task = asyncio.create_task(audit())
    await asyncio.Event().wait()

async def test_inside(world):
    world.start("shop", shop)
    await asyncio.sleep(1)

def test_outside(world):
    world.start("shop", shop)
    world.run_for(1)
    assert False
"""
    output = run_pytest(tmp_path, tests, "-rN")
    assert "2 failed in" in output and output.count("never retrieved, in shop") == 2


def asserts(_: object) -> None:
    assert not "planted"


def misspells(_: object) -> None:
    planted()  # type: ignore # noqa: F821


async def asserts_in_a_group(item: object) -> None:
    async def work() -> None:
        asserts(item)

    await in_group(work)


@pytest.mark.parametrize("isolated", [True, False])
@pytest.mark.parametrize("way", DELIVERIES)
@pytest.mark.parametrize(
    "handler", [asserts, misspells, asserts_in_a_group, lambda _: pytest.fail("planted")]
)
def test_a_mistake_in_a_handler_fails_the_test(
    handler: Any, way: str, isolated: bool, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level("CRITICAL", "peerglass.net")
    kinds = (AssertionError, NameError, BaseExceptionGroup)
    with pytest.raises(kinds) as raised, World(isolated=isolated) as world:
        world.run(deliver(world, way, lambda: handler))
    assert "planted" in repr(raised.value) and " bob at " in raised.value.__notes__[0]


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize("way", DELIVERIES)
def test_a_handler_may_raise_any_other_exception(way: str) -> None:
    def refuse(item: net.Message) -> None:
        seen.add(item.text)
        int(item.text)

    seen: set[str] = set()
    with World() as world:
        world.run(deliver(world, way, lambda: refuse))
    assert seen == {"open", "pay"}


async def sends(peer: net.Net, to: str) -> None:
    await (await peer.send(to, "rolls")).delivered()


@pytest.mark.parametrize("is_closed", [False, True])
@pytest.mark.parametrize(
    "call",
    [
        sends,
        lambda peer, to: peer.request(to, "topic", timeout=60),
        lambda peer, _: peer.call("service", "*", timeout=60),
        lambda peer, _: peer.publish("topic", "news"),
        lambda peer, _: peer.subscribe("topic"),
        lambda peer, _: peer.serve("service", "1.0.0", print),
        lambda peer, _: peer.people(),
    ],
)
def test_the_calls_of_a_peer_that_stops_are_no_failures(call: Any, is_closed: bool) -> None:
    async def work() -> None:
        await call(alice, to)

    with World() as world:
        alice, _ = world.open("alice"), world.open("bob")
        to = world.introduce("alice", "bob")
        world.crash("bob")
        for _ in range(2):
            world.run(dropped(work))
            world.run_for(1)
            world.run(alice.close()) if is_closed else world.crash("alice")


def test_neither_its_wording_nor_a_later_crash_excuses_an_exception() -> None:
    async def work() -> None:
        raise TimeoutError("the peer has stopped answering")

    with pytest.raises(TimeoutError, match="answering"), World() as world:
        world.run(dropped(work))
        world.run_for(1)
    with pytest.raises(net.CallError), World() as world:
        alice = world.open("alice")
        world.run(dropped(lambda: STARTS["held task"](lambda: alice.call("service", "*"))))
        world.run_for(60)
        world.crash("alice")


async def before_finally(peer: net.Net) -> None:
    try:
        asserts(peer)
    finally:
        await forever()


async def before_exit(peer: net.Net) -> None:
    async with contextlib.AsyncExitStack() as stack:
        stack.push_async_callback(forever)
        asserts(peer)


async def beside_a_slow_task(peer: net.Net) -> None:
    async def slow() -> None:
        try:
            await forever()
        finally:
            await asyncio.sleep(100)

    async with asyncio.TaskGroup() as group:
        group.create_task(slow())
        group.create_task(asserts_in_a_group(peer))


async def in_a_plain_future(_: net.Net) -> None:
    future = asyncio.Future()
    future.set_exception(AssertionError("planted"))
    await forever()


@pytest.mark.parametrize("is_crashed", [False, True])
@pytest.mark.parametrize(
    "application", [before_finally, before_exit, beside_a_slow_task, in_a_plain_future]
)
def test_an_assertion_that_is_held_back_fails_the_test(application: Any, is_crashed: bool) -> None:
    with pytest.raises(AssertionError, match="planted"), World() as world:
        world.start("bob", application)
        world.run_for(3)
        if is_crashed:
            world.crash("bob")


def test_an_assertion_that_is_caught_is_no_failure() -> None:
    async def supervisor(peer: net.Net) -> None:
        try:
            asserts(peer)
        except AssertionError:
            await forever()

    with World() as world:
        world.start("bob", supervisor)
        world.run_for(3)
