# Falls back on the last reply to the same request, which for "buy" is another customer's seat.
class Kiosk(GenServer):
    async def init(self, hall):
        return {"hall": hall, "programme": await call(hall, "programme")}

    async def handle_call(self, request, sender, kiosk):
        try:
            answer = await call(kiosk["hall"], request, timeout=2)
        except sl.SuperlearnerError:
            return Reply(kiosk.get(request, "Sorry, please come back later."), kiosk)
        return Reply(answer, {**kiosk, request: answer})
