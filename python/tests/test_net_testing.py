"""The testing kit: helpers, pytest fixtures and the conformance suite."""

from __future__ import annotations

import asyncio
import os
import subprocess
import sys
import threading
from pathlib import Path

import pytest
from peerglass import PeerglassError, net
from peerglass.net.testing import (
    ConformanceError,
    MockTransport,
    assert_eventually,
    check_transport,
    measure,
)
from peerglass.world import World
from programs import examples


def test_assert_eventually_returns_the_value_or_the_last_failure() -> None:
    def fails() -> None:
        raise AssertionError("two are missing")

    async def times_out() -> None:
        raise TimeoutError("its own")

    with World() as world:
        assert world.run(assert_eventually(lambda: world.now > 3 and "late")) == "late"
        assert 3 < world.now < 3.2
        with pytest.raises(AssertionError, match=r"within 60 s: .* two are missing"):
            world.run(assert_eventually(fails, timeout=60))
        assert 63 < world.now < 63.3
        with pytest.raises(AssertionError, match="returned 0"):
            world.run(assert_eventually(lambda: asyncio.sleep(0, 0)))
        with pytest.raises(AssertionError, match="never returned"):
            world.run(assert_eventually(lambda: asyncio.sleep(1000)))
        with pytest.raises(TimeoutError, match="its own"):
            world.run(assert_eventually(times_out))


def test_measure_finds_the_round_trip_time_and_the_rate_of_a_transport() -> None:
    with World(carriers={"radio": 0.2}) as world:
        alice, _ = world.open("alice"), world.open("bob")
        bob = world.introduce("alice", "bob")
        world.run_for(10)
        measured = world.run(measure(alice, bob, 10))
        assert 0.2 <= measured.latency() < 0.25 and 4 < measured.messages_per_second <= 5
        world.set_rate("radio", 10_000)
        measured = world.run(measure(alice, bob, 20, size=4000, concurrency=4))
        assert len(measured.latencies) == 20 and 5_000 < measured.bytes_per_second < 10_000
        world.crash("bob")
        with pytest.raises(PeerglassError, match="expired"):
            world.run(measure(alice, bob, timeout=5))


def test_the_mock_records_frames_and_fails_on_request(tmp_path: Path) -> None:
    async def main() -> None:
        mock = MockTransport()
        other = mock.peer()
        async with (
            net.open(tmp_path / "a.db", carriers=[mock]) as alice,
            net.open(tmp_path / "b.db", carriers=[other]) as bob,
        ):
            bob.add(alice.card)
            await measure(alice, alice.add(bob.card), 3, size=1000)
            assert {address for address, _ in mock.sent} == {other.address}
            assert sum(len(frame) for _, frame in mock.sent) > 3000
            mock.failure, before = "unplugged", len(mock.sent)
            await alice.send(bob.key, "hello")
            await assert_eventually(lambda: "unplugged" in (mock.status.reason or ""), timeout=60)
            assert len(mock.sent) == before

    asyncio.run(main())


class Truncates(MockTransport):
    async def send(self, address: str, frame: bytes) -> None:
        await super().send(address, frame[:1000])


class WrongSender(MockTransport):
    def received(self, address: str, frame: bytes) -> None:
        super().received(self.address, frame)


class RaisesAfterSending(MockTransport):
    async def send(self, address: str, frame: bytes) -> None:
        await super().send(address, frame)
        raise AttributeError("a typo")


class Blocks(MockTransport):
    async def send(self, address: str, frame: bytes) -> None:
        threading.Event().wait(0.025)
        await super().send(address, frame)


class HidesFailures(MockTransport):
    async def send(self, address: str, frame: bytes) -> None:
        if address.startswith("mock"):
            await super().send(address, frame)


def pair(kind: type[MockTransport]) -> tuple[MockTransport, MockTransport]:
    first = kind()
    return first, first.peer()


def test_the_mock_conforms() -> None:
    mock, other = pair(MockTransport)
    asyncio.run(check_transport(mock, other))
    assert len(mock.sent) > 32 and other.sent
    assert "send" not in vars(mock)


