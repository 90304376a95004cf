"""Failures that asyncio, a wrapper or an earlier run could hide, and their correct look-alikes."""

from __future__ import annotations

import asyncio
import contextlib
import gc
import threading
import traceback
from collections.abc import AsyncIterator, Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from peerglass import net
from peerglass.net.testing import assert_eventually
from peerglass.world import World
from sizes import long_after

Work = Callable[[], Awaitable[object]]
NO_FAULTS: dict[str, Any] = {"runs": 2, "max_faults": 0}


async def refuse() -> None:
    raise ValueError("the replica is down")


async def write() -> None:
    await asyncio.sleep(1)
    assert not "planted"


async def in_group(work: Work) -> None:
    async with asyncio.TaskGroup() as group:
        group.create_task(work())


async def awaited_later(work: Work) -> None:
    task = asyncio.ensure_future(work())
    await asyncio.sleep(1)
    await task


def running(work: Work) -> Callable[[World], None]:
    def test(world: World) -> None:
        async def application(_: net.Net) -> None:
            await work()

        world.start("bob", application)
        world.run_for(5)

    return test


def handling(handler: Callable[[Any], object]) -> Callable[[World], Any]:
    async def shop(peer: net.Net) -> None:
        peer.on("order")(handler)
        await peer.run()

    async def test(world: World) -> None:
        world.start("shop", shop)
        await world.open("alice").send(world.introduce("alice", "shop"), 1, topic="order")
        await asyncio.sleep(5)

    return test


@pytest.mark.parametrize(
    "start",
    [
        lambda work: asyncio.wait_for(work(), 5),
        lambda work: asyncio.gather(work(), asyncio.sleep(0)),
        in_group,
        awaited_later,
    ],
)
def test_an_injected_crash_may_precede_any_except(start: Callable[[Work], Any]) -> None:
    async def work() -> None:
        with contextlib.suppress(ValueError, ExceptionGroup):
            await start(refuse)

    assert not (found := World.hunt(running(work), runs=12, kinds="crash", max_outage=1)), found


def test_a_hunt_finds_an_exception_that_is_lost_only_after_a_restart() -> None:
    def test(world: World) -> None:
        async def work() -> None:
            tasks.append(asyncio.create_task(refuse() if tasks else asyncio.sleep(0)))
            await asyncio.sleep(1)

        tasks: list[asyncio.Task[None]] = []
        running(work)(world)

    assert "never retrieved" in str(World.hunt(test, runs=9, kinds="crash", max_outage=1).broken)


async def gathers(_: object) -> None:
    await asyncio.gather(refuse(), write())


async def wraps(_: object) -> None:
    try:
        await write()
    except Exception as why:
        raise RuntimeError("the order has failed") from why


def test_gather_does_not_hide_a_handlers_assertion() -> None:
    with pytest.raises(AssertionError, match="planted"), World() as world:
        world.run(handling(gathers)(world))


async def gathers_twice(_: object) -> None:
    await asyncio.gather(asyncio.gather(write(), write()), refuse())


def test_nor_does_a_gather_around_it() -> None:
    with pytest.raises(AssertionError, match="planted"), World() as world:
        world.run(handling(gathers_twice)(world))


async def catches_later(_: object) -> None:
    with pytest.raises(AssertionError):
        await asyncio.create_task(write())


def test_a_crash_before_an_except_accuses_no_handler() -> None:
    assert not World.hunt(handling(catches_later), runs=40, kinds=["crash"], may_crash=["shop"])


async def expects_assertions(_: object) -> None:
    with pytest.raises(AssertionError):
        await asyncio.gather(write(), write())
    assert all(await asyncio.gather(refuse(), write(), return_exceptions=True))
    assert await asyncio.gather(write(), return_exceptions=True) != [None]


@pytest.mark.parametrize("handler", [wraps, expects_assertions])
def test_a_handler_may_catch_an_assertion_on_purpose(handler: Any) -> None:
    with World() as world:
        world.run(handling(handler)(world))


async def rows() -> AsyncIterator[None]:
    try:
        yield await write()
    finally:
        await asyncio.Event().wait()


async def iterates() -> None:
    async for _ in rows():
        pass


async def takes_a_row() -> None:
    await anext(rows(), None)


