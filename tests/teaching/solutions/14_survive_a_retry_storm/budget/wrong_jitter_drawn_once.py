# Draws its jitter once, in the constructor, so all payments wait equally long.
class Retrier:
    def __init__(self, bank):
        self.bank = bank
        self.tokens = 10
        self.wait = random.uniform(0.05, 0.15)

    async def pay(self, order):
        self.tokens = min(10, self.tokens + 0.1)
        for attempt in range(4):
            try:
                return await self.bank.charge(order, key=order)
            except Unavailable:
                if attempt == 3 or self.tokens < 1:
                    raise
            self.tokens -= 1
            await asyncio.sleep(self.wait * 2**attempt)
