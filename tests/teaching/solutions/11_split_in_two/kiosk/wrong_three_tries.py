# Each attempt is short, but three of them take longer than five seconds.
class Kiosk(GenServer):
    async def init(self, hall):
        return {"hall": hall, "programme": await call(hall, "programme"), "orders": 0}

    async def handle_call(self, request, sender, kiosk):
        if request == "programme":
            return Reply(kiosk["programme"], kiosk)
        kiosk = {**kiosk, "orders": kiosk["orders"] + 1}
        for _ in range(3):
            try:
                return Reply(await call(kiosk["hall"], "buy", timeout=2, request_id=f"k{kiosk['orders']}"), kiosk)
            except sl.SuperlearnerError:
                pass
        return Reply("Sorry, sales are closed.", kiosk)
