"""Starts a host from a checkpoint that another version of Python has taken; see `superlearner.pickling.other_python`.

The checkpoint is replaced only by the first one of a host that has restored all of it. Until then, a refusal or a
crash leaves it as it was.
"""

import pickle
from collections.abc import Iterable, Iterator
from typing import Any

from superlearner.core.durability.request_ids import PlainRecord, SavedRequests
from superlearner.errors import StartFailed, in_words
from superlearner.errors.phrases import OTHER_PYTHON, TRIED
from superlearner.otp.lowlevel import ApplicationClasses, Kernel, snapshots
from superlearner.otp.messages import Exit
from superlearner.pickling.conversion.doubtful_edits import Doubt, DoubtfulEdits, refuse_unless_accepted
from superlearner.pickling.other_python.by_name import ByName, Unresolved
from superlearner.pickling.other_python.definitions import ApplicationCode
from superlearner.pickling.other_python.origin import THIS_PYTHON, python_within
from superlearner.sandbox.actors.unsaved_states import path_name
from superlearner.sandbox.calls.request_digests import inherited
from superlearner.sandbox.payloads.by_value import LEGACY_PYTHON, ForeignSnapshot, Handover
from superlearner.sandbox.payloads.payload import dumps, dumps_error


def takeover(
    snapshot: dict[str, Any] | ForeignSnapshot, segments: Any, application: bytes
) -> Takeover | None:
    """Return the restore of a snapshot of another Python, for an application that has been loaded; otherwise None."""
    if isinstance(snapshot, ForeignSnapshot):
        is_own = False
    elif python := snapshot.get("python") or snapshot.get(LEGACY_PYTHON):
        is_own = python == THIS_PYTHON
    else:
        found = next(filter(None, map(python_within, _pickles_in([snapshot, segments]))), None)
        is_own = found == THIS_PYTHON if found else not Handover.follows(application)
    return None if is_own else Takeover(Handover.of(application))


def _pickles_in(value: Any) -> Iterator[bytes]:
    if type(value) is bytes:
        yield value
    elif type(value) in (dict, list, tuple):
        for part in value.values() if type(value) is dict else value:
            yield from _pickles_in(part)


class Takeover(ApplicationClasses):
    """One restore by name. Its doubts are collected until `finish`, so that one refusal lists them all."""

    def __init__(self, handover: Handover | None) -> None:
        super().__init__({})
        self.is_declared = handover is not None
        self._handover = handover or Handover({})
        self._code = ApplicationCode(self._handover.definitions)
        self._by_name = ByName(self._code, _dumps_message, searched=self._handover.definitions)
        self._doubts: list[Doubt] = []

    def renewed(self, snapshot: dict[str, Any] | ForeignSnapshot) -> dict[str, Any]:
        """Return a snapshot in which only the states are the other Python's; they load within their processes."""
        try:
            new: dict[str, Any] = (
                self._by_name.loads(snapshot.data) if isinstance(snapshot, ForeignSnapshot) else snapshot
            )
            for kind in new.keys() & {"children", "versions"}:
                new[kind] = {
                    path: snapshots.dumps(self._by_name.loads(one)) for path, one in new[kind].items()
                }
            if "answers" in new:
                new["answers"] = self._renewed_answers(*new["answers"], is_legacy="python" not in new)
            if "retries" in new:
                new["retries"] = [list(map(self._renewed_message, retry)) for retry in new["retries"]]
        except Unresolved as error:
            raise StartFailed(_refusal(error)) from None
        new.pop("ended", None)  # only a rollback to the other Python's code would use these states
        self.add_shapes(new.get("shapes", {}))
        return new | {"classes": self}

    def _renewed_answers(
        self, then: float, records: dict[str, PlainRecord], *, is_legacy: bool
    ) -> SavedRequests:
        return then, {
            id: (inherited(digest) if is_legacy else digest, at, status, self._renewed_message(body))
            for id, (digest, at, status, body) in records.items()
        }

    def _renewed_message(self, part: Any) -> Any:
        has_code = type(part) is bytes and part.startswith(pickle.PROTO) and python_within(part)
        return self._by_name.renewed(part) if has_code else part

    def loads(self, state: bytes, arrays: list[Any]) -> Any:
        """Unpickle a state."""
        try:
            return self._by_name.loads(state, arrays, self._code.reload)
        except Unresolved as error:
            raise Exit(_refusal(error)) from None

    def check(self, state: Any, owner: type, *, has_hook: bool = False) -> None:
        """Check the imported classes of a state, and note the doubts about the others."""
        super().check(state, owner, has_hook=has_hook)
        self._by_name.compare(state, has_hook=has_hook)

    def removed_methods(self, cls: type) -> set[str]:
        """Return the methods that an actor's class has lost since the checkpoint."""
        return super().removed_methods(cls) | self._by_name.removed_methods(cls)

    def refuse(self, doubts: Iterable[Doubt]) -> None:
        """Note some doubts."""
        self._doubts += doubts

    def finish(self, kernel: Kernel, snapshot: dict[str, Any]) -> None:
        """Raise `StartFailed` unless everything was restored, and each doubt was accepted."""
        for error in kernel.dropped_children.values():
            raise StartFailed(_refusal(in_words(error)))
        try:
            doubts = [*self._doubts, *self._by_name.doubts(), *self._about_children(kernel, snapshot)]
            refuse_unless_accepted(doubts, self._handover.accepted)
        except DoubtfulEdits as error:
            raise StartFailed(_refusal(f"{error.risks}. {error.advice.removesuffix('.')}")) from None
        if self._handover.is_trial:
            raise StartFailed(_refusal(TRIED))

        kernel.converted_on_restore = True
        # None of the other Python's pickles may be loaded later, or stand in for a state that cannot be saved.
        kernel.saved_states.clear()
        kernel.restored_classes = ApplicationClasses({})
        snapshot["states"] = dict.fromkeys(snapshot["states"])

    def _about_children(self, kernel: Kernel, snapshot: dict[str, Any]) -> Iterator[Doubt]:
        for path in kernel.saved_states if self.is_declared else ():
            if snapshot["states"][path] != snapshots.dumps(None):
                risk = f"the application has no child {path_name(path)!r}, whose state would be dropped"
                yield Doubt(str(path[-1]).rpartition(".")[2], risk, "Keep the ids of the children.")


def _refusal(why: object) -> str:
    return f"{OTHER_PYTHON}, and {why}"


def _dumps_message(value: Any) -> bytes:
    return dumps_error(value) if isinstance(value, BaseException) else dumps(value)
