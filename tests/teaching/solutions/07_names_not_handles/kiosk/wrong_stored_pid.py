# Stores the pid.
class Kiosk(GenServer):
    async def init(self, hall):
        return await whereis(hall)

    async def handle_call(self, order, sender, state):
        return Reply(await call(state, "buy", timeout=30, request_id=order), state)