async def times_out() -> None:
    async with asyncio.timeout(2):
        await iterates()


@pytest.mark.parametrize("is_crashed", [False, True])
@pytest.mark.parametrize("work", [iterates, takes_a_row, times_out])
def test_a_generator_or_a_timeout_hides_no_assertion(work: Work, is_crashed: bool) -> None:
    async def application(peer: net.Net) -> None:
        tasks.append(asyncio.ensure_future(work()))
        await peer.run()

    tasks: list[object] = []
    with pytest.raises((AssertionError, TimeoutError)) as raised, World() as world:
        world.start("bob", application)
        world.run_for(5)
        if is_crashed:
            world.crash("bob")
    assert "planted" in "".join(traceback.format_exception(raised.value))


def test_state_that_outlasts_a_run_is_a_gap() -> None:
    async def store() -> None:
        await asyncio.sleep(1)
        stored.append("rolls")

    async def test(world: World) -> None:
        world.start("shop", lambda _: store())
        await assert_eventually(lambda: stored)

    stored: list[str] = []
    (gap,) = World.hunt(test, **NO_FAULTS).gaps
    assert "keeps state between runs" in gap and "reaches line" in gap


@pytest.mark.parametrize("is_caught", [False, True])
def test_a_failing_finally_hides_no_assertion_of_a_handler(is_caught: bool) -> None:
    def cleans_up(message: Any) -> None:
        try:
            assert message.value, "empty"
        finally:
            del busy[message.value]

    def refuses(message: Any) -> None:
        try:
            assert message.value, "empty"
        except AssertionError:
            del busy[message.value]

    async def shop(peer: Any) -> None:
        peer.on("order")(refuses if is_caught else cleans_up)
        await peer.run()

    async def test(world: World) -> None:
        world.start("shop", shop)
        await world.open("alice").send(world.introduce("alice", "shop"), 0, topic="order")
        await asyncio.sleep(1)

    busy: dict[int, bool] = {}
    assert ("empty" in str(World.hunt(test, runs=1, max_faults=0).broken)) != is_caught


@pytest.mark.parametrize("is_generator", [False, True])
def test_a_clean_up_that_waits_for_ever_hides_no_failure(is_generator: bool) -> None:
    async def items() -> Any:
        try:
            yield
        finally:
            await asyncio.Event().wait()

    async def application(peer: Any) -> None:
        await anext(kept)
        try:
            await peer.run()
        finally:
            if not is_generator:
                await kept.aclose()

    kept = items()
    with pytest.raises(AssertionError, match="own"), World() as world:
        world.start("bob", application)
        world.run_for(1)
        raise AssertionError("own")


def test_a_clean_up_may_wait_for_a_real_thread() -> None:
    async def application(peer: Any) -> None:
        try:
            await peer.run()
        finally:
            loop = asyncio.get_running_loop()
            flushed.append(await loop.run_in_executor(pool, threading.Event().wait, 0.2))

    flushed: list[bool] = []
    with ThreadPoolExecutor() as pool, World() as world:
        world.start("bob", application)
        world.run_for(1)
    assert flushed == [False]


def test_a_real_thread_lets_no_clean_up_hang(monkeypatch: pytest.MonkeyPatch) -> None:
    async def application(peer: Any) -> None:
        try:
            await asyncio.to_thread(int)
            await peer.run()
        finally:
            await asyncio.Event().wait()

    monkeypatch.setattr("peerglass._world.runner._REAL_CLEAN_UP_SECONDS", 0)
    with pytest.raises(AssertionError, match="own"), World() as world:
        with pytest.warns(match="real thread"):
            world.start("bob", application)
            world.run_for(1)
        raise AssertionError("own")


def test_a_world_waits_for_a_thread_that_outlasts_its_task(monkeypatch: pytest.MonkeyPatch) -> None:
    async def application(_: object) -> None:
        await asyncio.to_thread(lambda: ended.append(threading.Event().wait(0.3)))

    ended: list[bool] = []
    monkeypatch.setattr("peerglass._world.runner._REAL_CLEAN_UP_SECONDS", 0)
    with pytest.warns(match="real thread"), World() as world:
        world.start("bob", application)
        world.run_for(1)
    assert ended == [False]


