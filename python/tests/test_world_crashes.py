"""A crash in a world ends all that its peer has started."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import gc
import os
import socket
import sqlite3
import struct
import sys
import weakref
from collections.abc import AsyncIterator, Callable, Iterator
from os import dup
from pathlib import Path
from typing import Any

import pytest
from generated import seeds
from peerglass import net
from peerglass.world import World
from programs import python
from worlds import STARTS, dropped, forever, held, in_group


@pytest.mark.parametrize("seed", seeds(range(2)))
@pytest.mark.parametrize("start", STARTS)
def test_a_crash_ends_all_work_of_its_peer_and_runs_no_clean_up(start: str, seed: int) -> None:
    log: list[str] = []

    def application(name: str) -> Callable[[net.Net], Any]:
        @contextlib.contextmanager
        def plain() -> Iterator[None]:
            try:
                yield
            finally:
                log.append(f"{name} cleans")

        @contextlib.asynccontextmanager
        async def resource() -> AsyncIterator[None]:
            with plain():
                yield

        async def work() -> None:
            async with resource():
                with plain():
                    while True:
                        log.append(name)
                        asyncio.get_running_loop().call_later(0.9, log.append, name)
                        await asyncio.sleep(1)

        return lambda _: STARTS[start](work)

    with World(seed) as world:
        for name in ("alice", "bob"):
            world.start(name, application(name))
        world.run_for(2.5)
        assert log.count("bob") == 5
        world.crash("bob")
        log.clear()
        gc.collect(0)
        world.run_for(2)
        assert log == ["alice"] * 4
    del world
    gc.collect(1)
    assert set(log) == {"alice", "alice cleans"}


def test_no_clean_up_of_a_crashed_peer_runs_at_exit() -> None:
    program = """
import asyncio, gc
from peerglass.world import World

async def application(peer):
    try:
        await asyncio.sleep(100)
    finally:
        print("cleaned")

with World() as closed:
    for world in (closed, World()):
        world.start("bob", application)
        world.run_for(1)
        world.crash("bob")
        world.start("never ran", application)
        world.crash("never ran")
