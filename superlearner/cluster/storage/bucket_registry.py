"""The registry of sandboxes and groups in an object store, and the scheduler's ownership of that store.

- ``root``: the owner, the cluster's id, each sandbox's folder, epoch and status, and the groups.
- ``sandboxes/<id>/<random>/spec-<random>``: a sandbox's spec, with its application.
- ``sandboxes/<id>/<random>/``: also its checkpoints; see `bucket_checkpoints`.
- ``probes/``: temporary objects.

No name is ever reused, so a deletion that is delayed for any length of time cannot hit a live object.
`superlearner.core.durability.conditional_writes` has the rules.
"""

import math
import pickle
import re
import threading
import uuid
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import suppress
from functools import partial
from typing import Any, NamedTuple

import msgpack

from superlearner._util.clocks import monotonic
from superlearner.cluster.storage.bucket import Bucket
from superlearner.cluster.storage.bucket_checkpoints import ROOT, on_head, read_head
from superlearner.cluster.storage.file_format import sealed, unsealed
from superlearner.cluster.storage.interfaces import InUse
from superlearner.core.control.saved_registry import SavedGroup, SavedSandbox
from superlearner.core.durability import conditional_writes as rules
from superlearner.core.durability.conditional_writes import Head, NotOwner, Requests, Root, Tagged
from superlearner.core.durability.retention import Version
from superlearner.core.durability.set_aside import list_carried
from superlearner.core.info import CheckpointInfo
from superlearner.core.spec import SandboxSpec
from superlearner.errors import InvalidSpec

#: Renewals per term, and seconds between attempts while the store fails.
RENEWALS = 4
RETRY = 0.5
#: Concurrent requests to the store.
_THREADS = 16
_OWN_KEY = re.compile(r"(sandboxes/[^/]+/[0-9a-f]{32})/([^/]+)")
_DEPOSED = (
    "another scheduler has taken over the store, or its root object was deleted. Restart this scheduler"
)


class Entry(NamedTuple):
    """A sandbox in the root object."""

    folder: str
    #: The key of its spec.
    spec: str
    epoch: int
    #: `SavedSandbox.down` and `SavedSandbox.reason`, pickled.
    status: bytes


