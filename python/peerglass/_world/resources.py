"""What the operating system takes from a killed process: locks, transactions, buffers and sockets.

Audit events (PEP 578) tell who acquires them, through whichever library or alias. Only `open`,
`os.dup` and `os.dup2` are replaced, because no event has their result.

Files and databases stay open where that affects no other process. A global variable survives a
simulated crash, and a log or a connection pool in it has to work after the restart. For the same
reason, resources belong to a peer instead of one run of its application.
"""

from __future__ import annotations

import asyncio
import builtins
import functools
import gc
import io
import os
import socket
import struct
import sys
from collections.abc import Callable
from contextlib import suppress
from typing import IO, TYPE_CHECKING, Any
from weakref import WeakSet, WeakValueDictionary

from peerglass._world.patches import Patch

if TYPE_CHECKING:
    import sqlite3

_File = tuple[int, int]
"""A device and an inode."""

_LOCK_COMMANDS = ("F_SETLK", "F_SETLKW", "F_OFD_SETLK", "F_OFD_SETLKW")

_lockers: WeakValueDictionary[int, Resources] = WeakValueDictionary()
"""The peer that has last locked or duplicated each file descriptor."""

_connectors: WeakValueDictionary[int, Resources] = WeakValueDictionary()
"""The peer of each SQLite connection, by `id`, because a connection has no weak references."""


class Resources:
    """The resources that the applications of one peer have acquired."""

    def __init__(self) -> None:
        self.files: WeakSet[IO[Any]] = WeakSet()
        self.sockets: WeakSet[socket.socket] = WeakSet()
        self.descriptors: dict[int, _File] = {}
        """The file of each one that may hold a lock. It may since have been closed and reused."""
        self.locked_files: set[_File] = set()
        self.connection_types: set[type] = set()
        _start_auditing()

    def release(self) -> None:
        """Releases them as `kill -9` does."""
        for descriptor, locked in list(self.descriptors.items()):
            if locked in self.locked_files and _lockers.get(descriptor) is self:
                _unlock(descriptor, locked)
        # This comes later, because the descriptors that it duplicates belong to the running peer.
        for file in self.files:
            _discard_buffer(file)
        for connection in self.sockets:
            # Its own `close` would wait for the files of `makefile`.
            if (descriptor := connection.detach()) >= 0:
                socket.close(descriptor)
        if kinds := self.connection_types:
            databases = (it for it in gc.get_referrers(*kinds) if type(it) in kinds)
            _roll_back([it for it in databases if _connectors.get(id(it)) is self])


def _discard_buffer(file: IO[Any]) -> None:
    """Flushes a file into the null device, because Python has no call that empties a buffer."""
    with suppress(ValueError, OSError):  # It is closed.
        descriptor = file.fileno()
        with io.FileIO(os.dup(descriptor), "w") as kept, io.FileIO(os.devnull, "w") as null:
            is_inheritable = os.get_inheritable(descriptor)
            os.dup2(null.fileno(), descriptor)
            try:
                file.flush()
            finally:
                os.dup2(kept.fileno(), descriptor, is_inheritable)


def _file_of(descriptor: int) -> _File:
    status = os.fstat(descriptor)
    return status.st_dev, status.st_ino


def _unlock(descriptor: int, file: _File) -> None:
    assert sys.platform != "win32"
    import fcntl

    with suppress(OSError):  # It is closed.
        if _file_of(descriptor) == file:
            fcntl.flock(descriptor, fcntl.LOCK_UN)
            fcntl.lockf(descriptor, fcntl.LOCK_UN)
            if sys.platform == "linux":  # The zeros of this `struct flock` mean the whole file.
                fcntl.fcntl(descriptor, fcntl.F_OFD_SETLK, struct.pack("h30x", fcntl.F_UNLCK))


