"""A live session over HTTP on loopback: `GET` gives the page, and `POST` answers a request.

| check | keeps out |
|---|---|
| a random token as the path | other users and programs of this machine |
| `Host` | a web page whose name was rebound to loopback |
| `Origin` | requests that another web page makes the browser send |

It uses asyncio because a simulation belongs to one thread, and browsers hold idle connections.
"""

from __future__ import annotations

import asyncio
import contextlib
import http.client
import io
import secrets
import socket
import threading
import webbrowser
from http import HTTPStatus
from typing import TYPE_CHECKING

from peerglass import _native, pictures
from peerglass._native import PeerglassError

if TYPE_CHECKING:
    from peerglass.live import Session

LONGEST_REQUEST = 1 << 16
"""In bytes."""
TIMEOUT = 30
"""The seconds that a client has to send its request."""

_HEADERS = (
    "Content-Security-Policy: default-src 'none'; script-src 'unsafe-inline'; "
    "style-src 'unsafe-inline'; connect-src 'self'; img-src data:; base-uri 'none'; "
    "form-action 'none'; frame-ancestors 'none'\r\n"
    "Cache-Control: no-store\r\nReferrer-Policy: same-origin\r\n"
    "X-Content-Type-Options: nosniff\r\nConnection: close\r\n"
)

_PAGE = """<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<link rel="icon" href="data:,">
<title>{title}</title>
</head>
<body style="margin: 0; background: #fff">
<script type="module">
{player}
async function live(request) {{
  const options = {{ method: "POST", body: JSON.stringify(request) }};
  return (await fetch(location.pathname, options)).json();
}}
const {{ document: replay, error }} = await live({{ do: "open" }});
if (error) document.body.append(error);
else globalThis.player = Peerglass.mount(document.body, replay, {{ fragment: true, live }});
</script>
</body>
</html>
"""

Response = tuple[HTTPStatus, str, str]
"""The status, the media type and the body."""


def serve(session: Session, open_browser: bool) -> None:
    """Serves until Ctrl-C."""
    with contextlib.suppress(RuntimeError):
        asyncio.get_running_loop()
        raise PeerglassError("cannot serve within an event loop: in a notebook, use LivePlayer")
    server = Server(session)
    print(f"Live     {server.url}\nPress Ctrl-C to stop.", flush=True)
    if open_browser:
        # Some browsers return only when they are closed.
        threading.Thread(target=webbrowser.open, args=[server.url], daemon=True).start()
    with contextlib.suppress(KeyboardInterrupt):
        asyncio.run(server.run())


class Server:
    """Listens on a free port of loopback."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._socket = socket.create_server(("127.0.0.1", 0))
        self._host = f"127.0.0.1:{self._socket.getsockname()[1]}"
        self._path = f"/{secrets.token_urlsafe(24)}"
        self.url = f"http://{self._host}{self._path}"

    async def run(self) -> None:
        """Answers until it is cancelled."""
        # `serve_forever` would wait for a browser's idle connections before it ends.
        with contextlib.closing(await asyncio.start_server(self._connected, sock=self._socket)):
            await asyncio.Future()

    async def _connected(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        gone = OSError, EOFError, asyncio.CancelledError
        with contextlib.closing(writer), contextlib.suppress(*gone):
            try:
                status, media, text = await self._respond(reader)
            except (ValueError, asyncio.LimitOverrunError, http.client.HTTPException):
                status, media, text = HTTPStatus.BAD_REQUEST, "text/plain", "Malformed request.\n"
            body = text.encode()
            head = (
                f"HTTP/1.1 {status.value} {status.phrase}\r\n{_HEADERS}"
                f"Content-Type: {media}; charset=utf-8\r\nContent-Length: {len(body)}\r\n\r\n"
            )
            writer.write(head.encode() + body)
            await writer.drain()

    async def _respond(self, reader: asyncio.StreamReader) -> Response:
        async with asyncio.timeout(TIMEOUT):
            head = io.BytesIO(await reader.readuntil(b"\r\n\r\n"))
            method, path, _ = head.readline().split()
            headers = http.client.parse_headers(head)
            if not 0 <= (length := int(headers.get("Content-Length", 0))) <= LONGEST_REQUEST:
                raise ValueError(length)
            body = await reader.readexactly(length)
        is_addressed = (
            secrets.compare_digest(path, self._path.encode()) and headers["Host"] == self._host
        )
        if is_addressed and method == b"GET" and headers["Origin"] is None:
            title = pictures.escape(self._session.simulation._scenario.title)
            page = _PAGE.format(title=title, player=_native.player_source())
            return HTTPStatus.OK, "text/html", page
        if is_addressed and method == b"POST" and headers["Origin"] == f"http://{self._host}":
            return HTTPStatus.OK, "application/json", self._session.answer(body.decode())
        return HTTPStatus.FORBIDDEN, "text/plain", "Open the whole address that was printed.\n"
