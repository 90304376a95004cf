"""The targets of a release, and a Rust toolchain for each."""

import os
import platform
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import NamedTuple

from tools import DIR, conda, debian, once, run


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
# An extension is a shared library, so all its code must be relocatable. Emscripten 4.0.9 refuses
# the dollar signs in Rust's default symbol names.
PYODIDE_FLAGS = "-Crelocation-model=pic -Csymbol-mangling-version=v0"

# Where rustup lacks a target, and for Pyodide. It is older than the workspace's `rust-version`,
# because not every mirror of conda-forge has that. What it compiles can use no newer feature.
_CONDA_RUST = "1.96.0"
# For every build whose compiler may be that one.
CARGO_FLAGS = ["--locked", "--ignore-rust-version"]


def validate(names: list[str]) -> None:
    """Exits if this machine cannot build one of `names`."""
    known = [*(name for name in AVAILABLE if name in (*TARGETS, "pyodide")), "source"]
    for name in names:
        if name not in known:
            why = "needs a machine of its own kind" if name in TARGETS else "does not exist"
            why = "needs Linux on x86-64" if name == "pyodide" else why
            sys.exit(f"error: the target `{name}` {why}: choose from {', '.join(known)}")


def rust(triple: str) -> dict[str, str]:
    """Returns an environment whose `CARGO` has the standard library of `triple`."""
    env = {"CARGO": "cargo", **os.environ}
    if Path(run("rustc", "--print", "target-libdir", "--target", triple)).exists():
        return env
    # That folder shows that rustup has failed before.
    if not (DIR / "rust").exists() and shutil.which("rustup"):
        if subprocess.run(["rustup", "target", "add", triple]).returncode == 0:
            return env
        print(f"rustup cannot add {triple}: using the Rust of conda-forge", flush=True)
    if HOST != "linux-x86_64":
        sys.exit(f"error: Rust lacks the target {triple}: run `rustup target add {triple}`")
    return conda_rust(triple)


def conda_rust(triple: str) -> dict[str, str]:
    """Like `rust`, but always returns the toolchain of conda-forge."""
    libraries = [f"rust-std-{TARGETS[name].triple}" for name in (HOST, "macos-aarch64")]
    packages = [f"{name}={_CONDA_RUST}" for name in ("rust", "rust-src", *libraries)]
    # Their dependencies are a second C compiler.
    folder = conda("rust", "--no-deps", *packages)
    env = os.environ | {"CARGO": str(folder / "bin/cargo"), "RUSTC": str(folder / "bin/rustc")}
    env["PATH"] = f"{folder}/bin:{env['PATH']}"
    if f"rust-std-{triple}" not in libraries:
        once(f"rust/lib/rustlib/{triple}", _CONDA_RUST, lambda to: _compile_std(triple, to, env))
    return env


def _compile_std(triple: str, folder: Path, env: dict[str, str]) -> None:
    """Puts a standard library where rustup would, so that later builds need no unstable flag."""
    # Link-time optimisation needs the bitcode.
    env = env | {"RUSTC_BOOTSTRAP": "1", "RUSTFLAGS": "-Cembed-bitcode=yes"}
    lib = folder / "lib"
    if "windows" in triple:
        env["PATH"] = f"{mingw()}:{env['PATH']}"
    elif triple == PYODIDE.triple:
        env["RUSTFLAGS"] += f" {PYODIDE_FLAGS}"
    with tempfile.TemporaryDirectory() as name:
        crate = Path(name)
        (crate / "lib.rs").touch()
        (crate / "Cargo.toml").write_text(
            'package = { name = "empty", edition = "2024" }\nlib.path = "lib.rs"\n[workspace]'
        )
        build = ["build", "--quiet", "--release", "-Zbuild-std=std,panic_abort"]
        run(env["CARGO"], *build, "--target", triple, "--target-dir", crate, cwd=crate, env=env)
        unused = shutil.ignore_patterns("libempty-*", "*.d")
        shutil.copytree(crate / triple / "release/deps", lib, ignore=unused)
    if "windows" in triple:
        # Cargo does not build the start-up objects that this target links.
        for source in (folder.parent / "src/rust/library/rtstartup").glob("*.rs"):
            flags = ["-Awarnings", "-Cpanic=abort", "--emit=obj", "--target", triple]
            run(env["RUSTC"], *flags, "-o", lib / f"{source.stem}.o", source, env=env)


def mingw() -> Path:
    """Returns the folder with the C compiler and binary tools for Windows."""
    packages = ["gcc-mingw-w64-x86-64-win32", "binutils-mingw-w64-x86-64"]
    return debian("mingw", *packages, "mingw-w64-x86-64-dev", "mingw-w64-common") / "usr/bin"
