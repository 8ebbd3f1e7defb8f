# Writes back unless the whole majority agrees.
class Replica(GenServer):
    def init(self):
        return (0, ""), None

    def handle_call(self, request, sender, stored):
        if request == "get":
            return Reply(stored, stored)
        return Reply("ok", request if request[0] > stored[0] else stored)


class Client:
    replica = Replica

    def __init__(self, name, replicas):
        self.name, self.replicas = name, replicas

    async def newest(self):
        return max(await ask_majority(self.replicas, "get"), key=lambda pair: pair[0])

    async def write(self, value):
        (number, _), _ = await self.newest()
        await ask_majority(self.replicas, ((number + 1, self.name), value))

    async def read(self):
        return (await self.newest())[1]


class AtomicClient(Client):
    async def read(self):
        replies = await ask_majority(self.replicas, "get")
        newest = max(replies, key=lambda pair: pair[0])
        if replies.count(newest) < 3:
            await ask_majority(self.replicas, newest)
        return newest[1]
