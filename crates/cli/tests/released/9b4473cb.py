"""The swarm, remembered peers and JSON streams of release 9b4473cb."""

import os
import socket
import subprocess
import urllib.request
from pathlib import Path

from samples import (
    HOME,
    PROGRAM,
    WORDS,
    are_of_released_kinds,
    has_the_doctors_fields,
    home_of,
    main,
    rest,
    run,
    said,
    same,
    start,
    started,
)

TICKET, ENTRY_PEER = (word for kind, *_, word in WORDS if kind in ("ticket", "address"))
# It belongs to a closed network, and replaces the entry peers of the public one.
os.environ["PEERGLASS_IPFS_BOOTSTRAP"] = ENTRY_PEER
ALONE = ["--relay", "none", "--bootstrap", "none"]
SENDER = ["--data-dir", "sender", "--listen=/ip4/127.0.0.1/tcp/4922", *ALONE]


def swarm() -> None:
    os.chdir("share")
    start("sender", "node", *SENDER)
    [before] = said("get")
    for name in ("ann", "bob"):
        lines = run(name, "get", TICKET, "--data-dir", name, "-o", f"fetched/{name}.txt", *ALONE)
        are_of_released_kinds(lines, "get")
        for field in ("cid", "bytes", "bytes_received", "bytes_found", "blocks"):
            assert lines[-1][field] == before[field], (field, lines)
        same("files/film.txt", f"fetched/{name}.txt")


def web() -> None:
    os.chdir("share")
    share, shown = start("sender", "share", "--web", "--once", "files/film.txt", *SENDER)
    first, *_, last = said("share")
    assert shown["cid"] == first["cid"], shown
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    assert direct.open(shown["link"] + "/film.txt").read() == Path("files/film.txt").read_bytes()
    lines = rest(share)
    are_of_released_kinds([shown, *lines], "share")
    expected = last["transfer"] | {"code": lines[-1]["transfer"]["code"]}
    assert expected.items() <= lines[-1]["transfer"].items(), lines


def entry() -> None:
    # Both addresses are this namespace's own, and nothing listens at the entry peer's.
    lan = "link add eth0 type veth peer name eth1\nlink set eth0 up\nlink set eth1 up\n"
    lan += "addr add 11.0.0.9/24 dev eth0\naddr add 11.0.0.10/24 dev eth0\n"
    subprocess.run(["ip", "-batch", "-"], input=lan, text=True, check=True)
    (HOME / "note.txt").write_text("a note")
    with socket.create_server(("11.0.0.9", 4901)) as server:
        server.settimeout(60)
        command = [PROGRAM, "share", "--anywhere", "note.txt"]
        started.append(subprocess.Popen(command, env=home_of("entry/anna")))
        connection, _ = server.accept()
        assert connection.makefile("rb").readline().endswith(b"/multistream/1.0.0\n")


def doctor() -> None:
    has_the_doctors_fields("anna")


if __name__ == "__main__":
    main(swarm, web, entry, doctor)
