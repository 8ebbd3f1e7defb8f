# Uses None for a timeout, so a replica whose reply is None never counts.
async def ask_majority(replicas, request):
    async def ask(replica):
        with suppress(sl.CallTimeout):
            return replica, await call(replica, request, timeout=0.5)
        return replica, None

    replies = {}
    while True:
        tasks = [asyncio.create_task(ask(replica)) for replica in replicas if replica not in replies]
        for next_result in asyncio.as_completed(tasks):
            replica, reply = await next_result
            if reply is not None:
                replies[replica] = reply
            if len(replies) == 3:
                for task in tasks:
                    task.cancel()
                return list(replies.values())
