# Skips the write-back when a majority already has the version, or this client has stored it before.
class Store(GenServer):
    def init(self):
        return (0, ""), None

    def handle_call(self, request, sender, stored):
        if request is not None and request[0] > stored[0]:
            stored = request
        return Reply(stored, stored)


class AtomicClient:
    replica = Store

    def __init__(self, name, replicas):
        self.name, self.replicas = name, replicas
        self.stable = (0, "")

    async def write(self, value):
        counter = max(version[0] for version, _ in await ask_majority(self.replicas, None))
        await ask_majority(self.replicas, ((counter + 1, self.name), value))
        self.stable = (counter + 1, self.name)

    async def read(self):
        replies = await ask_majority(self.replicas, None)
        version, value = newest = max(replies, key=lambda pair: pair[0])
        if version != self.stable and replies.count(newest) < 3:
            await ask_majority(self.replicas, newest)
        self.stable = version
        return value
