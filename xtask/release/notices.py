"""Collects the licences of the third-party code that the playground serves."""

import json
import os
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from zipfile import ZipFile

from tools import STEM

CRATES = Path(os.environ.get("CARGO_HOME", Path.home() / ".cargo"), "registry/src")

HEAD = """Pyodide (MPL-2.0) includes CPython (PSF-2.0). Their licences and source code are at
https://github.com/pyodide/pyodide and https://github.com/python/cpython. peerglass.zip and
pytest.zip contain their own licences. page.js and the extension are built from these packages.
"""


def text(node_modules: Path, wheel: Path) -> str:
    """Returns each distinct licence once, below the names of its packages."""
    users: dict[str, list[str]] = defaultdict(list)
    for name, licence in sorted({*_of_npm(node_modules), *_of_crates(wheel)}):
        users[licence].append(name)
    return "\n".join([HEAD, *(f"== {', '.join(names)}\n\n{it}\n" for it, names in users.items())])


def _of_npm(folder: Path) -> Iterator[tuple[str, str]]:
    for file in [*folder.glob("*/LICENSE*"), *folder.glob("@*/*/LICENSE*")]:
        yield str(file.parent.relative_to(folder)), file.read_text("utf-8")


def _of_crates(wheel: Path) -> Iterator[tuple[str, str]]:
    with ZipFile(wheel) as archive:
        bill = json.loads(archive.read(f"{STEM}.dist-info/sboms/peerglass-py.cyclonedx.json"))
    for crate in (it for it in bill["components"] if not it["name"].startswith("peerglass")):
        name = f"{crate['name']}-{crate['version']}"
        # Some crates name their licence, and have no file with it.
        yield from ((name, it["expression"]) for it in crate["licenses"])
        for file in filter(Path.is_file, CRATES.glob(f"*/{name}/*")):
            if file.name.upper().startswith(("LICEN", "COPYING", "NOTICE")):
                yield name, file.read_text("utf-8", "replace")
