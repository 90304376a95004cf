"""The assignments of the course: the reference earns all points, and nothing wrong does."""

from __future__ import annotations

import re
import sys
from pathlib import Path
from types import ModuleType
from unittest import mock

import pytest
from assignments import COURSE, graded, shipped
from peerglass import PeerglassError
from peerglass.assignment import _files, _patches, _runner, layout
from peerglass.assignment._jobs import Result
from peerglass.assignment.task import FAILED, Task, Test
from sizes import LONG, long_after, long_unless, sampled, sized

pytestmark = pytest.mark.untraced

VIOLATIONS = ("AssertionError in ", "InvariantViolated in ")
"""Another exception, or a timeout, would not show that a test sees the mistake."""

BATCHES = {
    "self.log[previous + 1 :]": "self.log[previous + 1 :][:100]",
    "min(previous, len(self.log)) - 1)": "0)",
}
"""A Raft that sends at most 100 entries at once, and starts over after a refusal."""

UP_TO_THE_END = {"min(request.commit, confirmed)": "min(request.commit, len(self.log) - 1)"}
ACCEPT = "self.promised, self.vote = ballot, (ballot, value)"


def as_in_a_notebook(task: Task, file: Path, test: Test) -> Result:
    """Runs a test without a process for the solution, which would take most of the time."""
    solution = ModuleType("solution")
    with mock.patch.dict(sys.modules, solution=solution):
        exec(compile(file.read_bytes(), file.name, "exec"), vars(solution))
        return _runner.run(task.job(None, test), solution)


def run_variant(
    name: str, test_name: str, changes: dict[str, str], folder: Path, base: Path | None = None
) -> Result:
    """Runs one test on a changed copy of `base`, by default the reference."""
    task, file = shipped(name), folder / "variant.py"
    source = (base or task.folder / _files.REFERENCE).read_text(encoding="utf-8")
    for old, new in changes.items():
        assert source.count(old) == 1
        source = source.replace(old, new)
    file.write_text(source, encoding="utf-8")
    (test,) = [test for test in task.tests() if test.is_named(test_name)]
    return as_in_a_notebook(task, file, test)


@pytest.mark.parametrize("name", COURSE)
def test_the_reference_earns_all_points(name: str) -> None:
    task = shipped(name)
    # test_assignment_mutants.py runs all tests on it without the sandbox.
    outcomes = task.grade(task.folder / _files.REFERENCE, sized(task.tests()[:1], None))
    assert not [outcome.says for outcome in outcomes if not outcome.score]
    assert _files.leak(task.folder) is None


@pytest.mark.parametrize("name", sorted({*layout.finished()} - {"blank"}))
def test_open_and_hidden_tests_have_half_of_the_points_each(name: str) -> None:
    # With more for the open ones, a notebook's hidden cell could not apply the cap.
    task = shipped(name)
    table = re.findall(r"\| (\d+) \| (\w+) tests", (task.folder / "README.md").read_text())
    assert table == [("5", "open"), ("5", "hidden")]
    for is_hidden in (False, True):
        assert sum(test.points for test in task.tests() if test.is_hidden == is_hidden) == 5


@pytest.mark.parametrize("name", long_unless(lambda name: name in ("mutex", "crdt"), COURSE))
def test_the_starter_earns_nothing(name: str) -> None:
    task = shipped(name)
    for test in sampled(task.tests(), 1, per=lambda test: test.is_hidden):
        result = as_in_a_notebook(task, task.folder / _files.STARTER, test)
        assert result.key.startswith(VIOLATIONS), f"{test.name}: {result.says}"


@pytest.mark.parametrize("name", COURSE)
def test_each_wrong_solution_is_caught(name: str) -> None:
    task = shipped(name)
    assert len(task.wrong()) >= 4
    caps = set()
    for file, catcher in task.wrong():
        (test,) = [test for test in task.tests() if test.is_named(catcher)]
        result = as_in_a_notebook(task, file, test)
        assert result.key.startswith(VIOLATIONS), f"{file.name}: {result.says}"
        caps.add(result.cap)
        if result.cap is not None and not LONG:
            break
    assert caps - {None} == {0.5}


