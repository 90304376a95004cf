"""people.py PROGRAM CASE: people who run `peerglass chat` on a LAN of their own.

Runs as root of a network namespace without a way out. Exits 77 where no cable can be made.
"""

import contextlib
import json
import os
import queue
import re
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import IO, Any

import dialect
from terminal import Terminal

PROGRAM = sys.argv[1]
OTHER_PROGRAMS: dict[str, str] = {}
"""The programs of those who run another version, by name."""
LIMIT = 30.0
Event = dict[str, Any]
# The released kinds of line. Another one would break scripts, and needs a flag of its own.
KINDS = set(
    "access datagram delivery file game gone grants groups here history invitation me people "
    "picture question read refused said warning".split()
)
everybody: list["Person"] = []


def program_of(name: str) -> str:
    return OTHER_PROGRAMS.get(name, PROGRAM)


class Person:
    """Somebody at a terminal that speaks JSON."""

    def __init__(self, name: str, home: Path, machine: str | None = None, *flags: str) -> None:
        self.name, self.home, self.machine, self.flags = name, home, machine, flags
        self.heard: list[Event] = []
        everybody.append(self)
        self.start()

    def start(self) -> None:
        there = ["nsenter", f"--net=/proc/{self.machine}/ns/net"] if self.machine else []
        command = [
            *there,
            program_of(self.name),
            "chat",
            "--json",
            "--name",
            self.name,
            *self.flags,
        ]
        self.process = subprocess.Popen(
            [*command, "--data-dir", str(self.home / self.name)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            cwd=self.home,
        )
        assert self.process.stdout
        self.lines: queue.Queue[str] = queue.Queue()
        reader = threading.Thread(target=self.read, args=(self.process.stdout, self.lines))
        reader.daemon = True
        reader.start()

    @staticmethod
    def read(out: IO[str], lines: "queue.Queue[str]") -> None:
        for line in out:
            lines.put(line)

    def type(self, line: str) -> None:
        assert self.process.stdin
        self.process.stdin.write(line + "\n")
        self.process.stdin.flush()

    def wait(self, kind: str, /, **fields: object) -> Event:
        """The next event of this kind with these fields."""
        end = time.monotonic() + LIMIT
        while True:
            try:
                event = json.loads(self.lines.get(timeout=max(0, end - time.monotonic())))
            except queue.Empty:
                heard = "\n".join(map(str, self.heard))
                sys.exit(f"{self.name} was not told {kind} {fields}, but:\n{heard}")
            assert event["event"] in KINDS, event
            self.heard.append(event)
            if event["event"] == kind and all(event.get(k) == v for k, v in fields.items()):
                return event

    def has(self, text: str) -> int:
        """How often this was said to them, as something new."""
        said = [event for event in self.heard if event["event"] == "said" and event["from"]]
        return sum(event["text"] == text and not event["again"] for event in said)

    def kill(self) -> None:
        """As `kill -9`: nothing can be tidied up."""
        self.process.send_signal(signal.SIGKILL)
        self.process.wait()

    def quit(self) -> None:
        self.type("QUIT")
        assert self.process.wait(LIMIT) == 0


def meet(*people: Person) -> None:
    for person in people:
        others = {other.name for other in people if other is not person}
        while others:
            others.discard(person.wait("here")["who"])


def talk(home: Path) -> None:
    """Two find each other, and what one says is on the other's disk."""
    alice, bob = Person("alice", home), Person("bob", home)
    meet(alice, bob)
    alice.type("DM bob hi: are you there?")
    said = bob.wait("said", text="hi: are you there?")
    assert said["from"] == "alice" and said["signed"] and said["sealed"], said
    alice.wait("delivery", to="bob", state="delivered")
    second = subprocess.run(bob.process.args, input="", capture_output=True, text=True, timeout=60)
    assert second.returncode == 1 and "another --name" in second.stdout + second.stderr, second
    bob.type("yes, and alone")
    alice.wait("said", text="yes, and alone")
    bob.quit()
    alice.wait("gone", who="bob")
    alice.quit()


def plaintext(home: Path) -> None:
    """A name with spaces is a recipient, and both see the fields of the encrypted message."""
    alice, bob = Person("alice", home), Person("bob", home)
    meet(alice, bob)
    bob.type("PROFILE NAME Robert de Vries")
    bob.type("DM alice renamed")
    alice.wait("said", text="renamed")
    for person in (alice, bob):
        person.type("VERBOSE")
        person.type("LIST")
        person.wait("people")
    alice.type("DM Robert de Vries lunch?")
    for person, way in ((alice, "sent"), (bob, "received")):
        while (
            "CONTENT: lunch?\n"
            not in person.wait("datagram", way=way, address="(plaintext)")["text"]
        ):
            pass


def raised_limit(home: Path) -> None:
    """A `longest` that no transport can carry is only warned of."""
    (home / "net.toml").write_text('carriers = ["websocket"]\nlongest = 10_000_000')
    alice = Person("alice", home, None, "--settings", "net.toml")
    while "`longest` is 10000000" not in str(alice.wait("warning")):
        pass
    alice.quit()


def crash(home: Path) -> None:
    """Somebody's program is killed: nothing is lost, and nothing comes twice."""
    alice, bob = Person("alice", home), Person("bob", home)
    meet(alice, bob)
    alice.type("DM bob before")
    alice.wait("delivery", state="delivered")
    bob.wait("said", text="before")
    bob.kill()
    alice.type("DM bob while away")
    alice.wait("delivery", state="waiting")
    alice.kill()
    alice.start()
    bob.start()
    bob.wait("said", text="while away")
    alice.wait("delivery", state="delivered")
    bob.type("HISTORY")
    texts = [entry["text"] for entry in bob.wait("history")["entries"]]
    assert texts == ["before", "while away"], texts
    bob.type("SEARCH AWAY")
    assert len(bob.wait("history")["entries"]) == 1
    assert bob.has("before") == bob.has("while away") == 1


def folders(home: Path) -> None:
    """A folder goes by file sharing, though both programs are killed, and replaces nothing."""
    alice, bob = Person("alice", home), Person("bob", home)
    meet(alice, bob)
    content = os.urandom(3_000_000)
    (home / "trip").mkdir()
    (home / "trip/.film").write_bytes(content)
    for name in ("trip", "trip-2"):
        alice.type("SEND FILE trip bob")
        bob.wait("file", state="offered", name="trip")
        alice.kill()
        bob.type("ACCEPT")
        bob.wait("file", state="moving")
        bob.kill()
        alice.start()
        bob.start()
        path = Path(bob.wait("file", state="stored")["detail"])
        assert path.name == name and (path / ".film").read_bytes() == content
        alice.wait("file", state="stored")
    assert not list(home.glob("*/chat/*/state.transfers/*")), "nothing is served any more"
    alice.type("my pin is 1234")
    assert "to whom?" in alice.wait("refused")["why"], "bob has not written to her"
    (home / "note").write_bytes(content)
    alice.type("SEND FILE note bob")
    alice.type(f"DECLINE {alice.wait('file', state='offered', name='note')['entry']}")
    assert "taken back" in bob.wait("file", state="failed", name="note")["detail"]
    (home / "note").rename(home / "draft")
    alice.type("SEND FILE draft bob")
    bob.wait("file", state="offered", name="draft")
    (home / "draft").write_text("new")
    bob.type("ACCEPT")
    for one in (alice, bob):
        assert "changed" in one.wait("file", state="failed", name="draft")["detail"]
    (home / "trip/backup").write_bytes((home / "alice/chat/@alice/state.redb").read_bytes())
    alice.type("SEND FILE trip bob")
    assert "backup" in alice.wait("refused")["why"], "her key stays at home"


def together(home: Path) -> None:
    """Three people: posts, a like, a group, a file, a picture and a game."""
    people = alice, bob, carol = [Person(name, home) for name in ("alice", "bob", "carol")]
    meet(*people)
    alice.type("POST news")
    carol.wait("said", what="post", text="news")
    number = bob.wait("said", what="post", text="news")["entry"]
    bob.type(f"LIKE {number}")
    assert "news" in alice.wait("said", what="deed", **{"from": "bob"})["text"]
    alice.type("GROUP CREATE tea bob carol")
    for member in (bob, carol):
        member.wait("said", what="deed", text="added you to the group tea")
    carol.type("GROUP tea is ready")
    for member in (alice, bob):
        member.wait("said", what="group", group="tea", text="is ready")

    content = os.urandom(300_000)
    (home / "my cat.jpg").write_bytes(content)
    alice.type("SEND FILE my cat.jpg bob")
    bob.wait("file", state="offered", name="my cat.jpg")
    bob.type("ACCEPT")
    path = bob.wait("file", state="stored")["detail"]
    assert Path(path).read_bytes() == content
    alice.wait("file", state="stored")
    (home / "me.png").write_bytes(content[:20_000])
    carol.type("PROFILE PICTURE me.png")
    assert Path(alice.wait("picture", of="carol")["path"]).read_bytes() == content[:20_000]

    alice.type("PLAY bob")
    bob.wait("game", **{"with": "alice"})
    for turn, place in enumerate([0, 4, 1, 5, 2]):
        player, other = (alice, bob) if turn % 2 == 0 else (bob, alice)
        player.type(f"PLAY {other.name} {place}")
        while sum(map(other.wait("game")["board"].count, "XO")) <= turn:
            pass
    assert bob.heard[-1]["over"], bob.heard[-1]
    assert carol.has("news") == 1


def audience(home: Path) -> None:
    """`--posts followers`, and a block."""
    alice = Person("alice", home, None, "--posts", "followers")
    bob, carol = Person("bob", home), Person("carol", home)
    meet(alice, bob, carol)
    bob.type("FOLLOW alice")
    alice.wait("said", text="follows you")
    alice.type("POST for followers")
    assert alice.wait("said", what="post")["to"] == "bob"
    bob.wait("said", text="for followers")
    carol.type("POST for all")
    carol.wait("delivery", to="alice", state="failed")

    alice.type("BLOCK carol")
    alice.wait("gone", who="carol", blocked=True)
    carol.type("DM alice hello?")
    carol.wait("delivery", to="alice", state="failed")
    alice.type("UNBLOCK carol")
    listed = alice.wait("here", who="carol", blocked=False)
    assert alice.has("for all") == alice.has("hello?") == carol.has("for followers") == 0
    carol.type("PROFILE")
    me = carol.wait("me")
    assert len(me["fingerprint"]) == 32 and me["fingerprint"].startswith(me["key"]), me
    assert listed["fingerprint"] == me["fingerprint"]


def terminal(home: Path) -> None:
    """Questions, Tab, `~`, a paste and the bell, in a terminal."""
    bob = Person("bob", home)
    (home / "my notes.txt").write_text("hi")
    with Terminal([PROGRAM, "chat", "--name", "alice", "--data-dir", "alice"], home) as alice:
        alice.expect("bob is here")
        alice.type("POST\r", after="> ")
        alice.type("QUIT\r", after="post: ")
        bob.wait("said", what="post", text="QUIT")
        alice.type("DM\r", after="> ")
        alice.type("b\t\r", after="to: ")
        alice.type("\x1b[200~eggs\r\rLIST\x1b[201~\r", after="to bob, message: ")
        assert [bob.wait("said", what="dm")["text"] for _ in range(2)] == ["eggs", "LIST"]
        alice.type("sen\t\t~/my n\tb\t\r", after="> ")
        bob.wait("file", state="offered", name="my notes.txt")
        bob.type("POST quiet")
        bob.type("DM alice loud")
        assert "\a" not in alice.expect("bob posts: quiet")
        assert re.search(r"\a[-\d ]+:\d\d bob: loud", alice.expect("bob: loud"))
        alice.type("an answer\r", after="> ")
        alice.expect("that line was not sent")
        alice.type("\x1b[A, repeated\r", after="bob> ")
        assert bob.wait("said", **{"from": "alice"})["text"] == "an answer, repeated"


def others(home: Path) -> None:
    """A program that speaks another dialect."""
    alice = Person("alice", home)
    with dialect.Older("zoe") as zoe:
        alice.wait("here", who="zoe")
        alice.type("DM zoe hi")
        alice.wait("delivery", to="zoe", state="unconfirmed")
        assert zoe.wait("DM")["CONTENT"] == "hi"
        zoe.say("DM", FROM=zoe.user, TO="alice@127.0.0.1", CONTENT="hello", MESSAGE_ID="1" * 16)
        said = alice.wait("said", text="hello")
        assert not said["signed"] and not said["sealed"]
    with dialect.Standard("yan") as yan:
        alice.wait("here", who="yan")
        alice.type("DM yan hi")
        first = yan.wait("DM")
        alice.wait("delivery", to="yan", state="unconfirmed")
        yan.say("ACK", MESSAGE_ID=first["MESSAGE_ID"], STATUS="RECEIVED")
        alice.wait("delivery", to="yan", state="received")


def scripts(home: Path) -> None:
    """`--discover`, and a line from a pipe."""
    bob = Person("bob", home)
    found = run(home, "--discover", "--json")
    assert [person["who"] for person in found[-1]["people"]] == ["bob"], found
    said = run(home, "--name", "alice", "--json", "--data-dir", "alice", line="DM bob lunch?")
    assert said[-1]["event"] == "delivery" and said[-1]["state"] == "delivered", said
    bob.wait("said", text="lunch?")
    run(home, "--name", "alice", "--json", "--data-dir", "alice", line="DM nobody hi", code=1)
    assert not any(event.get("who") == "looking" for event in bob.heard)


def run(home: Path, *arguments: str, line: str = "", code: int = 0) -> list[Event]:
    """Runs the program to its end, which has this exit code."""
    command = [PROGRAM, "chat", *arguments]
    ended = subprocess.run(command, input=line, capture_output=True, text=True, cwd=home)
    assert ended.returncode == code, ended
    return [json.loads(line) for line in ended.stdout.splitlines()]


def machines(home: Path) -> None:
    """The same between two machines on a cable."""
    with cable("10.77.0.1", "10.77.0.2") as (one, other):
        alice, bob = Person("alice", home, one), Person("bob", home, other)
        meet(alice, bob)
        alice.type("DM bob over the wire")
        bob.wait("said", text="over the wire")
        alice.wait("delivery", state="delivered")
        bob.type("LIST")
        assert bob.wait("people")["people"][0]["user"] == "alice@10.77.0.1"


def beyond(home: Path) -> None:
    """Two machines on different networks, where no broadcast leads: one invites the other."""
    with cable("10.77.0.1", "10.77.0.2", bits=32) as machines:
        alice, bob = (
            Person(name, home, machine)
            for name, machine in zip(("alice", "bob"), machines, strict=True)
        )
        alice.type("INVITE")
        word = alice.wait("invitation")["word"]
        bob.type(f"MEET {word[:-1]}")
        assert "cut short" in bob.wait("refused")["why"]
        bob.type(word)
        assert "MEET" in bob.wait("refused")["why"]
        bob.type(f'MEET "{word}"')
        meet(alice, bob)
        bob.type("DM alice from far away")
        said = alice.wait("said", text="from far away")
        assert said["from"] == "bob" and said["signed"] and said["sealed"], said
        bob.wait("delivery", to="alice", state="delivered")

        # Each finds the other again, whoever comes first, and what waited arrives once.
        bob.kill()
        alice.type("DM bob are you there?")
        alice.wait("delivery", to="bob", state="sent")
        bob.start()
        bob.wait("said", text="are you there?")
        alice.wait("delivery", to="bob", state="delivered")
        alice.kill()
        alice.start()
        bob.type("DM alice and you?")
        alice.wait("said", text="and you?")
        bob.wait("delivery", to="alice", state="delivered")
        assert bob.has("are you there?") == alice.has("and you?") == 1
        bob.quit()
        alice.wait("gone", who="bob")


def circle(home: Path) -> None:
    """A group of two people on one LAN, and a friend elsewhere whom only its creator has met."""
    with cable("10.77.0.1", "10.77.0.2", bits=32) as (here, there):
        alice, bob = Person("alice", home, here), Person("bob", home, here)
        meet(alice, bob)
        alice.type("INVITE")
        carol = Person("carol", home, there, "--meet", alice.wait("invitation")["word"])
        meet(alice, carol)
        alice.type("GROUP CREATE tea bob carol")
        meet(bob, carol)
        for writer, reader in ((bob, carol), (carol, bob)):
            writer.type(f"GROUP tea from {writer.name}")
            said = reader.wait("said", text=f"from {writer.name}", group="tea")
            assert said["from"] == writer.name and said["sealed"], said
            writer.wait("delivery", to=reader.name, state="delivered")
        (home / "menu").write_text("scones")
        bob.type("SEND FILE menu carol")
        carol.wait("file", state="offered")
        carol.type("ACCEPT")
        assert Path(carol.wait("file", state="stored")["detail"]).read_text() == "scones"


@contextlib.contextmanager
def cable(*addresses: str, bits: int = 24) -> Iterator[list[str]]:
    """Two machines, each by the id of a process in it. With 32 `bits` each is alone on its network,
    and a route leads to the other."""
    holders = [subprocess.Popen(["unshare", "--net", "sleep", "infinity"]) for _ in addresses]
    try:
        mine = os.readlink("/proc/self/ns/net")
        while any(os.readlink(f"/proc/{one.pid}/ns/net") == mine for one in holders):
            time.sleep(0.01)
        ids = [str(one.pid) for one in holders]
        made = f"ip link add name eth0 netns {ids[0]} type veth peer name eth0 netns {ids[1]}"
        if subprocess.run(made.split()).returncode:
            print("cannot make a cable (veth)")
            sys.exit(77)
        for one, address in zip(ids, addresses, strict=True):
            others = [other for other in addresses if bits == 32 and other != address]
            for what in (
                "link set lo up",
                f"addr add {address}/{bits} dev eth0",
                "link set eth0 up",
                *(f"route add {other} dev eth0" for other in others),
            ):
                there = ["nsenter", f"--net=/proc/{one}/ns/net", "ip"]
                subprocess.run([*there, *what.split()], check=True)
        yield ids
    finally:
        for one in holders:
            one.kill()
            one.wait()


CASES: dict[str, Callable[[Path], None]] = {
    case.__name__: case
    for case in (
        talk,
        raised_limit,
        crash,
        folders,
        plaintext,
        together,
        audience,
        terminal,
        others,
        scripts,
        machines,
        beyond,
        circle,
    )
}


def main(case: Callable[[Path], None]) -> None:
    if subprocess.run("ip link set lo up".split()).returncode:
        print("needs ip")
        sys.exit(77)
    with tempfile.TemporaryDirectory() as folder:
        try:
            case(Path(folder))
        finally:
            for person in everybody:
                person.kill()


if __name__ == "__main__":
    main(CASES[sys.argv[2]])
