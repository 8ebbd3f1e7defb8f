# Bounds the time that a request waits for its turn, not the length of the queue.
class Shedder:
    def __init__(self, ledger):
        self.ledger = ledger
        self.turn = asyncio.Semaphore(1)

    async def handle(self, request):
        try:
            await asyncio.wait_for(self.turn.acquire(), 0.45)
        except asyncio.TimeoutError:
            raise Unavailable("busy") from None
        try:
            if time.monotonic() + 0.05 >= request.deadline:
                raise Unavailable("too late")
            return await self.ledger.charge(request)
        finally:
            self.turn.release()
