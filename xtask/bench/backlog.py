"""What a backlog of publications costs in memory and in writes. Linux only.

    unshare -rn sh -c 'ip link set lo up; python xtask/bench/backlog.py'

Each case has a process of its own, with all peers in it. Memory is its resident size after a tenth
of the backlog and after all of it. For many small copies, pass
`offline --bytes 100 --count 50000`.
"""

import argparse
import asyncio
import multiprocessing
import os
import tempfile
from contextlib import AbstractAsyncContextManager, chdir
from pathlib import Path
from typing import Any

from peerglass import net

ADDRESS = "127.0.0.1:8010"


def peer(name: str) -> AbstractAsyncContextManager[net.Net]:
    publisher = {"listen": ADDRESS, "strangers": "welcome", "waiting": 1_000_000}
    options = publisher if name == "publisher" else {}
    return net.open(f"{name}.db", transports=["websocket"], **options)


def statistic(file: str, name: str) -> int:
    lines = Path("/proc/self", file).read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith(f"{name}:"))


async def subscribe_and_leave(name: str, **options: Any) -> None:
    async with peer(name) as subscriber:
        await subscriber.connect(f"ws://{ADDRESS}")
        await subscriber.subscribe("t", durable="all", **options)


async def fill(publisher: net.Net, case: str, args: argparse.Namespace) -> None:
    sizes = []
    for count in (args.count // 10, args.count - args.count // 10):
        for _ in range(count):
            body = os.urandom(args.bytes)
            assert await publisher.publish("t", body, public=True, wait=True) == 1
        await asyncio.sleep(2)
        sizes.append(statistic("status", "VmRSS") / 1e3)
    print(f"{case}: {sizes[0]:.0f} MB, then {sizes[1]:.0f} MB", flush=True)


async def offline(args: argparse.Namespace) -> None:
    async with peer("publisher") as publisher:
        await subscribe_and_leave("subscriber")
        await fill(publisher, "the subscriber is offline", args)


async def jobs(args: argparse.Namespace) -> None:
    async with peer("publisher") as publisher:
        await subscribe_and_leave("worker", queue="workers", prefetch=1)
        await fill(publisher, "jobs wait for a worker", args)


async def unread(args: argparse.Namespace) -> None:
    async with peer("publisher") as publisher, peer("subscriber") as subscriber:
        await subscriber.connect(f"ws://{ADDRESS}")
        async with subscriber.subscribe("t", durable="all"):
            await fill(publisher, "the subscriber does not read", args)


async def writes(args: argparse.Namespace) -> None:
    async with peer("publisher") as publisher:
        for number in range(50):
            await subscribe_and_leave(str(number))
        await asyncio.sleep(2)
        before = statistic("io", "write_bytes")
        assert await publisher.publish("t", os.urandom(args.bytes), public=True) == 50
        written = statistic("io", "write_bytes") - before
        print(f"one publication to 50 offline subscribers writes {written / 1e6:.2f} MB")


CASES = {case.__name__: case for case in (offline, jobs, unread, writes)}


def run(case: str, args: argparse.Namespace) -> None:
    with tempfile.TemporaryDirectory() as folder, chdir(folder):
        asyncio.run(CASES[case](args))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("cases", nargs="*", default=list(CASES), help=", ".join(CASES))
    parser.add_argument("--bytes", type=int, default=65_000, help="of a publication")
    parser.add_argument("--count", type=int, default=1_000, help="publications in the backlog")
    args = parser.parse_args()
    for case in args.cases:
        process = multiprocessing.get_context("spawn").Process(target=run, args=(case, args))
        process.start()
        process.join()
        if process.exitcode:
            raise SystemExit(f"the case `{case}` has failed")


if __name__ == "__main__":
    main()
