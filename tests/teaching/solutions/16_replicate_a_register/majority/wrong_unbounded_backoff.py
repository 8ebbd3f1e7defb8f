# Doubles its timeout without a limit, so it returns late after a long outage.
async def ask_majority(replicas, request):
    async def ask(replica):
        timeout = 0.2
        while True:
            try:
                return await call(replica, request, timeout=timeout)
            except sl.CallTimeout:
                timeout *= 2

    tasks = [asyncio.create_task(ask(replica)) for replica in replicas]
    replies = []
    for next_result in asyncio.as_completed(tasks):
        replies.append(await next_result)
        if len(replies) == 3:
            break
    for task in tasks:
        task.cancel()
    return replies
