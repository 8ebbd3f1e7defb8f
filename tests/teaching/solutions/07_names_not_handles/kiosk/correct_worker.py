# Hands each order to its own process.
from superlearner.otp import NoReply, reply, spawn


class Kiosk(GenServer):
    async def init(self, hall):
        return hall

    async def handle_call(self, order, sender, state):
        async def buy():
            reply(sender, await call(state, "buy", timeout=30, request_id=order))
        
        spawn(buy, link=True)
        return NoReply(state)
