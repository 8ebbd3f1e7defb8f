"""Judges a `LiveRun`.

A crash, a broken ``always`` rule and a history that violates the model are wrong on any machine. Every other failure
may only mean that the members have not caught up yet, so it counts only if nothing else has held them up.
"""

import re
import traceback
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from itertools import count, product
from math import inf
from pathlib import Path
from statistics import median_low

from superlearner.errors import StartFailed, SuperlearnerError
from superlearner.otp.messages import one_line
from superlearner.teaching.definition.check import Verdict
from superlearner.teaching.housekeeping.forgotten_faults import NIGHT, forgotten_faults
from superlearner.teaching.protocols.finale_evidence import MachineLoad, evidence
from superlearner.teaching.protocols.live_run import FAULTS, LiveRun, Stopped
from superlearner.testing.histories import check_history, report_of
from superlearner.testing.network.simulation.violations import require

NOTHING_BROKE = "nothing broke in this run"
NOT_JUDGED = "not judged"
UNKNOWN = "unknown"
#: Seconds that the first reply and each stage of the recovery may take, and how many times as long on a slow machine.
_SETTLING = 15.0
_SLOW_FACTOR = 3
#: The machine is slow if most processes have once taken this many seconds to answer a poll.
_SLOW_POLL = 0.3
#: Fresh requests follow every this many failed attempts at a verdict.
_ATTEMPTS_PER_ROUND = 8
#: What `Network.faults` must include for a protocol to be blamed after each fault.
_ASSUMED = {"killed": "restart", "frozen": "delay_message", "cut off": "partition"}
_FRAME = re.compile(r'^ *File ".*", line (\d+), in (\S+)\n {4}(.*)', re.MULTILINE)


def judge(run: LiveRun, about: str, failure: Exception | None = None, *, by_hand: bool) -> Verdict:
    """Return the verdict of a run, which `failure` may have cut short, and finish its film."""
    run.pause = None
    held = ""
    if failure is None:
        try:
            held = _recover(run)
            waiting = " and ".join(+run.unanswered)
            assert not (by_hand and waiting), (
                f"Long after the faults had ended, {waiting} still had no reply."
            )
        except Exception as error:
            failure = error
    try:
        verdict = _verdict(run, about, held, failure)
    except Exception as error:  # a model may not expect the replies of code that has not passed
        verdict = _lesson_failed(about, error)

    is_wrong = verdict.outcome == "wrong"
    with suppress(SuperlearnerError):  # the cluster has stopped
        caption = "The run has failed." if is_wrong else "The run has ended."
        run.on_loop(run.camera.stop, caption, getattr(failure, "look", ()))
    if is_wrong and run.film.violated_at is None:
        run.film.violated_at = inf
    return _of_a_run_by_hand(run, verdict) if by_hand else verdict


def not_started(about: str, error: Exception) -> Verdict:
    """Return the verdict of a run whose members could not start."""
    if isinstance(error, StartFailed) and (crash := "".join(getattr(error, "__notes__", ()))):
        return Verdict(about, "wrong", error.what(), line=_line_in(crash))
    return _not_judged(about, f"The run could not start. {_problem(error)}")


def await_first_reply(run: LiveRun) -> None:
    """Let the members run until they have answered a request, or have had their time."""
    is_late = _deadline(run)
    while not (_has_served(run, since=0) or is_late()):
        run.wait()


def _has_served(run: LiveRun, since: float) -> bool:
    """Return whether a request sent since that time has had a reply, or else the run has no replies to wait for."""
    answers = (one.completed is not None and one.invoked >= since for one in run.live.history)
    return any(answers) or not (run.network.clients and run.senders)


def _recover(run: LiveRun) -> str:
    """Undo the faults, send fresh requests, and return what the finale's judge says once the members have settled."""
    live = run.live
    for name, fault in product(run.network.classes, FAULTS):
        run.set_fault(name, fault, active=False)
    run.wait()
    while run.changing.total():
        run.wait()

    healed = live.time
    fresh = ", and get fresh requests" if run.senders else ""
    run.on_loop(run.camera.act, f"No fault is left. The members have time to recover{fresh}.")
    run.on_loop(live.slowest_polls.clear)
    run.load = run.load and MachineLoad()

    _await_replies(run)
    is_late = _deadline(run)
    for attempt in count():
        if attempt % _ATTEMPTS_PER_ROUND == 0:
            run.send_fresh()
            run.wait()
            _await_replies(run)
        try:
            assert _has_served(run, healed), (
                f"No request was answered after the faults had ended. {_counts(run)}"
            )
            held = _what_held(run)
            break
        except AssertionError, SuperlearnerError:
            if is_late():
                raise
        run.wait()
    run.check()
    return held


def _what_held(run: LiveRun) -> str:
    if run.plan.finale is None:
        return "No member crashed."
    held: object = run.plan.finale.verdict(run.live)
    if isinstance(held, str):
        return held
    require(run.plan.finale.verdict, held)
    return ""


def _await_replies(run: LiveRun) -> None:
    is_late = _deadline(run)
    while run.unanswered.total() and not is_late():
        run.wait()


