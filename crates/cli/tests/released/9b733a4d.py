"""The settings, downloads, JSON streams and chats of release 9b733a4d."""

import os
import subprocess

from samples import (
    HOME,
    WORDS,
    agrees,
    are_of_released_kinds,
    has_the_doctors_fields,
    main,
    rest,
    run,
    said,
    same,
    set_chat_clock,
    start,
)

# isort: split
import people

FOLDER = HOME / "anywhere"
ANNA, BEN = "anywhere/anna", "anywhere/ben"
CODES = {what: word for kind, what, _, word in WORDS if kind == "code"}
os.environ["XDG_CONFIG_HOME"] = str(FOLDER / "config")
# The settings would otherwise dial the public IPFS network.
os.environ["PEERGLASS_IPFS_BOOTSTRAP"] = ""


def offline() -> None:
    os.chdir(FOLDER)
    agrees(run(ANNA, "config"), said("config"), "config")
    run(BEN, "get", CODES["files/note.txt"], "--yes", "-o", "fetched/note.txt")
    same("files/note.txt", "fetched/note.txt")
    has_the_doctors_fields(ANNA)


def served() -> None:
    os.chdir(FOLDER)
    # Without bootstrap peers, a code works only on a LAN.
    lan = "link add eth0 type veth peer name eth1\naddr add 10.0.0.1/24 dev eth0\n"
    lan += "link set eth0 up\nlink set eth1 up\n"
    subprocess.run(["ip", "-batch", "-"], input=lan, text=True, check=True)
    share, shown = start(ANNA, "share", "--once", "files/lines.txt")
    assert shown["code"].index("-") == 5, shown
    fetched = run(BEN, "get", shown["code"], "--yes", "-o", "fetched/lines.txt")
    lines = rest(share)
    assert fetched[-1]["bytes_received"] < fetched[-1]["bytes"] - 2**20 + 1000, fetched
    same("files/lines.txt", "fetched/lines.txt")
    are_of_released_kinds(fetched, "get")
    are_of_released_kinds([shown, *lines], "share")
    assert set(said("share")[-1]["transfer"]) <= set(lines[-1]["transfer"]), lines


def chat() -> None:
    set_chat_clock(2026, day=29)
    [key] = [key for kind, _, key, _ in WORDS if kind == "invitation"]
    alice = people.Person("alice", FOLDER / "talk", None, "--no-lan", "--carriers", "anywhere")
    alice.type("PROFILE")
    assert alice.wait("me")["fingerprint"] == key
    alice.type("HISTORY 200")
    assert "this waits for bob" in [entry["text"] for entry in alice.wait("history")["entries"]]


if __name__ == "__main__":
    main(offline, served, chat)
