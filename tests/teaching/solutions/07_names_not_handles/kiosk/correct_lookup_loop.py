# Looks up the pid before each attempt, with a stable key.
import asyncio
from contextlib import suppress


class Kiosk(GenServer):
    async def init(self, hall):
        return hall

    async def handle_call(self, order, sender, state):
        while True:
            with suppress(sl.SuperlearnerError):
                if pid := await whereis(state):
                    return Reply(await call(pid, "buy", timeout=3, request_id=order), state)
            await asyncio.sleep(0.2)
