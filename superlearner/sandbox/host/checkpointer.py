"""Takes a host's checkpoints: on request or by its policy, in the host itself or in a forked child.

If pickling is slow, a child writes the file while calls continue; once a child has stalled, the host stops forking. It
does not fork for a state whose `DurableDict` has segments. It sends those of timers and request ids first.
"""

import functools
import itertools
import math
import os
from collections.abc import Callable, Container, Mapping, Sequence
from typing import Any

from superlearner._util.clocks import unix_time
from superlearner._util.os_compat.file_io import delete
from superlearner.core.durability.checkpoint_pace import CheckpointPace
from superlearner.core.durability.checkpoints import LARGE
from superlearner.core.snapshot.saved_values import INCOMPLETE, WATCH_SECONDS, HostValues
from superlearner.otp.lowlevel import (
    CALL,
    CAST,
    INFO,
    ClassHost,
    Kernel,
    Process,
    ServerProcess,
    label,
    snapshots,
    without_stamp,
)
from superlearner.otp.messages import Timeout
from superlearner.pickling.objects.durable_dict import Saving, all_small
from superlearner.sandbox.actors.background_work import passive
from superlearner.sandbox.actors.held_actors import held_actors
from superlearner.sandbox.actors.server import ActorServer
from superlearner.sandbox.actors.slow_saves import SlowSaves, cpu_time
from superlearner.sandbox.actors.state_losses import actor_of, background_work
from superlearner.sandbox.actors.timers import Timers
from superlearner.sandbox.actors.unanswered_calls import UnansweredCalls
from superlearner.sandbox.actors.unsaved_states import UnsavedStates, path_name
from superlearner.sandbox.calls.deduplication import OnceCalls
from superlearner.sandbox.host.forked_task import ForkedTask
from superlearner.sandbox.host.segment_sender import SegmentSender
from superlearner.sandbox.limits.limits import data_size
from superlearner.sandbox.payloads.payload import cut, dumps_snapshot
from superlearner.sandbox.protocol import checkpoints
from superlearner.sandbox.protocol.checkpoints import NotSaved, Saved, Unhandled, UnsavedCalls
from superlearner.sandbox.protocol.codec import Codec, encode
from superlearner.sandbox.protocol.frames import FrameError
from superlearner.sandbox.protocol.link import StreamToNode
from superlearner.sandbox.protocol.starting import Start
from superlearner.sandbox.state_files import (
    MAX_INLINE_STATE_SIZE,
    MIN_STATE_FILE_SIZE,
    HostFile,
    host_file,
    write_snapshot,
)

#: Seconds between checks of the message count, for messages not caused by a client.
_COUNT_INTERVAL = 0.02
#: Maximum seconds between two pings of the node.
_PING_INTERVAL = 1.0
#: Delay in seconds before a restored state is saved again: replicas exist, and many hosts may be starting.
_FIRST_SAVE = 0.5
#: Seconds between checks of whether the supervisors have handled an exit.
_EXIT_INTERVAL = 0.002
#: Checkpoint duration in seconds from which the next checkpoint is forked, and the forked child's timeout.
_FORK_FROM = 0.05
_FORK_TIMEOUT = 60.0
#: Bytes allocated by the application from which the first checkpoint is forked.
_FORK_FROM_MEMORY = 2**26
#: In place of a message count: a state has changed since the last checkpoint without a new message.
_CHANGED = -1
#: The maximum number of processes whose values a checkpoint has.
_MAX_VALUES = 8
#: Decodes the result of a forked child.
_FORK_RESULTS: Codec[Saved | NotSaved] = Codec(Saved | NotSaved)


