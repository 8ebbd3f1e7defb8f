"""Keeps other versions of a sandbox's classes out of its state, where they would split keys.

A call that has one is refused. Casts, sends and stored calls have no caller to tell, so their objects are converted.
"""

import math
from functools import partial
from typing import Any

from superlearner._util.clocks import monotonic
from superlearner.core.durability.shards import ShardId
from superlearner.core.health.class_mismatch import Outcome, describe
from superlearner.errors import ClassMismatch
from superlearner.otp.lowlevel import Kernel
from superlearner.otp.supervisor import is_behaviour
from superlearner.pickling.classes import identity as class_identity
from superlearner.pickling.classes.identity import Conflict
from superlearner.pickling.conversion.own_classes import other_versions, with_own_classes
from superlearner.sandbox.actors.shard import Shard, class_of
from superlearner.sandbox.payloads.changed_classes import log_kept_variables

#: Minimum seconds between two equal events.
_REPORT_INTERVAL = 60.0
_UPGRADE_PACKAGE = (
    "Install the same version of its package on clients and nodes, and restart the side that is behind."
)
_IF_CALLER_IS_OLD = (
    "If the sandbox has the newer version, update this program instead, and create its old objects again."
)


class ClassMismatches:
    """The mismatches of one sandbox. An actor's thread may call the methods too."""

    def __init__(self, kernel: Kernel) -> None:
        self._kernel = kernel
        #: By reason: when it was last reported.
        self._reported: dict[str, float] = {}

    def admit(self, conflicts: list[Conflict], state: Any = None) -> None:
        """Raise `ClassMismatch` if a call must not run; `state` is the object of the actor that is called."""
        if names := other_versions(conflicts):
            self._report(names, "refused")
            error = ClassMismatch(self._kernel.sandbox, ", ".join(names))
            if any(isinstance(conflict, class_identity.PackageConflict) for conflict in conflicts):
                error.advice = _UPGRADE_PACKAGE
            else:
                error.advice = (
                    f"If you have edited {error.class_name}, run {self._reload_command(state)}, which keeps the "
                    f"state, and repeat the call. {_IF_CALLER_IS_OLD}"
                )
            raise error

    def admit_child(self, conflicts: list[Conflict]) -> None:
        """Raise `ClassMismatch` if a child must not start. Only its server's class may be another version."""
        self.admit([conflict for conflict in conflicts if not _is_about_server(conflict)])

    def _reload_command(self, state: Any) -> str:
        sandbox = str(self._kernel.sandbox)
        if state is None:
            return f"cluster.sandbox({sandbox!r}).reload(app) with its application"
        name = class_of(state).__name__
        if type(state) is Shard and (shard := ShardId.parse(sandbox)) is not None:
            return f'cluster.actors({name}, name={shard.collection!r}, if_exists="reload")'
        return f"cluster.sandbox({sandbox!r}).reload({name})"

    def converted(self, message: Any, conflicts: list[Conflict]) -> Any:
        """Return a cast or send with the sandbox's classes; raise if it does not fit them, and is to be dropped."""
        names = other_versions(conflicts)
        log_kept_variables(conflicts)
        try:
            message = with_own_classes(message, conflicts)
        except Exception:
            self._report(names, "dropped")
            raise
        self._report(names, "converted")
        return message

    def _report(self, names: list[str], outcome: Outcome) -> None:
        """Record the events behind the alert."""
        now = monotonic()
        for name in names:
            reason = describe(outcome, name)
            if now - self._reported.get(reason, -math.inf) >= _REPORT_INTERVAL:
                self._reported[reason] = now
                detail = {"class": name, "outcome": outcome}
                record = partial(self._kernel.record, "class_mismatch", reason=reason, detail=detail)
                self._kernel.loop.call_soon_threadsafe(record)


def _is_about_server(conflict: Conflict) -> bool:
    if isinstance(conflict, class_identity.PackageConflict | class_identity.VariableConflict):
        return False
    return is_behaviour(class_identity.registry().classes.get(conflict[0]))


def converted_arguments(arguments: Any, conflicts: list[Conflict]) -> Any:
    """Return arguments with the sandbox's classes; raise `ClassMismatch` if they do not fit."""
    log_kept_variables(conflicts)
    try:
        return with_own_classes(arguments, conflicts)
    except Exception as misfit:
        error = ClassMismatch(None, ", ".join(other_versions(conflicts)))
        error.template = (
            "The arguments have another version of the class {class_name}; the call was not executed."
        )
        error.advice = (
            f"They do not fit: {misfit}. Reload the receiver with a class that accepts them, and retry."
        )
        raise error from None
