"""released_mail.py CASE WORDS: opens the message databases of a release in this folder.

`test_released.py` runs it under a false clock, in a network namespace.
"""

import asyncio
import re
import sys
import time
from pathlib import Path

import peerglass as pg
import pytest
from peerglass import net

# Filled at the start, because pytest also imports this file to look for doctests.
WORDS: list[list[str]] = []
KEYS: dict[str, str] = {}


def token(kind: str, name: str) -> str:
    return next(word for *what, _, word in WORDS if what == [kind, name])


async def receive(peer: net.Net) -> net.Message:
    async for item in peer:
        if isinstance(item, net.Message):
            item.accept()
            return item
    raise AssertionError("the peer ended")


async def messages() -> None:
    """Release 5675c0d: the inbox, the outbox and what a friend holds."""
    async with net.open("bob.db") as bob:
        assert bob.key == KEYS["bob"]
        assert {KEYS["alice"], KEYS["carol"]} <= {person.key for person in await bob.people()}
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
            assert [again.id] == [word for kind, _, word, _ in WORDS if kind == "message"]
            await alice.send(bob.key, "nothing else came")
            assert (await receive(bob)).text == "nothing else came"
    async with net.open(settings="dora.toml") as dora, net.open("emil.db", carriers=["libp2p"]):
        assert dora.key == KEYS["dora"]
        assert (await receive(dora)).text == "queued for dora"


async def shop() -> None:
    """Release 4be2d850: credits, access tickets, typed payloads and a pinned address."""
    customer = KEYS["customer"]
    async with net.open(settings="shop.yaml") as shop:
        assert shop.key == KEYS["shop"]
        await shop.charge(customer, "renders", 1, key="job-1")
        assert await shop.balance(customer, "renders") == 126
        with pytest.raises(net.TicketRefused):
            await shop.accept_ticket(token("access-ticket", "spent"))
        await shop.accept_ticket(token("access-ticket", "unused"), customer)
        assert await shop.balance(customer, "renders") == 176

        decrypted = await shop.decrypt(Path("secret.pge").read_bytes())
        assert (decrypted.sender, decrypted.data) == (customer, b"the code is 1234")
        net.Net.verify(customer, "release 1.2", Path("release.sig").read_bytes())

        kept = await receive(shop)
        assert (kept.value, kept.priority, kept.again) == ({"rolls": 17}, "urgent", True)
        async with net.open(settings="customer.toml"):
            queued = [await receive(shop) for _ in range(3)]
        by_topic = {message.topic: message for message in queued}
        assert (by_topic[""].value, by_topic[""].priority) == ("queued text", "bulk")
        assert (by_topic["packed"].value, by_topic["picture"].content_type) == (
            {"n": 7},
            "image/png",
        )
    async with (
        net.open("impostor.db", listen="127.0.0.1:4811", strangers="welcome"),
        net.open(settings="customer.toml") as peer,
    ):
        with pytest.raises(net.ConnectError) as refused:
            await peer.connect("ws://127.0.0.1:4811")
        assert refused.value.kind == "key changed"


async def bundles() -> None:
    """Release 4be2d850: messages as files."""
    async with net.open("island.db") as island, net.open("mainland.db") as mainland:
        first, reply = await island.import_("first.bundle"), await mainland.import_("reply.bundle")
        assert (first.sender, first.messages, first.duplicates) == (mainland.key, 0, 1)
        # The peers are in one process, so the reply may have arrived over a transport already.
        assert (reply.sender, reply.messages + reply.duplicates) == (island.key, 1)
        assert (await receive(mainland)).value == {"reply": True}


