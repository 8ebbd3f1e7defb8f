# Passes idempotent, which only a client can.
class Kiosk(GenServer):
    async def init(self, hall):
        return hall

    async def handle_call(self, order, sender, state):
        return Reply(await call(state, "buy", timeout=30, idempotent=True), state)