class Checkpointer:
    """The checkpoints of one running application.

    `config` is the frame that has started the host, and `write` sends a frame in order with the responses.
    """

    def __init__(
        self,
        kernel: Kernel,
        once_calls: OnceCalls,
        unanswered: UnansweredCalls,
        config: Start,
        stream: StreamToNode,
        write: Callable[[checkpoints.ToNode], None],
    ) -> None:
        self._kernel = kernel
        self._once_calls = once_calls
        self._unanswered = unanswered
        self._config = config
        self._stream = stream
        self._write = write
        self._loop = kernel.loop
        self._unsaved = UnsavedStates(kernel)
        self._segments = SegmentSender(config.manifest, config.states, write, once_calls.memory.used)
        self._pace = CheckpointPace()
        self._slow_saves = SlowSaves(kernel)
        #: Called before each requested checkpoint during a planned stop.
        self.before_final: Callable[[], None] = lambda: None
        #: The message count at the last checkpoint, or `_CHANGED`.
        self._saved_at = _CHANGED if config.dirty else kernel.handled
        #: The message count at which the next checkpoint is due.
        self._save_due = kernel.handled + (config.messages or math.inf)
        self._saves = 0
        self._last_save_time = self._loop.time()
        #: Whether the last checkpoint was large, or failed.
        self._was_costly = False
        #: Whether to fork for the next checkpoint, because the last one was slow; None before the first.
        self._forks: bool | None = None
        #: Whether a forked child has ever stalled. Checkpoints carry this to later hosts.
        self._fork_stalled = False
        self._forked: ForkedTask | None = None
        self._data_before = 0
        #: When periodic checkpoints were paused; None while they are active.
        self._idle_since: float | None = None
        #: The actor's background work, and the message count when it was listed.
        self._background: list[str] = []
        self._listed_at = -1
        #: Whether that includes threads, tasks or timers, which change the actor without a message.
        self._has_running_work = False
        #: `_changes` at the last checkpoint.
        self._saved_changes = 0
        #: The actor's timers, and whether they have changed since the last checkpoint; any thread may change them.
        self._timers: Timers | None = None
        self._timers_changed = False
        #: Until when checkpoints have values; see `superlearner.core.snapshot.saved_values`.
        self._values_until = math.inf if config.traced else None
        #: The Unix time at which the last such checkpoint began.
        self._taken_at: float | None = None

    def take_values(self) -> None:
        """Take values with the checkpoints of the next `WATCH_SECONDS`."""
        self._values_until = max(self._values_until or 0.0, self._loop.time() + WATCH_SECONDS)

    def watch_timers(self, timers: Timers) -> None:
        """Save the changes to an actor's timers, even those that no message has caused."""
        self._timers = timers
        timers.on_change = self._on_timers_changed

    def _on_timers_changed(self) -> None:
        self._timers_changed = True

    def start(self, restored: Mapping[str, Any] | None, data_before: int) -> None:
        """Start following the policy; `data_before` is the private memory in bytes before the application started."""
        self._data_before = data_before
        self._kernel.in_place.on_skip = self._skip_message
        self._watch_methods()
        if restored is not None:
            self._fork_stalled = restored.get("fork_stalled", False)
            self._unsaved.remember(restored)
        if self._config.dirty:
            self._loop.call_later(_FIRST_SAVE, self._save_if_dirty)
        if self._config.every is not None:
            self._loop.call_later(self._config.every, self._on_time)
        if self._config.messages is not None:
            self._loop.call_later(_COUNT_INTERVAL, self._on_count)

    def copied(self) -> None:
        """Handle the confirmation that the last large checkpoint is stored, or has failed."""
        self._pace.end(self._loop.time())

    def rewrite(self) -> None:
        """Handle the node's report that it has lost a segment."""
        self._segments.forget()
        self._saved_at = _CHANGED

    def delay(self) -> str | None:
        """Return what delays the checkpoint that the policy requires: empty if nothing does, None if none is due."""
        kernel = self._kernel
        if self._forked is not None:
            return "the state is still being pickled"
        if not self._dirty or (self._config.every is None and kernel.handled < self._save_due):
            return None
        if kernel.in_place:
            if kernel.in_place.on_begin is not None:  # calls have finished since that method began
                self._announce_unsaved()
            acknowledged = self._changes > self._saved_changes
            return "a method or handler is still running" if acknowledged else None
        if self._falling:
            return "a process is still shutting down"
        if not self._pace.allows(self._loop.time()):
            return "checkpoints of this state are slow, so they are spaced out"
        return ""

    @property
    def _changes(self) -> int:
        """The number of handled messages that may have changed a state."""
        in_place = self._kernel.in_place
        return self._kernel.handled - in_place.read_only - in_place.atomic - in_place.interruptible

    def _watch_methods(self) -> None:
        self._saved_changes = self._changes
        if self._config.every is not None and not self._config.durable:
            self._kernel.in_place.on_begin = self._announce_unsaved

    def _announce_unsaved(self) -> None:
        """Warn the node, once per checkpoint, that a method may delay it; the method may block the event loop."""
        if (
            self._changes > self._saved_changes
            and self._forked is None
            and self._pace.allows(self._loop.time())
        ):
            self._kernel.in_place.on_begin = None
            assert self._config.every is not None
            self._write(UnsavedCalls(due_in=self._config.every + _PING_INTERVAL))
            self._stream.flush()

    @property
    def _dirty(self) -> bool:
        if self._kernel.handled != self._saved_at or self._has_running_work or self._timers_changed:
            return True
        return not self._kernel.in_place and self._unanswered.has_changed  # a method may yet get its replies

    def _skip_message(self) -> None:
        if self._saved_at not in (_CHANGED, self._kernel.handled):  # a checkpoint during it has counted it
            self._saved_at += 1
        self._save_due += 1
        if (
            actor := _hosted_actor()
        ) is not None and actor.savepoints.cost:  # it has pickled the state even so
            self._note_cost(actor, 0.0)

    def _note_cost(self, actor: ActorServer, of_checkpoint: float) -> None:
        """Count the CPU seconds of the actor's last savepoint, and of its checkpoint."""
        self._slow_saves.note(actor.savepoints.cost + of_checkpoint)
        actor.savepoints.cost = 0.0

    def _mark_dirty(self, _: object) -> None:
        self._saved_at = _CHANGED

    @property
    def _may_fork(self) -> bool:
        return self._config.forks and not self._fork_stalled

    def _list_background(self) -> None:
        self._background = background_work(self._kernel)
        self._listed_at = self._kernel.handled
        self._has_running_work = passive(self._background) != self._background

    def has_own_work(self, seconds: float) -> bool:
        """Return whether a state may change within `seconds` by work that a restore would not repeat.

        That excludes an actor's ``call_later`` timers, which are part of its checkpoint.
        """
        kernel = self._kernel
        timers = (timer for process in kernel.processes.values() for timer in kernel.timers_for(process, 1))
        return self._finds_running_work() or any(left < seconds for _, left in timers)

    def _finds_running_work(self) -> bool:
        actor = actor_of(self._kernel)
        return actor is not None and bool(actor.running_work())

    def _on_time(self) -> None:
        assert self._config.every is not None
        if not self._dirty and self._config.every >= _PING_INTERVAL:
            # An idle host is woken only by pings. One that has new state to save resumes this timer.
            self._idle_since = self._loop.time()
            return
        self._loop.call_later(self._config.every, self._on_time)
        self._save_if_dirty()

    def resume(self) -> None:
        """Resume the periodic checkpoints if there is new state since they were paused."""
        if self._listed_at != self._kernel.handled and not self._kernel.in_place:
            before = self._background
            self._list_background()
            if self._background != before:  # the last checkpoint has the old list
                self._saved_at = _CHANGED
        if self._idle_since is not None and self._dirty:
            assert self._config.every is not None
            due = self._idle_since + self._config.every
            self._idle_since = None
            self._loop.call_at(due, self._on_time)

    def _on_count(self) -> None:
        self._loop.call_later(_COUNT_INTERVAL, self._on_count)
        self.save_if_due()

    @property
    def _falling(self) -> bool:
        """Whether a checkpoint would lack the states of exited processes; they may restart, or the host may exit."""
        return snapshots.falling(self._kernel) or snapshots.ended(self._kernel)

    def save_soon(self, number: int = 0) -> None:
        """Take a checkpoint, but wait while supervisors are handling exits: the whole tree may be about to exit."""
        if self._falling:
            self._loop.call_later(_EXIT_INTERVAL, self.save_soon, number)
        else:
            self._save(number)

    def save_then(self, then: Callable[[], None]) -> None:
        """Take a checkpoint, unless a part of the tree is exiting, and call `then`."""
        if not self._falling:
            self._save(0)
        then()

    def save_reloaded(self) -> None:
        """Take a checkpoint after a reload, as an earlier one would restore the old classes and unconverted states.

        A durable response brings its own, and a policy without automatic checkpoints is respected.
        """
        automatic = self._config.every is not None or self._config.messages is not None
        if automatic and not self._config.durable:
            self.save_soon()

    def save_if_due(self) -> None:
        """Take a checkpoint if the policy's message count has been reached."""
        if self._kernel.handled >= self._save_due:
            self._save_if_dirty()

    def save_during_backlog(self, server: Process) -> None:
        """Follow the policy while a server blocks the event loop.

        If the server yielded instead, the host would read on. That would end the backpressure on the node's queue, and
        let a requested checkpoint, a reload or a migration overtake the backlog.
        """
        is_time = self._loop.time() - self._last_save_time >= (self._config.every or math.inf)
        is_due = is_time or self._kernel.handled >= self._save_due
        if not is_due or self._kernel.in_place or not self._should_save():
            return
        # The others have not run meanwhile, so the checkpoint would have this server's sends without their effects.
        if any(_unhandled(other) for other in self._kernel.processes.values() if other is not server):
            return
        # Only the event loop learns when a large or forked checkpoint is done, and that time spaces out the next one.
        if not self._was_costly and not self._prefers_fork():
            self._save(0)
            self._stream.flush()
            self._pace.end(self._loop.time())  # if it has become large, the backlog is no part of its cost

    def _should_save(self) -> bool:
        # Backpressure: send nothing more while the instance is not reading.
        if not self._dirty or self._stream.blocked or self._stream.closed:
            return False
        return not self._falling and self._pace.allows(self._loop.time())

    def _save_if_dirty(self) -> None:
        if not self._should_save():
            return  # until the next check
        # `_save` would not fork afterwards; and a savepoint has nothing that a reply has not asked for already.
        if self._kernel.in_place and (self._forks or self._config.durable):
            self._kernel.in_place.postpone("policy", self._save_if_dirty)
        elif not self._save_forked():
            self._save(0)

    def _save(self, number: int) -> None:
        changes = self._kernel.in_place
        with changes.lock:  # a method may end in its thread at any time
            # A requested checkpoint waits for the running method, as it may be the last one.
            if changes.excludes_checkpoint or (changes and number):
                changes.postpone(number, functools.partial(self.save_soon, number))
            else:
                self._save_now(number)

    def _save_now(self, number: int) -> None:
        if self._forked is not None:
            self._forked.cancel()  # its state is older
            self._forked = None

        if number and self._kernel.gate is not None:
            self.before_final()
        if number and (unhandled := sum(map(_unhandled, self._kernel.processes.values()))):
            self._write(Unhandled(number=number, count=unhandled))
        began, path = self._begin_save(number)
        stand_in = self._note_checkpoint(may_reuse=not number)  # a requested one may be the last
        cpu_before = cpu_time()
        frame = self._take_checkpoint(number, path, self._segments.begin(), stand_in=stand_in)
        if isinstance(frame, NotSaved) and self._kernel.in_place:
            # The running method may have resized a global meanwhile, which must not fail the calls before it.
            self._saved_at = _CHANGED
            self._kernel.in_place.postpone(number, functools.partial(self.save_soon, number))
            return
        if self._config.durable and (actor := _hosted_actor()) is not None:
            self._note_cost(actor, cpu_time() - cpu_before)
        slow = self._loop.time() - began >= _FORK_FROM
        self._forks = slow and self._may_fork
        self._was_costly = _costs(frame)
        # A small but slow state is forked next time, which blocks nothing.
        if self._was_costly or (slow and not self._forks):
            self._pace.begin(began)
        if not _is_in_file(frame):  # otherwise when its replicas are stored
            self._pace.end(self._loop.time())
        try:
            self._write(frame)
        except FrameError as error:
            self._write(NotSaved(number=number, reason=str(error)))

    def _begin_save(self, number: int) -> tuple[float, str | None]:
        """Mark the current state as saved; return the time, and the file path for a large state."""
        # If the state could not be saved, do not retry before it has changed.
        self._saved_at = self._kernel.handled
        self._last_save_time = self._loop.time()
        self._timers_changed = False
        self._watch_methods()
        if self._config.messages is not None:
            self._save_due = self._saved_at + self._config.messages
        if self._kernel.in_place.interruptible:  # these methods continue to change the state
            self._saved_at = _CHANGED
        for process in self._kernel.processes.values():
            # An async handler that is running returns its state later.
            if isinstance(process, ServerProcess) and process.task is not None:
                process.task.remove_done_callback(self._mark_dirty)
                process.task.add_done_callback(self._mark_dirty)
        # The whole list is too slow for every durable reply, so `resume` notices new passive data. Running work cannot
        # wait for that: it may have changed the state and ended by then.
        is_for_reply = self._config.durable and self._saves and not number
        is_idle = not self._kernel.in_place  # otherwise the running method would be listed
        if is_idle and (not is_for_reply or self._has_running_work or self._finds_running_work()):
            self._list_background()
        self._saves += 1
        if self._values_until is not None:
            self._taken_at = unix_time()
        held_actors.before_checkpoint()
        self._unanswered.before_checkpoint()
        folder = self._config.states
        path = host_file(folder, os.getpid(), self._saves) if folder else None
        return self._loop.time(), path

    def _note_checkpoint(self, *, may_reuse: bool) -> Any:
        """Tell an idle actor of a checkpoint; return its savepoint if that can be stored instead of its object."""
        if self._kernel.in_place or not isinstance(actor := actor_of(self._kernel), ActorServer):
            return None
        return actor.savepoints.for_checkpoint(may_reuse=may_reuse and not self._has_running_work)

    def _prefers_fork(self) -> bool:
        if self._forks is None:
            self._forks = self._may_fork and data_size() - self._data_before >= _FORK_FROM_MEMORY
        return self._forks

    def _save_forked(self) -> bool:
        """Take the checkpoint in a forked child if that is worthwhile; return whether it was forked."""
        if not self._prefers_fork() or self._kernel.in_place or self._state_needs_segments():
            return False
        snapshots.check_attributes(self._kernel)
        began, path = self._begin_save(0)
        assert path is not None
        self._note_checkpoint(may_reuse=False)

        def finish(result: list[Any] | None) -> None:
            if self._forked is not forked:  # a newer checkpoint has replaced it
                delete(path)
                return
            self._forked = None
            if result is None or (frame := _FORK_RESULTS.decode(result)) is None:
                delete(path)
                self._on_fork_stalled()
            else:
                self._on_fork_finished(frame, began)

        try:
            take = functools.partial(self._take_checkpoint, 0, path, self._send_own_segments(), forked=True)
            self._forked = forked = ForkedTask(self._loop, lambda: encode(take()), finish, _FORK_TIMEOUT)
        except OSError:
            self._forks = False
            return False
        self._pace.begin(began)
        return True

    def _on_fork_finished(self, frame: Saved | NotSaved, began: float) -> None:
        self._was_costly = _costs(frame)
        if not self._was_costly:
            self._pace = CheckpointPace()  # the next one need not wait
        if not _is_in_file(frame):
            self._forks = self._loop.time() - began >= _FORK_FROM
            self._pace.end(self._loop.time())
        if isinstance(frame, Saved):
            self._unsaved.saved_by_child(dict(frame.skipped))
            self._refuses_creation(frame.skipped)  # the child has told only its own copy of the actor
        self._write(frame)

    def _refuses_creation(self, skipped: Sequence[tuple[str, str]]) -> bool:
        actor = actor_of(self._kernel)
        return actor is not None and actor.refuses_creation(is_complete=not skipped)

    def _on_fork_stalled(self) -> None:
        self._forks = False
        self._fork_stalled = True
        self._pace = CheckpointPace()  # waiting for the child is not a checkpoint cost
        reason = "its forked child stalled or died; the sandbox now takes checkpoints without forking"
        self._write(NotSaved(number=0, reason=reason))
        self.save_soon()

    def _state_needs_segments(self) -> bool:
        """Return whether the application has a large `DurableDict`, whose changes only this process can track."""
        timers = None if self._timers is None else self._timers.updated_table()
        if timers is None and not self._once_calls.memory.used.needs_segments:
            return self._segments.in_use()
        return not all_small(besides=timers)

    def _send_own_segments(self) -> Saving | None:
        """Send the segments of the timers and request ids, so that a forked child can take the rest."""
        table = None if self._timers is None else self._timers.updated_table()
        if table is None and not self._once_calls.memory.used.needs_segments:
            return None
        saving = self._segments.begin()
        assert saving is not None
        if self._timers is not None and table is not None:
            saving.save_only(self._timers.path, table)
        self._segments.send(saving)
        # The node now drops the segments that earlier pickles need, so those cannot be carried forward.
        self._unsaved.saved_by_child({})
        return None if table is None else saving

    def _take_checkpoint(
        self,
        number: int,
        path: str | None,
        saving: Saving | None,
        *,
        forked: bool = False,
        stand_in: Any = None,
    ) -> Saved | NotSaved:
        try:
            snapshot = snapshots.take(self._kernel, in_place=True, saving=saving, stand_in=stand_in)
            if snapshot["skipped"] and self._kernel.in_place:
                return NotSaved(number=number, reason="a method or handler is running")
            self._once_calls.save(snapshot)
            snapshot |= self._unanswered.saved
            is_watched = self._values_until is not None and self._loop.time() < self._values_until
            if is_watched and not self._kernel.in_place:
                snapshot["values"] = (
                    INCOMPLETE if snapshot["skipped"] else _values(self._kernel, snapshot["states"])
                )
            if self._background:
                snapshot["background"] = self._background
            if self._fork_stalled:
                snapshot["fork_stalled"] = True
            snapshot["skipped"] = self._unsaved.explain(snapshot["skipped"])
            if not self._config.durable:  # a durable instance rejects incomplete checkpoints
                self._unsaved.carry_forward(snapshot)
            if saving is not None and not forked:
                self._segments.send(saving)
            skipped = [(path_name(path), why) for path, why in snapshot["skipped"].items()]
            payload = _large_state(path, snapshot, self._once_calls.memory.size) or dumps_snapshot(snapshot)
            return Saved(
                number=number,
                payload=payload,
                next_serial=snapshot["next_serial"],
                skipped=tuple(skipped),
                refuses_creation=self._refuses_creation(skipped),
                values=snapshot.get("values"),
                taken_at=self._taken_at if "values" in snapshot else None,
            )
        except BaseException as error:  # pickling a value may raise SystemExit
            return NotSaved(number=number, reason=cut(f"{type(error).__name__}: {error}"))


