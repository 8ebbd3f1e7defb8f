"""Copies a state directory that is in use, as it was at one moment.

That is what a crash of the whole cluster would leave, so the copy has the guarantees of a crash. The files are *pinned*
with hard links, which is quick, and are copied afterwards. A writer never reuses a pinned file.
"""

import itertools
import os
import secrets
import shutil
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from time import monotonic

from superlearner._util.os_compat.file_io import delete_folder, sync_folder, sync_handle, when_free
from superlearner._util.os_compat.own_files import open_own
from superlearner.cluster.storage.backup_manifest import stored_files, write_manifest
from superlearner.cluster.storage.file_format import (
    TEMPORARY,
    open_stored,
    raise_version,
    stored_versions,
    write_all,
)
from superlearner.cluster.storage.privacy import GROUPS, PINS, SANDBOXES
from superlearner.cluster.storage.state_dir import STORED
from superlearner.core.durability.backups import Listing, is_consistent
from superlearner.errors import InvalidSpec
from superlearner.sandbox.state_files import BLOCK


class Backup:
    """One copy of the directory `source`: call `begin`, `settle` until it succeeds, `finish`, and always `close`.

    All methods block. `close` may be called from another thread, to interrupt the others.
    """

    def __init__(self, source: Path, target: Path) -> None:
        self._source = source
        self._target = target
        self._unfinished = target.parent / f"{target.name}.unfinished-{secrets.token_hex(4)}"
        self._listing: Listing = {}
        #: The pin of each file that was seen, by its name and identity.
        self._pins: dict[tuple[str, object], Path] = {}
        self._numbers = itertools.count()
        self._is_closed = False
        self._working = threading.Lock()

    def begin(self) -> None:
        """Check the target, and pin the present files, so that little is left to do while writes are held."""
        with self._step():
            self._check_target()
            self._unfinished.mkdir(mode=0o700, parents=True)
            delete_folder(self._source / PINS)
            (self._source / PINS).mkdir(mode=0o700)
            self._pin(self._list())

    def settle(self, seconds: float) -> bool:
        """Try to pin the files of one moment, for about this long; return whether that succeeded."""
        with self._step():
            deadline = monotonic() + seconds
            self._listing = self._list()
            while True:
                earlier = self._pin(self._listing)
                self._listing = self._list()
                if is_consistent(earlier, self._listing):
                    return True
                if monotonic() > deadline:
                    return False

    def finish(self) -> None:
        """Copy the pinned files. The target appears only once they are all on the disk."""
        with self._step():
            copy = self._unfinished
            # First, so that a start refuses the folder if this process is killed.
            write_manifest(copy, list(self._listing))
            paths = [Path(name) for name in self._listing]
            folders = sorted(
                {Path(SANDBOXES), Path(GROUPS), *(one for path in paths for one in path.parents)}
            )
            for folder in folders:
                (copy / folder).mkdir(mode=0o700, exist_ok=True)
            for name, identity in self._listing.items():
                if identity is not None:
                    self._copy(self._pins[name, identity], copy / name)
            for marker in (copy / path for path in paths if path.name == STORED):
                marker.touch(mode=0o600)
                raise_version(str(marker), max(stored_versions(marker.parent), default=(0, 0)))
            for folder in folders:
                sync_folder(copy / folder)
            self._check_target()
            when_free(copy.rename, self._target)
            sync_folder(self._target.parent)

    def close(self) -> None:
        """Interrupt the work, and delete the pins and an unfinished copy."""
        self._is_closed = True
        with self._working:
            delete_folder(self._source / PINS)
            delete_folder(self._unfinished)

    @contextmanager
    def _step(self) -> Iterator[None]:
        with self._working:
            self._raise_if_closed()
            yield

    def _raise_if_closed(self) -> None:
        if self._is_closed:
            raise InterruptedError

    def _check_target(self) -> None:
        if not self._target.is_absolute():
            problem = "is not an absolute path on the scheduler"
        elif os.path.lexists(self._target):
            problem = "already exists, and a backup never overwrites"
        elif self._target.resolve().is_relative_to(self._source.resolve()):
            problem = "is inside the state directory, which a restore replaces"
        else:
            return
        raise InvalidSpec(f"{self._target} {problem}; no backup was made. Choose another path.")

    def _list(self) -> Listing:
        (self._source / SANDBOXES).stat()  # a directory that has vanished must not pass for an empty one
        listing: dict[str, object] = {}
        for name in stored_files(self._source):
            with suppress(FileNotFoundError):
                status = os.stat(f"{self._source}/{name}")  # noqa: PTH116 - twice as fast, and replies are waiting
                # The marker changes in place, even while writes are held. The copy gets a new one.
                listing[name] = None if name.endswith(f"/{STORED}") else (status.st_ino, status.st_mtime_ns)
        return listing

    def _pin(self, listing: Listing) -> Listing:
        """Pin the listed files; return those that still existed."""
        pinned = {}
        for name, identity in listing.items():
            self._raise_if_closed()
            with suppress(FileNotFoundError):
                if identity is not None and (name, identity) not in self._pins:
                    self._pins[name, identity] = self._link(self._source / name)
                pinned[name] = identity
        return pinned

    def _link(self, path: Path) -> Path:
        pin = self._source / PINS / str(next(self._numbers))
        try:
            pin.hardlink_to(path)
        except FileNotFoundError:
            raise
        except OSError:  # a file system without hard links
            with open_stored(path) as original, open(pin, "wb", opener=open_own) as copy:
                shutil.copyfileobj(original, copy)
            shutil.copystat(path, pin)
        return pin

    def _copy(self, pin: Path, path: Path) -> None:
        """Copy a file with its time, which is its checkpoint's. It gets its name only when it is whole."""
        temporary = path.with_name(TEMPORARY + path.name)
        with open_stored(pin) as original, open(temporary, "wb", opener=open_own) as copy:
            for block in iter(partial(original.read, BLOCK), b""):
                self._raise_if_closed()
                write_all(copy.fileno(), block)
            sync_handle(copy.fileno())
        status = pin.stat()
        os.utime(temporary, ns=(status.st_atime_ns, status.st_mtime_ns))
        when_free(temporary.rename, path)
