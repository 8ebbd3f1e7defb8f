"""Declares the options of an actor, each with its type, its default and its rules.

The signature of `Manager.actor`, the checks, what a collection accepts and the manual's table follow from `Signature`.
An option that the actor's process needs also has a field in the setup of `superlearner.sandbox.actors.server`, which is
stored, and compared on a redeclaration.
"""

# ruff: noqa: D102 - a docstring here would hide the method's docstring

import inspect
from collections.abc import Callable, Mapping
from typing import Annotated, Any, Literal, NamedTuple, Protocol

from superlearner._util.durations import Duration
from superlearner.cluster.client.sandboxes import options as sandbox_options
from superlearner.cluster.client.sandboxes.options import check_flag
from superlearner.core.spec import Checkpoint, OnUnresponsive, PlacementStrategy, Resources
from superlearner.core.supervision.restart import Restart
from superlearner.errors import InvalidSpec


class Refused(NamedTuple):
    """A collection accepts only the option's default."""

    why: str


class Option(NamedTuple):
    """The rules of one option."""

    #: Its description in the manual, in Markdown.
    meaning: str
    #: What it applies to in a collection. A test fails while this is None.
    in_collection: Literal["whole", "each shard"] | Refused | None = None
    #: Takes its name and a value, and raises `InvalidSpec`. A sandbox's spec checks its own options.
    check: Callable[[str, Any], None] | None = None
    #: Whether the keyword never goes to the class. Do not reserve a new option: a program's class may already take it.
    is_reserved: bool = False


def _check_count(option: str, value: Any) -> None:
    if isinstance(value, bool) or not isinstance(value, int) or value < 1:
        raise InvalidSpec(f"{option}={value!r} must be an integer, 1 or more; nothing was created.")


_PLACEMENT = Option(
    "[How its node is chosen](sandboxes-reference.md#placement-options), as for any sandbox.",
    "each shard",
    is_reserved=True,
)
_SUPERVISION = Option(
    "[When it is restarted](sandboxes-reference.md#options), as for any sandbox.",
    "each shard",
    is_reserved=True,
)


class Signature(Protocol):
    """What editors show for `Manager.actor`. A default of ``...`` is that of a sandbox.

    An option that is not reserved may go to the class, so its type is `Any`.
    """

    def actor(
        self: Any,
        what: Any,
        /,
        *args: Any,
        name: Annotated[
            str | None,
            Option(
                "The actor's name, which is also its sandbox's id. It decides the actor's "
                "[lifetime](actors.md#lifetime).",
                "whole",
                is_reserved=True,
            ),
        ] = None,
        get_if_exists: Annotated[
            Any, Option("If an actor has this name already, return it as it is.", "whole", check_flag)
        ] = False,
        if_exists: Annotated[
            Any,
            Option(
                'If an actor has this name already, [`"reload"` its code or `"replace"` '
                "it](actors.md#declare-an-actor-again).",
                "whole",
            ),
        ] = ...,
        accept_edits: Annotated[
            Any,
            Option(
                'With `if_exists="reload"`, the names of the [refused edits](reloading.md#refused-edits) '
                "that you accept.",
                "whole",
            ),
        ] = ...,
        durable: Annotated[
            bool,
            Option(
                "Reply only once the call's effect is stored, and [retry calls after a "
                "crash](actors.md#durable-actors). A `checkpoint` that sets `every`, `messages` or "
                '`durability="interval"` makes the default `False`.',
                Refused("A collection is always durable"),
                check_flag,
                is_reserved=True,
            ),
        ] = True,
        checkpoint: Annotated[
            Checkpoint,
            Option(
                "[How often the state is saved](guarantees.md#checkpoints), and to how many nodes.",
                "each shard",
                is_reserved=True,
            ),
        ] = ...,
        max_concurrency: Annotated[
            Any,
            Option(
                "How many calls may [run concurrently](actors.md#concurrent-methods). Above 1, it needs "
                "`durable=False`.",
                Refused(
                    "An entity runs one method at a time, and the others run while it is at an await, so a "
                    "collection has no max_concurrency"
                ),
                _check_count,
            ),
        ] = 1,
        resources: Annotated[
            Resources | Mapping[str, float] | None,
            Option(
                '[Limits](guarantees.md#limits-of-a-sandbox), such as `sl.Resources(memory="1 GiB")`. As in Dask, a '
                'dict such as `{"GPU": 1}` reserves worker resources instead.',
                "each shard",
                is_reserved=True,
            ),
        ] = ...,
        worker_resources: Annotated[
            Any, Option("The worker resources to reserve, for an actor that also has limits.", "each shard")
        ] = ...,
        node: Annotated[
            str,
            Option(
                "The node to start on. After a failover, the actor may run on any other.",
                "each shard",
                is_reserved=True,
            ),
        ] = ...,
        workers: Annotated[
            Any, Option("The only workers that it may run on, by name, address or host name.", "each shard")
        ] = ...,
        allow_other_workers: Annotated[
            Any, Option("Treat `workers` as a preference.", "each shard", check_flag)
        ] = False,
        env: Annotated[
            Any, Option("Additional [environment variables](#environment-variables).", "each shard")
        ] = ...,
        start_timeout: Annotated[
            Duration,
            Option(
                "The seconds that `__init__` may take. After that, the call raises `StartFailed`.",
                "each shard",
                is_reserved=True,
            ),
        ] = 300.0,  # longer than a sandbox's, as `__init__` may load data
        shutdown: Annotated[
            Duration,
            Option(
                "The seconds that the actor may take to [stop](actors.md#start-and-stop-hooks).",
                "each shard",
                is_reserved=True,
            ),
        ] = ...,
        placement: Annotated[PlacementStrategy, _PLACEMENT] = ...,
        labels: Annotated[Mapping[str, str] | None, _PLACEMENT] = ...,
        node_selector: Annotated[Mapping[str, str] | None, _PLACEMENT] = ...,
        anti_affinity: Annotated[Mapping[str, str] | None, _PLACEMENT] = ...,
        restart: Annotated[Restart, _SUPERVISION] = ...,
        max_restarts: Annotated[int, _SUPERVISION] = ...,
        max_seconds: Annotated[Duration, _SUPERVISION] = ...,
        group: Annotated[str | None, _SUPERVISION] = ...,
        on_unresponsive: Annotated[OnUnresponsive, _SUPERVISION] = ...,
        unresponsive_after: Annotated[Duration, _SUPERVISION] = ...,
        **keywords: Any,
    ) -> None: ...


_PARAMETERS = [
    each
    for each in inspect.signature(Signature.actor, eval_str=True).parameters.values()
    if each.kind is each.KEYWORD_ONLY
]
OPTIONS: dict[str, Option] = {each.name: each.annotation.__metadata__[0] for each in _PARAMETERS}
DEFAULTS: dict[str, Any] = {
    each.name: sandbox_options.OPTIONS[each.name] if each.default is ... else each.default
    for each in _PARAMETERS
}


def check_values(passed: Mapping[str, Any]) -> None:
    """Raise `InvalidSpec` for a value that its option's check refuses."""
    for name, value in passed.items():
        if (check := OPTIONS[name].check) is not None:
            check(name, value)


def check_for_collection(passed: Mapping[str, Any]) -> None:
    """Raise `InvalidSpec` for an option that a collection refuses."""
    for name, value in passed.items():
        rule = OPTIONS[name].in_collection
        if isinstance(rule, Refused) and value != DEFAULTS[name]:
            raise InvalidSpec(f"{rule.why}; nothing was created. Omit {name}=.")
