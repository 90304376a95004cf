"""Links for browsers, against Python's HTTP client and ZIP reader, and Chromium."""

from __future__ import annotations

import http.client
import io
import os
import random
import re
import shutil
import socket
import struct
import time
import zipfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path
from urllib.parse import quote, unquote, urlsplit

import pytest
from browser import CHROMIUM, Browser
from peerglass import files
from prerequisites import require
from sizes import LONG, sized

LOCAL = "/ip4/127.0.0.1/tcp/0"
CONTENT = random.Random(1).randbytes(3_000_000)
AWKWARD = ["<img src=x onerror=alert(1)>.html", 'a"b;c%41 ?#&.txt', "Grüße 👩.jpg"]


@pytest.fixture
def node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[files.BlockingFiles]:
    monkeypatch.chdir(tmp_path)
    Path("trip/days/empty").mkdir(parents=True)
    Path("trip/film.mp4").write_bytes(CONTENT)
    Path("trip/days/nothing").touch()
    for name in AWKWARD:
        Path("trip", name).write_text(name)
    with files.open("node", network="private", listen=LOCAL) as opened:
        yield opened


def link_of(node: files.BlockingFiles, path: str, **options: bool | int) -> tuple[str, str]:
    share = node.share(path, web=True, **options)
    assert share.link and share.code
    return share.link, share.code


def request(
    url: str, method: str = "GET", source: int = 1, **headers: str
) -> http.client.HTTPResponse:
    """`source` chooses the loopback address, and so the receiver."""
    parts = urlsplit(url)
    server = http.client.HTTPConnection(parts.netloc, source_address=(f"127.0.0.{source}", 0))
    target = url.split(parts.netloc)[1]
    server.request(method, target, headers={k.replace("_", "-"): v for k, v in headers.items()})
    return server.getresponse()


def until(is_so: Callable[[], object]) -> None:
    deadline = time.monotonic() + 60
    while not is_so():
        assert time.monotonic() < deadline
        time.sleep(0.02)


def states(node: files.BlockingFiles) -> list[str]:
    return [transfer.state for transfer in node.status().transfers]


def is_closed(link: str) -> bool:
    try:
        request(link).read()
    except ConnectionError:
        return True
    return False


def test_without_the_token_every_answer_is_the_same_and_empty(node: files.BlockingFiles) -> None:
    link, _ = link_of(node, "trip")
    server, token = link.rsplit("/", 1)
    assert re.fullmatch("[a-z2-7]{26}", token)
    for path in ["", "film.mp4", token[:-1], f"{token}a", f"x/{token}", f"?{token}"]:
        for method in ["GET", "HEAD", "POST"]:
            answer = request(f"{server}/{path}", method)
            assert (answer.status, answer.read()) == (404, b"")
            assert {name for name, _ in answer.getheaders()} <= {
                "connection",
                "content-length",
                "date",
            }
    assert request(f"{server}/{token.upper()}").status == 200
    assert request(link, "PUT").status == 405


def test_only_what_was_shared_is_served_as_it_was(node: files.BlockingFiles) -> None:
    Path("secret").write_text("secret")
    os.symlink("../secret", "trip/link")
    link, _ = link_of(node, "trip")
    Path("trip/later").write_text("secret")
    for path in ["link", "later", "../secret", "..%2Fsecret", "%2e%2e/secret", "film.mp4/x"]:
        assert request(f"{link}/{path}").status == 404, path
    assert "trip/link" not in zipfile.ZipFile(io.BytesIO(request(f"{link}?zip").read())).namelist()

    with open("trip/film.mp4", "r+b") as film:
        film.seek(2_500_000)
        film.write(b"changed")
    assert request(f"{link}/film.mp4", Range="bytes=2400000-").status == 500
    for broken in ["/film.mp4", "?zip"]:
        answer = request(link + broken)
        with pytest.raises((http.client.IncompleteRead, ConnectionError)):
            answer.read()
    node.unshare("trip")
    until(lambda: is_closed(link))


