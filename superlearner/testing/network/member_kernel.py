"""How a member's `otp` kernel is set up and given messages, in the simulator and in a deployment alike."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any

from superlearner.core.history import Event
from superlearner.core.supervision.restart import is_normal
from superlearner.errors import NoProcess, SuperlearnerError, Unsupported
from superlearner.otp.lowlevel import Kernel, Sender, ServerProcess
from superlearner.otp.messages import find_error, normalize_reason, one_line


def add_server(kernel: Kernel, name: str, spec: Any, on_error: Callable[[str], object]) -> ServerProcess:
    """Register a member's server, without starting it. `on_error` gets the tracebacks of its other processes."""
    server = ServerProcess(kernel, spec, parent=kernel.outside, path=None)

    def on_event(event: Event) -> None:
        if event.kind == "process_exited" and event.pid != server.pid and "traceback" in event.detail:
            on_error(event.detail["traceback"])

    kernel.add(server, name)
    kernel.on_event = on_event
    kernel.warned_classes.add(server.behaviour)  # nothing restores a state here, so `self` may hold data
    return server


def deliver(
    kernel: Kernel,
    kind: str,
    process: Any,
    value: Any,
    caller: Sender | None,
    on_reply: Callable[[Any], None],
) -> None:
    """Pass a message to `process`, which for a reply is its exception or None. `on_reply` gets a call's future."""
    if caller is None:
        getattr(kernel, kind)(process, value)
    elif kind == "reply":
        caller.answer(value) if process is None else caller.fail(process)
    else:
        try:
            reply = kernel.post_call(process, value, caller.pid)
        except NoProcess as error:
            reply = kernel.loop.create_future()
            reply.set_exception(error)
        reply.add_done_callback(on_reply)


def refuse_request_id(request_id: str | None) -> None:
    """Raise `Unsupported` if a call has a request id."""
    if request_id is not None:
        raise Unsupported(
            "A Network does not deduplicate calls; nothing was sent. Put the id into the request, and remember it "
            "in the server's state."
        )


def exit_error(reason: Any) -> BaseException | None:
    """Return the exception behind a server's exit; None if the exit was normal."""
    if is_normal(normalize_reason(reason)):
        return None
    return find_error(reason) or RuntimeError(f"it exited with {one_line(reason)}")


def task_error(task: asyncio.Task[Any]) -> BaseException | None:
    """Return the exception of a finished task, unless it is one that faults cause."""
    error = None if task.cancelled() else task.exception()
    return None if isinstance(error, SuperlearnerError | TimeoutError) else error
