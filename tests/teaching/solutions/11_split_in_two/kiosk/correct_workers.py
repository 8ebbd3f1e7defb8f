# Each purchase runs in its own process.
from superlearner.otp import NoReply, reply, spawn


class Kiosk(GenServer):
    async def init(self, hall):
        return {"hall": hall, "programme": await call(hall, "programme"), "last": 0}

    async def handle_call(self, request, sender, kiosk):
        if request == "programme":
            return Reply(kiosk["programme"], kiosk)
        
        async def buy():
            try:
                reply(sender, await call(kiosk["hall"], "buy", timeout=4))
            except Exception:
                reply(sender, "No seat can be sold now.")
        
        spawn(buy)
        return NoReply(kiosk)
