"""The results of file operations. Field names are those of the Rust types and of `--json`."""

from __future__ import annotations

import functools
import json
from collections.abc import Mapping
from dataclasses import dataclass, field, is_dataclass
from types import UnionType
from typing import Any, Literal, TypeVar, cast, get_args, get_origin, get_type_hints

T = TypeVar("T")


@dataclass(frozen=True, kw_only=True)
class Progress:
    """The progress of an operation within its current stage."""

    stage: Literal["reading", "remote_reading", "comparing", "fetching", "protecting", "sending"]
    """`remote_reading`: the sender is still hashing. `protecting`: parity is being computed.
    `sending`: the receivers of a code are downloading.
    """
    done: int
    """Bytes processed."""
    total: int
    """Bytes to process, as far as known."""
    sources: int = 0
    """Peers that have sent blocks of a download so far."""


@dataclass(frozen=True, kw_only=True)
class LeftOut:
    """A file that an operation skipped."""

    path: str
    why: str


@dataclass(frozen=True, kw_only=True)
class Suspect:
    """A file that may be corrupt: its content has changed, but not its modification time."""

    path: str
    earlier: str
    """The CID of the share that has the original content."""


@dataclass(frozen=True, kw_only=True)
class Share:
    """A shared file or directory."""

    path: str
    cid: str
    ticket: str
    """The CID, peer id and addresses in one token, for `get`."""
    code: str | None = None
    """The short code, if one was requested."""
    link: str | None = None
    """The URL for browsers on the LAN, if one was requested."""
    reach: Literal["nobody", "machine", "network", "everybody"]
    """The widest scope from which the ticket's addresses are reachable."""
    bytes: int
    hidden: int
    """Number of hidden files in the share."""
    left_out: tuple[LeftOut, ...]
    failed: int = 0
    """Number of entries that were left out because of an error."""
    earlier: tuple[str, ...] = ()
    """CIDs of earlier versions of the path that are still shared."""
    damaged: tuple[Suspect, ...] = ()
    kept_parity: str | None = None
    """The parity that the share already had, such as `32+4`."""


@dataclass(frozen=True, kw_only=True)
class Change:
    """An entry that an update or an overwrite has changed, or has left to the receiver."""

    path: str
    kind: Literal["added", "replaced", "removed", "moved", "conflict", "kept", "deleted"]
    """`conflict`: both sides changed it, and the receiver's version was renamed. `kept`: the
    receiver changed it, and it stays. `deleted`: the receiver deleted it, and it stays deleted.
    """
    other: str | None = None
    """The old path of a moved file, or in a conflict the new path of the receiver's version."""


@dataclass(frozen=True, kw_only=True)
class Kept:
    """A download that a node fetches, serves and updates by itself."""

    path: str
    cid: str | None
    """The version that is being fetched or served, once it is known."""
    name: str | None
    """The published name whose new versions are applied, as `PEER/NAME`."""
    state: Literal["waiting", "fetching", "complete", "missing", "paused"]
    """`missing`: the complete copy was moved or deleted, or its disk is not mounted.
    `paused`: no daemon runs on the network and in the closed group for which it was kept.
    """
    done: int
    total: int
    conflicts: tuple[str, ...]
    """Where the last update moved the receiver's versions of files that both sides had changed."""
    changed: tuple[str, ...]
    """The paths that the last update left as the receiver had changed them."""
    deleted: tuple[str, ...]
    """The paths that the last update did not restore, because the receiver had deleted them."""
    problem: str | None
    """Why the last attempt failed. The node tries again."""
    bin: str | None = None
    """The directory with the files that the last change displaced. `undo` puts them back."""


@dataclass(frozen=True, kw_only=True)
class Fetched:
    """A completed download."""

    cid: str
    path: str
    bytes: int
    bytes_received: int
    """Bytes that came over the network."""
    bytes_found: int
    """Bytes that were already on this machine."""
    blocks: int
    """Number of blocks received."""
    blocks_by_peer: Mapping[str, int]
    """Number of blocks that each peer sent, by peer id."""
    sources: int
    """Number of peers that sent blocks."""
    ways: Mapping[str, int]
    """Number of peers by connection type: `direct`, `punched` or `relayed`."""
    seconds: float
    was_present: bool
    """Whether the target already held the content."""
    left_out: tuple[LeftOut, ...] = ()
    changes: tuple[Change, ...] = ()
    """What `update` did, or the files that `overwrite` replaced."""
    kept: Kept | None = None
    """The state of a download that was handed over with `keep`."""
    bin: str | None = None
    """The directory with the files that were replaced or removed. `undo` puts them back."""


@dataclass(frozen=True, kw_only=True)
class SharedFile:
    """A file or symbolic link in a share. Its path, size and target are untrusted."""

    path: str
    bytes: int
    cid: str
    link: str | None = None
    """The target of a symbolic link."""


@dataclass(frozen=True, kw_only=True)
class Inbox:
    """A folder that takes uploads from browsers, and its limits."""

    link: str
    """The URL of the page, for browsers on the LAN. It is not encrypted."""
    path: str
    max_size: int
    max_files: int
    min_free: int


