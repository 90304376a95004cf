"""remote.py PROGRAM CASE: users of `peerglass chat` on different networks.

Runs as root of a network namespace without a way out. Exits 77 where no cable can be made.
"""

import base64
import contextlib
import hashlib
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from people import Person, everybody, meet


def offline(home: Path) -> None:
    """Two users who are never online together talk through a friend, who is killed in between."""
    with internet(3) as (one, two, three):
        carol = Person("carol", home, three, "--invite")
        carols = carol.wait("invitation")["word"]
        bob = Person("bob", home, two, "--invite", "--meet", carols)
        bobs = bob.wait("invitation")["word"]
        meet(bob, carol)
        bob.type("PROFILE")
        key = bob.wait("me")["fingerprint"]
        assert fingerprint(bobs) == key
        bob.kill()

        alice = Person("alice", home, one, "--meet", carols, "--meet", bobs)
        meet(alice, carol)
        for text in ("first", "second"):
            alice.type(f"DM bob {text}")
            alice.wait("delivery", to="bob", state="waiting", held_by="carol")
        alice.kill()
        carol.kill()
        carol.start()

        bob.start()
        said = [bob.wait("said", what="dm") for _ in range(2)]
        assert [(it["from"], it["text"]) for it in said] == [
            ("alice", "first"),
            ("alice", "second"),
        ]
        assert all(it["signed"] and it["sealed"] for it in said), said
        bob.type("not for carol, who only forwarded them")
        assert "to whom?" in bob.wait("refused")["why"]
        bob.type("DM alice third")
        bob.wait("delivery", to="alice", held_by="carol")
        bob.kill()
        assert not any(event.get("state") == "delivered" for event in alice.heard)

        alice.start()
        alice.wait("said", text="third", **{"from": "bob"})
        assert history(alice) == [
            ("first", ["delivered"]),
            ("second", ["delivered"]),
            ("third", None),
        ]
        alice.type("LIST")
        listed = {it["who"]: it for it in alice.wait("people")["people"]}
        assert (listed["bob"]["fingerprint"], listed["bob"]["here"]) == (key, False), listed
        assert history(carol) == []


def websocket(home: Path) -> None:
    """A settings file selects the transport. Only the invitation admits, and a block declines."""
    (home / "alice.toml").write_text(
        'carriers = ["websocket"]\n[websocket]\nlisten = "10.1.0.2:0"\n'
    )
    with internet(3) as (one, two, three):
        alice = Person("alice", home, one, "--settings", "alice.toml", "--invite")
        token = alice.wait("invitation")["word"]
        assert b"/p2p/" not in text_of(token)
        card, _ = text_of(token).rsplit(b".", 1)
        guessed = token_of(card + b"." + b"A" * 22)
        mallory = Person("mallory", home, three, "--carriers", "websocket", "--meet", guessed)
        mallory.type("DM alice let me in")
        mallory.wait("said", text="let me in")

        bob = Person("bob", home, two, "--carriers", "websocket", "--meet", token)
        meet(alice, bob)
        content = os.urandom(20_000)
        (home / "menu").write_bytes(content)
        alice.type("SEND FILE menu bob")
        bob.wait("file", state="offered")
        bob.type("ACCEPT")
        assert Path(bob.wait("file", state="stored")["detail"]).read_bytes() == content
        alice.wait("file", state="stored")

        alice.type("BLOCK bob")
        alice.wait("gone", who="bob", blocked=True)
        bob.type("DM alice hello?")
        entry = bob.wait("said", text="hello?")["entry"]
        bob.wait("delivery", entry=entry, state="failed")
        assert not any(
            it.get("state") == "delivered" for it in bob.heard if it.get("entry") == entry
        )
        alice.type("LIST")
        assert [it["who"] for it in alice.wait("people")["people"]] == ["bob"]
        assert history(alice) == []
        assert history(mallory) == [("let me in", ["waiting"])]

        alice.kill()
        alice.flags = ()
        alice.start()
        assert "--settings alice.toml" in str(alice.wait("warning"))


