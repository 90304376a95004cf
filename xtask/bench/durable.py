"""durable.py NATS_SERVER: durable messages between two Python processes, beside NATS JetStream.

    pip install . nats-py
    unshare -rn sh -c 'ip link set lo up; python xtask/bench/durable.py /usr/sbin/nats-server'

`flushed` is Peerglass's default, which flushes each message at both ends, and `periodic` flushes
once a second. JetStream does not flush each write. Latency runs from the call to send until the
receiving application has the 100 bytes. The rate counts messages that the receiver has taken, with
up to 500 in flight. The systems take turns, and the last lines have the medians.
"""

import asyncio
import statistics
import struct
import subprocess
import sys
import tempfile
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any

PINGS, BULK, WINDOW, ROUNDS = 300, 10_000, 500, 5


def body() -> bytes:
    return struct.pack("d", time.monotonic()) + bytes(92)


async def produce(send: Callable[[bytes], Awaitable[object]]) -> None:
    for _ in range(PINGS):
        await send(body())
        await asyncio.sleep(0.005)
    left = iter(range(BULK))

    async def lane() -> None:
        for _ in left:
            await send(body())

    await asyncio.gather(*(lane() for _ in range(WINDOW)))


async def consume(bodies: AsyncIterator[bytes]) -> None:
    seen = []
    print("ready", flush=True)
    async for data in bodies:
        seen.append((struct.unpack_from("d", data)[0], time.monotonic()))
        if len(seen) == PINGS + BULK:
            break
    latency = statistics.median(got - sent for sent, got in seen[:PINGS])
    rate = BULK / (seen[-1][1] - min(sent for sent, _ in seen[PINGS:]))
    print(latency * 1000, rate, flush=True)


async def peerglass(role: str, **options: Any) -> None:
    from peerglass import net

    if role == "receiver":
        options |= {"listen": "127.0.0.1:8008", "strangers": "welcome"}
    async with net.open(f"{role}.db", transports=["websocket"], **options) as peer:

        async def bodies() -> AsyncIterator[bytes]:
            async for item in peer:
                if isinstance(item, net.Message):
                    item.accept()
                    yield item.body

        async def send(data: bytes) -> None:
            await (await peer.send(to, data)).delivered()

        if role == "receiver":
            await consume(bodies())
        else:
            to = await peer.connect("ws://127.0.0.1:8008")
            await produce(send)


async def jetstream(role: str) -> None:
    import nats

    stream = (await nats.connect("nats://127.0.0.1:4222")).jetstream(timeout=60)

    async def bodies(subscription: Any) -> AsyncIterator[bytes]:
        async for message in subscription.messages:
            await message.ack()
            yield message.data

    if role == "receiver":
        await stream.add_stream(name="bench", subjects=["bench"])
        await consume(bodies(await stream.subscribe("bench", durable="bench", manual_ack=True)))
    else:
        await produce(lambda data: stream.publish("bench", data))


SYSTEMS = {
    "flushed": peerglass,
    "periodic": partial(peerglass, flush_interval_secs=1),
    "jetstream": jetstream,
}


def measure(system: str, server: str) -> tuple[float, float]:
    """Returns the median latency in milliseconds, and the messages a second."""
    with tempfile.TemporaryDirectory() as folder, ExitStack() as children:

        def start(*command: str | Path, **options: Any) -> Any:
            child = children.enter_context(subprocess.Popen(command, cwd=folder, **options))
            children.callback(child.kill)
            return child

        if system == "jetstream":
            start(server, "--addr", "127.0.0.1", "--jetstream", "--store_dir", ".", "--log", "log")
            time.sleep(1)
        script = (sys.executable, Path(__file__).resolve(), system)
        receiver = start(*script, "receiver", stdout=subprocess.PIPE, text=True)
        receiver.stdout.readline()
        start(*script, "sender")
        latency, rate = map(float, receiver.stdout.readline().split())
        return latency, rate


def compare(server: str) -> None:
    def show(name: str, latency: float, rate: float) -> None:
        print(f"{name}: {latency:.2f} ms, {rate:.0f} messages a second", flush=True)

    results: dict[str, list[tuple[float, float]]] = {system: [] for system in SYSTEMS}
    for system in [*SYSTEMS] * ROUNDS:
        results[system].append(measure(system, server))
        show(system, *results[system][-1])
    for system, rows in results.items():
        show(f"{system}, median of {ROUNDS}", *map(statistics.median, zip(*rows, strict=True)))


if __name__ == "__main__":
    match sys.argv[1:]:
        case [system, role]:
            asyncio.run(SYSTEMS[system](role))
        case [server]:
            compare(server)
        case _:
            sys.exit(__doc__)
