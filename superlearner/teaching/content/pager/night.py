"""One night: it opens the shop, hides a cause in it, pages the learner, and keeps the score. It has no widgets."""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from itertools import combinations

from superlearner._util.requester import requester
from superlearner.core.history import Event
from superlearner.errors import NoSandbox, SuperlearnerError
from superlearner.teaching.content.pager import shop
from superlearner.teaching.content.pager.causes import CAUSES, FIRST_HINTS, SOLD_TWICE
from superlearner.teaching.content.pager.customers import Customers
from superlearner.teaching.content.pager.injections import INJECTIONS, Scene, Truth, pair, released
from superlearner.teaching.content.pager.plan import HALLS, SANDBOXES, Plan
from superlearner.teaching.content.pager.score import WAVES, Score, harmed_orders, interrupted
from superlearner.teaching.drill import Customer, Run
from superlearner.teaching.housekeeping.required_nodes import difference
from superlearner.views.charts.plot import Mark

#: Seconds between two waves.
_PAUSE = 1.5
#: How many waves the shop has to become healthy, and to show its cause.
_TRIES = 6


def culprits(nodes: Sequence[str]) -> list[str]:
    """Return everything that a learner can blame."""
    return [*SANDBOXES, *sorted(nodes), *map(pair, combinations(sorted(nodes), 2))]


def _harm(wave: Sequence[Customer]) -> int:
    return sum(bool(customer.problem) for customer in wave)