def both(home: Path) -> None:
    """A friend on the LAN who has also used the invitation is one person, through crashes."""
    alice = Person("alice", home, None, "--invite")
    bob = Person("bob", home, None, "--meet", alice.wait("invitation")["word"])
    meet(alice, bob)
    texts = [f"number {number}" for number in range(12)]
    for number, text in enumerate(texts):
        alice.type(f"DM bob {text}")
        alice.wait("said", text=text)
        if number % 4 == 1:
            victim = bob if number % 8 == 1 else alice
            victim.kill()
            victim.start()
    while [state for _, state in history(alice)] != [["delivered"]] * len(texts):
        alice.wait("delivery")
    assert [text for text, _ in history(bob)] == texts
    assert all(bob.has(text) <= 1 for text in texts)
    for person in (alice, bob):
        person.type("LIST")
        assert len(person.wait("people")["people"]) == 1


def history(person: Person) -> list[tuple[str, list[str] | None]]:
    """Returns the direct messages in a user's history, with their delivery states."""
    person.type("HISTORY 100")
    entries = person.wait("history")["entries"]
    return [(it["text"], it.get("delivery")) for it in entries if it["what"] == "dm"]


def decode(text: bytes) -> bytes:
    return base64.urlsafe_b64decode(text + b"==")


def text_of(token: str) -> bytes:
    return decode(token.removeprefix("pgi1").encode())[:-4]


def token_of(text: bytes) -> str:
    body = base64.urlsafe_b64encode(text + hashlib.sha256(text).digest()[:4])
    return "pgi1" + body.decode().rstrip("=")


def card_keys(token: str) -> tuple[bytes, bytes]:
    """Returns the identity key and the encryption key of the card in an invitation."""
    card = decode(text_of(token).split(b"/sni/pgc1")[1].split(b".")[0])
    # Protobuf: the signed part has a length of one or two bytes, and begins with the two keys.
    signed = card[2 if card[1] < 0x80 else 3 :]
    assert (signed[:2], signed[34:36]) == (b"\x0a\x20", b"\x12\x20")
    return signed[2:34], signed[36:68]


def fingerprint(token: str) -> str:
    return hashlib.sha256(card_keys(token)[0]).hexdigest()[:32]


@contextlib.contextmanager
def internet(count: int) -> Iterator[list[str]]:
    """Machines at 10.1.0.2, 10.2.0.2 and so on, with this one as their router."""
    holders = [subprocess.Popen(["unshare", "--net", "sleep", "infinity"]) for _ in range(count)]
    try:
        mine = os.readlink("/proc/self/ns/net")
        while any(os.readlink(f"/proc/{one.pid}/ns/net") == mine for one in holders):
            time.sleep(0.01)
        for number, holder in enumerate(holders, 1):
            made = f"ip link add name to{number} type veth peer name eth0 netns {holder.pid}"
            if subprocess.run(made.split()).returncode:
                print("cannot make a cable (veth)")
                sys.exit(77)
            there = f"nsenter --net=/proc/{holder.pid}/ns/net ip"
            for command in (
                f"ip addr add 10.{number}.0.1/24 dev to{number}",
                f"ip link set to{number} up",
                f"{there} link set lo up",
                f"{there} addr add 10.{number}.0.2/24 dev eth0",
                f"{there} link set eth0 up",
                f"{there} route add 10.0.0.0/8 via 10.{number}.0.1",
            ):
                subprocess.run(command.split(), check=True)
        Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
        yield [str(one.pid) for one in holders]
    finally:
        for one in holders:
            one.kill()
            one.wait()


if __name__ == "__main__":
    if subprocess.run("ip link set lo up".split()).returncode:
        print("needs ip")
        sys.exit(77)
    with tempfile.TemporaryDirectory() as folder:
        try:
            {case.__name__: case for case in (offline, websocket, both)}[sys.argv[2]](Path(folder))
        finally:
            for person in everybody:
                person.kill()
