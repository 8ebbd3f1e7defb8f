"""Observes what a member leaves for later steps: messages that are queued behind an ``await``, tasks and timers."""

from collections import deque
from collections.abc import Callable, Iterable
from itertools import takewhile
from typing import Any

from superlearner.core.checking.protocol_trace import EffectKind
from superlearner.otp.lowlevel import CALL, Entry, Kernel, Process, without_stamp
from superlearner.testing.network.simulation.variables import text_of


class _Mailbox(deque[Entry]):
    """Reports each entry that is taken out: by a server's loop, or by `receive`."""

    def __init__(self, entries: Iterable[Entry], on_taken: Callable[[Entry], None]) -> None:
        super().__init__(entries)
        self._on_taken = on_taken

    def popleft(self) -> Entry:
        entry = super().popleft()
        self._on_taken(entry)
        return entry

    def __delitem__(self, position: Any) -> None:
        self._on_taken(self[position])
        super().__delitem__(position)


class AwaitObserver:
    """Follows one start of a member, in the simulator and in a deployment alike.

    A message counts as queued if it is still in a mailbox when its step ends. `record` gets the fields of an `Effect`
    then, and again when the message is taken out.
    """

    def __init__(self, kernel: Kernel, record: Callable[[EffectKind, str, str], None]) -> None:
        self._kernel = kernel
        self._record = record
        #: By its ``id``: each queued entry, which keeps that id in use, its text, and the id of its message.
        self._queued: dict[int, tuple[Entry, str, str]] = {}
        #: The entry of the message that the current step has delivered.
        self._arrived: Entry | None = None
        #: The tasks and timers that were pending after the last step.
        self._pending: set[object] = set()

    def arrived(self, target: Any) -> None:
        """Note that the step's message has just been put into the mailbox of `target`."""
        process = self._kernel.addresses.get(target)
        if process is not None and process.mailbox:
            self._arrived = process.mailbox[-1]

    def end_step(self, message_id: str) -> bool:
        """Record the newly queued messages; return whether the step has changed the pending tasks or timers."""
        waiting = [process for process in self._kernel.processes.values() if process.task is not None]
        for process in waiting:
            self._record_queued(process, message_id)
        self._arrived = None

        before = self._pending
        self._pending = {*self._kernel.delayed, *(process.task for process in waiting)}
        return self._pending != before

    def _record_queued(self, process: Process, message_id: str) -> None:
        # Only between steps can a mailbox be replaced: a server's loop holds on to it while it runs.
        if process.mailbox and not isinstance(process.mailbox, _Mailbox):
            process.mailbox = _Mailbox(process.mailbox, self._taken)

        new = takewhile(lambda entry: id(entry) not in self._queued, reversed(process.mailbox))
        for entry in reversed(list(new)):
            kind, payload = without_stamp(entry)
            text = text_of(payload.request if kind == CALL else payload)
            message = message_id if entry is self._arrived else ""
            self._queued[id(entry)] = entry, text, message
            self._record("queue", text, message)

    def _taken(self, entry: Entry) -> None:
        if id(entry) in self._queued:
            _, text, message = self._queued.pop(id(entry))
            self._record("dequeue", text, message)
