# Only replies earn tokens, as in gRPC, and the waits use full jitter.
class Retrier:
    def __init__(self, bank):
        self.bank = bank
        self.tokens = 10.0

    async def pay(self, order):
        for ceiling in (0.1, 0.2, 0.4, None):
            try:
                reply = await self.bank.charge(order, key=order)
            except Unavailable:
                if ceiling is None or self.tokens < 1:
                    raise
                self.tokens -= 1
                await asyncio.sleep(random.uniform(0, ceiling))
            else:
                self.tokens = min(10.0, self.tokens + 0.2)
                return reply
