"""Selecting `tor`, `ble` and `mix` by name, and anonymous peers on a fake tor."""

from __future__ import annotations

import ast
import asyncio
import base64
import hashlib
import os
import re
import secrets
import subprocess
import sys
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any

import pytest
from peerglass import PeerglassError, net

MANUAL = Path(__file__).resolve().parents[2] / "docs/anonymity.md"


class FakeTor:
    """A control port without authentication, and a SOCKS port that connects streams directly."""

    def __init__(self) -> None:
        self.socks = 0
        self.services: dict[bytes, int] = {}

    async def control(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        async for line in reader:
            match line.decode().split():
                case ["ADD_ONION", key, port]:
                    if key.startswith("NEW"):
                        key = "ED25519-V3:" + base64.b64encode(secrets.token_bytes(64)).decode()
                    name = base64.b32encode(hashlib.sha512(key.encode()).digest()[:35]).lower()
                    self.services[name + b".onion"] = int(port.split(":")[1])
                    reply = f"ServiceID={name.decode()} PrivateKey={key}"
                case ["GETINFO", "net/listeners/socks"]:
                    reply = f'net/listeners/socks="127.0.0.1:{self.socks}"'
                case ["GETINFO", key]:
                    reply = f"{key}=1"
                case _:
                    reply = "METHODS=NULL"
            writer.write(f"250 {reply}\r\n".encode())
        writer.close()

    async def connect(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        async def text(skip: int) -> bytes:
            return await reader.readexactly((await reader.readexactly(skip + 1))[-1])

        await text(1)
        writer.write(b"\5\2")
        await text(1)
        await text(0)
        writer.write(b"\1\0")
        port = self.services[await text(4)]
        await reader.readexactly(2)
        back, forth = await asyncio.open_connection("127.0.0.1", port)
        writer.write(b"\5\0\0\1" + bytes(6))
        await asyncio.gather(copy(reader, forth), copy(back, writer))


async def copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with suppress(ConnectionError):
        while data := await reader.read(65536):
            writer.write(data)
    writer.close()


@asynccontextmanager
async def fake_tor() -> AsyncGenerator[str]:
    """Yields the address of the control port."""
    tor = FakeTor()
    socks = await asyncio.start_server(tor.connect, "127.0.0.1", 0)
    control = await asyncio.start_server(tor.control, "127.0.0.1", 0)
    tor.socks = socks.sockets[0].getsockname()[1]
    try:
        yield f"127.0.0.1:{control.sockets[0].getsockname()[1]}"
    finally:
        socks.close()
        control.close()


async def error_of(file: Path, **settings: Any) -> str:
    with pytest.raises(PeerglassError) as raised:
        await net.open(file, **settings).__aenter__()
    return str(raised.value)


@pytest.mark.asyncio
async def test_the_example_of_the_manual_runs_twice_under_one_address(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    [example] = re.findall(r"```python\n(.*?)```", MANUAL.read_text(encoding="utf-8"), re.DOTALL)
    code = compile(example, "anonymity.md", "exec", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT)
    printed: list[str] = []
    monkeypatch.chdir(tmp_path)
    async with fake_tor() as control, asyncio.timeout(300):
        monkeypatch.setenv("PEERGLASS_NET_TOR_CONTROL", control)
        for _ in range(2):
            await eval(code, {"print": printed.append})
    assert re.fullmatch(r"tor://[a-z2-7]{56}\.onion", printed[0]) and printed[0] == printed[1]
    monkeypatch.delenv("PEERGLASS_NET_TOR_CONTROL")
    assert "anonymous identity" in await error_of(tmp_path / "bob.db", carriers=["websocket"])


@pytest.mark.asyncio
async def test_private_traffic_takes_tor_beside_a_plain_transport(tmp_path: Path) -> None:
    async with fake_tor() as control:
        both: dict[str, Any] = {"carriers": ["websocket", "tor"], "tor": {"control": control}}
        async with (
            net.open(tmp_path / "a.db", **both) as a,
            net.open(tmp_path / "b.db", listen="127.0.0.1:0", **both) as b,
        ):
            assert [address[:5] for address in b.addresses] == ["ws://"]
            assert await a.private_card() == a.card and await b.private_card() not in (None, b.card)
            b.add(a.card)
            await a.connect(b.card, timeout=120)
            await (await a.send(b.key, "hello", private=True)).delivered(timeout=120)
            assert await a.request(b.key, "", private=True, timeout=120) == b""


@pytest.mark.asyncio
async def test_private_traffic_fails_without_a_private_transport(tmp_path: Path) -> None:
    async with (
        net.open(tmp_path / "a.db", carriers=["websocket"]) as a,
        net.open(tmp_path / "b.db", carriers=["websocket"]) as b,
    ):
        assert await a.private_card() is None
        with pytest.raises(net.Unanswered, match="no private transport"):
            await a.request(a.add(b.card), "price", private=True)
        with pytest.raises(PeerglassError, match="no private transport"):
            await a.call("weather", "*", private=True)


@pytest.mark.asyncio
async def test_a_transport_that_cannot_start_is_an_error_with_a_remedy(tmp_path: Path) -> None:
    file, tor = tmp_path / "a.db", {"control": f"unix:{tmp_path / 'missing'}"}
    cases: list[tuple[dict[str, Any], str]] = [
        ({"mode": "anonymous", "tor": tor}, "`tor`.*install and start tor"),
        ({"mode": "hybrid", "carriers": ["websocket", "tor"], "tor": tor}, "`tor`.*cannot reach"),
        ({"mode": "hybrid", "carriers": ["websocket", "mix"]}, "`mix`.*directory"),
        ({"mode": "anonymous", "carriers": ["ble"]}, "`ble`.*only private"),
        ({"mode": "mesh", "carriers": ["tor"], "tor": tor}, "`tor`.*only mesh"),
        ({"carriers": ["websocket"], "tor": tor}, "`tor`.*not enabled"),
        ({"carriers": ["websocket"], "tor": {"port": 1}}, "unknown field `port`"),
    ]
    for settings, expected in cases:
        assert re.search(expected, await error_of(file, **settings))
    assert not file.exists()


@pytest.mark.asyncio
async def test_an_anonymous_peer_never_starts_a_plain_custom_transport(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    started: list[str] = []

    class Plain(net.Transport):
        async def start(self) -> None:
            started.append(self.name)

        async def send(self, address: str, frame: bytes) -> None:
            pass

    file, settings = tmp_path / "a.db", tmp_path / "a.toml"
    assert "only private" in await error_of(file, carriers=[Plain()], mode="anonymous")
    settings.write_text('mode = "anonymous"')
    with pytest.raises(PeerglassError, match="only private"):
        await net.open(settings=settings, carriers=[Plain()]).__aenter__()
    monkeypatch.setenv("PEERGLASS_NET_MODE", "anonymous")
    assert "only private" in await error_of(file, carriers=[Plain()])
    assert not started
    async with net.open(file, carriers=[Plain()], mode="hybrid"):
        assert started == ["custom"]


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux reaches Bluetooth through D-Bus")
def test_the_mode_mesh_selects_bluetooth_and_fails_without_it(tmp_path: Path) -> None:
    program = "import asyncio; from peerglass import net; "
    program += "asyncio.run(net.open('a.db', mode='mesh').__aenter__())"
    no_bus = os.environ | {"DBUS_SYSTEM_BUS_ADDRESS": f"unix:path={tmp_path / 'missing'}"}
    command = [sys.executable, "-c", program]
    ran = subprocess.run(command, cwd=tmp_path, env=no_bus, capture_output=True, text=True)
    assert "cannot start the transport `ble`" in ran.stderr
