"""Report what a start of the local cluster restored, according to the cluster rather than the files on disk."""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

from superlearner.cli.output import echo
from superlearner.errors import SuperlearnerError, in_words
from superlearner.errors.sandboxes import DECLARE_AGAIN, is_from_other_python

if TYPE_CHECKING:
    from superlearner.core.info import SandboxInfo
    from superlearner.core.snapshot.cluster import ClusterSnapshot

#: How many states are listed with their age.
_SHOWN = 20
#: Seconds to wait for sandboxes to start, and after which the wait is announced.
_WAIT = 15.0
_QUIET = 2.0
_STARTING = frozenset({"starting", "restarting"})
_DOWN = frozenset({"stopped", "failed", "lost"})


class RestoreReport:
    """The outcome of a start: create it before the cluster starts, and `collect` it afterwards."""

    def __init__(self) -> None:
        self._earlier_journals = _damaged_journals()
        self.restored: list[str] = []
        self.starting: list[str] = []
        #: Why a sandbox or group does not run.
        self.not_restored: dict[str, str] = {}
        #: Why a sandbox runs without its newest state.
        self.state_lost: dict[str, str] = {}
        #: The latest failed call that each actor has kept since the start.
        self.failed_calls: dict[str, str] = {}
        self._broken: set[str] = set()
        #: Seconds between each restored checkpoint and the crash; None: it started without one.
        self.before_crash: dict[str, float | None] = {}
        self.damaged_journals: list[str] = []

    def collect(self, take_snapshot: Callable[[], ClusterSnapshot]) -> None:
        """Wait until the sandboxes have started or failed, and find out with which state."""
        from superlearner.cluster.storage.connection_file import journal_path, state_path
        from superlearner.cluster.storage.journal import read_newest_run

        self.not_restored = unreadable(state_path())
        self._broken = broken_on_purpose(state_path())
        self.damaged_journals = sorted(_damaged_journals() - self._earlier_journals)
        for info in _settled(take_snapshot):
            if info.status in _STARTING:
                self.starting.append(info.id)
            elif info.status not in _DOWN:
                self.restored.append(info.id)
            elif info.status != "stopped" and not _is_outdated_lesson(info):
                self.not_restored[info.id] = in_words(info.reason).rstrip(".")
        stored: dict[str, float | None] = {}
        with suppress(SuperlearnerError):  # without a journal this is not known
            for event in read_newest_run(
                journal_path(), ("sandbox_restarted", "state_lost", "failed_call_kept")
            ):
                if event.sandbox is None or event.sandbox not in self.restored:
                    continue
                if event.kind == "state_lost":
                    self.state_lost[event.sandbox] = str(event.reason)
                elif event.kind == "failed_call_kept":
                    self.failed_calls[event.sandbox] = str(event.reason)
                else:
                    stored.setdefault(event.sandbox, event.detail.get("restored_at"))
        self.before_crash = _before_crash(stored)
        for id, why in self.state_lost.items():
            if (at := stored.get(id)) is not None:
                self.state_lost[id] = (
                    f"{why}; it resumed with its state from {time.strftime('%F %T', time.localtime(at))}"
                )
            elif id in stored:
                self.restored.remove(id)
                self.before_crash.pop(id, None)
                self.state_lost[id] = f"{why}; it started with its initial state"

    def as_json(self) -> dict[str, Any]:
        """Return the report as JSON fields."""
        return {
            "restored": len(self.restored),
            "starting": self.starting,
            "not_restored": self.not_restored,
            "state_lost": self.state_lost,
            "failed_calls": self.failed_calls,
            "before_crash": self.before_crash,
            "damaged_journals": self.damaged_journals,
        }

    def show(self) -> None:
        """Print the report."""
        if self.restored:
            from superlearner.views.text import numbers as fmt

            echo(f"Restored {fmt.count(len(self.restored), 'sandbox', 'sandboxes')} from the previous run.")
        for line in state_ages(self.before_crash):
            echo(f"  {line}")
        for label, reasons in (("Lost state", self.state_lost), ("Failed call", self.failed_calls)):
            for id, why in reasons.items():
                if id not in self._broken:
                    echo(f"{label}: {id} ({why}).", err=True)
        for name, why in self.not_restored.items():
            advice = DECLARE_AGAIN if is_from_other_python(why) else "Its other files are kept."
            echo(f"Not restored: {name} ({why}). {advice}", err=True)
        if self.starting:
            echo(f"Still starting: {', '.join(self.starting)}. `superlearner ls` shows the outcome.")
        for path in self.damaged_journals:
            echo(
                f"The journal was corrupt, so a new one was started; the old one is kept as {path}. The end time of "
                "the last run is unknown."
            )