def test_names_stay_text_and_files_are_never_rendered(node: files.BlockingFiles) -> None:
    for name in ["..\\..\\x", ".._.._x", "line\r\nX-Injected: 1"]:
        Path("trip", name).write_text(name)
    link, _ = link_of(node, "trip")
    assert b"<img" not in request(link).read()
    for name, kind in zip(AWKWARD, ["text/html", "text/plain", "image/jpeg"], strict=True):
        answer = request(f"{link}/{quote(name)}")
        assert answer.read().decode() == name
        assert answer.headers["Content-Type"] == kind
        assert "; sandbox" in answer.headers["Content-Security-Policy"]
        assert answer.headers.get_content_disposition() == "attachment"
        assert unquote(answer.headers["Content-Disposition"].split("UTF-8''")[1]) == name
    archive = zipfile.ZipFile(io.BytesIO(request(f"{link}?zip").read()))
    # Java's streaming reader needs that method where the checksum follows the file.
    assert archive.getinfo("trip/film.mp4").compress_type == zipfile.ZIP_DEFLATED
    assert {name: archive.read(name) for name in archive.namelist()} == {
        **dict.fromkeys(["trip/", "trip/days/", "trip/days/empty/", "trip/days/nothing"], b""),
        "trip/_img src=x onerror=alert(1)_.html": AWKWARD[0].encode(),
        "trip/a_b;c%41 _#&.txt": AWKWARD[1].encode(),
        "trip/Grüße 👩.jpg": AWKWARD[2].encode(),
        "trip/film.mp4": CONTENT,
        "trip/.._.._x": b"..\\..\\x",
        "trip/.._. (2)._x": b".._.._x",
        "trip/line__X-Injected_ 1": b"line\r\nX-Injected: 1",
    }


def test_a_type_follows_the_extension_unless_a_phone_would_rename_the_file(
    node: files.BlockingFiles,
) -> None:
    unknown = "application/octet-stream"
    kinds = {"A.HEIC": "image/heic", "a.svg": "image/svg+xml", "a.py": unknown, "jpg": unknown}
    for name in kinds:
        Path("trip", name).touch()
    link, _ = link_of(node, "trip")
    assert {name: request(f"{link}/{name}").headers["Content-Type"] for name in kinds} == kinds
    assert request(f"{link}?zip", "HEAD").headers["Content-Type"] == "application/zip"
    assert b"<b>Keep</b>" in request(link).read()


def test_a_zip_has_every_file_under_a_name_that_windows_takes(node: files.BlockingFiles) -> None:
    names = {
        "Makefile": "Makefile",
        "makefile": "makefile (2)",
        "a*.py": "a_.py",
        "a?.py": "a_ (2).py",
        "aux.tar.gz": "_aux.tar.gz",
        "com1/end ": "_com1/end_",
        "etc./x|y": "etc_/x_y",
        "Lab/x": "Lab/x",
        "lab/x": "lab (2)/x",
        "com10": "com10",
    }
    for name in names:
        Path("why?", name).parent.mkdir(parents=True, exist_ok=True)
        Path("why?", name).write_text(name)
    link, _ = link_of(node, "why?")
    archive = zipfile.ZipFile(io.BytesIO(request(f"{link}?zip").read()))
    found = {archive.read(it).decode(): it for it in archive.namelist() if not it.endswith("/")}
    assert found == {name: f"why_/{zipped}" for name, zipped in names.items()}
    # The ZIP and the single files count as the same.
    request(f"{link}/a%3F.py").read()
    until(lambda: states(node) == ["downloaded"])


def test_a_zip_has_files_of_any_size_and_number(node: files.BlockingFiles) -> None:
    # Around the size of a deflate block, and in the long tier the most entries without ZIP64.
    sizes = [0, 1, 65_534, 65_535, 65_536, 131_070] + [0] * sized(0, 65_535)
    Path("many").mkdir()
    for number, size in enumerate(sizes):
        Path(f"many/{number:05}").write_bytes(CONTENT[:size])
    archive = zipfile.ZipFile(io.BytesIO(request(link_of(node, "many")[0] + "?zip").read()))
    assert [archive.read(it) for it in archive.namelist()[1:]] == [CONTENT[:n] for n in sizes]


