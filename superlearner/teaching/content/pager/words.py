"""What the pager says during a night, and its postmortem. Each is a list of paragraphs with a goal's markup."""

from collections.abc import Iterator, Sequence

from superlearner.teaching.content.pager.causes import CAUSES, FAILED, NO_TICKET, SOLD_TWICE
from superlearner.teaching.content.pager.night import Night
from superlearner.teaching.content.pager.score import INTERRUPTION, PAR, WAVES, Score, quiet_changes
from superlearner.teaching.drill import Customer
from superlearner.views.stage.lesson_look import short_names
from superlearner.views.text.numbers import count
from superlearner.views.text.sentences import describe

_COMPLAINTS = {
    FAILED: "Orders fail",
    NO_TICKET: "Customers pay, but get no ticket",
    SOLD_TWICE: "Customers get seats that were already sold",
}
#: The events that a learner's action causes, and how many of them a postmortem lists.
_ACTIONS = frozenset(
    {
        *("sandbox_restarting", "sandbox_moving", "sandbox_reloaded", "sandbox_destroyed", "sandbox_reset"),
        *("fault_injected", "node_joined", "node_draining", "node_forgotten", "supervisor_changed"),
    }
)
_MOST_ACTIONS = 20


def complaints(wave: Sequence[Customer]) -> str:
    """Say what the customers of a wave have suffered, and nothing about why.

    >>> complaints([Customer("jazz, adult", 0, {}, problem=FAILED), Customer("opera, adult", 0, {})])
    'Orders fail: jazz (adult).'
    """
    sentences = []
    for problem, words in _COMPLAINTS.items():
        lanes = [customer.lane.replace(", ", " (") + ")" for customer in wave if customer.problem == problem]
        if lanes:
            sentences.append(f"{words}: {'all shows' if len(lanes) == len(wave) else ', '.join(lanes)}.")
    return " ".join(sentences) or "Every customer was served well."


def during(night: Night, prefix: str) -> Iterator[str]:
    """Yield the page, the latest move, and the hints that were read."""
    if night.plan.cause is None:
        yield "**The healthy shop.** Nothing is hidden, and nothing is scored. Learn what normal looks like."
    else:
        yield f"**The page.** {complaints(night.page)}"
    if night.waves:
        limit = f" of {WAVES}" if night.plan.cause else ""
        yield f"**Move {len(night.waves)}{limit}.** {complaints(night.waves[-1])}"
    yield f"The ids of tonight's sandboxes begin with `{prefix}-`."
    for number, hint in enumerate(night.hints[: night.hints_read], 1):
        yield f"**Hint {number} of {len(night.hints)}.** {hint}"


def verdict(night: Night, score: Score) -> Iterator[str]:
    """Yield the result, the score, and what would have told the causes apart."""
    assert night.plan.cause is not None
    assert night.truth is not None
    cause = CAUSES[night.plan.cause]
    cured = "Solved." if score.is_solved else "Cured, but with a wrong diagnosis."
    outcome = cured if score.is_cured else "Not cured."
    yield f"**{outcome}** The night cost {count(score.cost, 'point')}: {'; '.join(_costs(score))}. Par is {PAR}."
    marks = ["right" if is_right else "missed" for is_right in (score.is_cause_right, score.is_culprit_right)]
    yield f"**Cause** ({marks[0]}): {cause.name}. **Culprit** ({marks[1]}): {night.truth.culprits[0]}."
    yield f"**The evidence.** {cause.evidence}"
    yield f"**The repair.** {cause.repair}"


def _costs(score: Score) -> Iterator[str]:
    yield count(score.moves, "move")
    if score.harmed:
        rest = ", as the last wave stands for the rest of the night" if score.still_harmed else ""
        yield count(score.harmed, "harmed order") + rest
    if score.interrupted:
        yield f"{INTERRUPTION} for each healthy sandbox that was interrupted ({', '.join(score.interrupted)})"
    if score.tickets_owed:
        yield f"{count(score.tickets_owed, 'ticket')} still owed"
    if score.sold_twice:
        yield f"{count(score.sold_twice, 'seat')} with two owners"


def timeline(night: Night, prefix: str) -> list[tuple[float, str, str]]:
    """Return the time of each step, with what really happened or with what the learner did."""
    rows = [(at, secret, "") for at, secret in night.secrets]
    rows.append((night.page[0].came, f"The page. {complaints(night.page)}", ""))
    actions = [event for event in night.actions if event.kind in _ACTIONS][:_MOST_ACTIONS]
    for event in actions + quiet_changes(night.actions)[:_MOST_ACTIONS]:
        text = short_names(describe(event).text, prefix)
        is_automatic = event.kind == "sandbox_restarting" and "by" not in event.detail
        rows.append((event.at, text, "") if is_automatic else (event.at, "", text))
    rows += [(at, "", repair) for at, repair in night.repairs[:_MOST_ACTIONS]]
    for number, wave in enumerate(night.waves, 1):
        rows.append((wave[0].came, "", f"**Move {number}.** {complaints(wave)}"))
    return sorted(rows, key=lambda row: row[0])


def minutes(seconds: float) -> str:
    """Format the time since a night began.

    >>> minutes(65.7)
    '1:05'
    """
    return f"{int(seconds) // 60}:{int(seconds) % 60:02}"
