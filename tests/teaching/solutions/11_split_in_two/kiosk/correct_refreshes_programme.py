# Asks the hall for everything, and falls back on the last programme or an apology.
class Kiosk(GenServer):
    async def init(self, hall):
        return {"hall": hall, "programme": await call(hall, "programme")}

    async def handle_call(self, request, sender, kiosk):
        try:
            answer = await call(kiosk["hall"], request, timeout=1 if request == "programme" else 3)
        except sl.SuperlearnerError:
            return Reply(kiosk["programme"] if request == "programme" else "Sorry, we cannot sell tickets now.", kiosk)
        return Reply(answer, {**kiosk, "programme": answer} if request == "programme" else kiosk)