def test_state_that_only_a_recovery_keeps_is_a_gap() -> None:
    async def test(world: World) -> None:
        async def application(_: object) -> None:
            starts.append(world.now)
            if starts[1:] and not repaired:
                repaired.append(True)
                await asyncio.sleep(1)
            await asyncio.sleep(999)

        starts: list[float] = []
        world.start("bob", application)
        await asyncio.sleep(99)

    repaired: list[bool] = []
    (gap,) = World.hunt(test, runs=20, kinds=["crash"]).gaps
    assert "keeps state between runs" in gap


def test_a_run_that_differs_by_chance_is_no_gap() -> None:
    async def test(_: World) -> None:
        if next(entropy):
            await asyncio.sleep(next(entropy))

    entropy = iter([1, 1, 0, 0, 0, 1, 2])
    assert not World.hunt(test, **NO_FAULTS)


async def never() -> None:
    await assert_eventually(lambda: False)


@pytest.mark.parametrize("is_cancelled", [False, True])
@pytest.mark.parametrize("check", [never, lambda: assert_eventually(lambda: False)])
def test_an_unfinished_assertion_is_a_gap(check: Any, is_cancelled: bool) -> None:
    async def test(_: World) -> None:
        task = asyncio.create_task(check())
        await asyncio.sleep(1)
        if is_cancelled:
            task.cancel()

    found = World.hunt(test, **NO_FAULTS)
    assert bool(found) == ("ended during an `assert_eventually`" in str(found)) != is_cancelled


def test_a_coroutine_that_the_test_returns_is_run() -> None:
    async def test(_: World) -> object:
        return write()

    assert "planted" in str(World.hunt(test, **NO_FAULTS).broken)


@pytest.mark.filterwarnings("ignore:the condition returned")
@pytest.mark.parametrize(
    "condition", [lambda: (False, "why"), lambda: (False for _ in "a"), lambda: "".isdigit]
)
def test_a_condition_that_is_always_true_is_a_gap(condition: Callable[[], object]) -> None:
    async def test(_: World) -> None:
        await assert_eventually(condition)

    (gap,) = World.hunt(test, **NO_FAULTS).gaps
    assert "a condition of `assert_eventually` returned" in gap


def test_a_condition_may_wait_for_a_function() -> None:
    async def test(world: World) -> None:
        await assert_eventually(lambda: world.now > 1 and print)

    assert not World.hunt(test, **NO_FAULTS)


def test_the_report_names_an_excused_exception() -> None:
    found = World.hunt(handling(lambda message: message.valeu), **NO_FAULTS)
    assert not found
    assert "excused: a handler raises AttributeError at test_world_hidden_failures.py" in str(found)


async def gives_up() -> None:
    pytest.fail("planted")


def collected(*work: Any) -> Any:
    return asyncio.gather(*work, return_exceptions=True)


async def counts_results(_: object) -> None:
    assert len(await collected(refuse(), write())) == 2


async def stops_collecting(_: object) -> None:
    with contextlib.suppress(TimeoutError):
        await asyncio.wait_for(collected(write(), asyncio.sleep(9)), 2)


@pytest.mark.parametrize(
    "handler",
    [
        lambda _: collected(refuse(), write()),
        lambda _: collected(gives_up()),
        lambda _: collected(asyncio.shield(write())),
        lambda _: collected(asyncio.gather(write())),
        lambda _: collected(collected(write())),
        counts_results,
        stops_collecting,
    ],
)
def test_results_of_gather_that_are_never_read_hide_no_assertion(handler: Any) -> None:
    assert "planted" in str(World.hunt(handling(handler), **NO_FAULTS).broken)


@pytest.mark.parametrize(
    "read",
    long_after(
        2,
        [
            lambda results, _: results[0],
            lambda _, task: task.exception(),
            lambda results, _: [*results],
            lambda results, _: [None] + results,  # noqa: RUF005
            lambda results, _: results.pop(),
            lambda results, _: f"{results}",
        ],
    ),
)
def test_a_handler_may_read_an_assertion_that_gather_returns(read: Any) -> None:
    async def handler(_: object) -> None:
        await collected(refuse())
        task = asyncio.create_task(write())
        seen.append(read(await collected(task), task))

    seen: list[object] = []
    assert not (found := World.hunt(handling(handler), runs=20, may_crash="shop")), found
    assert "planted" in str(seen[0])


