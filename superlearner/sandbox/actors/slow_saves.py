"""Tells the callers of a durable actor, once, that saving its state slows down every call."""

import time

from superlearner.otp.lowlevel import Kernel

#: Seconds for saving a state from which that is slow.
SLOW_SAVE = 0.02
#: Unlike the elapsed time, this does not grow on a busy machine. A browser has only one thread, and no clock for it.
cpu_time = getattr(time, "thread_time", time.process_time)

_REASON = f"saving the state takes over {1000 * SLOW_SAVE:g} ms, and each call waits for that"
_ADVICE = (
    "Keep many small items in a sl.DurableDict, leave a loaded model out of the state with __getstate__ or __reduce__, "
    "and mark the methods that change nothing with @sl.read_only. If a crash may undo its latest changes, create it "
    "with durable=False."
)


class SlowSaves:
    """Watches the checkpoints of one host."""

    def __init__(self, kernel: Kernel) -> None:
        self._kernel = kernel
        self._was_slow = False
        self._is_reported = False

    def note(self, seconds: float) -> None:
        """Record an event at the second slow checkpoint in a row: a single one may include imports or a bulk load."""
        is_slow = seconds > SLOW_SAVE
        if is_slow and self._was_slow and not self._is_reported:
            self._is_reported = True
            self._kernel.record("slow_saving", reason=_REASON, detail={"advice": _ADVICE})
        self._was_slow = is_slow
