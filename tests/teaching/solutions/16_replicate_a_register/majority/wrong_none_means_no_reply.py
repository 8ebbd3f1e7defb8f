# Uses None for a replica that has not replied, although None is a valid reply.
async def ask_majority(replicas, request):
    replies = dict.fromkeys(replicas)

    async def ask(replica):
        with suppress(sl.CallTimeout):
            replies[replica] = await call(replica, request, timeout=1)

    while True:
        tasks = [asyncio.create_task(ask(replica)) for replica in replicas if replies[replica] is None]
        for finished in asyncio.as_completed(tasks):
            await finished
            found = [reply for reply in replies.values() if reply is not None]
            if len(found) >= 3:
                for task in tasks:
                    task.cancel()
                return found
