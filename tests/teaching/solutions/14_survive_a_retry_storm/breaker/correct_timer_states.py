# Three named states; a timer makes the breaker half-open.
class Breaker:
    def __init__(self, bank):
        self.bank, self.state, self.streak = bank, "closed", 0

    def trip(self):
        self.state, self.streak = "open", 0
        asyncio.get_running_loop().call_later(3, setattr, self, "state", "half-open")

    async def charge(self, order, key=None):
        entered = self.state
        if entered == "open":
            raise Unavailable("the circuit is open")
        if entered == "half-open":
            self.state = "open"
        try:
            reply = await self.bank.charge(order, key=key)
        except Unavailable:
            self.streak += 1
            if entered == "half-open" or (self.state == "closed" and self.streak >= 4):
                self.trip()
            raise
        self.streak = 0
        if entered == "half-open":
            self.state = "closed"
        return reply
