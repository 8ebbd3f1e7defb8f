# A failure counter, a time and a probe flag.
class Breaker:
    def __init__(self, bank):
        self.bank = bank
        self.failures, self.retry_at, self.probing = 0, 0, False

    async def charge(self, order, key=None):
        probe = self.failures >= 5
        if probe:
            if self.probing or time.monotonic() < self.retry_at:
                raise Unavailable("the circuit is open")
            self.probing = True
        try:
            reply = await self.bank.charge(order, key=key)
        except Unavailable:
            self.failures += 1
            self.retry_at = time.monotonic() + 2
            raise
        finally:
            if probe:
                self.probing = False
        self.failures = 0
        return reply
