# Forgets to count down for requests that expire in the queue, so every stall shrinks the queue for good.
class Shedder:
    def __init__(self, ledger):
        self.ledger = ledger
        self.lock = asyncio.Lock()
        self.waiting = 0

    async def handle(self, request):
        if self.waiting >= 10:
            raise Unavailable("queue full")
        self.waiting += 1
        async with self.lock:
            if time.monotonic() >= request.deadline:
                raise Unavailable("expired")
            try:
                return await self.ledger.charge(request)
            finally:
                self.waiting -= 1
