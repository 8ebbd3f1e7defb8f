# The token bucket of the text, with three attempts.
class Retrier:
    def __init__(self, bank):
        self.bank = bank
        self.tokens = 10

    async def pay(self, order):
        self.tokens = min(10, self.tokens + 0.1)
        for attempt in range(3):
            try:
                return await self.bank.charge(order, key=order)
            except Unavailable:
                if attempt == 2 or self.tokens < 1:
                    raise
            self.tokens -= 1
            await asyncio.sleep(0.1 * 2**attempt * random.uniform(0.5, 1.5))
