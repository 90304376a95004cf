"""The lessons of the course, with their scenarios, figures and bugs.

The file `m05_clocks.py` is module 5, `clocks`. Its docstring is the lesson, and it defines
`MODULE`. Files whose names begin with `_` hold what several lessons share.
"""
