# Collects replies across rounds in a list, so one replica counts twice.
async def ask_majority(replicas, request):
    replies = []

    async def ask(replica):
        with suppress(sl.CallTimeout):
            replies.append(await call(replica, request, timeout=1))

    while True:
        pending = {asyncio.create_task(ask(replica)) for replica in replicas}
        while pending:
            _, pending = await asyncio.wait(pending, return_when=asyncio.FIRST_COMPLETED)
            if len(replies) > len(replicas) // 2:
                return replies
