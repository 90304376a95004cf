"""Writes the playground's pages and archives. It runs in Pyodide, in the folder of the site.

Its argument is the subfolder of `play` that has the assets.

The archives get the bytecode of all that a first run imports, which only the same version of
Python can compile. Compiling in the browser would take most of the time before the first picture.
"""

import ast
import importlib.util
import json
import marshal
import shutil
import sys
from collections.abc import Iterable
from dataclasses import asdict
from pathlib import Path
from zipfile import ZIP_DEFLATED, ZipFile, ZipInfo

from peerglass import _native
from peerglass.playground import _pages, _site
from peerglass.playground._worker import Worker

PLAY = Path("play")
ASSETS = PLAY / sys.argv[1]
PACKAGES = Path(_native.__file__).parents[1]
LIBRARY = Path(shutil.__file__).parent

Entries = Iterable[tuple[str, bytes]]


def main() -> None:
    installed = files_in(PACKAGES)
    shutil.unpack_archive(ASSETS / "pytest.zip", PACKAGES)
    importlib.invalidate_caches()
    pytest = files_in(PACKAGES) - installed
    pages = {page.name: page for page in _pages.included()}
    _site.create(PLAY, pages.values(), sys.argv[1])
    (ASSETS / "player.js").write_text(_native.player_source())
    worker = Worker()
    for name, action in [("mutex", "run"), ("assignment-mutex", "test")]:
        reply = json.loads(worker.answer(json.dumps(asdict(pages[name]) | {"do": action})))
        assert reply["verdict"] != "error", reply["text"]
    imported = {getattr(module, "__file__", None) or "" for module in list(sys.modules.values())}
    imported = {file for file in imported if file.endswith(".py")}
    # These name folders of the machine that builds the site.
    local = {*PACKAGES.glob("*/PYODIDE_SOURCE"), *PACKAGES.glob("*/sboms/*")}
    # LICENSES.txt has these, so a page need not download them.
    notices = {*PACKAGES.glob("*/licenses/THIRD-PARTY-NOTICES.txt")}
    pack(ASSETS / "peerglass.zip", beside_bytecode(installed - local - notices, imported))
    # pytest needs two of the hundreds of lexers in Pygments.
    needed = [it for it in pytest if "lexers" not in it.parts or str(it) in imported]
    sources = {str(it.relative_to(PACKAGES)): it.read_bytes() for it in needed}
    pack(ASSETS / "pytest.zip", as_bytecode(sources, PACKAGES, imported))
    with ZipFile(LIBRARY) as library:
        sources = {name: library.read(name) for name in library.namelist()}
    pack(ASSETS / "pyodide/python_stdlib.zip", as_bytecode(sources, LIBRARY, imported))


def files_in(folder: Path) -> set[Path]:
    return {it for it in folder.rglob("*") if it.is_file() and "__pycache__" not in it.parts}


def beside_bytecode(files: Iterable[Path], imported: set[str]) -> Entries:
    """Keeps the source too, which `course.source` reads."""
    for file in files:
        name, source = str(file.relative_to(PACKAGES)), file.read_bytes()
        yield name, source
        if str(file) in imported:
            yield importlib.util.cache_from_source(name), bytecode(source, file, optimize=0)


def as_bytecode(sources: dict[str, bytes], root: Path, imported: set[str]) -> Entries:
    """Drops the source of imported files, to shorten the download."""
    for name, source in sources.items():
        if str(root / name) in imported:
            # pytest needs its assertions, and Pyodide its docstrings.
            optimize = 2 if root == LIBRARY and "pyodide" not in name else 0
            yield f"{name}c", bytecode(source, root / name, optimize)
        else:
            yield name, source


def bytecode(source: bytes, path: Path, optimize: int) -> bytes:
    """Returns a .pyc file that is valid whatever the time of its source (PEP 552)."""
    code = compile(without_columns(source), str(path), "exec", optimize=optimize)
    header = importlib.util.MAGIC_NUMBER + b"\1\0\0\0" + importlib.util.source_hash(source)
    return header + marshal.dumps(code)


def without_columns(source: bytes) -> ast.Module:
    """Keeps only line numbers. Columns compress badly, and only place a traceback's carets."""
    tree = ast.parse(source)
    for node in ast.walk(tree):
        if hasattr(node, "lineno"):
            vars(node).update(end_lineno=vars(node)["lineno"], col_offset=-1, end_col_offset=-1)
    return tree


def pack(to: Path, entries: Entries) -> None:
    with ZipFile(to, "w") as archive:
        for name, data in sorted(entries):
            archive.writestr(ZipInfo(name), data, ZIP_DEFLATED, 9)


main()
