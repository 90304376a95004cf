"""pytest fixtures for applications of `peerglass.net`. docs/testing.md is the manual.

Enable them in the top-level `conftest.py`:

    pytest_plugins = ["peerglass.net.fixtures"]

They are not an entry point of the package, so they change no other project's tests.
"""

from __future__ import annotations

import inspect
import os
from collections.abc import Callable, Coroutine, Generator, Iterator
from typing import Any

import pytest

from peerglass._world.checks import NOT_AWAITED, awaiting_assertions, finish
from peerglass.net import testing
from peerglass.world import World

_SEED_VARIABLE = "PEERGLASS_WORLD_SEED"
_WORLD = pytest.StashKey[World]()
Helper = Callable[..., Coroutine[Any, Any, Any]]


@pytest.fixture
def world(request: pytest.FixtureRequest, world_seed: int) -> Iterator[World]:
    """A simulated network, checked after the test. `pytest.mark.world` gives its arguments."""
    with World(**{**_arguments(request.node), "seed": world_seed}) as world:
        request.node.stash[_WORLD] = world
        yield world
        del request.node.stash[_WORLD]
    world.check()


@pytest.fixture
def world_seed(request: pytest.FixtureRequest) -> int:
    """The seed of `world`: from PEERGLASS_WORLD_SEED, or `pytest.mark.world(seed=...)`, or 0."""
    return _arguments(request.node).get("seed", 0)


@pytest.fixture
def mock_transport() -> testing.MockTransport:
    """An in-process transport that records what is sent."""
    return testing.MockTransport()


@pytest.fixture
def assert_eventually() -> Iterator[Helper]:
    """Waits until a condition is true. The test fails if a call is not awaited."""
    calls: list[Coroutine[Any, Any, Any]] = []

    def call(*arguments: Any, **keywords: Any) -> Coroutine[Any, Any, Any]:
        calls.append(testing.assert_eventually(*arguments, **keywords))
        return calls[-1]

    yield call
    forgotten = [it for it in calls if inspect.getcoroutinestate(it) == inspect.CORO_CREATED]
    for coroutine in forgotten:
        coroutine.close()
    if forgotten:
        pytest.fail(NOT_AWAITED)


@pytest.fixture
def measure() -> Helper:
    """Measures the throughput and latency of messages to a contact."""
    return testing.measure


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "world(seed, transports, ...): arguments of `world`")
    _seeds()


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if "world_seed" not in metafunc.fixturenames or not (seeds := _seeds()):
        return
    # A test that lists its own seeds keeps them.
    marks = metafunc.definition.iter_markers("parametrize")
    if not any("world_seed" in str(mark.args[:1]) for mark in marks):
        metafunc.parametrize("world_seed", seeds, ids="seed{}".format)


@pytest.hookimpl(tryfirst=True)
def pytest_pyfunc_call(pyfuncitem: pytest.Function) -> bool | None:
    """Runs an `async def` test in its world, unless another plugin has taken it over."""
    world, test = pyfuncitem.funcargs.get("world"), pyfuncitem.obj
    if not isinstance(world, World) or not inspect.iscoroutinefunction(test):
        return None
    wanted = inspect.signature(test).parameters
    arguments = {name: it for name, it in pyfuncitem.funcargs.items() if name in wanted}
    with awaiting_assertions():
        finish(world, test(**arguments))
    return True


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None, None, None]:
    """Makes an exception that was never retrieved a failure of the test, not of its teardown."""
    if (world := item.stash.get(_WORLD, None)) is None:
        return (yield)
    try:
        yield
    except Exception as error:
        world._runner.conclude(error)
        raise
    world._runner.conclude()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Item,
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    world = (getattr(item, "funcargs", None) or {}).get("world")
    if report.failed and isinstance(world, World):
        hint = f"failed at {world.now:.3f} s; to repeat this run, set {_SEED_VARIABLE}={world.seed}"
        report.sections.append(("world", hint))
    return report


def _arguments(test: pytest.Item) -> dict[str, Any]:
    mark = test.get_closest_marker("world")
    if mark and mark.args:
        raise pytest.UsageError("`pytest.mark.world` takes keywords, such as `seed=7`")
    return dict(mark.kwargs) if mark else {}


def _seeds() -> range | None:
    if (text := os.environ.get(_SEED_VARIABLE)) is None:
        return None
    first, is_range, end = text.partition("..")
    if first.isdecimal() and (not is_range or end.isdecimal()):
        if seeds := range(int(first), int(end) if is_range else int(first) + 1):
            return seeds
    raise pytest.UsageError(
        f"{_SEED_VARIABLE} is {text!r}: give a seed such as 7, or a range such as 0..100"
    )
