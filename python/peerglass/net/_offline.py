"""What needs no network: messages as files, and encrypting and signing data."""

from __future__ import annotations

from dataclasses import dataclass, field
from os import PathLike
from typing import Literal

from peerglass import _native
from peerglass._native import PeerglassError
from peerglass.net._base import _Base, _result

_Binary = bytes | bytearray | memoryview
_BundleReason = Literal[
    "malformed", "too large", "foreign", "expired key", "stranger", "no contact"
]
_DataReason = Literal["malformed", "too large", "unknown key", "no contact", "signature"]


class BundleRefused(PeerglassError):
    """A bundle was not exported or imported. No message was taken from it."""

    reason: _BundleReason
    card: str | None
    """The card of a sender who is a stranger, for `Net.add`."""

    def __init__(
        self, why: str, reason: _BundleReason = "malformed", card: str | None = None
    ) -> None:
        super().__init__(why)
        self.reason, self.card = reason, card


class DataRefused(PeerglassError):
    """Data was not encrypted, decrypted, signed or verified."""

    reason: _DataReason

    def __init__(self, why: str, reason: _DataReason = "malformed") -> None:
        super().__init__(why)
        self.reason = reason


@dataclass(frozen=True)
class Exported:
    """A bundle: the encrypted messages and acknowledgements for one contact."""

    data: bytes = field(repr=False)
    """The content of the file."""
    messages: int
    acknowledgements: int
    private: int
    """The number of waiting messages that are left out because they are private."""
    remaining: int
    """The number of waiting messages that did not fit, and wait for a later bundle."""


@dataclass(frozen=True)
class Imported:
    """What an import has done."""

    sender: str
    """The sender's authenticated public key."""
    messages: int
    """The number of new messages."""
    duplicates: int
    """The number of messages that had arrived before, and are not delivered again."""
    refused: int
    """The number of messages that exceed this peer's size limit."""
    deferred: int
    """The number of messages for which the inbox has no room. Accept some, and import again."""
    delivered: int
    """The number of this peer's own messages that have become delivered."""


@dataclass(frozen=True)
class Decrypted:
    """Data that was encrypted for this peer."""

    sender: str
    """The sender's authenticated public key."""
    data: bytes = field(repr=False)


def _binary(data: object) -> bytes:
    if isinstance(data, str):
        return data.encode()
    if isinstance(data, bytes | bytearray | memoryview):
        return bytes(data)
    raise TypeError(f"cannot use a {type(data).__name__} as data: pass text or bytes")


class _Offline(_Base):
    @property
    def _offline(self) -> _native.NetOffline:
        return _native.NetOffline(self._peer)

    async def export(self, to: str, path: str | PathLike[str] | None = None) -> Exported:
        """Returns a bundle for a contact, and writes it to `path` if there is one.

        It holds the waiting messages except private ones and jobs, and the acknowledgements of the
        messages that were imported from that contact.
        """
        return Exported(*await _result(self._offline.export, to, path))

    async def import_(self, bundle: _Binary | str | PathLike[str]) -> Imported:
        """Takes the messages and acknowledgements of a bundle, given as bytes or as a path.

        Importing a bundle again does no harm. Raises `BundleRefused` for an invalid one.
        """
        source = (b"", bundle) if isinstance(bundle, str | PathLike) else (_binary(bundle), None)
        return Imported(*await _result(self._offline.import_, *source))

    async def encrypt(self, to: str, data: _Binary | str) -> bytes:
        """Encrypts data for a contact, who can tell that it is from this peer.

        The ciphertext is not for archives: it becomes unreadable when the contact deletes its
        current key, which is in four to five weeks if its card is up to date.
        """
        ciphertext: bytes = await _result(self._offline.encrypt, to, _binary(data))
        return ciphertext

    async def decrypt(self, ciphertext: _Binary) -> Decrypted:
        """Decrypts what a contact has encrypted for this peer, or raises `DataRefused`."""
        return Decrypted(*await _result(self._offline.decrypt, _binary(ciphertext)))

    async def sign(self, data: _Binary | str) -> bytes:
        """Returns a signature of 64 bytes by this peer's identity. It never expires."""
        signature: bytes = await _result(self._offline.sign, _binary(data))
        return signature

    @staticmethod
    def verify(signer: str, data: _Binary | str, signature: _Binary) -> None:
        """Raises `DataRefused` unless `signer` has signed the data. It needs no running peer."""
        _native.NetOffline.verify(signer, _binary(data), _binary(signature))
