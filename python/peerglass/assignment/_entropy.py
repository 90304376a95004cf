"""Seeds every source of random numbers, so that a submission always gets the same grade.

`random`, `secrets`, `uuid4` and NumPy all begin with the system's entropy, which is replaced here.
Solutions also take seeds from the clocks.
"""

from __future__ import annotations

import functools
import itertools
import os
import random
import sys
import time
import uuid
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from datetime import UTC, datetime
from types import MethodType
from typing import Any

from peerglass._scenario import unused_seed
from peerglass._search.system_inputs import CLOCKS
from peerglass._world.patches import Patch

_START_NS, _TICK_NS = 1_735_689_600 * 10**9, 10**6


@contextmanager
def seeded(label: str) -> Iterator[None]:
    """Makes the random numbers of this process depend only on `label`, and then restores them."""
    entropy, real_seed = random.Random(label), random.Random.seed

    @functools.wraps(os.urandom)
    def urandom(size: int, /) -> bytes:
        return entropy.randbytes(size)

    @functools.wraps(getattr(os, "getrandom", os.urandom))
    def getrandom(size: int, flags: int = 0) -> bytes:
        return entropy.randbytes(size)

    @functools.wraps(real_seed)
    def seed(rng: random.Random, a: Any = None, version: int = 2) -> None:
        real_seed(rng, entropy.getrandbits(128) if a is None else a, version)

    with unused_seed.unreported(), ExitStack() as undo:
        for owner, name, replacement in [
            (os, "urandom", urandom),
            (random, "_urandom", urandom),
            *[(os, "getrandom", getrandom)] * hasattr(os, "getrandom"),
            (random.Random, "seed", seed),
            (random, "seed", MethodType(seed, random.seed.__self__)),
        ]:
            undo.callback(setattr, owner, name, getattr(owner, name))
            setattr(owner, name, replacement)
        undo.callback(random.setstate, random.getstate())
        random.seed()
        # A notebook may have loaded it already.
        if numpy := sys.modules.get("numpy.random"):
            undo.callback(numpy.set_state, numpy.get_state(legacy=False))
            numpy.seed(random.Random(label).getrandbits(32))
        try:
            yield
        finally:
            # A module that was imported meanwhile may keep a replacement, and make keys with it.
            entropy = random.SystemRandom()


def replace_clocks() -> None:
    """Makes the clocks of this process begin in 2025, and advance only when they are read."""
    ticks, real = itertools.count(_START_NS, _TICK_NS), dict(vars(time))

    def now() -> float:
        return next(ticks) / 1e9

    def of_now(name: str) -> Any:
        return lambda when=None: real[name](now() if when is None else when)

    replacements: dict[str, Any] = {
        **{name: lambda *_: now() for name in CLOCKS},
        **{f"{name}_ns": lambda *_: next(ticks) for name in CLOCKS},
        **{name: of_now(name) for name in ("localtime", "gmtime", "ctime")},
        "asctime": lambda when=None: real["asctime"](when or real["localtime"](now())),
        "strftime": lambda how, when=None: real["strftime"](how, when or real["localtime"](now())),
    }
    for name in replacements.keys() & real.keys():
        setattr(time, name, functools.wraps(real[name])(replacements[name]))
    # Without a node, it would leave the clock to the C library.
    uuid1 = uuid.uuid1
    uuid.uuid1 = functools.wraps(uuid1)(
        lambda node=None, clock_seq=None: uuid1(node or 1, clock_seq)
    )
    for name, method in [
        ("now", lambda kind, tz=None: kind.fromtimestamp(now(), tz)),
        ("utcnow", lambda kind: kind.fromtimestamp(now(), UTC).replace(tzinfo=None)),
    ]:
        named = functools.wraps(getattr(datetime, name))(method)
        Patch(datetime, name, None, None).set(classmethod(named))
