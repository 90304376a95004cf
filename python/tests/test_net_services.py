"""Services, retries and circuit breakers."""

import asyncio
import gc
import runpy
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from peerglass import PeerglassError, net
from peerglass.world import World


@pytest.fixture
def world() -> Iterator[World]:
    with World(seed=1) as world:
        yield world


def pair(world: World) -> tuple[net.Net, net.Net]:
    caller, worker = world.open("caller"), world.open("worker")
    world.introduce("caller", "worker")
    return caller, worker


def square(request: net.Question) -> object:
    return {"y": request.value["x"] ** 2}


def test_a_handler_answers_with_its_result_and_refuses_with_an_exception(world: World) -> None:
    async def worker(peer: net.Net) -> None:
        await peer.serve("square", "1.2.0", square)

    world.start("worker", worker)
    caller = world.open("caller")
    world.introduce("caller", "worker")
    assert world.run(caller.call("square", "^1", {"x": 7})).value == {"y": 49}
    with pytest.raises(net.CallError) as refused:
        world.run(caller.call("square", "^1", {}))
    error = refused.value
    assert (error.kind, error.became, error.may_have_run) == ("refused", "refused", True)
    with pytest.raises(net.CallError, match="other versions") as absent:
        world.run(caller.call("square", "^2", {"x": 7}))
    assert (absent.value.kind, absent.value.became) == ("no provider", "not sent")
    assert world.run(caller.call("square", "1", {"x": 2}, format="msgpack")).value == {"y": 4}


def test_coroutine_handlers_run_concurrently(world: World) -> None:
    caller, worker = pair(world)

    async def slow(request: net.Question) -> str:
        await asyncio.sleep(4)
        return request.text

    async def test() -> list[str]:
        async with worker.serve("echo", "1.0.0", slow):
            calls = (caller.call("echo", "1", text) for text in "abcde")
            return [answer.text for answer in await asyncio.gather(*calls)]

    assert world.run(test()) == list("abcde")
    assert world.now < 6


def test_find_reports_arrival_health_and_departure(world: World) -> None:
    caller, worker = pair(world)

    async def test() -> None:
        async with caller.find("square", metadata={"gpu": "yes"}) as changes:
            # A cancelled wait loses nothing.
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(anext(changes), 5)
            async with worker.serve("square", "1.2.0", square, metadata={"gpu": "yes"}) as server:
                provider = net.Provider(worker.key, "square", "1.2.0", {"gpu": "yes"}, True)
                assert await anext(changes) == net.Change("arrived", provider)
                server.set_healthy(False)
                change = await anext(changes)
                assert (change.kind, change.provider.healthy) == ("updated", False)
            assert (await anext(changes)).kind == "left"
        assert [change async for change in changes] == []

    world.run(test(), timeout=7)


def test_a_server_without_a_handler_yields_calls_until_it_is_closed(world: World) -> None:
    caller, worker = pair(world)

    async def test() -> net.Answer:
        server = await worker.serve("who", "1.0.0")
        call = asyncio.ensure_future(caller.call("who", "1", trust=[worker.key]))
        async for request in server:
            request.answer(f"{request.sender} {request.id}")
            await server.close()
        await worker.serve("who", "2.0.0")
        return await call

    answer = world.run(test())
    assert answer.text == f"{caller.key} {answer.id}"


def test_cancelled_loops_leave_no_service_and_no_task_behind(world: World) -> None:
    caller, worker = pair(world)

    async def serve() -> None:
        async for request in worker.serve("job", "1.0.0"):
            request.answer("done")

    async def find() -> None:
        async for _ in caller.find("job"):
            pass

    async def test() -> None:
        before = asyncio.all_tasks()
        serving, finding = asyncio.create_task(serve()), asyncio.create_task(find())
        assert (await caller.call("job", "1")).text == "done"
        serving.cancel()
        finding.cancel()
        await asyncio.wait([serving, finding])
        await worker.serve("job", "2.0.0")
        del finding
        gc.collect()
        await asyncio.sleep(1)
        assert asyncio.all_tasks() == before

    world.run(test())


