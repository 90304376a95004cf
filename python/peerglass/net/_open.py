"""`open`: a peer on real transports."""

from __future__ import annotations

from collections.abc import Sequence
from os import PathLike, fspath
from typing import Literal

from peerglass import _native
from peerglass.net._peer import Net

__all__ = ["open"]


def open(
    file: str | PathLike[str] | None = None,
    *,
    name: str | None = None,
    carriers: Sequence[str] | None = None,
    strangers: Literal["ask", "welcome", "ignore"] | None = None,
    settings: str | PathLike[str] | None = None,
    log: str | PathLike[str] | None = None,
) -> Net:
    """Returns a peer that stores its identity and messages in `file`, or as `settings` specifies.

    `settings` is the path of a configuration file. `name` is the display name. `carriers` are
    `lan`, `libp2p` and `websocket`, in order of preference; the default is `lan`. `strangers`
    selects whether unknown senders are reported (`ask`), added (`welcome`) or ignored (`ignore`).
    `log` is a file that gets one line of JSON per event.
    """
    carriers = [carriers] if isinstance(carriers, str) else carriers
    return Net(
        lambda: _native.open_net(
            None if file is None else fspath(file),
            settings=None if settings is None else fspath(settings),
            name=name,
            carriers=None if carriers is None else list(carriers),
            strangers=strangers,
            log=None if log is None else fspath(log),
        )
    )