def _is_outdated_lesson(info: SandboxInfo) -> bool:
    """Return whether a lesson has left a sandbox under another Python; the next lesson removes it."""
    if not is_from_other_python(info.reason):
        return False
    from superlearner.teaching.housekeeping.leftovers import is_of_a_lesson

    return is_of_a_lesson(info.id)


def _settled(take_snapshot: Callable[[], ClusterSnapshot]) -> list[SandboxInfo]:
    """Return the sandboxes once none is starting, or after `_WAIT` seconds."""
    began = time.monotonic()
    announced = False
    while True:
        infos = list(take_snapshot().sandboxes())
        waited = time.monotonic() - began
        if waited >= _WAIT or all(info.status not in _STARTING for info in infos):
            return infos
        if waited >= _QUIET and not announced:
            announced = True
            echo("Restoring sandboxes...", err=True)
        time.sleep(0.05 + waited / 10)  # poll less often as the wait gets longer


def unreadable(path: str | Path | None) -> dict[str, str]:
    """Return why each sandbox and group cannot be restored, by name."""
    from superlearner.cluster.storage.state_dir import StateDirectory

    if path is None:
        return {}
    directory = StateDirectory(path)
    with suppress(FileNotFoundError):  # no cluster has run yet
        directory.load_sandboxes()
        directory.load_groups()
    groups = {f"group {id}": why for id, why in directory.unreadable_groups}
    return dict(directory.unreadable) | groups


def broken_on_purpose(path: str | Path | None) -> set[str]:
    """Return the ids of the stored sandboxes that are meant to lose their state."""
    from superlearner.cluster.storage.state_dir import StateDirectory
    from superlearner.core.health.state_loss import BROKEN

    if path is not None:
        with suppress(FileNotFoundError):  # no cluster has run yet
            return {
                kept.spec.id for kept in StateDirectory(path).load_sandboxes() if BROKEN in kept.spec.labels
            }
    return set()


def _damaged_journals() -> set[str]:
    """Return the damaged journals that starts have set aside."""
    from superlearner.cluster.storage.connection_file import DAMAGED, journal_path

    return set(map(str, journal_path().parent.glob(f"{journal_path().name}{DAMAGED}*[0-9]")))


def _before_crash(stored: dict[str, float | None]) -> dict[str, float | None]:
    """Return how many seconds before the crash of the last run each state was stored; nothing if it was stopped."""
    from superlearner.cluster.storage.connection_file import journal_path
    from superlearner.cluster.storage.journal import read_broken_off

    ended = None
    with suppress(SuperlearnerError):  # without a journal this is not known
        ended = read_broken_off(journal_path()) if stored else None
    if ended is None:
        return {}
    ended = max(ended, *(at or 0.0 for at in stored.values()))  # the journal may have had no room for its end
    return {id: None if at is None else max(0.0, ended - at) for id, at in stored.items()}


def state_ages(before_end: dict[str, float | None], end: str = "crash") -> list[str]:
    """Return a line with the age of each restored state: first those without one, then the oldest.

    >>> state_ages({"hall": 0.0, "shop": 4.2, "till": None})
    ['till: no state was stored; it starts from scratch', 'shop: state stored 4.2 s before the crash', \
'hall: state stored at the last heartbeat before the crash']
    """
    from superlearner.views.text import numbers as fmt

    def line(id: str, age: float | None) -> str:
        if age is None:
            return f"{id}: no state was stored; it starts from scratch"
        before = f"{fmt.seconds(age)} before" if age else "at the last heartbeat before"
        return f"{id}: state stored {before} the {end}"

    oldest = sorted(before_end.items(), key=lambda one: (one[1] is not None, -(one[1] or 0.0), one[0]))
    more = [f"and {len(oldest) - _SHOWN} more, stored later"] if len(oldest) > _SHOWN else []
    return [line(*one) for one in oldest[:_SHOWN]] + more