async def cleans_up_slowly(work: Work = write) -> None:
    try:
        await work()
    finally:
        await asyncio.sleep(60)


async def catches_in_the_same_function() -> None:
    try:
        try:
            await write()
        finally:
            await asyncio.sleep(60)
    except (KeyError, AssertionError):
        pass


async def catches(work: Work = cleans_up_slowly, kind: Any = AssertionError) -> None:
    try:
        await work()
    except kind:
        return


async def suppresses() -> None:
    with contextlib.suppress(AssertionError):
        await cleans_up_slowly()


async def expects() -> None:
    with pytest.raises(AssertionError, match="planted"):
        await cleans_up_slowly()


async def with_a_slow_sibling() -> None:
    async with asyncio.TaskGroup() as group:
        group.create_task(cleans_up_slowly(asyncio.Event().wait))
        group.create_task(write())


async def catches_from_a_group(work: Work) -> None:
    try:
        await work()
    except* AssertionError:
        pass


@contextlib.asynccontextmanager
async def forgiving() -> AsyncIterator[None]:
    try:
        try:
            yield
        finally:
            await asyncio.sleep(60)
    except AssertionError:
        pass


async def catches_in_a_context_manager() -> None:
    async with forgiving():
        await write()


@pytest.mark.parametrize("is_crashed", [False, True])
@pytest.mark.parametrize(
    "work",
    [
        catches_in_the_same_function,
        catches,
        suppresses,
        expects,
        catches_in_a_context_manager,
        lambda: catches(kind=Exception),
        lambda: catches(lambda: asyncio.create_task(cleans_up_slowly())),
        lambda: catches(lambda: asyncio.wait_for(cleans_up_slowly(), 99)),
        lambda: catches(lambda: asyncio.gather(cleans_up_slowly())),
        lambda: catches(with_a_slow_sibling, ExceptionGroup),
        lambda: catches_from_a_group(with_a_slow_sibling),
        lambda: catches_from_a_group(lambda: in_group(cleans_up_slowly)),
        lambda: assert_eventually(cleans_up_slowly, timeout=99),
    ],
)
def test_an_assertion_may_be_caught_after_a_clean_up(work: Work, is_crashed: bool) -> None:
    with World() as world:
        running(work)(world)
        if is_crashed:
            world.crash("bob")


async def logs_and_raises() -> None:
    try:
        await cleans_up_slowly()
    except Exception as why:
        print(why)
        raise


@pytest.mark.parametrize(
    "work",
    [
        logs_and_raises,
        lambda: cleans_up_slowly(gives_up),
        lambda: catches(kind=KeyError),
        lambda: catches(with_a_slow_sibling),
        lambda: catches(lambda: in_group(cleans_up_slowly)),
        lambda: catches(lambda: collected(cleans_up_slowly())),
        lambda: catches(lambda: asyncio.wait([asyncio.create_task(cleans_up_slowly())])),
    ],
)
def test_an_except_that_will_not_stop_an_assertion_is_no_excuse(work: Work) -> None:
    for test in (running(work), handling(lambda _: work())):
        found = World.hunt(test, **NO_FAULTS)
        assert "planted" in str(found.broken) and "still waiting for a clean-up" in str(found)


def test_an_injected_crash_may_interrupt_the_clean_up_before_any_except() -> None:
    async def work() -> None:
        with contextlib.ExitStack() as stack:
            stack.enter_context(contextlib.suppress(AssertionError))
            try:
                assert not "planted"
            finally:
                await asyncio.sleep(0.01)

    assert not (found := World.hunt(running(work), runs=12, kinds="crash", max_outage=1)), found


def submitted(work: Work = write) -> Any:
    coroutine: Any = work()
    return asyncio.run_coroutine_threadsafe(coroutine, asyncio.get_running_loop())


@pytest.mark.parametrize("keep", [id, [].append, asyncio.wrap_future])
def test_a_concurrent_future_that_is_never_read_hides_no_assertion(keep: Any) -> None:
    test = handling(lambda _: keep(submitted()) is None)
    with pytest.raises(AssertionError, match="planted"), World() as world:
        world.run(test(world))
    assert "planted" in str(World.hunt(test, **NO_FAULTS).broken)


