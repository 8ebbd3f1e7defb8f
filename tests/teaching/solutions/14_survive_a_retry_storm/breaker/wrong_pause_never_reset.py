# Doubles the pause each time the breaker opens from closed and never resets it, so later outages end late.
class Breaker:
    def __init__(self, bank):
        self.bank = bank
        self.state = "closed"
        self.failures = 0
        self.pause = 1
        self.opened = 0

    async def charge(self, order, key=None):
        probe = self.state == "open" and time.monotonic() - self.opened >= self.pause
        if probe:
            self.state = "half-open"
        elif self.state != "closed":
            raise Unavailable("open")
        try:
            reply = await self.bank.charge(order, key=key)
        except Unavailable:
            self.failures += 1
            if self.state == "closed" and self.failures >= 5:
                self.pause *= 2
                self.state, self.opened = "open", time.monotonic()
            elif probe:
                self.state, self.opened = "open", time.monotonic()
            raise
        self.failures = 0
        if probe:
            self.state = "closed"
        return reply
