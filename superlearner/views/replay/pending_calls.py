"""Puts the stored calls that are waiting for their delivery on their senders' cards.

They come from the recorded calls, since the nodes' periodic samples are out of date at most steps.
"""

from collections import deque
from collections.abc import Iterable, Iterator, Sequence

from superlearner.views.replay.calls import LONG_WAIT, Call, sandbox_of
from superlearner.views.replay.steps import ReplayStep
from superlearner.views.stage.payloads import Outbox, State
from superlearner.views.text import numbers as fmt


def with_pending_calls(
    steps: Sequence[ReplayStep], states: Sequence[State], calls: Iterable[Call]
) -> Iterator[State]:
    """Yield the stage after each step, with each sender's oldest stored call that has not arrived."""
    due = deque(call for call in calls if call.request.stored)
    pending: list[Call] = []
    for step, state in zip(steps, states, strict=True):
        while due and due[0].attempts[0].sent <= step.end:
            pending.append(due.popleft())
        pending = [
            call
            for call in pending
            if not (call.attempts[0].delivery and call.attempts[0].arrival <= step.end)
        ]
        oldest = {sandbox_of(call.source): call for call in reversed(pending)}
        rows = {
            id: state["sandboxes"][id] | {"outbox": _describe(call, waited)}
            for id, call in oldest.items()
            if id in state["sandboxes"]
            and state["sandboxes"][id]["status"] == "running"
            and (waited := step.end.at - call.attempts[0].sent.at) >= LONG_WAIT
        }
        yield state | {"sandboxes": state["sandboxes"] | rows} if rows else state


def _describe(call: Call, waited: float) -> Outbox:
    """Give no count: a sender holds back further calls to a receiver that does not respond."""
    receiver = "" if call.is_to_entity else f"{sandbox_of(call.target)}."
    what = receiver + fmt.shorten(call.request.text, 40)
    return {"brief": "call pending", "text": f"the stored call {what} has waited {fmt.seconds(waited)}"}
