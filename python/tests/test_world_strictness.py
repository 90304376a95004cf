"""A world's crashes, the exceptions that fail its test, and the effects of its seed."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import functools
import gc
import os
import pickle
import random
import secrets
import socket
import sqlite3
import subprocess
import sys
import threading
import time
import uuid
import warnings
import weakref
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from datetime import UTC, date, datetime
from pathlib import Path
from time import monotonic
from typing import Any

import numpy
import pytest
from peerglass import _world_process, net
from peerglass.world import World, WorldWarning
from programs import python
from test_net_testing import run_pytest

Work = Callable[[], Awaitable[object]]


async def forever() -> None:
    await asyncio.Event().wait()


async def held(*_: object) -> None:
    await forever()


async def in_group(work: Work) -> None:
    async with asyncio.TaskGroup() as group:
        group.create_task(work())


async def in_generator(work: Work) -> None:
    async def items() -> AsyncIterator[object]:
        yield await work()

    async for _ in items():
        pass


async def from_timer(work: Work) -> None:
    asyncio.get_running_loop().call_later(0.1, lambda: asyncio.ensure_future(work()))


async def from_callback(work: Work) -> None:
    first = asyncio.create_task(asyncio.sleep(0.1))
    first.add_done_callback(lambda _: asyncio.ensure_future(work()))


async def dropped(work: Work) -> None:
    asyncio.create_task(work())  # noqa: RUF006


async def cancelled_later(work: Work) -> None:
    task = asyncio.create_task(work())
    try:
        await asyncio.sleep(5)
    finally:
        task.cancel()


# The ways in which an application can start work.
STARTS: dict[str, Callable[[Work], Awaitable[object]]] = {
    "await": lambda work: work(),
    "held task": lambda work: held(asyncio.create_task(work())),
    "dropped task": dropped,
    "task of a task": lambda work: dropped(lambda: dropped(work)),
    "task that is cancelled later": cancelled_later,
    "Task": lambda work: held(asyncio.Task(work())),
    "empty context": lambda work: held(asyncio.create_task(work(), context=contextvars.Context())),
    "in an empty context": lambda work: held(contextvars.Context().run(asyncio.Task, work())),
    "group": in_group,
    "held gather": lambda work: held(asyncio.gather(work())),
    "held shield": lambda work: held(asyncio.shield(work())),
    "wait": lambda work: asyncio.wait([asyncio.create_task(work())]),
    "wait_for": lambda work: asyncio.wait_for(work(), 1000),
    "generator": in_generator,
    "timer": from_timer,
    "callback": from_callback,
}


@pytest.mark.parametrize("seed", [0, 1])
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
    monkeypatch.setattr(_world_process, "KEPT", 2)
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


@pytest.mark.parametrize("isolated", [True, False])
def test_a_crash_rolls_back_an_open_transaction(isolated: bool, tmp_path: Path) -> None:
    rows: list[int] = []

    async def application(_: net.Net) -> None:
        database = sqlite3.connect(tmp_path / "shop.db", timeout=0)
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


def test_two_worlds_keep_their_peers_and_clocks_apart() -> None:
    def run(world: World, log: list[tuple[float, float]]) -> None:
        async def application(_: net.Net) -> None:
            while True:
                await asyncio.sleep(1)
                log.append((time.time(), random.random()))

        world.start("bob", application)

    async def nested() -> None:
        with World(2) as inner:
            run(inner, [])
            inner.run_for(50)

    alone, together = [], []
    with World(1) as world:
        run(world, alone)
        world.run_for(3.5)
    with World(1) as world, World(1) as other:
        run(world, together)
        run(other, [])
        world.run_for(1.5)
        other.run_for(10)
        other.crash("bob")
        world.run(nested())
        world.run_for(2)
    assert len(alone) == 3 and together == alone


@pytest.mark.parametrize("is_crashed", [False, True])
@pytest.mark.parametrize("start", STARTS)
def test_an_exception_that_is_not_retrieved_fails_the_test(start: str, is_crashed: bool) -> None:
    async def audit() -> None:
        await asyncio.sleep(1)
        raise KeyError("the stock")

    with pytest.raises((KeyError, ExceptionGroup)) as raised, World(3) as world:
        world.start("bob", lambda _: STARTS[start](audit))
        world.run_for(10)
        if is_crashed:
            world.crash("bob")
    assert "the stock" in repr(raised.value)
    assert "in bob at 1." in raised.value.__notes__[0] and "seed=3" in raised.value.__notes__[0]


@pytest.mark.parametrize(
    "mistake",
    [
        lambda loop: loop.call_later(1, pytest.fail, "planted"),
        lambda loop: loop.create_future().set_exception(pytest.fail.Exception("planted")),
        lambda loop: pytest.fail("planted"),
    ],
)
def test_a_failure_that_cannot_be_retrieved_ends_the_run_at_once(mistake: Any) -> None:
    async def application(_: net.Net) -> None:
        mistake(asyncio.get_running_loop())

    with World() as world:
        world.start("bob", application)
        with pytest.raises(pytest.fail.Exception, match="planted"):
            world.run_for(100)
        assert world.now < 2


async def fails() -> None:
    raise KeyError("the stock")


def test_an_exception_that_is_retrieved_late_is_no_failure() -> None:
    async def start() -> asyncio.Task[None]:
        return asyncio.create_task(fails())

    async def application(_: net.Net) -> None:
        asyncio.get_running_loop().set_exception_handler(
            lambda _, why: seen.append(why["exception"])
        )
        await dropped(fails)

    seen: list[BaseException] = []
    with World() as world:
        task = world.run(start())
        world.run_for(100)
        with pytest.raises(KeyError):
            world.run(task)
        world.start("bob", application)
        world.run_for(1)
    assert len(seen) == 1


@pytest.mark.parametrize("turns", range(12))
def test_an_exception_that_is_on_its_way_when_the_test_ends_is_no_failure(turns: int) -> None:
    async def application(_: net.Net) -> None:
        while True:
            done, _pending = await asyncio.wait([asyncio.create_task(fails())])
            assert done.pop().exception()

    async def test() -> None:
        for _ in range(turns):
            await asyncio.sleep(0)

    with World() as world:
        world.start("bob", application)
        world.run(test())


def test_the_errors_that_a_crash_causes_or_cuts_short_are_no_failures() -> None:
    async def application(peer: net.Net) -> None:
        await held(asyncio.create_task(peer.request(bob.key, "topic", timeout=1)))

    with World() as world:
        bob = world.open("bob")
        world.start("alice", application)
        world.run(dropped(lambda: in_group(bob.run)))
        world.run_for(5)
        world.crash("alice")
        world.crash("bob")
        world.run_for(5)


def test_a_failed_test_shows_the_exception_that_may_have_caused_it() -> None:
    with pytest.raises(TimeoutError, match=r"(?s)may be the cause.*the stock"), World() as world:
        world.start("bob", lambda _: STARTS["held task"](fails))
        world.run(forever(), timeout=10)


def test_the_fixture_fails_the_test_itself(tmp_path: Path) -> None:
    tests = """
