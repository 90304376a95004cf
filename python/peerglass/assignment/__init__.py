"""Autograded assignments: a task, starter code, tests, and faulty solutions that must fail.

```text
  ping/
    README.md  solution.py  test_open.py  conftest.py     for students
    hidden/    reference.py  test_hidden.py               for teachers
               correct/*.py  wrong/*.py  equivalent.toml
```

Tests are whatever pytest collects. `points` sets a test's score and its *lesson*, the hint that a
student sees when it fails:

```python
@points(2, "Messages can be lost: retransmit until the response arrives.")
def test_lost_messages_are_sent_again() -> None:
    for seed in seeds(5):
        run = ...
```

`python -m peerglass assignment` creates, verifies and grades assignments, and packages them for
students, Gradescope and nbgrader. It also grades the downloads of Canvas and Moodle. See
docs/assignments.md. The module `peerglass.assignment.attempt` isolates a solution from the tests.
"""

from peerglass.assignment._safety import safety
from peerglass.assignment.grade import grade
from peerglass.assignment.marks import own_seed, points, seeds

__all__ = ["grade", "own_seed", "points", "safety", "seeds"]
