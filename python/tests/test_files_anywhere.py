"""Codes that work anywhere, between two homes on the bed of Kubo nodes."""

from __future__ import annotations

import os
import shutil
import sys
from pathlib import Path

import pytest
from peerglass import files
from prerequisites import require
from programs import examples, run_offline

ROOT = Path(__file__).resolve().parents[2]
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve()
HOMES = """
program=$1 target=$2; . "$3"
dht 8; home anna 1; home ben 2
head -c 2000000 /dev/urandom >holiday.mp4
start anna -uc "$4"; comes '^[0-9]{5}-' anna.log
grep -E '^[0-9]{5}-' anna.log | at ben -c "$5" || wrong "nothing arrives"
cmp holiday.mp4 copy.mp4 && wait "$started"
"""


@pytest.mark.bed
def test_the_examples_of_the_manual_cross_two_nats(tmp_path: Path) -> None:
    require((TARGET / "ipfs/bin/ipfs").exists() and shutil.which("nft"), "Kubo and nft")
    bed = ROOT / "beds/ipfs/bed.sh"
    arguments = [sys.executable, TARGET, bed, *examples("anywhere.md")]
    run_offline(["bash", "-c", HOMES, "-", *arguments], tmp_path)


def test_anywhere_excludes_a_network(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PEERGLASS_IPFS_BOOTSTRAP", "")
    with (
        pytest.raises(files.InvalidInputError, match="leave out the network"),
        files.open(tmp_path, anywhere=True, network="lan", upnp=False, mdns=False),
    ):
        pass