del world, closed
gc.collect()
"""
    done = python("-c", program)
    assert done.stdout + done.stderr == ""


@pytest.mark.filterwarnings("error")
def test_the_remains_of_old_worlds_are_freed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("peerglass._world.process.KEPT", 2)
    alive: weakref.WeakSet[asyncio.Event] = weakref.WeakSet()

    async def application(_: net.Net) -> None:
        alive.add(event := asyncio.Event())
        try:
            await in_group(event.wait)
        finally:
            try:
                await asyncio.sleep(0)
            finally:
                pytest.fail("the clean-up of an old world must not fail a later one")

    for _ in range(10):
        with World() as world:
            world.start("bob", application)
            world.run_for(1)
            world.crash("bob")
    gc.collect()
    assert len(alive) == 3


def test_a_task_may_crash_or_restart_its_own_peer() -> None:
    log: list[str] = []

    async def application(_: net.Net) -> None:
        log.append("starts")
        try:
            (world.restart if len(log) == 1 else world.crash)("bob")
            await dropped(note)
            asyncio.get_running_loop().call_soon(log.append, "a callback runs")
            await asyncio.sleep(0)
            log.append("goes on")
        finally:
            log.append("cleans")

    async def note() -> None:
        log.append("a task runs")

    async def raises_when_dead(_: net.Net) -> None:
        async def work() -> None:
            world.crash("carol")
            raise KeyError

        await dropped(work)

    with World() as world:
        world.start("bob", application)
        world.start("carol", raises_when_dead)
        world.run_for(5)
    assert log == ["starts", "starts"]


def test_a_peer_that_another_one_starts_outlives_it() -> None:
    async def supervisor(_: net.Net) -> None:
        world.start("worker", lambda _: dropped(lambda: asyncio.wait_for(done.wait(), 5)))

    done = asyncio.Event()
    with pytest.raises(TimeoutError, match=r"in worker at 5\.000 s"), World() as world:
        world.start("supervisor", supervisor)
        world.run_for(1)
        world.crash("supervisor")
        world.run_for(10)


def test_a_crash_leaves_the_objects_of_the_test_usable() -> None:
    orders: asyncio.Queue[int] = asyncio.Queue()
    tasks: list[asyncio.Task[int]] = []

    async def application(_: net.Net) -> None:
        tasks.append(asyncio.create_task(orders.get()))

    async def test() -> None:
        for _ in range(2):
            world.start("bob", application)
            await asyncio.sleep(1)
        orders.put_nowait(7)
        await asyncio.wait(tasks)
        assert tasks[0].cancelled() and tasks[1].result() == 7

    with World() as world:
        world.run(test())


class Store(sqlite3.Connection):
    def close(self) -> None:
        self.commit()
        super().close()


@pytest.mark.parametrize(
    ("connect", "settings", "isolated"),
    [
        (lambda *path, **how: sqlite3.connect(*path, **how), "", True),
        (sqlite3.dbapi2.connect, "", False),
        (sqlite3.Connection, "pragma journal_mode = wal", True),
        (Store, "pragma locking_mode = exclusive", True),
        (Store, "pragma locking_mode = exclusive; pragma journal_mode = wal", True),
    ],
)
def test_a_crash_rolls_back_an_open_transaction(
    connect: Any, settings: str, isolated: bool, tmp_path: Path
) -> None:
    rows: list[int] = []

    async def application(_: net.Net) -> None:
        database = connect(tmp_path / "shop.db", timeout=0)
        database.executescript(settings)
        with contextlib.closing(database), database:
            database.execute("create table if not exists orders (n)")
            database.execute("insert into orders values (1)")
            rows.extend(database.execute("select count(*) from orders").fetchone())
            for _row in database.execute("select * from orders, (values (1), (2), (3))"):
                await asyncio.sleep(1)

    with World(isolated=isolated) as world:
        for lasting in (1.5, 5, 1.5):
            world.start("bob", application)
            world.run_for(lasting)
    assert rows == [1, 1, 2]


def test_a_crash_rolls_back_a_statement_whose_rows_are_not_all_read(tmp_path: Path) -> None:
    async def application(_: net.Net) -> None:
        database = sqlite3.connect(tmp_path / "jobs.db", isolation_level=None)
        for _job in database.execute("delete from jobs returning n"):
            await asyncio.sleep(100)

    with contextlib.closing(sqlite3.connect(tmp_path / "jobs.db", timeout=0)) as database:
        database.executescript("create table jobs (n); insert into jobs values (1), (2), (3)")
        start_thrice(application)
        assert database.execute("select count(*) from jobs").fetchone() == (3,)


def start_thrice(application: Any, **options: Any) -> None:
    with World(**options) as world:
        for _ in range(3):
            world.start("bob", application)
            world.run_for(1)
        world.crash("bob")


def test_a_pooled_connection_is_rolled_back_in_each_crash_and_stays_usable() -> None:
    @functools.cache
    def pooled() -> sqlite3.Connection:
        return sqlite3.connect(":memory:")

    async def application(_: net.Net) -> None:
        pooled().execute("create table if not exists orders (n)")
        pooled().execute("insert into orders values (1)")

    start_thrice(application)
    assert not pooled().execute("select * from orders").fetchall()


def test_a_crash_closes_an_open_blob(tmp_path: Path) -> None:
    async def application(_: net.Net) -> None:
        database = sqlite3.connect(tmp_path / "shop.db", timeout=0)
        database.executescript("create table if not exists t (b); insert into t values (x'00')")
        await held(database.blobopen("t", "b", 1, readonly=True))

    start_thrice(application)


def test_a_crash_releases_an_attached_database(tmp_path: Path) -> None:
    async def application(peer: net.Net) -> None:
        databases.append(database := sqlite3.connect(":memory:", timeout=0))
        database.execute("attach ? as shop", [str(tmp_path / "shop.db")])
        database.execute("pragma shop.locking_mode = exclusive")
        database.executescript(f"create table shop.orders{len(databases)} (n)")
        await peer.run()

    databases: list[sqlite3.Connection] = []
    with World() as world:
        for _ in range(2):
            world.start("bob", application)
            world.run_for(1)
    databases[1].close()


def test_a_crash_releases_the_locks_of_its_peer_only(tmp_path: Path) -> None:
    fcntl = pytest.importorskip("fcntl")

    def lock(name: str) -> int:
        descriptor = os.open(tmp_path / name, os.O_CREAT | os.O_RDWR)
        stack.callback(os.close, descriptor)
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        return descriptor

    async def bob(_: net.Net) -> None:
        lock("bob")
        # Alice then gets the same descriptor.
        with open(tmp_path / "alice", "w") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
        await asyncio.sleep(2)
        world.crash("bob")
        lock("before the next await")

    async def alice(_: net.Net) -> None:
        lock("alice")
        database = sqlite3.connect(":memory:")
        database.execute("begin")
        await asyncio.sleep(3)
        assert database.in_transaction

    with contextlib.ExitStack() as stack, World() as world:
        world.start("bob", bob)
        world.start("alice", alice)
        world.run_for(5)
        lock("bob")
        lock("before the next await")
        with pytest.raises(BlockingIOError):
            lock("alice")


@pytest.mark.parametrize("is_copy_closed", [False, True])
@pytest.mark.parametrize("is_locked_first", [False, True])
@pytest.mark.parametrize(
    ("copy", "isolated"),
    [
        (lambda it: os.dup(it), False),
        (lambda it: dup(it), True),
        (lambda it: os.dup2(it, fd2=os.open(os.devnull, os.O_RDONLY)), True),
    ],
)
def test_a_crash_releases_a_lock_that_a_duplicate_holds(
    copy: Any, isolated: bool, is_locked_first: bool, is_copy_closed: bool, tmp_path: Path
) -> None:
    fcntl = pytest.importorskip("fcntl")

    def lock(descriptor: int) -> bool:
        with contextlib.suppress(BlockingIOError):
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            return True
        return False

    async def application(_: net.Net) -> None:
        kept = closed = os.open(tmp_path / "lock", os.O_CREAT | os.O_RDWR)
        if is_locked_first:
            lock(closed)
        kept, closed = (kept, copy(kept)) if is_copy_closed else (copy(closed), closed)
        leads.append(lock(closed))
        os.close(closed)
        stack.callback(os.close, kept)

    leads: list[bool] = []
    with contextlib.ExitStack() as stack, World(isolated=isolated) as world:
        # Alice's crash must not release bob's lock.
        for name in ("bob", "alice", "alice", "bob"):
            world.start(name, application)
            world.run_for(1)
    assert leads == [True, False, False, True]


def test_a_crash_keeps_the_tests_lock_although_the_peer_has_a_duplicate(tmp_path: Path) -> None:
    fcntl = pytest.importorskip("fcntl")

    async def application(_: net.Net) -> None:
        stack.callback(os.close, os.dup(file.fileno()))

    with contextlib.ExitStack() as stack:
        file, other = (stack.enter_context(open(tmp_path / "lock", "w")) for _ in range(2))
        fcntl.flock(file, fcntl.LOCK_EX)
        start_thrice(application)
        with pytest.raises(BlockingIOError):
            fcntl.flock(other, fcntl.LOCK_EX | fcntl.LOCK_NB)


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has such locks")
def test_a_crash_releases_the_lock_of_an_open_file_description(tmp_path: Path) -> None:
    fcntl = pytest.importorskip("fcntl")

    def lock() -> None:
        stack.callback(os.close, descriptor := os.open(tmp_path / "lock", os.O_CREAT | os.O_RDWR))
        fcntl.fcntl(descriptor, fcntl.F_OFD_SETLK, struct.pack("h30x", fcntl.F_WRLCK))

    async def bob(peer: net.Net) -> None:
        lock()
        await peer.run()

    with contextlib.ExitStack() as stack, World() as world:
        world.start("bob", bob)
        world.run_for(1)
        with pytest.raises(BlockingIOError):
            lock()
        world.crash("bob")
        lock()


@pytest.mark.parametrize("opened", [lambda path: open(path, "a"), lambda path: path.open("a+")])
def test_a_crash_loses_what_is_not_flushed(opened: Any, tmp_path: Path) -> None:
    async def application(_: net.Net) -> None:
        files.append(file := opened(tmp_path / "log"))
        print("kept", file=file, flush=True)
        print("lost", file=file)

    files: list[Any] = []
    start_thrice(application)
    print("usable", file=files[0])
    for file in files:
        file.close()
    assert (tmp_path / "log").read_text().split() == [*["kept"] * 3, "usable"]


def test_a_crash_frees_the_ports_of_its_peer() -> None:
    async def application(_: net.Net) -> None:
        server = await asyncio.start_server(held, "127.0.0.1", ports[-1][0])
        udp = socket.socket(type=socket.SOCK_DGRAM)
        udp.bind(("127.0.0.1", ports[-1][1]))
        await asyncio.get_running_loop().create_datagram_endpoint(asyncio.Protocol, sock=udp)
        ports.append((server.sockets[0].getsockname()[1], udp.getsockname()[1]))
        await server.serve_forever()

    ports = [(0, 0)]
    start_thrice(application, isolated=False)
    assert ports[1] == ports[2] == ports[3]


@pytest.mark.parametrize("is_partial", [False, True])
def test_a_peer_that_crashes_itself_can_schedule_its_restart(is_partial: bool) -> None:
    starts, fired = [], []
    with World(seed=1) as world:

        async def application(peer: net.Peer) -> None:
            starts.append(world.now)
            if len(starts) == 1:
                loop = asyncio.get_running_loop()
                restart = [functools.partial(world.restart, "a")]
                loop.call_later(2, *restart if is_partial else [world.restart, "a"])
                loop.call_later(1, fired.append, "its own timer")
                world.crash("a")
            await forever()

        world.start("a", application)
        world.run_for(10)
    assert starts == pytest.approx([0, 2], abs=0.01) and not fired


def test_a_peer_that_is_down_gets_its_introduction_when_it_starts() -> None:
    with World() as world:
        alice, _ = world.open("alice"), world.open("bob")
        world.crash("bob")
        to = world.introduce("alice", "bob")
        world.run_for(1)
        alice.remove(to)
        world.run_for(1)
        # The second restart is a crash at the instant of the first.
        world.restart("bob")
        bob = world.restart("bob")
        assert [it.name for it in world.run(bob.people())] == ["alice"]
        assert not world.run(alice.people())
