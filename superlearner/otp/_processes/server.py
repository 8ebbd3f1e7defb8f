"""The process of a GenServer: handles the messages in its mailbox, one at a time.

Plain handlers are called directly from the event loop, without a task; only ``async`` handlers get one.
"""

import asyncio
import pickle
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any

from superlearner._util.durations import as_seconds, is_wait
from superlearner.core.childspec import BareChild, ChildSpec
from superlearner.core.durability.state_versions import StateVersion
from superlearner.core.supervision.restart import is_normal, should_restart
from superlearner.errors import BadReturn
from superlearner.otp._pid import Done, Pid
from superlearner.otp._processes.attribute_check import AttributeCheck
from superlearner.otp._processes.brief import brief, head
from superlearner.otp._processes.callback_check import class_findings, explain_refusal, explain_state
from superlearner.otp._processes.class_host import ClassHost
from superlearner.otp._processes.code_change import (
    after_code_change,
    converts,
    refusal,
    unfit_objects,
    why_doubtful,
    why_unfit,
)
from superlearner.otp._processes.excerpts import public_reason, public_repr
from superlearner.otp._processes.handler_savepoints import HandlerSavepoints
from superlearner.otp._processes.kernel import Kernel, label
from superlearner.otp._processes.private_calls import PrivateCaller, PrivateExit
from superlearner.otp._processes.process import (
    CALL,
    CAST,
    INFO,
    SYSTEM,
    TRACED,
    Process,
    Sender,
    discard,
    is_async,
)
from superlearner.otp._processes.slow_calls import SLOW_CALL
from superlearner.otp.genserver import GenServer
from superlearner.otp.messages import (
    ABSENT,
    Exit,
    ExitSignal,
    Ignore,
    NoReply,
    Reply,
    Stop,
    Timeout,
    exit_reason,
    normalize_reason,
    one_line,
)
from superlearner.pickling.savepoints.outside_data import OutsideData, Snapshot

#: Maximum number of messages that a process handles before it yields to others.
_TURN = 500
#: Seconds between calls of `Kernel.on_long_turn`.
_LONG_TURN = 0.1
#: The handlers whose exceptions reach no caller.
_WITHOUT_CALLER = ("handle_cast", "handle_info", "handle_continue")

_NEW_STATE = "the new state (a state of None is NoReply(None)), NoReply(state) or Stop(reason)"
_ANSWER = "Reply(value, state), NoReply(state) or Stop(reason, reply=...)"
_WHY_NONE = "None can come from a missing return, a message that no case matches, or a call such as append()"
_ONE_VALUE = "This request was a single string; where a case expects several values, send a tuple"
_FIRST = "the initial state (a state of None is NoReply(None)), NoReply(state), Ignore() or Stop(reason)"
_CHANGED = "the new state (a state of None is NoReply(None)), or Stop(reason) to keep the old one"
#: Types that can only be a new state, which needs no further checks.
_PLAIN_STATES = frozenset({bool, bytes, dict, float, frozenset, int, list, set, str, tuple})
#: Types that are never a state; nor are these classes themselves, returned without parentheses.
_NO_STATES = (Reply, NoReply, Ignore, Stop, Done)


