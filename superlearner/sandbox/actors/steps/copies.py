"""The values of a step as they enter the actor's timers: its arguments, and its result."""

from typing import Any

from superlearner.core.durability.stored_calls import MAX_BYTES
from superlearner.errors import MessageTooLarge
from superlearner.pickling.conversion.replaced_classes import ReplacedClasses
from superlearner.sandbox.actors.class_mismatches import converted_arguments
from superlearner.sandbox.payloads.payload import dumps, loads, loads_comparing


def copied_step(args: tuple[Any, ...], kwargs: Any) -> tuple[tuple[Any, ...], dict[str, Any]]:
    """Return a copy of the arguments of ``then``, the last of which is the task; raise if they are too large."""
    data = dumps((args, kwargs), "the step")
    if len(data) > MAX_BYTES:
        error = MessageTooLarge("the step", len(data), MAX_BYTES)
        error.advice = "No step was submitted. Write large data to storage, and let the task read it there."
        raise error
    (*others, task), keywords = loads(data, "the step")
    return (*others, task._replace(size=len(data))), keywords


def loaded_result(body: bytes, replaced: ReplacedClasses) -> Any:
    """Return the result of a task with the actor's classes: it may have begun before a reload."""
    result, conflicts = loads_comparing(body, "the step's result")
    if replaced and replaced.names_in(body):
        return replaced.convert(result)
    return converted_arguments(result, conflicts) if conflicts else result