@dataclass(frozen=True, kw_only=True)
class Upload:
    """A file from a browser, whole and durably written. Its name and content are untrusted."""

    name: str
    """The name under which it was saved in the folder."""
    path: str
    bytes: int
    address: str
    """The IP address of the browser."""


@dataclass(frozen=True, kw_only=True)
class Offer:
    """An item that a code or a neighbor offers. Its name and size are untrusted."""

    name: str
    bytes: int
    ticket: str

    @property
    def is_text(self) -> bool:
        """Whether it is a text for `get_text`."""
        return self.name == "text/plain"


@dataclass(frozen=True, kw_only=True)
class Entry:
    """A share, download or stored copy in the data directory."""

    cid: str
    path: str
    bytes: int
    kind: Literal["shared", "downloaded", "copied", "unfinished"]
    served: bool
    """Whether a running node serves it."""
    audience: Literal["everybody", "invited", "nobody"]
    """The peers that may download it, given its ticket."""
    shown_to: tuple[Literal["network", "followers", "strangers"], ...]
    """The peers that can see it without a ticket."""
    problem: str | None = None
    """The reason why it cannot be served."""
    kept: Kept | None = None
    """The state of the download, if it is kept."""


@dataclass(frozen=True, kw_only=True)
class Stored:
    """A copy in the data directory."""

    path: str
    cid: str
    bytes: int
    parity_bytes: int
    left_out: tuple[str, ...]
    failed: int
    """Number of entries that were left out because of an error."""


@dataclass(frozen=True, kw_only=True)
class Retrieved:
    """A stored copy that was written out."""

    cid: str
    path: str
    bytes: int
    left_out: tuple[str, ...]
    bin: str | None = None
    """The directory with the files that were replaced. `undo` puts them back."""


@dataclass(frozen=True, kw_only=True)
class Undone:
    """A copy that was put back as it was."""

    path: str
    changes: tuple[Change, ...]
    """For a `kept` entry, `other` is the path of the earlier version."""
    is_held: bool
    """Whether the copy is a kept download, which now waits for the next version."""


@dataclass(frozen=True, kw_only=True)
class Binned:
    """The contents of the bin of the copy at `path`."""

    path: str
    files: int
    bytes: int


@dataclass(frozen=True, kw_only=True)
class Cleaned:
    """What `clean` deleted."""

    blocks: int
    bytes: int
    # Programs of version 0.1.4 compare with `Cleaned(blocks=0, bytes=0)`.
    bins: tuple[Binned, ...] = field(default=(), compare=False)
    """The bins of downloads that still hold files: recent ones, or your own."""


@dataclass(frozen=True, kw_only=True)
class DamagedFile:
    """A file that does not match its hashes."""

    path: str
    cid: str
    damage: Literal["decayed", "changed", "gone", "copy", "refused"]
    """`decayed`: silently corrupt. `changed`: modified. `gone`: missing. `copy`: the stored copy is
    corrupt. `refused`: unreadable.
    """
    bytes: int
    """Bytes affected."""
    size: int
    """The file's size in bytes."""
    link_or_folder: bool = False
    """Whether it is a symbolic link or an empty directory."""


@dataclass(frozen=True, kw_only=True)
class ParityHealth:
    """The state of an entry's parity."""

    code: str
    """The Reed-Solomon code, such as `32+4`."""
    blocks: int
    lost: int
    """Number of parity blocks that are corrupt or missing."""


@dataclass(frozen=True, kw_only=True)
class Verified:
    """The result of verifying one entry."""

    cid: str
    path: str
    whole: bool
    """Whether all its content is intact."""
    bytes: int
    files: int
    damaged: tuple[DamagedFile, ...]
    lost_nodes: int
    """Number of lost inner blocks of the DAG. The store has a second copy of each."""
    parity: ParityHealth | None = None


@dataclass(frozen=True, kw_only=True)
class Repair:
    """What `repair` did with one file."""

    path: str
    state: Literal["mended", "left", "lost", "unshared"]
    """`mended`: repaired. `left`: not touched. `lost`: unrecoverable. `unshared`: a share that was
    made from the corrupt file has ended.
    """
    from_: Literal["parity", "peers"] | None = None
    """The source of the missing blocks."""
    kept: str | None = None
    """The path at which the corrupt version is kept."""
    why: str | None = None
    """An explanation of the outcome."""
    cid: str | None = None
    """The CID of the share that was ended."""
    local: bool = False
    """Whether the cause of a failure is on this machine."""


@dataclass(frozen=True, kw_only=True)
class Publisher:
    """A followed peer, with the size of what it publishes."""

    name: str
    peer: str
    files: int
    bytes: int
    asked: bool
    """Whether its list was refreshed by this call."""


@dataclass(frozen=True, kw_only=True)
class Match:
    """A search result. Its path and size are untrusted."""

    path: str
    bytes: int
    who: str
    """The publisher or machine that offers it."""
    ticket: str


