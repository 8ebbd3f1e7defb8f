# A lock, a bound on its waiters and a deadline test.
class Shedder:
    def __init__(self, ledger):
        self.ledger, self.lock, self.waiting = ledger, asyncio.Lock(), 0

    async def handle(self, request):
        if self.waiting >= 9:
            raise Unavailable("overloaded")
        self.waiting += 1
        try:
            async with self.lock:
                if time.monotonic() >= request.deadline:
                    raise Unavailable("too late")
                return await self.ledger.charge(request)
        finally:
            self.waiting -= 1
