# Sends more calls every 0.3 s without abandoning the earlier ones, and waits for an event.
async def ask_majority(replicas, request):
    replies, enough, tasks = {}, asyncio.Event(), []

    async def ask(replica):
        with suppress(sl.CallTimeout):
            replies[replica] = await call(replica, request, timeout=5)
            if len(replies) >= 3:
                enough.set()

    while not enough.is_set():
        tasks += [asyncio.create_task(ask(replica)) for replica in replicas if replica not in replies]
        with suppress(asyncio.TimeoutError):
            await asyncio.wait_for(enough.wait(), 0.3)
    for task in tasks:
        task.cancel()
    return list(replies.values())