async def private_transports() -> None:
    """Release 4be2d850: a covert listener with its access lines, and an anonymous peer."""
    async with (
        net.open(settings="site.toml") as site,
        net.open("user.db", carriers=["websocket"]) as user,
        net.open("newcomer.db", carriers=["websocket"]) as newcomer,
    ):
        assert sorted(grant.is_used for grant in net.Covert("site.db").grants()) == [False, True]
        for peer, line in ((user, "used"), (newcomer, "unused")):
            await peer.send(await peer.connect(token("access-line", line)), line)
            assert (await receive(site)).text == line
        assert user.key == KEYS["user"]
    with pytest.raises(pg.PeerglassError, match="anonymous"):
        async with net.open("heron.db"):
            pass


async def subscriptions() -> None:
    """Release 9b733a4d: a publisher's patterns, keys and waiting copies."""
    async with net.open(settings="bakery.toml") as bakery:
        assert bakery.key == KEYS["bakery"]
        for key in ("order-1", "order-4"):
            await bakery.publish("order.rolls", "repeated", key=key)
        assert await bakery.publish("order.rolls", "new") == 1
        assert await bakery.publish("news.today", "for contacts") == 0
        assert await bakery.publish("news.today", "new", public=True) == 1
        async with net.open("oven.db", carriers=["websocket"]) as oven:
            orders = await oven.subscribe("order.>", queue="bakers", durable="orders")
            got = [await anext(orders) for _ in range(4)]
            assert [it.value for it in got] == [2, 3, 4, "new"] and got[0].again, got
        async with net.open("guest.db", carriers=["websocket"]) as guest:
            news = await guest.subscribe("news.*", durable="news")
            assert [(await anext(news)).value for _ in "12"] == ["fresh rolls", "new"]


async def ledger() -> None:
    """Release 9b733a4d: rejected messages, ranges of ids, keys by topic and a flush interval."""
    ids = {name: number for kind, name, number, _ in WORDS if kind == "message"}
    async with net.open(settings="ledger.toml") as ledger:
        kept = {it.id: it for it in [await receive(ledger) for _ in "12"]}
        dead, rejected = kept[ids["dead letter"]], kept[ids["rejected"]]
        assert (dead.value, dead.topic, dead.original_topic) == ("poison", "failed", "job")
        assert (dead.priority, dead.rejections) == ("urgent", 3)
        assert (rejected.value, rejected.topic, rejected.rejections) == ("stubborn", "job", 2)
        for file in ("till-backup.db", "till.db"):
            async with net.open(file, carriers=["websocket"]) as till:
                assert till.key == KEYS["till"]
                # Messages arrive in order, so a repeated one would come before the last.
                for topic in ("order", "invoice", file):
                    sent = await till.send(ledger.key, "again", topic=topic, key="17")
                assert (await receive(ledger)).topic == file
                await sent.delivered()
        async with net.open("killed.db", carriers=["websocket"]):
            got = [await receive(ledger) for _ in range(5)]
            assert [(it.topic, it.value) for it in got] == [("flushed", n) for n in range(5)]


async def anywhere() -> None:
    """Release 9b733a4d: contacts on the transport `anywhere`. Finding them needs the IPFS bed."""
    async with net.open("cleo.db", carriers=["anywhere"]) as cleo:
        assert (cleo.key, cleo.addresses) == (KEYS["cleo"], [token("address", "cleo")])


async def found_anywhere() -> None:
    """Release 9b733a4d, in the IPFS bed: a contact and a newcomer find a stored peer."""
    async with net.open("cleo.db", carriers=["anywhere"], strangers="welcome") as cleo:
        async with net.open("dan.db", carriers=["anywhere"]):
            assert (await receive(cleo)).text == "queued for cleo"
        async with net.open("newcomer.db", carriers=["anywhere"]) as newcomer:
            await newcomer.send(newcomer.add(token("card", "cleo")), "hello")
            assert (await receive(cleo)).text == "hello"


