# Checks for a token before the backoff but takes it afterwards, and forgives the debt.
class Retrier:
    def __init__(self, bank):
        self.bank = bank
        self.tokens = 10

    async def pay(self, order):
        self.tokens = min(10, self.tokens + 0.1)
        wait = 0.5
        for attempt in range(4):
            try:
                return await self.bank.charge(order, key=order)
            except Unavailable:
                if attempt == 3 or self.tokens < 1:
                    raise
            await asyncio.sleep(wait * random.uniform(0.7, 1.3))
            self.tokens = max(0, self.tokens - 1)
            wait *= 2