class BucketRegistry:
    """Implements `interfaces.Registry` on a bucket, which it owns for `term` seconds at a time.

    Changes return immediately. A thread commits them together, and renews the ownership; `saved` waits for it.
    """

    rebooted = False

    def __init__(self, bucket: Bucket, term: float) -> None:
        self.path = bucket.url
        self.unreadable: list[tuple[str, str]] = []
        self.unreadable_groups: list[tuple[str, str]] = []
        self.without_state: list[str] = []
        self.outdated: dict[str, bytes] = {}
        #: Until when no other scheduler can own the store, on the monotonic clock.
        self.owned_until = -math.inf
        #: Why the last commit failed; None if it succeeded.
        self.failure: str | None = None
        #: Whether commits have failed for so long that the ownership has expired.
        self.expired = False
        #: Called in any thread when `failure` or `expired` changes.
        self.on_failure: Callable[[], object] = lambda: None
        self._bucket = bucket
        self._term = term
        self._owner = uuid.uuid4().hex
        self._root: Tagged[Root] | None = None
        self._entries: dict[str, Entry] = {}
        self._groups: dict[str, bytes] = {}
        #: Folders of unreadable sandboxes whose ids were reused.
        self._set_aside: list[str] = []
        self._specs: dict[str, SandboxSpec] = {}
        self._stored_at: dict[str, float] = {}
        #: The newest registry whose objects are all uploaded.
        self._complete: list[Any] = []
        #: Writes that must precede the next commit, by key; and folders or keys to delete after it.
        self._uploads: dict[str, Callable[[], object]] = {}
        self._garbage: list[str] = []
        #: Completed by the attempt that covers the latest change.
        self._saved: Future[None] = Future()
        self._dirty = False
        self._closing = False
        self._changed = threading.Condition()
        self._threads = ThreadPoolExecutor(_THREADS, "superlearner-store")
        self._committer = threading.Thread(
            target=self._keep_committing, name="superlearner-store", daemon=True
        )

    @property
    def deposed(self) -> bool:
        """Whether it has lost the store permanently."""
        return self.failure == _DEPOSED

    def lock(self) -> None:
        """Take over the store, waiting out its previous owner if necessary, and read the registry.

        Raises `InvalidSpec` if the store is unusable, or another scheduler owns it.
        """
        empty: list[Any] = [{}, {}, [], uuid.uuid4().hex]
        try:
            # List before the takeover: any of these that the registry does not name afterwards is garbage.
            listed = [found for key in self._bucket.keys("sandboxes") if (found := _OWN_KEY.fullmatch(key))]
            if listed and self._bucket.read(ROOT).value is None:
                raise OSError(f"it has sandboxes, but the object {ROOT!r} is missing")  # noqa: TRY301
            self._root, self.owned_until = self._on_root(rules.acquire(self._owner, self._term, empty))
            assert self._root.value is not None
            entries, self._groups, self._set_aside, self._cluster_id = self._root.value.registry
            self._entries = {id: Entry(*entry) for id, entry in entries.items()}
            self._complete = self._snapshot()
            self._garbage = self._unused(listed)
            self._change()
            self._committer.start()
            list(self._threads.map(self._load, self._entries))
        except NotOwner:
            raise InUse(
                f"state_dir={self.path!r} is in use by another scheduler: two would run each sandbox twice. Nothing "
                "was changed. Stop the other one, or choose another prefix."
            ) from None
        except OSError as error:
            self.close()
            raise InvalidSpec(
                f"state_dir={self.path!r} cannot be used: {error}. No sandbox was started."
            ) from None

    def _unused(self, listed: list[re.Match[str]]) -> list[str]:
        """Return the keys of destroyed sandboxes and of replaced specs, among the `listed` ones."""
        specs = {entry.folder: entry.spec for entry in self._entries.values()}
        unused = []
        for match in listed:
            key = match.group()
            folder, name = match.groups()
            if folder in self._set_aside:
                continue
            if folder not in specs or (name.startswith("spec-") and key != specs[folder]):
                unused.append(key)
        return unused

    def _load(self, sandbox: str) -> None:
        entry = self._entries[sandbox]
        head = read_head(self._bucket, entry.folder)
        data = b""
        with suppress(FileNotFoundError):
            data = b"".join(self._bucket.download(entry.spec))
        try:
            pickle.loads(entry.status)
            self._specs[sandbox] = pickle.loads(unsealed(data) or b"")
        except Exception as error:  # damaged, or of another version: the other sandboxes must still load
            why = "it is missing or damaged" if unsealed(data) is None else error
            self.unreadable.append((sandbox, f"{self.path}/{entry.spec}: {why}"))
            return
        if head is None or head.lost:
            self.without_state.append(sandbox)
        elif head.versions:
            self._stored_at[sandbox] = head.versions[0].at

    def close(self) -> None:
        """Commit the last changes and release the store, if it is reachable."""
        with self._changed:
            self._closing = True
            self.owned_until = -math.inf
            self._change()
        if self._committer.is_alive():
            self._committer.join()
        self._threads.shutdown(cancel_futures=True)

    # -- The registry

    def cluster_id(self) -> str:
        """Return the id of the cluster, which is created with the store."""
        return str(self._cluster_id)

    def load_sandboxes(self) -> list[SavedSandbox]:
        """Return the stored sandboxes, by id."""
        readable = sorted((id, entry) for id, entry in self._entries.items() if id in self._specs)
        return [
            SavedSandbox(self._specs[id], entry.epoch, *pickle.loads(entry.status)) for id, entry in readable
        ]

    def load_groups(self) -> list[SavedGroup]:
        """Return the stored groups, by id; list damaged ones in `unreadable_groups`."""
        found = []
        for id, data in sorted(self._groups.items()):
            try:
                found.append(SavedGroup(*pickle.loads(data)))
            except Exception as error:  # of another version
                self.unreadable_groups.append((id, f"{self.path}/{ROOT}: {error}"))
        return found

    def ids(self) -> list[str]:
        """Return the ids of all stored sandboxes."""
        return sorted(self._entries)

    def folder(self, sandbox: str) -> str:
        """Return the URL of a sandbox's objects."""
        return f"{self.path}/{self._entries[sandbox].folder}"

    def stored_at(self, sandbox: str) -> float | None:
        """Return when the newest checkpoint of an earlier run was taken; None if there is none."""
        return self._stored_at.get(sandbox)

    def checkpoints(self, sandbox: str) -> list[CheckpointInfo]:
        """List a sandbox's checkpoints, newest first; raise `OSError` if the store does not respond."""
        entry = self._entries.get(sandbox)
        head = None if entry is None else read_head(self._bucket, entry.folder)
        if head is None or not head.versions:
            return []
        found = [CheckpointInfo(*one.version, one.size, one.at) for one in head.versions]
        return found + list_carried(head.versions[0])

    def save_sandbox(self, kept: SavedSandbox) -> None:
        """Store a sandbox's spec, epoch and status."""
        id = kept.spec.id
        with self._changed:
            if (old := self._entries.get(id)) is None:
                folder = f"sandboxes/{id}/{uuid.uuid4().hex}"
                key = ""
                epoch = kept.epoch
                self._uploads[f"{folder}/head"] = partial(self._create_head, folder, epoch)
            else:
                folder, key, epoch, _ = old
            if self._specs.get(id) != kept.spec:
                if key:
                    self._discard(key)
                key = f"{folder}/spec-{uuid.uuid4().hex}"
                self._specs[id] = kept.spec
                self._uploads[key] = lambda: self._bucket.upload(key, sealed(pickle.dumps(kept.spec)))
            status = pickle.dumps((kept.down, kept.reason))
            self._entries[id] = Entry(folder, key, max(epoch, kept.epoch), status)
            self._change()

    def _create_head(self, folder: str, epoch: int) -> None:
        """Create a new sandbox's head object, unless an earlier attempt has."""
        missing: Tagged[Head] = Tagged(None, None)
        on_head(self._bucket, folder, rules.update(missing, lambda head: head or Head(epoch)))

    def forget(self, sandbox: str, epoch: int | None) -> None:
        """Delete all objects of a sandbox, unless an epoch later than `epoch` has begun."""
        with self._changed:
            entry = self._entries.get(sandbox)
            if entry is not None and (epoch is None or entry.epoch <= epoch):
                del self._entries[sandbox]
                self._discard(f"{entry.folder}/")
                self._specs.pop(sandbox, None)
                self._change()

    def set_aside(self, sandbox: str) -> str | None:
        """Preserve an unreadable sandbox's objects when its id is reused; return their URL, if there are any."""
        if all(id != sandbox for id, _ in self.unreadable):
            return None
        self.unreadable = [one for one in self.unreadable if one[0] != sandbox]
        with self._changed:
            folder = self._entries.pop(sandbox).folder
            self._set_aside.append(folder)
        return f"{self.path}/{folder}"

    def save_group(self, kept: SavedGroup) -> None:
        """Store a group's spec, members and status."""
        with self._changed:
            self._groups[kept.spec.id] = pickle.dumps(tuple(kept))
            self._change()

    def forget_group(self, group: str) -> None:
        """Remove a group."""
        with self._changed:
            self._groups.pop(group, None)
            self._change()

    def unsynced(self) -> dict[tuple[type[SavedSandbox | SavedGroup], str], OSError]:
        """Return nothing: failed commits are retried here, and reported by `failure`."""
        return {}

    def saved(self) -> Future[None]:
        """Return a future for the commit of all changes so far; it raises `OSError` if that attempt fails."""
        with self._changed:
            # A retry in the background clears `failure`, but not the future of the attempt that failed.
            if self._saved.done() and (self.failure is not None or self._saved.exception()):
                self._change()
            return self._saved

    def fence(self, sandbox: str, epoch: int | None) -> Future[tuple[str, Version | None]]:
        """Fence a saved sandbox for `epoch`, unless None; return a future for its folder and newest version."""
        folder = self._entries[sandbox].folder

        def run() -> tuple[str, Version | None]:
            head = None if epoch is None else on_head(self._bucket, folder, rules.fence(sandbox, epoch)).value
            return folder, head.versions[0].version if head is not None and head.versions else None

        return self._threads.submit(run)

    # -- Commits

    def _snapshot(self) -> list[Any]:
        return [dict(self._entries), dict(self._groups), list(self._set_aside), self._cluster_id]

    def _discard(self, prefix: str) -> None:
        """Delete a folder or a key after the next commit, and drop its uploads, which the store may never accept."""
        self._garbage.append(prefix)
        self._uploads = {key: upload for key, upload in self._uploads.items() if not key.startswith(prefix)}

    def _change(self) -> None:
        with self._changed:
            if not self._dirty:
                self._dirty = True
                self._saved = Future()
                self._saved.set_running_or_notify_cancel()  # a waiter that gives up must not cancel it for the others
            self._changed.notify()

    def _keep_committing(self) -> None:
        closing = False
        while not closing:
            with self._changed:
                self._changed.wait_for(lambda: self._dirty, RETRY if self.failure else self._until_renewal())
                saved = self._saved if self._dirty else None
                closing = self._closing
                self._dirty = False
                registry = self._snapshot()
                uploads = dict(self._uploads)
                garbage = list(self._garbage)

            failure = self.failure if self.deposed else self._commit(registry, uploads, closing=closing)
            if failure is None:
                with self._changed:
                    self._uploads = {key: one for key, one in self._uploads.items() if key not in uploads}
                    del self._garbage[: len(garbage)]
                if garbage and closing:
                    self._delete(garbage)
                elif garbage:
                    self._threads.submit(self._delete, garbage)

            expired = failure is not None and monotonic() >= self.owned_until
            if (failure, expired) != (self.failure, self.expired):
                self.failure = failure
                self.expired = expired
                self.on_failure()
            if saved is None:
                continue
            if failure is None:
                saved.set_result(None)
            else:
                saved.set_exception(OSError(failure))

    def _commit(
        self, registry: Any, uploads: dict[str, Callable[[], object]], *, closing: bool
    ) -> str | None:
        try:
            self._wait_for_uploads([self._threads.submit(upload) for upload in uploads.values()])
            self._complete = registry
            self._renew(0 if closing else self._term)
        except NotOwner:
            self.owned_until = -math.inf
            return _DEPOSED
        except (OSError, RuntimeError) as error:  # or the interpreter is exiting
            return str(error)
        return None

    def _wait_for_uploads(self, uploads: list[Future[object]]) -> None:
        """Wait while renewing ownership: one slow or rejected upload must not suspend all sandboxes."""
        pending = set(uploads)
        while pending:
            pending = wait(pending, RETRY).not_done
            if self._until_renewal() < 0:
                with suppress(OSError):  # the commit reports it
                    self._renew(self._term)
        for upload in uploads:
            upload.result()

    def _until_renewal(self) -> float:
        last_renewal = self.owned_until - self._term
        return last_renewal + self._term / RENEWALS - monotonic()

    def _renew(self, term: float) -> None:
        known = self._root
        self._root = None  # unknown if the write fails
        self._root, until = self._on_root(rules.renew(known, self._owner, term, self._complete))
        with self._changed:
            self.owned_until = -math.inf if self._closing else until

    def _delete(self, garbage: list[str]) -> None:
        try:
            folders = (self._bucket.keys(one) if one.endswith("/") else [one] for one in garbage)
            self._bucket.delete(key for keys in folders for key in keys)
        except OSError:  # retried after the next commit, or by the next owner
            with self._changed:
                self._garbage += garbage

    def _on_root[T](self, requests: Requests[T]) -> T:
        # After a failure the committer retries instead, so that it sees the ownership expire.
        retry = self.failure is None or self._closing
        return self._bucket.run(
            requests, ROOT, lambda root: sealed(msgpack.packb(root)), _unpack, retry=retry
        )


def unreleased_term(bucket: Bucket) -> float:
    """Return about how many seconds a takeover would wait for the current owner."""
    with suppress(OSError):  # the takeover reports it
        if (data := bucket.read(ROOT).value) is not None:
            return _unpack(data).term
    return 0


def _unpack(data: bytes) -> Root:
    if (body := unsealed(data)) is None:
        raise OSError(f"the object {ROOT!r} is damaged, or was not written by superlearner")
    return Root(*msgpack.unpackb(body))
