# Clears the probe flag in a finally block that rejected calls pass through too, so probes overlap.
class Breaker:
    def __init__(self, bank):
        self.bank = bank
        self.failures, self.until, self.probing = 0, 0, False

    async def charge(self, order, key=None):
        try:
            if self.failures >= 5:
                if self.probing or time.monotonic() < self.until:
                    raise Unavailable("the circuit is open")
                self.probing = True
            try:
                answer = await self.bank.charge(order, key=key)
            except Unavailable:
                self.failures += 1
                self.until = time.monotonic() + 2
                raise
            self.failures = 0
            return answer
        finally:
            self.probing = False
