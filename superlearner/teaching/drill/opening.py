"""Runs a drill from the click that opens its shop until everything is cleaned up. It has no widgets."""

import asyncio
import threading
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from itertools import count
from math import inf
from typing import Any, Literal

from superlearner._util.immutable import immutable
from superlearner.cluster.client.output import sandbox_output
from superlearner.errors import SuperlearnerError
from superlearner.otp.messages import one_line
from superlearner.teaching.drill.chart import NOTICEABLE, customers_plot, tally
from superlearner.teaching.drill.declaration import Button, Drill, Lane, Steps
from superlearner.teaching.drill.evidence import ERROR, WENT_HOME, Customer, Press
from superlearner.teaching.drill.run import Run
from superlearner.teaching.housekeeping.background_runs import DRILLS, REPLACED, RUNNING
from superlearner.teaching.housekeeping.forgotten_faults import NIGHT, forgotten_faults, refusal
from superlearner.teaching.housekeeping.required_nodes import restore_nodes
from superlearner.views.charts.plot import Mark, Plot
from superlearner.views.live.payloads import HEARTBEAT_TIMEOUT
from superlearner.views.text.error_text import explain

#: Seconds after which the shop closes in any case.
LONGEST = 900.0
#: Seconds between two looks at the buttons, and at the evidence.
_TICK = 0.1
_MEASURE = 0.5
#: Seconds for which `stop` waits for a shop that is still opening.
_OPEN_TIMEOUT = 60.0
#: Seconds between the first customers of two lanes, so that they do not always arrive together.
_STAGGER = 0.07
_OPENING = "Opening the shop…"
_CLOSING = "Closing the shop…"


@immutable
class Measured:
    """What the panel shows of the evidence. It is built on the cluster's loop, and read by any thread."""

    plots: Sequence[Plot]
    beside: Plot | None
    tally: str
    #: The index of the next step, or a line of measurements.
    strip: int | str
    #: By sandbox, the seconds for which each customer has been waiting.
    waits: dict[str, list[float]]


