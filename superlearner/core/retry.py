"""The retry policy of a client: one table, for real and simulated links."""

from typing import Literal, assert_never

from superlearner.errors import NoConnection, SuperlearnerError

#: ``closed``: the connection broke after the request was sent; ``stale``: rejected, since the sandbox is elsewhere;
#: ``died``: the OS process died during this request; ``bystander``: during another; ``overtaking``: rejected, since
#: an earlier request must be retried first; ``refused``: rejected otherwise.
AttemptFailure = Literal["closed", "stale", "died", "bystander", "overtaking", "refused"]
#: ``elsewhere``: retry at the registry's current address; ``again``: retry at the same address; ``unknown``: report
#: that the outcome is unknown; ``raise``: pass the error to the caller.
Decision = Literal["elsewhere", "again", "unknown", "raise"]
#: Deaths of the OS process during one request after which it is not sent again, as it probably causes them. A fourth
#: would exceed the sandbox's default restart intensity.
MAX_DEATHS = 3


def decide(outcome: AttemptFailure, *, idempotent: bool, deaths: int = 1) -> Decision:
    """Decide about a failed attempt: a request that may have taken effect is retried only if it is idempotent.

    `deaths`: how often the OS process has died during this request.

    >>> [decide(outcome, idempotent=False) for outcome in ("closed", "stale", "died", "refused")]
    ['unknown', 'elsewhere', 'raise', 'raise']
    >>> [decide(outcome, idempotent=True) for outcome in ("closed", "stale", "died", "refused")]
    ['elsewhere', 'elsewhere', 'again', 'raise']
    >>> decide("died", idempotent=True, deaths=3)
    'raise'
    >>> decide("bystander", idempotent=True, deaths=3)
    'again'
    >>> decide("overtaking", idempotent=False)
    'again'
    """
    match outcome:
        case "stale":
            return "elsewhere"
        case "closed":
            return "elsewhere" if idempotent else "unknown"
        case "died":
            return "again" if idempotent and deaths < MAX_DEATHS else "raise"
        case "bystander":
            return "again" if idempotent else "raise"
        case "overtaking":
            return "again"
        case "refused":
            return "raise"
    assert_never(outcome)


def is_ambiguous(outcome: AttemptFailure) -> bool:
    """Return whether the attempt may have taken effect, so that no error of a retry can be definite.

    >>> [is_ambiguous(outcome) for outcome in ("closed", "died", "bystander", "stale", "refused")]
    [True, True, True, False, False]
    """
    return outcome in ("closed", "died", "bystander")


def ends_series(outcome: AttemptFailure) -> bool:
    """Return whether the other requests of the attempt's series fail too; see `sandbox.protocol.frames.Envelope`.

    >>> [ends_series(outcome) for outcome in ("closed", "died", "overtaking", "stale", "refused")]
    [True, True, True, False, False]
    """
    return outcome == "overtaking" or is_ambiguous(outcome)


def ambiguous_error(error: SuperlearnerError, target: str) -> NoConnection:
    """Return the error for an ambiguous request whose retry was rejected; the rejection covers only the retry.

    >>> from superlearner.errors import NoQuorum
    >>> refusal = NoQuorum(alive=1, known=3)
    >>> refusal.definite, ambiguous_error(refusal, "shop/counter").definite
    (True, False)
    """
    return NoConnection(target, f"it was retried, and then: {error.what()}")
