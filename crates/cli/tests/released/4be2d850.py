"""The settings, data directories, JSON streams and chats of release 4be2d850."""

import json
import os
import signal
import subprocess
from pathlib import Path
from typing import Any

from samples import HOME, PROGRAM, WORDS, agrees, are_of_released_kinds, home_of, main, rest, run, said, same, set_chat_clock, start

# isort: split
import people

os.environ["XDG_CONFIG_HOME"] = str(HOME / "config")
CODES = {what: word for kind, what, _, word in WORDS if kind == "code"}


def offline() -> None:
    agrees(run("anna", "config"), said("config"), "config")
    agrees(run("anna", "list"), said("list"), "list")
    agrees(run("anna", "verify"), said("verify"), "verify")

    private = Path("files/album/inner/private.txt")
    content = private.read_bytes()
    private.unlink()
    run("anna", "repair", "files/album", "--relay", "none", "--bootstrap", "none")
    assert (private.read_bytes(), private.stat().st_mode & 0o777) == (content, 0o640)
    run("ben", "get", CODES["files/note.txt"], "--yes", "-o", "fetched/note.txt")


def start_relay(folder: str) -> subprocess.Popen[str]:
    alone = ["--relay", "none", "--bootstrap", "none", "--listen=/ip4/127.0.0.1/tcp/4801"]
    return start("relay", "node", "--data-dir", folder, *alone)[0]


def stop(process: subprocess.Popen[str]) -> list[Any]:
    process.send_signal(signal.SIGINT)
    return rest(process)


def served() -> None:
    [ticket] = [word for kind, what, _, word in WORDS if (kind, what) == ("ticket", "files/album")]
    relay = start_relay("relay")
    node, _ = start("anna", "node", "--listen=/ip4/127.0.0.1/tcp/4802")
    [status], [before] = run("anna", "status"), said("status")
    assert status["peer"] == before["peer"] and set(before) <= set(status), status
    run("ben", "get", ticket, "-o", "album")
    same("files/album", "album")
    code = CODES["files/numbers.txt"]
    resumed = run("ben", "get", code, "--yes", "-o", "fetched/numbers.txt")[-1]
    assert resumed["bytes_received"] < resumed["bytes"] - 2**20 + 1000, resumed
    same("files/numbers.txt", "fetched/numbers.txt")

    assert stop(node) == stop(relay) == [], "a node prints one line"
    start_relay("impostor")
    again = [PROGRAM, "get", ticket, "-o", "again", "--patience", "2"]
    refused = subprocess.run(again, env=home_of("ben"), capture_output=True, text=True)
    assert refused.returncode and "config forget" in refused.stderr, refused


def streams() -> None:
    start_relay("relay")
    share, shown = start("anna", "share", "--once", "files/note.txt")
    are_of_released_kinds(run("ben", "get", shown["code"], "--yes", "-o", "note"), "get")
    are_of_released_kinds([shown, *rest(share)], "share-once")

    entry = ["--address", "127.0.0.1:4830"]
    are_of_released_kinds(run("anna", "mix", "init", "p", *entry, "--provider"), "mix-init")
    are_of_released_kinds(run("anna", "mix", "sign", "p", *(f"mixnet/m{n}" for n in "123")), "mix-sign")
    node, shown = start("anna", "mix", "p")
    assert node.stdout
    state = json.loads(node.stdout.readline())
    are_of_released_kinds([shown, state, *stop(node)], "mix-node")


def chat() -> None:
    set_chat_clock(2026, day=27)
    Path("config/peerglass/config.toml").unlink()
    talk = HOME / "talk"
    [key] = [key for kind, _, key, _ in WORDS if kind == "invitation"]
    alice = people.Person("alice", talk)
    alice.type("PROFILE")
    assert alice.wait("me")["fingerprint"] == key
    alice.type("LIST")
    listed = {person["name"]: person["blocked"] for person in alice.wait("people")["people"]}
    assert listed == {"bob": False, "carol": False, "mallory": True}, listed
    alice.type("GROUP")
    assert [group["group"] for group in alice.wait("groups")["groups"]] == ["tea"]
    alice.type("HISTORY 200")
    waiting = "carol holds this for bob"
    assert waiting in [entry["text"] for entry in alice.wait("history")["entries"]]
    alice.kill()
    with people.cable("10.0.1.0", "10.0.1.1", bits=31) as (here, afar):
        people.Person("carol", talk, here)
        assert people.Person("bob", talk, afar).wait("said", text=waiting)["from"] == "alice"


if __name__ == "__main__":
    main(offline, served, streams, chat)