def _hosted_actor() -> ActorServer | None:
    """Return the actor of this OS process, unless it is a shard; None in a simulation, where saving takes no time."""
    server = None if ActorServer.hosted is None else ActorServer.hosted.server
    return server if type(server) is ActorServer else None


def _unhandled(process: Process) -> int:
    """Return the number of casts and sends to a process that are queued, or still being handled."""
    if process.type != "worker":
        return 0  # supervisors send such messages only to themselves
    entries = map(without_stamp, process.mailbox)
    if isinstance(getattr(process, "server", None), ClassHost):
        # An actor's equivalent is a call to itself, as no caller remains to get an error.
        return sum(kind == CALL and not sender.arrived for kind, sender in entries)
    queued = sum(kind in (CAST, INFO) and type(message) is not Timeout for kind, message in entries)
    is_awaiting = process.task is not None and process.current in ("handle_cast", "handle_info")
    return queued + (is_awaiting or process.current == "handle_continue")


def _values(kernel: Kernel, saved: Container[Any]) -> HostValues:
    """Return the summaries of the states whose paths are in `saved`, by process name, unless they have changed."""
    servers = (
        one
        for one in kernel.processes.values()
        if isinstance(one, ServerProcess) and one.path in saved and not one.savepoints.has_changed(one.state)
    )
    # A lone surrogate could not be sent, and would fail the checkpoint.
    return {
        label(server): [text.encode(errors="replace").decode() for text in server.state_summaries()]
        for server in itertools.islice(servers, _MAX_VALUES)
    }


def _costs(frame: Saved | NotSaved) -> bool:
    """Return whether the next checkpoint must be spaced out: this one was large, or failed."""
    if isinstance(frame, NotSaved):
        return True
    return (frame.payload.size if isinstance(frame.payload, HostFile) else len(frame.payload)) >= LARGE


def _is_in_file(frame: Saved | NotSaved) -> bool:
    return isinstance(frame, Saved) and isinstance(frame.payload, HostFile)


def _large_state(path: str | None, snapshot: dict[str, Any], replies: int) -> HostFile | None:
    """Write a snapshot to a file for the node; return None if it is small enough to send.

    `replies` is the size of its stored replies in bytes.
    """
    states = map(snapshots.parts, snapshot["states"].values())
    size = replies + sum(memoryview(part).nbytes for state in states for part in state)
    if path is None or size < MIN_STATE_FILE_SIZE:
        return None
    try:
        return write_snapshot(path, snapshot)
    except OSError:
        # The disk is full, or the file size limit is too low.
        if size > MAX_INLINE_STATE_SIZE:
            raise
        return None
