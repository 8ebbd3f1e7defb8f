# Forgets to leave the queue count when it rejects an expired request, so each stall shrinks the queue for good.
class Shedder:
    def __init__(self, ledger):
        self.ledger = ledger
        self.lock = asyncio.Lock()
        self.waiting = 0

    async def handle(self, request):
        if self.waiting >= 10:
            raise Unavailable("too busy")
        self.waiting += 1
        async with self.lock:
            if time.monotonic() + 0.05 > request.deadline:
                raise Unavailable("too late")
            self.waiting -= 1
            return await self.ledger.charge(request)
