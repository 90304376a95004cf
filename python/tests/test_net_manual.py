"""The Python examples of the application guides run as written, and print what the pages show."""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
import textwrap
from pathlib import Path

import pytest
from prerequisites import require
from programs import examples
from sizes import long_unless

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="needs network namespaces")

DOCS = Path(__file__).parents[2] / "docs"
GUIDES = [
    "credits.md",
    "flushing.md",
    "gateways.md",
    "groups.md",
    "messages.md",
    "offline.md",
    "priorities.md",
    "python.md",
    "python-protocols.md",
    "services.md",
    "subscriptions.md",
    "testing.md",
    "transports.md",
]
DEFAULT_TIER = {"groups.md", "messages.md", "python.md"}
_, BAKERY, CUSTOMER, _ = examples("messages.md")
# The examples have a fixed port, so they get a network namespace with only loopback.
ISOLATED = ["unshare", "--map-root-user", "--net", "sh", "-c", 'ip link set lo up && "$@"', "-"]
# Runs a server, then a client, until they have printed a number of lines.
RUNNER = """
import ast, asyncio, sys
from peerglass import net

async def main(server, client, count):
    lines = asyncio.Queue()
    def start(example):
        code = compile(example, "messages.md", "exec", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT)
        return eval(code, {"net": net, "print": lambda *words: lines.put_nowait(words)})
    async with asyncio.timeout(60), asyncio.TaskGroup() as group:
        serving = group.create_task(start(server))
        await lines.get()
        await start(client)
        for _ in range(int(count)):
            print(*await lines.get())
        serving.cancel()

asyncio.run(main(*sys.argv[1:]))
"""


def run(folder: Path, code: str, *arguments: str) -> str:
    """Runs a program without a network, and returns its output."""
    works = shutil.which("unshare") and subprocess.run([*ISOLATED, "true"]).returncode == 0
    require(works, "network namespaces")
    command = [*ISOLATED, sys.executable, "-c", code, *arguments]
    ran = subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=120)
    assert ran.returncode == 0, ran.stderr
    return ran.stdout


@pytest.mark.parametrize("guide", long_unless(lambda it: it in DEFAULT_TIER, GUIDES))
def test_the_opening_example_prints_what_the_guide_shows(guide: str, tmp_path: Path) -> None:
    page = (DOCS / guide).read_text(encoding="utf-8")
    shown = re.findall(r"```text\n(.*?)```", page, re.DOTALL)[0]
    assert run(tmp_path, examples(guide)[0]) == shown


def test_the_handlers_answer_and_bake(tmp_path: Path) -> None:
    printed = run(tmp_path, RUNNER, BAKERY, CUSTOMER, "2")
    assert set(printed.splitlines()) == {"680", "baking 17"}


@pytest.mark.long
def test_the_views_of_the_python_guide_save_a_run(tmp_path: Path) -> None:
    opening, faults, views, _ = examples("python.md")
    run(tmp_path, opening + faults + views)
    assert (tmp_path / "run.html").exists() and (tmp_path / "lookups/scenario.toml").exists()


def test_the_protocols_of_the_guide_are_checked_and_run_on_sockets(tmp_path: Path) -> None:
    *simulated, real = examples("python-protocols.md")
    main = f"async def main():\n{textwrap.indent(real, '    ')}asyncio.run(main())"
    printed = run(tmp_path, "".join(["import asyncio\n", *simulated, main]))
    assert "answered" in printed.splitlines()[-1].split("(")[0].split()


CHANGING_NETWORK = """
import subprocess, sys, time
from peerglass import net

def ip(*commands):
    for command in commands:
        subprocess.run(["ip", *command.split()], check=True)

def await_only(present, absent):
    for peer in peers:
        while present not in str(peer.addresses) or absent in str(peer.addresses):
            time.sleep(0.05)

ip("link add docker0 type veth peer name docker1", "link add eth0 type veth peer name eth1")
listeners = {"websocket": "0.0.0.0:8008", "libp2p": "/ip4/0.0.0.0/tcp/8009"}
peers = [
    net.blocking.open(f"{name}.db", listen=address, transports=[name])
    for name, address in listeners.items()
]
ip("addr add 10.1.0.1/24 dev docker0", "addr add 10.2.0.1/24 dev docker1")
ip("addr add 10.77.0.1/24 dev eth0")
ip(*(f"link set {name} up" for name in ("docker0", "docker1", "eth0", "eth1")))
await_only("10.77.0.1", "10.88.0.1")
ip("addr del 10.77.0.1/24 dev eth0", "addr add 10.88.0.1/24 dev eth0")
await_only("10.88.0.1", "10.77.0.1")
print(peers[0].addresses[0])
"""


def test_a_card_follows_a_network_that_comes_up_late_and_changes(tmp_path: Path) -> None:
    assert run(tmp_path, CHANGING_NETWORK) == "ws://10.88.0.1:8008\n"
