# Retries a timeout under a new key, so an order that was only slow is sold twice.
class Kiosk(GenServer):
    async def init(self, hall):
        return hall

    async def handle_call(self, order, sender, hall):
        for attempt in range(3):
            try:
                ticket = await call(hall, "buy", timeout=10, request_id=f"{order}/{attempt}")
                return Reply(ticket, hall)
            except sl.CallTimeout:
                continue
        return Reply("Please try again.", hall)
