"""Handles that fetch the same share pass its blocks on to each other."""

from __future__ import annotations

import asyncio
import random
from pathlib import Path

import pytest
from programs import python
from test_files import local

CONTENT = random.Random(1).randbytes(8 << 20)


async def copies_for_three(swarm: bool | None, limit: str) -> float:
    """Returns how many copies the sender uploads for three receivers."""
    async with local("s", swarm=swarm) as sender, local("a") as a, local("b") as b, local("c") as c:
        share = await sender.share("file")
        await asyncio.to_thread(python, "-m", "peerglass", "limit", "--data-dir=s", f"--up={limit}")
        await asyncio.gather(*(it.get(share.ticket, f"{n}.bin") for n, it in enumerate([a, b, c])))
        assert all(Path(f"{n}.bin").read_bytes() == CONTENT for n in range(3))
        return sum(account.given for account in (await sender.status()).accounts) / len(CONTENT)


@pytest.fixture(autouse=True)
def workspace(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path("file").write_bytes(CONTENT)


def test_receivers_swarm_by_default() -> None:
    assert 1 <= asyncio.run(copies_for_three(None, "4M")) < 2.5


def test_without_swarm_the_sender_serves_all() -> None:
    assert asyncio.run(copies_for_three(False, "16M")) >= 3
