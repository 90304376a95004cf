"""An application that greets each peer it discovers, and answers requests for the time.

python hello.py alice        # on this LAN; start a few
python hello.py              # on a simulated network that loses half of all frames
"""

import asyncio
import sys
from functools import partial

from peerglass import net
from peerglass.world import World


async def hello(name: str, peer: net.Net) -> None:
    """The application. The code is the same on a real and a simulated network."""
    async for item in peer:
        match item:
            case net.Stranger():
                await peer.send(peer.add(item.card), f"hello, I am {name}")
            case net.Message():
                print(f"{name} hears: {item.text!r}", flush=True)
                item.accept()
            case net.Question(topic="time"):
                item.answer("late")


def simulate() -> None:
    """Simulates three peers on a lossy network, one of which is killed and restarted."""
    with World(seed=1) as world:
        world.trouble("lan", loss=0.5, lasting=600)
        for name in ["alice", "bob", "carol"]:
            world.start(name, partial(hello, name))
        world.run_for(2)
        world.crash("bob")
        world.run_for(60)
        world.restart("bob")
        world.run_for(600)
        world.check()


async def on_the_lan(name: str) -> None:
    async with net.open(f"{name}.db", name=name) as peer:
        await hello(name, peer)


if __name__ == "__main__":
    if len(sys.argv) > 1:
        asyncio.run(on_the_lan(sys.argv[1]))
    else:
        simulate()
