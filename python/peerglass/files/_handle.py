"""The asyncio handle."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from os import PathLike
from pathlib import Path
from typing import Literal, TypeAlias, TypeVar

from peerglass import _native
from peerglass.files._calls import Channel, OnProgress, wait
from peerglass.files._results import (
    Availability,
    Binned,
    Checkup,
    Cleaned,
    Entry,
    Fetched,
    Inbox,
    Match,
    Neighbor,
    Offer,
    Publisher,
    Repair,
    Retrieved,
    Share,
    SharedFile,
    Status,
    Stored,
    Transfer,
    Undone,
    Upload,
    Verified,
    decode,
)

T = TypeVar("T")
StrPath: TypeAlias = str | PathLike[str]


def _patterns(given: str | Iterable[str]) -> list[str]:
    return [given] if isinstance(given, str) else list(given)


class Files:
    """A data directory and its node: `async with files.open(…) as handle`.

    Methods may run concurrently, and cancelling a task cancels its operation. A `progress` callback
    runs in the calling task, about 20 times a second at most; if it raises, the operation is
    cancelled. Work that a daemon does for an attached handle reports no progress.
    """

    def __init__(self, native: _native.Files, channel: Channel) -> None:
        self._native, self._channel = native, channel
        self._dir, self._attached = native.dir(), native.is_attached()

    @property
    def dir(self) -> Path:
        """The data directory."""
        return self._dir

    @property
    def attached(self) -> bool:
        """Whether another process runs the node."""
        return self._attached

    async def share(
        self,
        path: StrPath,
        *,
        code: bool = False,
        code_words: int = 2,
        code_uses: int = 1,
        once: bool = False,
        web: bool = False,
        name: str | None = None,
        listed: bool = False,
        publish: bool = False,
        findable: bool = False,
        parity: str | None = None,
        hash: Literal["blake3", "sha256"] | None = None,
        hidden: bool = True,
        exclude: str | Iterable[str] = (),
        permissions: bool = True,
        times: bool = False,
        progress: OnProgress = None,
    ) -> Share:
        """Shares a file or directory in place, for as long as the node runs.

        Args:
            path: What to share.
            code: Whether to make a short code, such as `417-ocean-violin`, besides the ticket.
            code_words: Number of words in the code, from 2 to 8.
            code_uses: Number of receivers that may use the code.
            once: Whether to make a code, and end the share when each of its receivers has
                everything or has declined.
            web: Whether to make a code and a `link` for any browser on the LAN. The link is not
                encrypted. A browser that has downloaded everything counts as a receiver.
            name: The file name that the code and the listing offer, instead of the path's.
                Followers always see the path's.
            listed: Whether to offer the share to every peer on the LAN.
            publish: Whether to show the share to followers.
            findable: Whether to publish the share and index its name in the DHT.
            parity: A Reed-Solomon code for `repair`, as data and parity blocks: `"32+4"`.
            hash: The hash function; by default BLAKE3, or SHA2-256 on the network `ipfs`.
            hidden: Whether to include hidden files.
            exclude: Patterns of entries to leave out, as lines of `.gitignore`: `"*.tmp"`.
                A folder that is shared already keeps its earlier patterns too; `"!*"` drops them.
                A new pattern such as `"/key/"` must match if the share is published or listed.
            permissions: Whether to record file permissions.
            times: Whether to record modification times.
            progress: Called with the bytes read so far.
        """
        options = {
            "code": code,
            "code_words": code_words,
            "code_uses": code_uses,
            "once": once,
            "web": web,
            "name": name,
            "listed": listed,
            "publish": publish,
            "findable": findable,
            "parity": parity,
            "hash": hash,
            "hidden": hidden,
            "exclude": _patterns(exclude),
            "permissions": permissions,
            "times": times,
        }
        return await self._call(Share, _native.Files.share, path, options, progress=progress)

    async def share_text(
        self, text: str, *, code_words: int = 2, code_uses: int = 1, once: bool = False
    ) -> Share:
        """Shares a text of up to 1 MiB under a code, until the handle is closed. The options are
        those of `share`.
        """
        return await self._call(Share, _native.Files.share_text, text, code_words, code_uses, once)

    async def wait_for_receivers(
        self, code: str, *, progress: OnProgress = None
    ) -> tuple[Transfer, ...]:
        """Waits until each receiver of a code has everything or has declined, and returns them.

        An interrupted receiver is waited for, because it can resume. A receiver of a release
        without receipts never ends the wait. `status` has the states in between.
        """
        method = _native.Files.wait_for_receivers
        return await self._call(tuple[Transfer, ...], method, code, progress=progress)

    async def get(
        self,
        source: str,
        target: StrPath,
        *,
        overwrite: bool = False,
        update: bool = False,
        keep: bool = False,
        only: str | Iterable[str] = (),
        progress: OnProgress = None,
    ) -> tuple[Fetched, ...]:
        """Downloads a ticket, a CID or a code to `target`, verifying every block.

        A ticket or CID may end in `/PATH` to select one file, and has one result. A code has one
        result for each of its items. The same call resumes an interrupted download. If only some
        files cannot be had, the others are delivered, and the exception names each missing one.

        Args:
            source: What to download.
            target: A new path, or a directory into which a file goes.
            overwrite: Whether to replace existing files.
            update: Whether to bring an earlier download at `target` to this version. The
                receiver's changes stay; where both sides changed a file, the receiver's is renamed.
            keep: Whether to hand the download to the daemon, or else to this handle's node, and
                return at once with its state in `kept`. That node waits for a source, serves the
                copy, and applies each new version that a followed peer publishes; `source` can
                then be `"PEER/NAME"`. The next daemon resumes it, until `unshare`.
            only: Paths in the shared directory, or patterns such as `"*.pdf"`. Only what they
                choose is downloaded, to the same paths below `target`.
            progress: Called with the bytes compared or received so far.
        """
        options = {"overwrite": overwrite, "update": update, "keep": keep, "only": _patterns(only)}
        return await self._call(
            tuple[Fetched, ...], _native.Files.get, source, target, options, progress=progress
        )

    async def contents(
        self, source: str, *, only: str | Iterable[str] = ()
    ) -> tuple[SharedFile, ...]:
        """Lists the files of a ticket, a CID or a code without downloading them. `only` is as in
        `get`, which still accepts the code.
        """
        method = _native.Files.contents
        return await self._call(tuple[SharedFile, ...], method, source, _patterns(only))

    async def collect(
        self,
        folder: StrPath,
        *,
        max_size: int = 4 << 30,
        max_files: int = 10_000,
        min_free: int = 256 << 20,
        address: str | None = None,
        port: int = 0,
    ) -> Inbox:
        """Opens a link whose page takes uploads from any browser on the LAN, until
        `stop_collecting` or `close`. An upload never replaces a file.

        Args:
            folder: Where the files are saved. It is created if necessary.
            max_size: Maximum size in bytes of the files that are sent together.
            max_files: Maximum number of files in all.
            min_free: Bytes that uploads must leave free on the disk.
            address: The link's IP address; by default the one, of those that the handle listens
                on, that a device on the LAN most likely reaches.
            port: The link's TCP port; 0 is a free one of the handle's fixed ports, or else any.
        """
        options = {
            "max_size": max_size,
            "max_files": max_files,
            "min_free": min_free,
            "address": address,
            "port": port,
        }
        return await self._call(Inbox, _native.Files.collect, folder, options)

    async def next_upload(self, link: str) -> Upload | None:
        """Waits for the next file that arrives by a link of `collect`. Each is returned once, in
        order. After the link has stopped and the last was returned, the result is `None`.
        """
        return await self._call(Upload, _native.Files.next_upload, link)

    async def stop_collecting(self, link: str) -> None:
        """Ends a link of `collect`. Unfinished uploads are deleted, and whole files stay."""
        await self._call(object, _native.Files.stop_collecting, link)

    async def redeem(self, code: str) -> tuple[Offer, ...]:
        """Returns what a code offers, without downloading it. `get` still accepts the code."""
        return await self._call(tuple[Offer, ...], _native.Files.redeem, code)

    async def decline(self, code: str) -> None:
        """Tells the sender of a code that its offers are not wanted."""
        await self._call(object, _native.Files.decline, code)

    async def get_text(self, source: str) -> str:
        """Downloads a code or ticket as a text. It is untrusted: escape it before printing."""
        return await self._call(str, _native.Files.get_text, source)

    async def list(self) -> tuple[Entry, ...]:
        """Returns the shares, downloads and stored copies of the data directory."""
        return await self._call(tuple[Entry, ...], _native.Files.list)

    async def undo(self, path: StrPath) -> Undone:
        """Takes back the last update or overwrite of `path`, except for what was edited since.

        Each further call goes back one more, until it raises `NotFoundError`. A kept download stays
        at that version until the next one is published.
        """
        return await self._call(Undone, _native.Files.undo, path)

    async def empty_bin(self, path: StrPath) -> Binned:
        """Deletes the bin of the download `path` for good, including your own files in it."""
        return await self._call(Binned, _native.Files.empty_bin, path)

    async def unshare(self, path_or_cid: StrPath) -> tuple[Entry, ...]:
        """Ends a share or a kept download, and returns the removed entries.

        Only an unfinished download is deleted.
        """
        return await self._call(tuple[Entry, ...], _native.Files.unshare, path_or_cid)

    async def store(
        self, path: StrPath, *, parity: str | None = None, progress: OnProgress = None
    ) -> Stored:
        """Copies a file or directory into the data directory. `parity` is as in `share`."""
        return await self._call(Stored, _native.Files.store, path, parity, progress=progress)

    async def retrieve(
        self,
        name_or_cid: StrPath,
        target: StrPath,
        *,
        overwrite: bool = False,
        progress: OnProgress = None,
    ) -> Retrieved:
        """Writes a stored copy to `target`, verifying every block."""
        arguments = (name_or_cid, target, overwrite)
        return await self._call(Retrieved, _native.Files.retrieve, *arguments, progress=progress)

    async def discard(self, name_or_cid: StrPath) -> tuple[Entry, ...]:
        """Removes a stored copy and returns the removed entries."""
        return await self._call(tuple[Entry, ...], _native.Files.discard, name_or_cid)

    async def clean(self) -> Cleaned:
        """Deletes the blocks that no entry refers to."""
        return await self._call(Cleaned, _native.Files.clean)

    async def verify(self, *what: StrPath, progress: OnProgress = None) -> tuple[Verified, ...]:
        """Checks paths, names or CIDs against their hashes; by default every entry. Corruption is
        reported in the results and raises nothing.
        """
        return await self._call(tuple[Verified, ...], _native.Files.verify, what, progress=progress)

    async def repair(self, *what: StrPath, progress: OnProgress = None) -> tuple[Repair, ...]:
        """Repairs corrupt files from parity, or else from peers. Without arguments it repairs all
        corruption and leaves modified or deleted files alone.
        """
        return await self._call(tuple[Repair, ...], _native.Files.repair, what, progress=progress)

    async def follow(self, ticket_or_peer: str, name: str | None = None) -> Publisher:
        """Follows a publisher, so that `search` covers what it publishes."""
        return await self._call(Publisher, _native.Files.follow, ticket_or_peer, name)

    async def following(self) -> tuple[Publisher, ...]:
        """Refreshes and returns the followed publishers."""
        return await self._call(tuple[Publisher, ...], _native.Files.following)

    async def unfollow(self, name: str) -> None:
        """Stops following a publisher."""
        await self._call(object, _native.Files.unfollow, name)

    async def search(
        self, words: str, *, everywhere: bool = False, timeout: float = 5
    ) -> tuple[Match, ...]:
        """Finds files whose path contains all words, among followed publishers and on the LAN.
        `everywhere` also queries the DHT. `timeout` is in seconds.
        """
        return await self._call(tuple[Match, ...], _native.Files.search, words, everywhere, timeout)

    async def nearby(self, *, timeout: float = 2) -> tuple[Neighbor, ...]:
        """Returns the machines on the LAN that have listed shares. `timeout` is in seconds."""
        return await self._call(tuple[Neighbor, ...], _native.Files.nearby, timeout)

    async def providers(self, ticket_or_cid: str) -> tuple[str, ...]:
        """Returns the ids of the peers that announce this content in the DHT."""
        return await self._call(tuple[str, ...], _native.Files.providers, ticket_or_cid)

    async def availability(self, ticket_or_cid: str, *, timeout: float = 2) -> Availability:
        """Asks peers which blocks they have, until none has answered for `timeout` seconds."""
        return await self._call(Availability, _native.Files.availability, ticket_or_cid, timeout)

    async def status(self) -> Status:
        """Returns the node's addresses, connections and per-peer statistics."""
        return await self._call(Status, _native.Files.status)

    async def doctor(self) -> Checkup:
        """Examines the network, asking only the peers and the router that the options select."""
        return await self._call(Checkup, _native.Files.doctor)

    async def set_rate_limits(
        self, *, up: int | None, down: int | None, keep: bool = False
    ) -> None:
        """Sets both transfer limits, in bytes per second. `None` is unlimited.

        With `keep`, the node must be a daemon, and later daemons start with these limits too.
        """
        await self._call(object, _native.Files.set_rate_limits, up, down, keep)

    async def stop_requested(self) -> None:
        """Waits until the node is closed or, with `daemon=True`, receives `peerglass stop`. An
        attached handle returns at once.
        """
        await self._call(object, _native.Files.stop_requested)

    async def close(self) -> None:
        """Stops the node, unless another process runs it. Later calls raise `ClosedError`."""
        await self._call(object, _native.Files.close)

    async def _call(
        self,
        result: type[T],
        method: Callable[..., _native.Call],
        *arguments: object,
        progress: OnProgress = None,
    ) -> T:
        def start(done: Callable[..., object], report: Callable[[str], object]) -> _native.Call:
            native = self._native if progress is None else self._native.with_progress(report)
            return method(native, *arguments, done)

        return decode(result, await wait(self._channel, start, progress))
