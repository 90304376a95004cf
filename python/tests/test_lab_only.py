"""The lab without `files` and `net`, whether they are absent from the extension or unused."""

from programs import python

# A second build would take minutes, so this removes the features' names from the full extension.
PROGRAM = """
import importlib, re
from importlib.machinery import ExtensionFileLoader

load = ExtensionFileLoader.exec_module

def load_lab(self, module):
    load(self, module)
    if self.name == "peerglass._native":
        for name in dir(module):
            if re.fullmatch("Net.*|Node|Files|Call|Settings|ClosedError|identity_in", name):
                delattr(module, name)

ExtensionFileLoader.exec_module = load_lab

import pytest
import peerglass.assignment, peerglass.course
from peerglass import *

run = Scenario(peers=10, duration="30 s", lookup=[{"count": 3, "at": "20 s"}]).simulate()
assert run.summary["lookups"]["ended"] == 3

for module, feature in [("files", "files"), ("net", "net"), ("world", "net")]:
    with pytest.raises(ImportError, match=f"without the Cargo feature `{feature}`"):
        importlib.import_module(f"peerglass.{module}")
for call in [lambda: Node(Protocol), lambda: identity("data")]:
    with pytest.raises(PeerglassError, match="without the Cargo feature `net`"):
        call()
"""


def test_the_lab_works_and_the_rest_says_why_it_is_absent() -> None:
    python("-c", PROGRAM)


def test_what_uses_sockets_is_imported_on_first_use() -> None:
    program = """
import sys, peerglass as pg
assert {*pg.__all__} <= {*dir(pg)} and not hasattr(pg, "absent")
assert not {"asyncio", "peerglass.files", "peerglass.net"} & {*sys.modules}
assert pg.node.Node is pg.Node and all(hasattr(pg, name) for name in pg.__all__)
"""
    python("-c", program)
