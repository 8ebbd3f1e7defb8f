# Calls the name with a derived key, and remembers tickets.
class Kiosk(GenServer):
    async def init(self, hall):
        return hall, {}

    async def handle_call(self, order, sender, state):
        hall, tickets = state
        if order not in tickets:
            tickets = tickets | {order: await call(hall, "buy", timeout=30, request_id=f"kiosk:{order}")}
        return Reply(tickets[order], (hall, tickets))
