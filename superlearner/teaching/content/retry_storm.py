"""The test rig of lesson 14: steady customers, a bank with limited capacity, and the learner's code between them.

A payment passes through a client, an optional breaker, the network, an optional shedder and the ledger. All of them run
in one process, in the time of its cluster.
"""

import asyncio
import hashlib
import random
import time
from collections import Counter
from collections.abc import Callable, Collection, Coroutine
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from superlearner._util.durations import Seconds, convert_fields, in_seconds
from superlearner._util.immutable import immutable
from superlearner.errors import InvalidSpec
from superlearner.otp import Down, GenServer, Reply, child, self_, send, spawn

#: Seconds that the ledger needs for one request.
SERVICE_TIME = 0.05
#: Seconds after which an attempt times out.
TIMEOUT = 1.0
#: Seconds that a customer waits for a payment.
PATIENCE = 10.0
#: Seconds that a request travels to the bank.
_LATENCY = 0.002


class Unavailable(Exception):
    """The bank gave no result. The card may or may not have been charged."""


@immutable
class Request:
    """One attempt, as the bank receives it."""

    order: str
    key: Any
    #: The `time.monotonic` at which the caller stops waiting.
    deadline: float


def _interval(times: Any, option: str) -> tuple[float, ...]:
    """Return a start and an end in seconds. An integer stays one, as in `convert_fields`."""
    if isinstance(times, str) or not isinstance(times, Collection) or len(times) != 2:
        raise InvalidSpec(
            f"{option} has {times!r} in place of a start and an end, such as (3, 7); nothing was done."
        )
    return tuple(one if type(one) is int else in_seconds(one, option) for one in times)


@immutable
class Scenario:
    """The load and the faults of one run. Times are seconds from its start."""

    seconds: Seconds = 25
    #: Customers per second; they arrive at random, however slow the bank is.
    rate: float = 12
    #: The interval in which the ledger does no work, but still queues requests.
    stall: tuple[Seconds, Seconds] = (0, 0)
    #: The intervals in which no request reaches the bank.
    outages: tuple[tuple[Seconds, Seconds], ...] = ()
    #: Whether an attempt in an outage times out; otherwise it is refused.
    silent: bool = False
    #: The share of requests that fail in the ledger, half of them after the charge.
    errors: float = 0
    #: The share of cards that are declined.
    declines: float = 0
    #: Every nth order fails twice before it succeeds; 0: none.
    stubborn: int = 0
    #: How many immediate attempts a payment makes if there is no client.
    tries: int = 1
    seed: int = 1
    #: Every nth order fails on every attempt; 0: none.
    hopeless: int = 0

    def __post_init__(self) -> None:
        convert_fields(self, "seconds")
        object.__setattr__(self, "stall", _interval(self.stall, "stall"))
        object.__setattr__(self, "outages", tuple(_interval(one, "outages") for one in self.outages))

    def __str__(self) -> str:
        parts = [f"{self.rate:g} customers per second for {self.seconds:g} s"]
        if self.stall[1]:
            parts.append("the bank stalls from {:g} s to {:g} s".format(*self.stall))
        how = "time out" if self.silent else "are refused"
        parts += [f"attempts {how} from {start:g} s to {end:g} s" for start, end in self.outages]
        optional = {
            f"{self.errors:.0%} of requests fail": self.errors,
            f"{self.declines:.0%} of cards are declined": self.declines,
            f"one order in {self.stubborn} fails twice": self.stubborn,
            f"one order in {self.hopeless} always fails": self.hopeless,
            f"clients try {self.tries} times": self.tries > 1,
        }
        return ", ".join([*parts, *(text for text, applies in optional.items() if applies)])


@dataclass
class Span:
    """A payment or an attempt."""

    order: str
    began: float
    ended: float = float("inf")
    #: What it returned, ``"failed"``, ``"timed out"``, or ``"pending"``.
    result: Any = "pending"
    #: The idempotency key of an attempt, or of a payment without a client.
    key: Any = None

    @property
    def seconds(self) -> float:
        """Its duration; infinite while it is pending."""
        return self.ended - self.began


