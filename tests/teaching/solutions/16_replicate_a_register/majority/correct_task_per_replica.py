# One retrying task for each replica.
async def ask_majority(replicas, request):
    async def ask(replica):
        while True:
            with suppress(sl.CallTimeout):
                return await call(replica, request, timeout=0.5)

    tasks = [asyncio.create_task(ask(replica)) for replica in replicas]
    replies = []
    try:
        for next_result in asyncio.as_completed(tasks):
            replies.append(await next_result)
            if len(replies) == 3:
                return replies
    finally:
        for task in tasks:
            task.cancel()