def _deadline(run: LiveRun) -> Callable[[], bool]:
    """Return a function that says whether a stage of the run, which begins now, has had its time."""
    began = run.live.time
    seconds = max(_SETTLING, run.network.deadline)
    return lambda: run.live.time - began > seconds * (_SLOW_FACTOR if _is_slow(run) else 1)


def _is_slow(run: LiveRun) -> bool:
    polls = list(run.live.slowest_polls.values())
    return median_low(polls or [0]) > _SLOW_POLL or (run.load is not None and run.load.is_overloaded())


def _verdict(run: LiveRun, about: str, held: str, failure: Exception | None) -> Verdict:
    if isinstance(failure, Stopped):
        return _not_judged(about, f"The run was stopped. {failure}")
    live = run.live
    trace = live.trace  # this also reads the crashes that no poll has reported yet

    def wrong(message: str, line: str = "") -> Verdict:
        killed = [one.member for one in live.outages if one.fault == "killed"]
        return Verdict(about, "wrong", message, line=line, traces=(evidence(trace, killed, run.load),))

    if trace.violation is not None:
        return wrong(trace.violation.message, _line_in(trace.violation.details))
    if isinstance(run.camera.broken, AssertionError):
        return replace(wrong(_problem(run.camera.broken)), report=report_of(run.camera.broken))

    report = None if run.network.model is None else check_history(list(live.history), run.network.model)
    if report is not None and report.holds is False:
        replies = (one.completed for one in report.operations if one.completed is not None)
        run.film.violated_at = report.culprit.completed if report.culprit else max(replies, default=inf)
        return replace(wrong(report.message), report=report)

    if failure is None:
        judged = "" if report is None else report.message
        message = " ".join(filter(None, [_counts(run), judged, held, *run.camera.caveats()]))
        if report is not None and report.holds is None:
            return Verdict(about, "not tried", f"{message} Run it again.", label=UNKNOWN)
        return Verdict(about, "passed", message)
    if not isinstance(failure, AssertionError | SuperlearnerError):
        return _lesson_failed(about, failure)
    verdict = replace(wrong(_problem(failure)), report=report_of(failure))
    return _excused(verdict, excuse) if (excuse := _hindrance(run)) else verdict


def _hindrance(run: LiveRun) -> str:
    """Say what, apart from their code, may have kept the members from recovering."""
    try:
        faults = forgotten_faults(run.cluster)
        if faults == NIGHT:
            return "But a night of the pager is running on this cluster."
        if faults:
            return f"But the cluster has other faults: {'; '.join(faults)}"
    except SuperlearnerError as error:
        return f"But the cluster is out of reach: {error.what()}"
    if run.live.lost_sandboxes:
        return "But the cluster lost a node during the run. Run it again."
    if _is_slow(run):
        return (
            "But the machine was overloaded, so the members may only have been late. If that happens again, "
            "see in the evidence whether your own messages or handlers cause the load."
        )
    return ""


def _of_a_run_by_hand(run: LiveRun, verdict: Verdict) -> Verdict:
    if verdict.outcome == "passed":
        return replace(verdict, outcome="not tried", label=NOTHING_BROKE)
    unexpected = sorted({_ASSUMED[one.fault] for one in run.live.outages} - run.network.allowed)
    if verdict.outcome == "wrong" and unexpected:
        return _excused(verdict, f"But this network's faults do not include {' or '.join(unexpected)}.")
    return verdict


def _excused(verdict: Verdict, excuse: str) -> Verdict:
    return replace(verdict, outcome="not tried", label=NOT_JUDGED, message=f"{verdict.message} {excuse}")


def _lesson_failed(about: str, error: Exception) -> Verdict:
    advice = "Does every reply have the form that the lesson asks for?"
    return _not_judged(
        about, f"The lesson's code raised {_problem(error)} It was raised {_place(error)}. {advice}"
    )


def _place(error: Exception) -> str:
    frame = traceback.extract_tb(error.__traceback__)[-1]
    return f"in {frame.name} ({Path(frame.filename).name}, line {frame.lineno})"


def _not_judged(about: str, message: str) -> Verdict:
    return Verdict(about, "not tried", message, label=NOT_JUDGED)


def _counts(run: LiveRun) -> str:
    history = run.live.history
    served = sum(one.outcome == "ok" for one in history)
    by_judge = len(history) - run.asked_for
    share = f" (the judge sent {by_judge} of the {len(history)})" if by_judge > 0 else ""
    return f"{served} of {len(history)} requests were answered{share}." if history else ""


def _problem(error: Exception) -> str:
    if isinstance(error, SuperlearnerError):
        return error.what()  # its advice is for the caller, which is not the learner
    if (report := report_of(error)) is not None and str(error) == str(report):
        return report.message  # the verdict draws the rest
    if isinstance(error, AssertionError):
        return str(error) or f"An assertion failed {_place(error)}."
    return f"{one_line(error).rstrip('.')}."


def _line_in(crash: str) -> str:
    """Return the innermost line of a member's traceback."""
    lines = [f"{code}  # line {number}, in {function}" for number, function, code in _FRAME.findall(crash)]
    return lines[-1] if lines else ""
