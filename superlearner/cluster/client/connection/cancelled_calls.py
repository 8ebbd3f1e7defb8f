"""Keeps a cancelled call from being sent, or sent again, by the task that carries it.

An attempt that is in flight is left alone, since its reply may still arrive. Every other attempt first waits in
`queued_in_client`, where the call ends with `Withdrawn`. The calls of a sandbox are retried by its node instead; see
`superlearner.cluster.node.message_sender.MessageSender.stop_sending`.
"""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any
from weakref import WeakSet

_queued: set[asyncio.Task[Any] | None] = set()
_cancelled: WeakSet[asyncio.Task[Any]] = WeakSet()


class Withdrawn(Exception):
    """A cancelled call was not sent; `may_have_run` says whether an earlier attempt may have taken effect."""

    def __init__(self, may_have_run: bool) -> None:
        super().__init__(may_have_run)
        self.may_have_run = may_have_run


def stop_sending(task: asyncio.Task[Any]) -> None:
    """Cancel the call that `task` carries."""
    _cancelled.add(task)
    if task in _queued:
        task.cancel()


def is_cancelled() -> bool:
    """Return whether the call of the current task is cancelled."""
    return asyncio.current_task() in _cancelled


@contextmanager
def queued_in_client(*, may_have_run: bool = False) -> Iterator[None]:
    """Mark a block in which the current task waits to send its call; raise `Withdrawn` once that is cancelled."""
    task = asyncio.current_task()
    if task in _cancelled:
        raise Withdrawn(may_have_run)
    _queued.add(task)
    try:
        yield
    except asyncio.CancelledError:
        if task in _cancelled:
            raise Withdrawn(may_have_run) from None
        raise
    finally:
        _queued.discard(task)
