# Asks the hall first, and falls back to the stored programme.
class Kiosk(GenServer):
    async def init(self, hall):
        return {"hall": hall, "programme": await call(hall, "programme"), "last": 0}

    async def handle_call(self, request, sender, kiosk):
        try:
            return Reply(await call(kiosk["hall"], request, timeout=1), kiosk)
        except sl.SuperlearnerError:
            return Reply(kiosk.get(request, "Please come back later."), kiosk)
