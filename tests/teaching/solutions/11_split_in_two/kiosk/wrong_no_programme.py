# Refuses the programme too.
class Kiosk(GenServer):
    async def init(self, hall):
        return {"hall": hall, "programme": await call(hall, "programme"), "last": 0}

    async def handle_call(self, request, sender, kiosk):
        try:
            return Reply(await call(kiosk["hall"], request, timeout=2), kiosk)
        except sl.SuperlearnerError:
            return Reply("Sorry, no sales right now.", kiosk)