class Opening:
    """One opening of the shop. Any thread may call its methods, but only `ask_to_stop` does not block the loop.

    `changed` is called when an attribute has changed, and must not block. The shop closes after `unwatched`
    seconds out of view, and after `longest` in any case.
    """

    def __init__(
        self,
        drill: Drill,
        run: Run,
        changed: Callable[[], None],
        *,
        unwatched: float = HEARTBEAT_TIMEOUT,
        longest: float = LONGEST,
    ) -> None:
        self._unwatched = unwatched
        self._longest = longest
        self._drill = drill
        self.run = run
        self._changed = changed
        self.state: Literal["opening", "open", "closing", "closed"] = "opening"
        #: The labels of the buttons that can be pressed.
        self.available: frozenset[str] = frozenset()
        self.measured: Measured | None = None
        #: By a goal's title, the sentence with which it was reached, and what its condition has raised.
        self.reached: dict[str, str] = {}
        self.problems: dict[str, str] = {}
        self.marks: list[Mark] = []
        #: Whether a night of the pager keeps it from opening.
        self.meets_night = False
        self._clicks: deque[Button] = deque()
        self._seen = 0.0
        self._reason = ""
        self._cleanup = run._cleanup  # noqa: SLF001
        self._task: asyncio.Task[None] | None = None
        self._has_begun = threading.Event()
        # Registered before the shop opens, so that a check which starts right after the click closes it too.
        self._earlier = list(RUNNING)
        for stops in (RUNNING, DRILLS):
            stops.append(self.stop)
            self._cleanup.callback(stops.remove, self.stop)
        run.say(_OPENING)

    def open(self, choose_code: Callable[[], Any]) -> None:
        """Open the shop, and return when customers arrive or it has failed."""
        run = self.run
        try:
            self._prepare(choose_code)
        except Exception as error:
            self.ask_to_stop(f"It could not open. {_explained(error)}")
        except BaseException:
            self.ask_to_stop("It was interrupted.")
            raise
        finally:
            try:
                run.blocking.run(self._begin())  # after a failure, this only cleans up
            except SuperlearnerError:  # the cluster object has been closed
                self._end()
            finally:
                self._has_begun.set()

    def click(self, button: Button) -> None:
        """Queue the press of a button, and acknowledge it."""
        self.seen()
        self.run.say(f"{button.label}…")
        self._clicks.append(button)

    def choose(self, label: str, value: str) -> None:
        """Change the value of a `Choice`."""
        self.seen()
        self.run.choices = {**self.run.choices, label: value}  # customers and presses keep the old one
        if self.state == "open":
            self.marks.append(Mark(round(self.run.now, 2), f"{label}: {value}"))

    def seen(self) -> None:
        """Note that the learner is watching."""
        self._seen = self.run.now

    @property
    def is_busy(self) -> bool:
        """Whether a click has not been carried out completely."""
        return bool(self._clicks) or self._is_acting

    def ask_to_stop(self, reason: str) -> None:
        """Begin to close the shop. The first reason is shown."""
        self._reason = self._reason or f"The shop is closed. {reason}".strip()
        if self.state in {"opening", "open"}:
            self.run.say(_CLOSING)

    def stop(self, reason: str) -> None:
        """Close the shop, and wait until its faults and sandboxes are gone."""
        self.ask_to_stop(reason)
        if self._has_begun.wait(_OPEN_TIMEOUT) and self.state != "closed":
            try:
                self.run.blocking.run(self._closed())
            except SuperlearnerError:  # the cluster object has been closed, and has taken the task with it
                self._end()

    def _prepare(self, choose_code: Callable[[], Any]) -> None:
        run = self.run
        cluster = run.blocking
        for stop in self._earlier:
            stop(REPLACED)
        if faults := forgotten_faults(cluster):
            self.meets_night = faults == NIGHT
            raise refusal(faults)
        other_nodes = restore_nodes(cluster)
        self._cleanup.enter_context(sandbox_output.hidden_by_prefix(run.prefix))
        self._cleanup.callback(cluster.live_snapshot.watch(lambda: None))  # for `Run.row`
        run.code = choose_code()
        self._drill.open(run)
        if other_nodes or run.news == _OPENING:
            run.say(other_nodes or "Customers are arriving. Choose a goal, and press a button.")

    async def _begin(self) -> None:
        self._task = asyncio.create_task(self._live())

    async def _closed(self) -> None:
        if self._task is not None:
            await asyncio.wait([self._task])  # unlike `await`, an interrupt does not cancel the clean-up

    async def _live(self) -> None:
        try:
            try:
                await self._serve()
            except Exception as error:
                self.ask_to_stop(_explained(error))
            self.state = "closing"
            self.available = frozenset()
            self.run.say(_CLOSING)  # the opening or a button may have said something since
            self._changed()
            await self.run._end_tasks()  # noqa: SLF001
            if self.measured is not None:
                with suppress(Exception):  # it may be why the shop closes
                    self._measure()
            with suppress(SuperlearnerError):  # the cluster collects the sandboxes that this cannot reach
                await self.run._clean_up()  # noqa: SLF001
        finally:
            self._end()

    def _end(self) -> None:
        self._cleanup.close()
        self.run.say(self._reason or "The shop is closed.")
        self.state = "closed"
        self.available = frozenset()
        self._changed()

    async def _serve(self) -> None:
        if self._reason:
            return
        run = self.run
        run._opened_at = run.cluster.time()  # noqa: SLF001
        self._cleanup.callback(run.cluster.subscribe(run._keep))  # noqa: SLF001
        self.seen()
        self.state = "open"
        for number, lane in enumerate(self._drill.lanes):
            if lane.send is not None:
                run.spawn(self._arrive(lane, number * _STAGGER))
        if self._drill.background is not None:
            run.spawn(self._drill.background(run))

        measure_at = 0.0
        while not self._reason:
            if (failure := run._failure) is not None:  # noqa: SLF001
                raise failure
            if run.now - self._seen > self._unwatched:
                self.ask_to_stop(f"It was out of view for {self._unwatched:g} s.")
            if run.now > self._longest:
                self.ask_to_stop(f"It had been open for {self._longest / 60:g} minutes.")
            before = self.available, run.news
            self._take_clicks()
            if is_due := run.now >= measure_at:
                measure_at = run.now + _MEASURE
                self._measure()
            if is_due or before != (self.available, run.news):
                self._changed()
            await asyncio.sleep(_TICK)

    @property
    def _is_acting(self) -> bool:
        return bool(self.run.presses) and self.run.presses[-1].ended == inf

    def _take_clicks(self) -> None:
        run = self.run
        while self._clicks:
            button = self._clicks[0]
            if self._is_acting:
                run.say(f"Nothing was done: “{run.presses[-1].label}” has not finished yet.")
            elif not button.when(run):
                run.say(f"Nothing was done: “{button.label}” is not possible right now.")
            else:
                self._press(button)
            self._clicks.popleft()  # only now, or `is_busy` would be False for a moment
        buttons = () if self._is_acting else self._drill.controls
        self.available = frozenset(one.label for one in buttons if isinstance(one, Button) and one.when(run))

    def _press(self, button: Button) -> None:
        run = self.run
        press = Press(button.label, run.now, run.choices)
        if run.presses:
            run.presses[-1].until = press.at
        run.presses.append(press)
        self.marks.append(Mark(round(press.at, 2), button.label))

        async def act() -> None:
            try:
                if sentence := await button.do(run):
                    run.say(sentence)
                elif run.news == f"{button.label}…":
                    run.say(f"{button.label}: done.")
            except SuperlearnerError as error:
                run.say(f"{button.label}: {explain(error)}")
            press.ended = run.now
            self._changed()

        run.spawn(act())

    async def _arrive(self, lane: Lane, due: float) -> None:
        run = self.run
        replies: list[Any] = []
        for number in count(1):
            await asyncio.sleep(max(0, due - run.now))
            rate = lane.rate(run) if callable(lane.rate) else lane.rate
            due = max(due, run.now - _TICK) + (1 / rate if rate else 2 * _TICK)  # no burst after a stall
            if not rate:
                continue
            if len(run.waiting(lane.label)) >= lane.queue:
                run.record(lane.label, problem=WENT_HOME)
            else:
                run.customers.append(customer := Customer(lane.label, run.now, run.choices))
                run.spawn(self._visit(lane, customer, f"{lane.label} {number}", replies))

    async def _visit(self, lane: Lane, customer: Customer, order: str, replies: list[Any]) -> None:
        assert lane.send is not None
        try:
            customer.reply = await lane.send(self.run, order)
            customer.problem = lane.problem(customer.reply, replies) or ""
            replies.append(customer.reply)
        except Exception as error:  # also if the learner's code has replied with something unexpected
            customer.reply = error
            customer.problem = ERROR
        customer.left = self.run.now

    def _measure(self) -> None:
        drill = self._drill
        run = self.run
        for goal in drill.goals:
            if goal.title not in self.reached:
                try:
                    if evidence := goal.conditions[0](run):
                        sentence = evidence if isinstance(evidence, str) else ""
                        self.reached = self.reached | {goal.title: sentence}  # another thread reads it
                    self.problems.pop(goal.title, None)
                except Exception as error:  # a condition may not expect the replies of wrong code
                    self.problems[goal.title] = one_line(error)

        waits: dict[str, list[float]] = {lane.at: [] for lane in drill.lanes}
        for lane in drill.lanes:
            waited = (run.now - one.came for one in run.waiting(lane.label))
            waits[lane.at] += [seconds for seconds in waited if seconds > NOTICEABLE]
        strip = drill.strip.next if isinstance(drill.strip, Steps) else drill.strip
        self.measured = Measured(
            drill.chart(run) if callable(drill.chart) else [customers_plot(drill, run, self.marks)],
            drill.beside(run) if drill.beside else None,
            tally(run),
            strip(run) if strip else "",
            waits,
        )


def _explained(error: BaseException) -> str:
    return explain(error) if isinstance(error, SuperlearnerError) else one_line(error)
