"""Builds the store's tests for Windows, where renames, locks and flushes have other rules."""

import json
from pathlib import Path

from dist import environment
from targets import CARGO_FLAGS, TARGETS
from tools import DIR, run

TARGET = "windows-x86_64"


def download() -> None:
    _cargo("fetch", "--locked")


def build() -> list[Path]:
    """Returns the programs of the unit tests and the integration tests."""
    tests = ["--package=peerglass-store", "--no-default-features", "--tests"]
    flags = [*CARGO_FLAGS, "--no-run", "--offline", "--message-format=json-render-diagnostics"]
    lines = _cargo("test", *tests, *flags, "--target-dir", DIR / "store-tests").splitlines()
    return [Path(path) for line in lines if (path := json.loads(line).get("executable"))]


def _cargo(*arguments: str | Path) -> str:
    env = environment(TARGET)
    target = ["--target", TARGETS[TARGET].triple]
    libraries = Path(run(env.get("RUSTC", "rustc"), "--print", "target-libdir", *target))
    # A standard library that `targets.rust` has compiled lacks the test harness.
    if not any(libraries.glob("libtest-*")):
        env |= {"RUSTC_BOOTSTRAP": "1", "CARGO_UNSTABLE_BUILD_STD": "std,panic_abort"}
    return run(env["CARGO"], *arguments, "--quiet", *target, env=env)
