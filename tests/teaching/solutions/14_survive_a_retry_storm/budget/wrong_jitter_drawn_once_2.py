# Draws the jitter once per client, so all its payments wait equally long.
class Retrier:
    def __init__(self, bank):
        self.bank = bank
        self.tokens = 10
        self.waits = [0.05 * 2**n * random.uniform(0.5, 1.5) for n in range(3)]

    async def pay(self, order):
        self.tokens = min(10, self.tokens + 0.1)
        for wait in self.waits:
            try:
                return await self.bank.charge(order, key=order)
            except Unavailable:
                if self.tokens < 1:
                    raise
                self.tokens -= 1
            await asyncio.sleep(wait)
        return await self.bank.charge(order, key=order)
