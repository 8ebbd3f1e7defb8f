# Never tries the hall again after one failure.
class Kiosk(GenServer):
    async def init(self, hall):
        return {"hall": hall, "programme": await call(hall, "programme"), "last": 0}

    async def handle_call(self, request, sender, kiosk):
        if request == "programme":
            return Reply(kiosk["programme"], kiosk)
        if kiosk["last"]:
            return Reply("Sorry, closed.", kiosk)
        try:
            return Reply(await call(kiosk["hall"], "buy", timeout=2), kiosk)
        except sl.SuperlearnerError:
            return Reply("Sorry, closed.", {**kiosk, "last": 1})
