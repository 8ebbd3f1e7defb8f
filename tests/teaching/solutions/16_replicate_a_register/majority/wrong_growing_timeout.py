# Lengthens the timeout by half after each failure, without a limit, so it notices the end of a long outage late.
async def ask_majority(replicas, request):
    replies = asyncio.Queue()

    async def insist(replica):
        timeout = 0.2
        while True:
            try:
                return replies.put_nowait(await call(replica, request, timeout=timeout))
            except sl.CallTimeout:
                timeout *= 1.5

    tasks = [asyncio.create_task(insist(replica)) for replica in replicas]
    try:
        return [await replies.get() for _ in range(3)]
    finally:
        for task in tasks:
            task.cancel()
