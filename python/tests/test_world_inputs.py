"""A world supplies clocks and `random`, and reports what it cannot simulate."""

from __future__ import annotations

import asyncio
import contextlib
import os
import pickle
import random
import secrets
import socket
import subprocess
import sys
import threading
import time
import uuid
import warnings
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from datetime import UTC, date, datetime
from time import monotonic
from typing import Any

import numpy
import pytest
from peerglass import PeerglassError, net
from peerglass.world import World, WorldWarning
from worlds import read_in_world


def reseeded() -> float:
    random.seed()
    return random.random()


@pytest.mark.parametrize(
    "draw",
    [
        random.random,
        reseeded,
        lambda: random.Random().random(),
    ],
)
def test_the_seed_governs_random_numbers_and_spares_the_users(draw: Callable[[], Any]) -> None:
    state = random.getstate()
    assert read_in_world(1, draw) == read_in_world(1, draw) != read_in_world(2, draw)
    assert random.getstate() == state


@pytest.mark.parametrize(
    "draw",
    [
        lambda: uuid.uuid4(),
        lambda: secrets.token_hex(),
        lambda: os.urandom(8),
        lambda: random.SystemRandom().random(),
    ],
)
def test_keys_and_ids_stay_unique(draw: Callable[[], Any]) -> None:
    assert read_in_world(1, draw) != read_in_world(1, draw)


def test_numpy_keeps_the_seed_of_the_test() -> None:
    numpy.random.seed(3)
    assert read_in_world(1, numpy.random.random) == numpy.random.RandomState(3).random()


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


CLOCKS: dict[str, Callable[[], float]] = {
    "time": lambda: time.time(),
    "time_ns": lambda: time.time_ns() / 1e9,
    "monotonic": lambda: monotonic(),
    "perf_counter": lambda: time.perf_counter(),
    "datetime": lambda: datetime.now(UTC).timestamp(),
}


def readings(clock: str, **options: Any) -> list[float]:
    async def application(_: net.Net) -> None:
        for pause in (0.1, 3600, 0):
            found.append(CLOCKS[clock]())
            await asyncio.sleep(pause)

    found: list[float] = []
    with World(7, **options) as world:
        world.start("bob", application)
        world.run_for(3601)
    return found


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize("clock", CLOCKS)
def test_without_a_date_the_clocks_go_on_from_the_real_ones(clock: str) -> None:
    before, (first, second, third), after = CLOCKS[clock](), readings(clock), CLOCKS[clock]()
    # A token from before the run is neither from the future nor expired.
    assert before <= first <= after + 1.001
    assert second - first >= 0.1 and third - second == pytest.approx(3600, abs=0.001)


@pytest.mark.parametrize("clock", ["time", "monotonic"])
def test_the_time_between_readings_does_not_depend_on_the_date(clock: str) -> None:
    runs = [readings(clock, date=it) for it in (None, "1971-01-01", "2200-01-01")]
    assert len({(second - first, third - first) for first, second, third in runs}) == 1


def test_a_world_logs_the_date_that_repeats_its_run(caplog: pytest.LogCaptureFixture) -> None:
    readings("monotonic")
    assert not caplog.records
    first = readings("datetime")
    (text,) = caplog.messages
    assert text.startswith("bob reads the date")
    assert readings("datetime", date=text.split('"')[1]) == first and caplog.messages == [text]


@pytest.mark.parametrize(
    "given", ["2025-01-02", "2025-01-02T01:00+01:00", datetime(2025, 1, 2), date(2025, 1, 2)]
)
def test_a_date_is_in_utc_unless_it_has_a_zone(given: Any) -> None:
    assert readings("time", date=given)[0] == pytest.approx(SECOND_DAY, abs=0.01)


def test_a_date_that_cannot_apply_is_refused() -> None:
    with pytest.raises(PeerglassError, match="pass a datetime"):
        World(date="tomorrow")
    with pytest.raises(PeerglassError, match="the clocks are real"):
        World(date="2030-01-01", isolated=False)


def test_a_test_can_measure_its_real_time() -> None:
    async def test() -> float:
        start = time.perf_counter()
        await asyncio.sleep(3600)
        return time.perf_counter() - start

    with World() as world:
        start = time.perf_counter()
        assert 0 < world.run(test()) <= time.perf_counter() - start


def test_all_runs_of_a_hunt_have_one_date() -> None:
    years = set[int]()
    World.hunt(lambda _: years.add(datetime.now(UTC).year), runs=2, max_faults=0)
    assert years == {2025}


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
    with World(1, date="2030-01-01") as world:
        run(world, alone)
        world.run_for(3.5)
    with World(1, date="2030-01-01") as world, World(1) as other:
        run(world, together)
        run(other, [])
        world.run_for(1.5)
        other.run_for(10)
        other.crash("bob")
        world.run(nested())
        world.run_for(2)
    assert len(alone) == 3 and together == alone
