"""Packs the source code: an archive for pip, and the crates for Cargo."""

import io
import json
import os
import sys
import tarfile
import tempfile
from pathlib import Path

from tools import DIR, RELEASE, ROOT, STEM, VERSION, maturin, run


def build_archive() -> None:
    """Builds the source archive, with a lock file that `--locked` accepts.

    maturin leaves out the crates that the extension does not need, but keeps them in Cargo.lock.
    """
    require_links()
    name, lock = f"{STEM}.tar.gz", f"{STEM}/Cargo.lock"
    with tempfile.TemporaryDirectory() as folder:
        run(maturin(), "sdist", "--out", folder)
        run("tar", "-xzf", name, cwd=folder)
        run("cargo", "update", "--quiet", "--workspace", cwd=Path(folder, STEM))
        pruned = Path(folder, lock).read_bytes()
        with tarfile.open(Path(folder, name)) as old, tarfile.open(RELEASE / name, "w:gz") as new:
            for entry in old:
                content = old.extractfile(entry)
                if entry.name == lock:
                    entry.size, content = len(pruned), io.BytesIO(pruned)
                new.addfile(entry, content)


def verify_crates() -> None:
    """Packs every publishable crate and compiles it from its package, as `cargo publish` does."""
    require_links()
    members = json.loads(run("cargo", "metadata", "--no-deps", "--format-version=1"))["packages"]
    packages = [f"--package={it['name']}" for it in members if it["publish"] != []]
    # A package does not inherit the workspace's profiles.
    env = os.environ | {"CARGO_INCREMENTAL": "0", "CARGO_PROFILE_DEV_DEBUG": "false"}
    DIR.mkdir(parents=True, exist_ok=True)
    # Cargo assumes that a packed version never changes, so it must not find an earlier run's.
    with tempfile.TemporaryDirectory(dir=DIR) as folder:
        flags = ["--locked", "--allow-dirty", "--target-dir", folder]
        run("cargo", "package", *flags, *packages, env=env)
    print(f"{len(packages)} crates of version {VERSION} compile from their packages")


def require_links() -> None:
    """Links bring the licence texts, the player and the examples into the crates."""
    if not (ROOT / "crates/trace/viewer").is_dir():
        sys.exit(
            "error: cannot pack the source code, because this checkout has no symbolic links: "
            "use `git clone -c core.symlinks=true`"
        )
