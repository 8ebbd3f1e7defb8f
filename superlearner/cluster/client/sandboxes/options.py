"""The options that `Manager.create_sandbox` and `Manager.actor` share, and the spec that they make."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Literal, cast, get_args

from superlearner._util.signatures import options_of
from superlearner.core.spec import Checkpoint, SandboxSpec
from superlearner.errors import InvalidSpec, did_you_mean
from superlearner.pickling.conversion.doubtful_edits import accepted_names

IfExists = Literal["replace", "reload"]

OPTIONS = {
    "durable": False,
    **options_of(SandboxSpec, without=("id", "application")),
    "if_exists": None,
    "accept_edits": (),
}
#: For these options, None stands for the default.
_OPTIONAL = frozenset({"resources", "labels", "node_selector", "anti_affinity"})


def sandbox_spec(id: str, application: bytes, options: Mapping[str, Any]) -> SandboxSpec:
    """Build a spec from `spec_options`; for an unknown one, raise `InvalidSpec` with the nearest valid name."""
    for option in options:
        if option not in OPTIONS:
            hint = did_you_mean(option, OPTIONS) or f"Valid options: {', '.join(OPTIONS)}."
            raise InvalidSpec(f"A sandbox has no option {option!r}; nothing was created. {hint}")
    return SandboxSpec(id, application, **options)


def spec_options(passed: Mapping[str, Any]) -> dict[str, Any]:
    """Translate a caller's options to the fields of a spec.

    >>> options = spec_options({"durable": True, "labels": None, "if_exists": "reload"})
    >>> list(options), options["checkpoint"].durability
    (['checkpoint'], 'reply')
    """
    options = {key: value for key, value in passed.items() if value is not None or key not in _OPTIONAL}
    options.pop("if_exists", None)
    options.pop("accept_edits", None)
    checkpoint = options.get("checkpoint", Checkpoint())
    durable = options.pop("durable", False)
    check_flag("durable", durable)
    # A value of another type is refused later, with the sandbox's other options.
    if durable and isinstance(checkpoint, Checkpoint):
        if checkpoint.chosen_durability == "interval":
            raise InvalidSpec(
                f"durable=True and checkpoint={checkpoint!r} conflict; nothing was created. Omit "
                'durable=True, or pass a Checkpoint without durability="interval".'
            )
        options["checkpoint"] = replace(checkpoint, durability="reply")
    return options


def if_exists_of(passed: Mapping[str, Any]) -> IfExists | None:
    """Return the validated option ``if_exists``."""
    value = passed.get("if_exists")
    if value is not None and value not in get_args(IfExists):
        raise InvalidSpec(
            f'if_exists={value!r} is not valid; nothing was changed. Pass "reload" to keep the existing state, '
            '"replace" to delete it, or None to raise SandboxExists.'
        )
    return cast("IfExists | None", value)


def accepted_of(passed: Mapping[str, Any]) -> tuple[str, ...]:
    """Return the names in the option ``accept_edits``."""
    names = accepted_names(passed.get("accept_edits", ()))
    if names and passed.get("if_exists") != "reload":
        raise InvalidSpec(
            'accept_edits applies only to a reload; nothing was changed. Pass if_exists="reload".'
        )
    return tuple(names)


def check_flag(option: str, value: Any) -> None:
    """Raise `InvalidSpec` unless the value of an option is True or False."""
    if not isinstance(value, bool):
        raise InvalidSpec(f"{option}={value!r} must be True or False; nothing was created.")
