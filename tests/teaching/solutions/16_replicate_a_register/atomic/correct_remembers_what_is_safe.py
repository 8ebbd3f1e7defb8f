# Skips the write-back when the replies agree, or when this client has already written that version back.
class Replica(GenServer):
    def init(self):
        return (0, None)

    def handle_call(self, request, sender, stored):
        if request != "get" and request > stored:
            stored = request
        return Reply(stored, stored)


class Client:
    replica = Replica

    def __init__(self, name, replicas):
        self.name, self.replicas = name, replicas

    async def write(self, value):
        number, _ = max(await ask_majority(self.replicas, "get"))
        await ask_majority(self.replicas, (number + 1, value))

    async def read(self):
        return max(await ask_majority(self.replicas, "get"))[1]


class AtomicClient(Client):
    on_majority = None

    async def read(self):
        replies = await ask_majority(self.replicas, "get")
        newest = max(replies)
        if min(replies) != newest and newest != self.on_majority:
            await ask_majority(self.replicas, newest)
        self.on_majority = newest
        return newest[1]
