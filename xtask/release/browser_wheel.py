"""Builds the wheel for Pyodide: the lab alone, without anything that students must not see."""

import os
import sys
import tempfile
from pathlib import Path
from zipfile import ZIP_DEFLATED, ZipFile

from targets import PYODIDE, rustup
from tools import DIR, RELEASE, STEM, alias, conda, maturin, run

WHEEL = RELEASE / f"{STEM}-cp311-abi3-{PYODIDE.tag}.whl"
# A release of Pyodide loads only what its own version of Emscripten has linked. This one and the
# wheel's tag go with the version in playground/package.json.
EMSCRIPTEN = "4.0.9"
# Recording is too slow at the level of `release`, so only these large crates are built for size.
SMALL = {
    "peerglass-catalog": "s",
    "peerglass-history": "s",
    "peerglass-lab": "s",
    "peerglass-mail": "z",
    "peerglass-mesh": "s",
    "peerglass-mix": "s",
    "peerglass-overlay": "s",
    "peerglass-py": "s",
    "peerglass-runner": "s",
    "peerglass-store": "s",
    "peerglass-trace": "s",
    "peerglass-transfer": "s",
    "arrow-array": "s",
    "arrow-select": "z",
    "parquet": "s",
}


def build() -> None:
    RELEASE.mkdir(parents=True, exist_ok=True)
    flags = ["--locked", "--no-default-features", "--profile", "release"]
    flags += ["--target", PYODIDE.triple, "--target-dir", DIR / "build"]
    flags += ["--config", "profile.release.opt-level=3"]
    for crate, level in SMALL.items():
        flags += ["--config", f'profile.release.package.{crate}.opt-level="{level}"']
    with tempfile.TemporaryDirectory() as out:
        # Above -O1 the linker runs wasm-opt, and the one that it comes with lacks an option.
        run(maturin(), "build", *flags, "--out", out, "--", "-Clink-arg=-O1", env=environment())
        copy_public(Path(out, WHEEL.name), WHEEL)


def environment() -> dict[str, str]:
    # That folder has a Python, a Node and binutils of its own, so it stays off the path.
    folder = conda("emscripten", f"emscripten={EMSCRIPTEN}")
    for tool in ("emcc", "emar"):
        source = folder / f"lib/emscripten-{EMSCRIPTEN}/{tool}.py"
        alias(folder / "aliases" / tool, sys.executable, source)
    rustup("component", "add", "rust-src")
    return os.environ | {
        "PATH": f"{folder}/aliases:{os.environ['PATH']}",
        # An extension is a shared library, so all its code must be relocatable. Cargo therefore
        # compiles the standard library too, which is an unstable feature.
        "RUSTFLAGS": "-Crelocation-model=pic",
        "CARGO_UNSTABLE_BUILD_STD": "std,panic_abort",
        "RUSTC_BOOTSTRAP": "1",
        "CFLAGS_wasm32_unknown_emscripten": "-fPIC",
        "MATURIN_PYEMSCRIPTEN_PLATFORM_VERSION": "2025_0",
    }


def copy_public(source: Path, to: Path) -> None:
    """Copies a wheel without the hidden tests and the solutions of its assignments."""
    with ZipFile(source) as full, ZipFile(to, "w") as public:
        for entry in full.infolist():
            data = full.read(entry)
            if entry.filename.endswith(".dist-info/RECORD"):
                data = b"".join(row for row in data.splitlines(True) if b"/hidden/" not in row)
            if "/hidden/" not in entry.filename:
                public.writestr(entry, data, ZIP_DEFLATED, 9)