async def jobs() -> None:
    """Release 9b4473cb: a work queue with its keys and leases."""
    ids = [number for kind, _, number, _ in WORDS if kind == "message"]
    async with net.open(settings="shop.toml") as shop:

        async def unfinished() -> float:
            counts = re.findall(r"^peerglass_net_jobs\S* (\S+)$", await shop.metrics(), re.M)
            return sum(map(float, counts))

        assert (shop.key, await unfinished()) == (KEYS["shop"], 5)
        for key in ("order-1", "order-4"):
            await shop.publish("order.rolls", "repeated", key=key)
        assert await unfinished() == 5
        async with net.open("oven.db", carriers=["websocket"]) as oven:
            orders = await oven.subscribe("order.>", queue="bakers", durable="oven", prefetch=2)
            got = []
            for _ in range(5):
                got.append(job := await anext(orders))
                job.accept()
            assert [it.value["number"] for it in got] == [2, 3, 4, 5, 6], got
            assert [it.id for it in got if it.again] == ids, got
            while await unfinished():
                await asyncio.sleep(0.02)


async def shared_bodies() -> None:
    """Release 9b4473cb: publications whose copies share a body."""
    async with net.open(settings="shop.toml") as shop:
        await shop.publish("news.menu", "repeated", key="menu")
        assert await shop.publish("news.end", "nothing else came") == 2
        got: dict[str, dict[str, net.Message]] = {}
        for name in ("north", "south"):
            async with net.open(f"{name}.db", carriers=["websocket"]) as peer:
                news, got[name] = await peer.subscribe("news.*", durable="news"), {}
                while (message := await anext(news)).topic != "news.end":
                    assert got[name].setdefault(message.topic, message) is message
                    message.accept()
    north, south = got.values()
    assert (set(north), set(south)) == ({"news.menu", "news.hours", "news.prices"}, {"news.prices"})
    assert (north["news.menu"].text, north["news.hours"].priority) == ("rolls " * 1000, "urgent")
    assert north["news.prices"].body == south["news.prices"].body == b"\x01" * 3000


def member(name: str) -> net.Net:
    listen = "127.0.0.1:4933" if name == "hub" else ()
    return net.open(f"{name}.db", group="family.key", transports=["websocket"], listen=listen)


async def group() -> None:
    """Release c7a35ef4: the members of a group, their addresses, and a former member."""
    with pytest.raises(pg.PeerglassError, match="invitation"):
        async with net.open("ann.db", transports=["websocket"]):
            pass
    async with member("hub") as hub, member("ben") as ben, member("ann") as ann:
        assert [hub.key, ben.key, ann.key] == [KEYS[name] for name in ("hub", "ben", "ann")]
        news = await ann.subscribe("news", durable="news")
        got = [await anext(news) for _ in range(2)]
        assert {it.text for it in got} == {"from ben", "from the hub"}, got
        assert await hub.publish("news", "not for eve") == 1
        assert re.search(r'reason="former_member"\S* 1$', await hub.metrics(), re.M)


async def attempts() -> None:
    """Release c7a35ef4: a dead letter, and jobs that were read or rejected."""
    ids = {name: number for kind, name, number, _ in WORDS if kind == "message"}
    async with member("hub") as hub, member("oven") as oven:
        dead = await receive(hub)
        assert (dead.topic, dead.text) == ("peerglass.dead", "poison"), dead
        orders = await oven.subscribe("order.>", queue="bakers", durable="oven", prefetch=1)
        got = {}
        for _ in range(4):
            job = await anext(orders)
            got[job.text] = job
            job.accept()
        assert {name: got[name].id for name in ids} == ids, got
        assert got["read"].again and got["rejected"].rejections == 1, got
        assert [name for name in got if name not in ids] == ["urgent", "plain"], got


if __name__ == "__main__":
    WORDS += [line.split("\t") for line in Path(sys.argv[2]).read_text().splitlines()]
    KEYS |= {name: key for kind, name, key, _ in WORDS if kind in ("card", "address")}
    asyncio.run(asyncio.wait_for(globals()[sys.argv[1]](), 120))
