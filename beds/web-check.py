"""Checks that the secret path of web-front.sh answers like any missing page of the site.

Usage: web-check.py [COOKIE]...

It sends malformed requests, and an upgrade request with each given value of the session cookie.
"""

import os
import socket
import ssl
import sys
from http.client import HTTPResponse
from urllib.parse import urlsplit

URL = urlsplit(os.environ["WEB_URL"])
TLS = ssl.create_default_context()
METHODS = ["GET", "HEAD", "POST", "PUT", "OPTIONS", "DELETE"]
UPGRADE = (
    "Upgrade: websocket\r\nConnection: upgrade\r\nSec-WebSocket-Version: 13\r\n"
    "Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n"
)
HEADERS = [
    "",
    "Upgrade: websocket\r\n",
    UPGRADE,
    UPGRADE.replace("13", "8"),
    UPGRADE + "Content-Length: 0\r\nRange: bytes=0-1\r\n",
    UPGRADE + "Cookie: session=\r\n",
    UPGRADE + "Cookie: session=" + "A" * 160 + "\r\n",
    UPGRADE + "Cookie: session=\xff\r\n",
    UPGRADE + ("X-Long: " + "a" * 7000 + "\r\n") * 3,
]


def ask(method: str, path: str, headers: str) -> object:
    """Returns the whole response except its date."""
    plain = socket.create_connection(("127.0.0.1", URL.port), timeout=60)
    with TLS.wrap_socket(plain, server_hostname=URL.hostname) as link:
        request = f"{method} {path} HTTP/1.1\r\nHost: {URL.hostname}\r\n{headers}\r\n"
        link.sendall(request.encode("latin-1"))
        response = HTTPResponse(link, method=method)
        response.begin()
        fields = [field for field in response.getheaders() if field[0] != "Date"]
        return response.status, response.reason, fields, response.read()


def main(cookies: list[str]) -> None:
    probes = [("GET", f"{UPGRADE}Cookie: session={cookie}\r\n") for cookie in cookies]
    probes += [(method, headers) for method in METHODS for headers in HEADERS]
    for method, headers in probes:
        hidden, missing = (ask(method, path, headers) for path in (URL.path, "/" + "0" * 32))
        if hidden != missing:
            sys.exit(f"{method} with {headers[:400]!r} gets {hidden}, not {missing}")
    print(f"{len(probes)} answers are the site's")


if __name__ == "__main__":
    main(sys.argv[1:])