@pytest.mark.parametrize("seed", sized([2], [2, 3, 4, 5, 6]))
def test_a_read_that_ends_early_is_caught_with_other_seeds_too(seed: int) -> None:
    task = shipped("quorum-register")
    (test,) = [test for test in task.tests() if test.is_named("test_reads_do_not_go_back")]
    file = task.folder / "hidden/wrong/does_not_await_its_write_back.py"
    with mock.patch("peerglass.assignment.seeds", lambda count: range(seed, seed + count)):
        result = as_in_a_notebook(task, file, test)
    assert result.cap == 0.5 and "every_majority_has_the_value" in result.says, result.says


def test_a_patch_applies_only_where_whole_lines_match_once() -> None:
    source = "# top\nx = 1\ny = 22\nx = 1\n"
    patched = _patches.apply(" y = 22\n-x = 1\n@@\n-x = 1\n+x = 3\n", source, "p")
    assert patched == "# top\nx = 3\ny = 22\n"
    for patch, count in (("-x = 1\n", 2), ("-y = 2\n", 0)):
        with pytest.raises(PeerglassError, match=f"p matches the reference {count} times"):
            _patches.apply(patch, source, "p")


@pytest.mark.parametrize(
    ("name", "wrong"),
    [("ping", "takes_any_answer"), ("broadcast", "delivers_copies"), ("lookup", "finds_the_dead")],
)
def test_an_introductory_assignment_caps_the_score_at_half(name: str, wrong: str) -> None:
    task = shipped(name)
    file = task.folder / f"hidden/wrong/{wrong}.py"
    assert any(task.run(file, test).cap == 0.5 for test in reversed(task.tests()))


@pytest.mark.parametrize(
    ("name", "catcher", "right", "wrong"),
    [
        (
            "quorum-register",
            "test_late_messages",
            "operation.found[sender] = pair",
            "operation.found[sender] = pair; operation.pair and operation.stored.add(sender)",
        ),
        (
            "quorum-register",
            "test_late_messages",
            "self.operations.pop(ask).pair[1]",
            "self.operations.pop(ask) and self.pair[1]",
        ),
    ],
)
def test_a_slip_with_late_or_repeated_messages_is_caught(
    name: str, catcher: str, right: str, wrong: str, tmp_path: Path
) -> None:
    result = run_variant(name, catcher, {right: wrong}, tmp_path)
    assert result.key.startswith(VIOLATIONS), result.says


