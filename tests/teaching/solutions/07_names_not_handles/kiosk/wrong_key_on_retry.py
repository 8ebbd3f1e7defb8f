# Only the retry has a key.
from contextlib import suppress


class Kiosk(GenServer):
    async def init(self, hall):
        return hall

    async def handle_call(self, order, sender, state):
        with suppress(sl.SuperlearnerError):
            return Reply(await call(state, "buy", timeout=30), state)
        return Reply(await call(state, "buy", timeout=30, request_id=order), state)
