"""Compares the replay of a failed check of actors with its card: the screen alone must show the mistake.

It reads the card's words and the diagram's marks, and never the evidence that the check has chosen.
"""

import re

from superlearner.teaching.definition.check import Observation, Verdict
from superlearner.views.replay.payloads import ReplayView, Step
from superlearner.views.replay.storyboard import transcript, unfolded
from tests.support.teaching.judge_solution import LESSONS

CHECK = "the check"


def has_actors(seen: Observation) -> bool:
    return seen.run is not None and any(one.target.endswith("/actor") for one in seen.run.recording.messages)


def assert_labels_its_evidence(view: ReplayView, verdict: Verdict, seen: Observation) -> None:
    mismatch = verdict.mismatch
    said = " ".join([verdict.message, *([mismatch.expected, mismatch.observed] if mismatch else [])])
    context = f"{said}\n{transcript(view)}"
    marks = [mark for step in unfolded(view)["steps"] for mark in step["marks"]]

    if any(mark["label"] == "state lost" for mark in marks):
        assert seen.of("state_lost"), context
    for mark in marks:
        is_foreign = view["lanes"][mark["lane"]] == "another client"
        assert not (is_foreign and mark["kind"] == "cast"), f"An actor's own message has a sender.\n{context}"
    assert str(LESSONS) not in verdict.output, f"It prints the check's own traceback.\n{verdict.output}"

    # Only a cause is sure to keep its label.
    earlier = view["steps"][: view["opened"] + 1]
    called = {
        method for step in earlier for part in step.get("steps", [step]) for method in _methods(view, part)
    }
    labelled = {method for step in earlier if step["weight"] == "cause" for method in _methods(view, step)}
    named = set(re.findall(r"\w+", f"{said} {verdict.hint}"))
    assert called & named <= labelled, f"No label is sure for {called & named - labelled}.\n{context}"

    framed = earlier[-1]
    reply = framed["marks"][-1]
    if reply["kind"] == "reply" and view["lanes"][reply["to"]] == CHECK and mismatch:
        is_late = reply["note"].startswith("after") and reply["note"] in mismatch.observed
        is_observed = is_late or mismatch.observed.startswith(reply["label"].partition("…")[0])
        assert is_observed, f"The framed reply is not the wrong one.\n{context}"
    elif _methods(view, framed):
        assert reply["note"].startswith("raised"), f"A call that went well is framed.\n{context}"


def _methods(view: ReplayView, step: Step) -> set[str]:
    """Return the methods that actors call in a step, including their own timers and retries."""
    own = (mark for mark in step["marks"] if view["lanes"][mark["lane"]] != CHECK and mark["kind"] != "reply")
    return {found[1] for mark in own if (found := re.search(r"(\w+)\(", mark["label"]))}
