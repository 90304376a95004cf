"""Tells from its bytecode whether a metric of an experiment may read a run's records.

Trying the metric on an unrecorded run would not do: if it then asked for records, the user's
protocol would have to run twice. So whatever cannot be ruled out counts as reading them.
"""

import dis
from itertools import pairwise
from types import FunctionType

_UNRECORDED = {"summary", "downloads", "transfers", "states", "unmet", "rested"}
"""The attributes of a `Run` that are the same at every capture level."""

_REFLECTION = {"locals", "vars", "eval", "exec", "breakpoint", "f_locals", "query"}
"""Names through which a function reaches its variables. `query` is that of pandas."""


def may_read_records(measure: object) -> bool:
    """Returns `False` only for a function that uses its run for nothing but `_UNRECORDED`."""
    if not isinstance(measure, FunctionType) or not (code := measure.__code__).co_argcount:
        return True
    run = code.co_varnames[0]
    if run in code.co_cellvars or _REFLECTION.intersection(code.co_names):
        return True
    for this, following in pairwise(dis.get_instructions(code)):
        if this.opcode in dis.haslocal:
            # From Python 3.13 on, one instruction can name two variables.
            *others, last = this.argval if isinstance(this.argval, tuple) else [this.argval]
            is_harmless = following.opname == "LOAD_ATTR" and following.argval in _UNRECORDED
            if run in others or (last == run and not is_harmless):
                return True
    return False
