# Doubles the timeout without a limit.
async def ask_majority(replicas, request):
    async def ask(replica):
        timeout = 0.1
        while True:
            timeout *= 2
            with suppress(sl.CallTimeout):
                return await call(replica, request, timeout=timeout)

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
