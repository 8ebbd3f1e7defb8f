"""Which messages from other sandboxes a stopping host still gets; the others wait for its successor."""

from typing import Literal

#: ``needed``: those without which it may be unable to stop. ``stopping``: also all from senders that are stopping,
#: because they stop together with it, and cannot wait for its successor.
Admits = Literal["needed", "stopping", "none"]
#: The first and the longest delay, in seconds, for the sender that yields.
_FIRST_DELAY = 0.02
_MAX_DELAY = 0.32


class Admission:
    """Breaks the cycles in which a stopping `sandbox` waits for a sender that waits for it.

    Two sandboxes that admit each other's messages could keep each other busy for good. So the one with the lower id
    admits them at growing intervals, and stops in between.

    >>> admission = Admission("bank", "needed", now=0.0)
    >>> [admission.allows(sender, 0.0, urgent=True, waits=True) for sender in ("audit", "shop")]
    [True, False]
    >>> admission.allows("shop", 0.02, urgent=True, waits=True)
    True
    """

    def __init__(self, sandbox: str, admits: Admits, now: float) -> None:
        self._sandbox = sandbox
        self.admits = admits
        self._began = now
        #: By sender: when it was last admitted, and the delay until the next time.
        self._turns: dict[str, tuple[float, float]] = {}

    def allows(self, sender: str, now: float, *, urgent: bool, waits: bool, called: bool = False) -> bool:
        """Return whether to pass on the held messages of `sender`.

        `urgent`: the sender cannot stop or start without them. `waits`: this sandbox has messages in flight. `called`:
        it is still working, and awaits a reply from the sender, which cannot overtake these messages.
        """
        if self.admits == "none":
            return False
        if not urgent:
            return called
        if self.admits == "stopping":
            return True
        return waits and (sender < self._sandbox or self._take_turn(sender, now))

    def _take_turn(self, sender: str, now: float) -> bool:
        last, delay = self._turns.get(sender, (self._began, _FIRST_DELAY))
        if now < last + delay:
            return False
        self._turns[sender] = now, min(2 * delay, _MAX_DELAY)
        return True
