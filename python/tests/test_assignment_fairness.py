"""Correct solutions earn their points, wrong ones lose them, and students are told the cause."""

from __future__ import annotations

import json
import os
import random
import shutil
import subprocess
import sys
import zipfile
from contextlib import nullcontext
from pathlib import Path

import pytest
from assignments import ECHO, graded, shipped, warm
from peerglass import PeerglassError
from peerglass.assignment import _entropy, _notebook, layout
from peerglass.assignment._causes import Cause
from peerglass.assignment._verification import verify
from peerglass.assignment.task import FAILED, Outcome, Test
from sizes import long_after, sized

pytestmark = pytest.mark.untraced


def variant(name: str, folder: Path, changes: dict[str, str], *tests: str) -> list[Outcome]:
    """Grades the reference with some text replaced, on the named tests or on all."""
    task = shipped(name)
    source = (task.folder / "hidden/reference.py").read_text()
    for old, new in changes.items():
        assert old in source
        source = source.replace(old, new)
    (folder / "variant.py").write_text(source)
    chosen = [test for test in task.tests() if not tests or test.name in tests]
    return task.grade(folder / "variant.py", chosen)


EMIT = 'cx.emit("delivered", text=message.text, by=message.by)'
TEXTBOOK = {
    "self.on_message(cx.me, Told(": "for peer in group: cx.send(peer, Told(",
    "group), cx)": "group))",
    "peer not in (cx.me, sender)": "True",
    EMIT: f'{EMIT} if cx.me.number else cx.emit("delivered", by=message.by, text=message.text)',
}
HISTORY = {
    "self.said = 0": "self.said = 0; self.history = []",
    "        if (message.by,": "        self.history.append(sender)\n        if (message.by,",
    "peer not in (cx.me, sender)": "peer != cx.me",
}
HIGHEST = {
    "(message.by, message.number) in self.known": (
        "any(by == message.by and number >= message.number for by, number in self.known)"
    )
}


def test_a_broadcast_may_send_to_all_and_order_its_keywords_freely(tmp_path: Path) -> None:
    tests = sized(["test_everybody_hears_who_said_what", "test_all_deliver_or_none"], [])
    outcomes = variant("broadcast", tmp_path, TEXTBOOK, *tests)
    assert [outcome.says for outcome in outcomes] == [""] * sized(2, 7)


def test_a_broadcast_may_keep_a_history(tmp_path: Path) -> None:
    tests = ("test_a_copy_is_not_delivered", "test_two_at_once")
    assert [outcome.says for outcome in variant("broadcast", tmp_path, HISTORY, *tests)] == ["", ""]


@pytest.mark.parametrize(
    ("name", "changes", "test", "says"),
    long_after(
        1,
        [
            ("broadcast", HIGHEST, "test_two_at_once", "`all_deliver` is violated"),
            ("ping", {'"1 s"': '"1.5 s"'}, "test_lost_messages_are_sent_again", "one a second"),
            ("ping", {'"1 s"': '"0.5 s"'}, "test_lost_messages_are_sent_again", "one a second"),
            (
                "lookup",
                {"count += 1": "count = len(self.searches)"},
                "test_several_lookups_at_once",
                "expected",
            ),
            ("lookup", {"[: ALPHA - waiting]": ""}, "test_few_are_asked", "ALPHA is 3"),
            ("lookup", {'"2 s"': '"0.5 s"'}, "test_the_dead_hold_nobody_up", "wait two seconds"),
            ("lookup", {'"2 s"': '"4 s"'}, "test_the_dead_hold_nobody_up", "wait two seconds"),
        ],
    ),
)
def test_stated_rules_are_enforced(
    tmp_path: Path, name: str, changes: dict[str, str], test: str, says: str
) -> None:
    (outcome,) = variant(name, tmp_path, changes, test)
    assert outcome.status == FAILED and says in outcome.says


@pytest.mark.parametrize(
    ("statement", "says", "advice"),
    [
        ("self.cx = cx", "`cx` of p0 holds a `cx`", "cannot copy a peer's state"),
        ("self.log = open('log', 'a')", "`log` of p0", "open file"),
        ("self.id = __import__('uuid').uuid4().hex", "called again", "`uuid`"),
        ("import os; os.urandom(1)", "uses `os.urandom`", "`uuid`"),
    ],
)
def test_an_undecided_hidden_test_tells_the_cause(
    tmp_path: Path, statement: str, says: str, advice: str
) -> None:
    changes = {"self.asked = 0": f"self.asked = 0; {statement}"}
    (outcome,) = variant("ping", tmp_path, changes, "test_two_faults_do_no_harm")
    assert says in outcome.says and "after" not in outcome.says.splitlines()
    assert advice in outcome.for_student() and "p0" not in outcome.for_student()


