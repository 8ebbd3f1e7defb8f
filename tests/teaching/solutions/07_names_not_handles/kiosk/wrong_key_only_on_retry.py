# Sends the key only with the retry, so the hall cannot match it to the first attempt.
class Kiosk(GenServer):
    async def init(self, hall):
        return hall

    async def handle_call(self, order, sender, hall):
        try:
            ticket = await call(hall, "buy", timeout=10)
        except (sl.CallTimeout, sl.NoConnection, sl.ProcessDied):
            ticket = await call(hall, "buy", timeout=30, request_id=order)
        return Reply(ticket, hall)
