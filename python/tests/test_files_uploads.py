"""Links that take uploads, against forms that Python's HTTP client sends, and Chromium."""

from __future__ import annotations

import asyncio
import http.client
import os
import random
import socket
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import urlsplit

import pytest
from browser import CHROMIUM, Browser
from peerglass import PeerglassError, files
from prerequisites import require
from sizes import sized
from test_files_web import LOCAL, is_closed, request, until

BOUNDARY = b"----WebKitFormBoundary7MA4YWxkTrZu0gW"
KIND = f"multipart/form-data; boundary={BOUNDARY.decode()}"
CONTENT = random.Random(1).randbytes(1_000_000)
FOLDER = Path("in")


@pytest.fixture
def node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[files.BlockingFiles]:
    monkeypatch.chdir(tmp_path)
    with files.open("node", network="private", listen=LOCAL) as opened:
        yield opened


@pytest.fixture
def phone(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Browser]:
    require(CHROMIUM, "Chromium")
    browser = Browser(tmp_path_factory.mktemp("profile"), loopback=True)
    yield browser
    browser.close()


def form(*parts: tuple[str, bytes]) -> bytes:
    """Encodes files as the HTML standard says."""
    body = b""
    for name, content in parts:
        quoted = name.replace('"', "%22").replace("\r", "%0D").replace("\n", "%0A")
        header = f'Content-Disposition: form-data; name="file"; filename="{quoted}"'
        body += b"--%s\r\n%s\r\n\r\n%s\r\n" % (BOUNDARY, header.encode(), content)
    return body + b"--%s--\r\n" % BOUNDARY


def post(
    link: str, body: bytes | Iterator[bytes], source: int = 1, kind: str = KIND
) -> tuple[int, str]:
    """An iterator is sent without a length."""
    parts = urlsplit(link)
    server = http.client.HTTPConnection(parts.netloc, source_address=(f"127.0.0.{source}", 0))
    server.request("POST", parts.path, body, {"Content-Type": kind})
    with server.getresponse() as answer:
        return answer.status, answer.read().decode()


def begin(link: str, length: int, first: bytes = b"") -> socket.socket:
    """Announces a form of this length, and sends its first bytes."""
    parts = urlsplit(link)
    phone = socket.create_connection((parts.hostname, parts.port), timeout=60)
    head = f"POST {parts.path} HTTP/1.1\r\nContent-Type: {KIND}\r\nContent-Length: {length}\r\n\r\n"
    phone.sendall(head.encode() + first)
    return phone


def status(phone: socket.socket) -> int:
    return int(phone.makefile("rb").readline().split()[1])


def saved() -> dict[str, bytes]:
    return {path.name: path.read_bytes() for path in FOLDER.iterdir()}


def unfinished() -> list[Path]:
    return list(FOLDER.glob(".*"))


def test_files_arrive_whole_and_are_reported_once_in_order(node: files.BlockingFiles) -> None:
    inbox = node.collect(FOLDER)
    assert (inbox.path, inbox.max_files) == (str(FOLDER.absolute()), 10_000)
    # Content that looks like the end of a file.
    parts = [("a.jpg", CONTENT), ("empty", b""), ("b", b"\r\n--%s\r\n--" % BOUNDARY[:-1])]
    code, page = post(inbox.link, form(*parts))
    assert code == 200 and "3 files arrived" in page and saved() == dict(parts)
    Path("usual").touch()
    assert (FOLDER / "b").stat().st_mode == Path("usual").stat().st_mode
    node.stop_collecting(inbox.link)
    assert is_closed(inbox.link)
    assert list(iter(lambda: node.next_upload(inbox.link), None)) == [
        files.Upload(name=name, path=f"{inbox.path}/{name}", bytes=len(it), address="127.0.0.1")
        for name, it in parts
    ]


def test_a_form_may_have_a_large_file_and_very_many_fields(node: files.BlockingFiles) -> None:
    parts = [*[("", b"")] * 1100, ("film", CONTENT * 20)]
    assert post(node.collect(FOLDER).link, form(*parts))[0] == 200
    assert saved() == dict(parts[-1:])


