"""Runs a schedule of faults on a real or a virtual cluster, for ``cluster.chaos.run``, the nemesis and `explore`."""

import asyncio
import random
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import field, replace
from typing import Any

from superlearner._util.immutable import immutable
from superlearner.cluster.client.connection.session import Transport
from superlearner.core.fault_kinds import FAULTS, LASTING, Step, bind
from superlearner.errors import SuperlearnerError

#: In a schedule: a random running node or sandbox, chosen by the seed.
ANY = "any"


@immutable
class ExecutedStep:
    """One step of a schedule, with its result."""

    step: Step
    #: Seconds since the start of the run.
    at: float
    #: The error code if it was refused, for example because the node was down already; None if it was executed.
    refused: str | None = None
    #: Its arguments by name, with each ``"any"`` replaced.
    arguments: dict[str, Any] = field(default_factory=dict)

    def __str__(self) -> str:
        return str(replace(self.step, at=self.at)) + ("" if self.refused is None else f": {self.refused}")


class ScheduleRunner:
    """Executes steps on `loop`, by default the running one; their times count from its creation.

    A step calls the method of its name on `chaos`, which is asynchronous, or on the first of `others` that has one.
    """

    def __init__(
        self, transport: Transport, seed: int, chaos: Any, *others: object, loop: Any = None
    ) -> None:
        self._transport = transport
        self._chaos = chaos
        self._executors = (chaos, *others)
        self._chance = random.Random(seed)
        self._loop = loop or asyncio.get_running_loop()
        self._began: float = self._loop.time()
        self._started: dict[asyncio.Task[None], Step] = {}
        #: While it is set, faults are reverted before their time.
        self.healing = asyncio.Event()
        #: The steps that have returned, in that order.
        self.done: list[ExecutedStep] = []

    @property
    def elapsed(self) -> float:
        """Seconds since the start."""
        return float(self._loop.time() - self._began)

    async def run(self, steps: Iterable[Step], *, overlap: bool = False) -> None:
        """Execute each step at its time, after the one before it has returned.

        With `overlap`, steps do not wait for each other, and a refusal is only recorded. A `LASTING` fault then
        has one more argument: the seconds until it is reverted.
        """
        for step in sorted(steps, key=lambda step: step.at):
            await asyncio.sleep(step.at - self.elapsed)
            if overlap:
                self._started[asyncio.create_task(self._attempt(step))] = step
            else:
                await self._execute(step, await self._choose(step.verb, step.args))

    async def do(self, verb: str, *args: Any, lasts: float | None = None) -> Any:
        """Execute a step now; record it, and return its result.

        With `lasts`, wait that many seconds or until `healing` is set, and revert the fault.
        """
        return await self._execute(Step(self.elapsed, verb, args), bind(verb, args), lasts)

    async def _execute(self, step: Step, arguments: dict[str, Any], lasts: float | None = None) -> Any:
        executor = next(one for one in self._executors if hasattr(one, step.verb))
        began = self._loop.time()
        executed = ExecutedStep(step, self.elapsed, arguments=arguments)
        try:
            result = await getattr(executor, step.verb)(**arguments)
        except SuperlearnerError as error:
            self.done.append(replace(executed, refused=error.code))
            raise
        self.done.append(executed)
        if lasts is not None:
            with suppress(TimeoutError):
                async with asyncio.timeout_at(began + lasts):
                    await self.healing.wait()
            await result.revert()
        return result

    async def heal(self, timeout: float | None = None) -> list[Step]:
        """Revert all faults; return the overlapping steps that have not returned after `timeout` seconds."""
        self.healing.set()
        await self._chaos.heal()
        if not self._started:
            return []
        _, silent = await asyncio.wait(self._started, timeout=timeout)
        for task in silent:
            task.cancel()
        await asyncio.gather(*self._started, return_exceptions=bool(silent))
        await self._chaos.heal()  # faults that were requested before the first heal, but injected after it
        return [step for task, step in self._started.items() if task in silent]

    async def _attempt(self, step: Step) -> None:
        args, lasts = (step.args[:-1], step.args[-1]) if step.verb in LASTING else (step.args, None)
        with suppress(SuperlearnerError):
            await self._execute(step, await self._choose(step.verb, args), lasts)

    async def _choose(self, fault: str, args: Any) -> dict[str, Any]:
        """Replace each ``"any"`` by a random running node or sandbox, and seed a fault that has no seed."""
        arguments = bind(fault, args)
        for name, value in arguments.items():
            if value == ANY and name in {"node", "a", "b"}:
                up = [node.name for node in await self._transport.ask_exempt("nodes") if node.status == "up"]
                arguments[name] = self._chance.choice([one for one in up if one not in arguments.values()])
            elif value == ANY and name == "id":
                running = await self._transport.ask_exempt("sandboxes", status="running")
                arguments[name] = self._chance.choice([sandbox.id for sandbox in running])
        if "seed" in FAULTS[fault].signature.parameters and "seed" not in arguments:
            arguments["seed"] = self._chance.randrange(2**31)
        return arguments
