"""A world's seed orders simultaneous events."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from peerglass import net
from peerglass.world import World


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
