"""A newcomer's computer: an empty home, the installed programs, and a LAN without the Internet."""

import os
import shlex
import shutil
import sys
from collections.abc import Sequence
from pathlib import Path
from types import ModuleType

import pytest
from prerequisites import require
from programs import run_offline

ROOT = Path(__file__).parents[2]
BUILT = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "debug"
WORKBENCH = BUILT / "libpeerglass_workbench.rlib"

# mDNS ignores loopback. Both ends of this link are inside the namespace.
WITH_LAN = """
ip link add lan type veth peer name switch
ip address add 192.168.1.2/24 dev lan
ip link set lan up
ip link set switch up
ip route add default dev lan
"$@"
"""
# Ends all processes with the page, also a daemon that a failure leaves behind.
CONTAINED = ["unshare", "--pid", "--kill-child", "--mount-proc", "timeout", "280"]
# `cargo run` would compile the workbench again, for minutes. This links the workspace's build.
CARGO = f"""
[ "$1" = run ] || exec "{shutil.which("cargo")}" --offline "$@"
grep -q '^peerglass-workbench = ' Cargo.toml
printf -- '-Ldependency=%s\\n' "{BUILT}"/build/*/*/out >../folders
[ rumour -nt src/main.rs ] || rustc --edition 2024 -D warnings src/main.rs -o rumour \\
    @../folders --extern "peerglass_workbench={WORKBENCH}"
shift
[ "$1" != -- ] || shift
exec ./rumour "$@"
"""
PROGRAMS = {
    "python": f'exec {shlex.quote(sys.executable)} -u "$@"',
    "peerglass": 'exec python -m peerglass "$@"',
    "cargo": CARGO,
}


def follow_offline(
    reader: ModuleType,
    page: Path,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    network: Sequence[str | Path] = ("sh", "-ec", WITH_LAN, "-"),
) -> None:
    """Runs the script `reader` on a page, in the folder `work` below `tmp_path`.

    `network` is a command that builds the network, and then runs its further arguments.
    """
    for folder in ("bin", "home", "work"):
        (tmp_path / folder).mkdir(exist_ok=True)
    for name, script in PROGRAMS.items():
        (tmp_path / "bin" / name).write_text(f"#!/bin/sh -e\n{script}")
        (tmp_path / "bin" / name).chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path / "bin"), prepend=os.pathsep)
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    if "cargo run" in page.read_text("utf-8"):
        require(WORKBENCH.exists(), "the workbench: cargo build -p peerglass-workbench")
        (tmp_path / "peerglass").symlink_to(ROOT)
    else:
        for variable in ("HOME", "XDG_DATA_HOME"):
            monkeypatch.setenv(variable, str(tmp_path / "home"))
        for variable in ("PEERGLASS_DATA_DIR", "XDG_CONFIG_HOME"):
            monkeypatch.delenv(variable, raising=False)

    follow = [sys.executable, reader.__file__, page]
    run_offline([*CONTAINED, *network, *follow], tmp_path / "work")
