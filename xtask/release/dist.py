"""Builds wheels, archives of the program, the source archive and checksums; verifies crates."""

import argparse
import hashlib
import os
import shutil
import sys
import tempfile
from pathlib import Path

import browser_wheel
import sources
from targets import AVAILABLE, HOST, TARGETS, add_standard_library, mingw, validate
from tools import DIR, NOTICES, RELEASE, ROOT, STEM, alias, maturin, pypi, run

MAX_WHEEL_BYTES = 40_000_000
# The oldest that Rust supports.
GLIBC, MANYLINUX = "2.17", "manylinux2014"


def main() -> None:
    parser = argparse.ArgumentParser("cargo xtask dist", description=__doc__)
    default = [*AVAILABLE, "source", "crates"]
    parser.add_argument("targets", nargs="*", default=default, help=f"default: {' '.join(default)}")
    parser.add_argument("--profile", default="dist", help="Cargo profile (default: dist)")
    args = parser.parse_args()
    validate([name for name in args.targets if name != "crates"])
    RELEASE.mkdir(parents=True, exist_ok=True)
    for file in RELEASE.iterdir():
        if not file.name.startswith((f"{STEM}-", f"{STEM}.tar")):
            file.unlink()
    for name in args.targets:
        print(f"== {name}", flush=True)
        if name == "source":
            sources.build_archive()
        elif name == "crates":
            sources.verify_crates()
        elif name == "pyodide":
            browser_wheel.build()
        else:
            pack(build(name, args.profile), f"{STEM}-{name}")
    write_checksums()


def build(name: str, profile: str) -> Path:
    """Builds the wheel of a target, and returns its program."""
    triple, tag = TARGETS[name]
    env = environment(name)
    flags = ["--locked", "--profile", profile, "--target", triple, "--target-dir", DIR / "build"]
    # maturin then refuses a module that needs a newer glibc or any other library.
    audit = ["--compatibility", MANYLINUX, "--auditwheel=check"] if "linux" in name else []
    run(maturin(), "build", *flags, *audit, "--out", RELEASE, env=env)
    if profile == "dist":
        for wheel in RELEASE.glob(f"*-{tag}.whl"):
            if (size := wheel.stat().st_size) >= MAX_WHEEL_BYTES:
                sys.exit(f"error: {wheel} has {size:,} bytes: keep it under {MAX_WHEEL_BYTES:,}")
    # With both packages, Cargo chooses the wheel's features and compiles no library again. The
    # default members would add the features of the tests.
    packages = ["--package=peerglass", "--package=peerglass-py"]
    run("cargo", "build", *flags, *packages, "--bin=peerglass", env=env)
    folder = DIR / "build" / triple / ("debug" if profile == "dev" else profile)
    return folder / ("peerglass.exe" if "windows" in name else "peerglass")


def environment(name: str) -> dict[str, str]:
    """Returns the environment that selects the compilers and the linker of a target."""
    triple = TARGETS[name].triple
    key = triple.replace("-", "_")
    add_standard_library(triple)
    # Without this, AWS-LC needs NASM for Windows.
    env = os.environ | {"AWS_LC_SYS_PREBUILT_NASM": "1"}
    cc, linker = f"CC_{key}", f"CARGO_TARGET_{key.upper()}_LINKER"
    if "linux" in name:
        # `maturin --zig` and `cargo zigbuild` each write a wrapper like this one. With two linkers,
        # Cargo would compile everything twice.
        zig = pypi("zig", "cargo-zigbuild==0.24.0", "ziglang==0.15.2")
        wrapper = [zig / "bin/cargo-zigbuild", "zig"]
        flags = ["-fno-sanitize=all", "-target", f"{triple.replace('-unknown', '')}.{GLIBC}"]
        env[cc] = env[linker] = alias(zig / f"zigcc-{name}", *wrapper, "cc", "--", *flags)
        env[f"AR_{key}"] = alias(zig / "ar", *wrapper, "ar", "--")
        env["CARGO_ZIGBUILD_ZIG_PATH"] = str(zig / "ziglang/zig")
        env["CARGO_ZIGBUILD_CACHE_DIR"] = env["ZIG_GLOBAL_CACHE_DIR"] = str(zig / "cache")
    elif "macos" in name:
        env["MACOSX_DEPLOYMENT_TARGET"] = "11.0"
    elif name == HOST:
        # Windows does not include the Visual C++ runtime.
        env["RUSTFLAGS"] = "-Ctarget-feature=+crt-static"
    else:
        env["PATH"] = f"{mingw()}:{env['PATH']}"
        env[cc] = env[linker] = "x86_64-w64-mingw32-gcc-win32"
    return env


def pack(program: Path, name: str) -> None:
    with tempfile.TemporaryDirectory() as parent:
        folder = Path(parent, name)
        folder.mkdir()
        for file in (program, ROOT / "README.md", NOTICES, *ROOT.glob("LICENSE-*")):
            shutil.copy(file, folder)
        kind = "zip" if program.suffix == ".exe" else "gztar"
        shutil.make_archive(str(RELEASE / name), kind, parent, name)


def write_checksums() -> None:
    """Lists the files of earlier runs too, in the format of `sha256sum`."""
    lines = ""
    for file in sorted(RELEASE.glob("peerglass-*")):
        lines += f"{hashlib.sha256(file.read_bytes()).hexdigest()}  {file.name}\n"
        print(f"{file.stat().st_size / 1e6:6.1f} MB  {file}")
    (RELEASE / "SHA256SUMS").write_bytes(lines.encode())


if __name__ == "__main__":
    main()