class ServerProcess(Process):
    def __init__(self, kernel: Kernel, spec: ChildSpec, *, parent: Pid, path: tuple[Any, ...] | None) -> None:
        super().__init__(kernel, id=spec.id, parent=parent, path=path, behaviour=spec.start.__name__)
        self.spec = spec
        self.trapping = bool(getattr(spec.start, "trap_exit", False))
        self.state: Any = None
        #: The type of the last state that did not come from a handler.
        self.initial_type: type = type(None)
        self.version = StateVersion(getattr(spec.start, "version", None))
        if path in kernel.state_versions and kernel.state_versions[path].is_current(self.version.current):
            self.version = kernel.state_versions[path]
        #: `version` as checkpoints store it; None until the first one needs it.
        self.pickled_version: bytes | None = None
        self._continuation: Any = ABSENT
        self._terminating = False
        #: Whether it exits so that a restart from the checkpoint undoes a refused call.
        self._undoes_call = False
        #: The caller of the latest call.
        self._caller: Pid | None = None
        #: Sends the reply of ``Stop(reply=...)``, after `terminate`.
        self._final_reply: Callable[[], None] | None = None
        self._timeout: float | None = None
        self._timer: asyncio.TimerHandle | None = None
        #: Reports data that its handlers keep on ``self``; None before it runs.
        self.attribute_check: AttributeCheck | None = None
        self.savepoints = HandlerSavepoints(kernel)

    # -- Start ------------------------------------------------------------------------------------

    async def begin(self) -> tuple[str, Any]:
        """Run `init` and return ("ok", None), ("ignore", None) or ("error", reason)."""
        self.context.run(self._init)
        return self.outcome or await self.start_outcome()

    def _init(self) -> None:
        self.current = "init"
        try:
            server: GenServer = self.spec.start()
            self.adopt(server)
            result = server.init(*self.spec.args)
        except BaseException as error:
            self._explain(self.spec.start, error)
            self._start_ended("error", exit_reason(error))
            return
        self._when_done(result, self._initialised)

    def adopt(self, server: GenServer) -> None:
        self.server = server
        self._on_call = server.handle_call
        self._on_cast = server.handle_cast
        self._on_info = server.handle_info
        self.savepoints.forget_classes()
        #: None for an actor, whose turns watch that data.
        self._outside = None if isinstance(server, ClassHost) else OutsideData(type(server), server)
        for finding in class_findings(type(server)):
            self.kernel.misuse.report(finding)

    def _explain(self, cls: Any, error: BaseException) -> None:
        if finding := explain_refusal(cls, error):
            self.kernel.misuse.report(finding)

    def set_version(self, version: StateVersion) -> None:
        self.version = version
        self.pickled_version = None
        if self.path is None:
            return
        if version.compatible or version.converted_from or version.ambiguous:
            self.kernel.state_versions[self.path] = version
        else:
            self.kernel.state_versions.pop(self.path, None)

    def _when_done(self, result: Any, then: Callable[[Any], Any]) -> None:
        if is_async(result):
            self.run_async(result, then)
        else:
            then(result)

    def _initialised(self, result: Any) -> None:
        if self.dead:
            return
        match result:
            case Ignore():
                self._start_ended("ignore", "normal")
            case Stop(reason=reason):
                self._start_ended("error", reason)
            case _:
                if self._take_state(result, "init", _FIRST):
                    self._restore_or_run()

    def _restore_or_run(self) -> None:
        saved = self.kernel.saved_states.pop(self.path, None) if self.path is not None else None
        if saved is None:
            self._run()
            return
        try:
            result = self._restore(saved)
        except BaseException as error:
            self._start_ended("error", exit_reason(error))
            return
        self._when_done(result, self._restored)

    def _restore(self, saved: Callable[[], Any]) -> Any:
        if isinstance(self.server, ClassHost):
            return self.server.load(saved, self.state)
        cls = type(self.server)
        classes = self.kernel.restored_classes
        state = saved()
        if pickled := self.kernel.saved_versions.pop(self.path or (), None):
            stored = StateVersion(*pickle.loads(pickled))
            if not stored.is_current(cls.version):
                classes.check(state, cls, has_hook=converts(cls))
                return self._restore_other_version(state, stored)
            if doubt := why_doubtful(stored, cls):
                raise refusal(doubt, cls)
            self.set_version(stored)
        classes.check(state, cls)
        return self.server.restore(self._with_own_classes(state), self.state)

    def _with_own_classes(self, state: Any) -> Any:
        """Convert a state from before a reload; refuse it if it does not fit."""
        classes = self.kernel.restored_classes
        try:
            return classes.convert(state)
        except Exception as error:
            if not (names := ", ".join(classes.mixed_in(state))):
                raise unfit_objects(error) from error
            # It ran like this in an earlier release, and must run so that its keys can be merged.
            reason = f"{label(self)} was restored with several definitions of {names}: {error}"
            advice = "Reload the application to convert the stored objects."
            self.kernel.record("state_at_risk", reason=reason, detail={"risk": "classes", "advice": advice})
            return state

    async def _restore_other_version(self, state: Any, stored: StateVersion) -> Any:
        cls = type(self.server)
        if (unfit := why_unfit(stored, cls)) is not None:
            raise refusal(unfit, cls)
        classes = self.kernel.restored_classes
        try:
            with suppress(TypeError):  # `code_change` may replace what does not fit
                state = classes.convert(state, has_hook=converts(cls))
            result = self.server.code_change(stored.current, state)
            state = classes.convert(changed_state(cls, await result if is_async(result) else result))
        except Exception as error:
            why = one_line(public_reason(exit_reason(error)))
            raise refusal(
                f"{cls.__name__}.code_change failed for version {stored.current!r}: {why}", cls
            ) from error
        self.set_version(after_code_change(stored, cls))
        self.kernel.converted_on_restore |= converts(cls)
        result = self.server.restore(state, self.state)
        return await result if is_async(result) else result

    def _restored(self, result: Any) -> None:
        if not self.dead and self._take_state(result, "restore", _NEW_STATE):
            self._run()

    def _run(self) -> None:
        self.attribute_check = AttributeCheck(self)
        self.initial_type = type(self.state)
        self.status = "running"
        self.current = None
        self.set_outcome(("ok", None))
        self.loop.call_soon(self.drain, context=self.context)

    def _start_ended(self, outcome: str, reason: Any) -> None:
        self.set_outcome((outcome, reason))
        self.die(reason)

    def die(self, reason: Any) -> None:
        if self.dead:
            return
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        if not self._terminating:
            self._check_attributes(reason)
        self.savepoints.end()
        super().die(reason)

        root = self.kernel.root if self._undoes_call or self._loses_state(reason) else None
        if root is None:
            return
        if self.recovers:
            # Immediately, even if supervision is paused: no checkpoint may be taken without this state.
            root.exit_cause = self.exit_as_cause
            root.die(f"process {label(self)!r} exited: {one_line(public_reason(reason))}")
        elif self.state is not None and self.kernel.on_reset is not None:
            self.kernel.on_reset(self)

    @property
    def recovers(self) -> bool:
        """Whether the whole application exits with this server, to be restarted from a checkpoint."""
        return self.spec.recover or self._undoes_call or isinstance(self.server, ClassHost)

    def _loses_state(self, reason: Any) -> bool:
        """Return whether the supervisor responds to this exit with a restart from `init`."""
        if self.path is None or self.outcome is None or self.outcome[0] != "ok":
            return False
        if self.retired is not None:
            return not self.retired and self.spec.restart != "temporary"
        # A supervisor that has died takes its children with it, whatever the reason.
        orphaned = self.parent not in self.kernel.processes
        return should_restart(self.spec.restart, "killed" if orphaned else normalize_reason(reason))

    # -- The loop ---------------------------------------------------------------------------------

    def drain(self) -> None:
        mailbox = self.mailbox
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        turns = _TURN
        clock = self.kernel.clock
        gate = self.kernel.gate
        long_from = clock() + _LONG_TURN
        try:
            while not self.dead:
                turns -= 1
                if turns < 0:
                    self.loop.call_soon(self.drain, context=self.context)
                    return
                if self._continuation is not ABSENT and not self.suspended:
                    value = self._continuation
                    self._continuation = ABSENT
                    self._timeout = None
                    if not self._run_handler("handle_continue", self.server.handle_continue, value):
                        return
                    continue
                if not mailbox or (self.suspended and not self.prioritize_urgent()):
                    self._become_idle()
                    return
                if gate is not None and not gate.may_begin(self):
                    self._become_idle()
                    return
                # Pending continuations must run first: the hook may take a checkpoint, which does not store them.
                if clock() > long_from:
                    self.kernel.on_long_turn(self)
                    if self.kernel.gate is not None:  # the orders of the stop arrive through the event loop
                        self.loop.call_soon(self.drain, context=self.context)
                        return
                    long_from = clock() + _LONG_TURN
                kind, payload = mailbox.popleft()
                if kind == TRACED:
                    kind, payload = payload.received(self)
                self.handled += 1
                self.kernel.handled += 1
                if kind == SYSTEM:
                    self.run_system(*payload)
                    continue
                self._timeout = None
                if kind == CAST:
                    # Hot path, inlined: one handler call and one result check per message.
                    self.current = "handle_cast"
                    result = self._on_cast(payload, self.state)
                    if result.__class__ is NoReply and result.continue_ is ABSENT and result.timeout is None:
                        self.state = result.state
                        continue
                    if result.__class__ in _PLAIN_STATES:
                        self.state = result
                        continue
                    if not self._handle_result(result, partial(self._next_state, payload)):
                        return
                elif kind == CALL:
                    if not self._serve_call(payload):
                        return
                elif payload.__class__ is ExitSignal and payload.pid == self.parent:
                    self._end(payload.reason)
                    return
                elif not self._run_handler("handle_info", self._on_info, payload):
                    return
        except BaseException as error:  # raised by a handler, or by inspecting its result
            self.crash(error)

    def _serve_call(self, sender: Sender) -> bool:
        self.current = "handle_call"
        self._caller = sender.pid
        self.unanswered[sender] = None
        request = sender.request
        sender.request = None
        began = sender.arrived and self.kernel.clock()
        # A sandbox gets `save_then` once it has started. No reply before that leaves it.
        if self.kernel.is_durable and self.kernel.save_then is not None and self._outside is not None:
            check = partial(self._answered_durably, self._outside.snapshot(), sender, request, began)
            return self._handle_result(self._on_call(request, sender, self.state), check)
        result = self._on_call(request, sender, self.state)
        if result.__class__ is Reply and result.continue_ is ABSENT and result.timeout is None:
            self.state = result.state
            if began and self.kernel.clock() - sender.arrived >= SLOW_CALL:
                self._note_slow(sender, request, began)
            if not self.dead:
                self.kernel.reply(sender, result.value)
            return True
        return self._handle_result(result, partial(self._answered, sender, request, began))

    def _note_slow(self, sender: Sender, request: Any, began: float) -> None:
        # Not the request itself, which may be secret.
        method = self.server.method_of(request) if isinstance(self.server, ClassHost) else "handle_call"
        self.kernel.slow_calls.note(self, method, sender.arrived, began)

    def _run_handler(self, name: str, handler: Callable[..., Any], message: Any) -> bool:
        self.current = name
        return self._handle_result(handler(message, self.state), partial(self._next_state, message))

    def _handle_result(self, result: Any, then: Callable[[Any], bool]) -> bool:
        """Handle a handler's result, now or when it is available; return whether the loop may continue now."""
        if self.dead:
            discard(result)
            return False
        if is_async(result):
            # A server outside the tree is in no checkpoint, and an actor has its own savepoints.
            if self.path is not None and not isinstance(self.server, ClassHost):
                self.savepoints.begin(self.state)
            self.run_async(result, partial(self._resume, then))
            return False
        return then(result)

    def _resume(self, then: Callable[[Any], bool], result: Any) -> None:
        self.savepoints.end()
        if then(result):
            # Leave the handler's task first: plain handlers run outside of tasks.
            self.loop.call_soon(self.drain, context=self.context)

    def _become_idle(self) -> None:
        if self.attribute_check is not None and self.handled >= self.attribute_check.due:
            self.attribute_check.check()
        self.current = None
        self.idle = True
        if self._timeout is not None and not self.suspended:
            self._timer = self.loop.call_later(self._timeout, self._on_silence)

    def _on_silence(self) -> None:
        self._timer = None
        if self.idle:
            self.deliver((INFO, Timeout()))

    # -- Handler results --------------------------------------------------------------------------

    def _answered_durably(
        self, before: Snapshot | None, sender: Sender, request: Any, began: float, result: Any
    ) -> bool:
        """Handle the result of a durable call; refuse the call if it has changed data outside the state."""
        if before is None or isinstance(result, Stop) or not (changes := before.changes()):
            return self._answered(sender, request, began, result)
        assert self._outside is not None
        error = self._outside.refusal("handle_call", changes)
        before.put_back()  # or `AttributeCheck` would report a loss
        # Only the checkpoint has the state without the changes in place. A restart from `init` would lose it all.
        self._undoes_call = self.kernel.blames_request = True
        self.crash(error, request)
        return False

    def _answered(self, sender: Sender, request: Any, began: float, result: Any) -> bool:
        if sender.arrived and self.kernel.clock() - sender.arrived >= SLOW_CALL:
            self._note_slow(sender, request, began)
        match result:
            case Reply():
                state = NoReply(result.state, result.continue_, result.timeout)
                if self._take_state(state, "handle_call", _ANSWER, request):
                    self.kernel.reply(sender, result.value)
                    return True
                return False
            case NoReply():
                self.unanswered.pop(sender, None)
                self.add_unanswered(sender)
                return self._take_state(result, "handle_call", _ANSWER, request)
            case Stop(reason=reason, reply=reply, state=state):
                if state is not ABSENT:
                    self.state = state
                if reply is ABSENT:
                    self._end(reason)
                else:
                    self._reply_and_end(reason, partial(self.kernel.reply, sender, reply))
                return False
            case _:
                self._bad_return("handle_call", result, _ANSWER, request)
                return False

    def _reply_and_end(self, reason: Any, reply: Callable[[], None]) -> None:
        """Handle ``Stop(reply=...)``. If the sandbox will restart from a checkpoint, save this call's effect first."""
        save_then = self.kernel.save_then
        if save_then is None or not (self.recovers and self._loses_state(reason)):
            self._end(reason, reply)
            return

        def end() -> None:
            if not self.dead:
                self._end(reason)

        reply()
        # In the next iteration, when the reply has been passed on. The mailbox is not read meanwhile.
        self.loop.call_soon(save_then, partial(self.context.run, end))

    def _next_state(self, message: Any, result: Any) -> bool:
        if result.__class__ is Stop:
            if result.reply is not ABSENT:
                allowed = f"{_NEW_STATE}: no caller is waiting for a reply"
                self._bad_return(self.current or "a handler", result, allowed, message)
                return False
            if result.state is not ABSENT:
                self.state = result.state
            self._end(result.reason)
            return False
        return self._take_state(result, self.current or "a handler", _NEW_STATE, message)

    def _take_state(self, result: Any, handler: str, allowed: str, message: Any = ABSENT) -> bool:
        if result.__class__ is NoReply:
            timeout = None if result.timeout is None else as_seconds(result.timeout)
            if timeout is not None and not is_wait(timeout):
                self._bad_return(
                    handler, result, "a timeout of 0 or more seconds, or a string such as '5s'", message
                )
                return False
            self.state = result.state
            self._timeout = timeout
            self._continuation = result.continue_
            return True
        if is_invalid_state(result):
            self._bad_return(handler, result, allowed, message)
            return False
        self.state = result
        return True

    def _bad_return(self, handler: str, result: Any, allowed: str, message: Any) -> None:
        if result is None and message is not ABSENT:
            allowed = f"{allowed}. {_WHY_NONE}"
            # In call(name, "add", 5), the 5 is the timeout.
            if handler == "handle_call" and type(message) is str:
                allowed = f"{allowed}. {_ONE_VALUE}"
        self.crash(BadReturn(f"{self.behaviour}.{handler}", public_repr(result), allowed), message)

    # -- Exit -------------------------------------------------------------------------------------

    def crash(self, error: BaseException, message: Any = ABSENT) -> None:
        if self.dead:
            return
        self._explain(self.spec.start, error)
        if self.outcome is not None and not isinstance(self.server, ClassHost):
            explain_state(error, self.initial_type, type(self.state))
        reason = exit_reason(error)
        if isinstance(reason, Exit):
            if self.current == "handle_call" and isinstance(self._caller, PrivateCaller):
                reason = PrivateExit(error)
                self.failure = {"message": "a call from the dashboard"}
            else:
                self._note_failure(error, message)
            if self.current in _WITHOUT_CALLER and not isinstance(self.server, ClassHost):
                self.kernel.misuse.log_crash(f"{self.behaviour}.{self.current}", error)
            if isinstance(self.spec, BareChild) and self.recovers and not self._terminating:
                self.kernel.blames_request = True
        if self.outcome is None:
            self._start_ended("error", reason)
        else:
            self._end(reason)

    def _note_failure(self, error: BaseException, message: Any) -> None:
        """Record the message that caused `error`, for the exit event."""
        handler = self.current or ""
        if message is ABSENT:
            message = argument_of(error, handler)
        if message is not ABSENT:
            kind = handler.removeprefix("handle_")
            state, public_state = self.state_summaries()
            self.failure = {
                "message": f"{kind} {head(message)}",
                "state": state,
                "public_state": public_state,
            }

    def state_summaries(self) -> tuple[str, str]:
        """Return the summary of the state, and its counterpart for `superlearner.core.redaction`."""
        if isinstance(self.server, ClassHost) and (public := self.server.public_summary(self.state)):
            return public, public
        try:
            status = self.server.format_status(self.state)
            full = brief(status, self.kernel.pid_text)
        except Exception as error:
            failed = f"format_status: {type(error).__name__}"
            return failed, failed
        if isinstance(self.server, ClassHost):
            return full, full and self.behaviour
        if type(self.server).format_status is not GenServer.format_status:
            return full, full  # its author has chosen what to show
        return full, brief(status, self.kernel.pid_text, attributes=False)

    def _end(self, reason: Any, then: Callable[[], None] | None = None) -> None:
        """Call `terminate`, then `then`, and exit; if `terminate` raises, that becomes the reason."""
        if self._terminating:
            self._finish(reason)  # `terminate` has raised
            return
        self._check_attributes(reason)
        self._terminating = True
        self._final_reply = then
        self.status = "stopping"
        self.current = "terminate"
        try:
            result = self.server.terminate(reason, self.state)
        except BaseException as error:
            self._finish(exit_reason(error))
            return
        if is_async(result):
            self.run_async(result, lambda _: self._finish(reason))
        else:
            self._finish(reason)

    def _check_attributes(self, reason: Any) -> None:
        """Report data on ``self`` that is lost, if the server will be restarted after this exit."""
        if self.attribute_check is not None and not is_normal(normalize_reason(reason)):
            self.attribute_check.check()

    def _finish(self, reason: Any) -> None:
        if self.dead:
            return
        if self._final_reply is not None:
            self._final_reply()
        self.die(reason)


def argument_of(error: BaseException, handler: str) -> Any:
    """Return the message that `handler` had when it raised `error`; `ABSENT` if that did not come from a handler."""
    step = error.__traceback__
    while step is not None and handler.startswith("handle_"):
        code = step.tb_frame.f_code
        if code.co_name == handler and code.co_argcount > 1:
            return step.tb_frame.f_locals.get(code.co_varnames[1], ABSENT)
        step = step.tb_next
    return ABSENT


def changed_state(cls: type[GenServer], result: Any) -> Any:
    """Return the state in a result of `code_change`; raise `Exit` with the reason if it has none."""
    if isinstance(result, NoReply):
        return result.state
    if isinstance(result, Stop):
        raise Exit(result.reason)
    if is_invalid_state(result):
        raise Exit(BadReturn(f"{cls.__name__}.code_change", public_repr(result), _CHANGED))
    return result


def is_invalid_state(result: Any) -> bool:
    """Return whether a handler's result, other than a valid `NoReply`, cannot be a new state."""
    return (
        result is None
        or isinstance(result, _NO_STATES)
        or (isinstance(result, type) and issubclass(result, _NO_STATES))
    )
