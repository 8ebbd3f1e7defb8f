"""The session of ``Cluster(state_dir=...)``: a local cluster whose sandboxes outlive the program that owns it.

The directory has the layout of any other ``state_dir``, and two more locks. The program holds ``owner.lock`` and its
daemon ``journal.sqlite.lock``. If only the second is held, the program has exited without closing the cluster, which
is now saving its sandboxes: the next start waits for that, while it refuses a directory that has an owner.
"""

import asyncio
import logging
import os
import time
from collections.abc import Awaitable, Callable
from contextlib import ExitStack, suppress
from pathlib import Path

from superlearner import setting
from superlearner._util.paths import local_path
from superlearner.cluster.client.connection.session import Session
from superlearner.cluster.client.sandboxes.declaration import running_code
from superlearner.cluster.local.base_guardian import STOP_TIMEOUT
from superlearner.cluster.local.launch import stop_daemon
from superlearner.cluster.local.locks import LockHeld, holder_name, lock_holder, locked
from superlearner.cluster.storage.backup_manifest import refuse_altered_backup
from superlearner.cluster.storage.connection_file import JOURNAL, ConnectionInfo
from superlearner.cluster.storage.journal import read_newest_run
from superlearner.cluster.storage.privacy import prepare_directory
from superlearner.cluster.storage.state_dir import LOCK, StateDirectory
from superlearner.core.health.close_losses import LOSS_KINDS, losses_at_close
from superlearner.core.health.state_loss import risk_of
from superlearner.core.info import SandboxInfo
from superlearner.errors import InvalidSpec, SuperlearnerError, in_words
from superlearner.errors.sandboxes import DECLARE_AGAIN, is_from_other_python
from superlearner.pickling.classes.program_edits import edited_names
from superlearner.sandbox.actors.server import UNNAMED_ACTOR

logger = logging.getLogger(__name__)
_OWNER_LOCK = "owner.lock"
#: Seconds between two checks during a wait, and after which the wait for sandboxes is announced.
_POLL = 0.02
_QUIET = 10.0
#: The owner's lock of each directory. A cluster runs until it is closed, even if its session is garbage collected.
_owned: dict[Path, ExitStack] = {}


