"""Suspends servers between two messages, so that a reload can replace their code."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from superlearner.core.health.deliveries import IF_HANGING
from superlearner.errors import CallTimeout, NoProcess, ProcessDied, ReloadFailed
from superlearner.otp._processes.class_host import ClassHost
from superlearner.otp._processes.process import Process
from superlearner.otp._processes.server import ServerProcess

#: The share of the time until a deadline in which a server works off its backlog; the rest is for its last message.
_BACKLOG_SHARE = 2 / 3


@asynccontextmanager
async def suspended(
    servers: list[ServerProcess], timeout: float | None, deadline: float | None
) -> AsyncIterator[list[ServerProcess]]:
    """Suspend servers within the block, unless they already are; yield those to resume.

    Each has `timeout` seconds. With a `deadline` on the loop's clock, one that takes longer is tried again, before the
    others. They keep running meanwhile, because it may be waiting for one of them.
    """
    held: list[ServerProcess] = []
    pending = list(servers)
    try:
        while pending:
            process = pending.pop(0)
            if process.suspended:
                continue
            is_first = not held
            held.append(process)
            try:
                if is_first and deadline is not None:
                    await _suspend_by(process, deadline)
                else:
                    await suspend(process, timeout)
            except CallTimeout as error:
                if deadline is None:
                    raise ReloadFailed(process.id, error) from error
                if is_first or process.loop.time() >= deadline:
                    raise _still_busy(process) from error
                await resume_all(held)
                pending = [process, *held[:-1], *pending]
                held.clear()
            except (NoProcess, ProcessDied) as error:
                raise ReloadFailed(process.id, error) from error
        yield held
    finally:
        await resume_all(held)


async def suspend(process: ServerProcess, timeout: float | None) -> None:
    """Suspend a server after the messages that are in its mailbox."""
    await process.kernel.system(process.pid, _suspend, timeout)


async def resume_all(servers: list[ServerProcess]) -> None:
    """Resume those of the servers that are suspended."""
    for process in servers:
        if process.suspended and not process.dead:
            await process.kernel.system(process.pid, _resume, None)


async def _suspend_by(process: ServerProcess, deadline: float) -> None:
    """Suspend a server after its backlog, or else in the middle of it, as a migration stops one."""
    seconds = max(0.0, deadline - process.loop.time())
    overtaking = process.loop.call_later(_BACKLOG_SHARE * seconds, process.prioritize_system, _suspend)
    try:
        await suspend(process, seconds)
    finally:
        overtaking.cancel()


def _still_busy(process: ServerProcess) -> ReloadFailed:
    failed = ReloadFailed(process.id, "it was still handling a message when move-timeout expired")
    failed.advice += " Reload again when it has finished, or increase the setting move-timeout."
    if isinstance(process.server, ClassHost):
        failed.advice += f" {IF_HANGING}"
    return failed


def _suspend(process: Process) -> None:
    process.suspended = True


def _resume(process: Process) -> None:
    process.suspended = False
