# Skips the write-back if all replies agree, or if this client has already stored that version on a majority.
class Replica(GenServer):
    def init(self):
        return (0, ""), None

    def handle_call(self, request, sender, stored):
        if request == "get":
            return Reply(stored, stored)
        return Reply("ok", request if request[0] > stored[0] else stored)


class AtomicClient:
    replica = Replica
    confirmed = None

    def __init__(self, name, replicas):
        self.name, self.replicas = name, replicas

    async def write(self, value):
        counter = max(version[0] for version, _ in await ask_majority(self.replicas, "get"))
        await ask_majority(self.replicas, ((counter + 1, self.name), value))

    async def read(self):
        replies = await ask_majority(self.replicas, "get")
        newest = max(replies, key=lambda reply: reply[0])
        if newest[0] != self.confirmed and any(reply[0] != newest[0] for reply in replies):
            await ask_majority(self.replicas, newest)
        self.confirmed = newest[0]
        return newest[1]
