"""The pages on file sharing, chat and transports print what they show."""

import shutil
import sys
from pathlib import Path

import chat_guide
import pytest
import two_computers
from newcomer import BUILT, ROOT, follow_offline
from prerequisites import require
from sizes import long_unless

pytestmark = [
    pytest.mark.skipif(sys.platform != "linux", reason="needs network namespaces"),
    pytest.mark.untraced,
]

ON_A_LAN = [
    "files.md",
    "input.md",
    "mixnet.md",
    "privacy.md",
    "repair.md",
    "sharing.md",
    "swarms.md",
    "updates.md",
    "web.md",
    "reference/anywhere.md",
    "reference/mixnet.md",
    "reference/sharing.md",
    "reference/transports.md",
]
TWO_HOMES = f"""
target=$1; . "$2"; shift 2
dht 4; home sender 1; home receiver 2; machine relay; online relay {two_computers.RELAY}
export sender receiver relay
"$@"
"""


@pytest.fixture(autouse=True)
def terminal(monkeypatch: pytest.MonkeyPatch) -> None:
    require(shutil.which("script") and shutil.which("curl"), "script and curl")
    monkeypatch.setenv("SHELL", "/bin/sh")
    monkeypatch.setenv("TERM", "xterm")
    # In place of the public entry peers.
    monkeypatch.setenv("PEERGLASS_IPFS_BOOTSTRAP", "/ip4/127.0.0.1/tcp/4001")


@pytest.mark.parametrize("page", long_unless(lambda it: it == "sharing.md", ON_A_LAN))
def test_a_page_prints_what_it_shows(
    page: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    follow_offline(two_computers, ROOT / "docs" / page, tmp_path, monkeypatch)


@pytest.mark.long
@pytest.mark.parametrize("page", ["chat.md", "reference/chat.md"])
def test_a_chat_prints_what_its_page_shows(
    page: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    follow_offline(chat_guide, ROOT / "docs" / page, tmp_path, monkeypatch)


def test_only_times_and_the_like_may_differ_in_a_chat() -> None:
    with chat_guide.Terminal("echo 07:00 bob: yes; echo 07:01 bob: yes") as terminal:
        terminal.expect("18:39 bob: yes\n")
        with pytest.raises(AssertionError, match="instead of"):
            terminal.expect("18:39 bob: no\n")


@pytest.mark.bed
@pytest.mark.parametrize("page", ["anywhere.md", "nat.md", "reference/nat.md"])
def test_a_page_prints_what_it_shows_behind_two_nats(
    page: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    require((BUILT.parent / "ipfs/bin/ipfs").exists() and shutil.which("nft"), "Kubo and nft")
    bed = ["bash", "-c", TWO_HOMES, "-", BUILT.parent, ROOT / "beds/ipfs/bed.sh"]
    follow_offline(two_computers, ROOT / "docs" / page, tmp_path, monkeypatch, bed)


@pytest.mark.parametrize("comment", ["", "# peerglass collect"], ids=["ending", "serving"])
@pytest.mark.parametrize(("shown", "differences"), [("2 files", 0), ("3 files", 1)])
def test_only_addresses_and_the_like_may_differ(
    comment: str, shown: str, differences: int, tmp_path: Path
) -> None:
    page = f"```console\n$ echo 10.0.0.1: 2 files {comment}\n192.168.1.7: {shown}\n```"
    with two_computers.TwoComputers(tmp_path, {}) as reader:
        assert len(list(reader.differences(page))) == differences
