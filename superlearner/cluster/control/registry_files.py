"""Writes sandboxes and groups to the state directory, and retries failed writes."""

from superlearner.cluster.storage.interfaces import Registry
from superlearner.core.control.saved_registry import SavedGroup, SavedSandbox
from superlearner.errors.phrases import NOT_WRITTEN

Saved = SavedSandbox | SavedGroup


class RegistryFiles:
    """The files of sandboxes and groups in a state directory, and those that are missing or outdated there."""

    def __init__(self, directory: Registry) -> None:
        self._directory = directory
        #: The desired content of each file, by type and id.
        self._wanted: dict[tuple[type[Saved], str], Saved] = {}
        #: The errors of failed writes.
        self._unwritten: dict[tuple[type[Saved], str], OSError] = {}
        #: See `set_reason`.
        self._reasons: dict[str, str] = {}

    def set_reason(self, sandbox: str, reason: str | None) -> None:
        """Set the `SavedSandbox.reason` that a sandbox is saved with while it is not down."""
        before = self._reasons.pop(sandbox, None)
        if reason is not None:
            self._reasons[sandbox] = reason
        if reason != before and (saved := self._wanted.get((SavedSandbox, sandbox))) is not None:
            self.save(saved)

    def save(self, saved: Saved) -> str | None:
        """Write a sandbox or group; on failure return the reason, and `save_unwritten` retries."""
        key = type(saved), saved.spec.id
        self._wanted[key] = saved
        try:
            if isinstance(saved, SavedSandbox):
                reason = self._reasons.get(saved.spec.id) if saved.down is None else saved.reason
                self._directory.save_sandbox(saved._replace(reason=reason))
            else:
                self._directory.save_group(saved)
        except OSError as error:
            self._unwritten[key] = error
            return self._reason(error)
        self._unwritten.pop(key, None)
        return None

    def save_unwritten(self) -> None:
        """Retry failed writes."""
        for key in self._failures():
            self.save(self._wanted[key])

    def unwritten(self, kind: type[Saved]) -> dict[str, str]:
        """Return the reason for each failed write of this kind, by id."""
        return {id: self._reason(error) for (of, id), error in self._failures().items() if of is kind}

    def _failures(self) -> dict[tuple[type[Saved], str], OSError]:
        failures = self._directory.unsynced() | self._unwritten
        return {key: error for key, error in failures.items() if key in self._wanted}

    def _reason(self, error: OSError) -> str:
        return f"it {NOT_WRITTEN} to {self._directory.path}: {error}"

    def forget_sandbox(self, sandbox: str, epoch: int) -> None:
        """Delete all files of a sandbox, unless an epoch later than `epoch` has begun."""
        if sandbox in dict(self._directory.unreadable):
            return  # the files are those of an earlier sandbox with this id, and could not be set aside
        saved = self._wanted.get((SavedSandbox, sandbox))
        if isinstance(saved, SavedSandbox) and saved.epoch <= epoch:
            del self._wanted[SavedSandbox, sandbox]
            self._unwritten.pop((SavedSandbox, sandbox), None)
        self._directory.forget(sandbox, epoch)

    def forget_group(self, group: str) -> None:
        """Delete the file of a group."""
        self._wanted.pop((SavedGroup, group), None)
        self._unwritten.pop((SavedGroup, group), None)
        self._directory.forget_group(group)
