"""How results reach an event loop, and the flush interval."""

import asyncio
import gc
import sys
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from peerglass import PeerglassError, _native, net
from peerglass.net import _bridge

unix_only = pytest.mark.skipif(sys.platform == "win32", reason="Windows has no completion queue")


class LoopWithoutReaders(asyncio.SelectorEventLoop):
    def add_reader(self, *_: Any) -> None:
        raise NotImplementedError


def peer(file: Path, **keys: Any) -> net.Net:
    return net.open(file, carriers=["websocket"], **keys)


@pytest.mark.parametrize("loop", [None, LoopWithoutReaders])
def test_a_backlog_survives_close_and_reading_it_starves_no_task(tmp_path: Path, loop: Any) -> None:
    async def main() -> None:
        bodies, hourly = [b"%d" % n for n in range(400)], timedelta(hours=1)
        async with (
            peer(tmp_path / "a", flush_interval_secs=0.5) as a,
            peer(tmp_path / "b", flush_interval_secs=hourly, listen="127.0.0.1:0") as b,
        ):
            b.add(a.card)
            await a.connect(b.card, timeout=60)
            for sent in await asyncio.gather(*(a.send(b.key, body) for body in bodies)):
                await sent.delivered(60)
        async with peer(tmp_path / "b") as b, asyncio.timeout(60):
            for body in bodies:
                other = asyncio.Event()
                asyncio.get_running_loop().call_soon(other.set)
                item = await anext(b)
                assert isinstance(item, net.Message) and item.body == body and other.is_set()

    with asyncio.Runner(loop_factory=loop) as runner:
        runner.run(main())


def test_a_negative_flush_interval_is_refused(tmp_path: Path) -> None:
    with pytest.raises(PeerglassError, match="`flush_interval_secs`"):
        asyncio.run(peer(tmp_path / "a", flush_interval_secs=-1).__aenter__())


@unix_only
def test_a_peer_outlives_its_loops_and_their_queues_do_not(tmp_path: Path) -> None:
    before = set(_bridge._queues)
    a = asyncio.run(peer(tmp_path / "a").__aenter__())
    assert asyncio.run(a.people()) == []
    asyncio.run(a.close())
    gc.collect()
    assert set(_bridge._queues) <= before


@unix_only
def test_a_callback_that_raises_loses_no_other_result(tmp_path: Path) -> None:
    async def main() -> None:
        loop, queue, errors = asyncio.get_running_loop(), _native.Completions(), asyncio.Queue()
        loop.set_exception_handler(lambda _, context: errors.put_nowait(context["exception"]))
        async with peer(tmp_path / "a") as a, asyncio.timeout(60):
            done: Any = (lambda *_: 1 / 0, queue)
            calls = [a._peer.people(done) for _ in range(10)]
            await a.people()
            loop.add_reader(queue.fileno(), queue.run)
            for _ in calls:
                assert isinstance(await errors.get(), ZeroDivisionError)

    asyncio.run(main())
