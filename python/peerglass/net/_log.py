"""The logger `peerglass.net`.

A record's `correlation_id` is the ID of its message, request or broadcast, which is the same at
both ends. Bodies are never logged, and neither are the texts of refusals and exceptions, which may
quote them.
"""

from __future__ import annotations

import logging

logger = logging.getLogger("peerglass.net")


def _log(event: str, id: str | None, level: int = logging.DEBUG, **fields: object) -> None:
    if logger.isEnabledFor(level):
        # `repr` escapes the control characters in text from peers.
        details = "".join(f" {name}={value!r}" for name, value in fields.items())
        logger.log(level, "%s id=%s%s", event, id, details, extra={"correlation_id": id})
