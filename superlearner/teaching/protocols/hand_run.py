"""A run that a learner drives: it starts, takes their actions in order, and ends, all in the background."""

import asyncio
import sys
import threading
import time
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import suppress

from superlearner.errors import SuperlearnerError
from superlearner.teaching.definition.check import Verdict
from superlearner.teaching.housekeeping.background_runs import REPLACED, RUNNING
from superlearner.teaching.protocols.live_run import LiveRun, Stopped
from superlearner.teaching.protocols.live_verdict import judge, not_started
from superlearner.views.threads import in_background

#: Seconds after which a run ends: out of view, and in any case.
UNWATCHED = 45.0
LONGEST = 600.0
#: Seconds between two looks at the learner's actions.
_TICK = 0.1
#: Seconds for which `stop` waits.
_STOP_TIMEOUT = 60.0


class HandRun:
    """Its methods may be called from any thread. `on_tick` and `on_end` are called from its own."""

    def __init__(
        self,
        about: str,
        begin: Callable[[], LiveRun],
        on_tick: Callable[[], None],
        on_end: Callable[[LiveRun | None, Verdict], None],
    ) -> None:
        self._about = about
        self._begin = begin
        self._on_tick = on_tick
        self._on_end = on_end
        #: None until the members have started.
        self.run: LiveRun | None = None
        self.is_finishing = False
        self._actions: deque[Callable[[LiveRun], None]] = deque()
        self._seen = time.monotonic()
        self._stop_reason = ""
        self._ended = threading.Event()
        self._steps = self._live(earlier=list(RUNNING))

    def start(self) -> None:
        """Return immediately."""
        RUNNING.append(self.stop)
        if sys.platform == "emscripten":
            self._step_in_browser()
        else:
            in_background(self._step_until_the_end)

    def do(self, action: Callable[[LiveRun], None]) -> None:
        """Queue an action."""
        self.seen()
        self._actions.append(action)

    def seen(self) -> None:
        """Note that the learner is watching."""
        self._seen = time.monotonic()

    def stop(self, reason: str) -> None:
        """End the run without a verdict."""
        self._stop_reason = reason
        if self.run is not None:
            self.run.stop_reason = reason
        if sys.platform == "emscripten":
            self._step_until_the_end()
        else:
            self._ended.wait(_STOP_TIMEOUT)

    def _step_until_the_end(self) -> None:
        for pause in self._steps:
            time.sleep(pause)

    def _step_in_browser(self) -> None:
        """Take one step, and leave the only thread to the notebook until the next."""
        if (pause := next(self._steps, None)) is not None:
            asyncio.get_event_loop().call_later(pause, self._step_in_browser)

    def _live(self, earlier: list[Callable[[str], None]]) -> Iterator[float]:
        """Run from start to end, yielding the seconds to pause for."""
        try:
            for stop in earlier:  # two would compete for the processors
                stop(REPLACED)
            try:
                run = self.run = self._begin()
            except Exception as error:
                self._on_end(None, not_started(self._about, error))
                return

            failure = None
            with suppress(SuperlearnerError), run.live:  # the cluster collects what closing cannot reach
                try:
                    yield from self._take_actions(run)
                except Exception as error:
                    failure = error
                self.is_finishing = True
                verdict = judge(run, self._about, failure, by_hand=True)
            self._on_end(run, verdict)
        finally:
            RUNNING.remove(self.stop)
            self._ended.set()

    def _take_actions(self, run: LiveRun) -> Iterator[float]:
        self.seen()
        due = run.live.time
        while self._actions or not (self.is_finishing or run.live.time > LONGEST):
            began = time.monotonic()
            if self._stop_reason:
                raise Stopped(self._stop_reason)
            if began - self._seen > UNWATCHED:
                raise Stopped(f"The panel was out of view for {UNWATCHED:g} s.")
            run.check()
            while self._actions:
                self._actions.popleft()(run)
            if not run.cluster.real:  # its time may pass only while something waits
                run.cluster.sleep(max(0, due - run.live.time))
                due = run.live.time + _TICK
            self._on_tick()
            yield max(_TICK / 10, began + _TICK - time.monotonic())
