"""The lessons of the course, with their scenarios, figures and bugs.

The file `m05_clocks.py` is module 5, `clocks`. Its docstring is the lesson, and it defines
`MODULE`. Files whose names begin with `_` hold what several lessons share. `m07_snapshots.py` is a
short example, and `python/tests/test_course.py` finds and tests every module.

A lesson ends with questions, a paragraph each. A question that names demonstrations in backticks is
printed only with those demonstrations. Lessons may use the search `Explore`, which is not public.

Unless the protocol is built in, it is `../NAME.py`, in under 150 lines. A `show` method that does
not fit goes into `../_shows.py`.
"""
