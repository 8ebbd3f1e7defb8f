# Counts the bucket in tenths of a token, and retries recursively with equal jitter.
class Retrier:
    def __init__(self, bank):
        self.bank = bank
        self.tenths = 100

    async def pay(self, order):
        self.tenths = min(100, self.tenths + 1)
        return await self.attempt(order, 0)

    async def attempt(self, order, retries):
        try:
            return await self.bank.charge(order, key=f"payment-{order}")
        except Unavailable:
            if retries == 3 or self.tenths < 10:
                raise
        self.tenths -= 10
        half = 0.05 * 2**retries
        await asyncio.sleep(half + random.uniform(0, half))
        return await self.attempt(order, retries + 1)
