# Names its three states, and ignores results of calls that began before it opened.
class Breaker:
    def __init__(self, bank):
        self.bank = bank
        self.state, self.failures, self.opened = "closed", 0, 0

    def trip(self):
        self.state, self.failures, self.opened = "open", 0, time.monotonic()

    async def charge(self, order, key=None):
        if self.state == "closed":
            try:
                answer = await self.bank.charge(order, key=key)
            except Unavailable:
                if self.state == "closed":
                    self.failures += 1
                    if self.failures >= 5:
                        self.trip()
                raise
            self.failures = 0
            return answer
        if self.state == "half-open" or time.monotonic() - self.opened < 2:
            raise Unavailable("the circuit is open")
        self.state = "half-open"
        try:
            answer = await self.bank.charge(order, key=key)
        except Unavailable:
            self.trip()
            raise
        self.state = "closed"
        return answer
