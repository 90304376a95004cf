"""No sequence of commands, edits and faults loses a file, discloses one or strands a kept copy.

The rules are in `classroom/oracle.py`. A failure prints a short list of steps; pass it to `check`
in a new test to repeat it.
"""

import json
import sys
from pathlib import Path

import pytest
from classroom.steps import Step, draw, shrink
from generated import seeds
from programs import run_offline
from sizes import sized

# The timeout leaves room for shrinking.
pytestmark = [pytest.mark.untraced, pytest.mark.timeout(900)]


def check(steps: list[Step]) -> None:
    run_offline([sys.executable, "-m", "classroom", json.dumps(steps)], Path(__file__).parent)


@pytest.mark.parametrize("seed", seeds(range(sized(2, 30))))
def test_random_steps_violate_no_rule(seed: int) -> None:
    check(draw(seed, 40))


@pytest.mark.long
def test_the_usual_patterns_apply_again_after_their_exclusion_was_given_alone() -> None:
    check(draw(7026, 40))


@pytest.mark.long
def test_a_half_applied_version_is_reverted_when_the_earlier_one_is_published_again() -> None:
    check(
        [
            {"do": "share"},
            {"do": "keep"},
            {"do": "calm"},
            {"do": "stop"},
            {"do": "rename", "user": "anna", "file": "main.py", "to": "notes"},
            {"do": "write", "user": "anna", "file": "main.py"},
            {"do": "write", "user": "anna", "file": "week9.pdf"},
            {"do": "share"},
            {"do": "delete", "user": "anna", "file": "week9.pdf"},
            {"do": "calm"},
            {"do": "delete", "user": "anna", "file": "main.py"},
            {"do": "rename", "user": "anna", "file": "notes", "to": "main.py"},
            {"do": "share"},
        ]
    )


@pytest.mark.long
def test_a_held_version_does_not_count_as_complete_after_a_download_of_its_ticket() -> None:
    check(
        [
            {"do": "share"},
            {"do": "keep"},
            {"do": "calm"},
            {"do": "empty", "user": "anna"},
            {"do": "share"},
            {"do": "calm"},
            {"do": "get"},
        ]
    )


@pytest.mark.long
def test_a_publisher_that_restarts_just_after_many_publications_is_still_followed() -> None:
    revision = [{"do": "write", "user": "anna"}, {"do": "share"}]
    following = [{"do": "keep"}, {"do": "calm"}]
    check([*20 * [{"do": "share"}], *following, *revision, {"do": "kill", "user": "anna"}])


@pytest.mark.long
def test_an_update_of_a_renamed_copy_is_undone_under_its_first_name() -> None:
    revision = [{"do": "write", "user": "anna"}, {"do": "share"}]
    update = {"do": "get", "update": True, "moved": True, "undo": True}
    check([{"do": "share"}, {"do": "get"}, *revision, update])


@pytest.mark.long
def test_the_repository_that_another_share_has_left_counts_as_the_users() -> None:
    check(
        [
            {"do": "write", "user": "anna", "file": ".git/HEAD"},
            {"do": "share"},
            {"do": "get"},
            {"do": "share", "sender": "ben"},
            {"do": "keep", "sender": "ben", "overwrite": True},
            {"do": "calm"},
            {"do": "write", "user": "ben", "file": ".git/HEAD"},
            {"do": "share", "sender": "ben"},
        ]
    )


def test_shrinking_leaves_only_the_steps_and_arguments_that_a_failure_needs() -> None:
    def fails(steps: list[Step]) -> bool:
        return {3, 17, 18} <= {it.get("ms") for it in steps}

    steps = [{"do": "wait", "ms": ms, "user": "anna"} for ms in range(40)]
    assert shrink(steps, fails) == [{"do": "wait", "ms": ms} for ms in (3, 17, 18)]
