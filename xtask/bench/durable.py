"""durable.py NATS_SERVER: durable messages between Python processes, beside NATS JetStream.

    pip install . nats-py
    unshare -rn sh -c 'ip link set lo up; python xtask/bench/durable.py /usr/sbin/nats-server'

Peerglass uses `send`, or with `--subscribers N` it publishes to N durable subscriptions. JetStream
has as many durable consumers. Each receiver is a process, and acknowledges every message.

    flushed    Peerglass's default, which flushes each message at both ends
    synced     JetStream with `sync_interval: always`, which needs version 2.10
    periodic   Peerglass, flushing once a second
    jetstream  JetStream's default, which flushes every two minutes

The first two give the same guarantee: a message survives a power cut once its call has returned.
Latency runs from the call until the slowest receiver's application has the 100 bytes. The rate
counts messages that every receiver has taken. The systems take turns, and the last lines have the
medians. To profile one system, select it and run this script under `perf record`.
"""

import asyncio
import statistics
import struct
import subprocess
import sys
import tempfile
import time
from argparse import SUPPRESS, ArgumentParser, Namespace
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any

SENDER = "sender"


def body() -> bytes:
    return struct.pack("d", time.monotonic()) + bytes(92)


async def produce(send: Callable[[bytes], Awaitable[object]], args: Namespace) -> None:
    for _ in range(args.pings):
        await send(body())
        await asyncio.sleep(0.005)
    left = iter(range(args.count))

    async def lane() -> None:
        for _ in left:
            await send(body())

    await asyncio.gather(*(lane() for _ in range(args.window)))


async def consume(bodies: AsyncIterator[bytes], args: Namespace) -> None:
    seen = []
    print("ready", flush=True)
    async for data in bodies:
        seen.append((struct.unpack_from("d", data)[0], time.monotonic()))
        if len(seen) == args.pings + args.count:
            break
    latency = statistics.median(got - sent for sent, got in seen[: args.pings])
    rate = args.count / (seen[-1][1] - min(sent for sent, _ in seen[args.pings :]))
    print(latency * 1000, rate, flush=True)


async def peerglass(role: str, args: Namespace, **options: Any) -> None:
    """Like the next function: a role is `SENDER`, or the number of a receiver."""
    from peerglass import net

    if role != SENDER:
        options |= {"listen": f"127.0.0.1:{8008 + int(role)}", "strangers": "welcome"}
    async with net.open(f"{role}.db", transports=["websocket"], **options) as peer:

        async def bodies(items: Any) -> AsyncIterator[bytes]:
            async for item in items:
                if isinstance(item, net.Message):
                    item.accept()
                    yield item.body

        async def send(data: bytes) -> None:
            await (await peer.send(keys[0], data)).delivered()

        async def publish(data: bytes) -> None:
            assert await peer.publish("bench", data, wait=True) == args.subscribers

        if role == SENDER:
            keys = [await peer.connect(f"ws://127.0.0.1:{8008 + it}") for it in receivers(args)]
            await produce(publish if args.subscribers else send, args)
            await peer.drain()
        else:
            items = await peer.subscribe("bench", durable="bench") if args.subscribers else peer
            await consume(bodies(items), args)


async def jetstream(role: str, args: Namespace) -> None:
    import nats

    stream = (await nats.connect("nats://127.0.0.1:4222")).jetstream(timeout=60)

    async def bodies(subscription: Any) -> AsyncIterator[bytes]:
        async for message in subscription.messages:
            await message.ack()
            yield message.data

    if role == SENDER:
        await produce(lambda data: stream.publish("bench", data), args)
    else:
        await stream.add_stream(name="bench", subjects=["bench"])
        await consume(bodies(await stream.subscribe("bench", durable=role, manual_ack=True)), args)


SYSTEMS = {
    "flushed": peerglass,
    "synced": jetstream,
    "periodic": partial(peerglass, flush_interval_secs=1),
    "jetstream": jetstream,
}


def receivers(args: Namespace) -> range:
    return range(args.subscribers or 1)


def measure(system: str, args: Namespace) -> tuple[float, float]:
    """Returns the median latency in milliseconds, and the messages a second."""
    with tempfile.TemporaryDirectory() as folder, ExitStack() as children:

        def start(*command: str | Path, **options: Any) -> Any:
            child = children.enter_context(subprocess.Popen(command, cwd=folder, **options))
            children.callback(child.kill)
            return child

        if SYSTEMS[system] is jetstream:
            sync = ", sync_interval: always" if system == "synced" else ""
            Path(folder, "config").write_text(f'jetstream {{store_dir: "."{sync}}}\n')
            server = start(args.server, "--addr", "127.0.0.1", "--config", "config", "--log", "log")
            time.sleep(1)
            if server.poll() is not None:
                sys.exit(f"nats-server cannot run `{system}`: upgrade it, or choose --systems")
        script = (sys.executable, Path(__file__).resolve(), *sys.argv[1:], "--play", system)
        outputs = []
        for number in receivers(args):
            outputs.append(start(*script, str(number), stdout=subprocess.PIPE, text=True).stdout)
            outputs[-1].readline()
        if start(*script, SENDER).wait():
            sys.exit(f"the sender of `{system}` has failed: see above")
        latencies, rates = zip(*(map(float, it.readline().split()) for it in outputs), strict=True)
        return max(latencies), min(rates)


def compare(args: Namespace) -> None:
    def show(name: str, latency: float, rate: float) -> None:
        print(f"{name}: {latency:.2f} ms, {rate:.0f} messages a second", flush=True)

    results: dict[str, list[tuple[float, float]]] = {system: [] for system in args.systems}
    for system in args.systems * args.rounds:
        results[system].append(measure(system, args))
        show(system, *results[system][-1])
    for system, rows in results.items():
        show(f"{system}, median of {args.rounds}", *map(statistics.median, zip(*rows, strict=True)))


def main() -> None:
    parser = ArgumentParser(description=__doc__)
    parser.add_argument("server", help="the program nats-server")
    parser.add_argument("--systems", nargs="+", choices=SYSTEMS, default=list(SYSTEMS))
    parser.add_argument("--subscribers", type=int, help="publish to this many, instead of sending")
    parser.add_argument("--count", type=int, default=10_000, help="messages for the rate")
    parser.add_argument("--window", type=int, default=500, help="concurrent calls")
    parser.add_argument("--pings", type=int, default=300, help="messages for the latency")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--play", nargs=2, help=SUPPRESS)
    args = parser.parse_args()
    if args.play:
        system, role = args.play
        asyncio.run(SYSTEMS[system](role, args))
    else:
        compare(args)


if __name__ == "__main__":
    main()
