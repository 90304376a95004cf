"""Runs pytest on the checkout's Python package and viewer, without compiling Rust.

    python xtask/test_python.py [--extension LIBRARY] PYTEST_ARGS...

The package is laid out in target/python-package as a wheel would install it. Its extension module
is LIBRARY, or else that of the peerglass wheel in this interpreter. PYTEST_ARGS may name tests,
notebooks, and parts of python/peerglass for their doctests. Run it in the repository's root.
"""

import argparse
import importlib.metadata
import importlib.util
import itertools
import os
import re
import shutil
import subprocess
import sys
import tempfile
import tomllib
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
SOURCES = ROOT / "python"
LAYOUT = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "python-package"
EXTENSION = Path("peerglass", "_native.pyd" if os.name == "nt" else "_native.abi3.so")
DOCTESTS = [
    "--doctest-modules",
    "--ignore-glob=*_native*",
    # The tests of assignments are for students' solutions.
    f"--ignore={LAYOUT / 'peerglass/assignment/tasks'}",
]
INSTALL = (
    "Run this script with the Python of a virtual environment, such as .venv/bin/python, after "
    "`pip install -r xtask/requirements.txt FILE.whl` in it (see CONTRIBUTING.md). With Rust, use "
    "`cargo xtask test python` instead."
)


def main() -> int:
    parser = argparse.ArgumentParser(add_help=False, allow_abbrev=False)
    parser.add_argument("--extension", type=Path, metavar="LIBRARY")
    options, arguments = parser.parse_known_args()
    # Changing to the root here would give the user's relative paths another meaning.
    if not ROOT.samefile(os.curdir):
        sys.exit(f"error: the tests run in the repository's root. Change to {ROOT}, and try again.")
    if os.pathsep in str(LAYOUT):
        sys.exit(
            f"error: PYTHONPATH cannot name {LAYOUT}, because it contains `{os.pathsep}`. Rename "
            "that folder, or set CARGO_TARGET_DIR to another."
        )
    if not importlib.util.find_spec("nbmake"):
        sys.exit(f"error: {sys.executable} lacks the packages that the tests need. {INSTALL}")
    try:
        lay_out(options.extension or installed_extension())
    except OSError as error:
        sys.exit(f"error: cannot lay out {LAYOUT}: {error}")
    search_path = os.pathsep.join(filter(None, [str(LAYOUT), os.environ.get("PYTHONPATH")]))
    os.environ.update(PYTHONPATH=search_path, PEERGLASS_VIEWER=str(ROOT / "viewer"))
    command = [sys.executable, "-m", "pytest", "--nbmake", "--nbmake-timeout=120"]
    for previous, argument in itertools.pairwise(["", *arguments]):
        is_expression = re.fullmatch(r"-[lqsvx]*[km]", previous)
        command += [argument] if is_expression else for_pytest(argument)
    # With exec, signals reach pytest itself. Windows would lose the exit code.
    return subprocess.call(command) if os.name == "nt" else os.execv(sys.executable, command)


def for_pytest(argument: str) -> list[str]:
    """Turns a part of the package into the doctests of its copy, which has the extension."""
    value = re.sub(r"^--[\w-]+=", "", argument)
    name, colons, test = value.partition("::")
    if not os.path.exists(name):
        return [argument]
    option, file = argument.removesuffix(value), Path(name).resolve()
    if file == SOURCES and not option:
        return ["python/tests", *for_pytest("python/peerglass")]
    # A failed doctest is reported by the path of its copy, so that path works too.
    for folder in (SOURCES, LAYOUT.resolve()):
        if file.is_relative_to(folder / "peerglass"):
            copy = LAYOUT / file.relative_to(folder)
            # `--deselect` compares the text with ids, which are relative to the root.
            path = copy.relative_to(ROOT) if copy.is_relative_to(ROOT) else copy
            return [f"{option}{path.as_posix()}{colons}{test}", *([] if option else DOCTESTS)]
    return [argument]


def installed_extension() -> Path:
    """Returns the extension module of the installed wheel, without importing it."""
    wheel = next(iter(importlib.metadata.distributions(name="peerglass")), None)
    if wheel is None or not (library := Path(str(wheel.locate_file(EXTENSION)))).is_file():
        sys.exit(f"error: {sys.executable} has no peerglass wheel with the extension. {INSTALL}")
    manifest = tomllib.loads((ROOT / "Cargo.toml").read_text("utf-8"))
    if wheel.version != (version := manifest["workspace"]["package"]["version"]):
        print(
            f"warning: the installed wheel is {wheel.version}, but the checkout is {version}. "
            "Tests that depend on changes in Rust may fail.",
            file=sys.stderr,
        )
    return library


def lay_out(library: Path) -> None:
    """Updates the layout in place, because another run may be using it."""
    files = [SOURCES / "_peerglass_command.py", *filter(is_source, below(SOURCES / "peerglass"))]
    sources = {file.relative_to(SOURCES): file for file in files} | {EXTENSION: library}
    folders = {folder for name in sources for folder in name.parents}
    for path in below(LAYOUT):
        name = path.relative_to(LAYOUT)
        if path.is_dir() and name not in folders:
            shutil.rmtree(path, ignore_errors=True)
        elif path.is_file() and name not in sources:
            path.unlink(missing_ok=True)
    for name, source in sources.items():
        if not (copy := LAYOUT / name).exists() or stamp(copy) != stamp(source):
            replace(copy, source)


def is_source(path: Path) -> bool:
    """An editable install's extension would be imported instead of the chosen one."""
    return path.is_file() and path.suffix not in (".so", ".pyd")


def below(folder: Path) -> list[Path]:
    return [it for it in folder.rglob("*") if "__pycache__" not in it.parts]


def stamp(file: Path) -> tuple[int, int, int]:
    status = file.stat()
    return status.st_size, status.st_mtime_ns, status.st_mode


def replace(copy: Path, source: Path) -> None:
    """Replaces a file atomically. A process that has the old one open or mapped keeps it."""
    copy.parent.mkdir(parents=True, exist_ok=True)
    # Inside the layout, another run would delete the unfinished file.
    with tempfile.TemporaryDirectory(dir=LAYOUT.parent) as scratch:
        os.replace(shutil.copy2(source, scratch), copy)
    # Python validates bytecode by size and whole seconds, so it can miss a quick edit.
    for bytecode in copy.parent.glob(f"__pycache__/{copy.stem}.*.pyc"):
        bytecode.unlink(missing_ok=True)


if __name__ == "__main__":
    sys.exit(main())
