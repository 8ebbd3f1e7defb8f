# Doubles the pause after each failed probe, up to 8 s, so it can stay open for more than 6 s after an outage.
class Breaker:
    def __init__(self, bank):
        self.bank = bank
        self.failures, self.until, self.probing, self.pause = 0, 0, False, 1.0

    async def charge(self, order, key=None):
        probe = self.failures >= 5
        if probe:
            if self.probing or time.monotonic() < self.until:
                raise Unavailable("the circuit is open")
            self.probing = True
        try:
            answer = await self.bank.charge(order, key=key)
        except Unavailable:
            self.failures += 1
            self.pause = min(self.pause * 2, 8) if probe else 1.0
            self.until = time.monotonic() + self.pause
            raise
        finally:
            if probe:
                self.probing = False
        self.failures = 0
        return answer