@pytest.mark.parametrize("message", ["found", "f'one peer: {found}'"])
def test_the_state_limit_and_a_timeout_replace_the_lesson(tmp_path: Path, message: str) -> None:
    folder = layout.new(tmp_path / "blank")
    (folder / "test_open.py").write_text(
        "import peerglass as pg, solution\n"
        "def test_it():\n"
        "    found = pg.Scenario(solution.Echo, peers=2, asks=pg.ask(0, 1)).check(states=1)\n"
        f"    assert not found, {message}\n"
    )
    (folder / "hidden/reference.py").unlink()
    limit = graded(warm(folder), tmp_path, ECHO.format("pass")).cause
    hidden = Test("hidden/test_hidden.py::test_it", 1, "the lesson")
    for cause, advice in ((limit, "state limit"), (Cause.TIMED_OUT, "of time")):
        told = Outcome(hidden, FAILED, "secret", 0, cause=cause).for_student()
        assert advice in told and "the lesson" not in told and "secret" not in told


def test_a_message_that_reads_like_a_timeout_is_none(tmp_path: Path) -> None:
    folder = layout.new(tmp_path / "blank")
    (folder / "test_open.py").write_text("def test_it(): assert False, 'timed out too early'")
    (folder / "hidden/reference.py").unlink()
    feedback = graded(warm(folder), tmp_path, ECHO.format("pass")).for_student()
    assert "too early" in feedback and "out of time" not in feedback


@pytest.mark.parametrize("encoding", long_after(1, ["utf-16-le", "utf-8-sig", "utf-16-be"]))
def test_files_may_have_any_encoding_of_unicode(tmp_path: Path, encoding: str) -> None:
    def rewrite(source: Path, target: Path) -> None:
        mark = "" if encoding == "utf-8-sig" else "\ufeff"
        target.write_text(mark + source.read_text(), encoding=encoding, newline="\r\n")

    task = warm(layout.new(tmp_path / "blank"))
    reference = task.folder / "hidden/reference.py"
    for name in ("README.md", "solution.py", "hidden/wrong/only_once.py"):
        rewrite(task.folder / name, task.folder / name)
    assert task.title == "Assignment template" and len(task.wrong()) == 1
    cells = json.loads(_notebook.write(task, tmp_path / "source").read_text())["cells"]
    assert cells[2]["source"].startswith((layout.TASKS / "blank/solution.py").read_text())

    rewrite(reference, tmp_path / "submitted.py")
    assert shipped("blank").grade(tmp_path / "submitted.py")[0].score == 1
    rewrite(reference, task.folder / "answer.py")
    with pytest.raises(PeerglassError, match=r"answer\.py holds a copy of hidden/reference"):
        layout.handout(task, tmp_path / "blank.zip")


def test_a_solution_in_another_encoding_is_told_to_be_saved_as_utf_8(tmp_path: Path) -> None:
    (tmp_path / "old.py").write_text(ECHO.format("'é'"), encoding="cp1252")
    task = shipped("blank")
    assert "save the file as UTF-8" in task.grade(tmp_path / "old.py", task.tests()[:1])[0].says


def test_copies_of_the_reference_are_not_handed_out(tmp_path: Path) -> None:
    task = warm(layout.new(tmp_path / "ping"))
    reference = (task.folder / "hidden/reference.py").read_text()
    for name in ("solution.py~", "solution.py.BAK", "#solution.py#"):
        (task.folder / name).write_text(reference)
    layout.handout(task, tmp_path / "ping.zip")
    with zipfile.ZipFile(tmp_path / "ping.zip") as archive:
        assert [name for name in archive.namelist() if "solution" in name] == ["ping/solution.py"]
    _notebook.write(task, tmp_path / "source")
    assert [file.name for file in (tmp_path / "source").rglob("*solution*")] == ["solution.py"]

    (task.folder / "notes.txt").write_text(reference.replace('"1 s"', '"2 s"'), newline="\r\n")
    says = "notes.txt holds a copy of hidden/reference.py"
    assert says in str(next(verify(task, 1)).problem)
    for pack in (layout.handout, _notebook.write):
        with pytest.raises(PeerglassError, match=says):
            pack(task, tmp_path / "again")
    shutil.copy(task.folder / "hidden/correct/one_timer.py", task.folder / "notes.txt")
    assert "holds a copy of hidden/correct/one_timer.py" in str(next(verify(task, 1)).problem)


def test_grading_records_no_attributes(tmp_path: Path) -> None:
    folder = shutil.copytree(layout.TASKS / "blank", tmp_path / "blank")
    (folder / "test_open.py").write_text(
        """
import peerglass as pg
from solution import Echo

class Own(pg.Protocol):
    def start(self, cx): self.count = 0

def test_records():
    for protocol in (Echo, Own):
        run = pg.Scenario(protocol, peers=1).simulate()
        assert run.states[0].count == 0 and not run.count("kind == step")
"""
    )
    task = warm(folder)
    test = [test.name for test in task.tests()].index("test_records")
    source = ECHO.format("pass") + "    def start(self, cx): self.count = 0"
    assert graded(task, tmp_path, source, test).says == ""


