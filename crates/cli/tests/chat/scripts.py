"""scripts.py PROGRAM CASE: where the lines of a script go, and what its exit code says.

Runs as root of a network namespace without a way out.
"""

import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import dialect
from people import LIMIT, PROGRAM, Person, main, meet, run


def endings(home: Path) -> None:
    bob = Person("bob", home)
    flags = ["--name", "backup", "--json", "--data-dir", "backup"]
    lines = "".join(f"DM bob {number}\n" for number in range(5))
    events = run(home, *flags, line=f"{lines}QUIT\nDM bob too late\n")
    assert sum(event.get("state") == "delivered" for event in events) == 5, events
    run(home, *flags, line="DM nobody hi\nDM bob hi\nQUIT\n", code=1)

    unread, output = os.pipe()
    os.close(unread)
    command = [PROGRAM, "chat", *flags]
    assert subprocess.run(command, input=b"DM bob hi\n", stdout=output, cwd=home).returncode == 1
    assert subprocess.run(command, input=b"LIST\nQUIT\n", stdout=output, cwd=home).returncode == 0

    names = ("content", "declined", "inline", "waiting")
    content, declined, inline, waiting = scripts = [Person(name, home) for name in names]
    meet(bob, *scripts)
    content.type("DM bob hi")
    content.wait("delivery", state="delivered")
    (home / "note").write_text("hi")
    content.type("SEND FILE note bob")
    content.type(f"DECLINE {content.wait('file', state='offered')['entry']}")
    withdrawal = content.wait("said")["entry"]
    content.wait("delivery", entry=withdrawal, state="delivered")
    bob.wait("file", state="failed")
    declined.type("SEND FILE note bob")
    bob.wait("file", state="offered")
    bob.type("DECLINE")
    declined.wait("file", state="failed")
    with dialect.Older("zoe"):
        inline.wait("here", who="zoe")
        inline.type("SEND FILE note zoe")
        inline.wait("delivery", state="unconfirmed")
    bob.kill()
    waiting.type("DM bob hi")
    waiting.wait("said")
    for script in scripts:
        script.process.send_signal(signal.SIGINT)
    codes = [script.process.wait(LIMIT) for script in scripts]
    assert codes == [0, 1, 1, 1], codes


def recipients(home: Path) -> None:
    alice, bob = Person("alice", home), Person("bob", home)
    meet(alice, bob)
    bob.type("PROFILE NAME The Boss")
    bob.type("DM alice a question")
    alice.wait("said", text="a question")
    alice.type("DM\ncarl\nfor carl alone")
    assert "carl" in alice.wait("refused")["why"]
    assert "to whom?" in alice.wait("refused")["why"]
    alice.type("DM bob\nDM carl\npost it to me")
    assert "carl" in alice.wait("refused")["why"]

    (home / "my note").write_text("hi")
    alice.type("SEND FILE my note The Boss\n/msg The Boss\nSEND FILE my\\ note")
    for _ in range(2):
        bob.wait("file", state="offered", name="my note")

    bob.type("PROFILE NAME Retired")
    alice.wait("here", name="Retired")
    Person("carol", home).type("PROFILE NAME The Boss")
    alice.wait("here", who="carol", name="The Boss")
    alice.type("for bob alone")
    assert "nothing was sent" in alice.wait("refused")["why"]
    alice.type("HISTORY")
    entries = alice.wait("history")["entries"]
    assert [it["text"] for it in entries if it["what"] != "deed"] == ["a question"], entries


def namesakes(home: Path) -> None:
    alice, bob, carol = (Person(name, home) for name in ("alice", "bob", "carol"))
    meet(alice, bob, carol)
    alice.type("GROUP CREATE tea bob")
    bob.wait("said", text="added you to the group tea")
    bob.type("GROUP tea\nfor alice")
    alice.wait("said", text="for alice")
    alice.type("GROUP REMOVE tea bob\nGROUP LEAVE tea\nGROUP CREATE tea bob carol")
    bob.wait("said", text="added you to the group tea")
    bob.type("for alice alone")
    assert "nothing was sent" in bob.wait("refused")["why"]


def released(home: Path) -> None:
    """What scripts did with 0.1.4, where all of their messages arrived."""
    alice, retrying = Person("alice", home), Person("retrying", home)
    alice.type("DM bob\nLIST")
    alice.wait("people")
    for line in ("ACCEPT", "DM bob at last"):
        retrying.type(line)
        retrying.wait("refused")
    bob = Person("bob", home)
    for script in (alice, retrying):
        script.wait("here", who="bob")
    retrying.type("DM bob at last")
    bob.wait("said", text="at last")
    retrying.quit()
    alice.type("named early")
    bob.wait("said", text="named early")

    alice.type("GROUP tea\nGROUP CREATE tea bob\nwelcome")
    bob.wait("said", what="group", text="welcome")
    alice.type("GROUP REMOVE tea bob\na note")
    alice.wait("said", text="a note")
    alice.type("DM bob\nto the old key")
    entry = alice.wait("said", text="to the old key")["entry"]
    alice.wait("delivery", entry=entry, state="delivered")

    bob.quit()
    alice.wait("gone", who="bob")
    shutil.rmtree(home / "bob")
    bob.start()
    alice.type(f"TRUST bob#{alice.wait('here')['fingerprint']}\nto the new key")
    bob.wait("said", text="to the new key")
    assert alice.process.stdin
    alice.process.stdin.close()
    assert alice.process.wait(LIMIT) == 0
    assert any("no one else in tea" in event.get("why", "") for event in alice.heard)


if __name__ == "__main__":
    main({case.__name__: case for case in (endings, recipients, namesakes, released)}[sys.argv[2]])