class Night:
    """Its coroutines run on the cluster's loop. Any thread may read its attributes."""

    def __init__(self, plan: Plan) -> None:
        self.plan = plan
        #: The wave that set off the pager, or the first one of a healthy shop, and when it ended.
        self.page: list[Customer] = []
        self.paged_at = 0.0
        #: The scored waves.
        self.waves: list[list[Customer]] = []
        self.marks: list[Mark] = []
        self.hints_read = 0
        #: What the learner must not see before the end: the cause, and each secret step with its time.
        self.truth: Truth | None = None
        self.secrets: list[tuple[float, str]] = []
        #: Set at the end.
        self.score: Score | None = None
        self.actions: list[Event] = []
        #: The repairs that were made by calling a method, each with the time at which it was noticed.
        self.repairs: list[tuple[float, str]] = []
        self._wave_lock = asyncio.Lock()
        self._customers: Customers

    @property
    def hints(self) -> list[str]:
        """All hints, in order."""
        if self.plan.cause is None:
            return []
        symptom = next(customer.problem for customer in self.page if customer.problem)
        return [FIRST_HINTS[symptom], *CAUSES[self.plan.cause].hints]

    @property
    def can_move(self) -> bool:
        """Whether another wave can be let in. A healthy shop has no limit."""
        return bool(self.page) and (self.plan.cause is None or len(self.waves) < WAVES)

    async def last(self, run: Run) -> None:
        """Prepare the night, and keep unscored customers coming until it is cancelled."""
        nodes = [node.name for node in await run.cluster.nodes()]
        # A cause would cut further nodes off too, and its postmortem would be false.
        if self.plan.cause is not None and (problem := difference(nodes, nodes)):
            raise SuperlearnerError(problem)
        # If this is cancelled while the concealment begins, it must still be ended.
        beginning = asyncio.ensure_future(run.cluster.chaos.conceal())
        try:
            scene = Scene(self.plan, run, await asyncio.shield(beginning))
            with requester.set("a colleague"):
                await self._prepare(scene)
            (run.folder / "audit").write_text("", "utf-8")  # what is there so far is not the learner's
            while await run.cluster.chaos.concealment() == scene.hidden:
                await asyncio.sleep(_PAUSE)
                self._read_audit(run)
                async with self._wave_lock:
                    await self._customers.wave(counts=False)
            raise SuperlearnerError("The night was ended from another notebook.")
        finally:
            await (await beginning).end()

    async def let_in(self, run: Run) -> str:
        """Send a scored wave, after any unscored one: two at once would compete."""
        run.say("Customers are coming in…")
        self._read_audit(run)
        async with self._wave_lock:
            wave = await self._customers.wave(counts=True)
        self.waves = [*self.waves, wave]
        self._show(run, wave, f"Move {len(self.waves)}")
        return f"Move {len(self.waves)}: {len(wave) - _harm(wave)} of {len(wave)} customers were served well."

    def judge(self, run: Run, cause: str | None, culprit: str | None) -> None:
        """Compute the score, given the learner's diagnosis."""
        assert self.truth is not None
        self._read_audit(run)
        self.actions = [event for event in run.events if event.at > self.paged_at]
        harmed, still_harmed = harmed_orders(_harm(self.page), [_harm(wave) for wave in self.waves])
        self.score = Score(
            moves=len(self.waves),
            harmed=harmed,
            still_harmed=still_harmed,
            interrupted=interrupted(self.actions, set(SANDBOXES) - self.truth.affected),
            tickets_owed=self._customers.tickets_owed(),
            sold_twice=sum(customer.problem == SOLD_TWICE for wave in self.waves for customer in wave),
            is_cause_right=cause == self.plan.cause,
            is_culprit_right=culprit in self.truth.culprits,
        )

    def _read_audit(self, run: Run) -> None:
        lines = (run.folder / "audit").read_text("utf-8").splitlines()
        self.repairs += [(run.now, line) for line in lines[len(self.repairs) :]]

    def _show(self, run: Run, wave: list[Customer], label: str) -> None:
        run.customers += wave
        self.marks = [*self.marks, Mark(round(wave[0].came, 2), label)]

    async def _prepare(self, scene: Scene) -> None:
        run = scene.run
        run.say("Opening the shop…")
        await self._open(run)
        self._customers = Customers(run, self.plan.bots)
        run.say("The first customers are buying…")
        if self.plan.crash:
            await scene.hidden.kill_sandbox(run.id(self.plan.crash))
            self._note(run, f"{self.plan.crash} crashed once, and recovered. That was harmless.")
        wave = await self._first_wave(is_harmed=False)
        if self.plan.cause is not None:
            self._show(run, wave, "All is well")
            run.say("All is quiet. You fall asleep…")
            await self._strike(scene)
            wave = await self._first_wave(is_harmed=True)
        self._show(run, wave, "The page" if self.plan.cause else "All is well")
        self.paged_at = run.now
        self.page = wave
        run.say(
            "Your pager goes off."
            if self.plan.cause
            else "The shop is healthy. Look around in the dashboard."
        )

    async def _first_wave(self, *, is_harmed: bool) -> list[Customer]:
        for _ in range(_TRIES):
            if bool(_harm(wave := await self._customers.wave(counts=is_harmed))) == is_harmed:
                return wave
            await asyncio.sleep(_PAUSE)
        raise SuperlearnerError(
            "This night could not be set up, perhaps because the machine is busy. Try again."
        )

    async def _open(self, run: Run) -> None:
        plan = self.plan
        world = str(run.folder)
        (run.folder / "inbox").mkdir()
        for name, text in {
            "feed": "[]",
            "key": "first",
            **{f"ledger of {hall}": "0" for hall in HALLS},
        }.items():
            (run.folder / name).write_text(text, "utf-8")

        async def start(name: str, cls: type, *arguments: object) -> None:
            with suppress(NoSandbox):  # a kernel that died in the same night may have left it
                await run.cluster.destroy_sandbox(run.id(name))
            options = {"name": run.id(name), "node": plan.nodes[name], "labels": await run.own(name)}
            run.facts[name] = await run.cluster.actor(cls, *arguments, **options)

        await run.replace(shop.web(world), "web", node=plan.nodes["web"])
        await start("prices", shop.prices_release(), world)
        await start("mailer", shop.Mailer, world)
        await start("app", shop.App, run.facts["prices"], world)
        for hall in HALLS:
            first = (
                shop.hall_release(kinds=("adult",)) if hall == plan.needed_release else shop.hall_release()
            )
            await start(hall, first, hall, run.facts["prices"], run.facts["mailer"], world)
        if plan.needed_release:
            await run.box(plan.needed_release).reload(shop.hall_release())
            self._note(run, f"{plan.needed_release} got the release that lets students in. It was needed.")
        if plan.bots:
            self._note(run, f"Bots kept asking {plan.bots} for free tickets. Their errors harmed nobody.")

    async def _strike(self, scene: Scene) -> None:
        plan = self.plan
        assert plan.cause is not None
        # Otherwise the newest release would always be the guilty one. Other causes could block a later release.
        is_last = plan.is_release_last and plan.cause in {"bad_release", "bad_data"}
        if not is_last:
            await self._release_harmlessly(scene.run)
        began = scene.run.now
        self.truth = await INJECTIONS[plan.cause](scene)
        self.secrets.append((began, f"**The cause.** {self.truth.story}"))
        if is_last:
            await self._release_harmlessly(scene.run)

    async def _release_harmlessly(self, run: Run) -> None:
        name = self.plan.harmless_release
        if name is not None and name != released(self.plan):
            await run.box(name).reload(
                (shop.prices_release if name == "prices" else shop.hall_release)(edition=2)
            )
            self._note(run, f"{name} got a release that changed nothing for customers.")

    def _note(self, run: Run, secret: str) -> None:
        self.secrets.append((run.now, secret))