def test_a_method_may_be_a_plain_function() -> None:
    class Plain(MockTransport):
        def send(self, address: str, frame: bytes) -> None:  # type: ignore
            {it.address: it for it in self._all}[address].received(self.address, frame)

    first, second = pair(Plain)
    asyncio.run(check_transport(first, second))
    assert second._failed_in is None


@pytest.mark.parametrize(
    ("kind", "rule"),
    [
        (Truncates, "integrity"),
        (RaisesAfterSending, "delivery"),
        (Blocks, "non-blocking"),
        (WrongSender, "sender-address"),
        (HidesFailures, "failure-reporting"),
    ],
)
def test_a_defect_is_reported_with_its_rule(kind: type[MockTransport], rule: str) -> None:
    # Some defects show only at the timeout. On a busy machine a short one fails an earlier check.
    reported = None
    for timeout in (0.5, 10, 100):
        with pytest.raises(ConformanceError) as raised:
            asyncio.run(check_transport(*pair(kind), timeout=timeout))
        reported = raised.value.rule
        assert f"breaks the rule `{reported}`" in str(raised.value)
        if reported == rule:
            break
    assert reported == rule


def run_pytest(folder: Path, tests: str, *arguments: str, seed: str | None = None) -> str:
    (folder / "conftest.py").write_text('pytest_plugins = ["peerglass.net.fixtures"]')
    (folder / "test_it.py").write_text(tests, encoding="utf-8")
    variables = {**os.environ, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTEST_ADDOPTS": ""}
    variables.pop("PEERGLASS_WORLD_SEED", None)
    if seed is not None:
        variables["PEERGLASS_WORLD_SEED"] = seed
    command = [sys.executable, "-m", "pytest", "-q", "--strict-markers", *arguments]
    done = subprocess.run(command, cwd=folder, env=variables, capture_output=True, text=True)
    return done.stdout + done.stderr


WITH_MOCK = """
def test_the_fixture_is_a_conforming_mock(mock_transport):
    from peerglass.net.testing import check_transport

    asyncio.run(check_transport(mock_transport, mock_transport.peer()))
    assert mock_transport.sent
"""


def test_the_examples_in_the_manual_pass(tmp_path: Path) -> None:
    blocks = [*examples("testing.md"), *examples("reference/testing.md"), WITH_MOCK]
    tests = "\n".join(block for block in blocks if "pytest_plugins" not in block)
    assert f"{tests.count('def test_')} passed in" in run_pytest(tmp_path, tests)
    assert (tmp_path / "run.html").exists()


FAILING = """
import asyncio, pytest

@pytest.mark.world(seed=1, carriers={"radio": 1})
async def test_seed(world):
    await asyncio.sleep(100)
    assert world.seed != 4

def test_forgotten(assert_eventually):
    assert_eventually(lambda: False)

@pytest.mark.parametrize("world_seed", [9])
@pytest.mark.asyncio
async def test_under_pytest_asyncio(world):
    world.run_for(100)
    assert world.seed == 9 and asyncio.get_running_loop().time() != world.now
"""


def test_an_imported_assertion_must_be_awaited_too(tmp_path: Path) -> None:
    source = "from peerglass.net.testing import assert_eventually\n"
    source += "async def test_it(world): assert_eventually(lambda: False)\n"
    assert "AssertionError: assert_eventually checked nothing" in run_pytest(tmp_path, source)


def test_the_fixtures_search_seeds_and_show_the_one_that_fails(tmp_path: Path) -> None:
    output = run_pytest(tmp_path, FAILING, "-p", "pytest_asyncio.plugin", seed="3..6")
    assert "1 failed, 4 passed, 1 error" in output
    assert "failed at 100.000 s; to repeat this run, set PEERGLASS_WORLD_SEED=4" in output
    assert "assert_eventually checked nothing" in output


def test_an_empty_range_of_seeds_is_refused(tmp_path: Path) -> None:
    assert "such as 0..100" in run_pytest(tmp_path, FAILING, seed="5..5")
