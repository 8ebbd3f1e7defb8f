# Retries after a timeout with a new request id, although the first attempt may have sold a seat.
class Kiosk(GenServer):
    def init(self, hall):
        return hall

    async def handle_call(self, order, sender, hall):
        for attempt in range(15):
            try:
                ticket = await call(hall, "buy", timeout=2, request_id=f"{order}/{attempt}")
            except sl.CallTimeout:
                continue
            return Reply(ticket, hall)
        return Reply("Please try again.", hall)
