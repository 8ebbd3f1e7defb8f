# Does not free the slot of an expired request, so the queue shrinks with every stall.
class Shedder:
    def __init__(self, ledger):
        self.ledger = ledger
        self.lock = asyncio.Lock()
        self.queued = 0

    async def handle(self, request):
        if self.queued >= 9:
            raise Unavailable("busy")
        self.queued += 1
        async with self.lock:
            if time.monotonic() >= request.deadline:
                raise Unavailable("too late")
            try:
                return await self.ledger.charge(request)
            finally:
                self.queued -= 1
