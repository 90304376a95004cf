"""Hunts find the mistakes that are planted in an application, and nothing without them."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import gc
import json
import pickle
import random
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from peerglass import PeerglassError, net
from peerglass.net.testing import assert_eventually
from peerglass.world import World, WorldFound
from sizes import long_after, sized
from test_net_testing import run_pytest
from worlds import deliver


def bank(mistake: str = "", extra_steps: int = 0, timeout: float = 30) -> Callable[[World], Any]:
    """Returns a test in which two customers pay into a bank, and one asks for the balance."""

    async def test(world: World) -> None:
        ledger: list[tuple[str, int]] = []  # the bank's disk

        async def write(message: net.Message) -> None:
            for _ in range(1 + extra_steps):
                await asyncio.sleep(0.005)
            if mistake == "counts twice" or message.id not in dict(ledger):
                ledger.append((message.id, message.value))

        async def audit() -> None:
            while True:
                await asyncio.sleep(1)
                total = sum(amount for _, amount in ledger)
                assert total <= 7, "money from nowhere"

        async def teller(peer: net.Net) -> None:
            tasks = [asyncio.create_task(audit())]
            async for item in peer:
                if isinstance(item, net.Question):
                    item.answer(sum(amount for _, amount in ledger))
                elif not isinstance(item, net.Message):
                    continue
                elif mistake == "accepts first":
                    item.accept()
                    await write(item)
                elif mistake == "writes in the background":
                    tasks.append(asyncio.create_task(write(item)))
                    item.accept()
                elif mistake == "relies on clean-up":
                    item.accept()
                    try:
                        await asyncio.sleep(0.005)
                    finally:
                        ledger.append((item.id, item.value))
                else:
                    await write(item)
                    item.accept()

        async def customer(peer: net.Net, amount: int) -> None:
            if mistake == "assumes a short backoff":
                await asyncio.sleep(random.random() if amount == 3 else 0.9)
            key = None if mistake == "pays again" else "payment"
            await (await peer.send(to, amount, key=key)).delivered()

        async def is_complete() -> bool:
            await asyncio.sleep(3)
            try:
                return (await reader.request(to, "balance", timeout=1)).value == 7
            except net.Unanswered:
                if mistake == "never retries":
                    raise
                return False

        to = world.start("bank", teller).key
        reader = world.open("reader")
        world.start("alice", lambda peer: customer(peer, 3))
        world.start("bob", lambda peer: customer(peer, 4))
        for name in ("reader", "alice", "bob"):
            world.introduce(name, "bank")
        await assert_eventually(is_complete, timeout=timeout)
        await asyncio.sleep(2)
        if mistake.startswith("assumes"):
            assert [amount for _, amount in ledger] == [3, 4]

    return test


# Each mistake, with the kinds of the faults that it needs.
MISTAKES = {
    "accepts first": ["crash"],
    "writes in the background": ["crash"],
    "relies on clean-up": ["crash"],
    "counts twice": ["crash"],
    "pays again": ["crash"],
    "never retries": ["partition"],
    "assumes an order": [],
    "assumes a short backoff": [],
}
ONE_OF_EACH_CAUSE = (
    "accepts first",
    "never retries",
    "assumes an order",
    "assumes a short backoff",
)


def hunt(mistake: str, seed: int = 2, **options: Any) -> WorldFound:
    """Limits the faults to what the correct bank survives within the timeout of its test."""
    limits = {"kinds": MISTAKES[mistake], "max_faults": 3, "max_outage": 2}
    return World.hunt(bank(mistake), seed=seed, runs=1000, **limits, **options)


hunted = functools.cache(hunt)
"""For tests that only read the result."""


@pytest.mark.parametrize("seed", sized([2], range(1, 6)))
@pytest.mark.parametrize(
    "mistake",
    [
        pytest.param(it, marks=() if it in ONE_OF_EACH_CAUSE else pytest.mark.long)
        for it in MISTAKES
    ],
)
def test_a_planted_mistake_is_found_shrunk_and_repeated(
    mistake: str, seed: int, tmp_path: Path
) -> None:
    found = hunted(mistake, seed)
    assert found.broken and not found.gaps and found.runs > 1
    assert [fault["kind"] for fault in found.path] == MISTAKES[mistake]
    again = World.recheck(bank(mistake), found.save(tmp_path / "bug.json"))
    assert (again.broken, again.path, again.runs) == (found.broken, found.path, 1)
    assert not World.recheck(bank(), found, runs=5)


def test_the_correct_application_survives_all_kinds_of_faults() -> None:
    shares: list[float] = []
    found = World.hunt(bank(timeout=600), runs=sized(40, 1000), progress=shares.append)
    assert not found, found
    assert list(found.faults) == ["lost", "copied", "crash", "early", "partition"]
    assert all(found.faults.values()) and shares[-1] == 1
    assert str(found).startswith(f"no failure found in {found.runs:,} runs (faults injected: ")
    with pytest.raises(PeerglassError, match="no counterexample"):
        found.replay()


def test_the_report_names_the_line_of_the_crash_and_is_the_same_every_time() -> None:
    found = hunted("accepts first", 2)
    assert str(found) == str(hunt("accepts first"))
    assert isinstance(found.error, AssertionError) and found.seed == 0
    assert "test_world_hunt.py:" in (line := str(found).splitlines()[1])
    assert "bank crashes, and restarts after 0.00" in line
    assert found.replay().title == "World with seed 0"


@pytest.mark.parametrize(
    "mistake", [pytest.param("counts twice", marks=pytest.mark.long), "assumes an order"]
)
def test_recheck_finds_a_bug_that_a_change_has_only_moved(mistake: str) -> None:
    found = hunted(mistake, 2)
    assert World.recheck(bank(mistake, extra_steps=2), found).broken


def shop(way: str, without_cart: Callable[[Any], object]) -> Callable[[World], Any]:
    """Returns a test that asserts nothing, of a shop that loses its cart in a crash."""

    def new_handler() -> Callable[[Any], object]:
        seen: set[str] = set()

        async def handle(item: Any) -> None:
            await asyncio.sleep(0.01)
            seen.add(item.text)
            if "open" not in seen:
                without_cart(item)

        return handle

    return lambda world: deliver(world, way, new_handler)


def looks_up(_: object) -> None:
    dict[str, int]()["cart"]


def refuses(_: object) -> None:
    raise KeyError("cart")


def answers_and_raises(question: net.Question) -> None:
    question.answer("paid")
    raise KeyError("cart")


CRASHES: dict[str, Any] = {"kinds": "crash", "max_outage": 1}


@pytest.mark.parametrize(
    ("way", "mistake"),
    [
        ("message", looks_up),
        pytest.param("message", refuses, marks=pytest.mark.long),
        pytest.param("request", looks_up, marks=pytest.mark.long),
        pytest.param("redelivered message", looks_up, marks=pytest.mark.long),
        pytest.param("broadcast", looks_up, marks=pytest.mark.long),
        pytest.param("call", answers_and_raises, marks=pytest.mark.long),
    ],
)
def test_a_handlers_exception_that_needs_a_fault_is_found(
    way: str, mistake: Any, tmp_path: Path
) -> None:
    found = World.hunt(shop(way, mistake), runs=200, **CRASHES)
    assert isinstance(found.error, KeyError) and len(found.path) == 1 and not found.gaps
    assert "only with faults, raised by a handler in bob" in str(found)
    again = World.recheck(shop(way, mistake), found.save(tmp_path / "bug.json"))
    assert (again.broken, again.runs) == (found.broken, 1)
    assert not World.recheck(shop(way, id), found, runs=3)


@pytest.mark.parametrize("way", ["request", "redelivered message"])
def test_a_handler_may_refuse_on_purpose_after_a_fault(
    way: str, caplog: pytest.LogCaptureFixture
) -> None:
    assert not World.hunt(shop(way, refuses), runs=15, **CRASHES)
    assert "KeyError" in caplog.text


def passes_on_an_accident(future: asyncio.Future[None]) -> None:
    try:
        looks_up(future)
    except KeyError as why:
        future.set_exception(why)


def sets_a_refusal(future: asyncio.Future[None]) -> None:
    future.set_exception(KeyError("cart"))


def schedules_a_refusal(future: asyncio.Future[None]) -> None:
    future.get_loop().call_soon(future.set_exception, KeyError)


@pytest.mark.parametrize(
    ("settle", "is_plain", "is_awaited"),
    [
        (sets_a_refusal, False, False),
        (sets_a_refusal, False, True),
        pytest.param(sets_a_refusal, True, True, marks=pytest.mark.long),
        (schedules_a_refusal, True, True),
        (passes_on_an_accident, False, True),
    ],
)
def test_a_handler_may_refuse_through_a_future(
    settle: Any, is_plain: bool, is_awaited: bool, caplog: pytest.LogCaptureFixture
) -> None:
    def new_handler() -> Callable[[Any], object]:
        seen: set[str] = set()

        async def handle(item: Any) -> None:
            await asyncio.sleep(0.01)
            seen.add(item.text)
            if "open" not in seen:
                loop = asyncio.get_running_loop()
                future = asyncio.Future[None]() if is_plain else loop.create_future()
                loop.call_later(0.01, settle, future) if is_awaited else settle(future)
                await asyncio.wait_for(future, 1)

        return handle

    found = World.hunt(
        lambda world: deliver(world, "request", new_handler), runs=sized(8, 15), **CRASHES
    )
    assert bool(found) == (settle is passes_on_an_accident) and "KeyError" in caplog.text


@pytest.mark.parametrize("folder", long_after(1, ["site-packages", "src"]))
@pytest.mark.parametrize(("name", "is_found"), [("require_cart", False), ("__getitem__", True)])
def test_a_refusal_does_not_depend_on_a_path(name: str, is_found: bool, folder: str) -> None:
    names: dict[str, Any] = {"__name__": "carts"}
    exec(compile(f"def {name}(item): raise KeyError", f"/{folder}/carts.py", "exec"), names)
    found = World.hunt(shop("request", lambda it: names[name](it)), runs=sized(8, 15), **CRASHES)
    assert isinstance(found.error, KeyError) == is_found


def test_an_exception_that_another_seed_has_without_faults_is_no_finding() -> None:
    def test(world: World) -> Any:
        def handle(item: object) -> None:
            if world.seed == 7 or world._crashes["bob"] > 1:
                raised_in.add(world.seed)
                looks_up(item)

        return deliver(world, "message", lambda: handle)

    raised_in: set[int] = set()
    assert not World.hunt(test, runs=10, **CRASHES) and raised_in > {7}


async def idle(_: net.Net) -> None:
    await asyncio.sleep(1)


def test_a_bug_that_needs_two_crashes_keeps_both() -> None:
    def test(world: World) -> None:
        async def application(peer: net.Net) -> None:
            starts.append(world.now)
            await idle(peer)

        starts: list[float] = []
        world.start("bob", application)
        world.run_for(300)
        assert len(starts) < 3

    assert [it["kind"] for it in World.hunt(test, runs=200).path] == ["crash", "crash"]


def test_a_hunt_does_not_restart_a_peer_that_the_test_has_crashed() -> None:
    async def test(world: World) -> None:
        world.start("bob", idle)
        await asyncio.sleep(2)
        world.crash("bob")
        await asyncio.sleep(60)
        assert len(asyncio.all_tasks()) == 2 and "bob" not in world._processes

    assert not World.hunt(test, runs=30, kinds="crash")


def test_may_crash_spares_the_peers_that_the_test_uses() -> None:
    async def test(world: World) -> None:
        alice, _ = world.start("alice", idle), world.start("bob", idle)
        await asyncio.sleep(2)
        await alice.people()

    assert "leave it out of `may_crash`" in str(World.hunt(test, runs=50))
    assert not World.hunt(test, runs=20, may_crash="bob")
    with pytest.raises(PeerglassError, match="'bbo', which has no application: choose from alice"):
        World.hunt(test, may_crash=["bbo"])


def test_a_result_that_cannot_be_relied_on_is_true_and_says_why() -> None:
    def lonely(world: World) -> None:
        world.open("alice")
        world.run_for(1)

    def forgets_to_reset(_: World) -> None:
        runs.append(None)
        assert len(runs) < 3

    async def uses_a_thread(_: World) -> None:
        async with asyncio.TaskGroup() as group:
            group.create_task(asyncio.to_thread(int))

    runs: list[None] = []
    found = World.hunt(lonely, runs=5, kinds=["crash", "healing-partition"])
    assert found and not found.broken and "no fault was injected" in str(found)
    assert "keeps state between runs" in World.hunt(forgets_to_reset, runs=5).gaps[0]
    assert "a real thread" in str(World.hunt(uses_a_thread, "10s"))
    crash = hunted(sized("accepts first", "pays again"), 2)
    assert "no run could inject all faults" in World.recheck(lonely, crash, runs=3).gaps[0]


def test_a_skip_or_a_timeout_of_pytest_ends_a_hunt(tmp_path: Path) -> None:
    with pytest.raises(pytest.skip.Exception):
        World.hunt(lambda _: pytest.skip(), runs=2)
    tests = """
