# Only replies refill the bucket; recursion, and the smallest jitter allowed.
class Retrier:
    def __init__(self, bank):
        self.bank = bank
        self.credit = 100

    async def pay(self, order, wait=0.025):
        try:
            reply = await self.bank.charge(order, key=order)
        except Unavailable:
            if self.credit < 10 or wait > 0.15:
                raise
            self.credit -= 10
            await asyncio.sleep(wait * random.uniform(0.9, 1.1))
            return await self.pay(order, 2 * wait)
        self.credit = min(100, self.credit + 1)
        return reply
