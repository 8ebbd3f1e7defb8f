"""What the functions of a drill receive: its sandboxes and faults, and what has been measured."""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine, Mapping
from contextlib import ExitStack, suppress
from dataclasses import replace
from functools import cached_property
from math import inf
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from superlearner.core.history import Event
from superlearner.core.message_reports import TRACED
from superlearner.errors import NoSandbox, SuperlearnerError
from superlearner.teaching.drill.evidence import Customer, Press
from superlearner.teaching.grading.kernel_history import own_labels
from superlearner.teaching.housekeeping.fault_alerts import acknowledge_explained
from superlearner.views.stage.lesson_look import short_names

#: Seconds for which a customer should wait for a reply. A learner may take that long over a held step.
PATIENCE = 120.0
#: Seconds that a killed node has to rejoin, and between two looks at it.
_RETURN_TIMEOUT = 30.0
_POLL = 0.2
#: Seconds for which a button waits to see its effect on a customer.
_CUSTOMER_TIMEOUT = 30.0


class Run:
    """One opening of a drill's shop. Its sandboxes have short names, such as ``"hall"``.

    `Drill.open` runs in a thread, and may block. Every other function of a drill runs on the cluster's event loop, so
    it must not block, and needs no locks.
    """

    def __init__(self, cluster: Any, prefix: str, choices: Mapping[str, str], *, traced: bool) -> None:
        #: The cluster with blocking methods, for `Drill.open`, and with awaitable ones.
        self.blocking = cluster
        self.cluster = cluster.awaited()
        #: The ids of its sandboxes begin with this and a hyphen.
        self.prefix = prefix
        #: The learner's solution of the drill's exercise, or else the worked one.
        self.code: Any = None
        #: The current value of each `Choice`, by label.
        self.choices = choices
        #: For the drill's own use.
        self.facts: dict[str, Any] = {}
        #: Oldest first. An event has a sandbox's short name, and the time at which it arrived.
        self.customers: list[Customer] = []
        self.presses: list[Press] = []
        self.events: list[Event] = []
        #: The line below the buttons.
        self.news = ""
        self._labels = {TRACED: "yes"} if traced else {}
        self._opened_at = cluster.time()
        self._cleanup = ExitStack()
        self._owned: list[str] = []
        self._faults: dict[str, Any] = {}
        self._injecting: set[asyncio.Task[Any]] = set()
        self._tasks: set[asyncio.Task[None]] = set()
        self._failure: BaseException | None = None

    # -- Sandboxes ------------------------------------------------------------------------------------------

    def id(self, name: str) -> str:
        """Return the id of a sandbox."""
        return f"{self.prefix}-{name}"

    def start(self, app: Any, name: str = "shop", **options: Any) -> Any:
        """Start a sandbox from `Drill.open`, and return its blocking handle. Options are `create_sandbox`'s."""
        self.blocking.run(self.replace(app, name, **options))
        return self.blocking.sandbox(self.id(name))

    async def replace(self, app: Any, name: str = "shop", **options: Any) -> None:
        """Start a sandbox, in place of any earlier one with this name."""
        id = self.id(name)
        with suppress(NoSandbox):
            await self.cluster.destroy_sandbox(id)
        options = own_labels(options, self.prefix)
        options["labels"] = {**(options.get("labels") or {}), **await self.own(name)}
        await self.cluster.create_sandbox(id, app, **options)

    async def own(self, name: str) -> dict[str, str]:
        """Return the labels for a new sandbox, with which the cluster collects it if this kernel dies."""
        self._owned.append(self.id(name))
        return {**await self._owner().register(self.id(name)), **self._labels}

    def on_close(self, callback: Callable[[], object]) -> None:
        """Call a function once the sandboxes are gone."""
        self._cleanup.callback(callback)

    def box(self, name: str = "shop") -> Any:
        """Return a sandbox's handle, whose methods are awaitable."""
        return self.cluster.sandbox(self.id(name))

    def row(self, name: str = "shop") -> Any:
        """Return a sandbox's `SandboxInfo` as the stage shows it, without a request; None if there is none."""
        return self.blocking.live_snapshot.snapshot.sandbox_rows.get(self.id(name))

    @cached_property
    def folder(self) -> Path:
        """A temporary folder that all nodes of a local cluster can reach. It is deleted with the sandboxes."""
        return Path(self._cleanup.enter_context(TemporaryDirectory(ignore_cleanup_errors=True)))

    # -- Faults ---------------------------------------------------------------------------------------------

    async def inject(self, injection: Awaitable[Any]) -> None:
        """Inject a lasting fault, such as ``run.cluster.chaos.cut("alpha", "beta")``. It ends with the run."""

        async def remember() -> None:
            fault = await injection
            self._faults[fault.id] = fault

        # If the run is closed meanwhile, the fault takes effect anyway. So it must still be remembered.
        task = asyncio.create_task(remember())
        self._injecting.add(task)
        task.add_done_callback(self._injecting.discard)
        await asyncio.shield(task)

    async def heal(self, kind: str | None = None) -> None:
        """Revert the faults that `inject` has injected, or only those of one kind, such as ``"hold"``."""
        for fault in self.faults(kind):
            await fault.revert()
            self._faults.pop(fault.id, None)

    def faults(self, kind: str | None = None) -> list[Any]:
        """Return the faults from `inject` that are still active."""
        return [fault for fault in self._faults.values() if kind in {None, fault.kind}]

    async def wait_for_nodes(self) -> None:
        """Wait until all nodes are up. A button that kills one should, since a second loss leaves no majority."""
        deadline = self.now + _RETURN_TIMEOUT
        while down := [node.name for node in await self.cluster.nodes() if node.status != "up"]:
            if self.now > deadline:
                raise SuperlearnerError(f"{', '.join(down)} has not come back. See `superlearner status`.")
            await asyncio.sleep(_POLL)

    # -- Evidence -------------------------------------------------------------------------------------------

    @property
    def now(self) -> float:
        """Seconds since the shop opened."""
        return float(self.cluster.time() - self._opened_at)

    def say(self, sentence: str) -> None:
        """Show a sentence below the buttons."""
        self.news = short_names(sentence, self.prefix)

    def note(self, **facts: Any) -> None:
        """Add to the facts of the latest press."""
        self.presses[-1].facts.update(facts)

    def record(self, lane: str, reply: Any = None, problem: str = "", *, ago: float = 0) -> None:
        """Add a dot to a lane that sends nothing itself, such as one for the requests that a bank has received."""
        at = self.now - ago
        self.customers.append(Customer(lane, at, self.choices, at, reply, problem))

    def pressed(self, label: str, **facts: Any) -> list[Press]:
        """Return the presses of a button that have these facts, newest first."""
        presses = reversed(self.presses)
        return [one for one in presses if one.label == label and facts.items() <= one.facts.items()]

    def between(self, start: float = 0, end: float = inf, lane: str | None = None) -> list[Customer]:
        """Return the customers who left in this interval, in the order in which they came."""
        return [
            one
            for one in self.customers
            if one.left is not None and start <= one.left < end and lane in {None, one.lane}
        ]

    def waiting(self, lane: str | None = None) -> list[Customer]:
        """Return the customers who have no reply yet."""
        return [one for one in self.customers if one.left is None and lane in {None, one.lane}]

    async def next_customer(self, lane: str) -> Customer:
        """Return a lane's next customer, once they and all before them have left. It shows a button's effect."""
        began = self.now
        while self.now < began + _CUSTOMER_TIMEOUT:
            await asyncio.sleep(_POLL)
            for one in self.customers:
                if one.lane == lane and one.left is None:
                    break
                if one.lane == lane and one.came > began:
                    return one
        raise SuperlearnerError(f"Customers have had no reply for {_CUSTOMER_TIMEOUT:g} s. Reopen the shop.")

    def happened(self, kind: str, start: float = 0, end: float = inf) -> list[Event]:
        """Return the events of one kind in this interval."""
        return [event for event in self.events if event.kind == kind and start <= event.at < end]

    def spawn(self, work: Coroutine[Any, Any, None]) -> None:
        """Run a coroutine until it returns or the shop closes. If it raises, the shop closes and says why."""
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._task_ended)

    # -- For the `Opening` ----------------------------------------------------------------------------------

    def _owner(self) -> Any:
        return self.blocking._actor_calls().owner  # noqa: SLF001

    def _task_ended(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        if not task.cancelled():
            self._failure = task.exception() or self._failure

    def _keep(self, event: Event) -> None:
        if event.kind == "fault_reverted":
            self._faults.pop(event.cause or "", None)
        elif event.kind == "healed":
            self._faults.clear()
        if event.kind != "measured" and (event.sandbox is None or event.sandbox.startswith(self.id(""))):
            name = event.sandbox and event.sandbox.removeprefix(self.id(""))
            # Its own time is that of another machine's clock.
            self.events.append(replace(event, at=self.now, sandbox=name))

    async def _end_tasks(self) -> None:
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, *self._injecting, return_exceptions=True)

    async def _clean_up(self) -> None:
        """Remove the faults and the sandboxes."""
        try:
            await self.heal()
            ids = [info.id for info in await self.cluster.sandboxes() if info.id.startswith(self.id(""))]
            if ids:
                with suppress(SuperlearnerError):
                    await self.wait_for_nodes()  # without a majority, nothing can be destroyed
            for id in ids:
                with suppress(NoSandbox):
                    await self.cluster.destroy_sandbox(id)
            await acknowledge_explained(self.cluster)
        finally:
            for id in self._owned:
                self._owner().release(id, "its drill was closed")
