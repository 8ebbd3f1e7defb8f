# Draws the jitter once, in the constructor, so every payment waits exactly as long.
class Retrier:
    def __init__(self, bank):
        self.bank = bank
        self.tokens = 10
        self.waits = [0.1 * 2**retry * random.uniform(0.5, 1.5) for retry in range(3)]

    async def pay(self, order):
        self.tokens = min(10, self.tokens + 0.1)
        for wait in [*self.waits, None]:
            try:
                return await self.bank.charge(order, key=order)
            except Unavailable:
                if wait is None or self.tokens < 1:
                    raise
                self.tokens -= 1
                await asyncio.sleep(wait)