def _roll_back(databases: list[sqlite3.Connection]) -> None:
    """Ends the queries, transactions and locks of these connections."""
    import sqlite3

    unless_closed = suppress(sqlite3.DatabaseError)
    for database in databases:
        # Outside a transaction, closing a cursor would commit its unfinished `DELETE … RETURNING`.
        with unless_closed:
            if not database.in_transaction:
                sqlite3.Cursor(database).execute("BEGIN")
    readers = gc.get_referrers(*databases)
    for cursor in (it for it in readers if isinstance(it, sqlite3.Cursor)):
        with unless_closed:
            sqlite3.Cursor.close(cursor)
    for database in databases:
        # The methods of a subclass are the application's code, which must not run.
        with unless_closed:
            cursor = sqlite3.Cursor(database)
            # `rollback` does nothing with `autocommit=True`.
            if database.in_transaction:
                cursor.execute("ROLLBACK")
            if _keeps_locks(cursor):
                sqlite3.Connection.close(database)
    for blob in (it for it in readers if isinstance(it, sqlite3.Blob)):
        with unless_closed:
            blob.close()


def _keeps_locks(cursor: sqlite3.Cursor) -> bool:
    """Returns whether a connection locks a file until it is closed."""
    # A database in memory has that mode too, but no file.
    query = "SELECT CAST(name AS BLOB) FROM pragma_database_list WHERE file != ''"
    names = [it.decode().replace('"', '""') for (it,) in cursor.execute(query).fetchall()]
    modes = [cursor.execute(f'PRAGMA "{it}".locking_mode').fetchone()[0] for it in names]
    return "exclusive" in modes or b"exclusive" in modes


def _current() -> Resources | None:
    """Returns the resources of the application whose code is running."""
    return getattr(asyncio._get_running_loop(), "peerglass_resources", None)


@functools.cache
def _start_auditing() -> None:
    # A hook cannot be removed, so a program without a world gets none.
    sys.addaudithook(_audit)


def _audit(event: str, arguments: tuple[Any, ...]) -> None:  # pragma: no cover (never traced)
    if event in _NOTES:
        _NOTES[event](_current(), *arguments)


def _note_database(owner: Resources | None, database: object) -> None:  # pragma: no cover
    _connectors.pop(id(database), None)
    if owner:
        _connectors[id(database)] = owner
        owner.connection_types.add(type(database))


def _note_lock(owner: Resources | None, descriptor: int, *_: object) -> None:  # pragma: no cover
    _note_descriptor(owner, descriptor)
    if owner:
        owner.locked_files.add(owner.descriptors[descriptor])


def _note_descriptor(owner: Resources | None, descriptor: int) -> None:
    _lockers.pop(descriptor, None)
    if owner:
        owner.descriptors[descriptor] = _file_of(descriptor)
        _lockers[descriptor] = owner


def _note_control(
    owner: Resources | None, descriptor: int, command: int, _: object
) -> None:  # pragma: no cover
    fcntl = sys.modules["fcntl"]
    if any(getattr(fcntl, it, None) == command for it in _LOCK_COMMANDS):
        _note_lock(owner, descriptor)


def _note_socket(owner: Resources | None, new: object, *how: object) -> None:  # pragma: no cover
    # A datagram socket holds nothing until it is bound.
    if owner and isinstance(new, socket.socket) and how[1:2] != (socket.SOCK_DGRAM,):
        owner.sockets.add(new)


_NOTES: dict[str, Any] = {
    "sqlite3.connect/handle": _note_database,
    "fcntl.fcntl": _note_control,
    "fcntl.flock": _note_lock,
    "fcntl.lockf": _note_lock,
    "socket.__new__": _note_socket,
    "socket.bind": _note_socket,
}

_open = builtins.open


@functools.wraps(_open)
def _noting_open(*arguments: Any, **keywords: Any) -> IO[Any]:
    file = _open(*arguments, **keywords)
    if (owner := _current()) and file.writable():
        owner.files.add(file)
    return file


def _noting_duplicates(duplicate: Callable[..., int]) -> Callable[..., int]:
    @functools.wraps(duplicate)
    def noting(fd: int, *arguments: Any, **keywords: Any) -> int:
        new = duplicate(fd, *arguments, **keywords)
        # Both share their locks, also later ones, and either may be closed first.
        for descriptor in (fd, new):
            _note_descriptor(_current(), descriptor)
        return new

    return noting


# Like a built-in function, a static method is not bound when it is put in a class.
DUPLICATORS = {it: staticmethod(_noting_duplicates(it)) for it in (os.dup, os.dup2)}
FILE_PATCHES = [
    *(Patch(vars(it), "open", _open, staticmethod(_noting_open)) for it in (builtins, io)),
    *(Patch(vars(os), real.__name__, real, noting) for real, noting in DUPLICATORS.items()),
]
