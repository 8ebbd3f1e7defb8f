"""In a browser an interrupt may arrive in any callback; it must end the cell that runs, and nothing else."""

import asyncio
import sys

import pytest

from superlearner.testing.virtual import interrupts


def interrupt() -> None:
    interrupts._interrupted(2, sys._getframe())


def test_busy_cell_is_interrupted():
    def run_code():
        interrupt()

    with pytest.raises(KeyboardInterrupt):
        run_code()


def test_work_between_cells_is_not_interrupted():
    interrupt()


async def cancelled() -> bool:
    task = asyncio.ensure_future(asyncio.sleep(60))
    interrupts._asleep.append(task)
    try:
        interrupt()
        await asyncio.wait([task])
    finally:
        interrupts._asleep.clear()
    return task.cancelled()


def test_sleeping_cell_is_interrupted():
    assert asyncio.run(cancelled())
