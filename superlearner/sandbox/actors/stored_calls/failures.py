"""Keeps the stored calls and timers of one actor that fail, and reports them."""

import sys
import traceback
from collections.abc import Callable
from functools import partial
from typing import Any

from superlearner.core.durability import stored_calls
from superlearner.core.durability.failed_calls import FailedRecord, Past
from superlearner.core.durability.timer_chains import MIN_PERIOD
from superlearner.core.health.deliveries import count_calls, count_pending
from superlearner.otp.lowlevel import ServerProcess
from superlearner.otp.messages import one_line
from superlearner.sandbox.actors.stored_calls.bursts import BURST, Bursts
from superlearner.sandbox.actors.stored_calls.failed_calls import FailedTable, FailingCall
from superlearner.sandbox.actors.stored_calls.stored_arguments import (
    call_text,
)
from superlearner.sandbox.actors.turns.turn import Turn
from superlearner.sandbox.calls.call_texts import entities_of
from superlearner.sandbox.payloads.payload import loaded_error

#: Maximum number of calls that are listed in the log when they are dropped together.
_MAX_LOGGED = 100
#: Of the calls that raise in one burst, this many get an event of their own, and a traceback in the log.
_MAX_REPORTED = 5
_RETRY = "Fix the cause, then retry it from cluster.failed_calls()."
_IF_UNDONE = f"It was undone, and later calls continue. {_RETRY}"
_IF_PARTLY_UNDONE = (
    "It was undone only in part: {}. Later calls continue. Fix the cause, and check the state before you retry it "
    "from cluster.failed_calls()."
)
_IF_PERIODIC = (
    "It was undone, but its periodic job goes on. Fix the cause, then retry or discard the job's latest failure from "
    "cluster.failed_calls()."
)
_IF_STOPPED = (
    f"It was undone, and its periodic job has stopped, as the period is under {MIN_PERIOD:g} s. {_RETRY}"
)
_IF_TIMER_NOT_RUN = (
    "Later calls continue, and it has changed no state. If it is a periodic job, only a retry resumes that. "
    f"{_RETRY}"
)
_IF_KEPT = (
    "Its changes stay, as an undo could erase the work of a thread or task, and later calls continue. Fix the cause, "
    "and check the state before you retry it from cluster.failed_calls()."
)
_IF_NOT_RUN = f"Later calls continue, and it has changed no state. {_RETRY}"
_IF_DROPPED = (
    "Later calls continue. A dropped call may have run: check the receiver before you retry it from "
    "cluster.failed_calls()."
)
_IF_MISFIT = (
    "Make the class accept the old objects, as with a default or __setstate__, reload the actor, and retry again; "
    "or discard the call."
)
SKIPPED = "was skipped by restart(skip_call=True)"


