"""Detects read-only methods that change their actor's state."""

import inspect
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

from superlearner.core.durability.shards import ATTRIBUTE
from superlearner.pickling.classes.class_state import content_hash
from superlearner.pickling.classes.read_only import is_read_only
from superlearner.sandbox.actors.method_calls import stepped
from superlearner.sandbox.actors.shard import class_of
from superlearner.sandbox.actors.timers import TimerCall


def checked(changed: list[str], run: Callable[..., Any], saved: Callable[[Any], Any]) -> Callable[..., Any]:
    """Wrap ``run(object, method, ...)``: list in `changed` the read-only methods that change ``saved(object)``."""

    def call(state: Any, name: str, *args: Any) -> Any:
        is_timer = any(type(argument) is TimerCall for argument in args)
        cls = class_of(state)
        member = name.removeprefix(ATTRIBUTE)
        if is_timer or not is_read_only(getattr(cls, member, None)):
            return run(state, name, *args)

        def step(work: Callable[..., Any], *values: Any) -> Any:
            before = content_hash(saved(state))
            try:
                return work(*values)
            finally:
                if content_hash(saved(state)) != before:
                    changed.append(f"{cls.__name__}.{member}")

        async def step_by_step(coroutine: Any) -> Any:  # other code may change the state at each await
            return await stepped(coroutine, SimpleNamespace(run=step))  # type: ignore[arg-type]

        value = step(run, state, name, *args)
        return step_by_step(value) if inspect.iscoroutine(value) else value

    return call
