"""A messaging peer that uses only the last release's API, so that either package can run it.

Each line of its input is a call as a JSON list, and each line of its output the result.
"""

import asyncio
import json
import sys
import zlib
from typing import Any

from peerglass import net

OPTIONS: dict[str, dict[str, Any]] = {
    "stored": {"durable": "all"},
    "transient": {},
    "job": {"queue": "workers", "durable": "oven", "prefetch": 4},
}


class Calls:
    def __init__(self, peer: net.Net) -> None:
        self.peer = peer
        self.subscribers: dict[str, net.Subscriber] = {}

    async def _receive(self, kind: str) -> net.Message:
        async with asyncio.timeout(60):
            return await anext(self.subscribers[kind])

    async def add(self, card: str) -> None:
        self.peer.add(card)

    async def connect(self, card: str) -> None:
        await self.peer.connect(card, timeout=60)

    async def subscribe(self) -> None:
        for kind, options in OPTIONS.items():
            self.subscribers[kind] = await self.peer.subscribe(kind, **options)

    async def publish(self, kind: str, lengths: list[int]) -> list[int]:
        """Returns the checksums of the bodies."""
        bodies = [number.to_bytes(2) * (length // 2) for number, length in enumerate(lengths)]
        for body in bodies:
            assert await self.peer.publish(kind, body, durable=kind != "transient") == 1
        return [zlib.crc32(body) for body in bodies]

    async def read(self, kind: str, count: int, accepts: bool = True) -> list[int]:
        checksums = []
        for _ in range(count):
            message = await self._receive(kind)
            checksums.append(zlib.crc32(message.body))
            if accepts:
                message.accept()
        return checksums

    async def publish_brief_job(self) -> None:
        await self.peer.publish("job", b"brief", expires=2)

    async def reject_until_dead(self) -> str:
        """Rejects that job beyond its expiry, and returns its dead letter."""
        policy = net.Redelivery(delay=1, dead_letter="dead", attempts=3)
        for _ in range(3):
            (await self._receive("job")).reject(policy)
        async for item in self.peer:
            if isinstance(item, net.Message):
                item.accept()
                return f"{item.topic}: {item.text}"
        raise AssertionError("the peer has stopped")

    async def await_jobs(self) -> None:
        """Returns when the workers have finished all jobs. The release has no `drain`."""
        while "peerglass_net_jobs{" in await self.peer.metrics():
            await asyncio.sleep(0.05)


async def main(file: str, transport: str, address: str, group: str | None = None) -> None:
    async with net.open(file, transports=[transport], listen=address, group=group) as peer:
        calls = Calls(peer)
        print(json.dumps([net.__file__, peer.card]), flush=True)
        while line := await asyncio.to_thread(sys.stdin.readline):
            name, *arguments = json.loads(line)
            print(json.dumps(await getattr(calls, name)(*arguments)), flush=True)


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