def test_a_file_of_4_gib_announces_zip64_in_its_header(node: files.BlockingFiles) -> None:
    Path("disk").mkdir()
    with open("disk/a", "wb") as large:
        # Only the size in the archive needs 64 bits.
        large.truncate((4 << 30) - 2)
    Path("disk/b").write_text("after")
    with request(link_of(node, "disk")[0] + "?zip") as answer, open("all.zip", "wb") as copy:
        start = answer.read(200)
        header = start[start.index(b"PK\3\4", 1) :]
        assert struct.unpack_from("<H12x2I", header, 4) == (45, 0xFFFFFFFF, 0xFFFFFFFF)
        assert struct.pack("<2H2Q", 1, 16, 0, 0) in header
        if not LONG:
            return
        copy.write(start)
        shutil.copyfileobj(answer, copy)
    with zipfile.ZipFile("all.zip") as archive:
        assert archive.testzip() is None and archive.read("disk/b") == b"after"
    os.remove("all.zip")


def test_ranges_have_the_bytes_of_the_file(node: files.BlockingFiles) -> None:
    url = link_of(node, "trip/film.mp4")[0] + "/film.mp4"
    edges = [0, 1, (1 << 20) - 1, 1 << 20, len(CONTENT) - 1]
    for first, last in [(a, b) for a in edges for b in edges if a <= b]:
        answer = request(url, Range=f"bytes={first}-{last}")
        assert answer.headers["Content-Range"] == f"bytes {first}-{last}/{len(CONTENT)}"
        assert (answer.status, answer.read()) == (206, CONTENT[first : last + 1])
    assert request(url, Range=f"bytes={len(CONTENT)}-").status == 416
    tag = request(url, "HEAD").headers["ETag"]
    assert request(url, Range="bytes=-5", If_Range=tag).read() == CONTENT[-5:]
    assert request(url, Range="bytes=-5", If_Range='"other"').read() == CONTENT


def test_a_long_folder_has_pages(node: files.BlockingFiles) -> None:
    for number in range(1001):
        Path(f"trip/days/empty/{number:04}").touch()
    url = link_of(node, "trip")[0] + "/days/empty"
    first, second = (request(url + query).read().decode() for query in ["", "?from=1000"])
    assert first.count("<li>") == 1000 and '?from=1000">1 more' in first
    assert second.count("<li>") == 1 and ">1000<" in second


def test_once_ends_only_when_each_browser_has_every_byte(node: files.BlockingFiles) -> None:
    link, code = link_of(node, "trip", once=True, code_uses=2)
    # A preview, and a browser that gives up with all of a small file in its system's buffers.
    request(link).read()
    request(f"{link}?zip", "HEAD").read()
    parts = urlsplit(link)
    with socket.create_connection((parts.hostname, parts.port)) as impatient:
        impatient.sendall(f"GET {parts.path}/{quote(AWKWARD[2])} HTTP/1.0\r\n\r\n".encode())
        until(lambda: impatient.recv(9999, socket.MSG_PEEK).endswith(AWKWARD[2].encode()))
    until(lambda: states(node) == ["interrupted"])

    request(f"{link}/film.mp4", Range="bytes=1000-").read()
    for name in AWKWARD:
        request(f"{link}/{quote(name)}").read()
    until(lambda: states(node) == ["partial"])
    request(f"{link}/film.mp4", Range="bytes=0-999").read()
    until(lambda: states(node) == ["downloaded"])
    request(f"{link}?zip").read()
    request(f"{link}?zip", source=2).read()
    until(lambda: states(node) == ["downloaded"] * 2)
    # Some browsers fetch again for their download manager.
    assert request(f"{link}/film.mp4", source=2).read() == CONTENT
    assert request(f"{link}/film.mp4", source=3).status == 410
    receivers = node.wait_for_receivers(code)
    assert [(it.peer, it.state) for it in receivers] == [
        ("web:127.0.0.1", "downloaded"),
        ("web:127.0.0.2", "downloaded"),
    ]
    until(lambda: is_closed(link))
    assert node.list() == ()
    entry = node.status().addresses[0]
    with (
        files.open("late", network="private", bootstrap=entry, listen=LOCAL, timeout=1) as late,
        pytest.raises(files.NotFoundError),
    ):
        late.redeem(code)