def test_a_form_may_be_cut_into_pieces_anywhere(node: files.BlockingFiles) -> None:
    parts = [("a", b"\r\n-"), ("b", b"--\r")]
    body = form(*parts)
    assert post(node.collect(FOLDER).link, (bytes([byte]) for byte in body))[0] == 200
    assert saved() == dict(parts)


def test_nothing_is_replaced_and_no_path_is_taken(node: files.BlockingFiles) -> None:
    (FOLDER / "folder").mkdir(parents=True)
    (FOLDER / "mine.txt").write_text("mine")
    os.symlink("../outside", FOLDER / "link")
    link = node.collect(FOLDER).link
    for wanted, name in [
        ("mine.txt", "mine (2).txt"),
        ("mine.txt", "mine (3).txt"),
        ("lab.tar.gz", "lab.tar.gz"),
        ("lab.tar.gz", "lab (2).tar.gz"),
        ("folder", "folder (2)"),
        ("link", "link (2)"),
        ("../up", "up"),
        ("folder/inner", "inner"),
        (str(Path("absolute").absolute()), "absolute"),
        ("C:\\Users\\a\\b.doc", "b.doc"),
        ("..", "_._"),
        ("/", "file"),
        (".profile", "_.profile"),
        ("nul.txt", "_nul.txt"),
        ('a"b\n<i>?.', "a_b__i___"),
        ("gpj.\u202eexe", "gpj._exe"),
        ("Grüße 👩; 50%de %41.jpg", "Grüße 👩; 50%de %41.jpg"),
        ("é" * 200 + ".jpg", "é" * 125 + ".jpg"),
        ("é" * 200 + ".jpg", "é" * 123 + " (2).jpg"),
    ]:
        before = set(os.listdir(FOLDER))
        code, page = post(link, form((wanted, wanted.encode())))
        assert (code, set(os.listdir(FOLDER)) - before) == (200, {name}), wanted
        assert (FOLDER / name).read_bytes() == wanted.encode() and name in page
    assert (FOLDER / "mine.txt").read_text() == "mine"
    assert sorted(os.listdir()) == ["in", "node"] and os.listdir(FOLDER / "folder") == []


def test_a_link_does_only_what_was_asked_for(node: files.BlockingFiles) -> None:
    link, body = node.collect(FOLDER).link, form(("a", b"a"))
    (FOLDER / "secret").write_text("secret")
    assert b"secret" not in request(link).read() + request(f"{link}?zip").read()
    assert [request(f"{link}/secret").status, request(link, "PUT").status] == [404, 405]
    assert post(link[:-1], body) == post(f"{link}/folder", body) == (404, "")
    assert post(str(node.share(FOLDER, web=True).link), body)[0] == 405
    assert list(saved()) == ["secret"]


def test_what_is_no_whole_form_leaves_nothing(node: files.BlockingFiles) -> None:
    link, body = node.collect(FOLDER).link, form(("a", b"content"))
    for length in range(len(body) - len(b"--\r\n")):
        assert post(link, body[:length])[0] == 400, length
    for kind in ["text/plain", "multipart/form-data", "multipart/form-data; boundary=other"]:
        assert post(link, body, kind=kind)[0] == 400
    assert post(link, form(("a" * 70_000, b"")))[0] == 400
    for empty in [form(("", b"")), body.replace(b'; filename="a"', b"")]:
        assert "No file was chosen" in post(link, empty)[1]
    assert saved() == {}


@pytest.mark.parametrize("has_length", [True, False])
def test_the_size_is_limited_to_the_byte(node: files.BlockingFiles, has_length: bool) -> None:
    link = node.collect(FOLDER, max_size=1000).link
    for sizes, expected in [([1001], 413), ([1000], 200), ([999, 1], 200), ([998, 3], 413)]:
        body = form(*((str(size), CONTENT[:size]) for size in sizes))
        code, page = post(link, body if has_length else iter([body]))
        assert code == expected and "1000 B" in page
        assert ("Only 1 file arrived" in page) == (sizes == [998, 3])
    # A sender that reads only when it has sent everything still gets the refusal.
    body = form(("large", CONTENT))
    assert post(link, body if has_length else iter([body]))[0] == 413
    assert sorted(saved()) == ["1", "1000", "998", "999"]


