# Earns retry credit with replies rather than with new payments, and retries recursively.
class Retrier:
    def __init__(self, bank):
        self.bank = bank
        self.credit = 100

    async def pay(self, order, retries=0):
        try:
            answer = await self.bank.charge(order, key=f"payment of {order}")
        except Unavailable:
            if retries == 3 or self.credit < 10:
                raise
            self.credit -= 10
            await asyncio.sleep(random.uniform(0.05, 0.15) * 2**retries)
            return await self.pay(order, retries + 1)
        self.credit = min(100, self.credit + 2)
        return answer
