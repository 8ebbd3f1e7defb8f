"""Access levels, tokens, and rate limits. Pure."""

import hmac
from collections import OrderedDict
from collections.abc import Hashable, Iterable
from contextvars import ContextVar
from typing import Literal, get_args

from superlearner._util.immutable import immutable
from superlearner.core.redaction import for_reader

Access = Literal["read", "operate", "admin"]
#: From the lowest to the highest; each includes the lower ones.
LEVELS: tuple[Access, ...] = get_args(Access)
#: Maximum number of callers remembered at once.
MOST_CALLERS = 1000


@immutable
class Caller:
    """The caller of an operation."""

    #: The caller's name in the event log: that of a token or a user.
    name: str
    access: Access
    #: The interface used: ``rest``, ``jupyter``, ``cli`` or ``python``.
    face: str = "python"


#: The access level of the running operation's caller, for results that depend on it.
caller_access: ContextVar[Access] = ContextVar("caller_access", default="read")


def allows(held: Access, wanted: Access) -> bool:
    """Tell whether one access level permits what requires another.

    >>> allows("operate", "read"), allows("read", "operate")
    (True, False)
    """
    return LEVELS.index(held) >= LEVELS.index(wanted)


def sees_attributes(held: Access) -> bool:
    """Tell whether an access level may see the attributes of the application's objects."""
    return allows(held, "operate")


def visible_to[T](held: Access, data: T) -> T:
    """Return the cluster's records as an access level may see them."""
    return data if sees_attributes(held) else for_reader(data)


@immutable
class Token:
    """A token, which gives its holder a level of access."""

    name: str
    access: Access
    secret: str
    #: Unix time in seconds; None: it does not expire.
    expires: float | None = None

    def __repr__(self) -> str:
        return f"<Token {self.name!r} {self.access}>"


def find_token(tokens: Iterable[Token], shown: str, now: float) -> Token | None:
    """Return the token with this secret; None if there is none, or it has expired.

    All secrets are compared in constant time, so that the duration reveals nothing about them.

    >>> tokens = [Token("ci", "read", "s3cret", expires=10.0)]
    >>> find_token(tokens, "s3cret", now=9.0).name
    'ci'
    >>> find_token(tokens, "s3cret", now=10.0), find_token(tokens, "guess", now=9.0)
    (None, None)
    """
    found = None
    given = shown.encode(errors="surrogatepass")
    for token in tokens:
        if hmac.compare_digest(token.secret.encode(), given) and given:
            found = token
    if found is None or (found.expires is not None and now >= found.expires):
        return None
    return found


class RateLimit:
    """Limits each caller to `burst` requests at once, and `rate` more per second.

    Only the newest `callers` are remembered; one that was forgotten starts again.

    >>> limit = RateLimit(rate=2.0, burst=1)
    >>> limit.take("ann", now=0.0), limit.take("ann", now=0.0), limit.take("bob", now=0.0)
    (0.0, 0.5, 0.0)
    >>> limit.take("ann", now=0.5)
    0.0
    """

    def __init__(self, rate: float, burst: float, callers: int = MOST_CALLERS) -> None:
        self._rate = rate
        self._burst = burst
        self._callers = callers
        self._left: OrderedDict[Hashable, tuple[float, float]] = OrderedDict()

    def take(self, caller: Hashable, now: float) -> float:
        """Count one request; return 0, or the seconds to wait if the limit is reached."""
        left, since = self._left.pop(caller, (self._burst, now))
        left = min(self._burst, left + max(0.0, now - since) * self._rate)
        wait = 0.0 if left >= 1 else (1 - left) / self._rate
        self._left[caller] = (left - 1 if wait == 0 else left, max(now, since))
        while len(self._left) > self._callers:
            self._left.popitem(last=False)
        return wait