@dataclass(repr=False)
class StormReport:
    """Everything that happened in one run."""

    scenario: Scenario
    payments: list[Span] = field(default_factory=list)
    attempts: list[Span] = field(default_factory=list)
    #: How often each order was charged, and which ones the ledger has declined.
    charges: Counter[str] = field(default_factory=Counter)
    declined: set[str] = field(default_factory=set)
    #: When the ledger finished each request.
    processed: list[float] = field(default_factory=list)
    #: The requests that the ledger began too late, each from its deadline until then.
    expired: list[Span] = field(default_factory=list)

    def _times(self) -> dict[str, list[float]]:
        return {
            "attempts": [attempt.began for attempt in self.attempts],
            "throughput": self.processed,
            "goodput": [
                one.ended for one in self.payments if one.result == "paid" and one.seconds <= PATIENCE
            ],
        }

    def per_second(self) -> dict[str, list[int]]:
        """Return the attempts, the ledger's throughput and the goodput in each second."""
        counts = {label: Counter(map(int, found)) for label, found in self._times().items()}
        return {
            label: [at[second] for second in range(int(self.scenario.seconds))]
            for label, at in counts.items()
        }

    def failed(self) -> list[Span]:
        """Return the payments that got no decision from the bank in time."""
        return [
            one for one in self.payments if one.result not in ("paid", "declined") or one.seconds > PATIENCE
        ]

    def __repr__(self) -> str:
        return f"{len(self.payments)} payments, {len(self.failed())} failed, {len(self.attempts)} attempts"


Report = StormReport  # the name in pickles of release 0.2.0


class _Ledger:
    """Processes requests one at a time, in the order of their arrival, whether or not their callers still wait."""

    def __init__(self, report: StormReport, now: Callable[[], float]) -> None:
        self._report = report
        self._now = now
        self._turn = asyncio.Lock()
        self._seen: Counter[str] = Counter()
        self._keys: set[Any] = set()

    async def charge(self, request: Request) -> str:
        start, end = self._report.scenario.stall
        async with self._turn:
            if (late := time.monotonic() - request.deadline) > 0:
                self._report.expired.append(Span(request.order, self._now() - late, self._now()))
            await asyncio.sleep(SERVICE_TIME)
            if start <= self._now() < end:
                await asyncio.sleep(end - self._now())
            self._report.processed.append(self._now())
            return self._book(request.order, request.key)

    def _book(self, order: str, key: Any) -> str:
        scenario = self._report.scenario
        self._seen[order] += 1
        luck = _draw(scenario.seed, order, self._seen[order])
        stubborn = scenario.stubborn and _number_of(order) % scenario.stubborn == 0
        hopeless = scenario.hopeless and _number_of(order) % scenario.hopeless == 0
        if luck < scenario.errors / 2 or hopeless or (stubborn and self._seen[order] <= 2):
            raise Unavailable("internal error")
        if _draw(scenario.seed, order) < scenario.declines:
            self._report.declined.add(order)
            return "declined"
        if key is None or key not in self._keys:
            self._keys.add(key)
            self._report.charges[order] += 1
        if luck < scenario.errors:
            raise Unavailable("internal error")
        return "paid"


def _number_of(order: str) -> int:
    """Return the number in a name such as ``"order 7"``."""
    return int(order.split()[1])


def _draw(*seed: object) -> float:
    """Return a number in [0, 1) that depends only on `seed`, so that every solution meets the same faults."""
    return int.from_bytes(hashlib.sha256(repr(seed).encode()).digest()[:4]) / 2**32


@immutable
class _Service:
    """The bank or the ledger, as the learner's code sees it: nothing reveals the scenario."""

    charge: Callable[..., Coroutine[Any, Any, Any]] = field(repr=False)


