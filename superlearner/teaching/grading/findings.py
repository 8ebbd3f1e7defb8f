"""Collects the mistakes in a solution that have nothing to do with its exercise, such as a misspelt handler.

They never decide whether it passes. If it fails, they come first, and replace the lesson's own diagnosis: that knows
only symptoms, and would blame the design for what a slip has caused. Its hint comes second, in case they are harmless.
"""

import ast
import linecache
import time
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any

from superlearner._util.user_code import is_solution_file, is_user_file
from superlearner.core.checking.protocol_trace import ProtocolTrace
from superlearner.otp import GenServer, NoReply
from superlearner.otp.lowlevel import Finding, class_findings
from superlearner.otp.supervisor import is_subclass
from superlearner.teaching.definition.check import Observation, Raised, Verdict
from superlearner.teaching.grading.bad_returns import line_of_bad_return
from superlearner.teaching.grading.learner_traceback import FRAME
from superlearner.teaching.grading.lost_results import discarded_results, kept_nones
from superlearner.teaching.grading.missing_await import await_warnings, missing_awaits, without_warnings
from superlearner.teaching.grading.solution_source import Definition, definitions
from superlearner.teaching.grading.verdicts import is_code_error

#: The most findings that a verdict shows.
_SHOWN = 3
_BLOCKS = "time.sleep blocks the whole event loop: nothing else runs or replies until it returns."
_NO_REPLY = "After NoReply, the caller waits for reply(sender, value), which your code never calls."
_HINT = (
    "Fix the first problem that the check names, and run it again. If that is harmless, ask for another hint."
)


def with_findings(given: Any, run: Callable[[], Observation]) -> Observation:
    """Run a solution, and add what its source shows to the findings of that run."""
    # Read first: a simulated cluster replaces the methods by copies without source code.
    source = definitions(given)
    in_class = class_findings(given) if is_subclass(given, GenServer) else ()
    sleeps = list(_blocking_sleeps(source))
    discarded = list(discarded_results(source))
    nones = list(kept_nones(source))
    with await_warnings() as warned:
        seen = run()
    if not seen.line:
        seen = replace(seen, line=line_of_bad_return("\n".join(_errors(seen)), source))

    unawaited = list(missing_awaits(source, "\n".join([*warned, seen.output])))
    if unawaited:
        seen = replace(seen, unawaited=unawaited[0].line, output=without_warnings(seen.output))
    # A protocol may ignore a call on purpose, so this counts only if the check has waited in vain.
    unanswered = _lost_callers(source) if seen.abort_code == "no_reply" else ()
    if not _has_failed_on_none(seen):  # the source does not tell that the object is a built-in container
        nones = []
    distinct: list[Finding] = []
    for found in (*in_class, *unawaited, *nones, *seen.findings, *discarded, *sleeps, *unanswered):
        if not any(found.text == one.text or (found.line and found.line == one.line) for one in distinct):
            distinct.append(found)
    return replace(seen, findings=tuple(distinct))


def _errors(seen: Observation) -> list[str]:
    """Return the text of each exit reason and error of a run."""
    raised = [answer for answer in seen.answers.values() if isinstance(answer, Raised)]
    reasons = [event.reason for event in seen.of("process_exited")]
    return [str(error) for error in (*reasons, seen.crash, seen.aborted, *raised)]


def _has_failed_on_none(seen: Observation) -> bool:
    return any("NoneType" in error or "returned None" in error for error in _errors(seen))


def _lost_callers(source: list[Definition]) -> Iterator[Finding]:
    """Yield each `NoReply` in the ``handle_call`` of a solution that has no `reply`."""
    calls = [(one, call) for one in source for call in one.calls()]
    if any(ast.unparse(call.func).endswith("reply") for _, call in calls):
        return
    for definition, call in calls:
        if definition.node.name == "handle_call" and definition.resolve(call.func) is NoReply:
            yield definition.finding(_NO_REPLY, call)


def _blocking_sleeps(source: list[Definition]) -> Iterator[Finding]:
    """Yield the calls of ``time.sleep`` in coroutines, in a server's callbacks, and in what these call."""
    calls = [(one, call) for one in source for call in one.calls()]
    on_loop: set[ast.AST] = {
        one.node
        for one in source
        if is_subclass(one.owner, GenServer)
        and any(hasattr(base, one.node.name) for base in one.owner.__bases__)
    }
    pending = [(one, call) for one, call in calls if one.is_async_at(call) or one.scope_of(call) in on_loop]
    while pending:
        definition, call = pending.pop(0)
        called = definition.resolve(call.func)
        # By name too, since a simulation replaces the function, and the import may be local.
        is_sleep = (getattr(called, "__module__", None), getattr(called, "__name__", None)) == (
            "time",
            "sleep",
        )
        if is_sleep or called is time.sleep or ast.unparse(call.func) == "time.sleep":
            if is_subclass(definition.owner, GenServer):
                advice = "To act later, use send_after(self_(), message, seconds), and return."
            else:
                advice = "In an async def, use await asyncio.sleep(seconds)."
            yield definition.finding(f"{_BLOCKS} {advice}", call)
        for helper in source:
            if helper.function is called and helper.node not in on_loop:
                on_loop.add(helper.node)
                pending += [(helper, one) for one in helper.calls() if helper.scope_of(one) is helper.node]


def unnoticed_errors(trace: ProtocolTrace) -> Iterator[Finding]:
    """Yield the errors in a run of a protocol that have not crashed a member: wrong names, and bugs in tasks."""
    effects = ((effect.kind, effect.text) for frame in trace.frames for effect in frame.effects)
    for kind, error in dict.fromkeys(effects):
        _, _, summary = error.rstrip().rpartition("\n")
        if kind == "misaddressed":
            yield Finding(error.replace("this message", "a message that your code sent"))
        elif kind == "error" and is_code_error(summary):
            lines = [
                linecache.getline(file, int(number)).strip()
                for file, number, _ in FRAME.findall(error)
                if is_user_file(file) and not is_solution_file(file)
            ]
            yield Finding(f"A background task died of {summary}", lines[-1] if lines else "")


def findings_first(verdict: Verdict, seen: Observation) -> Verdict:
    """Lead a failure with its findings. What was observed stays, and the guesses at its cause go."""
    findings = list(seen.findings[:_SHOWN])
    if not findings:
        return verdict

    def is_repetition(text: str) -> bool:
        return any(finding.text in text for finding in findings)

    output = "\n".join(line for line in verdict.output.splitlines() if not is_repetition(line))
    has_ended_early = verdict.mistake is None and (verdict.outcome == "crashed" or seen.aborted)
    if has_ended_early and not seen.unawaited and not is_repetition(verdict.message):
        observed, _, _ = verdict.message.partition(" Does a loop")
        findings.append(Finding(observed, "" if verdict.line == findings[0].line else verdict.line))
    return replace(
        verdict,
        message=findings[0].text,
        line=findings[0].line,
        findings=tuple(findings),
        hint=verdict.hint if seen.unawaited else _HINT,
        mistake=None,
        output=output,
    )
