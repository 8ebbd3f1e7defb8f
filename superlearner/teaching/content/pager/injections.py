"""Makes each cause happen, for real. Faults are concealed; what a colleague does stays in the event log."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from typing import Any

from superlearner._util.immutable import immutable
from superlearner.teaching.content.pager import shop
from superlearner.teaching.content.pager.plan import HALLS, Plan
from superlearner.teaching.drill import Run

#: The seats that a hall sells in advance, before it is restored. No night is long enough to sell them all again.
PRESOLD = 5000
#: Seconds for a call that prepares a cause.
_TIMEOUT = 60.0


@immutable
class Truth:
    """What was done to the shop."""

    story: str
    #: The answers that count as the culprit; the first is the best.
    culprits: tuple[str, ...]
    #: The sandboxes that may be interrupted at no cost.
    affected: frozenset[str]


@immutable
class Scene:
    """What an injection needs."""

    plan: Plan
    run: Run
    #: The concealed faults of the cluster.
    hidden: Any

    async def call(self, name: str, method: str, *arguments: Any) -> Any:
        """Call a method of one of the shop's actors."""
        return await self.run.box(name).call_method(method, list(arguments), timeout=_TIMEOUT)

    def on(self, *nodes: str) -> frozenset[str]:
        """Return the sandboxes that began on these nodes."""
        return frozenset(name for name, node in self.plan.nodes.items() if node in nodes)


def pair(nodes: Iterable[str]) -> str:
    """Name two nodes as one culprit.

    >>> pair(["gamma", "alpha"])
    'alpha and gamma'
    """
    return " and ".join(sorted(nodes))


def released(plan: Plan) -> str | None:
    """Return the sandbox that gets a night's bad release, if there is one."""
    if plan.cause != "bad_release":
        return None
    return "prices" if plan.variant % 3 == 0 else plan.hall


def _of(name: str, story: str, *others: str) -> Truth:
    return Truth(story, (name,), frozenset({name, *others}))


async def _bad_release(scene: Scene) -> Truth:
    name = str(released(scene.plan))
    release, bug = [
        (shop.prices_release(lookup="Student"), "looks up the students' price under a wrong name"),
        (shop.hall_release(kinds=("adult", "Student")), "rejects students"),
        (shop.hall_release(counted=("adult",)), "gives a student the previous customer's seat"),
    ][scene.plan.variant % 3]
    await scene.run.box(name).reload(release)
    return _of(name, f"A colleague released a version of {name} that {bug}.")


async def _bad_data(scene: Scene) -> Truth:
    await scene.call("prices", "set_price", "student", "10")
    return _of("prices", "A colleague's script set the students' price to the string '10'.")


async def _retry_storm(scene: Scene) -> Truth:
    await scene.call("app", "set_attempts", 4)
    await scene.call("prices", "catalogue", 15)
    story = "The app was set to try each page four times. Then one call kept prices busy for 6 s."
    return Truth(story, ("app", "prices"), frozenset({"app", "prices"}))


async def _slow_link(scene: Scene) -> Truth:
    plan = scene.plan
    ends = plan.nodes[plan.hall], plan.nodes["prices"]
    await scene.hidden.delay(*ends, 2)
    story = f"Every message between {pair(ends)} was delayed by 2 s."
    return Truth(story, (pair(ends),), frozenset({plan.hall, "prices"}))


async def _one_way_cut(scene: Scene) -> Truth:
    node = scene.plan.nodes[scene.plan.hall]
    await scene.hidden.cut(node, "client", one_way=True)
    return Truth(
        f"Nothing from {node} reached its clients any more, though it heard them.", (node,), scene.on(node)
    )


async def _crowded_node(scene: Scene) -> Truth:
    plan = scene.plan
    node = plan.nodes[plan.other_hall]
    await scene.run.box(plan.hall).migrate(node)
    story = f"A colleague migrated {plan.hall} to {node}, whose printer {plan.other_hall} was using."
    return Truth(story, (node, plan.hall), frozenset(HALLS))


async def _old_backup(scene: Scene) -> Truth:
    hall = scene.plan.hall
    box = scene.run.box(hall)
    old = await box.checkpoint()
    (scene.run.folder / f"ledger of {hall}").write_text(str(PRESOLD), "utf-8")
    await scene.call(hall, "recount")
    await box.restore(old["epoch"], old["seq"])
    return _of(
        hall, f"{hall} sold {PRESOLD:,} seats in advance. Then a colleague restored an earlier checkpoint."
    )


async def _expired_key(scene: Scene) -> Truth:
    (scene.run.folder / "key").write_text("second", "utf-8")
    return _of("mailer", "The mail provider changed its key.")


async def _poison_call(scene: Scene) -> Truth:
    await scene.call(scene.plan.hall, "buy", 0, "adult", "ann.example.org")
    return _of(
        "mailer", "A customer left out the @ of their address, and the mailer retried that ticket forever."
    )


async def _deadlock(scene: Scene) -> Truth:
    mailer, app = scene.run.facts["mailer"], scene.run.facts["app"]
    await asyncio.gather(mailer.plan_report(app), app.plan_report(mailer))
    await asyncio.sleep(3)
    story = "The mailer and the app began their reports together, and each awaited the other."
    return Truth(story, ("mailer", "app"), frozenset({"mailer", "app"}))


async def _crash_loop(scene: Scene) -> Truth:
    (scene.run.folder / "feed").write_text("<html>", "utf-8")
    return _of("web", "The feed of banners began to send an error page instead of JSON.")


async def _frozen_sandbox(scene: Scene) -> Truth:
    name = ("prices", "mailer", scene.plan.hall)[scene.plan.variant % 3]
    await scene.hidden.pause_sandbox(scene.run.id(name))
    return _of(name, f"The OS process of {name} was frozen.")


async def _lost_quorum(scene: Scene) -> Truth:
    nodes = scene.plan.nodes
    lost = sorted(nodes[hall] for hall in HALLS)
    await scene.hidden.partition([["scheduler", nodes["prices"]], lost])
    return Truth(f"The network cut {pair(lost)} off.", (pair(lost),), scene.on(*lost))


INJECTIONS: dict[str, Callable[[Scene], Awaitable[Truth]]] = {
    "expired_key": _expired_key,
    "poison_call": _poison_call,
    "deadlock": _deadlock,
    "crash_loop": _crash_loop,
    "frozen_sandbox": _frozen_sandbox,
    "lost_quorum": _lost_quorum,
    "bad_release": _bad_release,
    "bad_data": _bad_data,
    "retry_storm": _retry_storm,
    "slow_link": _slow_link,
    "one_way_cut": _one_way_cut,
    "crowded_node": _crowded_node,
    "old_backup": _old_backup,
}
