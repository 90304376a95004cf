"""Each tutorial, and the examples of the README, run as printed from an empty folder."""

import os
import shlex
import shutil
import sys
from pathlib import Path

import pytest
import tutorial
from prerequisites import require
from programs import run_offline

pytestmark = [
    pytest.mark.skipif(sys.platform != "linux", reason="needs network namespaces"),
    pytest.mark.untraced,
]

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
# Ends all processes with the tutorial, also a daemon that a failure leaves behind.
CONTAINED = ["unshare", "--pid", "--kill-child", "--mount-proc", "timeout", "280"]
# `cargo run` would compile the workbench again, for minutes. This links the workspace's build.
CARGO = f"""
[ "$1" = run ] || exec "{shutil.which("cargo")}" --offline "$@"
grep -q '^peerglass-workbench = ' Cargo.toml
[ rumour -nt src/main.rs ] || rustc --edition 2024 -D warnings src/main.rs -o rumour \\
    -L "dependency={BUILT}/deps" --extern "peerglass_workbench={WORKBENCH}"
shift
[ "$1" != -- ] || shift
exec ./rumour "$@"
"""
PROGRAMS = {
    "python": f'exec {shlex.quote(sys.executable)} -u "$@"',
    "peerglass": 'exec python -m peerglass "$@"',
    "cargo": CARGO,
}
SLOW = ("drive-a-network", "teach-a-week")


@pytest.mark.parametrize(
    "page",
    [
        pytest.param(it, marks=pytest.mark.long if it.stem in SLOW else ())
        for it in sorted(ROOT.glob("docs/tutorials/*.md"))
    ],
    ids=lambda it: it.stem,
)
def test_a_tutorial_runs_as_printed(
    page: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    follow_offline(page, tmp_path, monkeypatch)


def test_the_examples_of_the_readme_run_as_printed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # The blocks before them build, test and install the project.
    _, examples = (ROOT / "README.md").read_text("utf-8").split("\n## Examples\n")
    page = tmp_path / "examples.md"
    page.write_text(examples, "utf-8")
    follow_offline(page, tmp_path, monkeypatch)


def follow_offline(page: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for folder in ("bin", "home", "empty"):
        (tmp_path / folder).mkdir()
    for name, script in PROGRAMS.items():
        (tmp_path / "bin" / name).write_text(f"#!/bin/sh -e\n{script}")
        (tmp_path / "bin" / name).chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path / "bin"), prepend=os.pathsep)
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    if "cargo run" in page.read_text("utf-8"):
        require(WORKBENCH.exists(), "the workbench: cargo build -p peerglass-workbench")
        (tmp_path / "peerglass").symlink_to(ROOT)
    else:
        for variable in ("HOME", "XDG_DATA_HOME", "XDG_CONFIG_HOME"):
            monkeypatch.setenv(variable, str(tmp_path / "home"))
        monkeypatch.delenv("PEERGLASS_DATA_DIR", raising=False)

    follow = [sys.executable, tutorial.__file__, page]
    run_offline([*CONTAINED, "sh", "-ec", WITH_LAN, "-", *follow], tmp_path / "empty")


def test_each_scenario_of_the_first_tutorial_has_at_most_15_lines() -> None:
    scripts = tutorial.scripts("drive-a-network")
    assert len(scripts) == 5
    assert max(len(script.splitlines()) for script in scripts) <= 15


@pytest.mark.parametrize(
    ("steps", "complaint"),
    [
        ("```sh\necho 12\n```\n\n```text\n1\n```", "instead of"),
        ("```sh\nfalse\ntrue\n```", "fails after"),
        ("```python\nprint()\n```", "does not say what to do"),
        ("Only prose.", "no steps"),
    ],
)
def test_a_wrong_tutorial_fails(steps: str, complaint: str, tmp_path: Path) -> None:
    with tutorial.Reader(tmp_path) as reader, pytest.raises(AssertionError, match=complaint):
        reader.follow(f"# Title\n\n{steps}\n")
