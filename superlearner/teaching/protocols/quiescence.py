"""The requirement that a protocol falls silent once it has nothing left to do."""

from collections.abc import Collection
from math import inf

from superlearner.testing.network.simulation.spec import Property
from superlearner.testing.network.simulation.variables import text_of
from superlearner.testing.network.simulation.world import World

#: Failures show the learner's lines, not these.
__tracebackhide__ = True

#: Seconds without faults or requests after which the members must have nothing more to say.
REST = 10.0


def silence_between(members: Collection[str]) -> Property:
    """Return the property ``comes_to_rest``, which limits only the messages from one of `members` to another."""

    def comes_to_rest(run: World) -> None:
        """Require that the members stop sending each other messages once all their work is done."""
        step = run.steps[-1] if run.steps else None
        if step is None or step.kind == "wait":
            return
        if step.kind == "stabilize":
            run.memo["calm since"] = run.time
        elif not step.automatic:
            run.memo.pop("calm since", None)
        elif run.time > run.memo.get("calm since", inf) + REST:
            for message in run.sent:
                assert message.source not in members or message.target not in members, (
                    f"Nothing has failed or been requested for {REST:g} s, but {message.source} still sends "
                    f"{text_of(message.value)} to {message.target}."
                )

    return comes_to_rest
