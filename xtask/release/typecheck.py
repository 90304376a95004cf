"""`cargo xtask check platforms`: type-checks the workspace for Windows, macOS and WebAssembly.

Build scripts compile C, which needs each system's headers. A type check never reads the result, so
scripts that write empty files replace the C compiler and the archiver.
"""

import os

from targets import TARGETS, add_standard_library
from tools import DIR, run, script

# A compiler that accepts `-?` is taken for Microsoft's.
COMPILER = """\
while [ $# -gt 0 ]; do
    case $1 in '-?') exit 1 ;; -E) echo '"clang"' ;; -o) : >"$2" ;; esac
    shift
done"""
ARCHIVER = """echo '!<arch>' >"$2" """
# These cover the libraries of a release. Native builds start with `xtask`.
PRODUCTS = ["peerglass", "peerglass-py", "xtask"]
# These need no operating system. `store`, and with it `transfer`, needs one for its disk backend.
PORTABLE = ["peerglass-core", "peerglass-kad", "peerglass-record", "peerglass-trace"]


def check(triple: str, names: list[str], *options: str) -> None:
    # No real build may find the empty files.
    folder = DIR / "check"
    script(folder / "bin/no-cc", COMPILER)
    script(folder / "bin/no-ar", ARCHIVER)
    add_standard_library(triple)
    key = triple.replace("-", "_")
    env = os.environ | {
        # Bare names keep the results valid when the clone moves.
        "PATH": f"{folder}/bin:{os.environ['PATH']}",
        f"CC_{key}": "no-cc",
        f"AR_{key}": "no-ar",
        "SDKROOT": "/usr",
        "AWS_LC_SYS_PREBUILT_NASM": "1",
        "PYO3_NO_PYTHON": "1",
        "RUSTFLAGS": "-Dwarnings",
    }
    packages = [f"--package={name}" for name in names]
    flags = ["--quiet", "--locked", "--keep-going", *options, "--target-dir", folder]
    run("cargo", "check", *packages, *flags, "--target", triple, env=env)


if __name__ == "__main__":
    for name in ("macos-aarch64", "windows-x86_64"):
        check(TARGETS[name].triple, PRODUCTS, "--all-features")
    check("wasm32-unknown-unknown", PORTABLE)
