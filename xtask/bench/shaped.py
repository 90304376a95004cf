"""The share of a shaped link that stored and transient publications fill.

Publisher and subscriber run in two network namespaces whose only link is link.c. Its queue holds
one round trip, which is 25 kB on the link `short-queue`. The share counts the bodies that the
subscriber reads after the first third. Needs Linux, root, `ip` and `cc`.
"""

import argparse
import asyncio
import math
import sys
import time
from contextlib import suppress
from itertools import product
from pathlib import Path

from links import row
from peerglass import net
from star import Shape, address, compiled_emulator, line_with, star

# The round trip in milliseconds, and the share of lost packets.
LINKS = {"far": (50, 0), "short-queue": (10, 0), "lossy": (50, 0.01)}
IN_FLIGHT = 100


async def subscribe(peer: net.Net, count: int, size: int) -> None:
    arrivals = []
    async with peer.subscribe("t") as subscriber:
        print("card", peer.card, flush=True)
        await anext(subscriber)
        with suppress(TimeoutError):
            while len(arrivals) < count:
                await asyncio.wait_for(anext(subscriber), 3)
                arrivals.append(time.monotonic())
    late = arrivals[len(arrivals) // 3 :]
    rate = (len(late) - 1) * size / (late[-1] - late[0]) if len(late) > 1 else 0
    print("result", rate, len(arrivals), flush=True)


async def publish(peer: net.Net, count: int, size: int, kind: str, card: str) -> None:
    await peer.connect(card, timeout=60)
    while not await peer.publish("t", b"start"):
        await asyncio.sleep(0.1)
    await peer.drain()
    left, body = iter(range(count)), bytes(size)

    async def lane() -> None:
        for _ in left:
            await peer.publish("t", body, durable=kind == "stored", wait=True)

    # A stored publication returns after a flush, which concurrent ones share.
    await asyncio.gather(*(lane() for _ in range(IN_FLIGHT if kind == "stored" else 1)))
    await peer.drain()


async def play(transport: str, count: str, size: str, *publisher: str) -> None:
    listen = [f"{address(1)}:8010"] if transport == "websocket" and not publisher else []
    async with net.open("db", transports=[transport], listen=listen, strangers="welcome") as peer:
        if publisher:
            await publish(peer, int(count), int(size), *publisher)
        else:
            await subscribe(peer, int(count), int(size))


def measure(shape: Shape, emulator: Path, kind: str, *case: object) -> tuple[float, int]:
    """Returns the bytes a second that the subscriber has read, and how many publications."""
    script = [sys.executable, str(Path(__file__).resolve()), "--play", *map(str, case)]
    with star(shape, emulator) as network, network.hosts[1].running(*script) as subscriber:
        card = line_with("card", subscriber).split()[1]
        with network.hosts[0].running(*script, kind, card):
            _, rate, count = line_with("result", subscriber).split()
    return float(rate), int(count)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--links", nargs="+", choices=LINKS, default=["far"])
    parser.add_argument("--transports", nargs="+", default=["lan", "websocket"])
    parser.add_argument("--sizes", nargs="+", type=int, default=[2_000, 20_000, 200_000])
    parser.add_argument("--mbit", type=float, default=20)
    parser.add_argument("--seconds", type=float, default=4, help="of data, at the link's rate")
    parser.add_argument("--play", nargs="+", help=argparse.SUPPRESS)
    asked = parser.parse_args()
    if asked.play:
        return asyncio.run(play(*asked.play))
    capacity = asked.mbit * 1e6 / 8
    row("link", "transport", "bytes", "stored", "transient")
    print("|---" * 5 + "|")
    with compiled_emulator() as emulator:
        for link, transport, size in product(asked.links, asked.transports, asked.sizes):
            rtt_ms, loss = LINKS[link]
            shape = Shape(rtt_ms, loss, [(asked.mbit, math.inf)] * 2)
            count, cells = int(asked.seconds * capacity / size), []
            for kind in ("stored", "transient"):
                rate, read = measure(shape, emulator, kind, transport, count, size)
                lost = f", {1 - read / count:.1%} lost" if read < count else ""
                cells.append(f"{rate / capacity:.2f}{lost}")
            row(link, transport, size, *cells)


if __name__ == "__main__":
    main()
