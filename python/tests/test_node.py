"""The protocols of simulations between real peers, on this machine."""

from __future__ import annotations

import asyncio
import multiprocessing
import socket
import subprocess
import sys
from pathlib import Path

import peerglass as pg
import pytest
from pingpong import PingPong

SECONDS = 60
"""Nothing takes so long; what does will never come."""


async def first(node: pg.Node) -> pg.Event:
    """What a node tells first."""
    return await asyncio.wait_for(anext(node.events()), SECONDS)


def test_the_class_of_a_simulation_runs_on_sockets(tmp_path: Path) -> None:
    async def ping() -> tuple[pg.Event, str | None, str]:
        async with (
            pg.Node(PingPong, record=tmp_path / "a") as a,
            pg.Node(PingPong) as b,
        ):
            await a.ask(b.address)
            answered = await first(a)
            return answered, await a.who(answered.by), b.address

    answered, by, expected = asyncio.run(ping())
    assert answered.name == "answered" and answered.n == 1
    assert by is not None and by.rpartition("/")[2] == expected.rpartition("/")[2]
    run = pg.open(tmp_path / "a")
    assert run.count("kind == sent && type == Ping") >= 1
    assert run.count("kind == received && type == Pong") >= 1
    connected = int(next(run.rows("kind == received"))["t_ns"]) - int(next(run.rows())["t_ns"])
    assert "1 remote" in run.topology(f"{connected}ns").picture().note
    for view, says in [
        (lambda: run.summary, "a real node writes none"),
        (lambda: run.messages, "peerglass merge"),
        (lambda: run.peers, "peerglass merge"),
        (lambda: run.chart("latency"), "peerglass merge"),
        (lambda: run.topology(), "end when it stops"),
        (lambda: run.count("time < 10s"), "Unix epoch"),
    ]:
        with pytest.warns(UserWarning, match=says):
            view()


def test_a_node_that_cannot_listen_with_quic_uses_tcp(monkeypatch: pytest.MonkeyPatch) -> None:
    async def address() -> str:
        async with pg.Node(PingPong) as node:
            return node.address

    with socket.socket(type=socket.SOCK_DGRAM) as taken:
        taken.bind(("127.0.0.1", 0))
        quic = f"/ip4/127.0.0.1/udp/{taken.getsockname()[1]}/quic-v1"
        monkeypatch.setattr("peerglass.node.HERE", (quic, "/ip4/127.0.0.1/tcp/0"))
        assert "/tcp/" in asyncio.run(address())


def test_a_message_to_oneself_arrives() -> None:
    async def ping() -> pg.Event:
        async with pg.Node(PingPong) as alone:
            await alone.ask(alone.address)
            return await first(alone)

    assert asyncio.run(ping()).name == "answered"


def id_of_a_new_node() -> str:
    async def start() -> str:
        async with pg.Node(PingPong) as node:
            return node.address.rpartition("/")[2]

    return asyncio.run(start())


@pytest.mark.filterwarnings("ignore:.*fork.*:DeprecationWarning")
@pytest.mark.skipif(sys.platform != "linux", reason="forks a process with threads")
def test_forked_children_run_nodes_with_keys_of_their_own_after_their_parent_did() -> None:
    ids = {id_of_a_new_node()}
    for _ in range(2):
        with multiprocessing.get_context("fork").Pool(1) as child:
            ids.add(child.apply_async(id_of_a_new_node).get(SECONDS))
    assert len(ids) == 3


def test_names_mean_the_messages_of_the_nodes_own_protocol() -> None:
    @pg.message
    class Pong:
        text: str

    async def ping() -> pg.Event:
        async with pg.Node(PingPong) as a, pg.Node(PingPong) as b:
            await a.ask(b.address)
            return await first(a)

    assert Pong("x") and asyncio.run(ping()).name == "answered"


@pg.message
class Invitation:
    to: pg.Peer | str


class Echo(pg.Protocol):
    def on_command(self, command: object, cx: pg.Context) -> None:
        cx.emit("heard", what=command)


