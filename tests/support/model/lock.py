"""A lock for the model's coroutines."""

from collections import deque

from superlearner.testing.virtual_time import Promise


class Lock:
    """A FIFO lock for simulated coroutines."""

    def __init__(self) -> None:
        self._held = False
        self._waiting: deque[Promise] = deque()

    async def __aenter__(self) -> None:
        if self._held:
            turn = Promise()
            self._waiting.append(turn)
            await turn
        self._held = True

    async def __aexit__(self, *_: object) -> None:
        self._held = False
        while self._waiting and not self._held:  # a cancelled coroutine does not take its turn
            self._waiting.popleft().resolve()