@dataclass(frozen=True, kw_only=True)
class Availability:
    """The blocks of some content, and the peers that report having them."""

    blocks: tuple[str, ...]
    """The CIDs of the distinct blocks: the root, then in the order of the content."""
    peers: Mapping[str, tuple[bool, ...]]
    """For the id of each peer that answered, whether it reported each block."""


@dataclass(frozen=True, kw_only=True)
class Check:
    """One finding of a `Checkup`."""

    works: bool | None
    """`None` if it could not be tested."""
    detail: str


_UNTESTED = Check(works=None, detail="not tested")


@dataclass(frozen=True, kw_only=True)
class Checkup:
    """What `peerglass doctor` prints. docs/reference/nat.md lists the types of NAT."""

    nat: str
    public_address: str | None
    udp: Check
    ipv6: Check
    port_mapping: Check
    relays: tuple[Check, ...]
    lan: Check = _UNTESTED
    dht: Check = _UNTESTED
    public_relays: Check = _UNTESTED
    clock: Check = _UNTESTED
    ports: Check = _UNTESTED


@dataclass(frozen=True, kw_only=True)
class Neighbor:
    """A machine on the LAN with listed shares."""

    host: str
    peer: str
    offers: tuple[Offer, ...]


@dataclass(frozen=True, kw_only=True)
class PeerStats:
    """The traffic between this node and one peer."""

    peer: str
    way: str | None = None
    """The connection type, while connected."""
    given: int
    """Bytes sent to the peer."""
    taken: int
    """Bytes received from the peer."""
    unasked: int
    """Number of unsolicited or corrupt blocks from the peer."""


@dataclass(frozen=True, kw_only=True)
class Transfer:
    """One receiver's download, as the sender sees it."""

    peer: str
    address: str | None = None
    """The receiver's IP address, unless it is unknown or hidden by a relay."""
    code: int | None = None
    """The number of the code, without its words; `None` for a ticket."""
    names: tuple[str, ...]
    cids: tuple[str, ...]
    state: Literal[
        "waiting",
        "fetching",
        "received",
        "declined",
        "partial",
        "failed",
        "interrupted",
        "unconfirmed",
        "downloaded",
    ]
    """Only `received` means that the receiver has verified and durably written everything.
    `unconfirmed`: blocks were sent to a peer that reports nothing, such as an earlier release.
    `downloaded`: a browser, whose `peer` begins with `web:`, has read every byte.
    """
    done: int
    """Bytes that the receiver has reported as verified; if `unconfirmed`, bytes sent."""
    total: int
    sent: int = 0
    """Bytes that this node has sent to the receiver. The rest came from other peers."""


@dataclass(frozen=True, kw_only=True)
class Status:
    """The state of the node."""

    peer: str
    process: int
    """The id of the process that runs the node."""
    network: str
    group: str | None = None
    """The id of its closed group."""
    background: bool
    """Whether it is a daemon."""
    addresses: tuple[str, ...]
    connected: int
    """Number of connected peers."""
    router: str
    """The state of UPnP port mapping."""
    relay_problems: tuple[str, ...]
    shares: tuple[str, ...] | None = None
    """The paths that it serves; `None` if the index cannot be read."""
    share_problems: tuple[str, ...] = ()
    """Descriptions of the shares that a peer could not get completely, and still cannot."""
    kept: tuple[Kept, ...] = ()
    """The downloads that were handed over with `keep`."""
    ways: Mapping[str, int]
    """Number of peers by connection type: `direct`, `punched` or `relayed`."""
    accounts: tuple[PeerStats, ...]
    """Statistics for each peer with which blocks were exchanged."""
    transfers: tuple[Transfer, ...] = ()
    """The receivers since the node started."""
    contacts: int
    """Number of peers in the routing table."""
    seconds: int
    """Uptime."""


def decode(kind: type[T], text: str) -> T:
    """Parses JSON into a value of the given type, ignoring unknown keys.

    >>> decode(tuple[Cleaned, ...], '[{"blocks": 1, "bytes": 2, "other": 3}]')
    (Cleaned(blocks=1, bytes=2, bins=()),)
    """
    return cast("T", _convert(kind, json.loads(text)))


def _convert(kind: Any, value: Any) -> Any:
    if value is None:
        return None
    if get_origin(kind) is UnionType:
        return _convert(get_args(kind)[0], value)
    if get_origin(kind) is tuple:
        return tuple(_convert(get_args(kind)[0], item) for item in value)
    if get_origin(kind) is Mapping:
        return {key: _convert(get_args(kind)[1], item) for key, item in value.items()}
    if isinstance(kind, type) and is_dataclass(kind):
        fields = (field for field in _fields(kind) if field[0] in value)
        return kind(**{name: _convert(hint, value[key]) for key, name, hint in fields})
    return value


@functools.cache
def _fields(kind: Any) -> list[tuple[str, str, Any]]:
    """Returns the JSON key, name and type of each field."""
    return [(name.removesuffix("_"), name, hint) for name, hint in get_type_hints(kind).items()]
