"""Messages between programs in Python, over real sockets of this machine."""

from __future__ import annotations

import asyncio
import sys
from pathlib import Path
from typing import Any

import pytest
from peerglass import PeerglassError, net

LISTENS = 'carriers = ["websocket"]\n[websocket]\nlisten = "127.0.0.1:0"\n'


def listening(folder: Path, name: str) -> net.Net:
    """A peer that others can reach by its card."""
    settings = folder / f"{name}.toml"
    settings.write_text(LISTENS)
    return net.open(settings=settings, name=name)


async def reachable(peer: net.Net) -> str:
    """A peer's card, once there is an address on it."""
    async with asyncio.timeout(30):
        while not peer.addresses:
            await asyncio.sleep(0.01)
    return peer.card


async def answer(peer: net.Net) -> list[str]:
    """Answers and accepts all that comes, until somebody tells everybody."""
    heard = []
    async for item in peer:
        match item:
            case net.Question(topic="weather/1"):
                item.answer(f"rain in {item.text}")
            case net.Question():
                item.refuse("ask somebody else")
            case net.Message(again=False):
                heard.append(item.text)
                item.accept()
            case net.Broadcast():
                return [*heard, item.text]
    return heard


async def talk(folder: Path) -> None:
    async with (
        net.open(folder / "alice.db", name="alice", carriers=["websocket"]) as alice,
        listening(folder, "bob") as bob,
    ):
        to = alice.add(await reachable(bob))
        assert (to, bob.add(alice.card)) == (bob.key, alice.key)
        answering = asyncio.create_task(answer(bob))
        sent = await alice.send(to, "hello", topic="greeting")
        await sent.delivered(timeout=30)
        assert sent.state == "delivered"
        assert await alice.request(to, "weather/1", "Oslo") == b"rain in Oslo"
        with pytest.raises(net.Unanswered, match="ask somebody else") as refused:
            await alice.request(to, "news")
        assert refused.value.became == "refused"
        assert [(person.name, person.waiting) for person in await alice.people()] == [("bob", 0)]
        assert await alice.broadcast("news", "hi all") == 1
        assert await answering == ["hello", "hi all"]


async def come_and_go(folder: Path) -> None:
    async with listening(folder, "alice") as alice, listening(folder, "bob") as bob:
        to = alice.add(await reachable(bob))
        bob.add(await reachable(alice))
        # Whoever stops waiting has lost nothing, and who waits beside others gets what they do not.
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(anext(alice), 0.01)
        both = [asyncio.create_task(anext(alice)) for _ in range(2)]
        for text in ("one", "two"):
            await bob.send(alice.key, text)
        items = await asyncio.gather(*both)
        assert [item.text for item in items if isinstance(item, net.Message)] == ["one", "two"]

        async with net.open(folder / "carol.db", carriers=["websocket"]) as carol:
            nobody = alice.add(carol.card)
        given_up = await alice.send(nobody, "are you there?")
        with pytest.raises(TimeoutError):
            await given_up.delivered(timeout=0.01)
        alice.cancel(given_up)
        with pytest.raises(PeerglassError, match="cancelled"):
            await given_up.delivered(timeout=30)

        asking = asyncio.create_task(alice.request(to, "nobody answers this"))
        listens = asyncio.create_task(answer(alice))
        await asyncio.sleep(0)
    with pytest.raises(PeerglassError):
        await asking
    assert await listens == []


def test_two_programs_talk(tmp_path: Path) -> None:
    asyncio.run(talk(tmp_path))


def test_who_stops_waiting_or_closes_leaves_nobody_behind(tmp_path: Path) -> None:
    asyncio.run(come_and_go(tmp_path))


BOB = """
import asyncio, os, signal, sys
from peerglass import net

async def main(file, alices_card, ends):
    async with net.open(file, carriers=["websocket"]) as bob:
        bob.add(alices_card)
        print(bob.card, flush=True)
        async for item in bob:
            print(item.text, item.again, flush=True)
            if ends == "killed":
                os.kill(os.getpid(), signal.SIGKILL)
            item.accept()
            if item.text == ends:
                break

asyncio.run(main(*sys.argv[1:]))
"""


