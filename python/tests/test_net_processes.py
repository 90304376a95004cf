"""Exceptions and peers that cross the boundary of a process or thread."""

import asyncio
import gc
import inspect
import multiprocessing
import pickle
import shutil
import sys
import weakref
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import peerglass as pg
import pytest
from peerglass import PeerglassError, files, net
from peerglass.net.testing import ConformanceError, MockTransport
from peerglass.world import World
from pingpong import PingPong

pytestmark = pytest.mark.filterwarnings("ignore:.*fork.*:DeprecationWarning")
forks = pytest.mark.skipif(sys.platform == "win32", reason="Windows cannot fork")


def family(kind: type[Exception]) -> Iterator[type[Exception]]:
    yield kind
    for child in kind.__subclasses__():
        yield from family(child)


def test_every_exception_is_pickled_with_its_attributes() -> None:
    kinds = {it for it in family(PeerglassError) if it.__module__.startswith("peerglass")}
    assert {net.CallError, files.NotFoundError, ConformanceError, pg.InvariantViolated} < kinds
    for kind in kinds:
        error = kind(*list(inspect.signature(kind.__init__).parameters)[1:])
        error.add_note("a note")
        copy = pickle.loads(pickle.dumps(error))
        assert (type(copy), copy.args, vars(copy)) == (kind, error.args, vars(error))


def pickled_violation(folder: Path | None) -> tuple[bytes, list[Any]]:
    lab = pg.Scenario(PingPong, peers=2, asks=[pg.ask(0, pg.Peer(1))], laws=[lambda _: False])
    with pytest.raises(pg.InvariantViolated) as broken:
        lab.simulate(folder=folder)
    return pickle.dumps(broken.value), list(broken.value.run.rows())


def test_a_violation_keeps_its_records(tmp_path: Path) -> None:
    for folder in None, tmp_path / "run":
        data, rows = pickled_violation(folder)
        gc.collect()
        assert list(pickle.loads(data).run.rows()) == rows != []
    shutil.rmtree(tmp_path / "run")
    assert not hasattr(pickle.loads(data), "run")


def assert_passes_in_child(test: Callable[[], object]) -> None:
    child = multiprocessing.get_context("fork").Process(target=test)
    child.start()
    child.join(60)
    child.kill()
    assert child.exitcode == 0


@forks
@pytest.mark.asyncio
async def test_a_forked_child_can_neither_use_nor_close_inherited_handles(tmp_path: Path) -> None:
    async with (
        net.open(tmp_path / "a", carriers=["websocket"]) as a,
        net.open(tmp_path / "b", carriers=["websocket"], listen="127.0.0.1:0") as b,
        b.serve("job", "1.0.0") as server,
        a.find("job") as providers,
    ):
        b.add(a.card)
        to = a.add(b.card)
        sent = await a.send(to, "hello")
        call = asyncio.create_task(a.call("job", "1", timeout=None))
        message, question = await anext(b), await anext(server)

        async def child() -> None:
            for use in (
                lambda: a.request(to, "status"),
                lambda: sent.state,
                lambda: question.answer(1),
                lambda: question.refuse("no"),
                lambda: server.set_healthy(False),
                *(it.__anext__ for it in (b, server, providers)),
                *(sent.delivered, message.accept, server.drain, b.run),
            ):
                with pytest.raises(PeerglassError, match="forked child"):
                    await use()
            for handle in providers, server, b:
                await handle.close()
                await handle.__aexit__()

        assert_passes_in_child(lambda: asyncio.run(child()))
        question.answer("done")
        assert await call == b"done"


@forks
def test_a_forked_child_opens_its_own_blocking_peer(tmp_path: Path) -> None:
    def child() -> None:
        with peer, pytest.raises(PeerglassError, match="forked child"):
            peer.people()
        with net.blocking.open(tmp_path / "child", carriers=[MockTransport()]) as own:
            assert own.people() == []

    with net.blocking.open(tmp_path / "parent", carriers=[MockTransport()]) as peer:
        assert_passes_in_child(child)
        assert peer.people() == []


@forks
def test_a_simulated_peer_works_after_a_fork() -> None:
    with World() as world:
        peer = world.open("a")
        assert_passes_in_child(lambda: world.run(peer.people()))


@pytest.mark.filterwarnings("error::pytest.PytestUnraisableExceptionWarning")
def test_a_world_that_another_thread_collects_is_freed_by_its_own() -> None:
    worlds, condition = [World()], Mock()
    worlds[0]._world.drop_if(condition)
    worlds[0].close()
    held = weakref.ref(condition)
    del condition
    with ThreadPoolExecutor() as pool:
        pool.submit(lambda: (worlds.clear(), gc.collect(), World().close())).result()
    assert held() is not None
    World().close()
    gc.collect()
    assert held() is None