DRAWS = """
import os, random, secrets, uuid
AT_IMPORT = random.random()

def draw():
    values = [AT_IMPORT, random.random(), random.Random().random(), random.Random().random()]
    random.seed()
    values += [random.random(), secrets.token_hex(4), os.urandom(4), uuid.uuid4().hex]
    if {}:
        import numpy
        values += [numpy.random.random(), numpy.random.default_rng().random()]
    return values
"""


def test_a_plain_function_and_its_test_draw_the_same_in_every_grading(tmp_path: Path) -> None:
    folder, source = layout.new(tmp_path / "blank"), DRAWS.format(sized(False, True))
    (folder / "hidden/reference.py").unlink()
    (folder / "test_open.py").write_text(f"""{source}
import solution, peerglass.world
def test_it():
    values = draw() + solution.draw()
    assert False, f"{{len(values) - len(set(values))}} are equal in {{values}}"
""")
    one, other = (graded(warm(folder), tmp_path, source).says for _ in range(2))
    assert one == other and " 0 are equal" in f" {one}"


def test_a_seed_from_a_clock_is_the_same_in_every_grading(tmp_path: Path) -> None:
    folder = layout.new(tmp_path / "blank")
    (folder / "hidden/reference.py").unlink()
    test = "import solution\ndef test_it(): assert False, f'drawn {solution.draw()}'"
    (folder / "test_open.py").write_text(test)
    source = """
import datetime, pickle, random, time, uuid
CLOCKS = time.time, time.time_ns, time.monotonic, time.process_time, datetime.datetime.now
CLOCKS += datetime.datetime.utcnow, lambda: time.strftime("%Y %X"), time.perf_counter_ns
CLOCKS += uuid.uuid1, pickle.loads(pickle.dumps(datetime.datetime.now))
def draw(): return [random.Random(str(read())).random() for read in CLOCKS]
"""
    one, other = (graded(warm(folder), tmp_path, source).says for _ in range(2))
    assert one == other and "drawn [0." in one


def test_the_environment_removes_no_assertion(tmp_path: Path) -> None:
    folder = layout.new(tmp_path / "blank")
    command = [sys.executable, "-m", "peerglass", "assignment", "grade", "solution.py"]
    variables = os.environ | {"PYTHONOPTIMIZE": "1"}
    done = subprocess.run(command, cwd=folder, env=variables, capture_output=True, encoding="utf-8")
    assert "\n0 of " in done.stdout, done


def test_a_notebook_gets_its_random_numbers_back() -> None:
    numpy = pytest.importorskip("numpy.random")
    inside, outside = set(), set()
    for _ in range(2):
        for values, context in ((inside, _entropy.seeded("test")), (outside, nullcontext())):
            with context:
                values |= {random.random(), random.Random().random(), os.urandom(8), numpy.random()}
    assert (len(inside), len(outside)) == (4, 8)


PROPSHARE = """
import random

class Choker:
    def __init__(self, capacity):
        self.capacity, self.round, self.trial = capacity, 0, None

    def unchoke(self, interested):
        others = [it.peer for it in interested if not it.download_rate]
        if others and self.round % 4 == 0:
            self.trial = random.choice(others)
        self.round += 1
        total = sum(it.download_rate for it in interested) or 1
        return {
            it.peer: self.capacity * (0.8 * it.download_rate / total + 0.2 * (IS_TRIED))
            for it in interested
        }
"""


@pytest.mark.long
@pytest.mark.parametrize("is_tried", ["it.is_optimistic", "it.peer == self.trial"])
def test_a_propshare_that_explores_slowly_earns_all_points(tmp_path: Path, is_tried: str) -> None:
    (file := tmp_path / "propshare.py").write_text(PROPSHARE.replace("IS_TRIED", is_tried))
    assert [outcome.says for outcome in shipped("choker").grade(file)] == [""] * 6


def test_a_teachers_own_test_may_judge_one_swarm_of_the_choker(tmp_path: Path) -> None:
    folder = layout.new(tmp_path / "choker")
    (folder / "hidden/test_hidden.py").write_text("""
from population import cautious, download, require_half
from solution import Choker

def test_own():
    require_half(download(Choker, 4 * [cautious], 1, rounds=25))
""")
    task = warm(folder)
    own = [test for test in task.tests() if test.is_hidden]
    assert task.grade(folder / "hidden/reference.py", own)[0].says == ""
    assert (
        "50% are required" in task.grade(folder / "hidden/wrong/rides_almost_free.py", own)[0].says
    )
