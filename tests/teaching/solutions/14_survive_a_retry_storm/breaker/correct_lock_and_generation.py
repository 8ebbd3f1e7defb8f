# A lock admits one probe, and results of calls from before the breaker opened are ignored.
class Breaker:
    def __init__(self, bank):
        self.bank = bank
        self.failures = 0
        self.generation = 0
        self.retry_at = None
        self.probe = asyncio.Lock()

    async def charge(self, order, key=None):
        if self.retry_at is None:
            return await self.while_closed(order, key)
        if self.probe.locked() or time.monotonic() < self.retry_at:
            raise Unavailable("the circuit is open")
        async with self.probe:
            try:
                reply = await self.bank.charge(order, key=key)
            except Unavailable:
                self.retry_at = time.monotonic() + 2
                raise
            self.retry_at, self.failures = None, 0
            return reply

    async def while_closed(self, order, key):
        generation = self.generation
        try:
            reply = await self.bank.charge(order, key=key)
        except Unavailable:
            if generation == self.generation:
                self.failures += 1
                if self.failures == 5:
                    self.generation += 1
                    self.retry_at = time.monotonic() + 2
            raise
        if generation == self.generation:
            self.failures = 0
        return reply
