"""A world closes even if a task swallows every cancellation, and hides no failed assertion."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest
from peerglass import PeerglassError
from peerglass.world import World
from programs import python
from worlds import STARTS, forever, in_group


async def polls(_: object = None) -> None:
    while True:
        try:
            await asyncio.sleep(60)
        except asyncio.CancelledError:
            pass


@pytest.mark.parametrize("isolated", [True, False])
@pytest.mark.parametrize("application", [polls, lambda _: in_group(polls)])
def test_close_names_a_task_that_does_not_end(
    application: object, isolated: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("peerglass._world.runner._REAL_CLEAN_UP_SECONDS", 0)
    world = World(isolated=isolated)
    world.start("bob", application)  # type: ignore
    world.run_for(1)
    with pytest.raises(PeerglassError, match=r"`polls` in bob \(test_world_closing.py:\d+\)"):
        world.close()
    world.close()


def test_such_a_task_hides_no_failure() -> None:
    async def fails(_: object) -> None:
        tasks.append(asyncio.create_task(asyncio.sleep("planted")))  # type: ignore

    tasks: list[object] = []
    with pytest.raises(AssertionError, match=r"(?s)own.*`polls` in the test"), World() as world:
        with pytest.raises(TimeoutError):
            world.run(polls(), timeout=1)
        raise AssertionError("own")
    with pytest.raises(TypeError, match="`polls` in bob"), World() as world:
        world.start("bob", polls)
        world.start("alice", fails)
        world.run_for(1)


def test_it_is_a_finding_of_a_hunt() -> None:
    def test(world: World) -> None:
        world.start("bob", polls)
        world.run_for(1)

    found = World.hunt(test, runs=5)
    assert "`polls` in bob" in str(found.broken) and not found.gaps


async def asserts_at_end() -> None:
    try:
        await forever()
    finally:
        await asyncio.sleep(1)
        raise AssertionError("planted")


@pytest.mark.parametrize("start", STARTS)
def test_an_assertion_in_a_clean_up_fails_the_test(start: str) -> None:
    def test(world: World) -> None:
        world.start("bob", lambda _: STARTS[start](asserts_at_end))
        world.run_for(1)

    assert "planted" in str(World.hunt(test, runs=1, max_faults=0).broken)
    with pytest.raises(AssertionError, match="planted"), World() as world:
        test(world)
    world.close()
    with pytest.raises(KeyError), World() as world:
        test(world)
        raise KeyError


def test_so_does_one_in_a_handler() -> None:
    async def application(peer: Any) -> None:
        peer.on("topic")(lambda _: asserts_at_end())
        await peer.run()

    async def test(world: World) -> None:
        alice = world.open("alice")
        world.start("bob", application)
        sending = asyncio.ensure_future(
            alice.send(world.introduce("alice", "bob"), "", topic="topic")
        )
        await asyncio.sleep(5)
        sending.cancel()

    with pytest.raises(AssertionError, match="planted"), World() as world:
        world.run(test(world))


def test_a_variable_that_the_cancellation_has_left_unset_does_not() -> None:
    cleaned: list[bool] = []

    async def application(_: object) -> None:
        try:
            connection = await forever()
        finally:
            cleaned.append(True)
            print(connection)

    with World() as world:
        world.start("bob", application)
        world.run_for(1)
    assert cleaned


def test_so_does_one_in_a_generator() -> None:
    async def items() -> AsyncIterator[None]:
        try:
            yield
        finally:
            raise AssertionError("planted")

    world, kept = World(), items()
    world.start("bob", lambda _: anext(kept))
    world.run_for(1)
    with pytest.raises(AssertionError, match="planted"):
        world.close()


@pytest.mark.parametrize("start", ["await", "held task", "group"])
def test_another_exception_in_a_clean_up_does_not(start: str) -> None:
    async def disconnects() -> None:
        try:
            await forever()
        finally:
            raise ConnectionError

    with World() as world:
        world.start("bob", lambda _: STARTS[start](disconnects))
        world.run_for(1)


def test_a_crashed_task_that_catches_everything_but_can_end_is_freed(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async def application(_: object) -> None:
        try:
            while True:
                await asyncio.sleep(0)
                with contextlib.suppress(BaseException):
                    await asyncio.sleep(60)
        finally:
            freed.append(True)

    freed: list[bool] = []
    monkeypatch.setattr("peerglass._world.process.KEPT", 1)
    for _ in range(3):
        with World() as world:
            world.start("bob", application)
            world.run_for(1)
            world.crash("bob")
    assert freed


def test_a_task_that_catches_everything_is_never_resumed(tmp_path: Path) -> None:
    program = """
import asyncio, gc
from peerglass import PeerglassError
from peerglass._world import process
from peerglass.world import World

async def application(peer):
    while True:
        try:
            await asyncio.sleep(60)
        except:
            pass

process.KEPT = 1
for is_crashed in (False, True, True, True):
    try:
        with World() as world:
            world.start("bob", application)
            world.run_for(1)
            if is_crashed:
                world.crash("bob")
    except PeerglassError:
        print("named")
    del world
    gc.collect()
"""
    (tmp_path / "program.py").write_text(program)
    done = python(tmp_path / "program.py")
    assert done.stdout + done.stderr == "named\n"
