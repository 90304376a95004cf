"""Builds the store's tests for Windows, where renames, locks and flushes have other rules."""

import json
from pathlib import Path

from dist import environment
from targets import TARGETS
from tools import DIR, run

TARGET = "windows-x86_64"


def download() -> None:
    _cargo("fetch")


def build() -> list[Path]:
    """Returns the programs of the unit tests and the integration tests."""
    tests = ["--package=peerglass-store", "--no-default-features", "--tests"]
    flags = ["--no-run", "--offline", "--message-format=json-render-diagnostics"]
    lines = _cargo("test", *tests, *flags, "--target-dir", DIR / "store-tests").splitlines()
    return [Path(path) for line in lines if (path := json.loads(line).get("executable"))]


def _cargo(*arguments: str | Path) -> str:
    target = ["--target", TARGETS[TARGET].triple]
    return run("cargo", *arguments, "--quiet", "--locked", *target, env=environment(TARGET))