async def bob(folder: Path, card: str, ends: str) -> list[str]:
    """Runs a program that gets messages until one says how it ends."""
    arguments = ["-c", BOB, str(folder / "bob.db"), card, ends]
    running = await asyncio.create_subprocess_exec(
        sys.executable, *arguments, stdout=asyncio.subprocess.PIPE
    )
    async with asyncio.timeout(60):
        told, _ = await running.communicate()
    return told.decode().splitlines()


async def survive(folder: Path) -> None:
    async with listening(folder, "alice") as alice:
        card = await reachable(alice)
        async with net.open(folder / "bob.db", carriers=["websocket"]) as before:
            to = alice.add(before.card)
        await alice.send(to, "one")
        assert (await bob(folder, card, "one"))[1:] == ["one False"]
        await alice.send(to, "two")
        assert (await bob(folder, card, "killed"))[1:] == ["two False"]
        last = await alice.send(to, "three", key="the third")
        assert (await alice.send(to, "three", key="the third")).id == last.id
        assert (await bob(folder, card, "three"))[1:] == ["two True", "three False"]
        await last.delivered(timeout=30)


@pytest.mark.skipif(sys.platform == "win32", reason="nobody is killed there without a word")
def test_who_is_killed_gets_everything_and_nothing_that_was_accepted(tmp_path: Path) -> None:
    asyncio.run(survive(tmp_path))


async def refused(folder: Path) -> None:
    async def proxy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"\r\n\r\n")
        writer.write(b"HTTP/1.1 407 Proxy Authentication Required\r\n\r\n")
        writer.close()

    server = await asyncio.start_server(proxy, "127.0.0.1", 0)
    port = server.sockets[0].getsockname()[1]
    settings = folder / "alice.toml"
    settings.write_text(f'carriers = ["websocket"]\n[websocket]\nproxy = "127.0.0.1:{port}"\n')
    async with listening(folder, "bob") as bob, net.open(settings=settings) as alice:
        to = alice.add(await reachable(bob))
        async with asyncio.timeout(30):
            while "proxy_authentication" not in await alice.metrics():
                await asyncio.sleep(0.01)
        with pytest.raises(net.Unanswered, match="407 Proxy"):
            await alice.connect(to, timeout=0.01)
        with pytest.raises(TimeoutError, match="407 Proxy"):
            await (await alice.send(to, "hello")).delivered(timeout=0.01)
        with pytest.raises(PeerglassError, match="407 Proxy"):
            await (await alice.send(to, "hello", expires=0.01)).delivered()
    server.close()


def test_errors_name_the_reason_of_a_failed_dial(tmp_path: Path) -> None:
    asyncio.run(refused(tmp_path))


def test_mistakes_are_explained(tmp_path: Path) -> None:
    async def start(wrong: dict[str, Any]) -> None:
        async with net.open(tmp_path / "alice.db", **wrong):
            pass

    mistakes: list[tuple[dict[str, Any], str]] = [
        ({"carriers": ["pigeon"]}, "`lan`, `libp2p`, `websocket`, `ble`, `tor` or `mix`"),
        ({"strangers": "maybe"}, "ask, welcome or ignore"),
        ({"settings": "alice.toml"}, "pass `file` or `settings`"),
    ]
    for wrong, expected in mistakes:
        with pytest.raises(PeerglassError, match=expected):
            asyncio.run(start(wrong))


def test_a_peer_that_is_not_started_says_so(tmp_path: Path) -> None:
    peer = net.open(tmp_path / "alice.db", carriers=["websocket"])
    with pytest.raises(PeerglassError, match="not started"):
        assert peer.card

    async def twice() -> None:
        async with peer:
            with pytest.raises(PeerglassError, match="is not a key"):
                await peer.send("bob", "hello")
            with pytest.raises(PeerglassError, match="no contact with this key"):
                await peer.send(peer.key, "hello")
        async with peer:
            pass

    with pytest.raises(PeerglassError, match="already started"):
        asyncio.run(twice())
