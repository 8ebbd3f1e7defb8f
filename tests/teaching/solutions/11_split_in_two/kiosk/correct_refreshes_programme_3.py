# Asks the hall for everything with a short timeout, and falls back on the last programme that it saw.
class Kiosk(GenServer):
    async def init(self, hall):
        return {"hall": hall, "programme": await call(hall, "programme")}

    async def handle_call(self, request, sender, kiosk):
        try:
            answer = await call(kiosk["hall"], request, timeout=1.5)
        except sl.SuperlearnerError:
            answer = kiosk["programme"] if request == "programme" else "No tickets right now, please come back later."
        if request == "programme":
            kiosk = {**kiosk, "programme": answer}
        return Reply(answer, kiosk)