class Failures:
    """The failures of one actor, on its event loop.

    `prepare` is called before a call that has failed here enters the table, and `report` afterwards.
    """

    def __init__(
        self,
        process: ServerProcess,
        now: Callable[[], float],
        prepare: Callable[[], None],
        report: Callable[[], None],
    ) -> None:
        self._process = process
        self._now = now
        self._prepare = prepare
        self._report = report
        self.table = FailedTable()
        self._raised_calls = Bursts(
            process.loop, _MAX_REPORTED, partial(self._alert_more_raised, count_calls)
        )
        self._raised_timers = Bursts(
            process.loop, _MAX_REPORTED, partial(self._alert_more_raised, _count_timers)
        )
        self._raised_steps = Bursts(
            process.loop,
            _MAX_REPORTED,
            partial(self._alert_more_raised, lambda count: count_pending(count, count)),
        )
        self._deleted = Bursts(process.loop, 1, self._alert_deleted)
        #: The limit for which failed calls were last deleted.
        self._exceeded = ""

    def keep_raised(self, call: FailingCall, pickled_error: Any, turn: Turn | None) -> None:
        """Report and keep a call that has raised in `turn`; None if it has not reached the actor's code."""
        is_undone = turn is None or turn.is_undone
        past = call.past.after_failure(is_undone=is_undone)
        if turn is not None and turn.tick is not None:
            past = past._replace(has_set_timer=turn.tick.has_successor, chain=turn.tick.link.chain)
        advice = _IF_KEPT if not is_undone else _IF_PERIODIC if past.has_set_timer else _IF_UNDONE
        if is_undone and turn is not None and turn.tick is not None and turn.tick.has_stopped:
            advice = _IF_STOPPED
        if turn is not None and turn.is_restored and turn.remains:
            advice = _IF_PARTLY_UNDONE.format(", and ".join(turn.remains))
        error = loaded_error(pickled_error)
        details = "".join(traceback.format_exception(error))
        summary = one_line(error).partition("\n")[0]  # without the frames in its notes
        bursts = self._raised_timers if call.past.is_timer else self._raised_calls
        if call.past.step:
            bursts = self._raised_steps
        if bursts.admit():
            sys.stderr.write(f"{call.for_log()} raised:\n{details}")
            self._alert(f"{call.for_alert()} raised {summary}", advice, kept=1)
        self._keep(call._replace(past=past), summary, details)

    def keep_undone(self, call: FailingCall, what: str) -> None:
        """Report and keep a call that has had no effect on the state; `what` continues "It"."""
        sys.stderr.write(f"{call.for_log()} {what}.\n")
        advice = _IF_TIMER_NOT_RUN if call.past.is_timer and not call.past.step else _IF_NOT_RUN
        self._alert(f"{call.for_alert()} {what}", advice, kept=1)
        self._keep(call._replace(past=call.past.after_failure()), f"It {what}")

    def _keep(self, call: FailingCall, error: str, details: str = "") -> None:
        """Keep a call in the step that counts or consumes it, so that every checkpoint has both or neither."""
        self.note(call.for_alert(), error)
        self._prepare()
        replaced = self.table.add(call, error, self._now(), traceback=details)
        if replaced is not None and replaced.arguments != call.arguments:
            _log("A later failure of its job has replaced the failed call", [replaced])
        self._limit()
        self._report()  # before the reply, so that a listing after ``wait_for_deliveries`` includes this actor

    def note(self, call: str, error: str) -> None:
        """Tell a simulation of a failure, which no caller gets."""
        if (on_failed_call := getattr(self._process.loop, "on_failed_call", None)) is not None:
            on_failed_call(f"In {self._process.kernel.sandbox}, {call} failed: {error}")

    def _alert_more_raised(self, describe: Callable[[int], str], count: int) -> None:
        self._alert(
            f"{describe(count)} raised within {BURST:g} s, besides those already reported",
            "cluster.failed_calls() lists the errors.",
            kept=count,
        )

    def _limit(self) -> None:
        limit = stored_calls.limit_at(len(self.table))
        if evicted := self.table.evict():
            _log("Deleted the failed call", evicted)
            self._exceeded = limit
            if self._deleted.admit(len(evicted)):
                self._alert_deleted(len(evicted))

    def _alert_deleted(self, count: int) -> None:
        self._alert(
            f"it deleted the oldest {count:,} of its failed calls, which exceeded the limit of {self._exceeded}",
            "They can no longer be retried; timers are deleted first. Fix the cause; cluster.failed_calls() "
            "lists any that are left.",
        )

    def keep_dropped(self, calls: list[FailingCall], first: str, reason: str) -> None:
        """Report and keep the calls to one receiver that their sender has given up; `first` names the oldest."""
        _log("Dropped the stored call", calls)
        start = f", starting with {first}()" if entities_of(calls[0].arguments).receiver else ""
        self._alert(
            f"it dropped {count_calls(len(calls))} to {calls[0].receiver!r}{start}, as {reason}",
            _IF_DROPPED,
            kept=len(calls),
        )
        for call in calls:
            self.note(call.for_alert(), f"It was dropped, as {reason}")
            failed = call._replace(past=call.past.after_failure())
            self.table.add(failed, f"It was dropped, as {reason}", self._now(), may_have_run=True)
        self._limit()

    def keep_misfits(self, misfits: list[FailedRecord]) -> None:
        """Keep calls as failed instead of retrying them with the classes that a reload has replaced."""
        for record in misfits:
            past = Past(*record.past).after_failure()
            self.table.add(
                FailingCall(record.sender, record.receiver, record.method, record.arguments, past),
                f"It was not run, as its arguments do not fit the reloaded classes. {_IF_MISFIT} ({record.misfit})",
                self._now(),
                traceback=record.traceback,
                may_have_run=record.may_have_run,
                misfit=record.misfit,
            )
        self._alert(
            f"it did not retry {len(misfits):,} of its failed calls, whose arguments do not fit the reloaded classes "
            f"({misfits[0].misfit})",
            f"Each is still in cluster.failed_calls(). {_IF_MISFIT}",
            kept=len(misfits),
        )

    def _alert(self, reason: str, advice: str, *, kept: int = 0) -> None:
        """Report a loss, or that many failed calls that are `kept`."""
        detail = {"advice": advice, "kept": kept} if kept else {"advice": advice}
        kind = "failed_call_kept" if kept else "state_lost"
        self._process.kernel.record(kind, reason=reason, detail=detail)


def _log(what: str, calls: list[FailingCall] | list[FailedRecord]) -> None:
    for call in calls[:_MAX_LOGGED]:
        receiver = "" if entities_of(call.arguments).receiver else f"{call.receiver}."
        sys.stderr.write(f"{what} {receiver}{call_text(call.method, call.arguments)}\n")
    if (more := len(calls) - _MAX_LOGGED) > 0:
        sys.stderr.write(f"... and {more:,} more\n")


def _count_timers(count: int) -> str:
    return "1 timer" if count == 1 else f"{count:,} timers"