def test_an_upload_past_a_limit_is_refused_before_its_content(
    node: files.BlockingFiles, caplog: pytest.LogCaptureFixture
) -> None:
    full = node.collect(FOLDER, max_files=2).link
    code, page = post(full, form(("a", b""), ("b", b""), ("c", b"")))
    assert code == 507 and "Only 2 files arrived" in page
    assert b"limit of 2 files" in request(full).read()
    for link, length, expected, remedy in [
        (full, 1000, 507, "--max-files"),
        (node.collect(FOLDER, max_size=1 << 20).link, 2 << 20, 413, "--max-size"),
        (node.collect(FOLDER, min_free=1 << 60).link, 1000, 507, "--min-free"),
        (node.collect(FOLDER, max_size=1 << 61).link, 1 << 60, 507, "--min-free"),
    ]:
        caplog.clear()
        with begin(link, length) as phone:
            assert status(phone) == expected
        assert remedy in caplog.text
    assert sorted(saved()) == ["a", "b"]


def test_a_moved_folder_is_explained_and_can_be_put_back(
    node: files.BlockingFiles, caplog: pytest.LogCaptureFixture
) -> None:
    link, body = node.collect(FOLDER).link, form(("a", b"a"))
    moved = FOLDER.rename("moved")
    assert post(link, body)[0] == 500 and "moved or deleted: put it back" in caplog.text
    moved.rename(FOLDER)
    assert post(link, body)[0] == 200 and saved() == {"a": b"a"}


def test_many_phones_share_the_places_while_one_is_stalled(node: files.BlockingFiles) -> None:
    phones = sized(40, 250)
    link, body = node.collect(FOLDER, max_files=phones - 1).link, form(("image.jpg", CONTENT))
    photos = {source: CONTENT[source:50_000] for source in range(2, 2 + phones)}
    with begin(link, len(body), body[:500_000]) as stalled, ThreadPoolExecutor(phones) as pool:
        until(unfinished)
        codes = pool.map(lambda n: post(link, form(("image.jpg", photos[n])), n)[0], photos)
        accepted = [photos[n] for n, code in zip(photos, codes, strict=True) if code == 200]
        stalled.sendall(body[500_000:])
        assert status(stalled) == 507
    assert len(accepted) == phones - 1 and sorted(saved().values()) == sorted(accepted)


@pytest.mark.parametrize("end", ["disconnect", "stop", "close"])
def test_half_a_file_never_has_its_name(node: files.BlockingFiles, end: str) -> None:
    link, body = node.collect(FOLDER).link, form(("whole", b"whole"), ("half", CONTENT))
    with begin(link, len(body), body[:500_000]) as phone:
        assert node.next_upload(link)
        until(lambda: [path for path in unfinished() if path.stat().st_size > 400_000])
        # Another link does not take the file for a leftover.
        node.collect(FOLDER)
        assert len(unfinished()) == 1 and not (FOLDER / "half").exists()
        if end == "disconnect":
            phone.close()
            until(lambda: not unfinished())
        elif end == "stop":
            node.stop_collecting(link)
        else:
            node.close()
        assert saved() == {"whole": b"whole"}


def test_the_download_limit_holds_for_uploads(node: files.BlockingFiles) -> None:
    link, body = node.collect(FOLDER).link, form(("a", CONTENT * 8))
    node.set_rate_limits(up=None, down=20 << 10)
    with ThreadPoolExecutor() as pool:
        sent = pool.submit(post, link, body)
        # Without the limit, the file would be whole long before the third look at it.
        sizes = set[int]()
        until(lambda: sizes.update(it.stat().st_size for it in unfinished()) or len(sizes) >= 3)
        assert max(sizes) < 1 << 20
        node.set_rate_limits(up=None, down=None)
        assert sent.result()[0] == 200


