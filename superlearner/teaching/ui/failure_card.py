"""The card of a failed protocol check: what went wrong, in which situation, and the evidence. It says each once."""

from collections.abc import Sequence
from html import escape
from textwrap import indent

from superlearner.teaching.definition.check import Exercise, Verdict
from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.grading.printed import shortened
from superlearner.teaching.grading.verdicts import NOT_YET, explain_bad_return
from superlearner.teaching.learner.this_notebook import stamp
from superlearner.teaching.ui.feedback import Shown, folded_html, inline_html, verdict_html
from superlearner.teaching.ui.written_code import written_for
from superlearner.views.debugger.evidence import evidence_lines
from superlearner.views.debugger.payloads import CardView, VerdictView
from superlearner.views.debugger.saved import saved
from superlearner.views.debugger.steps import Steps
from superlearner.views.text.numbers import count
from superlearner.views.web.saved import preformatted

_YOUR_LINE = "Your line"
_RAISED = "Your code raised an exception."
_CRASHED = "A process crashed while it ran your protocol."


def is_failed_run(verdict: Verdict) -> bool:
    """Return whether a verdict is about one run of a protocol, which has failed."""
    has_run = len(verdict.traces) == 1 and verdict.traces[0].run is not None
    return has_run and verdict.outcome in ("wrong", "crashed")


def verdict_view(
    verdict: Verdict,
    lesson: Lesson,
    exercise: Exercise,
    *,
    remarks: Sequence[str] = (),
    notes: Sequence[str] = (),
    hints: Sequence[str] = (),
    on_cut: str = "",
) -> VerdictView:
    """Return what the debugger shows of a verdict that `is_failed_run`.

    The `remarks` are on the card, and the `notes` in the debugger. `on_cut` says where to find a long output.
    """
    [shown] = verdict.traces
    trace = shown.run.trace
    violation = trace.violation
    required = verdict.mismatch.requirement if verdict.mismatch else ""
    observed = verdict.mismatch.observed if verdict.mismatch else ""
    observed = observed or (violation.message if violation else verdict.message)

    lead = verdict.message
    findings = []
    if verdict.mistake is None and not verdict.findings and lead.startswith(NOT_YET) and required:
        lead = lead.replace(NOT_YET, required, 1)
    elif observed in lead and verdict.outcome == "crashed":
        # A given member may raise too, such as about a request that it does not understand.
        lead = explain_bad_return(observed) or (_RAISED if shown.run.failing_line else _CRASHED)
    elif observed in lead:
        lead, observed = required, lead
    for finding in verdict.findings:
        if finding.text not in verdict.message and observed not in finding.text:
            findings.append(("Also", finding.text))
        if finding.line:
            findings.append((_YOUR_LINE, finding.line))
    is_in_traceback = violation is not None and violation.property == "crash"  # which the card opens
    if verdict.line and not verdict.findings and not is_in_traceback:
        findings.append((_YOUR_LINE, verdict.line))

    failure = observed
    if violation is not None and violation.conclusion:
        failure = observed.replace(violation.message, violation.conclusion)
    rows = {
        "Required": "" if required in lead else required,
        "Observed": "" if failure == observed else observed,
    }
    length = count(len(verdict.output.splitlines()), "line")
    extras = {f"Printed ({length})": shortened(verdict.output, on_cut), "Hints so far": "\n".join(hints)}
    return VerdictView(
        outcome=verdict.label or verdict.outcome,
        title=exercise.title,
        message=lead,
        card=CardView(situation=f"{shown.heading}.", failure=failure, findings=findings, remarks=remarks),
        written=written_for(lesson, exercise, trace.sources),
        rows=[(name, text) for name, text in rows.items() if text],
        notes=notes,
        extras=[(title, text) for title, text in extras.items() if text],
    )


def show_card(verdict: Verdict, view: VerdictView, commands: Sequence[str] = ()) -> Shown:
    """Render a card without a kernel: as text, and as HTML with a read-only debugger.

    The `commands` stand in for the buttons that need a kernel.
    """
    trace = verdict.traces[0].run.trace
    card = view["card"]
    above = [said for said in (view["message"], card["situation"]) if said]
    evidence = "\n".join(evidence_lines(Steps(trace)))
    failure = f"✕ {card['failure']}"
    findings = [f"{name}: {text}" for name, text in card["findings"]]
    below = [*card["remarks"], *view["notes"], *commands]

    extras = [f"{title}:\n{indent(text, '  ')}" for title, text in view["extras"]]
    body = "\n".join([*above, indent(evidence, "  "), failure, *findings, *extras, *below])
    text = f"[{view['outcome']}] {view['title']}\n{indent(body, '  ')}"

    parts = [
        *map(_paragraph, above),
        preformatted(evidence),
        f"<p><b>{escape(failure)}</b></p>",
        *map(_paragraph, findings),
        *(folded_html(title, preformatted(text)) for title, text in view["extras"]),
        *map(_paragraph, below),
    ]
    fallback = verdict_html(f"sl-{verdict.outcome}", view["outcome"], view["title"], "".join(parts))
    typed = [command for command in commands if command not in view["notes"]]
    remarks = [*card["remarks"], " ".join(typed)] if typed else card["remarks"]
    page = saved(trace, verdict={**view, "card": {**card, "remarks": remarks}}, fallback=fallback)
    return Shown(text, page, verdict, stamp=stamp(judged=True))


def _paragraph(text: str) -> str:
    return f"<p>{inline_html(text)}</p>"
