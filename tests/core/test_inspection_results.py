"""What a sandbox's story says about its last exception and its node."""

from superlearner.core.history import Event
from superlearner.core.inspection import (
    Inspection,
    LastException,
    PendingTimer,
    RunningCall,
    StateRow,
    last_exception,
    why_here,
)

FREEST = {"placement": [{"reason": "the freest; not measured", "reason_code": "freest"}]}


def actor(**fields):
    return Inspection("<alpha.cart.2>", "actor", "Cart", "actor", **fields)


def test_newer_exception_wins():
    crash = Event("process_exited", at=5.0, reason="ValueError", detail={"traceback": "ValueError"})
    assert (
        LastException.of(0.0, "", r'File "C:\shop\cart.py", line 2, in add').where == "in add, cart.py line 2"
    )
    assert last_exception([Event("process_exited", reason="killed")]) is None
    assert last_exception([crash], actor(error=LastException(4.0, "KeyError"))).text == "ValueError"
    assert last_exception([crash], actor(error=LastException(6.0, "KeyError"))).text == "KeyError"


def test_migration_counts_only_once_it_has_succeeded():
    story = [
        Event("sandbox_created", node="alpha"),
        Event("sandbox_started", node="alpha"),
        Event("sandbox_moving", node="alpha", detail=FREEST),
    ]
    assert why_here(story) == "It was created on alpha."
    story.append(Event("sandbox_moved", node="beta", detail={"source": "alpha"}))
    assert why_here(story) == "It migrated from alpha to beta (placement: the freest)."
    story.append(Event("sandbox_restarting", node="gamma", reason="beta was lost"))
    assert why_here(story) == "It was restarted on gamma. Cause: beta was lost."


def test_redacted_inspection_has_none_of_the_applications_data():
    found = actor(
        state=(StateRow("secret", 0, "secret", "secret"),),
        queued=1,
        queue=("call 'secret'",),
        timers=(PendingTimer("'secret'", 1.0),),
        running=(RunningCall("add", 1.0, "secret"),),
        error=LastException(1.0, "KeyError: 'secret'", "secret", "secret"),
    ).redacted("n=1")
    assert "secret" not in repr(found)
    assert (found.state[0].text, found.queued, found.error.text) == ("n=1", 1, "KeyError")
