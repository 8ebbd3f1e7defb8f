# No bound on the queue, but a request waits for 0.4 s at most.
class Shedder:
    def __init__(self, ledger):
        self.ledger, self.turn = ledger, asyncio.Semaphore(1)

    async def handle(self, request):
        try:
            await asyncio.wait_for(self.turn.acquire(), 0.4)
        except asyncio.TimeoutError:
            raise Unavailable("overloaded") from None
        try:
            if request.deadline - time.monotonic() < 0.06:
                raise Unavailable("too late")
            return await self.ledger.charge(request)
        finally:
            self.turn.release()
