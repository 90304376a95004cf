"""What a group costs whose members come and go. Linux only.

    unshare -rn sh -c 'ip link set lo up; python xtask/bench/members.py churn'

All members dial one hub. Except in `turns`, each has a durable subscription.

    churn  real peers: the hub's memory, database and idle CPU time while members are replaced
    hours  simulated: the whole group's idle CPU time, with one member replaced each hour
    idle   simulated: the bytes that an idle member sends
    turns  simulated: for how long a member gets turns after its connection has closed

A `World` has no database file, keeps departed peers in memory, and has the default `life_secs` of
a week. `churn` therefore runs in real time, with a short life and frequent replacements.
"""

import asyncio
import logging
import os
import sys
import tempfile
import time
from argparse import SUPPRESS, ArgumentParser, Namespace
from collections import Counter, deque
from contextlib import AbstractAsyncContextManager, chdir, suppress
from itertools import count
from pathlib import Path
from subprocess import PIPE, check_output
from typing import Any

from backlog import statistic
from peerglass import net
from peerglass.world import World

ADDRESS, ROUND_TRIP, HOUR = "127.0.0.1:8011", 0.06, 3600
SCRIPT = Path(__file__).resolve()


def peer(name: str, life: int, **options: Any) -> AbstractAsyncContextManager[net.Net]:
    options |= {"transports": ["websocket"], "group": "team.key", "life_secs": life}
    return net.open(f"{name}.db", **options)


async def guests(args: Namespace) -> None:
    """Starts a member for each line of input, and closes the oldest to keep the size."""
    online: deque[net.Net] = deque()
    names = count()
    while await asyncio.to_thread(sys.stdin.readline):
        online.append(await peer(str(next(names)), args.life).__aenter__())
        await online[-1].connect(f"ws://{ADDRESS}", timeout=60)
        await online[-1].subscribe("news", durable="all")
        if len(online) == args.members:
            await online.popleft().close()
        print(flush=True)
    await asyncio.gather(*(it.close() for it in online))


async def churn(args: Namespace) -> None:
    logging.disable(logging.WARNING)  # Each member that expires would cause a warning.
    invite = sys.executable, "-m", "peerglass", "invite", "team.key"
    await asyncio.to_thread(check_output, invite)
    async with peer("hub", args.life, listen=ADDRESS) as hub:
        command = sys.executable, SCRIPT, *sys.argv[1:], "--guests"
        child = await asyncio.create_subprocess_exec(*command, stdin=PIPE, stdout=PIPE)

        async def join() -> None:
            assert child.stdin and child.stdout
            child.stdin.write(b"\n")
            if not await child.stdout.readline():
                sys.exit("a member could not join: see above")

        for _ in range(args.members - 1):
            await join()
        began = time.monotonic()
        print("lives  contacts  memory, MB  database, kB  idle CPU, ms/s")
        for half in range(1, 2 * args.lives + 1):
            loads = []
            while not loads or time.monotonic() < began + half * args.life / 2:
                await join()
                # More would exceed the 10,000 copies that may wait for all absent members.
                if len(loads) % 3 == 0:
                    await hub.publish("news", os.urandom(100))
                await asyncio.sleep(args.interval / 2)
                before = time.process_time()
                await asyncio.sleep(args.interval / 2)
                loads.append((time.process_time() - before) / (args.interval / 2))
            contacts, memory = len(await hub.people()), statistic("status", "VmRSS") / 1e3
            disk = sum(it.stat().st_size for it in Path().glob("hub.db*")) / 1e3
            load = sum(loads) / len(loads) * 1e3
            print(f"{half / 2:5}{contacts:10}{memory:12.1f}{disk:14.0f}{load:16.2f}", flush=True)
        await child.communicate(b"\n")


class Star:
    """A simulated group whose members reach the hub, and not each other."""

    def __init__(self, world: World) -> None:
        world.set_discovery("websocket", False)
        self.world, self.hub = world, world.open("hub", group="team")
        self.members: list[net.Net] = []

    async def join(self) -> net.Net:
        """Starts a member whose name is its index."""
        name = str(len(self.members))
        member = self.world.open(name, group="team")
        for other in range(len(self.members)):
            self.world.cut(name, str(other))
        self.members.append(member)
        await member.connect(self.world.address("hub"))
        return member

    async def add_subscribers(self, number: int) -> None:
        for _ in range(number):
            await (await self.join()).subscribe("news", durable="all")
        await asyncio.sleep(HOUR / 20)


async def hours(star: Star, args: Namespace) -> None:
    await star.add_subscribers(args.members - 1)
    print("hour  contacts  idle CPU, s/h")
    for hour in range(args.hours):
        end = star.world.now + HOUR
        await star.members[hour].close()
        await star.add_subscribers(1)
        before, rest = time.process_time(), end - star.world.now
        await asyncio.sleep(rest)
        load = (time.process_time() - before) * HOUR / rest
        print(f"{hour + 1:4}{len(await star.hub.people()):10}{load:15.3f}", flush=True)


async def idle(star: Star, args: Namespace) -> None:
    await star.add_subscribers(args.members - 1)
    packets, seconds = star.world.capture(), 300
    await asyncio.sleep(seconds)
    sent: Counter[str] = Counter()
    for packet in packets:
        sent[packet.sender] += len(packet.data)
    hub = sent.pop("hub") / seconds
    print(f"the hub sends {hub:.0f} B/s, and another at most {max(sent.values()) / seconds:.0f}")


async def turns(star: Star, args: Namespace) -> None:
    takers = [await (await star.join()).subscribe("order", queue="bakers") for _ in range(2)]
    shop = await star.join()
    await asyncio.sleep(10)
    star.world.crash("1")
    began, lost = star.world.now, set()
    while (age := star.world.now - began) < args.seconds:
        await shop.publish("order", age)
        lost.add(age)
        await asyncio.sleep(max(ROUND_TRIP / 10, age / 50))
    with suppress(TimeoutError):
        while True:
            lost.remove((await asyncio.wait_for(anext(takers[0]), 60)).value)
    last = max(lost, default=0)
    print(f"{len(lost)} lost, the last after {last:.2f} s or {last / ROUND_TRIP:.1f} round trips")


def arguments() -> Namespace:
    parser = ArgumentParser(description=__doc__)
    cases = parser.add_subparsers(required=True)

    def add(case: Any, **sizes: tuple[int, str]) -> ArgumentParser:
        options = cases.add_parser(case.__name__)
        options.set_defaults(case=case)
        for name, (default, meaning) in sizes.items():
            options.add_argument(f"--{name}", type=int, default=default, help=meaning)
        return options

    size = "members online, with the hub"
    add(
        churn,
        members=(20, size),
        life=(360, "`life_secs`"),
        lives=(4, "the length of the run"),
        interval=(1, "seconds of rest between replacements"),
    ).add_argument("--guests", action="store_true", help=SUPPRESS)
    add(hours, members=(20, size), hours=(400, "the length of the run"))
    add(idle, members=(100, size))
    add(turns, seconds=(180, "for how long to publish"))
    return parser.parse_args()


def main() -> None:
    args = arguments()
    if args.case is not churn:
        transports = {"websocket": ROUND_TRIP}
        with World(seed=1, transports=transports, record=False, isolated=False) as world:
            world.run(args.case(Star(world), args), timeout=None)
    elif args.guests:
        asyncio.run(guests(args))
    else:
        with tempfile.TemporaryDirectory() as folder, chdir(folder):
            asyncio.run(churn(args))


if __name__ == "__main__":
    main()
