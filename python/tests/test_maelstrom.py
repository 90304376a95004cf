"""A `Protocol` class as a Maelstrom node, driven through its standard input and output."""

from __future__ import annotations

import contextlib
import json
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from programs import examples

ROOT = Path(__file__).parents[2]

SOURCE = """
import collections, enum, math
import peerglass as pg

print("loading")

class Colour(enum.Enum):
    RED = 1

@pg.message
class Parcel:
    type: object

CONTENTS = [{(1, "a"): {2}}, b"x", -math.inf, 0.5, pg.Peer(1), Colour.RED, collections.deque([1])]

class Node(pg.Protocol):
    survives = ("values",)

    def start(self, cx):
        self.values, self.restarts = set(), 0

    def restart(self, cx):
        self.restarts += 1

    def on_command(self, command, cx):
        print("got", command)
        match command["type"]:
            case "topology":
                cx.send(cx.choose(command["topology"][cx.me]), Parcel(CONTENTS))
            case "add":
                self.values.add(command["element"])
                cx.wake_in("1 ms", cx.ask)
            case "read":
                cx.done(cx.ask, {"value": self.values, "by": cx.me, "restarts": self.restarts})
            case "mistake":
                eval(command["code"])

    def on_timer(self, ask, cx):
        cx.step("added", luck=cx.random())
        cx.done(ask)

    def on_message(self, sender, message, cx):
        value = message["type"] if sender == "lin-kv" else [sender, message == Parcel(CONTENTS)]
        cx.send("lin-kv", {"type": "write", "value": value})
"""


class Node:
    def __init__(self, process: subprocess.Popen[str]) -> None:
        self.process = process

    def send(self, sender: str, **body: Any) -> None:
        print(json.dumps({"src": sender, "body": body}), file=self.process.stdin, flush=True)

    def receive(self) -> Any:
        assert self.process.stdout
        return json.loads(self.process.stdout.readline())

    def call(self, sender: str, **body: Any) -> Any:
        self.send(sender, **body)
        return self.receive()["body"]


def command(folder: Path, file: str = "node.py", name: str = "Node") -> list[str]:
    (folder / "node.py").write_text(SOURCE)
    return [sys.executable, "-m", "peerglass.maelstrom", str(folder / file), name]


@contextlib.contextmanager
def started(folder: Path) -> Iterator[Node]:
    pipes = dict.fromkeys(["stdin", "stdout", "stderr"], subprocess.PIPE)
    with subprocess.Popen(command(folder), cwd=folder, text=True, **pipes) as process:
        node = Node(process)
        reply = node.call("c0", type="init", msg_id=1, node_id="n2", node_ids=["n1", "n2"])
        assert reply == {"type": "init_ok", "in_reply_to": 1}
        yield node


def test_messages_arrive_as_they_were_sent_and_services_speak_json(tmp_path: Path) -> None:
    with started(tmp_path) as node:
        reply = node.call("c0", type="topology", msg_id=2, topology={"n2": ["n1"]})
        assert reply == {"type": "topology_ok", "in_reply_to": 2}
        parcel = node.receive()
        assert (parcel["src"], parcel["dest"], parcel["body"]["type"]) == ("n2", "n1", "Parcel")
        assert node.call("n1", **parcel["body"])["value"] == [0, True]
        assert node.call("lin-kv", type="write_ok")["value"] == "write_ok"


def test_what_survives_is_restored_after_a_restart(tmp_path: Path) -> None:
    for restarts, values in enumerate([[7], [7, 8]]):
        with started(tmp_path) as node:
            added = node.call("c1", type="add", msg_id=5, element=values[-1])
            assert added == {"type": "add_ok", "in_reply_to": 5}
            read = node.call("c1", type="read", msg_id=6)
            assert (sorted(read["value"]), read["by"], read["restarts"]) == (values, 1, restarts)


@pytest.mark.parametrize(
    ("code", "error"),
    [
        ("cx.send(2, 0)", "cannot send to 2"),
        ("cx.send(0, object())", "cannot send the type object"),
        ("cx.done(cx.ask, 3)", "the result 3 is no dict"),
    ],
)
def test_a_mistake_ends_the_node_with_its_cause(tmp_path: Path, code: str, error: str) -> None:
    with started(tmp_path) as node:
        node.send("c1", type="mistake", msg_id=1, code=code)
        assert error in node.process.communicate()[1]


@pytest.mark.parametrize(
    ("file", "name", "error"),
    [("other.py", "Node", "cannot read"), ("node.py", "Nod", "defines no `Nod`")],
)
def test_a_missing_file_or_class_is_named(tmp_path: Path, file: str, name: str, error: str) -> None:
    ended = subprocess.run(command(tmp_path, file, name), capture_output=True, text=True, input="")
    assert error in ended.stderr


def test_the_example_of_the_manual_takes_turns_in_virtual_time(tmp_path: Path) -> None:
    (tmp_path / "gossip.py").write_text(examples("maelstrom.md")[0])
    paths = [str(ROOT / "crates/maelstrom/launchers"), *sys.path]
    variables = {"PYTHONPATH": os.pathsep.join(paths), "PEERGLASS_NOW": "0", "PEERGLASS_SEED": "1"}
    init = {"type": "init", "msg_id": 1, "node_id": "n0", "node_ids": ["n0"]}
    turns = [
        {"now": 0, "src": "c0", "body": init},
        {"now": 250_000, "src": "c1", "body": {"type": "broadcast", "msg_id": 1, "message": 7}},
        {"now": 500_000, "wake": 1},
    ]
    ended = subprocess.run(
        command(tmp_path, "gossip.py", "Gossip"),
        input="".join(json.dumps(turn, separators=(",", ":")) + "\n" for turn in turns),
        env={**os.environ, **variables, "PYTHONDONTWRITEBYTECODE": "1"},
        cwd=tmp_path,
        capture_output=True,
        text=True,
    )
    lines = [json.loads(line) for line in ended.stdout.splitlines()]
    assert [line["idle"] for line in lines[1::2]] == [500_000, 500_000, 1_000_000], ended.stderr
    assert lines[4]["body"] == {"type": "set", "value": {"set": [7]}}
