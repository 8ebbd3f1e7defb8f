# Takes a token only for a payment's first retry, so each token buys up to four.
class Retrier:
    def __init__(self, bank):
        self.bank = bank
        self.tokens = 10

    async def pay(self, order):
        self.tokens = min(10, self.tokens + 0.1)
        try:
            return await self.bank.charge(order, key=order)
        except Unavailable:
            if self.tokens < 1:
                raise
        self.tokens -= 1
        for retry in range(4):
            await asyncio.sleep(0.05 * 2**retry * random.uniform(0.5, 1.5))
            try:
                return await self.bank.charge(order, key=order)
            except Unavailable:
                pass
        raise Unavailable("gave up")
