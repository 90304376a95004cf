"""What a notebook displays of an object."""

from __future__ import annotations

import base64
from html.parser import HTMLParser
from typing import Any
from xml.etree import ElementTree


class Elements(HTMLParser):
    """The elements of an object's HTML, each as its tag and attributes."""

    def __init__(self, shown: Any) -> None:
        super().__init__()
        self.found: list[tuple[str, dict[str, str | None]]] = []
        self.feed(shown._repr_html_())

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.found.append((tag, dict(attrs)))

    def only(self, wanted: str) -> dict[str, Any]:
        (attributes,) = (attributes for tag, attributes in self.found if tag == wanted)
        return attributes


def drawn(shown: Any) -> str:
    """Returns the SVG that an untrusted notebook displays: that of the only `<img>`."""
    kind, data = Elements(shown).only("img")["src"].split(",")
    assert kind == "data:image/svg+xml;base64"
    return base64.b64decode(data).decode()


def words(svg: str) -> list[str]:
    """Returns the visible texts of a picture, in the order in which they are drawn."""
    return ["".join(text.itertext()) for text in ElementTree.fromstring(svg).iterfind(".//{*}text")]
