"""Writes a topology as GraphML, with the attributes that `peerglass topology` gives it."""

from __future__ import annotations

import html
import json
import re
from collections.abc import Iterable, Mapping
from typing import Any

_TYPES = {bool: "boolean", int: "long", float: "double"}


def document(nodes: Iterable[Mapping[str, Any]], edges: Iterable[Mapping[str, Any]]) -> str:
    """Returns the GraphML of nodes and edges in the node-link format."""
    keys: dict[str, str] = {}

    def element(tag: str, item: Mapping[str, Any], *attributes: str) -> str:
        data = ""
        for name, value in item.items():
            if name in attributes or value is None:
                continue
            name = "kind" if (tag, name) == ("edge", "key") else name
            # JSON has nanoseconds as text, because they exceed its integers.
            value = int(value) if name.endswith("_ns") else value
            if (key := f"{tag}_{name}") not in keys:
                kind = _TYPES.get(type(value), "string")
                keys[key] = f'<key id="{key}" for="{tag}" attr.name="{name}" attr.type="{kind}"/>'
            data += f'<data key="{key}">{_text(value)}</data>'
        opening = "".join(f' {name}="{_text(item[name])}"' for name in attributes)
        return f"<{tag}{opening}>{data}</{tag}>"

    elements = [element("node", node, "id") for node in nodes]
    elements += [element("edge", edge, "source", "target") for edge in edges]
    lines = [
        '<?xml version="1.0" encoding="UTF-8"?>',
        '<graphml xmlns="http://graphml.graphdrawing.org/xmlns">',
        *keys.values(),
        '<graph id="topology" edgedefault="directed">',
        *elements,
        "</graph>",
        "</graphml>",
    ]
    return "\n".join(lines) + "\n"


def _text(value: object) -> str:
    text = value if isinstance(value, str) else json.dumps(value)
    # XML cannot represent control characters.
    return html.escape(re.sub(r"[\x00-\x1f]", "", text))
