"""Assignments: a task, a student's file, tests that explain, and wrong solutions that must fail.

```text
  ping/
    README.md  solution.py  test_open.py  conftest.py    for students
    hidden/    reference.py  test_hidden.py  wrong/*.py  for teachers
```

Tests are whatever pytest collects. `points` says what one is worth, and what there is to learn
from it:

```python
@points(2, "A message can be lost: whoever waits for an answer asks again.")
def test_lost_messages_are_sent_again() -> None:
    for seed in seeds(5):
        run = ...
```

`python -m peerglass assignment` lays assignments out, verifies them, packs them for students,
Gradescope and nbgrader, and grades. docs/assignments.md is the manual; `attempt.py` shows how a
solution is kept apart from the tests.
"""

from peerglass.assignment.grade import grade
from peerglass.assignment.marks import own_seed, points, seeds

__all__ = ["grade", "own_seed", "points", "seeds"]
