"""released_mail.py WORDS: opens the message databases of release 5675c0d in this folder.

`test_released.py` runs it under a false clock, in a network namespace.
"""

import asyncio
import sys
import time
from pathlib import Path

from peerglass import net


async def receive(peer: net.Net) -> net.Message:
    async for item in peer:
        if isinstance(item, net.Message):
            item.accept()
            return item
    raise AssertionError("the peer ended")


async def main(words_file: Path) -> None:
    words = [line.split("\t") for line in words_file.read_text().splitlines()]
    keys = {name: key for kind, name, key, _ in words if kind == "card"}
    async with net.open("bob.db") as bob:
        assert bob.key == keys["bob"]
        assert {keys["alice"], keys["carol"]} <= {person.key for person in await bob.people()}
        kept = await receive(bob)
        assert (kept.topic, kept.body, kept.again) == ("orders", b"not accepted \x00\xff", True)
        if time.gmtime().tm_year > 2026:
            # What waited has expired.
            return
        async with net.open("carol.db"):
            assert (await receive(bob)).text == "held by carol"
        async with net.open(settings="alice.toml") as alice:
            short, large = sorted([await receive(bob) for _ in "12"], key=lambda m: len(m.body))
            assert (short.text, large.topic, len(large.body)) == ("queued", "large", 40_000)
            again = await alice.send(bob.key, "queued", key="order-18")
            assert [again.id] == [word for kind, _, word, _ in words if kind == "message"]
            await alice.send(bob.key, "nothing else came")
            assert (await receive(bob)).text == "nothing else came"
    async with net.open(settings="dora.toml") as dora, net.open("emil.db", carriers=["libp2p"]):
        assert dora.key == keys["dora"]
        assert (await receive(dora)).text == "queued for dora"


if __name__ == "__main__":
    asyncio.run(asyncio.wait_for(main(Path(sys.argv[1])), 120))