def test_a_repeatable_call_moves_on_when_its_provider_shuts_down(world: World) -> None:
    caller, worker = pair(world)

    async def test() -> str:
        async with worker.serve("job", "1.0.0", lambda _: asyncio.sleep(3600)):
            call = asyncio.ensure_future(caller.call("job", "1", repeatable=True))
            await asyncio.sleep(0.5)
        async with worker.serve("job", "1.0.1", lambda _: "done"):
            return (await call).text

    assert world.run(test()) == "done"


def test_policies_retry_and_open_the_circuit(world: World) -> None:
    caller, worker = pair(world)
    caller.set_retry(net.Retry(attempts=2))
    caller.set_circuit_breaker(net.CircuitBreaker(failures=2, cooldown=60))
    runs: list[str] = []

    async def hang(request: net.Question) -> None:
        runs.append(request.text)
        await asyncio.sleep(3600)

    async def test() -> None:
        async with worker.serve("hang", "1.0.0", hang):
            with pytest.raises(net.CallError, match="may have run"):
                await caller.call("hang", "1", "first", repeatable=True)
            with pytest.raises(net.CallError) as rejected:
                await caller.call("hang", "1", "second")
        assert rejected.value.kind == "circuit open"
        assert rejected.value.retry_after == pytest.approx(60, abs=0.1)

    world.run(test())
    assert runs == ["first", "first"]
    assert "peerglass_net_circuits_opened_total 1" in world.run(caller.metrics())


def test_invalid_arguments_name_the_remedy(world: World) -> None:
    peer = world.open("peer")
    with pytest.raises(PeerglassError, match="write it like"):
        peer.serve("square", "1")
    with pytest.raises(PeerglassError, match="a list of keys"):
        peer.find("square", trust=peer.key)
    with pytest.raises(PeerglassError, match="from 1"):
        net.Retry(attempts=0)
    server = peer.serve("square", "1.0.0")
    with pytest.raises(PeerglassError, match="not started"):
        server.set_healthy(False)
    with pytest.warns(RuntimeWarning, match="never awaited"):
        del server
    wrong: Any = 5
    with pytest.raises(TypeError, match="a function"):
        peer.serve("square", "1.0.0", wrong)
    with pytest.raises(TypeError, match=r"net\.Retry"):
        peer.set_retry(wrong)
    with pytest.raises(TypeError, match="its versions"):
        world.run(peer.call("square", wrong))


@pytest.mark.parametrize("where", ["simulated", pytest.param("on_sockets", marks=pytest.mark.long)])
def test_the_job_queue_example(where: str, capfd: pytest.CaptureFixture[str]) -> None:
    path = Path(__file__).parent.parent / "examples/jobs.py"
    start = runpy.run_path(str(path))[where]
    results = start() if where == "simulated" else asyncio.run(asyncio.wait_for(start(), 120))
    assert [result["square"] for result in results] == [x * x for x in range(1, 31)]
    assert {result["worker"] for result in results} == {"ann", "far"}
    assert "bob is killed" in capfd.readouterr().err
    assert len(path.read_text().splitlines()) < 80


def test_serving_ends_with_the_peer_although_a_handler_still_runs(world: World) -> None:
    caller, worker = pair(world)
    started = asyncio.Event()

    async def forever(_: net.Question) -> None:
        started.set()
        await asyncio.Event().wait()

    async def test() -> None:
        serving = asyncio.ensure_future(worker.serve("slow", "1.0.0", forever))
        call = asyncio.ensure_future(caller.call("slow", "*"))
        await started.wait()
        await worker.close()
        await serving
        with pytest.raises(net.CallError):
            await call

    world.run(test(), timeout=60)
