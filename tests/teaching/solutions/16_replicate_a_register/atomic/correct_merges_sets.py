# Writes back the whole set that it read.
class Replica(GenServer):
    def init(self):
        return frozenset()

    def handle_call(self, entries, sender, stored):
        return Reply(stored | entries, stored | entries)


class Client:
    replica = Replica

    def __init__(self, name, replicas):
        self.replicas = replicas

    async def exchange(self, entries=()):
        return frozenset().union(*await ask_majority(self.replicas, frozenset(entries)))

    async def write(self, value):
        known = await self.exchange()
        await self.exchange(known | {(len(known), value)})

    async def read(self):
        return max(await self.exchange(), default=(0, None))[1]


class AtomicClient(Client):
    async def read(self):
        known = await self.exchange()
        await self.exchange(known)
        return max(known, default=(0, None))[1]
