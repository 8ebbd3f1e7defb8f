# Counts payments and retries in a sliding window, with full jitter and a deadline.
class Retrier:
    def __init__(self, bank):
        self.bank = bank
        self.payments, self.retries = 0, []

    def may_retry(self):
        self.retries = [number for number in self.retries if number > self.payments - 100]
        if len(self.retries) >= 14:
            return False
        self.retries.append(self.payments)
        return True

    async def pay(self, order):
        self.payments += 1
        key, ceiling, deadline = f"payment-{self.payments}-{order}", 0.2, time.monotonic() + 4
        while True:
            try:
                return await self.bank.charge(order, key=key)
            except Unavailable:
                if time.monotonic() + ceiling > deadline or not self.may_retry():
                    raise
            await asyncio.sleep(random.uniform(0, ceiling))
            ceiling *= 2
