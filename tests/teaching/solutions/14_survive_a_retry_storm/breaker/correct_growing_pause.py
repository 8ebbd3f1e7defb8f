# Doubles the pause after each failed probe, up to 3 s.
class Breaker:
    def __init__(self, bank):
        self.bank = bank
        self.failures = 0
        self.pause = 0.5
        self.probe_at = None  # None while closed

    async def charge(self, order, key=None):
        if self.probe_at is not None:
            return await self.probe(order, key)
        try:
            answer = await self.bank.charge(order, key=key)
        except Unavailable:
            self.failures += 1
            if self.failures >= 6 and self.probe_at is None:
                self.probe_at = time.monotonic() + self.pause
            raise
        self.failures = 0
        return answer

    async def probe(self, order, key):
        if time.monotonic() < self.probe_at:
            raise Unavailable("the circuit is open")
        self.probe_at = float("inf")
        try:
            answer = await self.bank.charge(order, key=key)
        except BaseException:
            self.pause = min(2 * self.pause, 3)
            self.probe_at = time.monotonic() + self.pause
            raise
        self.failures, self.pause, self.probe_at = 0, 0.5, None
        return answer