def test_mistakes_name_their_cause(node: files.BlockingFiles) -> None:
    Path("file").touch()
    for folder, options, why in [
        ("file", {}, "name a folder"),
        ("in", {"max_size": 0}, "admits no file"),
        ("in", {"max_files": -1}, "max_files -1"),
        ("in", {"port": 65536}, "0 to 65535"),
        ("in", {"address": "phone"}, "IP address"),
    ]:
        with pytest.raises(files.InvalidInputError, match=why):
            node.collect(folder, **options)
    with pytest.raises(files.NotFoundError, match="no such link"):
        node.next_upload("other")


def test_the_port_can_be_fixed(node: files.BlockingFiles) -> None:
    # Other tests take their ports on 127.0.0.1.
    first = node.collect(FOLDER, address="127.0.0.77").link
    port = urlsplit(first).port or 0
    with pytest.raises(PeerglassError, match=f"port {port} of 127.0.0.77 is in use"):
        node.collect(FOLDER, address="127.0.0.77", port=port)
    assert request(first).status == 200
    node.stop_collecting(first)
    second = node.collect(FOLDER, address="127.0.0.77", port=port).link
    assert [request(link).status for link in [first, second]] == [404, 200]


def test_stopping_ends_a_wait_and_cancelling_one_loses_nothing(tmp_path: Path) -> None:
    async def main() -> None:
        async with files.open(tmp_path / "node", network="private", listen=LOCAL) as node:
            link = (await node.collect(tmp_path / "in")).link
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(node.next_upload(link), 0.05)
            await asyncio.to_thread(post, link, form(("a", b"a")))
            assert await node.next_upload(link)
            waiting = asyncio.create_task(node.next_upload(link))
            await node.stop_collecting(link)
            assert await waiting is None

    asyncio.run(main())


def send_from(browser: Browser, *paths: Path) -> str:
    """Chooses files and taps the button, without a script. Returns what the page then says."""

    def find(selector: str) -> int:
        root = browser.call("DOM.getDocument")["root"]["nodeId"]
        return browser.call("DOM.querySelector", nodeId=root, selector=selector)["nodeId"]

    outcome = "document.getElementById('outcome')"
    browser.evaluate(f"{outcome}.textContent = ''")
    browser.call("DOM.setFileInputFiles", nodeId=find("input"), files=[str(it) for it in paths])
    box = browser.call("DOM.getBoxModel", nodeId=find("button"))["model"]
    assert box["height"] >= 44
    for kind in ["mousePressed", "mouseReleased"]:
        x, y = box["content"][:2]
        browser.call("Input.dispatchMouseEvent", type=kind, x=x, y=y, button="left", clickCount=1)
    until(lambda: browser.evaluate(f"{outcome}?.innerText"))
    return browser.evaluate(f"{outcome}.innerText")


@pytest.mark.bed
@pytest.mark.parametrize("has_scripts", [True, False])
def test_chromium_at_the_size_of_a_phone_uploads_two_photos(
    node: files.BlockingFiles, tmp_path: Path, phone: Browser, has_scripts: bool
) -> None:
    photos = {"IMG_0001.jpg": CONTENT * 3, f"Grüße 👩 50%de {'long' * 20}.jpg": CONTENT[::-1]}
    for name, content in photos.items():
        Path(name).write_bytes(content)
    with open("film.mp4", "wb") as film:
        film.truncate(200 << 20)
    link = node.collect(FOLDER, max_size=5 << 20).link
    phone.call("Emulation.setScriptExecutionDisabled", value=not has_scripts)
    phone.load(link, size=(360, 640))
    assert phone.evaluate("document.forms[0].onsubmit !== null") == has_scripts
    said = send_from(phone, *(tmp_path / name for name in photos))
    assert "2 files arrived" in said and all(name in said for name in photos)
    assert saved() == photos and phone.errors == []
    assert phone.evaluate("document.documentElement.scrollWidth") <= 360
    assert "too large" in send_from(phone, tmp_path / "film.mp4")
    assert saved() == photos
