"""transports.py PROGRAM CASE: `peerglass chat` on the mesh, anonymously, and behind a secret path.

Runs as root of a network namespace without a way out, so its ports are its own.
"""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

from people import LIMIT, PROGRAM, Person, everybody, meet
from remote import history
from tor import Tor


def unavailable(home: Path) -> None:
    """A transport that cannot be used ends the chat with the reason, and nothing replaces it."""
    (home / "tor.toml").write_text('[tor]\ncontrol = "127.0.0.1:1"\n')
    (home / "typo.toml").write_text('mode = "anonymus"\n')
    for flags, reason in (
        ("--mesh", "Bluetooth"),
        ("--mesh --discover", "Bluetooth"),
        ("--carriers ble", "`ble`"),
        ("--carriers mix", "mix.directory"),
        ("--anonymous --settings tor.toml", "127.0.0.1:1"),
        ("--anonymous --carriers libp2p", "only private"),
        ("--settings typo.toml", "`anonymous`"),
    ):
        command = [PROGRAM, "chat", "--data-dir", "data", *flags.split()]
        run = subprocess.run(
            command, cwd=home, input="", capture_output=True, text=True, timeout=LIMIT
        )
        assert run.returncode in (1, 2) and reason in run.stderr, (flags, run)
    assert (home / "data/chat/@anonymous/anonymous/state.redb").exists()


def anonymous(home: Path) -> None:
    """Anonymous users talk through tor alone, under other keys than on the LAN."""
    plain = Person("alice", home)
    plain.type("PROFILE")
    plain_key = plain.wait("me")["fingerprint"]
    plain.quit()

    tor = Tor(home)
    os.environ["PEERGLASS_NET_TOR_CONTROL"] = f"unix:{tor.control}"
    (home / "mode.toml").write_text('mode = "anonymous"\n')
    alice = Person("alice", home, None, "--anonymous", "--invite")
    token = alice.wait("invitation")["word"]
    bob = Person("bob", home, None, "--settings", "mode.toml", "--meet", token)
    meet(alice, bob)
    bob.type("DM alice hello")
    assert alice.wait("said", text="hello")["sealed"]
    bob.wait("delivery", state="delivered")
    alice.type("PROFILE")
    assert alice.wait("me")["fingerprint"] != plain_key

    assert sockets("udp") == []
    assert sockets("tcp") and all({*ends} & {*tor.ports.values()} for ends in sockets("tcp"))

    os.environ["USER"] = "revealing"
    command = [PROGRAM, "chat", "--anonymous", "--meet", token, "--data-dir", str(home / "third")]
    subprocess.run(command, input="DM alice who am I\n", text=True, check=False, timeout=LIMIT)
    assert alice.wait("said", text="who am I")["from"] == "anonymous"
    assert "revealing" not in str(alice.heard)


def sockets(protocol: str) -> list[tuple[int, int]]:
    """Returns the local and the remote port of each socket in this namespace."""
    tables = Path("/proc/net").glob(f"{protocol}*")
    rows = [row.split() for table in tables for row in table.read_text().splitlines()[1:]]
    return [(int(row[1][-4:], 16), int(row[2][-4:], 16)) for row in rows]


def covert(home: Path) -> None:
    """The operator of a covert listener issues, lists and revokes access lines."""
    site = f'listen = "127.0.0.1:8008"\ncovert = "ws://127.0.0.1:8008/{"5e" * 16}"'
    (home / "carol.toml").write_text(f"[websocket]\n{site}\n")
    # The two would otherwise also meet on the loopback's LAN.
    subprocess.run("ip route del table local broadcast 127.255.255.255".split(), check=True)
    subprocess.run("ip route add table local prohibit 127.255.255.255".split(), check=True)
    # This card has no address, so its invitation comes late, after the end of a script.
    command = [PROGRAM, "chat", "--settings", "carol.toml", "--data-dir", "script"]
    script = subprocess.run(
        command, cwd=home, input="INVITE\n", capture_output=True, text=True, timeout=LIMIT
    )
    assert script.returncode == 0 and "MEET pgi1" in script.stdout, script

    carol = Person("carol", home, None, "--settings", "carol.toml", "--invite")
    token = carol.wait("invitation")["word"]
    carol.type("ACCESS bob")
    line = carol.wait("access", name="bob")["line"]
    (home / "bob.toml").write_text(f'[websocket]\naccess = "{line}"\n')
    bob = Person("bob", home, None, "--settings", "bob.toml", "--meet", token)
    meet(carol, bob)
    bob.type("DM carol hello")
    bob.wait("delivery", state="delivered")
    assert history(carol) == [("hello", None)]

    carol.type("ACCESS")
    assert [(it["name"], it["used"]) for it in carol.wait("grants")["grants"]] == [("bob", True)]
    carol.type("REVOKE bob")
    assert carol.wait("grants")["grants"] == []
    bob.type("ACCESS dave")
    assert "covert" in bob.wait("refused")["why"]


if __name__ == "__main__":
    if subprocess.run("ip link set lo up".split()).returncode:
        print("needs ip")
        sys.exit(77)
    with tempfile.TemporaryDirectory() as folder:
        os.environ["DBUS_SYSTEM_BUS_ADDRESS"] = f"unix:path={folder}/no-bus"
        try:
            cases = {case.__name__: case for case in (unavailable, anonymous, covert)}
            cases[sys.argv[2]](Path(folder))
        finally:
            for person in everybody:
                person.kill()
