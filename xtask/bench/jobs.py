"""What a publisher spends on its backlog and on each publication. Linux only.

    unshare -rn sh -c 'ip link set lo up; python xtask/bench/jobs.py [memory|cpu]'

The publisher has a process of its own. Memory is its peak resident size, which a restart has in a
new process. CPU time is that of all its threads, from the first publication to the last outcome.
"""

import asyncio
import multiprocessing
import os
import sys
import tempfile
import time
from collections.abc import Callable, Coroutine
from concurrent.futures import ProcessPoolExecutor
from contextlib import AbstractAsyncContextManager, AsyncExitStack, chdir
from pathlib import Path
from typing import Any

from peerglass import net

ADDRESS, PUBLICATIONS, AT_ONCE = "127.0.0.1:8010", 3_000, 100
SPAWN = multiprocessing.get_context("spawn")
WORKER = {"queue": "q", "durable": "d", "prefetch": 8}


def publisher() -> AbstractAsyncContextManager[net.Net]:
    limits = f'file = "publisher.db"\nwaiting = {10**7}\nroom = {10**9}\n'
    Path("publisher.toml").write_text(limits)
    options = {"listen": ADDRESS, "strangers": "welcome", "transports": ["websocket"]}
    return net.open(settings="publisher.toml", **options)


def peak() -> float:
    lines = Path("/proc/self/status").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith("VmHWM:")) / 1e3


async def publish(peer: net.Net, count: int, size: int, topics: int = 1) -> None:
    async def one(number: int) -> None:
        assert await peer.publish(f"t.{number % topics}", os.urandom(size), public=True) == 1

    # Calls in progress hold several copies of their bodies, and are no backlog.
    step = min(AT_ONCE, 500_000 // size)
    for first in range(0, count, step):
        await asyncio.gather(*map(one, range(first, min(count, first + step))))


async def fill(count: int, size: int, options: dict[str, Any]) -> float:
    async with publisher() as peer:
        async with net.open("away.db", transports=["websocket"]) as away:
            await away.connect(f"ws://{ADDRESS}")
            await away.subscribe("t.*", **options)
        await publish(peer, count, size)
        return peak()


async def restart() -> float:
    async with publisher():
        return peak()


async def receive(peers: int, topics: int, options: dict[str, Any]) -> None:
    async def read(subscriber: net.Subscriber) -> None:
        async for message in subscriber:
            message.accept()

    async with AsyncExitStack() as stack, asyncio.TaskGroup() as readers:
        for number in range(peers):
            peer = await stack.enter_async_context(
                net.open(f"{number}.db", transports=["websocket"])
            )
            await peer.connect(f"ws://{ADDRESS}", timeout=60)
            for topic in range(number, topics, peers) if topics > 1 else [0]:
                own = {"queue": f"q{topic}", "durable": f"d{topic}"}
                readers.create_task(read(await peer.subscribe(f"t.{topic}", **options | own)))
        Path("ready").touch()


async def spend(peers: int, topics: int, options: dict[str, Any]) -> float:
    async with publisher() as peer:
        receivers = SPAWN.Process(target=run, args=(receive, peers, topics, options))
        receivers.start()
        try:
            while not Path("ready").exists():
                assert receivers.is_alive(), "the receivers have failed"
                await asyncio.sleep(0.2)
            await asyncio.sleep(6)
            began = time.process_time()
            await publish(peer, PUBLICATIONS, 100, topics)
            assert not (await peer.drain(timeout=600)).missed
            return (time.process_time() - began) / PUBLICATIONS * 1e6
        finally:
            receivers.kill()


def run(case: Callable[..., Coroutine[Any, Any, Any]], *arguments: Any) -> Any:
    return asyncio.run(case(*arguments))


def apart(case: Callable[..., Coroutine[Any, Any, float]], *arguments: Any) -> float:
    with ProcessPoolExecutor(1, SPAWN) as pool:
        return pool.submit(run, case, *arguments).result()


def memory() -> None:
    for kind, options, size, tenth in [
        ("jobs", WORKER, 100, 20_000),
        ("jobs", WORKER, 65_000, 200),
        ("copies", {"durable": "d"}, 65_000, 200),
    ]:
        for count in (tenth, 10 * tenth):
            with tempfile.TemporaryDirectory() as folder, chdir(folder):
                full, again = apart(fill, count, size, options), apart(restart)
            print(f"{count} {kind} of {size} B: {full:.0f} MB, at a restart {again:.0f} MB")


def cpu() -> None:
    for kind, options in [("job", WORKER), ("copy", {})]:
        for peers, topics in [(4, 1), (100, 1), (4, 800)]:
            with tempfile.TemporaryDirectory() as folder, chdir(folder):
                spent = apart(spend, peers, topics, options)
            print(f"{peers} receivers, {topics} topics: {spent:.0f} µs for each {kind}")


if __name__ == "__main__":
    for name in sys.argv[1:] or ["memory", "cpu"]:
        {"memory": memory, "cpu": cpu}[name]()
