"""Each tutorial, and the examples of the README, run as printed from an empty folder."""

import sys
from pathlib import Path

import pytest
import tutorial
from newcomer import follow_offline

pytestmark = [
    pytest.mark.skipif(sys.platform != "linux", reason="needs network namespaces"),
    pytest.mark.untraced,
]

ROOT = Path(__file__).parents[2]
SLOW = ("drive-a-network", "teach-a-week")


@pytest.mark.parametrize(
    "page",
    [
        pytest.param(it, marks=pytest.mark.long if it.stem in SLOW else ())
        for it in sorted(ROOT.glob("docs/tutorials/*.md"))
    ],
    ids=lambda it: it.stem,
)
def test_a_tutorial_runs_as_printed(
    page: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    follow_offline(tutorial, page, tmp_path, monkeypatch)


def test_the_examples_of_the_readme_run_as_printed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # The blocks before them build, test and install the project.
    _, examples = (ROOT / "README.md").read_text("utf-8").split("\n## Examples\n")
    page = tmp_path / "examples.md"
    page.write_text(examples, "utf-8")
    follow_offline(tutorial, page, tmp_path, monkeypatch)


def test_each_scenario_of_the_first_tutorial_has_at_most_15_lines() -> None:
    scripts = tutorial.scripts("drive-a-network")
    assert len(scripts) == 5
    assert max(len(script.splitlines()) for script in scripts) <= 15


@pytest.mark.parametrize(
    ("steps", "complaint"),
    [
        ("```sh\necho 12\n```\n\n```text\n1\n```", "instead of"),
        # A server's output is read up to its first wrong line.
        ("leave it running:\n\n```sh\nseq 4\n```\n\n```text\n1\n2\n4\n```", "\n2\n3\n\ninstead"),
        ("```sh\nfalse\ntrue\n```", "fails after"),
        ("```python\nprint()\n```", "does not say what to do"),
        ("Only prose.", "no steps"),
    ],
)
def test_a_wrong_tutorial_fails(steps: str, complaint: str, tmp_path: Path) -> None:
    with tutorial.Reader(tmp_path) as reader, pytest.raises(AssertionError, match=complaint):
        reader.follow(f"# Title\n\n{steps}\n")
