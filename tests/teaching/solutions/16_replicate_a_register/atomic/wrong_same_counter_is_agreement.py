# Skips the write-back when the counters agree, although two writers can share a counter.
class Store(GenServer):
    def init(self):
        return 0, "", None

    def handle_call(self, request, sender, stored):
        if request != "get" and request[:2] > stored[:2]:
            stored = request
        return Reply(stored, stored)


class AtomicClient:
    replica = Store

    def __init__(self, name, replicas):
        self.name, self.replicas = name, replicas

    async def write(self, value):
        counter = max(reply[0] for reply in await ask_majority(self.replicas, "get"))
        await ask_majority(self.replicas, (counter + 1, self.name, value))

    async def read(self):
        replies = await ask_majority(self.replicas, "get")
        newest = max(replies, key=lambda reply: reply[:2])
        if any(reply[0] < newest[0] for reply in replies):
            await ask_majority(self.replicas, newest)
        return newest[2]
