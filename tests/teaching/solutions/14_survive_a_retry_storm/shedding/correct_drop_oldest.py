# A worker task serves a short queue, which drops its oldest request when it is full.
class Shedder:
    def __init__(self, ledger):
        self.ledger, self.queue, self.worker = ledger, [], None

    async def work(self):
        while self.queue:
            request, future = self.queue.pop(0)
            try:
                if time.monotonic() + 0.05 > request.deadline:
                    raise Unavailable("too late")
                future.set_result(await self.ledger.charge(request))
            except Unavailable as error:
                future.set_exception(error)

    async def handle(self, request):
        future = asyncio.get_running_loop().create_future()
        self.queue.append((request, future))
        if len(self.queue) > 8:
            self.queue.pop(0)[1].set_exception(Unavailable("overloaded"))
        if self.worker is None or self.worker.done():
            self.worker = asyncio.create_task(self.work())
        return await future