import signal, pytest
from peerglass.world import World

@pytest.mark.skipif(not hasattr(signal, "SIGALRM"), reason="a timeout would end the process")
@pytest.mark.timeout(600, method="signal")
def test_hangs():
    async def application(peer):
        signal.raise_signal(signal.SIGALRM)

    def test(world):
        world.start("bob", application)
        world.run_for(1)

    with pytest.raises(pytest.fail.Exception, match="Timeout"):
        World.hunt(test, runs=2)
"""
    output = run_pytest(tmp_path, tests, "-p", "pytest_timeout")
    assert "1 passed" in output or "1 skipped" in output


def test_wrong_arguments_are_named() -> None:
    with pytest.raises(PeerglassError, match="did you mean `crash`"):
        World.hunt(bank(), kinds=["crahs"])
    with pytest.raises(PeerglassError, match=r"with a world alone .*'tmp_path'"):
        World.hunt(lambda world, tmp_path: None)  # type: ignore
    with pytest.raises(PeerglassError, match="`max_outage` is 0"):
        World.hunt(bank(), max_outage=0)


def test_a_saved_file_is_read_as_editors_save_it_or_refused_with_the_cause(tmp_path: Path) -> None:
    test = bank("pays again")
    file = hunt("pays again", transports={"radio": 0.2}).save(tmp_path / "bug.json")
    text = file.read_text()
    file.write_text(text.replace("\n", "\r\n"), encoding="utf-16")
    assert World.recheck(test, file, runs=1).broken
    saved = json.loads(text)
    damaged = {
        text[:50]: "is not JSON",
        "[]": "`format`",
        json.dumps(saved | {"version": 2}): "version 2",
        json.dumps(saved | {"seed": -1}): "`seed`",
        json.dumps(saved | {"faults": [saved["faults"][0] | {"kind": "flood"}]}): "`faults`",
    }
    for contents, cause in damaged.items():
        file.write_text(contents)
        with pytest.raises(PeerglassError, match=cause):
            World.recheck(test, file)
    with pytest.raises(PeerglassError, match="cannot read the counterexample"):
        World.recheck(test, tmp_path / "none.json")


@pytest.mark.parametrize("kinds", [[], ["crash"]])
def test_a_result_without_a_failure_is_unpickled_also_as_0_1_4_wrote_it(kinds: list[str]) -> None:
    found = World.hunt(lambda _: None, runs=2, kinds=kinds)
    new = pickle.dumps(found)
    del found._result
    old = pickle.dumps(found, 0).replace(b"_world.found", b"_world_found")
    assert bool(pickle.loads(old)) == bool(pickle.loads(new)) == bool(kinds)


@pytest.mark.parametrize("delay", [None, 0.01])
def test_a_crash_can_precede_a_callback(delay: float | None, tmp_path: Path) -> None:
    async def test(world: World) -> None:
        async def store(peer: net.Net) -> None:
            loop = asyncio.get_running_loop()
            async for item in peer:
                if isinstance(item, net.Message):
                    item.accept()
                    if delay is None:
                        loop.call_soon(orders.append, item.text)
                    else:
                        loop.call_later(delay, orders.append, item.text)

        orders: list[str] = []
        alice, _ = world.open("alice"), world.start("bob", store)
        await (await alice.send(world.introduce("alice", "bob"), "rolls")).delivered()
        await asyncio.sleep(10)
        assert orders

    found = World.hunt(test, runs=40, **CRASHES)
    assert "bob is about to run the callback list.append" in str(found)
    assert World.recheck(test, found.save(tmp_path / "bug.json"), runs=1).broken


@pytest.mark.parametrize("is_task", [False, True])
def test_a_crash_may_come_between_an_exception_and_its_handler(is_task: bool) -> None:
    async def parse() -> None:
        raise ValueError

    async def application(_: net.Net) -> None:
        future = asyncio.create_task(parse()) if is_task else asyncio.Future[None]()
        if not is_task:
            asyncio.get_running_loop().call_later(1, future.set_exception, ValueError())
        with pytest.raises(ValueError):
            await future

    def test(world: World) -> None:
        world.start("bob", application)
        world.run_for(5)

    assert not (found := World.hunt(test, runs=12, **CRASHES)), found


@pytest.mark.parametrize("result", [False, (False, "why"), True, None, 0])
def test_a_test_fails_by_returning_false(result: object) -> None:
    async def test(world: World) -> object:
        return result

    for form in (test, lambda world: result):
        found = World.hunt(form, runs=1, max_faults=0)
        assert bool(found) == ("False" in str(result)) and not found.gaps


@pytest.mark.filterwarnings("ignore:.*never awaited")
def test_an_assertion_that_is_not_awaited_fails() -> None:
    async def test(world: World) -> None:
        _ = assert_eventually(lambda: True)

    found = World.hunt(test, runs=1, max_faults=0)
    assert "checked nothing" in str(found.broken) and not found.gaps


@pytest.mark.parametrize("condition", [lambda: (False, "why"), lambda: (False for _ in "a")])
def test_a_condition_that_is_always_true_warns(condition: Callable[[], object]) -> None:
    with World() as world, pytest.warns(UserWarning, match="the condition returned"):
        world.run(assert_eventually(condition))


@pytest.mark.filterwarnings("ignore:.*never awaited")
@pytest.mark.parametrize("is_async", [False, True])
def test_a_condition_that_does_not_await_its_coroutines_fails(is_async: bool) -> None:
    async def is_ready(_: str) -> bool:
        return False

    def are_ready() -> bool:
        return all(is_ready(it) for it in ("alice", "bob"))

    async def are_ready_later() -> bool:
        await asyncio.sleep(1)
        return are_ready()

    def test(world: World) -> None:
        world.run(assert_eventually(are_ready_later if is_async else are_ready))

    with pytest.raises(AssertionError, match=r"never awaited `.*is_ready`"), World() as world:
        test(world)
    assert "never awaited" in str(World.hunt(test, runs=1, max_faults=0).broken)


@pytest.mark.filterwarnings("ignore:.*never awaited")
def test_a_condition_is_not_blamed_for_another_coroutine() -> None:
    async def condition() -> bool:
        gc.collect()
        return await asyncio.sleep(2, True)

    async def application(_: net.Net) -> None:
        await asyncio.sleep(1)
        _ = asyncio.sleep(1)

    with World() as world:
        world.start("bob", application)
        garbage: list[object] = [asyncio.sleep(1)]
        garbage.append(garbage)
        del garbage
        world.run(assert_eventually(condition))


@pytest.mark.parametrize("is_in_handler", [False, True])
@pytest.mark.parametrize("end", [sys.exit, pytest.fail])
def test_an_exit_or_a_failure_of_pytest_is_shrunk_and_saved(
    end: Any, is_in_handler: bool, tmp_path: Path
) -> None:
    def test(world: World) -> None:
        world.run(shop("request", lambda _: is_in_handler and end("planted"))(world))
        if not is_in_handler and world._crashes["bob"] > 1:
            end("planted")

    found = World.hunt(test, runs=30, **CRASHES)
    assert "planted" in str(found.broken) and len(found.path) == 1 and not found.gaps
    assert World.recheck(test, found.save(tmp_path / "bug.json"), runs=1).broken == found.broken


def test_a_peer_also_crashes_while_it_is_idle(tmp_path: Path) -> None:
    async def shop(peer: net.Net) -> None:
        carts: dict[str, int] = {}
        peer.on("put")(lambda request: carts.update({request.text: 1}))
        peer.on("get")(lambda request: carts[request.text])
        await peer.run()

    async def test(world: World) -> None:
        world.start("shop", shop)
        alice, to = world.open("alice"), world.introduce("alice", "shop")
        with contextlib.suppress(PeerglassError, TimeoutError):
            await alice.request(to, "put", "rolls")
            await asyncio.sleep(40)
            await alice.request(to, "get", "rolls")

    found = World.hunt(test, runs=60, kinds=["crash"], max_faults=1)
    assert isinstance(found.error, KeyError) and not found.gaps
    assert World.recheck(test, found.save(tmp_path / "idle.json"), runs=1).path == found.path


def test_the_crash_of_a_peer_that_has_slept_drops_no_callback_of_another() -> None:
    async def shop(peer: net.Net) -> None:
        async for item in peer:
            if isinstance(item, net.Message):
                time.sleep(1)
                world.crash("shop")

    async def test() -> None:
        world.start("shop", shop)
        sent = await world.open("alice").send(world.introduce("alice", "shop"), "rolls")
        await sent.delivered(timeout=60)

    with World() as world:
        world.run(test())
