# Waits at most 0.4 s for its turn, instead of counting the queue.
class Shedder:
    def __init__(self, ledger):
        self.ledger = ledger
        self.lock = asyncio.Lock()

    async def handle(self, request):
        try:
            await asyncio.wait_for(self.lock.acquire(), 0.4)
        except asyncio.TimeoutError:
            raise Unavailable("too busy") from None
        try:
            if request.deadline - time.monotonic() < 0.06:
                raise Unavailable("too late")
            return await self.ledger.charge(request)
        finally:
            self.lock.release()
