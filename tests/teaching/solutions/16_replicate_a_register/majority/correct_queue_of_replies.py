# One retrying task per replica puts its reply in a queue, and the caller takes three.
async def ask_majority(replicas, request):
    replies = asyncio.Queue()

    async def insist(replica):
        timeout = 0.25
        while True:
            try:
                return replies.put_nowait(await call(replica, request, timeout=timeout))
            except sl.CallTimeout:
                timeout = min(timeout * 2, 2)

    tasks = [asyncio.create_task(insist(replica)) for replica in replicas]
    try:
        return [await replies.get() for _ in range(len(replicas) // 2 + 1)]
    finally:
        for task in tasks:
            task.cancel()
