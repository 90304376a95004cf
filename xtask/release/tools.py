"""Installs tools from conda-forge, PyPI and Debian into folders below `target/platforms`."""

import os
import shlex
import shutil
import subprocess
import sys
import tempfile
import tomllib
from collections.abc import Callable
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
TARGET_DIR = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
DIR = TARGET_DIR / "platforms"
# `target/dist` belongs to the Cargo profile of that name.
RELEASE = TARGET_DIR / "release-files"
VERSION = tomllib.loads((ROOT / "Cargo.toml").read_text("utf-8"))["workspace"]["package"]["version"]
STEM = f"peerglass-{VERSION}"
NOTICES = ROOT / "THIRD-PARTY-NOTICES.txt"
PIP = [sys.executable, "-m", "pip", "--quiet", "--disable-pip-version-check"]
PYTEST = "pytest==9.2.0"


def run(*command: str | Path, **options: Any) -> str:
    """Returns the output of a command, whose errors go to the terminal. Exits if it fails."""
    words = list(map(str, command))
    try:
        return subprocess.check_output(words, encoding="utf-8", **{"cwd": ROOT} | options).strip()
    except FileNotFoundError:
        sys.exit(f"error: cannot start `{words[0]}`: install it (see xtask/release/README.md)")
    except subprocess.CalledProcessError as error:
        sys.exit(f"{error.output}error: `{shlex.join(words)}` failed: see above")


def once(name: str, recipe: object, install: Callable[[Path], object]) -> Path:
    """Returns the folder `name`, and fills it unless the same `recipe` was installed there."""
    folder = DIR / name
    note = folder / "installed.txt"
    if not note.exists() or note.read_text("utf-8") != repr(recipe):
        print(f"installing {folder}", flush=True)
        shutil.rmtree(folder, ignore_errors=True)
        folder.parent.mkdir(parents=True, exist_ok=True)
        install(folder)
        note.write_text(repr(recipe), "utf-8")
    return folder


def conda(name: str, *arguments: str) -> Path:
    def install(folder: Path) -> None:
        with tempfile.TemporaryDirectory(dir=DIR) as cache:
            # micromamba cannot detect the versions of another system.
            versions = {"CONDA_OVERRIDE_WIN": "10", "CONDA_OVERRIDE_GLIBC": "2.28"}
            env = os.environ | versions | {"MAMBA_ROOT_PREFIX": cache}
            run(
                "micromamba",
                "create",
                "-qy",
                "-c",
                "conda-forge",
                "-p",
                folder,
                *arguments,
                env=env,
            )

    return once(name, arguments, install)


def pypi(name: str, *packages: str) -> Path:
    """Unlike a virtual environment, the returned folder can be moved."""
    return once(name, packages, lambda folder: run(*PIP, "install", "--target", folder, *packages))


def maturin() -> Path:
    return pypi("maturin", "maturin==1.16.0") / "bin/maturin"


def debian(name: str, *packages: str) -> Path:
    """Unpacks packages, and those of their dependencies that this machine lacks."""
    request = ["install", "--reinstall", "--download-only", "--no-install-recommends", *packages]
    return once(name, packages, lambda folder: unpack(folder, request))


def unpack(folder: Path, request: list[str], source: str | None = None) -> None:
    """Unpacks what `apt-get REQUEST` downloads, from `source` or else the machine's sources.

    The package lists are private, so this needs no root and works on a machine without lists.
    """
    with tempfile.TemporaryDirectory() as name:
        state = Path(name)
        # As root, apt downloads under another user.
        state.chmod(0o755)
        for part in ("lists", "archives"):
            (state / part / "partial").mkdir(parents=True)
        options = [f"Dir::State::lists={state}/lists", f"Dir::Cache={state}", "Debug::NoLocking=1"]
        if source:
            (state / "source.list").write_text(source)
            options += [f"Dir::Etc::sourcelist={state}/source.list", "Dir::Etc::sourceparts=-"]
        apt = ["apt-get", "-qq", "-oAcquire::Languages=none", *(f"-o{it}" for it in options)]
        run(*apt, "update")
        run(*apt, *request, cwd=state / "archives/partial")
        for archive in state.rglob("*.deb"):
            run("dpkg-deb", "--extract", archive, folder)


def script(path: Path, body: str) -> str:
    """Writes a shell script, and returns its path."""
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\n{body}\n")
    path.chmod(0o755)
    return str(path)


def alias(path: Path, *command: str | Path) -> str:
    """Writes a script that appends its arguments to `command`, and returns its path."""
    return script(path, f'exec {shlex.join(map(str, command))} "$@"')
