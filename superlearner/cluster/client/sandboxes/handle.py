"""The operations on one sandbox."""

from __future__ import annotations

import contextlib
import io
import pickle
from collections.abc import Callable, Coroutine, Iterable, Mapping, Sequence
from functools import partial
from itertools import chain
from typing import TYPE_CHECKING, Any, NoReturn, NotRequired, TypedDict

from superlearner import setting
from superlearner._util.call_mode import HasMode, Mode, awaitable_if_async
from superlearner._util.clocks import unix_time
from superlearner._util.durations import Duration, as_seconds, call_timeout, wait_seconds
from superlearner._util.stored_names import stored_as
from superlearner.cluster.client.connection import call_reports, validation
from superlearner.cluster.client.connection.origin import returned_by
from superlearner.cluster.client.connection.session import Session, Steps
from superlearner.cluster.client.connection.task_reports import TaskReports, recorded_task
from superlearner.cluster.client.connection.validation import process_address
from superlearner.cluster.client.sandboxes.other_python import Resumption, waits_for_code
from superlearner.cluster.client.sandboxes.reload_request import next_version, reload_request
from superlearner.core.checking.operations import Operation, Outcome
from superlearner.core.childspec import Strategy
from superlearner.core.durability.failed_calls import Page, PageRequest
from superlearner.core.durability.request_ids import validate_request_id
from superlearner.core.event_kinds import validate_filter
from superlearner.core.health.deliveries import IF_HANGING
from superlearner.core.history import Event
from superlearner.core.info import (
    ApplicationVersion,
    CheckpointListing,
    ChildCounts,
    ChildInfo,
    Migration,
    ProcessInfo,
    SandboxInfo,
)
from superlearner.core.inspection import Inspection
from superlearner.errors import (
    CallTimeout,
    InvalidSpec,
    MethodRaised,
    NoConnection,
    NoProcess,
    NotDurable,
    ProcessDied,
    SandboxDown,
    SandboxFailed,
    SuperlearnerError,
)
from superlearner.otp.application import to_send
from superlearner.otp.lowlevel import warn_after_reload
from superlearner.otp.messages import safe_repr
from superlearner.otp.supervisor import is_behaviour
from superlearner.pickling.conversion.doubtful_edits import accepted_names
from superlearner.sandbox.actors.actor_class import is_private
from superlearner.sandbox.actors.server import with_setup
from superlearner.sandbox.calls.actor_messages import PROCESS, Invoke
from superlearner.sandbox.calls.ticketed import Ticketed, with_ticket
from superlearner.sandbox.payloads import payload
from superlearner.sandbox.payloads.changed_classes import own_reply, warn_once
from superlearner.sandbox.payloads.sent_sources import warn_of_changed_modules
from superlearner.sandbox.protocol.responses import unpack
from superlearner.sandbox.protocol.statuses import was_executed

if TYPE_CHECKING:
    from superlearner.otp.lowlevel import Pid
    from superlearner.otp.tracing import Trace, TraceEvent

__name__ = stored_as("cluster.client.sandbox_handle")

#: Timeout in seconds for inspecting a sandbox, after which it counts as unresponsive.
INSPECT_TIMEOUT = 10.0
#: Seconds for one page of an actor's failed calls, and for retrying or discarding them.
_PAGE_TIMEOUT = 5.0
_SETTLE_TIMEOUT = 20.0
#: Called with an `Operation` after each call made by this process, on the thread or loop that ran the call. Lessons
#: compare predictions with these results.
call_observers: list[Callable[[Operation], None]] = []


class StoredCheckpoint(TypedDict):
    """A checkpoint that has just been stored."""

    epoch: int
    seq: int
    #: The size in bytes.
    size: int
    #: The nodes that hold a replica.
    nodes: list[str]
    #: Which process's state could not be saved, and why.
    incomplete: NotRequired[str]
    #: Why the checkpoint is missing from the state directory, or from all other nodes.
    trouble: NotRequired[str]


