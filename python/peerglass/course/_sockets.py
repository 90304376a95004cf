"""Runs the peers of a scenario as real nodes in this process."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path

from peerglass import _platform
from peerglass._native import PeerglassError
from peerglass._scenario.resolved import resolve
from peerglass.node import Node, identity
from peerglass.scenario import Scenario


@asynccontextmanager
async def cluster(scenario: Scenario) -> AsyncIterator[list[Node]]:
    """Yields one node for each peer, in order. They form a group, and listen on loopback."""
    _, _, setup = resolve(scenario).for_engine()
    if setup is None:
        raise PeerglassError(
            f"`{scenario.title}` is about a built-in protocol: only Protocol classes run as nodes"
        )
    async with AsyncExitStack() as stack:
        root = stack.enter_context(_platform.temporary_folder())
        folders = [Path(root, f"p{peer}") for peer in range(scenario["peers"])]
        group = [f"/p2p/{identity(folder)}" for folder in folders]
        nodes: list[Node] = []
        # A port is known only once its node runs. p0 starts last, as it often sends at once.
        for peer in reversed(range(len(folders))):
            protocol, _ = setup.others.get(peer, setup.main)
            node = Node(protocol, folder=folders[peer], group=group, name=setup.main[0].__name__)
            await stack.enter_async_context(node)
            group[peer] = node.address
            for earlier in nodes:
                await earlier.meet(node.address)
            nodes.insert(0, node)
        yield nodes
