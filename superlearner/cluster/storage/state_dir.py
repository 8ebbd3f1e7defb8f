"""The state directory: sandboxes, groups and checkpoints as files that outlive a manager or cluster.

- ``lock`` is locked by the manager that uses the directory.
- ``cluster-id`` identifies the cluster that uses the directory; actor proxies refer to it.
- ``running`` names that manager's machine and boot; it is removed at an orderly stop.
- ``sandboxes/<id>/spec``: the sandbox's spec, its last epoch, and whether it is down.
- ``sandboxes/<id>/spec.old``: the spec before, if the one with the newest application could not be written.
- ``sandboxes/<id>/<epoch>-<seq>.checkpoint``: its newest checkpoints.
- ``sandboxes/<id>/<epoch>-<id>.segment``: the parts of `DurableDict`s that the checkpoints of this epoch share.
- ``sandboxes/<id>/stored``: created with the first checkpoint, to distinguish lost state from no state.
  It names the last synced checkpoint, to distinguish a power cut from other damage.
- ``sandboxes/<id>/moving``: exists while a migration into a cluster is unfinished.
- ``set-aside/<id>-<number>``: files of a sandbox that could not be restored, after a new one got its id.
- ``groups/<id>``: the group's spec, its members in order, and whether it has given up.
- ``.backup-pins``: hard links to the files that a running `backup` has yet to copy.
- ``backup-manifest``: the files of a backup, until a cluster opens it.

An ``<id>`` has a suffix if another system would confuse or refuse it: see `id_names`. The directory may also
hold other people's files, so `privacy` lists every name that is used at its top.

`file_format` describes each file. Specs and groups reach the disk through `staged_files`, checkpoints through
`checkpoint_files`; both keep the last synced file until a newer one is synced.
"""

import contextlib
import itertools
import os
import pickle
import socket
import uuid
from pathlib import Path
from typing import Literal, NamedTuple

from superlearner._util.os_compat.file_io import delete_folder, when_free
from superlearner._util.os_compat.file_locks import FileLock
from superlearner._util.os_compat.id_names import id_of, portable_name
from superlearner._util.os_compat.own_files import open_own, refuse_replaced
from superlearner._util.paths import local_path
from superlearner.cluster.storage.backup_manifest import end_backup, refuse_altered_backup
from superlearner.cluster.storage.file_format import checkpoint_name, peek_checkpoint, stored_versions
from superlearner.cluster.storage.interfaces import InUse
from superlearner.cluster.storage.privacy import GROUPS, PINS, SANDBOXES, is_our_name, prepare_directory
from superlearner.cluster.storage.staged_files import StagedFiles, read_newest, recover
from superlearner.cluster.wire.processes import machine_id
from superlearner.core.control.saved_registry import SavedGroup, SavedSandbox
from superlearner.core.durability.set_aside import list_carried
from superlearner.core.info import CheckpointInfo
from superlearner.core.spec import validate_id
from superlearner.errors import InvalidSpec, SuperlearnerError

LOCK = "lock"
SPEC = "spec"
STORED = "stored"
_OLD_SPEC = "spec.old"
_MOVING = "moving"
_RUNNING = "running"
_CLUSTER_ID = "cluster-id"


class UnfinishedMove(NamedTuple):
    """A promotion whose outcome is unknown."""

    #: ``open``: only the cluster knows where the sandbox is. ``here``: the local sandbox has served requests since, so
    #: any copy in the cluster must be destroyed.
    state: Literal["open", "here"]
    #: Distinguishes that copy from a namesake. Empty if the file is unreadable, or from release 0.6.0 or earlier.
    token: str = ""


