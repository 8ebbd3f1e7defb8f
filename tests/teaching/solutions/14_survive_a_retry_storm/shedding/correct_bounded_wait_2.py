# Limits the time in the queue rather than its length.
class Shedder:
    def __init__(self, ledger):
        self.ledger = ledger
        self.turn = asyncio.Semaphore(1)

    async def handle(self, request):
        try:
            await asyncio.wait_for(self.turn.acquire(), 0.45)
        except asyncio.TimeoutError:
            raise Unavailable("too busy") from None
        try:
            if request.deadline - time.monotonic() < 0.05:
                raise Unavailable("too late")
            return await self.ledger.charge(request)
        finally:
            self.turn.release()
