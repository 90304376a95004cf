"""Writes pages and their index into the folder `play` of a site."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable
from dataclasses import asdict
from html import escape
from pathlib import Path
from typing import Any

from peerglass._native import PeerglassError, __version__
from peerglass.playground._pages import Page
from peerglass.playground._worker import preview

_CATALOG = "pages.json"
_LISTED = ("kind", "number", "name", "title", "paper")
_NEIGHBOURS = {"Book": "book/index.html", "Manual": "index.html"}

# The worker starts from a blob and so inherits the policy: code from a link reaches no other host.
_POLICY = (
    "default-src 'self'; script-src 'self' 'wasm-unsafe-eval'; worker-src blob:; "
    "style-src 'self' 'unsafe-inline'; img-src 'self' data:; base-uri 'none'; "
    "form-action 'none'"
)

_HTML = """<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="{policy}">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>{title} · Peerglass</title>
<link rel="icon" href="data:,">
<link rel="stylesheet" href="assets/style.css">
</head>
<body>
{body}
</body>
</html>
"""

_PAGE = """<noscript>The playground needs JavaScript.</noscript>
<script id="page" type="application/json">{data}</script>
<script id="preview" type="application/json">{preview}</script>
<script src="assets/player.js"></script>
<script src="assets/page.js"></script>"""

_INDEX = """<header><strong>Peerglass playground</strong>{links}</header>
<main class="index">
<h1>Distributed algorithms in your browser</h1>
<p>Watch a protocol run, change its code, and let the model checker look for a run that breaks it.
There is nothing to install, and your code stays on your device.</p>
<h2>Modules</h2>
<ul>{module}</ul>
<h2>Assignments</h2>
<ul>{assignment}</ul>
<p><a href="assets/LICENSES.txt">Third-party licences</a></p>
</main>"""


def create(play: Path, pages: Iterable[Page]) -> None:
    """Starts a playground with these pages. The caller supplies its `assets`."""
    _write(play, {}, pages)


def playground_in(site: Path) -> Path:
    """Returns the folder of the site's playground, which must be of this version."""
    _entries(site / "play")
    return site / "play"


def add(play: Path, pages: Iterable[Page]) -> None:
    """Adds pages, or replaces those of the same names."""
    _write(play, _entries(play), pages)


def _entries(play: Path) -> dict[str, Any]:
    try:
        catalog = json.loads((play / _CATALOG).read_bytes())
        version, entries = catalog["version"], catalog["pages"]
    except (OSError, ValueError, LookupError, TypeError) as why:
        raise PeerglassError(
            f"{play / _CATALOG} is missing or damaged: pass an unpacked playground.zip or a built "
            "site, which is the folder that contains `play`"
        ) from why
    if version != __version__:
        raise PeerglassError(
            f"the site runs peerglass {version}, and this is {__version__}: install that version"
        )
    return entries


def _write(play: Path, entries: dict[str, Any], pages: Iterable[Page]) -> None:
    for page in pages:
        if page.name.lower() == "index" or not re.fullmatch(r"[\w-]+", page.name):
            raise PeerglassError(
                f"a page cannot be named {page.name!r}: choose another name of letters, digits "
                "and hyphens"
            )
        _write_page(play, page)
        entries[page.name] = {key: getattr(page, key) for key in _LISTED}
    (play / _CATALOG).write_bytes(json.dumps({"version": __version__, "pages": entries}).encode())
    lists = {"module": "", "assignment": ""}
    for entry in sorted(entries.values(), key=lambda it: (it["number"], it["title"])):
        lists[entry["kind"]] += _item(play, entry)
    links = "".join(
        f'<a href="../{path}">{label}</a>'
        for label, path in _NEIGHBOURS.items()
        if (play.parent / path).exists()
    )
    _write_html(play / "index.html", "Playground", _INDEX.format(links=links, **lists))


def _write_page(play: Path, page: Page) -> None:
    """Writes a page, and for a module its first replay and its thumbnail."""
    reply, picture = (page.kind == "module" and preview(page.files, page.cover)) or (None, None)
    body = _PAGE.format(data=_inert(asdict(page)), preview=_inert(reply))
    _write_html(play / f"{page.name}.html", page.title, body)
    thumbnail = play / f"{page.name}.svg"
    if picture:
        thumbnail.write_bytes(picture.encode())
    else:
        thumbnail.unlink(missing_ok=True)


def _inert(value: object) -> str:
    """Returns JSON that cannot end its script element."""
    return json.dumps(value, separators=(",", ":")).replace("<", "\\u003c")


def _item(play: Path, entry: dict[str, Any]) -> str:
    title = f"{entry['number']}. {entry['title']}" if entry["number"] else entry["title"]
    text = f"{escape(title)}<small>{escape(entry['paper'])}</small>"
    if (play / (file := f"{entry['name']}.svg")).exists():
        text = f'<span class="thumbnail"><img src="{file}" alt="" loading="lazy"></span>{text}'
    return f'<li><a href="{entry["name"]}.html">{text}</a></li>\n'


def _write_html(file: Path, title: str, body: str) -> None:
    file.write_bytes(_HTML.format(policy=_POLICY, title=escape(title), body=body).encode())
