# Every purchase has the same key.
class Kiosk(GenServer):
    async def init(self, hall):
        return {"hall": hall, "programme": await call(hall, "programme"), "last": 0}

    async def handle_call(self, request, sender, kiosk):
        if request == "programme":
            return Reply(kiosk["programme"], kiosk)
        try:
            return Reply(await call(kiosk["hall"], "buy", timeout=2, request_id=request), kiosk)
        except sl.SuperlearnerError:
            return Reply("Sorry, no sales right now.", kiosk)
