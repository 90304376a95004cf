"""A job queue that finds its workers as a service. `far` is behind a gateway, and `bob` is killed.

python jobs.py            # in a simulation
python jobs.py sockets    # on this machine's sockets
"""

import asyncio
import sys
from contextlib import AsyncExitStack
from tempfile import TemporaryDirectory
from typing import Any

from peerglass import net
from peerglass.world import World

NAMES = ["queue", "far", "gateway", "ann", "bob"]


async def work(name: str, peer: net.Net) -> None:
    async def square(job: net.Question) -> object:
        if name == "bob":
            print("bob is killed during a job")
            await peer.close()
        return {"square": job.value["x"] ** 2, "worker": name}

    await peer.serve("square", "1.0.0", square)


async def dispatch(queue: net.Net) -> list[Any]:
    async with queue.find("square", "^1") as workers:
        for _ in range(3):
            await anext(workers)
    jobs = (queue.call("square", "^1", {"x": x}, repeatable=True) for x in range(1, 31))
    return [answer.value for answer in await asyncio.gather(*jobs)]


async def run(peers: dict[str, net.Net]) -> list[Any]:
    """The application, which is the same on sockets and in the simulation."""
    queue, far, gateway, ann, bob = (peers[name] for name in NAMES)
    for a, b in [(queue, far), (queue, gateway), (queue, ann), (queue, bob), (far, gateway)]:
        a.add(b.card)
        b.add(a.card)
    gateway.become_gateway()
    queue.use_gateway(gateway.key)
    far.use_gateway(gateway.key)
    async with asyncio.TaskGroup() as group:
        workers = [group.create_task(work(name, peers[name])) for name in ["far", "ann", "bob"]]
        results = await dispatch(queue)
        for worker in workers:
            worker.cancel()
    return results


def simulated() -> list[Any]:
    with World(seed=1) as world:
        peers = {name: world.open(name) for name in NAMES}
        world.cut("queue", "far")
        return world.run(run(peers))


async def on_sockets() -> list[Any]:
    async with AsyncExitStack() as stack:
        folder = stack.enter_context(TemporaryDirectory())
        peers: dict[str, net.Net] = {}
        for name in NAMES:
            # `queue` and `far` only dial out, so they have no direct connection.
            listen = [] if name in ("queue", "far") else ["ws://127.0.0.1:0"]
            peer = net.open(f"{folder}/{name}.db", carriers=["websocket"], listen=listen)
            peers[name] = await stack.enter_async_context(peer)
        return await run(peers)


if __name__ == "__main__":
    print(asyncio.run(on_sockets()) if "sockets" in sys.argv else simulated())
