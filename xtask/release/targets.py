"""The targets of a release, and their standard libraries."""

import platform
import shutil
import sys
from pathlib import Path
from typing import NamedTuple

from tools import debian, run


class Target(NamedTuple):
    triple: str
    # Matches the platform tag of its wheel.
    tag: str


# Microsoft's linker and SDK exist only on Windows.
_ABI = "msvc" if sys.platform == "win32" else "gnu"
TARGETS = {
    "linux-x86_64": Target("x86_64-unknown-linux-gnu", "manylinux*_x86_64"),
    "linux-aarch64": Target("aarch64-unknown-linux-gnu", "manylinux*_aarch64"),
    "windows-x86_64": Target(f"x86_64-pc-windows-{_ABI}", "win_amd64"),
    "macos-aarch64": Target("aarch64-apple-darwin", "macosx*_arm64"),
    "macos-x86_64": Target("x86_64-apple-darwin", "macosx*_x86_64"),
}

_SYSTEM = {"win32": "windows", "darwin": "macos"}.get(sys.platform, sys.platform)
_CPU = {"amd64": "x86_64", "arm64": "aarch64"}.get(platform.machine().lower(), platform.machine())
HOST = f"{_SYSTEM}-{_CPU}"
# What this machine can build and run.
AVAILABLE = [HOST]
if HOST == "linux-x86_64":
    AVAILABLE += ["linux-aarch64", "windows-x86_64", "pyodide"]

# The lab alone, for browsers. It has a wheel and no program.
PYODIDE = Target("wasm32-unknown-emscripten", "pyemscripten_2025_0_wasm32")


def validate(names: list[str]) -> None:
    """Exits if this machine cannot build one of `names`."""
    known = [*(name for name in AVAILABLE if name in (*TARGETS, "pyodide")), "source"]
    for name in names:
        if name not in known:
            why = "needs a machine of its own kind" if name in TARGETS else "does not exist"
            why = "needs Linux on x86-64" if name == "pyodide" else why
            sys.exit(f"error: the target `{name}` {why}: choose from {', '.join(known)}")


def add_standard_library(triple: str) -> None:
    if not Path(run("rustc", "--print", "target-libdir", "--target", triple)).exists():
        rustup("target", "add", triple)


def rustup(*arguments: str) -> None:
    if not shutil.which("rustup"):
        sys.exit(f"error: this needs `rustup {' '.join(arguments)}`: install Rust with rustup")
    run("rustup", *arguments)


def mingw() -> Path:
    """Returns the folder with the C compiler and binary tools for Windows."""
    packages = ["gcc-mingw-w64-x86-64-win32", "binutils-mingw-w64-x86-64"]
    return debian("mingw", *packages, "mingw-w64-x86-64-dev", "mingw-w64-common") / "usr/bin"