def test_a_download_that_is_cancelled_on_a_slow_link_does_not_count(
    node: files.BlockingFiles,
) -> None:
    Path("photo").write_bytes(CONTENT[:20_000])
    parts = urlsplit(link_of(node, "photo", once=True)[0])
    with socket.socket() as slow:
        # Most of the file stays in the sender's buffer, so no reset comes with the close.
        slow.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1)
        slow.connect((parts.hostname, parts.port))
        slow.sendall(f"GET {parts.path}/photo HTTP/1.0\r\n\r\n".encode())
        slow.recv(1, socket.MSG_PEEK)
        slow.shutdown(socket.SHUT_WR)
        time.sleep(0.3)
    until(lambda: states(node) != ["fetching"])
    assert states(node) == ["interrupted"]


def test_a_download_that_resumes_at_the_last_byte_sent_counts(node: files.BlockingFiles) -> None:
    url = link_of(node, "trip/film.mp4")[0] + "/film.mp4"
    node.set_rate_limits(up=20 << 10, down=None)
    with request(url) as answer:
        begun = answer.read(64 << 10)
    until(lambda: states(node) == ["interrupted"])
    node.set_rate_limits(up=None, down=None)
    assert begun + request(url, Range=f"bytes={len(begun)}-").read() == CONTENT
    until(lambda: states(node) == ["downloaded"])


def test_connections_and_downloads_are_bounded_and_others_are_served(
    node: files.BlockingFiles,
) -> None:
    # Larger than the buffers of a connection.
    with open("large", "wb") as large:
        large.truncate(64 << 20)
    link, _ = link_of(node, "large")
    parts = urlsplit(link)
    with ExitStack() as stack:
        for _ in range(16):
            stack.enter_context(socket.create_connection((parts.hostname, parts.port)))
        assert is_closed(link)
        stalled = [request(f"{link}/large", source=2 + n // 8) for n in range(32)]
        assert {answer.status for answer in stalled} == {200}
        assert request(f"{link}/large", source=9).status == 503
        assert request(link, source=9).status == 200
        stalled.pop().close()
        until(lambda: request(f"{link}/large", source=9, Range="bytes=0-0").status == 206)


def test_closing_the_handle_closes_the_link(node: files.BlockingFiles) -> None:
    link, _ = link_of(node, "trip")
    node.close()
    until(lambda: is_closed(link))


def test_chromium_at_the_size_of_a_phone_saves_each_file(
    node: files.BlockingFiles, tmp_path: Path
) -> None:
    require(CHROMIUM, "Chromium")
    Path("trip", "long" * 60).touch()
    link, _ = link_of(node, "trip")
    browser, saved = Browser(tmp_path / "profile", loopback=True), tmp_path / "saved"
    try:
        browser.call("Page.setDownloadBehavior", behavior="allow", downloadPath=str(saved))
        browser.open(link, size=(360, 640))
        assert browser.run("document.documentElement.scrollWidth") <= 360
        assert browser.run("document.scripts.length + document.images.length") == 0
        rows = "[...document.querySelectorAll('a')]"
        assert set(AWKWARD) < set(browser.run(f"{rows}.map((a) => a.textContent)"))
        assert min(browser.run(f"{rows}.map((a) => a.offsetHeight)")) >= 44
        for text, name in [("film.mp4", "film.mp4"), ("ZIP", "trip.zip"), ("Grüße", AWKWARD[2])]:
            browser.run(f"{rows}.find((a) => a.textContent.includes('{text}')).click()")
            until((saved / name).exists)
    finally:
        browser.close()
    assert (saved / "film.mp4").read_bytes() == CONTENT
    assert zipfile.ZipFile(saved / "trip.zip").read("trip/film.mp4") == CONTENT