@pytest.mark.filterwarnings("ignore:the test uses a real thread")
def test_a_program_may_read_an_assertion_from_a_concurrent_future() -> None:
    async def test() -> None:
        submitted(refuse)
        submitted().add_done_callback(lambda it: it.exception())
        first, second = submitted(), submitted()
        with pytest.raises(TimeoutError):
            first.result(0)
        with pytest.raises(AssertionError, match="planted"):
            await asyncio.wrap_future(submitted())
        with pytest.raises(AssertionError, match="planted"):
            first.result()
        assert "planted" in str(second.exception())
        assert "planted" in str(await asyncio.to_thread(submitted().exception))

    with World() as world:
        world.run(test(), timeout=None)


def prefetching(after_restart: Callable[[Any], Awaitable[object]]) -> Callable[[World], None]:
    def test(world: World) -> None:
        async def work() -> None:
            starts.append(world.now)
            task = asyncio.create_task(refuse())
            await asyncio.sleep(4)
            await (after_restart(task) if starts[1:] else catches(lambda: task, ValueError))
            await asyncio.Event().wait()

        starts: list[float] = []
        running(work)(world)

    return test


def test_a_restarted_application_gets_the_time_to_reach_its_except() -> None:
    test = prefetching(lambda task: catches(lambda: task, ValueError))
    assert not (found := World.hunt(test, runs=30, kinds="crash")), found


async def catches_and_fails(task: Any) -> None:
    kept = asyncio.create_task(gives_up())
    await catches(lambda: task, ValueError)
    await asyncio.sleep(999, kept)


@pytest.mark.parametrize(
    ("after_restart", "text"),
    [
        (lambda _: asyncio.sleep(0), "still running"),
        (lambda task: task, "the replica is down"),
        (catches_and_fails, "planted"),
    ],
)
def test_that_time_excuses_no_fault_of_the_recovery(after_restart: Any, text: str) -> None:
    assert text in str(World.hunt(prefetching(after_restart), runs=30, kinds="crash").broken)


async def forgets_await() -> None:
    write()  # pyright: ignore[reportUnusedCoroutine]


async def schedules_a_coroutine() -> None:
    asyncio.get_running_loop().call_later(1, write)


async def cancels_before_the_start() -> None:
    task = asyncio.create_task(asyncio.wait_for(write(), 5))
    task.cancel()
    await asyncio.wait([task])


async def sheds_load() -> None:
    backlog = [write()]
    backlog.pop()  # pyright: ignore[reportUnusedCoroutine]


@pytest.mark.filterwarnings("ignore:coroutine 'write' was never awaited")
@pytest.mark.parametrize(
    "work", [forgets_await, schedules_a_coroutine, cancels_before_the_start, sheds_load]
)
def test_a_discarded_coroutine_is_a_gap(work: Work) -> None:
    found = World.hunt(running(work), **NO_FAULTS)
    is_wrong = work in (forgets_await, schedules_a_coroutine)
    assert bool(found) == ("`write` was called but never awaited" in str(found)) == is_wrong


@pytest.mark.parametrize("freed_by", ["application", "collector", "crash"])
def test_a_finalizers_assertion_is_a_gap(freed_by: str, monkeypatch: pytest.MonkeyPatch) -> None:
    class Order:
        def __del__(self) -> None:
            assert not "planted"

    async def work() -> None:
        orders: list[object] = [Order()]
        if freed_by == "collector":
            orders.append(orders)
        elif freed_by == "crash":
            asyncio.get_running_loop().call_later(9, id, orders)
        del orders
        gc.collect(1)

    def test(world: World) -> None:
        running(work)(world)
        world.crash("bob")

    reports: list[object] = []
    monkeypatch.setattr("sys.unraisablehook", lambda it: reports.append(it.exc_type))
    found, is_gap = World.hunt(test, **NO_FAULTS), freed_by == "application"
    gc.collect()
    assert bool(found) == ("a finalizer raises AssertionError" in str(found)) == is_gap
    assert AssertionError in reports
