# Resends to the silent replicas every 0.3 s without abandoning earlier calls.
async def ask_majority(replicas, request):
    replies, enough, tasks = {}, asyncio.Event(), []

    async def ask(replica):
        with suppress(sl.CallTimeout):
            replies[replica] = await call(replica, request, timeout=2)
            if len(replies) > len(replicas) // 2:
                enough.set()

    try:
        while not enough.is_set():
            tasks += [asyncio.create_task(ask(replica)) for replica in replicas if replica not in replies]
            with suppress(asyncio.TimeoutError):
                await asyncio.wait_for(enough.wait(), 0.3)
        return list(replies.values())
    finally:
        for task in tasks:
            task.cancel()