class _Storm:
    """One run of a scenario."""

    def __init__(self, scenario: Scenario, client: Any, breaker: Any, shedder: Any) -> None:
        self.report = StormReport(scenario)
        self._began = time.monotonic()
        self._tasks: set[asyncio.Task[Any]] = set()
        self._bug: Exception | None = None
        ledger = _Ledger(self.report, self._now)
        self._serve = shedder(_Service(ledger.charge)).handle if shedder else ledger.charge
        self._bank = breaker(_Service(self.charge)) if breaker else _Service(self.charge)
        self._pay = client(self._bank).pay if client else self._pay_immediately

    async def play(self, on_second: Callable[[], object] = lambda: None) -> StormReport:
        """Send the customers; raise the first unexpected exception of the learner's code."""
        scenario = self.report.scenario
        payments = self.report.payments
        rng = random.Random(scenario.seed)
        due = 0.0
        customers = []
        try:
            while self._bug is None:
                gap = rng.expovariate(scenario.rate)
                due += gap
                if due >= scenario.seconds:
                    break
                await asyncio.sleep(due - self._now())
                payments.append(Span(f"order {len(payments) + 1}", self._now()))
                customers.append(self._start(self._customer(payments[-1])))
                if int(due) > int(due - gap):
                    on_second()
            if customers:
                await asyncio.wait(customers, timeout=PATIENCE)
        finally:
            for task in self._tasks:
                task.cancel()
        if self._bug is not None:
            raise self._bug
        return self.report

    async def charge(self, order: str, key: Any = None) -> Any:
        """Send one attempt to the bank."""
        attempt = Span(order, self._now(), key=key)
        self.report.attempts.append(attempt)
        try:
            attempt.result = await self._send(Request(order, key, time.monotonic() + TIMEOUT))
        finally:
            attempt.ended = self._now()
        if attempt.result in ("failed", "timed out"):
            raise Unavailable(attempt.result)
        return attempt.result

    async def _send(self, request: Request) -> Any:
        scenario = self.report.scenario
        if any(start <= self._now() < end for start, end in scenario.outages):
            await asyncio.sleep(TIMEOUT if scenario.silent else SERVICE_TIME)
            return "timed out" if scenario.silent else "failed"
        # A task of its own: the bank does not notice when a caller gives up.
        served = self._start(self._outcome(self._arrive, request))
        await asyncio.wait([served], timeout=TIMEOUT)
        return served.result() if served.done() else "timed out"

    async def _arrive(self, request: Request) -> Any:
        await asyncio.sleep(_LATENCY)
        return await self._serve(request)

    async def _customer(self, payment: Span) -> None:
        payment.result = await self._outcome(self._pay, payment.order)
        payment.ended = self._now()

    async def _pay_immediately(self, order: str) -> Any:
        key = f"{_draw(order):.8f}"[2:]  # eight digits
        self.report.payments[_number_of(order) - 1].key = key
        for _ in range(self.report.scenario.tries - 1):
            with suppress(Unavailable):
                return await self._bank.charge(order, key=key)
        return await self._bank.charge(order, key=key)

    async def _outcome(self, function: Callable[[Any], Any], argument: Any) -> Any:
        try:
            result = await function(argument)
        except Unavailable:
            return "failed"
        except Exception as error:
            self._bug = self._bug or error
            return "failed"
        return result if result in ("paid", "declined") else repr(result)

    def _start(self, work: Coroutine[Any, Any, Any]) -> asyncio.Task[Any]:
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    def _now(self) -> float:
        return time.monotonic() - self._began


async def _stream(receiver: Any, *setup: Any) -> None:
    run = _Storm(*setup)

    def publish() -> None:
        seconds = int(run.report.payments[-1].began)
        send(receiver, {label: values[:seconds] for label, values in run.report.per_second().items()})

    send(receiver, (await run.play(publish)).per_second())


class Shop(GenServer):
    """Runs a scenario: ``"run"`` returns its report; after ``"start"``, ``"progress"`` returns the rates so far."""

    def init(self, *setup: Any) -> dict[str, Any]:
        """Keep the scenario, the client, the breaker and the shedder."""
        return {"setup": setup, "rates": {}, "exit": None}

    async def handle_call(self, request: str, sender: Any, state: dict[str, Any]) -> Reply:
        """Handle ``"run"``, ``"start"``, ``"progress"``, or ``"goodput"``: the mean of the last three seconds."""
        match request:
            case "run":
                report = await _Storm(*state["setup"]).play()
                return Reply(report, state)
            case "start":
                spawn(_stream, self_(), *state["setup"], monitor=True, name="customers")
                return Reply(state["setup"][0], {**state, "rates": {}, "exit": None})
            case "goodput":
                return Reply(round(sum(state["rates"].get("goodput", [])[-3:]) / 3), state)
        return Reply((state["rates"], state["exit"]), state)

    def handle_info(self, message: Any, state: dict[str, Any]) -> dict[str, Any]:
        """Keep the latest rates, and the run's exit reason."""
        return state | ({"exit": str(message.reason)} if isinstance(message, Down) else {"rates": message})

    def format_status(self, state: dict[str, Any]) -> str:
        """Show the latest goodput."""
        return f"{(state['rates'].get('goodput') or [0])[-1]} paid/s"


def shop(scenario: Scenario, client: Any = None, breaker: Any = None, shedder: Any = None) -> Any:
    """Return an application with one process, ``shop``. The last three arguments are the learner's classes."""
    return child(Shop, scenario, client, breaker, shedder, name="shop")


def simulated_report(scenario: Scenario, **classes: Any) -> StormReport:
    """Run a scenario on a new simulated cluster. `classes` are those of `shop`."""
    from superlearner.testing import VirtualCluster  # a real sandbox imports this module too

    with VirtualCluster(1) as cluster:
        sandbox = cluster.create_sandbox("shop", shop(scenario, **classes))
        report: StormReport = sandbox.call("shop", "run", timeout=scenario.seconds + 2 * PATIENCE)
    return report
