"""Replaces small files without waiting for the disk; a power failure leaves either the old or the new content.

A replacement of ``spec`` is written as ``.next-spec``. A thread renames it to ``.syncing-spec``, syncs it, and renames
it to ``spec``. Content only moves in that direction, so a reader that tries the names in the same order finds the
newest, whenever the writer dies.
"""

import threading
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path

from superlearner._util.os_compat.file_io import sync_file, sync_folder, when_free
from superlearner.cluster.storage.file_format import TEMPORARY, read_file, write_file
from superlearner.errors import SuperlearnerError

_STAGES = (".next-", ".syncing-")


def stages(path: Path) -> list[Path]:
    """Return where replacements of a file wait to be synced, newest first."""
    return [path.with_name(stage + path.name) for stage in _STAGES]


def read_newest(path: Path) -> bytes:
    """Return the newest intact content of a file; raise as `read_file` does if there is none."""
    for stage in stages(path):
        with suppress(FileNotFoundError, SuperlearnerError):  # renamed, or torn by a power cut
            return read_file(stage)
    return read_file(path)


def recover(folder: Path, only: Callable[[str], bool] | None = None) -> None:
    """Complete or discard a folder's writes that were in flight when their writer died; `only` selects names."""
    for path in sorted(folder.glob(".*"), reverse=True):  # the older stage first
        if only is not None and not only(path.name):
            continue
        if path.name.startswith(_STAGES):
            with suppress(SuperlearnerError):  # torn by a power cut
                read_file(path)
                sync_file(path)
                when_free(path.replace, folder / path.name.partition("-")[2])
                sync_folder(folder)
        if path.name.startswith((TEMPORARY, *_STAGES)):
            _unlink(path)


def _unlink(path: Path) -> None:
    with suppress(FileNotFoundError):
        when_free(path.unlink)


class StagedFiles:
    """Writes and removes files immediately, and syncs them in a thread that runs only while there is work."""

    def __init__(self) -> None:
        #: Why the last sync of a file failed. It has to be written again: the kernel may have dropped its pages.
        self.failures: dict[Path, OSError] = {}
        self._jobs: dict[Path, Callable[[], None]] = {}
        self._thread: threading.Thread | None = None
        #: Never held during a sync.
        self._lock = threading.Lock()

    def __reduce__(self) -> tuple[type[StagedFiles], tuple[()]]:
        return StagedFiles, ()  # a control plane is sent to its scheduler before it writes anything

    def write(self, path: Path, body: bytes, supersedes: Path | None = None) -> None:
        """Create or replace a file; delete the file that it `supersedes` once it is synced."""
        write_file(stages(path)[0] if path.exists() else path, body)
        self._submit(path, partial(self._commit, path, supersedes))

    def remove(self, path: Path, keep_as: Path | None = None) -> None:
        """Delete a file with its waiting replacements, or rename it to `keep_as`."""
        with self._lock:
            for stage in stages(path):
                _unlink(stage)
            if keep_as is None:
                _unlink(path)
            else:
                when_free(path.replace, keep_as)
        self.failures.pop(path, None)
        self.sync_names(path.parent)

    def sync_names(self, folder: Path) -> None:
        """Sync a folder in which names were added or removed."""
        self._submit(folder, partial(sync_folder, folder))

    def flush(self) -> None:
        """Wait until everything is synced."""
        if (thread := self._thread) is not None:
            thread.join()

    def _commit(self, path: Path, supersedes: Path | None) -> None:
        waiting, syncing = stages(path)
        try:
            when_free(waiting.replace, syncing)
        except FileNotFoundError:  # a new file, which replaces nothing
            sync_file(path)
        else:
            sync_file(syncing)
            when_free(syncing.replace, path)
        sync_folder(path.parent)
        with self._lock:
            if supersedes is not None and path.exists():
                _unlink(supersedes)

    def _submit(self, path: Path, job: Callable[[], None]) -> None:
        with self._lock:
            self._jobs[path] = job
            if self._thread is not None:
                return
            with suppress(RuntimeError):  # the interpreter is exiting, or the limit for threads is reached
                thread = threading.Thread(target=self._work, name="superlearner-sync-registry")
                thread.start()
                self._thread = thread
                return
        self._work()

    def _work(self) -> None:
        while True:
            with self._lock:
                if not self._jobs:
                    self._thread = None
                    return
                path = next(iter(self._jobs))
                job = self._jobs.pop(path)
            try:
                with suppress(FileNotFoundError):  # removed in the meantime
                    job()
            except OSError as error:
                self.failures[path] = error
            else:
                self.failures.pop(path, None)
