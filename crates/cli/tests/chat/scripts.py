"""scripts.py PROGRAM CASE: where the lines of a script go, and what its exit code says.

Runs as root of a network namespace without a way out.
"""

import os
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
    run(home, *flags, line="DM nobody\nQUIT\n", code=1)

    unread, output = os.pipe()
    os.close(unread)
    command = [PROGRAM, "chat", *flags]
    assert subprocess.run(command, input=b"DM bob hi\n", stdout=output, cwd=home).returncode == 1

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
    alice.type("an answer")
    assert "to whom?" in alice.wait("refused")["why"]
    alice.type("DM bob\nDM carl\npost it to me")
    assert "carl" in alice.wait("refused")["why"]
    assert "nothing was sent" in alice.wait("refused")["why"]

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


if __name__ == "__main__":
    main({"endings": endings, "recipients": recipients}[sys.argv[2]])