def test_an_address_becomes_the_peer_wherever_it_stands_in_a_command() -> None:
    async def heard() -> tuple[pg.Event, str]:
        async with pg.Node(Echo) as a, pg.Node(Echo) as b:
            there = b.address
            await a.ask([{there: 1}, (there, "hello"), Invitation(there)])
            with pytest.raises(pg.PeerglassError, match="already running"):
                await a.__aenter__()
            return await first(a), repr(a)

    told, shown = asyncio.run(heard())
    peer = told.what[1][0]
    assert isinstance(peer, pg.Peer) and "Echo" in shown
    assert told.what == [{peer: 1}, (peer, "hello"), Invitation(peer)]


SERVER = """
import asyncio, sys
import peerglass as pg
from pingpong import PingPong

async def serve():
    async with pg.Node(PingPong) as node:
        print(node.address, flush=True)
        await asyncio.to_thread(sys.stdin.read)

asyncio.run(serve())
"""


def test_peers_of_different_processes_meet() -> None:
    async def ping(address: str) -> pg.Event:
        async with pg.Node(PingPong) as node:
            await node.ask(await node.meet(address))
            return await first(node)

    with subprocess.Popen(
        [sys.executable, "-c", SERVER],
        cwd=Path(__file__).parent,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    ) as server:
        assert server.stdin and server.stdout
        assert asyncio.run(ping(server.stdout.readline().strip())).n == 1
        server.stdin.close()
        assert server.wait(SECONDS) == 0


class Counter(pg.Protocol):
    survives = ("total",)

    def start(self, cx: pg.Context) -> None:
        self.total = 0

    def on_command(self, command: int, cx: pg.Context) -> None:
        self.total += command
        cx.emit("counted", total=self.total)


def test_what_survives_is_on_disk() -> None:
    async def count(folder: Path, number: int) -> int:
        async with pg.Node(Counter, folder=folder) as node:
            await node.ask(number)
            event = await first(node)
            assert node.address.endswith(pg.identity(folder))
            total: int = event.total
            return total

    def twice(folder: Path) -> list[int]:
        return [asyncio.run(count(folder, number)) for number in (5, 1)]

    import tempfile

    with tempfile.TemporaryDirectory() as folder:
        assert twice(Path(folder)) == [5, 6]


class Faulty(pg.Protocol):
    def on_command(self, command: object, cx: pg.Context) -> None:
        raise ValueError("not thought of")


def test_what_a_handler_raises_comes_out_where_events_do() -> None:
    async def ask() -> None:
        async with pg.Node(Faulty) as node:
            await node.ask(None)
            with pytest.raises(ValueError, match="not thought of") as raised:
                await first(node)
            assert "on_command of p" in raised.value.__notes__[0]
            with pytest.raises(ValueError, match="not thought of"):
                await node.ask(None)

    asyncio.run(ask())


class Friends(pg.Protocol):
    survives = ("friend",)

    def start(self, cx: pg.Context) -> None:
        self.friend: pg.Peer | None = None

    def on_command(self, command: pg.Peer, cx: pg.Context) -> None:
        self.friend = command
        cx.emit("befriended", peer=command)


def test_a_number_that_will_mean_another_peer_is_not_saved() -> None:
    async def befriend(grouped: bool) -> pg.Event:
        async with pg.Node(PingPong) as other:
            group = [other.address] if grouped else []
            async with pg.Node(Friends, group=group) as node:
                await node.ask(other.address)
                return await first(node)

    assert asyncio.run(befriend(True)).peer == pg.Peer(0)
    with pytest.raises(pg.PeerglassError, match="same `group`"):
        asyncio.run(befriend(False))


def test_mistakes_are_told_before_anything_is_sent() -> None:
    async def wrong(address: str) -> None:
        async with pg.Node(PingPong) as node:
            await node.meet(address)

    with pytest.raises(pg.PeerglassError, match="not a peer address"):
        asyncio.run(wrong("next door"))
    with pytest.raises(pg.PeerglassError, match="not started"):
        asyncio.run(pg.Node(PingPong).ask(None))


def test_a_stopped_node_releases_its_folder(tmp_path: Path) -> None:
    async def twice() -> None:
        async with pg.Node(PingPong, folder=tmp_path) as old:
            pass
        async with pg.Node(PingPong, folder=tmp_path) as new:
            assert new.address.rpartition("/")[2] == old.address.rpartition("/")[2]
            with pytest.raises(pg.PeerglassError, match="stopped"):
                await old.meet(new.address)

    asyncio.run(twice())