class PersistentSession(Session):
    """Starts a cluster with ``start(state=...)``, and reports whatever it does not restore or save."""

    def __init__(
        self,
        start: Callable[..., Awaitable[ConnectionInfo]],
        state_dir: str | os.PathLike[str],
        *,
        asynchronous: bool,
    ) -> None:
        if not isinstance(state_dir, str | os.PathLike) or not os.fspath(state_dir):
            raise InvalidSpec(
                f"state_dir={state_dir!r} must be the path of a directory; nothing was started."
            )
        self._path = local_path(state_dir, "state_dir").expanduser().resolve()
        self._start = start
        #: The sandboxes that did not run after the start.
        self._not_running: set[str] = set()
        super().__init__(self._start_cluster, asynchronous=asynchronous, stop=self._stop_cluster)

    async def open(self) -> None:
        """Start the cluster, unless it is running, and wait until its sandboxes are restored."""
        if self._transport is not None:
            return
        try:
            await super().open()
            await self._report_restore(await self._restored())
        except BaseException:
            if self.asynchronous:  # `open_blocking` closes it otherwise
                await self.close()
            raise

    # -- Starting

    async def _start_cluster(self) -> ConnectionInfo:
        with ExitStack() as ownership:
            self._take_ownership(ownership)
            await self._wait_for_previous_cluster()
            connection = await self._start(state=self._path)
            _owned[self._path] = ownership.pop_all()
        return connection

    def _take_ownership(self, ownership: ExitStack) -> None:
        try:
            prepare_directory(self._path)
            refuse_altered_backup(self._path)
            ownership.enter_context(locked(self._path / _OWNER_LOCK))
        except LockHeld as held:
            raise self._in_use(f"a cluster of {holder_name(held)}") from None
        except InvalidSpec:
            raise
        except (OSError, SuperlearnerError) as error:
            cause = error if isinstance(error, OSError) else error.__context__
            raise InvalidSpec(
                f"state_dir={str(self._path)!r} cannot be used ({cause}); nothing was started. Choose a writable "
                "directory on a file system that supports locking."
            ) from None

    async def _wait_for_previous_cluster(self) -> None:
        deadline = time.monotonic() + 2 * STOP_TIMEOUT
        while held := await asyncio.to_thread(lock_holder, self._path / f"{JOURNAL}.lock"):
            if time.monotonic() >= deadline:
                raise self._in_use(f"a cluster of {holder_name(held)}")
            await asyncio.sleep(_POLL)
        # Only now: a daemon holds this lock too, and releases it first.
        if lock_holder(self._path / LOCK):
            raise self._in_use("another cluster or local manager")

    def _in_use(self, user: str) -> InvalidSpec:
        return InvalidSpec(
            f"state_dir={str(self._path)!r} is in use by {user}; nothing was started. Close that one first, or "
            "choose another directory."
        )

    # -- Restoring

    async def _restored(self) -> list[SandboxInfo]:
        """Return the sandboxes once each runs or cannot run, or after ``start-timeout``."""
        began = time.monotonic()
        announced = False
        while True:
            sandboxes: list[SandboxInfo] = await self.transport.ask("sandboxes")
            starting = _starting(sandboxes)
            waited = time.monotonic() - began
            if not starting or waited >= setting.get("start-timeout"):
                return sandboxes
            if waited >= _QUIET and not announced:
                announced = True
                logger.warning("superlearner: still restoring %s from %s.", ", ".join(starting), self._path)
            await asyncio.sleep(_POLL)

    async def _report_restore(self, sandboxes: list[SandboxInfo]) -> None:
        events = await self.transport.ask("events")
        for info in sandboxes:
            self.state_warnings.watch(info.id)
        for event in events:
            self.state_warnings.handle(event)
            if event.kind in {"sandbox_not_restored", "group_not_restored"}:
                name = event.sandbox or event.detail["group"]
                logger.warning(
                    "superlearner: %r was not restored: %s. Its files are kept.", name, event.reason
                )

        self._not_running = {info.id for info in sandboxes if info.status != "running"}
        for info in sandboxes:
            if info.status not in {"running", "stopped"}:
                logger.warning("superlearner: sandbox %r is not running: %s", info.id, _explain(info))
        running = [info.id for info in sandboxes if info.status == "running"]
        await asyncio.gather(*map(self._find_edits, running))

    async def check_again(self, sandbox: str) -> None:
        """Warn of edits at the first lookup. The search is repeated: a notebook defines its classes after the start."""
        if sandbox in self.state_warnings.undeclared:
            await self._find_edits(sandbox)
            self.state_warnings.release_edits(sandbox)
            self.state_warnings.forget_edits(sandbox)

    async def _find_edits(self, sandbox: str) -> None:
        self.state_warnings.hold_edits(sandbox, edited_names(await running_code(self, sandbox)))

    # -- Stopping

    def _stop_cluster(self, connection: ConnectionInfo) -> None:
        for sandbox in self.state_warnings.undeclared:
            self.state_warnings.release_edits(sandbox)
        with _owned.pop(self._path):
            began = time.time()
            stop_daemon(connection, keep=True)
            with suppress(FileNotFoundError):  # the directory was deleted
                self._report_losses(began)

    def _report_losses(self, since: float) -> None:
        """Warn about the sandboxes whose last checkpoint is missing, or lacks a state or the effects of messages."""
        events = []
        with suppress(SuperlearnerError):  # the next start reports a damaged journal
            journal = read_newest_run(self._path / JOURNAL, LOSS_KINDS)
            events = [event for event in journal if event.at >= since]
        risks = {event.sandbox: risk for event in events if (risk := risk_of(event)) is not None}

        directory = StateDirectory(self._path)
        kept = [saved for saved in directory.load_sandboxes() if UNNAMED_ACTOR not in saved.spec.labels]
        running = [
            saved.spec for saved in kept if saved.down is None and saved.spec.id not in self._not_running
        ]
        unsaved = [
            spec.id
            for spec in running
            if spec.checkpoint.durability != "reply" and (directory.stored_at(spec.id) or 0.0) < since
        ]
        losses = losses_at_close(events, unsaved)
        for id in (saved.spec.id for saved in kept):
            if id in risks:
                logger.warning("superlearner: %s", risks[id].summary)
            if id in losses:
                logger.warning("superlearner: %s", losses[id])


def _starting(sandboxes: list[SandboxInfo]) -> list[str]:
    """Return the ids of the sandboxes that are about to run; a group waits indefinitely for a member without a node."""
    blocked = {info.group for info in sandboxes if info.status == "lost" and info.group is not None}
    return [
        info.id
        for info in sandboxes
        if info.status in {"starting", "restarting"} and info.group not in blocked
    ]


def _explain(info: SandboxInfo) -> str:
    """Return why a sandbox does not run, and what to do."""
    match info.status:
        case "lost":
            return (
                f"{in_words(info.reason)}. Its state is kept, and calls wait until you add a suitable node."
            )
        case "failed" if is_from_other_python(info.reason):
            return f"{in_words(info.reason)}. {DECLARE_AGAIN}"
        case "failed":
            return (
                f"{in_words(info.reason)}. Fix the cause, then call cluster.sandbox({info.id!r}).restart()."
            )
        case _:
            return f"it is still {info.status}. Calls wait for it; see cluster.story({info.id!r})."