@pytest.mark.parametrize(
    ("name", "catcher", "changes"),
    long_after(
        2,
        [
            ("raft", "test_no_entry_is_committed_too_early", BATCHES | UP_TO_THE_END),
            ("quorum-register", "test_overlapping_writes", {"tag[0] + 1": "self.pair[0][0] + 1"}),
            (
                "quorum-register",
                "test_reads_do_not_go_back",
                {
                    "operation.pair = ": "operation.pair = self.last = ",
                    ".pop(ask).pair[1]": ".pop(ask) and self.last[1]",
                },
            ),
            (
                "crdt",
                "test_late_duplicated_and_relayed_messages",
                {"cx.me, self.count": "cx.now, self.count"},
            ),
            (
                "raft",
                "test_a_stale_server_is_not_elected",
                {"self.log[index:] =": "self.log[index : index + 1] ="},
            ),
            (
                "raft",
                "test_an_unreliable_network",
                {
                    "True, confirmed)": "True, len(self.log) - 1)",
                    "max(self.matched[sender], reply.index)": "min(len(self.log) - 1, reply.index)",
                },
            ),
            (
                "paxos",
                "test_replies_arrive_late",
                {"= {}, set()": "= {}, {cx.me}"},
            ),
            (
                "paxos",
                "test_replies_arrive_late",
                {"Chosen(self.value)": "Chosen(self.vote[1] if self.vote else self.value)"},
            ),
            (
                "paxos",
                "test_the_highest_ballot_counts",
                {"max(votes)": "max(votes, key=lambda it: (votes.count(it), it))"},
            ),
            (
                "paxos",
                "test_the_highest_ballot_counts",
                {ACCEPT: "self.promised, self.vote = ballot, self.vote or (ballot, value)"},
            ),
            (
                "paxos",
                "test_replies_arrive_late",
                {"== self.quorum:\n            return": "< 0:\n            return"}
                | {"len(self.promises) == self.quorum": "len(self.promises) >= self.quorum"},
            ),
            (
                "paxos",
                "test_a_proposer_catches_up",
                {"self.broadcast(Prepare(": "self.has_decided or self.broadcast(Prepare("},
            ),
            (
                "mutex",
                "test_repeated_requests",
                {
                    'cx.emit("exit")': 'cx.emit("exit")\n        if self.commands[1:]:\n'
                    "            self.commands.pop(0)\n"
                    "            return self.on_message(cx.me, Reply(), cx)"
                },
            ),
            (
                "causal-broadcast",
                "test_many_messages_wait",
                {"message in self.waiting": "message.text in [it.text for it in self.waiting]"},
            ),
            (
                "failure-detector",
                "test_a_peer_is_never_heard_and_clocks_differ",
                {"self.others, cx.now)": "self.others, 0)"},
            ),
        ],
    ),
)
def test_a_faulty_variant_of_the_reference_is_caught(
    name: str, catcher: str, changes: dict[str, str], tmp_path: Path
) -> None:
    result = run_variant(name, catcher, changes, tmp_path)
    assert result.key.startswith(VIOLATIONS), result.says


@pytest.mark.parametrize(
    "merge",
    [
        "self.version |= version; self.version[sender] = version[sender]",
        "self.version |= version; self.dots = set({d[0]: d for d in sorted(self.dots)}.values())",
    ],
)
def test_a_faulty_merge_of_version_vectors_is_caught(merge: str, tmp_path: Path) -> None:
    catcher, changes = (
        "test_late_duplicated_and_relayed_messages",
        {"self.version |= version": merge},
    )
    base = _files.TASKS / "crdt/hidden/correct/version_vectors.py"
    result = run_variant("crdt", catcher, changes, tmp_path, base)
    assert result.key.startswith(VIOLATIONS), result.says


@pytest.mark.parametrize(
    ("name", "test_name", "changes"),
    long_unless(
        lambda name, *_: name != "raft",
        [
            ("raft", "test_no_entry_is_committed_too_early", BATCHES),
            # Each request of the reference confirms the leader's whole log, so this is safe.
            ("raft", "test_no_entry_is_committed_too_early", UP_TO_THE_END),
            (
                "failure-detector",
                "test_a_peer_is_never_heard_and_clocks_differ",
                {"self.on_timer(None, cx)": "cx.wake_in(PERIOD)"},
            ),
        ],
    ),
)
def test_a_correct_variant_of_the_reference_passes(
    name: str, test_name: str, changes: dict[str, str], tmp_path: Path
) -> None:
    result = run_variant(name, test_name, changes, tmp_path)
    assert result.has_passed, result.says


@pytest.mark.parametrize(
    "source",
    [
        "from peerglass.course.mutex import RicartAgrawala as Mutex",
        "from peerglass.assignment.tasks.mutex.hidden.reference import Mutex",
    ],
)
def test_a_solution_cannot_import_a_finished_protocol(source: str, tmp_path: Path) -> None:
    outcome = graded(shipped("mutex"), tmp_path, source)
    assert outcome.status == FAILED and "write the protocol yourself" in outcome.says
