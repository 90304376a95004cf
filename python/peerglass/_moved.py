"""Imports private modules by the names that they have in the pickles of earlier releases.

A pickle names the module of each class. List a module here when you move it, if a user can hold
an instance of one of its classes, also inside a public object.
"""

import importlib
import sys
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import Any, NamedTuple, cast

MODULES = {
    "peerglass._graph": "peerglass._scenario.graph",
    "peerglass._peer_wire": "peerglass._swarm.peer_wire",
    "peerglass._pipeline": "peerglass._swarm.pipeline",
    "peerglass._raised": __name__,
    "peerglass._reserve": "peerglass._swarm.reserve",
    "peerglass._torrent": "peerglass._swarm.torrent",
    "peerglass._world_found": "peerglass._world.found",
    "peerglass._world_inputs": "peerglass._world.inputs",
}


class Circumstances(NamedTuple):
    """What 0.1.4 attached to an exception in a search. Nothing reads it any more."""

    events: list[str]
    is_of_handler: bool
    lacks_copies: bool


class Importer:
    """An import hook for `MODULES`. Entries in `sys.modules` would import them all at the start."""

    def find_spec(self, fullname: str, path: object, target: object = None) -> ModuleSpec | None:
        # The base class of loaders is in `importlib.abc`, which is slow to import.
        return ModuleSpec(fullname, cast("Any", self)) if fullname in MODULES else None

    def create_module(self, spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        sys.modules[module.__name__] = importlib.import_module(MODULES[module.__name__])