import asyncio

async def audit():
    assert False, "the stock is negative"

async def shop(peer):
    task = asyncio.create_task(audit())
    await asyncio.Event().wait()

async def test_inside(world):
    world.start("shop", shop)
    await asyncio.sleep(1)

def test_outside(world):
    world.start("shop", shop)
    world.run_for(1)
    assert False
"""
    output = run_pytest(tmp_path, tests, "-rN")
    assert "2 failed in" in output and output.count("never retrieved, in shop") == 2


def orders(test: Callable[[World, list[str]], object]) -> list[str]:
    """Returns what the test logs with each of some seeds, which must repeat it."""

    def run(seed: int) -> str:
        log: list[str] = []
        with World(seed, record=False) as world:
            test(world, log)
            world.run_for(5)
        return "".join(log)

    found = [run(seed) for seed in range(12)]
    assert found == [run(seed) for seed in range(12)]
    return found


def test_the_seed_orders_the_messages_of_different_senders() -> None:
    def test(world: World, log: list[str]) -> None:
        async def server(peer: net.Net) -> None:
            peer.on("")(lambda message: log.append(message.text))
            await peer.run()

        async def send() -> None:
            await asyncio.gather(alice.send(to, "a"), alice.send(to, "b"), bob.send(to, "X"))

        to = world.start("server", server).key
        alice, bob = world.open("alice"), world.open("bob")
        world.introduce("alice", "server")
        world.introduce("bob", "server")
        world.run_for(5)
        world.run(send())

    found = orders(test)
    assert found[0][0] == "a" and "Xab" in found
    assert {it.replace("X", "") for it in found} == {"ab"}


def test_the_seed_orders_the_deliveries_and_the_answers_of_one_sender() -> None:
    def test(world: World, log: list[str]) -> None:
        async def worker(peer: net.Net, name: str) -> None:
            peer.on("job")(lambda _: log.append(name))
            await peer.run()

        async def ask(name: str) -> None:
            await boss.request(keys[name], "job")
            log.append(name.upper())

        async def ask_all() -> None:
            await asyncio.gather(*map(ask, keys))

        boss, keys = world.open("boss"), {}
        for name in "ab":
            world.start(name, lambda peer, name=name: worker(peer, name))
            keys[name] = world.introduce("boss", name)
        world.run_for(5)
        world.run(ask_all())

    found = orders(test)
    assert {it[:2] for it in found} == {"ab", "ba"} and {it[2:] for it in found} == {"AB", "BA"}


def test_the_seed_orders_peers_but_not_the_callbacks_of_one() -> None:
    def test(world: World, log: list[str]) -> None:
        async def application(names: str) -> None:
            for name in names:
                asyncio.get_running_loop().call_soon(log.append, name)

        world.start("alice", lambda _: application("ab"))
        world.start("bob", lambda _: application("XY"))

    found = orders(test)
    assert found[0] == "abXY" and len(set(found)) > 3
    assert all(it.index("a") < it.index("b") and it.index("X") < it.index("Y") for it in found)


def test_the_seed_orders_timers_with_the_same_deadline() -> None:
    def test(world: World, log: list[str]) -> None:
        async def application(_: net.Net) -> None:
            for delay, name in [(1, "a"), (1, "b"), (1 + 1e-7, "c")]:
                asyncio.get_running_loop().call_later(delay, log.append, name)

        world.start("bob", application)

    assert set(orders(test)) == {"abc", "bac"}


def test_as_completed_starts_its_coroutines_in_their_order() -> None:
    async def work(number: int) -> None:
        started.append(number)

    async def test() -> None:
        for done in asyncio.as_completed([work(number) for number in range(20)]):
            await done

    started: list[int] = []
    with World(1) as world:
        world.run(test())
    assert started == list(range(20))


def read_in_world(seed: int, read: Callable[[], Any]) -> Any:
    async def application(_: net.Net) -> None:
        await asyncio.sleep(86_400)
        values.append(read())

    values: list[Any] = []
    with World(seed) as world:
        world.start("bob", application)
        world.run_for(86_401)
    return values[0]


def reseeded() -> float:
    random.seed()
    return random.random()


@pytest.mark.parametrize(
    "draw",
    [
        random.random,
        reseeded,
        lambda: random.Random().random(),
        lambda: uuid.uuid4(),
        lambda: secrets.token_hex(),
        lambda: os.urandom(8),
        lambda: numpy.random.random(),
        lambda: numpy.random.default_rng().random(),
    ],
)
def test_the_seed_governs_random_numbers_and_spares_the_users(draw: Callable[[], Any]) -> None:
    state = random.getstate()
    assert read_in_world(1, draw) == read_in_world(1, draw) != read_in_world(2, draw)
    assert random.getstate() == state


@dataclass
class Order:
    clock = time.time
    placed: float = field(default_factory=time.time)
    dated: datetime = field(default_factory=datetime.now)


def by_default(clock: Any = time.time, *, other: Any = time.time) -> float:
    return max(clock(), other())


SECOND_DAY = datetime(2025, 1, 2, tzinfo=UTC).timestamp()


@pytest.mark.parametrize(
    "read",
    [
        lambda: time.time(),
        lambda: time.time_ns() / 1e9,
        lambda: time.mktime(time.localtime()),
        lambda: datetime.strptime(time.strftime("%Y %j %H %M"), "%Y %j %H %M").timestamp(),
        lambda: SECOND_DAY - 86_400 + monotonic(),
        lambda: SECOND_DAY - 86_400 + time.perf_counter(),
        lambda: datetime.now(UTC).timestamp(),
        lambda: datetime.today().timestamp(),
        lambda: pickle.loads(pickle.dumps(datetime.now())).timestamp(),
        lambda: Order().placed,
        lambda: Order().dated.timestamp(),
        lambda: Order().clock(),
        by_default,
    ],
)
def test_the_clocks_show_the_time_of_the_world_only_inside_it(read: Callable[[], float]) -> None:
    assert read_in_world(1, read) == pytest.approx(SECOND_DAY, abs=0.01)
    assert read() != pytest.approx(SECOND_DAY, abs=0.01) and date.today().year > 2024
    assert type(time.time) is type(monotonic) is type(datetime.now) is type(len)


def test_a_blocking_wait_takes_simulated_time() -> None:
    async def test() -> None:
        time.sleep(3600)
        assert 3600 <= world.now < 3601
        end = monotonic() + 0.001
        while monotonic() < end:
            pass

    with World() as world:
        world.open("alice"), world.open("bob")
        world.drop_if(lambda packet: time.time() < 0)
        world.run(test())


def test_a_mock_of_the_clock_stays(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(time, "time", lambda: 7.0)
    assert read_in_world(1, lambda: time.time()) == time.time() == 7


@pytest.mark.parametrize(
    "escape", ["to_thread", "Thread", "earlier thread", "socket", "earlier socket", "subprocess"]
)
@pytest.mark.parametrize("action", ["always", "error"])
def test_a_real_thread_or_socket_is_reported(escape: str, action: Any) -> None:
    async def application(_: net.Net) -> None:
        loop = asyncio.get_running_loop()
        with contextlib.suppress(Exception):
            match escape:
                case "to_thread":
                    await asyncio.to_thread(int)
                case "Thread":
                    threading.Thread().start()
                case "earlier thread":
                    pool.submit(loop.call_soon_threadsafe, int).result()
                case "socket":
                    socket.socket().close()
                case "earlier socket":
                    loop.add_reader(one, pytest.fail)
                case _:
                    subprocess.run([sys.executable, "-Sc", ""])

    one, other = socket.socketpair()
    with one, other, ThreadPoolExecutor(1) as pool, World() as world:
        pool.submit(int).result()
        world.start("bob", application)
        expected = pytest.raises if action == "error" else pytest.warns
        what = "thread" if "thread" in escape.lower() else escape.split()[-1]
        with expected(WorldWarning, match=f"a real {what}"), warnings.catch_warnings(action=action):
            world.run_for(1)
        world.crash("bob")
        other.send(b"for a dead reader")
        if action == "always":
            world.run_for(1)


def test_an_assertion_in_a_handler_is_reported() -> None:
    async def application(peer: net.Net) -> None:
        @peer.on("order")
        def order(message: net.Question) -> None:
            assert int(message.text) > 0, "the stock is negative"

        await peer.run()

    with World() as world:
        alice, _ = world.open("alice"), world.start("bob", application)
        to = world.introduce("alice", "bob")
        with warnings.catch_warnings(action="error"):
            with pytest.raises(net.Unanswered, match="ValueError"):
                world.run(alice.request(to, "order", "many"))
            with pytest.raises(AssertionError, match=r"(?s)the stock is negative.*in bob"):
                world.run(alice.request(to, "order", "-1"))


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
