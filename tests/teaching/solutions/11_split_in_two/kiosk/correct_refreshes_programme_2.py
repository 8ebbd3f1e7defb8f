# Asks the hall for everything, and falls back on the last programme or an apology.
class Kiosk(GenServer):
    async def init(self, hall):
        return {"hall": hall, "programme": await call(hall, "programme")}

    async def handle_call(self, request, sender, kiosk):
        try:
            answer = await call(kiosk["hall"], request, timeout=1)
        except sl.SuperlearnerError:
            if request == "programme":
                return Reply(kiosk["programme"], kiosk)
            return Reply("Sorry, we cannot sell you a seat right now. Try again in 5 minutes.", kiosk)
        if request == "programme":
            kiosk = {**kiosk, "programme": answer}
        return Reply(answer, kiosk)