class StateDirectory:
    """A directory with sandboxes, groups and checkpoints; created if missing. Only their owner can read them."""

    def __init__(self, path: str | os.PathLike[str]) -> None:
        self.path = local_path(path, "state_dir").absolute()
        self._sandboxes = self.path / SANDBOXES
        self._groups = self.path / GROUPS
        self._set_aside = self.path / "set-aside"
        self._lock: FileLock | None = None
        self._epochs: dict[str, int] = {}
        self._files = StagedFiles()
        #: Whether this machine went down during the last run, so that unsynced writes may be missing.
        self.rebooted = False
        #: Sandboxes that cannot be restored, as (id, reason); their files are kept.
        self.unreadable: list[tuple[str, str]] = []
        #: Applications of sandboxes whose newer application could not be written, by id.
        self.outdated: dict[str, bytes] = {}
        #: Sandboxes whose checkpoints have all disappeared.
        self.without_state: list[str] = []
        #: Groups that cannot be restored, as (id, reason); their files are kept.
        self.unreadable_groups: list[tuple[str, str]] = []

    def lock(self) -> None:
        """Lock the directory; raise `InvalidSpec` if it is unusable, or another manager or cluster uses it."""
        try:
            created = [folder for folder in (self.path, *self.path.parents) if not folder.exists()]
            prepare_directory(self.path)
            refuse_altered_backup(self.path)
            end_backup(self.path)
            lock = FileLock(self.path / LOCK, open_own)
        except OSError as error:
            raise InvalidSpec(
                f"state_dir={str(self.path)!r} cannot be used: {error}. No sandbox was started. Choose a directory "
                "that you can read and write."
            ) from error
        try:
            is_taken = lock.acquire(timeout=0)
        except OSError as error:
            raise InvalidSpec(
                f"state_dir={str(self.path)!r} cannot be locked ({error.strerror}), so another manager could use it at "
                "the same time. Choose a directory on a file system that supports locking."
            ) from None
        if not is_taken:
            raise InUse(
                f"state_dir={str(self.path)!r} is in use by another manager: two managers would run each sandbox "
                "twice. Close the other manager, or choose another directory."
            )
        self._lock = lock
        delete_folder(self.path / PINS)  # of a backup whose scheduler was killed
        for folder in (self.path, self._groups, *self.folders()):
            with contextlib.suppress(OSError):  # readers find staged files, too
                recover(folder, is_our_name if folder == self.path else None)
        for folder in (self._sandboxes, self.path, *created):
            self._files.sync_names(folder.parent)
        self._mark_running()

    def cluster_id(self) -> str:
        """Return the id of the cluster, which is created on first use; call it after `lock`."""
        with contextlib.suppress(FileNotFoundError, SuperlearnerError):  # none yet, or torn by a power cut
            return read_newest(self.path / _CLUSTER_ID).decode()
        created = uuid.uuid4().hex
        with contextlib.suppress(OSError):  # a full disk must not prevent a start
            self._files.write(self.path / _CLUSTER_ID, created.encode())
        return created

    def _mark_running(self) -> None:
        host = socket.gethostname()
        boot = (machine_id() or "").partition(" ")[0]
        with contextlib.suppress(OSError, SuperlearnerError):  # the last run was stopped
            last_host, _, last_boot = read_newest(self.path / _RUNNING).decode().rpartition(" ")
            # Outside Linux a boot is a number, and the name proves nothing: a Mac takes it from the network.
            is_same_machine = last_host == host or (boot.isdecimal() and last_boot.isdecimal())
            self.rebooted = is_same_machine and last_boot != boot
        with contextlib.suppress(OSError):  # a full disk must not prevent a start
            self._files.write(self.path / _RUNNING, f"{host} {boot}".encode())

    def close(self) -> None:
        """Wait until all specs and groups are synced, and unlock the directory."""
        if self._lock is not None:
            with contextlib.suppress(OSError):
                self._files.remove(self.path / _RUNNING)
        self._files.flush()
        if self._lock is not None:
            self._lock.release()
            self._lock = None

    # -- Sandboxes -----------------------------------------------------------------------------------

    def save_sandbox(self, kept: SavedSandbox) -> None:
        """Store a sandbox's spec, epoch and status."""
        refuse_replaced(self._sandboxes)
        folder = self.folder(kept.spec.id)
        self._epochs[kept.spec.id] = kept.epoch
        if not folder.is_dir():
            folder.mkdir(mode=0o700)
            self._files.sync_names(self._sandboxes)
        try:
            self._files.write(folder / SPEC, pickle.dumps(tuple(kept)), supersedes=folder / _OLD_SPEC)
        except OSError:
            with contextlib.suppress(Exception):  # there is none, or a damaged one
                if _read_spec(folder / SPEC).spec.application != kept.spec.application:
                    # The nodes detect this through `CheckpointFiles.has_spec`.
                    self._files.remove(folder / SPEC, keep_as=folder / _OLD_SPEC)
            raise

    def unsynced(self) -> dict[tuple[type[SavedSandbox | SavedGroup], str], OSError]:
        """Return why the last sync of a sandbox or group failed, by type and id; it has to be saved again."""
        found: dict[tuple[type[SavedSandbox | SavedGroup], str], OSError] = {}
        for path, error in self._files.failures.copy().items():
            if path.parent == self._groups:
                found[SavedGroup, id_of(path.name)] = error
            elif path.name == SPEC:
                found[SavedSandbox, id_of(path.parent.name)] = error
        return found

    def load_sandboxes(self) -> list[SavedSandbox]:
        """Return the stored sandboxes, by id; list damaged ones in `unreadable`."""
        found: list[SavedSandbox] = []
        for folder in self.folders():
            try:
                kept = self._load_spec(folder)
            except Exception as error:  # damaged, or of another version: the other sandboxes must still load
                self.unreadable.append((id_of(folder.name), _why_unreadable(folder / SPEC, error)))
                continue
            versions = stored_versions(folder)
            if not versions and (folder / STORED).exists():
                self.without_state.append(kept.spec.id)
            # The spec's epoch may be stale if the disk was full when the last epoch began.
            epoch = max([kept.epoch, *(stored for stored, _ in versions)])
            self._epochs[kept.spec.id] = epoch
            found.append(kept._replace(epoch=epoch))
        return found

    def _load_spec(self, folder: Path) -> SavedSandbox:
        try:
            return _read_spec(folder / SPEC)
        except FileNotFoundError, SuperlearnerError:
            if not (folder / _OLD_SPEC).exists():
                raise
        kept = _read_spec(folder / _OLD_SPEC)
        self.outdated[kept.spec.id] = kept.spec.application
        return kept

    def set_aside(self, sandbox: str) -> Path | None:
        """Move an unreadable sandbox's files away when its id is reused; return their new path, if there are any."""
        if all(id != sandbox for id, _ in self.unreadable):
            return None
        self._set_aside.mkdir(mode=0o700, exist_ok=True)
        for folder in (self._sandboxes, self._set_aside):
            refuse_replaced(folder)
        places = (self._set_aside / f"{self.folder(sandbox).name}-{number}" for number in itertools.count(1))
        place = next(place for place in places if not place.exists())
        with contextlib.suppress(FileNotFoundError):  # already removed
            when_free(self.folder(sandbox).replace, place)
        self.unreadable = [one for one in self.unreadable if one[0] != sandbox]
        return place if place.exists() else None

    def stored_at(self, sandbox: str) -> float | None:
        """Return when the newest checkpoint of a sandbox was written; None if there is none."""
        folder = self.folder(sandbox)
        versions = stored_versions(folder)
        if not versions:
            return None
        return (folder / checkpoint_name(versions[0])).stat().st_mtime

    def checkpoints(self, sandbox: str) -> list[CheckpointInfo]:
        """List a sandbox's checkpoints, newest first, with the sizes and times of their files."""
        refuse_replaced(self._sandboxes)
        folder = self.folder(sandbox)
        found = []
        for version in stored_versions(folder):
            with contextlib.suppress(FileNotFoundError):  # superseded meanwhile
                status = (folder / checkpoint_name(version)).stat()
                found.append(CheckpointInfo(*version, status.st_size, status.st_mtime))
        for one in found:
            with contextlib.suppress(Exception):  # superseded or damaged: the next one carries the same
                if newest := peek_checkpoint(folder / checkpoint_name((one.epoch, one.seq))):
                    return found + list_carried(newest)
        return found

    def save_group(self, kept: SavedGroup) -> None:
        """Store a group's spec, members and status."""
        refuse_replaced(self._groups)
        self._files.write(_entry(self._groups, kept.spec.id), pickle.dumps(tuple(kept)))

    def load_groups(self) -> list[SavedGroup]:
        """Return the stored groups, by id; list damaged ones in `unreadable_groups`."""
        refuse_replaced(self._groups)
        found: list[SavedGroup] = []
        for path in sorted(self._groups.glob("[!.]*")):
            try:
                found.append(SavedGroup(*pickle.loads(read_newest(path))))
            except Exception as error:  # damaged, or of another version
                self.unreadable_groups.append((id_of(path.name), _why_unreadable(path, error)))
        return found

    def forget_group(self, group: str) -> None:
        """Remove the file of a group."""
        refuse_replaced(self._groups)
        self._files.remove(_entry(self._groups, group))

    def clear(self) -> None:
        """Delete all sandboxes and groups."""
        for folder in (self._sandboxes, self._groups, self._set_aside):
            delete_folder(folder)
        end_backup(self.path)

    def mark_move(self, sandbox: str, move: UnfinishedMove | None) -> None:
        """Store the state of a sandbox's unfinished promotion; None marks it finished."""
        refuse_replaced(self._sandboxes)
        path = self.folder(sandbox) / _MOVING
        if move is None:
            self._files.remove(path)
        else:
            self._files.write(path, f"{move.state} {move.token}".encode())

    def unfinished_moves(self) -> dict[str, UnfinishedMove]:
        """Return the unfinished promotions, by sandbox; an unreadable file counts as ``open``."""
        found: dict[str, UnfinishedMove] = {}
        for folder in self.folders():
            try:
                content = read_newest(folder / _MOVING).decode()
            except FileNotFoundError:
                continue
            except SuperlearnerError:
                content = "open"
            state, _, token = content.partition(" ")
            found[id_of(folder.name)] = UnfinishedMove("here" if state == "here" else "open", token)
        return found

    def forget(self, sandbox: str, epoch: int | None) -> None:
        """Delete all files of a sandbox, unless an epoch later than `epoch` has begun."""
        try:
            refuse_replaced(self._sandboxes)
        except PermissionError:
            return  # the files there are not the sandbox's
        if epoch is None or self._epochs.get(sandbox, 0) <= epoch:
            self._epochs.pop(sandbox, None)
            for name in (SPEC, _MOVING):  # first, as the thread that syncs them may be renaming them
                with contextlib.suppress(OSError):
                    self._files.remove(self.folder(sandbox) / name)
            delete_folder(self.folder(sandbox))
            self._files.sync_names(self._sandboxes)

    def folder(self, sandbox: str) -> Path:
        """Return the folder of a sandbox."""
        return _entry(self._sandboxes, sandbox)

    def ids(self) -> list[str]:
        """Return the ids of all stored sandboxes, including unreadable ones."""
        return [id_of(folder.name) for folder in self.folders()]

    def folders(self) -> list[Path]:
        """Return the folders of all sandboxes, by id."""
        refuse_replaced(self._sandboxes)
        return sorted(folder for folder in self._sandboxes.iterdir() if folder.is_dir())


def _entry(folder: Path, id: str) -> Path:
    return folder / portable_name(folder, validate_id(id))


def _read_spec(path: Path) -> SavedSandbox:
    return SavedSandbox(*pickle.loads(read_newest(path)))


def _why_unreadable(path: Path, error: Exception) -> str:
    if isinstance(error, FileNotFoundError):
        return f"the file {path} is missing"
    return error.what().rstrip(".") if isinstance(error, SuperlearnerError) else f"{path}: {error}"