class SandboxHandle(HasMode[Mode]):
    """All of `superlearner.Sandbox` except its ``cluster``, which belongs to the layer above."""

    def __init__(self, session: Session, id: str) -> None:
        self._session = session
        self.id = id

    def __repr__(self) -> str:
        return f"<Sandbox {self.id!r}>"

    def _repr_mimebundle_(self, include: Any = None, exclude: Any = None) -> dict[str, Any]:
        """Display the live panel in a notebook."""
        from superlearner.views.cluster_display import displayed

        return displayed(self)

    def __reduce__(self) -> NoReturn:
        raise TypeError(
            f"a Sandbox handle cannot be sent to another process: send its id, {self.id!r}; in another sandbox, "
            f"use call('{self.id}/counter', request)"
        )

    def __eq__(self, other: object) -> bool:
        return isinstance(other, SandboxHandle) and other.id == self.id and other._session is self._session

    def __hash__(self) -> int:
        return hash((id(self._session), self.id))

    @property
    def real(self) -> bool:
        """Whether it is an OS process, not a simulated one."""
        return self._session.real

    # -- Messages --------------------------------------------------------------------------------

    @awaitable_if_async
    def call(
        self,
        target: Any,
        request: Any,
        timeout: Duration | None = None,
        *,
        idempotent: bool = False,
        request_id: str | None = None,
    ) -> Any:
        """Send a request to a process and return its reply.

        Parameters
        ----------
        target
            A registered name, or a pid.
        request
            The argument of its ``handle_call``.
        timeout
            Seconds until `CallTimeout`; by default the setting ``superlearner.call-timeout`` (5). While the sandbox
            restarts or migrates, the call waits.
        idempotent
            Whether the request may be sent again if the connection breaks before the reply.
        request_id
            A string that you choose, unique to each request. The request then takes effect once, however often it is
            retried: by this call after a connection, node or OS process is lost, or by you with the same id.
            The sandbox stores the id and the reply in the same checkpoint as its process states. After a restart, a
            failover or a migration it therefore skips requests whose effects survived, and executes those whose
            effects were lost. A duplicate gets the stored reply, or waits for the request in progress. Ids are still
            remembered after a process crashes and, as in OTP, loses its state. A call whose reply is deferred with
            ``NoReply`` survives if the process keeps the sender in its state. A sandbox remembers an id
            for a day, and the last 1,000 replies for 10 minutes; see the settings ``superlearner.request-ids``.

        Raises
        ------
        NoProcess, ProcessDied, CallTimeout, NoConnection, NoSandbox, SandboxFailed
            Each says whether the request may have taken effect (``definite``).
        NotDurable
            The sandbox has ``durability="reply"``, and the effect could not be stored.
        RequestIdTaken
            The id was used for a different request, which may have taken effect; this one was not executed.
        ClassMismatch
            The request has another version of a class than the sandbox, and was not executed.
        RequestExpired
            The id was forgotten before a retry arrived; the request may have taken effect.
        ReplyEvicted
            The request was executed earlier, and its reply is no longer stored.
        NotSerializable, MessageTooLarge
            The request or reply cannot be serialised, or exceeds the setting ``superlearner.message-limit``.
        InvalidSpec
            The target is not a process address, or the timeout is not valid; nothing was sent.

        Examples
        --------
        >>> shop.call("counter", "increment")                                   # doctest: +SKIP
        1
        >>> shop.call("counter", "increment", request_id="order-17")            # doctest: +SKIP
        2
        >>> shop.call("counter", "increment", request_id="order-17")            # doctest: +SKIP
        2
        """
        seconds = call_timeout(timeout)
        limit = setting.get("call-timeout") if seconds is None else float(seconds)
        ticket = call_reports.new_ticket() if call_reports.listeners or recorded_task() else ""
        if request_id is None:
            work = self._request(
                "call", process_address(target), request, limit, ticket, idempotent=idempotent
            )
        else:
            once = (None, validate_request_id(request_id), request)
            work = self._request("once", process_address(target), once, limit, ticket, idempotent=True)
        if ticket:
            work = self._reported(work, "call", target, Ticketed(ticket, request), request_id)
        if call_observers:
            work = self._observed(work, target, request, request_id)
        return self._session.run(work)

    @awaitable_if_async
    def call_method(
        self,
        method: str,
        args: Iterable[Any] = (),
        kwargs: Mapping[str, Any] | None = None,
        *,
        timeout: Duration | None = None,
        request_id: str | None = None,
    ) -> Any:
        """Call a public method of the sandbox's actor by its name, and return its result.

        Unlike a call through the proxy from `Cluster.actor`, it takes a request id that you choose.

        Parameters
        ----------
        method
            The name of the method.
        args, kwargs
            Its positional and keyword arguments.
        timeout, request_id
            As for `call`.

        Raises
        ------
        MethodRaised
            The method raised an exception, which is this error's ``__cause__``.
        InvalidSpec
            The method is private, or the sandbox is not an actor; nothing was called.

        Examples
        --------
        >>> cluster.sandbox("cart").call_method("add", ["pear"], {"n": 2}, request_id="order-17")  # doctest: +SKIP
        2
        """
        if not isinstance(method, str) or not method.isidentifier() or is_private(method):
            raise InvalidSpec(f"{method!r} is not the name of a public method; nothing was called.")
        limit = setting.get("call-timeout") if timeout is None else wait_seconds(timeout)
        id = None if request_id is None else validate_request_id(request_id)
        arguments = _pickled_arguments((tuple(args), dict(kwargs or {})))
        return self._session.run(self._invoke(Invoke(method, arguments), limit, id))

    @awaitable_if_async
    def cast(self, target: Any, message: Any) -> None:
        """Send a message to a process's ``handle_cast``; no reply, and no error if there is no such process.

        If the sandbox's queue is full, the message is dropped, and the alert ``overload`` fires. One that arrives
        during a migration is dropped too, and counted in a ``messages_dropped`` event.

        Parameters
        ----------
        target
            A registered name, or a pid.
        message
            The argument of its ``handle_cast``.

        Examples
        --------
        >>> shop.cast("counter", "reset")                                       # doctest: +SKIP
        """
        return self._session.run(self._post("cast", process_address(target), message))

    @awaitable_if_async
    def send(self, target: Any, message: Any) -> None:
        """Send a message to a process's ``handle_info``; no reply, and no error if there is no such process.

        Parameters
        ----------
        target
            A registered name, or a pid.
        message
            The argument of its ``handle_info``.

        Examples
        --------
        >>> shop.send("counter", "tick")                                        # doctest: +SKIP
        """
        return self._session.run(self._post("send", process_address(target), message))

    # -- Monitoring --------------------------------------------------------------------------------

    @awaitable_if_async
    def info(self) -> SandboxInfo:
        """Return the sandbox's registry entry with its newest telemetry.

        Examples
        --------
        >>> info = shop.info()                                                  # doctest: +SKIP
        >>> info.status, info.node                                              # doctest: +SKIP
        ('running', 'alpha')
        """
        return self._session.ask("sandbox", sandbox=self.id)

    @awaitable_if_async
    def tree(self) -> ProcessInfo:
        """Return the supervision tree, from its root."""
        return self._command("tree")

    @awaitable_if_async
    def processes(self) -> list[ProcessInfo]:
        """Return all processes, including those outside the supervision tree."""
        return self._command("processes")

    @awaitable_if_async
    def process(self, target: Any) -> ProcessInfo:
        """Return one process; raise `NoProcess` if it does not exist.

        Parameters
        ----------
        target
            A registered name, or a pid.

        Examples
        --------
        >>> shop.process("counter").restarts                                    # doctest: +SKIP
        0
        """
        return self._command("process", process_address(target))

    @awaitable_if_async
    def get_state(self, target: Any) -> Any:
        """Return a copy of a process's state.

        Parameters
        ----------
        target
            A registered name, or a pid.

        Examples
        --------
        >>> shop.call("counter", "increment")                                   # doctest: +SKIP
        1
        >>> shop.get_state("counter")                                           # doctest: +SKIP
        1
        """
        return self._command("get_state", process_address(target))

    @awaitable_if_async
    def inspect(self, target: Any = None, expand: Iterable[str] = (), timeout: Duration = 2.0) -> Inspection:
        """Describe a process: its state as rows of text, its queue, links, monitors, timers and running calls.

        Unlike `get_state`, this copies no state and waits for no call. So it works for a state of any size, for one
        that cannot be pickled, and while a method or handler blocks; it may show a change that is half done. It runs
        none of the state's code, such as a property or ``__repr__``.

        Parameters
        ----------
        target
            A registered name, or a pid; by default the actor, or else the oldest GenServer.
        expand
            The ``path`` of each row to open. A level has 50 rows and one for the rest, whose opening doubles the level;
            at most 5,000 values are returned.
        timeout
            Seconds until `CallTimeout`.

        Raises
        ------
        NoProcess, NoSandbox, SandboxDown, SandboxFailed
            There is nothing to inspect.
        CallTimeout
            The sandbox is paused or unreachable, or is in native code that does not return to Python. On Windows and
            in a simulation, a handler that blocks the event loop has the same effect.

        Examples
        --------
        >>> [(row.key, row.text) for row in cluster.sandbox("cart").inspect(expand=["items"]).state]  # doctest: +SKIP
        [('items', 'dict, 1 item'), ("'pear'", '2')]
        """
        address = None if target is None else process_address(target)
        paths = frozenset([expand] if isinstance(expand, str) else map(str, expand))
        return self._session.run(self._inspect(pickle.dumps((address, paths)), wait_seconds(timeout)))

    @awaitable_if_async
    def events(self, since: int = 0, kind: str | None = None) -> list[Event]:
        """Return the sandbox's events after sequence number `since`, optionally filtered by kind."""
        validate_filter(since, kind)
        return self._session.ask("events", since=since, kind=kind, sandbox=self.id)

    @awaitable_if_async
    def logs(self) -> str:
        """Return the tail of the sandbox's standard output and standard error."""
        return self._session.run(
            self._request("instance", "logs", ((), {}), INSPECT_TIMEOUT, idempotent=True)
        )

    @awaitable_if_async
    def trace(self, duration: Duration = 2.0) -> list[TraceEvent]:
        """Record the messages between the sandbox's processes for `duration` seconds, and return them."""
        duration = wait_seconds(duration, "duration")
        limit = duration + INSPECT_TIMEOUT
        return self._command("trace", duration=duration, timeout=limit)

    @awaitable_if_async
    def start_trace(
        self, duration: Duration = 60.0, limit: int = 1000, only: Iterable[Any] | None = None
    ) -> str:
        """Start recording messages between the sandbox's processes; return the id of the trace.

        The recording stops after `duration` seconds (one hour at most) or `limit` events (10,000 at most). The
        trace is kept until `stop_trace`, or until the sandbox's OS process exits. `only`: names or pids; record only
        the messages of these processes.
        """
        chosen = None if only is None else [process_address(target) for target in only]
        return self._command("start_trace", wait_seconds(duration, "duration"), limit, chosen)

    @awaitable_if_async
    def read_trace(self, id: str, since: int = 0) -> Trace:
        """Return a running or finished trace without its first `since` events; raise `NoTrace` if it does not exist."""
        return self._command("read_trace", id, since)

    @awaitable_if_async
    def stop_trace(self, id: str) -> Trace:
        """Stop a trace, delete it, and return it with all its events."""
        return self._command("stop_trace", id)

    # -- Processes -----------------------------------------------------------------------------------

    @awaitable_if_async
    def replace_state(self, target: Any, value: Any) -> Any:
        """Replace a process's state, between two messages."""
        return self._command("replace_state", process_address(target), value)

    @awaitable_if_async
    def kill(self, target: Any, reason: Any = "kill") -> None:
        """Send an exit signal to a process, without waiting for its effect; `terminate` waits.

        Parameters
        ----------
        target
            A registered name, or a pid.
        reason
            The reason in the signal; ``"kill"`` cannot be trapped.

        Examples
        --------
        >>> shop.kill("counter")                                                # doctest: +SKIP
        """
        return self._command("kill", process_address(target), reason)

    @awaitable_if_async
    def terminate(self, target: Any, reason: Any = "kill", timeout: Duration = 5.0) -> Any:
        """Send an exit signal as `kill` does, wait until the process has exited, and return its exit reason.

        Raises
        ------
        NoProcess
            The process does not exist; nothing was done.
        NotEnded
            The process is still running after `timeout` seconds, for example because it traps exits.
        """
        timeout = wait_seconds(timeout)
        limit = timeout + INSPECT_TIMEOUT
        return self._command("terminate", process_address(target), reason, timeout, timeout=limit)

    @awaitable_if_async
    def crash(self, target: Any, reason: Any = "crash", timeout: Duration = 5.0) -> Any:
        """Crash a process as if its own code had raised ``Exit(reason)``; wait for it and return its exit reason.

        Raises `NoProcess`, or `NotEnded` if it is still running after `timeout` seconds.
        """
        timeout = wait_seconds(timeout)
        limit = timeout + INSPECT_TIMEOUT
        return self._command("crash", process_address(target), reason, timeout, timeout=limit)

    @awaitable_if_async
    def suspend(self, target: Any) -> None:
        """Stop a process from handling messages until `resume`; they wait in its mailbox."""
        return self._command("suspend", process_address(target))

    @awaitable_if_async
    def resume(self, target: Any) -> None:
        """Let a suspended process handle messages again."""
        return self._command("resume", process_address(target))

    @awaitable_if_async
    def reload(self, new_app: Any, *, accept_edits: Iterable[type | str] = ()) -> None:
        """Load a new version of the application, keeping process states; roll back if that fails.

        A process whose class has a different ``version`` converts its state with ``code_change``. Later restarts, on
        any node, use the new version.

        For an actor, pass the new class; the object keeps its attributes.

        Stored objects get the classes and functions that their names refer to in this program, as if they were pickled
        and loaded. An installed package is upgraded by `restart` instead.

        A bare GenServer class stands for one child with default options. `ReloadFailed` is raised if that would drop a
        child's ``recover=True`` or rename a running child; pass the full ``child(...)`` instead.

        Processes missing from the new version are stopped, with an alert if they had a state; `roll_back` restarts them
        with their states.

        Parameters
        ----------
        new_app
            A supervisor spec, a behaviour class or an import path, as for `create_sandbox`; or an actor's class.
        accept_edits
            The classes, or the names of classes and functions, whose edits are meant although they would be refused.

        Raises
        ------
        ReloadFailed
            The new version was refused; the old one keeps serving.

        Notes
        -----
        "Reload reference" in the manual has the rules, and lists the edits that are refused.

        In a running thread or task, ``self`` has the live attributes of the actor, unless its class has a start hook
        or pickling hooks, which should start such work again. Weak references, dict views and queues refer to the
        live objects.

        A reload succeeds with a warning, which is also in the ``application_reloaded`` event, if a generator, a base
        class or a validator still uses an earlier definition, or a package that the sandbox uses has changed on disk.

        Examples
        --------
        >>> counter = cluster.actor(Counter, 41, name="counter")                # doctest: +SKIP
        >>> cluster.sandbox("counter").reload(CounterWithReset)                 # doctest: +SKIP
        >>> counter.n                                                           # doctest: +SKIP
        41
        """
        accepted = accepted_names(accept_edits)

        def steps() -> Steps[None]:
            if (yield waits_for_code(self._session, self.id)):
                yield from Resumption(self._session, new_app, accepted).run(self.id)
            else:
                prepared = yield self._prepare_reload(new_app)
                yield self._reload(*prepared, accepted=accepted)

        return self._session.run_steps(steps())

    @awaitable_if_async
    def start_child(self, supervisor: Any, spec: Any) -> Pid | None:
        """Start a child under a supervisor and return its pid; None if its ``init`` returned ``Ignore()``."""
        return self._command("start_child", process_address(supervisor), spec, timeout=60.0)

    @awaitable_if_async
    def terminate_child(self, supervisor: Any, id_or_pid: Any) -> None:
        """Terminate a child; its spec stays, except under a dynamic supervisor."""
        return self._command("terminate_child", process_address(supervisor), _plain(id_or_pid), timeout=60.0)

    @awaitable_if_async
    def restart_child(self, supervisor: Any, id: Any) -> Pid | None:
        """Restart a terminated child and return its pid."""
        return self._command("restart_child", process_address(supervisor), id, timeout=60.0)

    @awaitable_if_async
    def delete_child(self, supervisor: Any, id: Any) -> None:
        """Delete the spec of a terminated child."""
        return self._command("delete_child", process_address(supervisor), id)

    @awaitable_if_async
    def which_children(self, supervisor: Any) -> list[ChildInfo]:
        """Return a supervisor's children, in start order."""
        return self._command("which_children", process_address(supervisor))

    @awaitable_if_async
    def count_children(self, supervisor: Any) -> ChildCounts:
        """Count a supervisor's children."""
        return self._command("count_children", process_address(supervisor))

    @awaitable_if_async
    def change_supervisor(
        self,
        supervisor: Any,
        strategy: Strategy | None = None,
        max_restarts: int | None = None,
        max_seconds: Duration | None = None,
    ) -> None:
        """Change the strategy or restart intensity of a running supervisor; None keeps an option as it is.

        The change applies from the supervisor's next decision on. It is part of checkpoints, so it survives a
        restart of the OS process, a migration and a failover, if the newest checkpoint includes it. It is lost when the
        supervisor itself is restarted by its own supervisor, or when the application is reloaded: then the spec's
        options apply.

        Raises
        ------
        InvalidSpec
            A supervisor of this kind does not have that option; nothing was changed.
        """
        return self._command(
            "change_supervisor", process_address(supervisor), strategy, max_restarts, as_seconds(max_seconds)
        )

    @awaitable_if_async
    def pause_supervision(self, supervisor: Any) -> None:
        """Stop a supervisor from restarting children until `resume_supervision`; it still serves requests.

        The pause is not part of checkpoints: a restart, a migration or a failover ends it and starts all children.
        """
        return self._command("pause_supervision", process_address(supervisor))

    @awaitable_if_async
    def resume_supervision(self, supervisor: Any) -> list[Any]:
        """End the pause: handle the children that exited meanwhile, and return their ids in start order."""
        return self._command("resume_supervision", process_address(supervisor))

    # -- Lifecycle ---------------------------------------------------------------------------------------

    @awaitable_if_async
    def checkpoint(self) -> StoredCheckpoint:
        """Take a checkpoint now; return its epoch, seq, size in bytes, and the nodes that hold a replica.

        If the state of a process cannot be saved, ``incomplete`` says which and why. After a restart that process
        starts fresh, and migration is refused. If the checkpoint is missing from the state directory (a full disk,
        for example) or from all other nodes, ``trouble`` says why.

        Raises
        ------
        CheckpointFailed
            It could not be taken, for example because the sandbox does not respond; the previous one stays valid.

        Examples
        --------
        >>> shop.checkpoint()["nodes"]                                          # doctest: +SKIP
        ['alpha', 'beta', 'gamma']
        """
        return self._session.ask("checkpoint", sandbox=self.id)

    @awaitable_if_async
    def checkpoints(self, timeout: Duration = 3.0) -> CheckpointListing:
        """Return the checkpoints on the nodes and in ``state_dir``, newest first, and which did not respond.

        A checkpoint that did not load is *set aside*, so that it can be restored once the cause is fixed.

        A checkpoint is also set aside if it has the state of a child that the application did not start, for example
        because the child's id has changed. Restoring it before that is fixed restores only the other children, and it
        stays set aside.

        ``checkpoints().found`` lists such checkpoints with ``set_aside=True``. They are stored and replicated with
        the current state, do not count towards ``keep``, and are copied in each migration and failover. Each stays
        until you restore it, or reset or destroy the sandbox. A sandbox sets aside at most 8 checkpoints; after that,
        a new one replaces the latest of them, with an alert. A checkpoint whose bytes are damaged is not set aside.
        If the newest one has no replica and its file cannot be read, as after an I/O error, the sandbox fails instead
        of overwriting it, whatever its durability.
        """
        return self._session.ask("checkpoints", sandbox=self.id, timeout=wait_seconds(timeout))

    @awaitable_if_async
    def restore(self, epoch: int, seq: int) -> StoredCheckpoint:
        """Restart the OS process with the states of an earlier checkpoint; return the new checkpoint.

        The current state is saved as a checkpoint first, if the sandbox responds, so that it can be restored too.
        A failed or stopped sandbox is started from the checkpoint.

        Raises
        ------
        CheckpointFailed
            There is no such checkpoint (nothing was done), or the application does not start from it (it continues
            with its current state).
        """
        return self._session.ask("restore", sandbox=self.id, epoch=epoch, seq=seq)

    @awaitable_if_async
    def versions(self) -> list[ApplicationVersion]:
        """Return the application's versions, oldest first, since the sandbox or the control plane was started."""
        return self._session.ask("versions", sandbox=self.id)

    @awaitable_if_async
    def roll_back(self, version: int | None = None, *, accept_edits: Iterable[type | str] = ()) -> None:
        """Reload an earlier version of the application; see `reload`.

        By default, that is the version that ran before the current one, skipping those that were rolled back. Stored
        objects get the classes that the sandbox had then; if it had no version of one, the rollback is refused.

        If a ``code_change`` has converted a state since then, the earlier class needs its own ``code_change`` to
        convert it back. `accept_edits` is as for `reload`.

        Raises
        ------
        InvalidSpec
            There is no such version; nothing was changed.
        ReloadFailed
            The application refused it, for example in ``code_change``, or a class cannot convert its state back;
            it continues unchanged.
        """
        if not isinstance(version, int | None):
            raise InvalidSpec(f"version={version!r} must be a version number; nothing was changed.")
        accepted = accepted_names(accept_edits)
        return self._session.run(
            self._change_version("roll_back", version=version, timeout=60.0, accepted=accepted)
        )

    @awaitable_if_async
    def restart(self, *, skip_call: bool = False) -> SandboxInfo:
        """Restart the sandbox's OS process from a new checkpoint, or from the newest one if it does not respond.

        Calls that do not finish in time raise `ProcessDied`. A ``messages_dropped`` event counts the casts and sends
        that the new checkpoint lacks.

        A restart imports installed packages again, but keeps the code that was pickled by value. It warns if the file
        of such a module has changed; use `reload` for that.

        Parameters
        ----------
        skip_call
            Frees an actor that hangs in a stored call or timer, which an ordinary restart would repeat. Unless that
            still finishes in time, its changes to the state are undone. ``failed_calls()`` lists a stored call once its
            sender has sent it again, and a timer if the actor is durable. If neither is running, this has no effect.

        Examples
        --------
        >>> shop.restart().status                                               # doctest: +SKIP
        'running'
        """
        return self._session.run(self._restart(skip_call=skip_call))

    @awaitable_if_async
    def reset(self) -> SandboxInfo:
        """Discard the state of a failed or stopped sandbox and start it from scratch, for example after `StateLost`.

        If its group has failed, the group restarts; the status stays ``failed`` while another member cannot start.

        Raises
        ------
        InvalidSpec
            The sandbox is running; nothing was changed.
        """
        return self._session.ask("reset", sandbox=self.id)

    @awaitable_if_async
    def migrate(self, node: str = "auto") -> Migration:
        """Migrate the sandbox with its state to another node; on failure it keeps running on its current node.

        Calls wait during the migration; handles and proxies stay valid.

        Parameters
        ----------
        node
            The name of the target node, or ``"auto"`` to choose one by the sandbox's placement strategy.

        Returns
        -------
        Migration
            Its ``source`` and ``target``, and the seconds for which callers had to ``pause``.

        Raises
        ------
        MoveFailed, NoPlacement, UnknownNode
            The sandbox was not migrated.

        Examples
        --------
        >>> shop.migrate("beta").target                                         # doctest: +SKIP
        'beta'
        """
        return self._session.ask("move", sandbox=self.id, node=node)

    @awaitable_if_async
    def stop(self) -> None:
        """Stop a sandbox that is not durable, and delete its checkpoints, as `Cluster.destroy_sandbox` does.

        Raises
        ------
        InvalidSpec
            The sandbox is durable; nothing was changed.
        """
        return self._session.run(self._stop())

    # -- Implementation ---------------------------------------------------------------------------------

    async def _stop(self) -> None:
        ask = self._session.transport.ask
        if (await ask("spec", sandbox=self.id)).checkpoint.durability == "reply":
            raise InvalidSpec(
                f"Sandbox {self.id!r} is durable, and stop() would delete its state; nothing was changed. To delete "
                f"it, call cluster.destroy_sandbox({self.id!r}). To restart it with its state, call restart()."
            )
        await ask("destroy", sandbox=self.id)

    def _request(
        self,
        verb: str,
        target: Any,
        request: Any,
        timeout: float,
        ticket: str = "",
        *,
        idempotent: bool = False,
    ) -> Coroutine[Any, Any, Any]:
        # Hot path: return the transport's coroutine instead of wrapping it.
        body = validation.serialized_message(request)
        if ticket:
            body = with_ticket(body, ticket)
        if self._session.output.in_notebook and verb in {"call", "once"}:
            self._session.output.follow(self.id)
        return self._session.transport.request(
            verb, self.id, target, body, timeout=timeout, idempotent=idempotent
        )

    def _call_privately(self, target: Any, request: Any, timeout: float) -> Any:
        """Like `call`, but a crash that the request causes is logged without it."""
        work = self._request("ask", process_address(target), (None, request), timeout)
        return self._session.run(work)

    def _pin_checkpoints(self, again: list[tuple[int, int]]) -> Any:
        """Keep checkpoints restorable for a while, see `Instance.pin_checkpoints`."""
        work = self._request("instance", "pin_checkpoints", ((again,), {}), INSPECT_TIMEOUT, idempotent=True)
        return self._session.run(work)

    async def _inspect(self, request: bytes, timeout: float) -> Any:
        with contextlib.suppress(CallTimeout):
            arguments = (request, timeout)
            response = await self._request("instance", "inspect", (arguments, {}), timeout, idempotent=True)
            if response is not None:
                return unpack(*response)
        error = CallTimeout(self.id, timeout)
        error.definite = True
        error.advice = (
            "It may be paused, unreachable, or busy in native code. Check the active faults and its log."
        )
        raise error

    async def _restart(self, *, skip_call: bool) -> Any:
        if skip_call:
            try:
                with contextlib.suppress(SandboxDown, SandboxFailed):  # no call is running
                    await self._request("instance", "skip_call", ((), {}), INSPECT_TIMEOUT, idempotent=True)
            except CallTimeout as error:
                error.target = f"the node of {self.id}"
                error.advice = error.plain_advice = (
                    "The sandbox was not restarted, but its running call may have been skipped. "
                    "Restart it without skip_call, or migrate it to a node that this client can reach."
                )
                raise
        info = await self._session.transport.ask("restart", sandbox=self.id)
        if self.real:  # a simulated run must not depend on files
            with contextlib.suppress(SuperlearnerError):  # the restart has succeeded
                application = await self._session.transport.ask("application", sandbox=self.id)
                warn_of_changed_modules(self.id, application)
        return info

    def _is_in_stored_call(self) -> Any:
        work = self._request("instance", "is_in_stored_call", ((), {}), INSPECT_TIMEOUT, idempotent=True)
        return self._session.run(work)

    def _failed_page(self, request: PageRequest) -> Any:
        return self._session.run(self._read_failed(request))

    def _settle_call(self, id: str, *, retry: bool) -> Any:
        return self._session.run(self._settle_one(id, retry=retry))

    async def _read_failed(self, request: PageRequest) -> Page:
        page: Page = await self._inspect(pickle.dumps(request), _PAGE_TIMEOUT)
        return page

    async def _settle_one(self, id: str, *, retry: bool) -> bool:
        return bool(await self._settle([id], retry=retry))

    async def _settle(self, ids: list[str], *, retry: bool) -> Any:
        """Retry or discard failed calls, and return the ids of those that were kept.

        Only the user repeats this, as a second attempt would find none.
        """
        try:
            return await self._request("command", "settle_calls", ((ids,), {"retry": retry}), _SETTLE_TIMEOUT)
        except (CallTimeout, NoConnection, NotDurable, ProcessDied) as error:
            error.advice = "It may have taken effect, or still do so; repeating it is harmless."
            if isinstance(error, CallTimeout):
                error.advice += f" The actor saves it once its running method has returned. {IF_HANGING}"
            raise

    async def _invoke(self, request: Invoke, timeout: float, id: str | None) -> Any:
        ticket = call_reports.new_ticket() if call_reports.listeners or recorded_task() else ""
        if id is None:
            work = self._request("call", PROCESS, request, timeout, ticket)
        else:
            work = self._request("once", PROCESS, (None, id, request), timeout, ticket, idempotent=True)
        if ticket:
            work = self._reported(work, "call", PROCESS, Ticketed(ticket, request), id)
        try:
            reply = await work
        except NoProcess as error:
            if error.code != NoProcess.code:  # the whole sandbox is missing
                raise
            raise InvalidSpec(
                f"{self.id!r} is not an actor; nothing was called. Send a message to one of its processes instead."
            ) from None
        kind, body, *in_arguments = reply
        result, in_result = returned_by(self._session.transport, payload.loads_comparing, body, "the result")
        if kind == "value":
            result = own_reply(self.id, result, in_result)
        warn_once(self.id, chain(*in_arguments, in_result))
        if kind == "refused":
            raise result
        if kind == "error":
            summary = f"{type(result).__name__}: {safe_repr(result, str)}".removesuffix(": ")
            raise MethodRaised(request.method, summary) from result
        return result

    async def _observed(
        self, work: Coroutine[Any, Any, Any], target: Any, request: Any, id: str | None
    ) -> Any:
        ended = partial(
            Operation,
            "client",
            "call",
            request,
            invoked=unix_time(),
            subject=f"{self.id}/{target}",
            request_id=id,
        )
        try:
            value = await work
        except Exception as error:
            outcome: Outcome = "failed" if getattr(error, "definite", False) else "unknown"
            _notify_observers(ended(outcome=outcome, reason=getattr(error, "code", type(error).__name__)))
            raise
        _notify_observers(ended(completed=unix_time(), value=value))
        return value

    def _post(self, verb: str, target: Any, message: Any) -> Coroutine[Any, Any, None]:
        body = validation.serialized_message(message, "the message")
        if self._session.output.in_notebook:
            self._session.output.follow(self.id)
        if not (call_reports.listeners or recorded_task()):
            return self._session.transport.post(verb, self.id, target, body)
        ticket = call_reports.new_ticket()
        work = self._session.transport.post(verb, self.id, target, with_ticket(body, ticket))
        return self._reported(work, verb, target, Ticketed(ticket, message))

    def _reported(
        self, work: Coroutine[Any, Any, Any], verb: str, target: Any, message: Any, id: str | None = None
    ) -> Coroutine[Any, Any, Any]:
        if task := recorded_task():
            return TaskReports.of(self._session).reported(
                task, work, verb, f"{self.id}/{target}", message, id
            )
        transport = self._session._transport  # noqa: SLF001 - if the session is closed, `work` raises
        return call_reports.reported(work, transport, verb, f"{self.id}/{target}", message, id)

    def _json_state(self, target: Any, *, attributes: bool) -> Any:
        """Return a process's state as a `JsonValue`, without a copy of it in this process."""
        return self._command("get_json_state", process_address(target), attributes=attributes)

    def _command(self, verb: str, *args: Any, timeout: float = INSPECT_TIMEOUT, **kwargs: Any) -> Any:
        return self._session.run(self._request("command", verb, (args, kwargs), timeout))

    def _reload(
        self,
        app: Any,
        *names: tuple[str, str],
        replaces: str | None = None,
        accepted: Sequence[str] = (),
        application: bytes = b"",
    ) -> Coroutine[Any, Any, Any]:
        body = reload_request(app, names)
        following = None if application else next_version(app, names)

        async def send() -> None:
            version = application
            if following is not None:
                version = following(await self._session.transport.ask("application", sandbox=self.id))
            await self._change_version(
                "reload",
                body=body,
                application=version,
                timeout=60.0,
                replaces=replaces,
                accepted=list(accepted),
            )

        return send()

    async def _prepare_reload(self, new_app: Any) -> list[Any]:
        """Return the application, and the names of stored classes and functions, which it may not all refer to."""
        found = [await self._new_version(new_app)]
        with contextlib.suppress(SuperlearnerError):  # the reload reports why the sandbox does not respond
            ids = await self._request("command", "class_ids", ((), {}), INSPECT_TIMEOUT)
            found += [id.name for id in ids if not id.number]
            found += await self._request("command", "stored_names", ((), {}), 60.0)
        return found

    async def _change_version(self, verb: str, **fields: Any) -> Any:
        try:
            self._check_change(*await self._session.transport.ask(verb, sandbox=self.id, **fields))
        except CallTimeout as error:
            error.advice = (
                f"It may still take effect. inspect() shows what the sandbox is running. {IF_HANGING}"
            )
            raise

    def _check_change(self, status: int, answer: Any) -> None:
        try:
            found, _ = unpack(status, answer, self.id)
            warn_after_reload(found)
        except NotDurable as error:
            outcome = "succeeded, so do not repeat it" if was_executed(status, answer) else "failed"
            error.advice = error.advice.replace(
                NotDurable.advice,
                f"The reload {outcome}. Calls fail until a checkpoint succeeds; afterwards, check versions().",
            )
            raise

    async def _new_version(self, new_app: Any) -> Any:
        """Return the application to be sent; a plain class is the new class of an actor."""
        if isinstance(new_app, type) and not is_behaviour(new_app):
            stored = await self._session.transport.ask("application", sandbox=self.id)
            with contextlib.suppress(Exception):  # its code cannot be loaded here
                old = payload.loads(stored, "the application")
                if (actor := with_setup(old, factory=new_app)) is not None:
                    return actor
        return to_send(new_app)


def _pickled_arguments(arguments: Any) -> bytes:
    """Pickle a method's arguments. A request id is checked against these bytes, so equal literals must pickle alike."""
    file = io.BytesIO()
    try:
        _LiteralPickler(file).dump(arguments)
    except pickle.PicklingError, ValueError, RecursionError:  # not literals, or they contain themselves
        return payload.dumps(arguments, "the arguments", cached=False)
    return file.getvalue()


class _LiteralPickler(pickle.Pickler):
    """Pickles built-in values, without recording which of them are the same object."""

    def __init__(self, file: io.BytesIO) -> None:
        super().__init__(file, protocol=5)
        self.fast = True

    def reducer_override(self, obj: Any) -> NoReturn:
        raise pickle.PicklingError


def _notify_observers(operation: Operation) -> None:
    for observe in call_observers:
        observe(operation)


def _plain(target: Any) -> Any:
    """Return a child's id or a process address in serialisable form; a pid becomes a string."""
    return target if isinstance(target, str | int | tuple) else str(target)
