"""A peer that stops on an error raises and logs it, unlike one that is closed."""

import subprocess
import sys
from pathlib import Path

import pytest

# In a process of its own, because the limit on file sizes applies to all of its files.
FULL_DISK = """
import asyncio, logging, resource, threading
from peerglass import PeerglassError, net

async def drain(items):
    async for _ in items:
        pass

async def fill(peer):
    async with net.open("b.db", carriers=["websocket"]) as absent:
        to = peer.add(absent.card)
    resource.setrlimit(resource.RLIMIT_FSIZE, (4 << 20, 4 << 20))
    while True:
        await peer.send(to, bytes(200_000))

async def main():
    async with net.open("a.db", carriers=["websocket"]) as peer:
        peer.on("topic")(print)
        waits = {
            "run": peer.run(),
            "serve": peer.serve("handled", "1.0.0", print),
            "calls": drain(await peer.serve("iterated", "1.0.0")),
            "providers": drain(peer.find("other", "^1")),
            "items": drain(peer),
            "send": fill(peer),
        }
        outcomes = await asyncio.gather(*waits.values(), return_exceptions=True)
    for name, outcome in zip(waits, outcomes):
        assert isinstance(outcome, PeerglassError) and "a.db" in str(outcome), (name, outcome)

class Handler(logging.Handler):
    def emit(self, record):
        print(record.levelname, record.getMessage())
        logged.set()

logged = threading.Event()
logging.getLogger("peerglass.net").addHandler(Handler())
asyncio.run(main())
logged.wait()
"""

# Each wait runs twice: across the failure, and after it.
BLOCKING = """
import resource
from concurrent.futures import ThreadPoolExecutor
from peerglass import PeerglassError, net

def open(name):
    return net.blocking.open(name, carriers=["websocket"])

def fill():
    resource.setrlimit(resource.RLIMIT_FSIZE, (4 << 20, 4 << 20))
    while True:
        peer.send(to, bytes(200_000))

def expect_failure(waits):
    for name, wait in {name: pool.submit(wait) for name, wait in waits.items()}.items():
        why = wait.exception(60)
        assert isinstance(why, PeerglassError) and "a.db" in str(why), (name, why)

with ThreadPoolExecutor(16) as pool, open("a.db") as peer:
    with open("b.db") as absent, open("c.db") as other:
        to, full = peer.add(absent.card), peer.add(other.card)
    sent, *_ = pool.map(lambda n: peer.send(full, n), range(1000))
    peer.on("topic")(print)
    handled, iterated = peer.serve("handled", "1.0.0", print), peer.serve("iterated", "1.0.0")
    waits = {
        "run": peer.run,
        "items": lambda: list(peer),
        "receive": peer.receive,
        "calls": lambda: list(iterated),
        "providers": lambda: list(peer.find("other")),
        "room": lambda: peer.send(full, "more", wait=True),
        "delivered": sent.delivered,
        "send": fill,
    }
    expect_failure(waits)
    expect_failure(waits | {"serve": lambda: peer.serve("late", "1.0.0")})
    expect_failure({"drain": iterated.drain, "background": handled.close})
"""


@pytest.mark.skipif(sys.platform == "win32", reason="needs a limit on file sizes")
def test_a_full_disk_is_raised_by_every_wait_and_logged_once(tmp_path: Path) -> None:
    command = [sys.executable, "-c", FULL_DISK]
    ran = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=120)
    assert (ran.returncode, ran.stderr) == (0, "")
    [line] = ran.stdout.splitlines()
    assert line.startswith("ERROR the peer has stopped: ")
    assert "a.db" in line


@pytest.mark.skipif(sys.platform == "win32", reason="needs a limit on file sizes")
def test_a_full_disk_is_raised_by_every_wait_of_a_blocking_peer(tmp_path: Path) -> None:
    command = [sys.executable, "-c", BLOCKING]
    ran = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=120)
    assert ran.returncode == 0, ran.stderr
